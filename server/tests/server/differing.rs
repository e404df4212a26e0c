//! A node whose keys differ from the other members' keys stops serving, until an operator replaces it.

use std::io::{self, Read, Write};

use quorate::disk::{DiskOptions, DiskStorage};
use quorate::memory::Network;
use quorate::spec::Configuration;
use quorate::tcp::ClusterId;
use quorate::{Builder, Command, NodeId, Response, StateMachine};

use crate::client::Client;
use crate::cluster::{Cluster, eventually, text};

/// Replaces some texts in a snapshot of the server, as bad memory could.
struct Tampering {
    snapshot: Vec<u8>,
    replacements: Replacements,
}

impl StateMachine for Tampering {
    fn apply(&mut self, _: &[Command<'_>]) -> Vec<Response> {
        unreachable!("a node without peers learns of no commit")
    }

    fn snapshot(&self) -> impl FnOnce(&mut dyn Write) -> io::Result<()> + Send + 'static {
        let mut changed = self.snapshot.clone();
        for (from, to) in self.replacements {
            let at =
                self.snapshot.windows(from.len()).position(|it| it == from.as_bytes()).unwrap();
            changed[at..at + from.len()].copy_from_slice(to.as_bytes());
        }
        move |out| out.write_all(&changed)
    }

    fn restore(&mut self, state: &mut dyn Read) -> io::Result<()> {
        state.read_to_end(&mut self.snapshot).map(drop)
    }
}

const NAME: &str = "differing";
const SWAPPED: &[(&str, &str)] = &[("alice", "carol"), ("carol", "alice")];

fn found() -> Cluster {
    let cluster = Cluster::found(NAME, &[1, 2, 3]);
    let mut client = Client::new(cluster.port(3));
    for write in ["MSET payer alice payee carol", "SET jobs wash,fold", "HSET hash first 1 later 1"]
    {
        client.insist(write);
    }
    cluster
}

type Replacements = &'static [(&'static str, &'static str)];

/// Writes, and waits until all nodes have compared that write.
fn compare_a_write(cluster: &Cluster) {
    Client::new(cluster.port(1)).insist("SET compared 1");
    let written = cluster.status(1)["applied"].as_u64();
    Client::new(cluster.port(1)).insist("SET compared 2");
    for id in [1, 2, 3] {
        eventually("the node compares", || {
            (cluster.status(id)["compared"].as_u64() > written).then_some(())
        });
    }
}

fn take_snapshot(cluster: &Cluster, id: u64) {
    Client::new(cluster.port(id)).insist("GET payer");
    let last = cluster.operate(id, &["snapshot"])["snapshot"].as_u64();
    eventually("the log is cut", || {
        (cluster.status(id)["snapshot"].as_u64() >= last).then_some(())
    });
}

/// Changes the snapshot of a stopped node.
fn tamper(cluster: &Cluster, id: u64, replacements: Replacements) {
    tokio::runtime::Runtime::new().unwrap().block_on(async {
        let number = ClusterId::new(NAME).unwrap().number();
        let options = DiskOptions::new(number, NodeId(id), Configuration::default());
        let storage = DiskStorage::open(cluster.directory(id).join("node"), options).unwrap();
        let wire = Network::new(1).attach(NodeId(id), 8);
        let machine = Tampering { snapshot: Vec::new(), replacements };

        let node = Builder::new(NodeId(id)).level(u32::MAX).start(storage, wire, machine).unwrap();
        node.handle().snapshot().await.unwrap();
        node.shutdown().await;
    });
}

/// Restarts node 3 from a snapshot with these replacements, and waits until it has compared that state.
fn restart_with(cluster: &mut Cluster, replacements: Replacements) {
    cluster.wait_until_ready(3);
    // With a digest after its snapshot, the node would find the change by itself.
    eventually("the node stops without such a digest", || {
        take_snapshot(cluster, 3);
        let status = cluster.status(3);
        let is_quiet = status["compared"].as_u64() >= status["last"].as_u64().map(|last| last - 3);
        (is_quiet && status["snapshot"] == status["last"]).then_some(())
    });
    cluster.stop(3);
    tamper(cluster, 3, replacements);

    let before = cluster.metric(1, "quorate_compared_index");
    cluster.start(3);
    // Without a write, the node may only join the comparison that the others began while it was down.
    Client::new(cluster.port(1)).insist("SET restarted 1");
    eventually("the node compares", || {
        (cluster.metric(3, "quorate_compared_index") > before).then_some(())
    });
}

fn wait_for_verdict(cluster: &Cluster) {
    for id in [1, 2, 3] {
        let differing = || cluster.metric(id, "quorate_differing_members");
        eventually("the nodes find one that differs", || differing().filter(|it| *it == 1.0));
        assert_eq!(cluster.status(id)["state_differs"], id == 3);
    }
}

fn refuses_clients(cluster: &Cluster) {
    let refusal = "-TRYAGAIN nothing was changed: this node's keys differ";
    let mut client = Client::new(cluster.port(3));
    client.check(&[("GET payer", refusal), ("SET a 1", refusal), ("EVAL return(1) 0", refusal)]);
    client.check(&[("READONLY", "+OK"), ("GET payer", refusal)]);

    let ready = cluster.http_get(3, "/ready").unwrap();
    assert!(ready.starts_with("HTTP/1.1 503") && ready.contains("differs"), "{ready}");
    assert!(cluster.http_get(3, "/health").unwrap().starts_with("HTTP/1.1 200"));
    assert_eq!(cluster.metric(3, "quorate_state_differs"), Some(1.0));
}

#[test]
fn a_node_with_swapped_values_refuses_its_clients_until_it_is_replaced() {
    let mut cluster = found();
    restart_with(&mut cluster, SWAPPED);
    wait_for_verdict(&cluster);
    refuses_clients(&cluster);
    assert!(cluster.log(3).contains("this node's state differs"));
    Client::new(cluster.port(1)).check(&[("GET payer", "$5\r\nalice")]);

    let status = cluster.command(1, &["status"]).output().unwrap().stdout;
    let status = String::from_utf8_lossy(&status);
    assert!(status.contains(" differs ") && status.contains("backup --differing"), "{status}");

    cluster.stop(3);
    cluster.start(3);
    eventually("it has the verdict", || (cluster.status(3)["state_differs"] == true).then_some(()));
    refuses_clients(&cluster);

    // The manual's steps.
    let file = cluster.directory(3).with_extension("backup");
    assert!(cluster.quorate(3, &["backup", text(&file)]).unwrap_err().contains("differ"));
    cluster.operate(3, &["backup", "--differing", text(&file)]);
    assert!(cluster.quorate(1, &["backup", "--differing", text(&file)]).is_err());

    let nightly = cluster.directory(1).with_extension("nightly");
    for _ in 0..2 {
        cluster.operate(1, &["backup", text(&nightly)]);
    }
    let sides = || [&file, &nightly].map(|it| std::fs::read(it).unwrap());
    let saved = sides();
    let refusals = [
        cluster.quorate(3, &["backup", "--differing", text(&nightly)]),
        cluster.quorate(1, &["backup", text(&file)]),
    ];
    assert!(
        refusals.iter().all(|it| it.as_ref().is_err_and(|it| it.contains("the other side"))),
        "{refusals:?}"
    );
    assert_eq!(sides(), saved);
    cluster.operate(3, &["backup", "--differing", "--replace", text(&file)]);

    let other = Cluster::found("restored", &[1]);
    other.operate(1, &["restore", text(&file)]);
    Client::new(other.port(1)).check(&[("GET payer", "$5\r\ncarol")]);

    cluster.operate(cluster.leader(1), &["snapshot"]);
    let four = cluster.join(4);
    cluster.operate(1, &["members", "replace", "3", &four]);
    eventually("the new node compares", || {
        cluster.metric(4, "quorate_compared_index").filter(|it| *it > 0.0)
    });
    assert_eq!(Client::new(cluster.port(4)).insist("GET payer"), "$5\r\nalice\r\n");
    // The new node may have taken part in a comparison while node 3 was still a member.
    eventually("the removed node no longer counts", || {
        cluster.metric(4, "quorate_differing_members").filter(|it| *it == 0.0)
    });
}

#[test]
fn the_keys_that_a_snapshot_replaces_can_be_restored() {
    let mut cluster = found();
    restart_with(&mut cluster, SWAPPED);
    wait_for_verdict(&cluster);
    // A later round may have begun since the verdict, and that one calls for no snapshot.
    let mark: u64 = eventually("it logs its verdict", || {
        let log = cluster.log(3);
        let verdict = log.lines().find(|it| it.contains("this node's state differs"))?;
        verdict.rsplit_once(" index=")?.1.parse().ok()
    });
    eventually("it saves its verdict", || {
        (cluster.status(3)["snapshot"].as_u64() >= Some(mark)).then_some(())
    });
    cluster.stop(3);

    Client::new(cluster.port(1)).insist("SET later 1");
    for id in [1, 2] {
        Client::new(cluster.port(id)).insist("GET later");
        let last = cluster.operate(id, &["snapshot"])["snapshot"].as_u64();
        eventually("the log is cut", || {
            (cluster.status(id)["snapshot"].as_u64() >= last).then_some(())
        });
    }
    cluster.start(3);
    let export = eventually("the node saves its keys", || {
        let files = std::fs::read_dir(cluster.directory(3).join("node")).unwrap();
        files
            .map(|it| it.unwrap().path())
            .find(|it| it.extension().is_some_and(|it| it == "export"))
    });

    let other = Cluster::found("restored", &[1]);
    other.operate(1, &["restore", text(&export)]);
    Client::new(other.port(1)).check(&[("GET payer", "$5\r\ncarol"), ("EXISTS later", ":0")]);
}

#[test]
fn nodes_whose_replay_gives_other_keys_serve_once_an_operator_accepts_them() {
    let mut cluster = found();
    assert!(cluster.quorate(1, &["accept-replay"]).unwrap_err().contains("nothing was accepted"));
    for id in [1, 2, 3] {
        take_snapshot(&cluster, id);
    }
    compare_a_write(&cluster);
    for id in [1, 2, 3] {
        cluster.stop(id);
        tamper(&cluster, id, SWAPPED);
    }

    for id in [1, 2, 3] {
        cluster.start(id);
    }
    for id in [1, 2, 3] {
        let differing = || cluster.metric(id, "quorate_differing_members");
        eventually("all nodes refuse", || differing().filter(|it| *it == 3.0));
        assert_eq!(cluster.status(id)["contradicts_log"], true);
    }
    refuses_clients(&cluster);

    let accepted =
        eventually("the operator accepts", || cluster.quorate(2, &["accept-replay"]).ok());
    assert_eq!(accepted["accepted"], serde_json::json!([1, 2, 3]));
    cluster.wait_until_ready(3);
    assert_eq!(Client::new(cluster.port(3)).insist("GET payer"), "$5\r\ncarol\r\n");
}

#[test]
fn a_doubled_element_is_found() {
    let mut cluster = found();
    restart_with(&mut cluster, &[("wash,fold", "wash,wash")]);
    wait_for_verdict(&cluster);
}

#[test]
fn reordered_fields_are_found() {
    let mut cluster = found();
    restart_with(&mut cluster, &[("first", "later"), ("later", "first")]);
    wait_for_verdict(&cluster);
}

#[test]
fn a_node_that_restarts_from_an_intact_snapshot_serves() {
    let mut cluster = found();
    restart_with(&mut cluster, &[]);
    assert_eq!(Client::new(cluster.port(3)).insist("GET payer"), "$5\r\nalice\r\n");
    for id in [1, 2, 3] {
        assert_eq!(cluster.metric(id, "quorate_compares{"), Some(1.0));
        assert!(!cluster.log(id).contains("state differs"));
    }
}
