//! Old copies of a directory, copies beside their original, and ids that have lost their disk.

use std::io::ErrorKind;
use std::net::TcpListener;
use std::path::Path;
use std::process::Command;

use serde_json::json;

use crate::client::Client;
use crate::cluster::{Cluster, eventually, free_port};
use crate::damage::recover;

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

    cluster.kill(old);
    exchange(&cluster, old);
    cluster.start(old);
    cluster.wait_until_ready(old);
    write(&cluster, 3);
    assert_eq!(cluster.status(leader)["old_copies"], json!([]));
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
