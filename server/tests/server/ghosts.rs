//! Old copies of a directory, copies beside their original, and ids that have lost their disk.

use std::io::ErrorKind;
use std::net::TcpListener;
use std::path::Path;
use std::process::Command;

use serde_json::json;

use crate::client::Client;
use crate::cluster::{Cluster, eventually, free_port};
use crate::damage::recover;
use crate::init::await_founders;
use crate::links::Links;

const ALL: [u64; 3] = [1, 2, 3];

fn copy(from: &Path, to: &Path) {
    let copied = Command::new("cp").arg("-a").args([from, to]).status();
    assert!(copied.expect("there is `cp`").success());
}

/// Copies the directory of a node that runs, as the snapshot of a volume does.
pub(crate) fn keep_copy(cluster: &Cluster, id: u64) {
    cluster.signal(id, "STOP");
    copy(&cluster.directory(id), &cluster.directory(id).with_extension("copy"));
    cluster.signal(id, "CONT");
}

/// Exchanges the directory of a stopped node and its copy.
pub(crate) fn exchange(cluster: &Cluster, id: u64) {
    let own = cluster.directory(id);
    let (copy, aside) = (own.with_extension("copy"), own.with_extension("aside"));
    for (from, to) in [(&own, &aside), (&copy, &own), (&aside, &copy)] {
        std::fs::rename(from, to).expect("the directory can be moved");
    }
}

/// Writes until all nodes have more entries than any copy.
fn write(cluster: &Cluster, value: u32) {
    for id in ALL.repeat(3) {
        assert_eq!(Client::new(cluster.port(id)).insist(&format!("SET key {value}")), "+OK\r\n");
    }
    ALL.into_iter().for_each(|id| cluster.wait_until_ready(id));
}

/// Waits until both nodes name the old copy.
fn is_named(cluster: &Cluster, old: u64, witness: u64) {
    for (id, subject) in [(old, "node"), (witness, "peer")] {
        let line = format!("this {subject} runs on an old copy of its directory");
        eventually("the log names the old copy", || cluster.log(id).contains(&line).then_some(()));
        eventually("the status names the old copy", || {
            cluster.status(id)["old_copies"].as_array()?.contains(&json!(old)).then_some(())
        });
    }
}

#[test]
fn a_follower_on_an_old_copy_is_named_and_its_present_directory_is_welcome() {
    let mut cluster = Cluster::found("older", &ALL);
    let leader = cluster.leader(1);
    let old = leader % 3 + 1;
    keep_copy(&cluster, old);
    write(&cluster, 1);
    cluster.kill(old);
    exchange(&cluster, old);
    cluster.start(old);
    is_named(&cluster, old, leader);
    let table = cluster.command(leader, &["status"]).output().expect("the program runs").stdout;
    let table = String::from_utf8_lossy(&table);
    assert!(table.contains(&format!("quorate members replace {old} ID=HOST:PORT")), "{table}");
    assert_eq!(cluster.metric(leader, "quorate_old_copies"), Some(1.0));
    for request in ["GET key", "SET key 2"] {
        let reply = Client::new(cluster.port(old)).call(request);
        assert!(reply.starts_with("-TRYAGAIN") && reply.contains("old copy"), "{reply}");
    }
    let transfer = ["transfer", &old.to_string()];
    for id in ALL {
        eventually("a transfer names the old copy", || {
            let refused = cluster.quorate(id, &transfer).expect_err("an old copy cannot lead");
            refused.contains("old copy").then_some(())
        });
    }

    cluster.kill(old);
    exchange(&cluster, old);
    cluster.start(old);
    cluster.wait_until_ready(old);
    write(&cluster, 3);
    assert_eq!(cluster.status(leader)["old_copies"], json!([]));
    eventually("the repaired node counts again", || cluster.quorate(leader, &["may-stop"]).ok());
    eventually("the repaired node may lead", || cluster.quorate(old, &transfer).ok());
}

#[test]
fn a_former_leader_on_an_old_copy_is_named_and_can_be_replaced() {
    let mut cluster = Cluster::found("former", &ALL);
    let old = cluster.leader(1);
    let other = old % 3 + 1;
    keep_copy(&cluster, old);
    write(&cluster, 1);
    cluster.stop(old);
    exchange(&cluster, old);
    cluster.wait_until_ready(other);
    cluster.start(old);
    is_named(&cluster, old, other);
    let new = cluster.join(4);
    cluster.operate(other, &["members", "replace", &old.to_string(), &new]);
    assert_eq!(Client::new(cluster.port(4)).insist("GET key"), "$1\r\n1\r\n");
}

#[test]
fn a_majority_on_old_copies_does_not_overwrite_the_node_that_has_the_data() {
    let mut cluster = Cluster::found("majority", &ALL);
    cluster.operate(1, &["transfer", "3"]);
    [1, 2].into_iter().for_each(|id| keep_copy(&cluster, id));
    write(&cluster, 1);
    for id in ALL {
        cluster.stop(id);
    }
    [1, 2].into_iter().for_each(|id| exchange(&cluster, id));
    [3, 1, 2].into_iter().for_each(|id| cluster.start(id));
    [1, 2].into_iter().for_each(|id| is_named(&cluster, id, 3));
    let table = cluster.command(3, &["status"]).output().expect("the program runs").stdout;
    let table = String::from_utf8_lossy(&table);
    assert!(table.contains("quorate recover") && !table.contains("members replace"), "{table}");

    // The copies remember the verdict without their witness.
    cluster.stop(3);
    for id in [1, 2] {
        let history = cluster.directory(id).join("node/history");
        let is_saved =
            || std::fs::read_to_string(&history).ok().filter(|it| it.contains("old copy"));
        eventually("the verdict is saved", is_saved);
        cluster.kill(id);
    }
    for id in ALL {
        let (is_saved, said) = recover(&cluster, id, "majority", &[]);
        assert!(is_saved && said.contains("is an old copy") == (id != 3), "{said}");
    }
    [1, 2].into_iter().for_each(|id| cluster.start(id));
    eventually("each copy tells the other", || {
        (cluster.status(1)["old_copies"] == json!([1, 2])).then_some(())
    });
    for id in [1, 2] {
        cluster.kill(id);
        exchange(&cluster, id);
    }
    cluster.start_all();
    assert_eq!(Client::new(cluster.port(1)).insist("GET key"), "$1\r\n1\r\n");
}

#[test]
fn copies_with_new_addresses_never_connect_to_the_original() {
    let mut original = Cluster::found("copied", &ALL);
    write(&original, 1);
    ALL.into_iter().for_each(|id| original.stop(id));
    let members = original.members();
    let addresses = members.split(',').filter_map(|member| member.split_once('='));
    let listen = |(_, address)| TcpListener::bind(address).expect("the port is free");
    let listeners: Vec<TcpListener> = addresses.map(listen).collect();

    let mut copies = Cluster::plan_founding("copied", &[1, 2]);
    [1, 2].into_iter().for_each(|id| copy(&original.directory(id), &copies.directory(id)));
    // At the second start, the addresses are no longer new.
    for _ in 0..2 {
        copies.start_all();
        assert_eq!(Client::new(copies.port(2)).insist("GET key"), "$1\r\n1\r\n");
        [1, 2].into_iter().for_each(|id| copies.kill(id));
    }
    for listener in listeners {
        listener.set_nonblocking(true).expect("the listener is open");
        assert_eq!(listener.accept().map_err(|it| it.kind()).err(), Some(ErrorKind::WouldBlock));
    }
}

#[test]
fn a_copy_that_runs_beside_its_original_gives_way() {
    let cluster = Cluster::found("beside", &ALL);
    cluster.operate(1, &["transfer", "1"]);
    keep_copy(&cluster, 3);
    write(&cluster, 1);
    let mut twin = Cluster::plan_founding("beside", &[3]);
    twin.set_argument(3, "--members", &format!("3=127.0.0.1:{}", free_port()));
    copy(&cluster.directory(3).with_extension("copy"), &twin.directory(3));
    twin.start(3);
    eventually("the copy connects to no peer", || {
        let metrics = twin.http_get(3, "/metrics")?;
        (twin.status(3)["old_copies"] == json!([3]) && !metrics.contains("peer=\"")).then_some(())
    });
    let warns = |id: &u64| cluster.log(*id).contains("two processes run under the id");
    eventually("a peer warns", || [1, 2].into_iter().find(warns));
    write(&cluster, 2);
    assert_eq!(cluster.status(3)["old_copies"], json!([]));
}

#[test]
fn a_leader_that_never_met_a_lost_node_refuses_its_id() {
    let mut cluster = Cluster::found("lost", &ALL);
    cluster.lose(3);
    let new = cluster.join(4);
    cluster.operate(1, &["members", "replace", "3", &new]);
    cluster.operate(1, &["transfer", "4"]);
    let again = cluster.join(3);
    let refused =
        eventually("the change ends", || match cluster.quorate(4, &["members", "add", &again]) {
            Ok(members) => panic!("the change was accepted: {members}"),
            Err(error) => Some(error).filter(|it| it.contains("another data directory")),
        });
    assert!(refused.contains("nothing was changed") && refused.contains("new id"), "{refused}");
    assert_eq!(cluster.status(4)["voters"], json!([1, 2, 4]));
}

/// `QUORATE_ROUNDS` sets the number of rounds.
#[test]
fn a_restart_during_a_partition_accuses_nobody() {
    let rounds =
        std::env::var("QUORATE_ROUNDS").map_or(1, |it| it.parse().expect("it is a number"));
    let mut cluster = Cluster::plan_founding("partition", &ALL);
    let links = Links::between(&mut cluster);
    cluster.start_all();
    for round in 1..=rounds {
        for id in [1, 2] {
            links.cut_off(3);
            cluster.stop(id);
            cluster.start(id);
            cluster.wait_until_ready(id);
            cluster.operate(id, &["transfer", &id.to_string()]);
            assert_eq!(Client::new(cluster.port(id)).insist("SET key 0"), "+OK\r\n");
            cluster.operate(id, &["snapshot"]);
            links.cut_off(0);
            eventually("node 3 serves", || {
                assert!(
                    ALL.iter().all(|id| !cluster.log(*id).contains("old copy")),
                    "round {round}"
                );
                cluster.http_get(3, "/ready").filter(|answer| answer.starts_with("HTTP/1.1 200"))
            });
        }
        println!("round {round} of {rounds}");
    }
}

#[test]
fn clones_of_a_quiet_cluster_do_not_harm_their_original() {
    let original = Cluster::found("cloned", &ALL);
    write(&original, 0);
    let mut clones = Cluster::plan_founding("cloned", &ALL);
    for id in ALL {
        eventually("the nodes are connected", || {
            (original.status(id)["unreachable"] == json!({})).then_some(())
        });
        keep_copy(&original, id);
        copy(&original.directory(id).with_extension("copy"), &clones.directory(id));
    }
    // A clone that lists only itself keeps the addresses of the original.
    for id in [2, 3] {
        clones.set_argument(id, "--members", &format!("{id}=127.0.0.1:{}", free_port()));
    }
    ALL.into_iter().for_each(|id| clones.start(id));
    for id in [2, 3] {
        eventually("the clone gives way", || {
            clones.log(id).contains("the original still runs").then_some(())
        });
    }
    for (value, id) in ALL.repeat(2).into_iter().enumerate() {
        let mut client = Client::new(original.port(id));
        assert_eq!(client.insist("GET key"), format!("$1\r\n{value}\r\n"));
        assert_eq!(client.insist(&format!("SET key {}", value + 1)), "+OK\r\n");
        assert_eq!(original.status(id)["old_copies"], json!([]));
    }
}

#[test]
fn a_node_keeps_its_log_after_an_old_copy_has_elected_a_lagging_node() {
    let mut cluster = Cluster::found("elected", &ALL);
    write(&cluster, 1);
    cluster.stop(3);
    cluster.operate(1, &["transfer", "1"]);
    keep_copy(&cluster, 2);
    assert_eq!(Client::new(cluster.port(1)).insist("SET key acknowledged"), "+OK\r\n");
    cluster.kill(2);
    cluster.stop(1);
    exchange(&cluster, 2);
    [2, 3].into_iter().for_each(|id| cluster.start(id));
    cluster.wait_until_ready(3);
    for to in ["3", "2", "3"] {
        cluster.operate(3, &["transfer", to]);
    }
    cluster.start(1);
    is_named(&cluster, 2, 1);
    eventually("node 1 names the leader", || {
        (cluster.status(1)["diverged_leader"] == 3).then_some(())
    });
    let table = cluster.command(1, &["status"]).output().expect("the program runs").stdout;
    assert!(String::from_utf8_lossy(&table).contains("entries that node 3 lacks"));
    assert!(cluster.log(1).contains("This node keeps its log"));
    cluster.stop(1);
    let saved = cluster.folder.path().join("saved");
    let mut recover = Command::new(crate::cluster::QUORATE);
    recover.arg("recover").arg(&saved).args(["--id=1", "--cluster=elected", "--yes", "--data"]);
    assert!(recover.arg(cluster.directory(1)).output().expect("the program runs").status.success());
    let saved = std::fs::read(saved).expect("the file is there");
    assert!(String::from_utf8_lossy(&saved).contains("acknowledged"));
}

#[test]
fn an_operator_readmits_a_node_and_a_later_copy_is_still_refused() {
    let mut cluster = Cluster::found("readmitted", &ALL);
    cluster.operate(1, &["transfer", "1"]);
    keep_copy(&cluster, 3);
    write(&cluster, 1);
    cluster.kill(3);
    exchange(&cluster, 3);
    cluster.start(3);
    is_named(&cluster, 3, 1);
    let refused = cluster.quorate(3, &["readmit", "3"]).expect_err("the risk is not accepted");
    assert!(refused.contains("lose acknowledged writes") && refused.contains("--yes"), "{refused}");
    let refused = cluster.quorate(1, &["readmit", "3", "--yes"]).expect_err("it is another node");
    assert!(refused.contains("--admin"), "{refused}");
    assert_eq!(cluster.status(3)["old_copies"], json!([3]));

    assert_eq!(cluster.operate(3, &["readmit", "3", "--yes"]), json!({"id": 3}));
    cluster.wait_until_ready(3);
    cluster.kill(3);
    cluster.start(3);
    cluster.wait_until_ready(3);
    write(&cluster, 2);
    cluster.kill(3);
    exchange(&cluster, 3);
    cluster.start(3);
    is_named(&cluster, 3, 1);
}

#[test]
fn a_late_founder_needs_no_founder_that_has_died_since() {
    let mut cluster = Cluster::plan_founding("late", &ALL);
    ALL.into_iter().for_each(|id| cluster.start(id));
    await_founders(&cluster, 3);

    // This is its register if a crash comes before it hears of `quorate init`.
    let register = cluster.directory(3).join("node/register");
    let founding = std::fs::read(&register).expect("the directory has a register");
    cluster.init(1);
    ALL.into_iter().for_each(|id| cluster.wait_until_ready(id));
    [2, 3].into_iter().for_each(|id| cluster.stop(id));
    std::fs::write(&register, founding).expect("the directory is writable");
    cluster.start(3);
    cluster.wait_until_ready(3);
    assert_eq!(Client::new(cluster.port(3)).insist("SET key 1"), "+OK\r\n");
}

#[test]
fn a_replaced_pod_in_another_namespace_lists_the_copies_of_its_peers() {
    let folder = tempfile::tempdir().expect("there is a temporary folder");
    std::fs::create_dir(folder.path().join("node")).expect("the folder is writable");
    std::os::unix::fs::symlink("/bin/echo", folder.path().join("quorate")).expect("it is writable");
    let members = |namespace: &str, [own, peer]: [&str; 2], history: &str| {
        let line = |id, at| format!("node {id} directory 01 added - moves 0 announced {at}\n");
        let addresses = line(4711, own) + &line(1, peer);
        for (name, text) in
            [("identity", "node 4711\n"), ("addresses", &addresses), ("history", history)]
        {
            std::fs::write(folder.path().join("node").join(name), text).expect("it is writable");
        }
        let mut pod = Command::new(concat!(env!("CARGO_MANIFEST_DIR"), "/deploy/quorate-pod"));
        pod.arg("serve").env("PATH", format!("{}:/usr/bin:/bin", folder.path().display()));
        pod.env("POD_HOST", format!("q-1.{namespace}")).env("QUORATE_DATA", folder.path());
        pod.envs([("POD_DOMAIN", namespace), ("POD_FOUNDERS", "q-0")]);
        pod.envs([("QUORATE_LISTEN", ":7"), ("QUORATE_MONITOR", ":9")]);
        let said = pod.output().expect("the script runs").stdout;
        String::from_utf8_lossy(&said).split(' ').nth(4).expect("it has --members").to_owned()
    };
    let (saved, both) = (["q-1.shop:7", "q-0.shop:7"], "4711=q-1.test:7,1=q-0.test:7");
    assert_eq!(members("shop", saved, ""), "4711=q-1.shop:7");
    assert_eq!(members("test", saved, ""), both);
    assert_eq!(members("test", ["q-1.test:7", "-"], "listed 1 at q-0.test:7\nleft 1\n"), both);
}
