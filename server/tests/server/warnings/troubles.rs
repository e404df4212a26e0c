//! Links and transfers that fail while the cluster looks healthy, and what the nodes say about them.

use std::fs::File;
use std::process::Stdio;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, Mutex};
use std::thread::{sleep, spawn};
use std::time::Duration;

use quorate_test_support::random::Random;
use serde_json::json;

use crate::client::{Client, request};
use crate::cluster::{Cluster, Process, eventually};
use crate::links::Links;

/// Three nodes with relays between them. Node 1 leads, and stays in office on a busy machine.
fn led_by_1(name: &str) -> (Cluster, Links) {
    let mut cluster = Cluster::plan_founding(name, &[1, 2, 3]);
    let links = Links::between(&mut cluster);
    (1..=3).for_each(|id| cluster.add_arguments(id, &["--election-timeout", "2s"]));
    cluster.start_all();
    cluster.operate(1, &["transfer", "1"]);
    (cluster, links)
}

fn status(cluster: &Cluster, at: u64) -> String {
    let output = cluster.command(at, &["status"]).output().expect("the program runs");
    String::from_utf8_lossy(&output.stdout).into_owned()
}

/// Waits for a line of `quorate status` with these words.
fn status_line(cluster: &Cluster, at: u64, words: &str) -> String {
    eventually(&format!("the status says: {words}"), || {
        lines_with(&status(cluster, at), words).pop()
    })
}

fn lines_with(text: &str, words: &str) -> Vec<String> {
    text.lines().filter(|line| line.contains(words)).map(str::to_owned).collect()
}

fn await_no_trouble(cluster: &Cluster) {
    eventually("the status is only a table and the founding id", || {
        let status = status(cluster, 1);
        let is_table = status
            .lines()
            .all(|line| line.starts_with(' ') || line.starts_with("The founding id is"));
        (is_table && status.contains("leader")).then_some(())
    });
}

/// Clients that write values of 5 kB at these nodes, until this value is dropped.
struct Writers {
    stop: Arc<AtomicBool>,
    replies: Arc<Mutex<Vec<String>>>,
}

impl Writers {
    fn at(cluster: &Cluster, ids: &[u64]) -> Writers {
        let writers = Writers { stop: Arc::default(), replies: Arc::default() };
        for port in ids.iter().map(|id| cluster.port(*id)) {
            let stop = Arc::clone(&writers.stop);
            let replies = Arc::clone(&writers.replies);
            spawn(move || {
                while !stop.load(Relaxed) {
                    let reply = write_large(port);
                    replies.lock().unwrap().extend(reply);
                    sleep(Duration::from_millis(10));
                }
            });
        }
        writers
    }

    fn await_successes(&self, count: usize) {
        self.replies.lock().unwrap().clear();
        eventually("writes succeed", || {
            let replies = self.replies.lock().unwrap();
            (replies.iter().filter(|it| *it == "+OK\r\n").count() >= count).then_some(())
        });
    }
}

impl Drop for Writers {
    fn drop(&mut self) {
        self.stop.store(true, Relaxed);
    }
}

fn write_large(port: u16) -> Option<String> {
    let mut client = Client::try_new(port).ok()?;
    let request = request(["SET", "large", &"x".repeat(5_000)]);
    std::io::Write::write_all(&mut client.stream(), &request).ok()?;
    client.try_reply().ok()
}

#[test]
fn a_path_to_the_leader_that_drops_large_packets_is_named_with_its_cure() {
    const STALLS: &str = "the link from node 2 to node 1 has kept stalling";
    let (cluster, links) = led_by_1("mtu");
    links.drop_large_packets(2, 1);
    let writers = Writers::at(&cluster, &[2]);

    for id in [1, 2] {
        let line = status_line(&cluster, id, STALLS);
        assert!(line.contains("MTU"), "{line}");
        status_line(&cluster, id, "run `quorate transfer` at node 1");
        let warning = eventually("a warning", || lines_with(&cluster.log(id), STALLS).pop());
        assert!(["WARN", "MTU", "transfer"].iter().all(|it| warning.contains(it)), "{warning}");
    }

    cluster.operate(1, &["transfer", "3"]);
    writers.await_successes(10);
    for id in [1, 2] {
        assert_eq!(lines_with(&cluster.log(id), STALLS).len(), 1, "node {id} warns once");
    }
}

#[test]
fn a_path_from_the_leader_that_drops_large_packets_is_named() {
    let (cluster, links) = led_by_1("mtu-back");
    links.drop_large_packets(1, 3);
    let _writers = Writers::at(&cluster, &[1]);
    let line = status_line(&cluster, 2, "the link from node 1 to node 3 has kept stalling");
    assert!(line.contains("MTU") && line.contains("pausing"), "{line}");
}

#[test]
fn the_only_node_that_reaches_the_others_is_removed_only_if_the_operator_insists() {
    let (cluster, links) = led_by_1("hub");
    links.block(&[(2, 3), (3, 2)]);
    let line = status_line(&cluster, 1, "the link from node 2 to node 3 has been down");
    assert!(line.contains("firewall") && line.contains("quorate may-stop"), "{line}");
    status_line(&cluster, 1, "the link from node 3 to node 2 has been down");
    // Node 2 gets no report from node 3.
    status_line(&cluster, 2, "the link from node 2 to node 3 has been down");

    let refused = cluster.quorate(2, &["members", "remove", "1"]).expect_err("writes would stop");
    for words in ["nothing was changed", "voters 2, 3 do not reach", "--even-if-writes-stop"] {
        assert!(refused.contains(words), "{refused}");
    }
    assert_eq!(cluster.status(1)["voters"], json!([1, 2, 3]));
    assert_eq!(Client::new(cluster.port(2)).insist("SET key 1"), "+OK\r\n");

    let after = cluster.operate(1, &["members", "remove", "1", "--even-if-writes-stop"]);
    assert_eq!(after["voters"], json!([2, 3]));
}

#[test]
fn a_link_that_is_blocked_in_one_direction_keeps_the_leader_until_it_is_repaired() {
    let (cluster, links) = led_by_1("one-way");
    links.block(&[(3, 2)]);
    // Node 2 gets no report from node 3, and knows only that nothing arrives.
    let line = status_line(&cluster, 2, "the link from node 3 to node 2 has been down");
    assert!(line.contains("the log of node 3"), "{line}");
    assert!(!status(&cluster, 1).contains("from node 2 to node 3"));
    let refused = cluster.quorate(1, &["members", "remove", "1"]).expect_err("writes would stop");
    assert!(refused.contains("do not reach each other"), "{refused}");

    links.block(&[]);
    await_no_trouble(&cluster);
    let after = cluster.quorate(1, &["members", "remove", "1"]).expect("the others have a link");
    assert_eq!(after["voters"], json!([2, 3]));
}

#[test]
fn the_leader_may_be_replaced_by_a_node_that_links_the_others() {
    let (mut cluster, links) = led_by_1("new-hub");
    links.block(&[(2, 3), (3, 2)]);
    status_line(&cluster, 1, "the link from node 2 to node 3 has been down");
    let new = cluster.join(4);
    let outcome = cluster.quorate(1, &["members", "replace", "1", &new]);
    assert_eq!(outcome.expect("node 4 reaches both")["voters"], json!([2, 3, 4]));
    assert_eq!(Client::new(cluster.port(4)).insist("SET key 1"), "+OK\r\n");
}

const FAILS: &str = "the transfer of a snapshot from node 1 to node 2 has kept failing";

/// One node with a snapshot, which has a chunk of more than 600 KiB.
fn with_large_snapshot(name: &str) -> Cluster {
    let cluster = Cluster::found(name, &[1]);
    let mut random = Random(1);
    let value = Vec::from_iter((0..1 << 17).flat_map(|_| random.draw().to_le_bytes()));
    let mut client = Client::new(cluster.port(1));
    client.send(request([&b"SET"[..], b"key", &value]));
    assert_eq!(client.reply(), "+OK\r\n");
    cluster.operate(1, &["snapshot"]);
    cluster
}

#[test]
fn a_transfer_that_kills_its_receiver_each_time_is_named() {
    let mut cluster = with_large_snapshot("crashes");
    let new = cluster.plan(2);
    // The log fits. A larger file ends the process with a signal.
    cluster.set_shell(2, "ulimit -c 0 -f 600");
    cluster.start(2);
    let mut add = cluster.command(1, &["members", "add", &new]);
    let _add = Process(add.stderr(Stdio::null()).spawn().unwrap());

    eventually("the leader warns", || {
        assert!(!cluster.ends(2));
        cluster.start(2);
        lines_with(&cluster.log(1), FAILS).pop()
    });
}

#[test]
fn a_transfer_that_keeps_failing_is_named_while_the_new_node_is_added() {
    let mut cluster = with_large_snapshot("no-room");
    let new = cluster.plan(2);
    cluster.set_shell(2, "trap '' XFSZ; ulimit -f 200");
    cluster.start(2);
    let errors = cluster.folder.path().join("errors");
    let mut add = cluster.command(1, &["members", "add", &new]);
    let _add = Process(add.stderr(File::create(&errors).unwrap()).spawn().unwrap());

    let said = eventually("the command names the failure", || {
        lines_with(&std::fs::read_to_string(&errors).unwrap(), FAILS).pop()
    });
    assert!(said.contains("the log of node 2") && said.contains("members remove 2"), "{said}");
    status_line(&cluster, 1, "check whether its disk is full");
    assert!(!status(&cluster, 1).contains("is receiving a snapshot"));
    eventually("the leader warns", || lines_with(&cluster.log(1), FAILS).pop());
    assert_eq!(lines_with(&cluster.log(2), "the snapshot cannot be stored").len(), 1);

    cluster.kill(2);
    cluster.set_shell(2, "");
    cluster.start(2);
    cluster.wait_until_ready(2);
    await_no_trouble(&cluster);
    assert_eq!(lines_with(&cluster.log(1), FAILS).len(), 1, "the leader warns once");
}

#[test]
fn load_and_restarts_and_a_short_outage_are_no_trouble() {
    let (mut cluster, links) = led_by_1("no-trouble");
    let writers = Writers::at(&cluster, &[1, 2, 3]);
    let check = |cluster: &Cluster| {
        writers.await_successes(100);
        let status = status(cluster, 1);
        assert!(!status.contains("has kept") && !status.contains("has been down"), "{status}");
    };
    check(&cluster);

    for _ in 0..3 {
        cluster.kill(3);
        check(&cluster);
        // Node 3 then needs a snapshot.
        cluster.operate(1, &["snapshot"]);
        cluster.start(3);
        cluster.wait_until_ready(3);
        check(&cluster);
    }

    links.cut_off(2);
    eventually("the leader misses node 2", || cluster.status(1)["unreachable"].get("2").map(drop));
    links.cut_off(0);
    await_no_trouble(&cluster);
    check(&cluster);

    for id in 1..=3 {
        assert_eq!(lines_with(&cluster.log(id), "has kept"), [""; 0]);
    }
}
