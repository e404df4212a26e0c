//! A removed node, and the recovery of a damaged log.

use std::fs;
use std::process::Command;

use crate::client::Client;
use crate::cluster::{Cluster, QUORATE, eventually, text};

#[test]
fn a_removed_node_says_so() {
    let mut cluster = Cluster::found("removed", &[1, 2]);
    cluster.operate(2, &["members", "remove", "1"]);
    let mut client = Client::new(cluster.port(1));
    eventually("a read is refused", || client.call("GET a").contains("was removed").then_some(()));
    let reply = client.call("SET a 1");
    assert!(reply.contains("nothing was changed: this node was removed"), "{reply}");
    cluster.stop(1);
}

#[test]
fn recover_offers_the_snapshot_and_the_entries_before_a_damage() {
    let mut cluster = Cluster::found("damaged", &[1]);
    let mut client = Client::new(cluster.port(1));
    client.call("SET a 1");
    cluster.operate(1, &["snapshot"]);
    for request in ["SET b 2", "SET c rotten"] {
        assert!(client.call(request).starts_with("+OK"));
    }
    cluster.stop(1);
    let segment = cluster.directory(1).join("node/log/0000000001");
    let mut log = fs::read(&segment).expect("the segment exists");
    let at = log.windows(6).position(|it| it == b"rotten").expect("the log has the value");
    log[at] ^= 1;
    fs::write(&segment, &log).expect("there is room");

    let file = cluster.folder.path().join("recovered");
    let mut recover = Command::new(QUORATE);
    recover.args(["recover", text(&file), "--id=1", "--cluster=damaged", "--yes", "--data"]);
    let refused = recover.arg(cluster.directory(1)).output().expect("the program runs");
    assert!(String::from_utf8_lossy(&refused.stderr).contains("--intact-part"), "{refused:?}");
    assert!(!refused.status.success() && !file.exists());
    let saved = recover.arg("--intact-part").output().expect("the program runs");
    assert!(saved.stdout.starts_with(b"Saved 2 keys"), "{saved:?}");
    assert!(fs::read(&segment).is_ok_and(|now| now == log));
}
