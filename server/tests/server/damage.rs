//! Files that are flipped, cut short or removed, and what an operator is told and can save.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::client::Client;
use crate::cluster::{Cluster, QUORATE, eventually, text};

const ALL: [u64; 3] = [1, 2, 3];
const SEGMENT: &str = "log/0000000001";

/// Whether `quorate recover` succeeds, and all that it prints.
pub(crate) fn recover(cluster: &Cluster, id: u64, name: &str, flags: &[&str]) -> (bool, String) {
    let mut command = Command::new(QUORATE);
    command.args(["recover", text(&cluster.folder.path().join("recovered")), "--yes"]).args(flags);
    command.args(["--id", &id.to_string(), "--cluster", name, "--data"]).arg(cluster.directory(id));
    let output = command.output().expect("the program runs");
    let said = [output.stdout, output.stderr].concat();
    (output.status.success(), String::from_utf8_lossy(&said).into_owned())
}

/// A cluster with the keys 0 to 2 in its snapshots, and 3 to 5 after them.
pub(crate) fn filled(name: &str, ids: &[u64]) -> Cluster {
    fill(Cluster::found(name, ids), ids)
}

/// The same for a cluster that runs already.
pub(crate) fn fill(cluster: Cluster, ids: &[u64]) -> Cluster {
    for key in 0..6 {
        let reply = Client::new(cluster.port(1)).insist(&format!("SET {key} value-{key}"));
        assert_eq!(reply, "+OK\r\n");
        for id in ids.iter().filter(|_| key == 2) {
            cluster.wait_until_ready(*id);
            cluster.operate(*id, &["snapshot"]);
        }
    }
    cluster
}

pub(crate) fn has_all_keys(cluster: &Cluster, id: u64) {
    cluster.wait_until_ready(id);
    for key in 0..6 {
        let reply = Client::new(cluster.port(id)).insist(&format!("GET {key}"));
        assert_eq!(reply, format!("$7\r\nvalue-{key}\r\n"));
    }
}

/// Damages the snapshot of a node that is down.
pub(crate) fn rot_snapshot(cluster: &Cluster, id: u64) {
    harm(cluster, id, "chunk", Harm::FlipValue(1));
}

#[derive(Clone, Copy, Debug)]
enum Harm {
    Remove,
    Empty,
    FlipByte(usize),
    FlipValue(u8),
    CutAtValue(u8),
}

/// A part is a file or a folder of the node. `chunk` and `list` stand for the files of the snapshot.
pub(crate) fn paths_of(cluster: &Cluster, id: u64, part: &str) -> Vec<PathBuf> {
    let node = cluster.directory(id).join("node");
    let states = || fs::read_dir(node.join("states")).expect("the folder exists").flatten();
    let paths: Vec<PathBuf> = match part {
        "chunk" | "list" => {
            let is_part = |it: &fs::DirEntry| (it.file_name().len() > 64) == (part == "chunk");
            states().filter(is_part).map(|it| it.path()).collect()
        }
        _ => vec![node.join(part)],
    };
    assert!(!paths.is_empty(), "there is no {part}");
    paths
}

fn harm(cluster: &Cluster, id: u64, part: &str, harm: Harm) {
    for path in paths_of(cluster, id, part) {
        let mut bytes = fs::read(&path).unwrap_or_default();
        let place = |bytes: &[u8], key: u8| {
            let value = format!("value-{key}");
            bytes.windows(7).position(|it| it == value.as_bytes()).expect("the file has the value")
        };
        match harm {
            Harm::Remove => {
                let removed = fs::remove_file(&path).or_else(|_| fs::remove_dir_all(&path));
                removed.expect("it exists");
                continue;
            }
            Harm::Empty => bytes.clear(),
            Harm::FlipByte(at) => bytes[at] ^= 4,
            Harm::FlipValue(key) => {
                let at = place(&bytes, key);
                bytes[at] ^= 4;
            }
            Harm::CutAtValue(key) => bytes.truncate(place(&bytes, key)),
        }
        fs::write(&path, bytes).expect("there is room");
    }
}

fn copy(from: &Path, to: &Path) {
    let _ = fs::remove_dir_all(to);
    let copied = Command::new("cp").arg("-a").args([from, to]).status();
    assert!(copied.expect("there is `cp`").success());
}

/// A stopped node, and a copy of its directory.
fn stopped(name: &str) -> (Cluster, PathBuf) {
    let mut cluster = filled(name, &[1]);
    cluster.stop(1);
    let whole = cluster.folder.path().join("whole");
    copy(&cluster.directory(1), &whole);
    (cluster, whole)
}

/// Starts node 1, and returns the last line with which it fails.
pub(crate) fn refusal(cluster: &mut Cluster) -> String {
    cluster.start(1);
    assert!(!cluster.ends(1));
    cluster.log(1).lines().last().expect("the node says why").to_owned()
}

#[test]
fn recover_saves_an_intact_snapshot_and_the_intact_entries_after_it() {
    use Harm::{CutAtValue, Empty, FlipByte, FlipValue, Remove};
    let (cluster, whole) = stopped("remains");
    type Harms<'a> = &'a [(&'a str, Harm)];
    let cases: &[(Harms<'_>, Option<u8>)] = &[
        (&[(SEGMENT, FlipByte(40))], Some(6)),
        (&[(SEGMENT, FlipValue(1))], Some(6)),
        (&[(SEGMENT, FlipValue(3))], Some(3)),
        (&[(SEGMENT, FlipValue(0)), (SEGMENT, FlipValue(4))], Some(4)),
        (&[(SEGMENT, CutAtValue(1))], Some(3)),
        (&[(SEGMENT, CutAtValue(5))], Some(5)),
        (&[(SEGMENT, Empty)], Some(3)),
        (&[(SEGMENT, Remove)], Some(3)),
        (&[("log", Remove)], Some(3)),
        (&[("log/mark", Remove)], Some(6)),
        (&[("log/mark", Empty)], Some(6)),
        (&[("identity", Remove), ("lock", Remove)], Some(6)),
        (&[("identity", FlipByte(50))], Some(6)),
        // The segment still has the entries that the snapshot covers.
        (&[("chunk", FlipValue(1))], Some(6)),
        (&[("chunk", Remove)], Some(6)),
        (&[("list", Empty)], Some(6)),
        (&[("states", Remove)], Some(6)),
        (&[("chunk", Empty), (SEGMENT, FlipValue(2))], Some(2)),
        (&[("chunk", Empty), (SEGMENT, Remove)], None),
        (&[("identity", Remove), ("register", FlipByte(25))], None),
    ];
    let mut wrong = Vec::new();
    for (harms, keys) in cases {
        copy(&whole, &cluster.directory(1));
        harms.iter().for_each(|(part, how)| harm(&cluster, 1, part, *how));
        let (is_saved, said) = recover(&cluster, 1, "remains", &[]);
        assert!(!is_saved, "{harms:?}: {said}");
        let (is_saved, said) = recover(&cluster, 1, "remains", &["--intact-part", "--replace"]);
        let is_right = match keys {
            Some(keys) => is_saved && said.starts_with(&format!("Saved {keys} keys")),
            None => !is_saved && said.contains("Keep the directory") && !said.contains("new id"),
        };
        wrong.extend(
            (!is_right || !said.contains("is damaged")).then(|| format!("{harms:?}: {said}")),
        );
    }
    assert!(wrong.is_empty(), "{} cases: {wrong:#?}", wrong.len());
}

#[test]
fn a_missing_identity_is_damage_and_no_foreign_directory() {
    let (mut cluster, _) = stopped("nameless");
    harm(&cluster, 1, "identity", Harm::Remove);
    let said = refusal(&mut cluster);
    assert!(said.contains("identity is damaged: it is missing"), "{said}");
    assert!(said.contains("Keep the directory"), "{said}");
}

#[test]
fn the_only_node_that_has_lost_a_file_is_told_to_recover_and_keeps_its_keys() {
    let (mut cluster, whole) = stopped("lonely");

    for part in ["identity", "register", "log/mark", "chunk", "list"] {
        copy(&whole, &cluster.directory(1));
        harm(&cluster, 1, part, Harm::Remove);

        let said = refusal(&mut cluster);
        for remedy in
            ["Keep the directory", "only while a majority", "`quorate recover`", "lose writes"]
        {
            assert!(said.contains(remedy), "{part}: {said}");
        }

        let (is_saved, said) = recover(&cluster, 1, "lonely", &[]);
        if !is_saved {
            assert!(said.contains("Add --intact-part") && !said.contains("new id"), "{said}");
            assert!(recover(&cluster, 1, "lonely", &["--intact-part"]).0, "{part}");
        }

        let new = Cluster::found("successor", &[1]);
        let file = cluster.folder.path().join("recovered");
        new.operate(1, &["restore", text(&file), "--overwrite"]);
        has_all_keys(&new, 1);
    }
}

#[test]
fn a_node_needs_one_intact_number_in_its_mark() {
    let (mut cluster, _) = stopped("marked");
    for at in [30, 4096, 4096 + 512] {
        harm(&cluster, 1, "log/mark", Harm::FlipByte(at));
    }
    cluster.start(1);
    has_all_keys(&cluster, 1);
    cluster.stop(1);
    for at in [1, 4096 + 1, 4096 + 513] {
        harm(&cluster, 1, "log/mark", Harm::FlipByte(at));
    }
    let said = refusal(&mut cluster);
    assert!(said.contains("log/mark is damaged"), "{said}");
}

#[test]
fn a_node_whose_directory_is_removed_names_it() {
    let mut cluster = filled("removed", &[1]);
    harm(&cluster, 1, "", Harm::Remove);
    cluster.signal(1, "TERM");
    assert!(!cluster.ends(1));
    let log = cluster.log(1);
    let said = log.lines().last().expect("the node says why");
    assert!(said.contains(text(&cluster.directory(1))) && said.contains("was removed"), "{said}");
}

#[test]
fn a_lost_snapshot_is_named_in_the_status_and_to_clients() {
    let mut cluster = filled("bare", &ALL);
    ALL.into_iter().for_each(|id| cluster.kill(id));
    harm(&cluster, 1, "chunk", Harm::FlipValue(1));
    cluster.start(1);
    cluster.status(1);
    let table = cluster.command(1, &["status"]).output().expect("the program runs").stdout;
    let table = String::from_utf8_lossy(&table);
    assert!(table.contains(" 1     no snapshot"), "{table}");
    assert!(table.contains("node 1 has lost its snapshot: check its disk. No member"), "{table}");
    let ready = cluster.http_get(1, "/ready").expect("the node answers");
    assert!(ready.contains("has lost its snapshot"), "{ready}");
    let mut clients = ["GET 1\r\n", "SET 1 other\r\n"].map(|request| {
        let mut client = Client::new(cluster.port(1));
        client.send(request);
        client
    });
    for reply in clients.iter_mut().map(Client::reply) {
        assert!(reply.starts_with("-TRYAGAIN") && reply.contains("lost its snapshot"), "{reply}");
    }
    cluster.start(2);
    has_all_keys(&cluster, 1);
    eventually("the loss ends", || (cluster.status(1)["has_lost_snapshot"] == false).then_some(()));
}

#[test]
fn a_leader_that_cannot_commit_says_why_and_stays_healthy() {
    let mut cluster = filled("blocked", &ALL);
    cluster.kill(1);
    assert_eq!(Client::new(cluster.port(2)).insist("SET 0 value-0"), "+OK\r\n");
    assert!([2, 3].iter().all(|id| cluster.status(*id)["commit_obstacle"].is_null()));
    [2, 3].into_iter().for_each(|id| cluster.kill(id));
    harm(&cluster, 1, "chunk", Harm::FlipValue(1));
    cluster.start(1);
    cluster.status(1);
    // Node 1 can store no chunk while a folder has this name.
    let obstacle = cluster.directory(1).join("node/states/chunk.part");
    fs::create_dir(&obstacle).expect("the directory is writable");
    cluster.start(2);
    eventually("the leader says why", || {
        let table = cluster.command(2, &["status"]).output().ok()?.stdout;
        let why = "node 2 leads and cannot commit, because a voter needs a snapshot";
        let is_measured =
            cluster.http_get(2, "/metrics")?.contains("quorate_commit_obstacle{node=\"2\"} 2");
        (is_measured && String::from_utf8_lossy(&table).contains(why)).then_some(())
    });
    let health = cluster.http_get(2, "/health").expect("the node answers");
    assert!(health.contains(" 200 "), "{health}");
    fs::remove_dir(obstacle).expect("the folder is empty");
    has_all_keys(&cluster, 1);
    eventually("the leader commits", || {
        cluster.status(2)["commit_obstacle"].is_null().then_some(())
    });
}

#[test]
fn all_nodes_replace_removed_files_before_they_stop() {
    for parts in [&[SEGMENT][..], &["chunk", "list"]] {
        let mut cluster = filled("cleaned", &ALL);
        for id in ALL {
            parts.iter().for_each(|part| harm(&cluster, id, part, Harm::Remove));
        }
        ALL.into_iter().for_each(|id| cluster.signal(id, "TERM"));
        ALL.into_iter().for_each(|id| assert!(cluster.ends(id), "{}", cluster.log(id)));
        cluster.start_all();
        ALL.into_iter().for_each(|id| has_all_keys(&cluster, id));
    }
}

#[test]
fn a_removed_segment_comes_back_with_entries_that_no_snapshot_can_cover() {
    let mut cluster = filled("uncommitted", &ALL);
    cluster.operate(1, &["transfer", "1"]);
    assert_eq!(Client::new(cluster.port(1)).insist("SET 5 value-5"), "+OK\r\n");
    [2, 3].into_iter().for_each(|id| cluster.kill(id));
    let mut client = Client::new(cluster.port(1));
    client.send("SET never committed\r\n");
    eventually("the entry is durable", || {
        let status = cluster.status(1);
        (status["durable"].as_u64() > status["committed"].as_u64()).then_some(())
    });
    harm(&cluster, 1, SEGMENT, Harm::Remove);
    cluster.stop(1);
    let (is_whole, said) = recover(&cluster, 1, "uncommitted", &[]);
    assert!(is_whole && said.starts_with("Saved 7 keys"), "{said}");
    cluster.start_all();
    has_all_keys(&cluster, 1);
}
