//! The data directories and the backups that releases wrote open whole: see `../fixtures/README.md`.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::client::Client;
use crate::cluster::{Cluster, eventually, text};
use crate::ghosts::{exchange, keep_copy};

/// The address of the sample's learner. No test listens there.
const LEARNER: &str = "127.52.0.2:7002";
const YEAR_SECONDS: i64 = 365 * 86_400;
/// The Unix time at which the key `ends` expires.
const END: i64 = 9_000_000_000;

const RELEASE_3: &str = "410e320";
const RELEASE_4: &str = "a3a62227";
const RELEASE_5: &str = "9a7c06b1";
const RELEASE_6: &str = "677f00a5";
const RELEASE_7: &str = "800d276d";
const RELEASE_8: &str = "28d8bcc4";
const RELEASE_9: &str = "32249abb";
const RELEASE_10: &str = "e65c8ab5";
const RELEASE_11: &str = "975fdf76";
const RELEASE_12: &str = "05d37ed0";
const RELEASE_13: &str = "0f7f4627";
const RELEASE_14: &str = "5ab64496";
const RELEASE_15: &str = "0eefb864";
const RELEASE_16: &str = "548223e5";
const EARLY_17: &str = "1d28efbd";
const RELEASE_17: &str = "d85b32f3";
pub(crate) const EARLY_18: &str = "1241add2";

pub(crate) fn fixture(release: &str, name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/fixtures").join(release).join(name)
}

fn recorded(release: &str, name: &str) -> String {
    fs::read_to_string(fixture(release, name)).expect("the fixture exists")
}

/// Every key of every database with its value, and whether the key expires.
fn content(cluster: &Cluster) -> String {
    let (mut client, mut lines) = (Client::new(cluster.port(1)), Vec::new());
    let items = |reply: String| -> Vec<String> {
        reply.lines().skip(2).step_by(2).map(|it| it.escape_default().to_string()).collect()
    };
    for database in 0..16 {
        client.check(&[(&format!("SELECT {database}"), "+OK")]);
        for key in items(client.insist("KEYS *")) {
            let end =
                if client.insist(&format!("TTL {key}")) == ":-1\r\n" { "" } else { " (ends)" };
            let values = match &client.insist(&format!("TYPE {key}"))[..] {
                "+hash\r\n" => items(client.insist(&format!("HGETALL {key}"))),
                _ => items(client.insist(&format!("MGET {key}"))),
            };
            lines.extend(values.chunks(2).map(|it| format!("{database} {key}{end} {it:?}\n")));
        }
    }
    lines.sort();
    lines.concat()
}

#[test]
fn the_directory_of_release_3_opens_whole() {
    assert_eq!(opened_whole(RELEASE_3).status(1)["level"], 2);
}

#[test]
fn the_directory_of_release_4_opens_whole() {
    opens_with_its_old_copy(RELEASE_4);
}

#[test]
fn the_directory_of_release_5_opens_whole() {
    opens_with_its_old_copy(RELEASE_5);
}

#[test]
fn the_directory_of_release_6_opens_whole() {
    opens_with_its_old_copy(RELEASE_6);
}

#[test]
fn the_directory_of_release_7_opens_whole() {
    opens_with_its_old_copy(RELEASE_7);
}

#[test]
fn the_directory_of_release_8_opens_whole() {
    opens_with_its_old_copy(RELEASE_8);
}

#[test]
fn the_directory_of_release_9_opens_whole() {
    opens_with_its_old_copy(RELEASE_9);
}

#[test]
fn the_directory_of_release_10_opens_whole() {
    opens_with_its_old_copy(RELEASE_10);
}

#[test]
fn the_directory_of_release_11_opens_whole() {
    opens_with_its_old_copy(RELEASE_11);
}

#[test]
fn the_directory_of_release_12_opens_whole() {
    opens_with_its_old_copy(RELEASE_12);
}

#[test]
fn the_directory_of_release_13_opens_whole() {
    opens_with_its_old_copy(RELEASE_13);
}

#[test]
fn the_directory_of_release_14_opens_whole() {
    opens_with_its_old_copy(RELEASE_14);
}

#[test]
fn the_directory_of_release_15_opens_whole() {
    opens_with_its_old_copy(RELEASE_15);
}

#[test]
fn the_directory_of_release_16_opens_whole() {
    opens_with_its_old_copy(RELEASE_16);
}

#[test]
fn the_directory_of_release_17_opens_whole() {
    opens_with_its_old_copy(EARLY_17);
    opens_with_its_old_copy(RELEASE_17);
}

#[test]
fn the_directory_of_release_18_opens_whole() {
    opens_with_its_old_copy(EARLY_18);
}

fn opens_with_its_old_copy(release: &str) {
    let mut cluster = opened_whole(release);
    let level = if [EARLY_17, RELEASE_17, EARLY_18].contains(&release) { 4 } else { 3 };
    assert_eq!(cluster.status(1)["level"], level);
    // An entry after the snapshot has loaded this script.
    Client::new(cluster.port(1))
        .check(&[("EVALSHA 572625a1039fb30b308c236ab7091a2bd7724d22 0", ":2")]);

    // Only the files `history` and `evidence` say that the learner once had more than the sample's copy of it.
    cluster.join(2);
    eventually("the node names the old copy", || {
        (cluster.status(1)["old_copies"] == serde_json::json!([2])).then_some(())
    });
    cluster.operate(2, &["readmit", "2", "--yes"]);
    cluster.wait_until_ready(2);
}

/// Starts node 1 on the directory of this release, and checks what every sample has.
fn opened_whole(release: &str) -> Cluster {
    let mut cluster = Cluster::plan_founding("sample", &[1]);
    let mut tar = Command::new("tar");
    tar.args(["--no-same-owner", "-xzf"]).arg(fixture(release, "directory.tar.gz"));
    assert!(tar.current_dir(cluster.folder.path()).status().expect("there is tar").success());
    // The level cannot rise, because the learner is down.
    cluster.start(1);
    cluster.wait_until_ready(1);

    // The file `clock` says that this key has expired.
    let mut client = Client::new(cluster.port(1));
    eventually("the key ends", || (client.insist("EXISTS ended") == ":0\r\n").then_some(()));
    assert_eq!(content(&cluster), recorded(release, "backup-3.txt"));
    client.check(&[("EVALSHA 930269f31393d0be681588b6ab08dccee7d6bb67 0", ":1")]);
    // The file `settings` has a longer election timeout.
    eventually("the node has kept its promise", || {
        cluster.log(1).contains("the election timeout was longer").then_some(())
    });
    // Only the file `addresses` says where the learner is.
    assert_eq!(cluster.status(1)["learners"], serde_json::json!([2]));
    eventually("the node calls its learner", || {
        cluster.status(1)["unreachable"]["2"].as_str()?.contains(LEARNER).then_some(())
    });
    client.check(&[("HINCRBY counts a 1", ":4")]);
    cluster
}

#[test]
fn a_backup_of_each_format_opens_whole() {
    [
        RELEASE_3, RELEASE_4, RELEASE_5, RELEASE_6, RELEASE_7, RELEASE_8, RELEASE_9, RELEASE_10,
        RELEASE_11, RELEASE_12, RELEASE_13, RELEASE_14, RELEASE_15, RELEASE_16, EARLY_17,
        RELEASE_17, EARLY_18,
    ]
    .into_iter()
    .for_each(backups_open_whole);
}

fn backups_open_whole(release: &str) {
    for (name, format) in [("backup-1", b"qrt-kv 1"), ("backup-3", b"qrt-kv 3")] {
        assert!(fs::read(fixture(release, name)).expect("the fixture exists").starts_with(format));
        let cluster = Cluster::found("restored", &[1]);
        cluster.operate(1, &["restore", text(&fixture(release, name))]);
        assert_eq!(content(&cluster), recorded(release, &format!("{name}.txt")));
        let end = Client::new(cluster.port(1)).insist("EXPIRETIME ends");
        let end: i64 = end[1..].trim_end().parse().expect("it is a number");
        // The node converts between two clocks, and rounds.
        assert!(end.abs_diff(END) <= 1, "{name}: {end}");
    }
}

#[test]
#[ignore = "writes the samples of a new release: see tests/fixtures/README.md"]
fn write_samples() {
    let variable = |name| PathBuf::from(std::env::var_os(name).expect(name));
    let (program, folder) = (variable("QUORATE_PREVIOUS"), variable("QUORATE_SAMPLE"));
    fs::create_dir_all(&folder).expect("the folder can be created");
    let mut cluster = Cluster::plan_founding("sample", &[1]);
    // With leases, the file `settings` keeps the election timeout.
    let settings = ["--election-timeout", "1200ms", "--clock-drift", "500"];
    cluster.use_program(1, &program);
    cluster.use_operator(&program);
    cluster.add_arguments(1, &settings);
    cluster.start_all();
    cluster.plan(2);
    cluster.use_program(2, &program);
    cluster.add_arguments(2, &settings);
    let members = cluster.members();
    let (first, _) = members.split_once(',').expect("there are two nodes");
    cluster.set_argument(2, "--members", &format!("{first},2={LEARNER}"));
    cluster.start(2);
    cluster.operate(1, &["members", "add", "--learner", &format!("2={LEARNER}")]);
    cluster.wait_until_ready(2);
    keep_copy(&cluster, 2);
    write_keys(&cluster, &folder);
    cluster.wait_until_ready(2);
    cluster.stop(2);
    exchange(&cluster, 2);

    // The time of day falls back by 50 years. So for a reader with a correct clock, 50 more years have passed.
    cluster.kill(1);
    cluster.set_clock(1, -50 * YEAR_SECONDS).expect("there is libfaketime");
    cluster.start(1);
    eventually("the clock is saved", || cluster.directory(1).join("clock").exists().then_some(()));
    cluster.kill(1);
    let mut tar = Command::new("tar");
    tar.arg("-czf").arg(folder.join("directory.tar.gz")).args(["1", "2"]);
    assert!(tar.current_dir(cluster.folder.path()).status().expect("there is tar").success());
}

/// Writes keys before and after a snapshot, and saves a backup of each format with its content.
fn write_keys(cluster: &Cluster, folder: &Path) {
    let mut client = Client::new(cluster.port(1));
    let mut write = |requests: &[&str]| {
        for request in requests {
            assert!(!client.call(request).starts_with('-'), "{request}");
        }
    };
    let save = |name: &str| {
        cluster.operate(1, &["backup", text(&folder.join(name))]);
        fs::write(folder.join(format!("{name}.txt")), content(cluster)).expect("it is writable");
    };
    write(&["MSET a 1 b \0\u{e9} gone 1", "INCRBY a 41", &format!("SET ends 1 EXAT {END}")]);
    save("backup-1");
    write(&["HSET counts a 1 b 2", "HSET lease owner me", &format!("EXPIREAT lease {END}")]);
    write(&["SELECT 3", "SET a other", "HSET h x y", "SELECT 0", "SCRIPT LOAD return(1)"]);
    cluster.operate(1, &["snapshot"]);
    write(&["DEL gone", "APPEND a !", "COPY a copy DB 15", "RENAME b c", "HDEL counts b"]);
    write(&["WATCH counts", "MULTI", "HINCRBY counts a 1", "SET d 1", "EXEC"]);
    write(&["EVAL return(redis.call('HINCRBY',KEYS[1],'a',1)) 1 counts"]);
    write(&["SCRIPT LOAD return(2)", "PUBLISH news a", "EVAL redis.call('PUBLISH','news','b') 0"]);
    write(&[&format!("EVAL redis.call('SET','lock','me','EX',{}) 0", 200 * YEAR_SECONDS)]);
    // This script reads the clock, and is so slow that it becomes late.
    write(&["EVAL redis.call('TIME')for\t_=1,1e8\tdo\tend;redis.call('INCR','late') 0"]);
    assert_eq!(cluster.metric(1, "quorate_script_retries_total"), Some(2.0), "lengthen the loop");
    let bytes = cluster.metric(1, "quorate_data_bytes");
    write(&["SET swept 1 PX 1"]);
    eventually("an entry sweeps", || {
        (cluster.metric(1, "quorate_data_bytes") == bytes).then_some(())
    });
    save("backup-3");
    write(&[&format!("SET ended 1 EX {}", 40 * YEAR_SECONDS)]);
}
