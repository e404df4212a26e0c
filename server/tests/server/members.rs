//! Changes of the members that fail, come together, or come during an election.

use std::process::Command;
use std::thread;

use serde_json::json;

use crate::client::Client;
use crate::cluster::{Cluster, eventually};

/// Runs a command again as long as it changes nothing.
fn insist(mut command: Command) {
    loop {
        let output = command.output().expect("the program runs");
        let error = String::from_utf8_lossy(&output.stderr);
        if !error.contains("nothing was changed") && !error.contains("were not changed") {
            return;
        }
    }
}

#[test]
fn a_change_does_not_undo_another_one_that_comes_at_the_same_time() {
    let mut cluster = Cluster::found("together", &[1]);
    let (two, three) = (cluster.plan(2), cluster.join(3));
    let add = |cluster: &Cluster, node: &str| {
        let command = cluster.command(1, &["members", "add", "--learner", node]);
        thread::spawn(|| insist(command))
    };
    let first = add(&cluster, &two);
    eventually("the leader tries to reach node 2", || {
        cluster.operate(1, &["status"])["1"]["node"]["unreachable"].get("2").map(drop)
    });
    let second = add(&cluster, &three);
    cluster.start(2);
    first.join().expect("the first change ends");
    second.join().expect("the second change ends");
    let status = cluster.operate(1, &["status"]);
    assert_eq!(status["1"]["node"]["learners"], json!([2, 3]));
}

#[test]
fn a_change_that_fails_leaves_all_addresses_as_they_were() {
    let mut cluster = Cluster::found("addresses", &[1]);
    let (two, three) = (cluster.join(2), cluster.join(3));
    cluster.operate(1, &["members", "add", "--learner", &three]);
    cluster.wait_until_ready(3);
    cluster.operate(1, &["members", "remove", "3"]);
    let refused = cluster.quorate(3, &["transfer", "1"]).expect_err("node 3 was removed");
    println!("{refused}");

    // The leader is still connected to node 3, at its right address.
    let wrong = "3=127.0.0.1:1";
    let add = cluster.quorate(1, &["members", "add", "--learner", &two, wrong]);
    let refused = add.expect_err("no node has this address");
    assert!(refused.contains("nothing was changed"), "{refused}");
    // The leader answers node 2 as long as it hears node 2.
    cluster.kill(2);
    eventually("the leader forgets node 2", || {
        let metrics = cluster.http_get(1, "/metrics")?;
        (metrics.contains("quorate_peer_queued") && !metrics.contains("peer=\"2\"")).then_some(())
    });
    cluster.start(2);
    cluster.operate(1, &["members", "add", "--learner", &two, &three]);
}

#[test]
fn a_command_during_an_election_waits_for_the_next_leader() {
    let mut cluster = Cluster::found("election", &[1, 2, 3]);
    let status = cluster.operate(1, &["status"]);
    let leader = status["1"]["node"]["leader"].as_u64().expect("a node that is ready has a leader");
    let (lost, other) = (leader.to_string(), leader % 3 + 1);
    cluster.lose(leader);
    eventually("another node notices", || {
        let status = cluster.operate(other, &["status"]);
        status[other.to_string()]["node"]["unreachable"].get(&lost).map(drop)
    });
    let outcome = cluster.quorate(other, &["members", "remove", &lost]);
    // On a slow machine, the next leader may not lead for long.
    let refused = outcome.err().filter(|error| !error.contains("may or may not"));
    assert_eq!(refused, None);
}

#[test]
fn a_mistyped_id_beside_a_dead_node_stops_no_write_unless_the_operator_insists() {
    let mut cluster = Cluster::found("mistyped", &[1, 2, 3]);
    cluster.kill(3);
    let remove = |cluster: &Cluster, flags: &[&str]| {
        let outcome = cluster.quorate(1, &[&["members", "remove", "2"], flags].concat());
        outcome.expect_err("nodes 1 and 3 have no majority")
    };
    let refused = eventually("a leader refuses", || {
        Some(remove(&cluster, &[])).filter(|it| it.contains("node 3 does not answer"))
    });
    assert!(refused.contains("nothing was changed"), "{refused}");
    assert!(refused.contains("--even-if-writes-stop"), "{refused}");
    assert_eq!(Client::new(cluster.port(2)).insist("SET key 1"), "+OK\r\n");

    eventually("the change begins", || {
        remove(&cluster, &["--even-if-writes-stop"]);
        [1, 2].into_iter().find(|id| cluster.status(*id)["is_joint"] == true)
    });
    eventually("the status names the node that is needed", || {
        [1, 2].into_iter().find(|id| {
            let table = cluster.command(*id, &["status"]).output().expect("the program runs");
            String::from_utf8_lossy(&table.stdout).contains("voters 1, 3: start node 3")
        })
    });
    cluster.start(3);
    assert_eq!(Client::new(cluster.port(1)).insist("SET key 2"), "+OK\r\n");
}
