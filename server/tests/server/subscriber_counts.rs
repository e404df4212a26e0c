//! Clients that count subscribers get right answers, at any node and through the manual's load balancer.

use std::fs;
use std::process::{Command, Stdio};

use quorate_test_support::manual;

use crate::client::{Client, request};
use crate::cluster::{Cluster, Process, eventually, free_port, has};
use crate::links::Links;
use crate::sentinel_port::{others, words};

fn subscriber(port: u16, commands: &[&str]) -> Client {
    eventually("the node takes a subscriber", || {
        let mut client = Client::try_new(port).ok()?;
        for command in commands {
            client.try_call(command).ok().filter(|it| it.starts_with("*3"))?;
        }
        Some(client)
    })
}

/// The words of the first reply that is no request to try again.
fn ask(port: u16, command: &str) -> String {
    eventually(command, || {
        Some(words(&Client::new(port).call(command))).filter(|it| !it.contains("TRYAGAIN"))
    })
}

/// On a busy machine, a node may count as down for a moment.
fn patient_cluster() -> Cluster {
    let mut cluster = Cluster::plan_founding("counts", &[1, 2, 3]);
    (1..=3).for_each(|id| cluster.add_arguments(id, &["--election-timeout", "3s"]));
    cluster
}

fn sentinel_master(cluster: &Cluster) -> u64 {
    eventually("Sentinel names a master", || {
        let mut client = Client::try_new(cluster.port(1)).ok()?;
        let named = words(&client.try_call("SENTINEL GET-MASTER-ADDR-BY-NAME counts").ok()?);
        (1..=3).find(|id| named == format!("127.0.0.1 {}", cluster.port(*id)))
    })
}

#[test]
fn each_node_counts_the_subscribers_of_all_nodes_that_are_up() {
    let mut cluster = patient_cluster();
    cluster.start_all();
    let _subscribers = [1, 2, 3].map(|id| {
        let [channel, pattern] = [format!("SUBSCRIBE only-{id}"), format!("PSUBSCRIBE {id}*")];
        subscriber(cluster.port(id), &["SUBSCRIBE room", "PSUBSCRIBE r*", &channel, &pattern])
    });

    let long = "x".repeat(70_000);
    for port in [1, 2, 3].map(|id| cluster.port(id)) {
        assert_eq!(
            ask(port, "PUBSUB NUMSUB room only-2 none room"),
            "room :3 only-2 :1 none :0 room :3"
        );
        assert!(ask(port, &format!("PUBSUB NUMSUB room {long}")) == format!("room :3 {long} :0"));
        assert_eq!(ask(port, "PUBSUB CHANNELS"), "only-1 only-2 only-3 room");
        assert_eq!(ask(port, "PUBSUB CHANNELS *-[23]"), "only-2 only-3");
        assert_eq!(ask(port, "PUBSUB NUMPAT"), ":4");
        Client::new(port).check(&[
            (
                "PUBSUB NUMPAT\nPING\nPUBSUB NUMSUB room\nPUBSUB CHANNELS *3",
                ":4\r\n+PONG\r\n*2\r\n$4\r\nroom\r\n:3\r\n*1\r\n$6\r\nonly-3\r\n",
            ),
            (
                "MULTI\nPUBSUB NUMPAT\nPUBSUB NUMSUB room\nEXEC",
                "+OK\r\n+QUEUED\r\n+QUEUED\r\n*2\r\n:4\r\n*2\r\n$4\r\nroom\r\n:3\r\n",
            ),
        ]);
    }

    let mut binary = Client::new(cluster.port(2));
    binary.send(request([&b"SUBSCRIBE"[..], b"\xff\0"]));
    binary.reply();
    let mut counter = Client::new(cluster.port(1));
    counter.send(request([&b"PUBSUB"[..], b"NUMSUB", b"\xff\0"]));
    assert!(counter.reply().ends_with(":1\r\n"));

    cluster.operate(1, &["transfer", "1"]);
    cluster.signal(3, "STOP");
    assert_eq!(ask(cluster.port(1), "PUBSUB NUMSUB room only-3"), "room :2 only-3 :0");

    // Without a majority, the node cannot know who else has subscribers.
    cluster.kill(2);
    counter.check(&[("PUBSUB NUMPAT", "-TRYAGAIN")]);
}

#[test]
fn a_node_that_has_never_reached_the_sentinel_master_counts_the_other_subscribers() {
    let mut cluster = patient_cluster();
    let links = Links::between(&mut cluster);
    cluster.start_all();
    let master = sentinel_master(&cluster);
    let [leader, restarted] = others(master);

    cluster.operate(leader, &["transfer", &leader.to_string()]);
    cluster.kill(restarted);
    links.block(&[(master, restarted), (restarted, master)]);
    cluster.start(restarted);

    let _subscribers = [1, 2, 3].map(|id| subscriber(cluster.port(id), &["SUBSCRIBE room"]));
    assert_eq!(ask(cluster.port(restarted), "PUBSUB NUMSUB room"), "room :2");

    links.block(&[]);
    eventually("the master's subscriber counts again", || {
        (ask(cluster.port(restarted), "PUBSUB NUMSUB room") == "room :3").then_some(())
    });
}

#[test]
fn a_count_stops_waiting_for_a_member_that_is_removed() {
    let mut cluster = patient_cluster();
    cluster.start_all();
    let master = sentinel_master(&cluster);
    let [_, removed] = others(master);
    cluster.operate(master, &["transfer", &master.to_string()]);
    let _subscribers = [1, 2, 3].map(|id| subscriber(cluster.port(id), &["SUBSCRIBE room"]));
    assert_eq!(ask(cluster.port(master), "PUBSUB NUMSUB room"), "room :3");

    cluster.kill(removed);
    let mut counter = Client::new(cluster.port(master));
    counter.send(request(["PUBSUB", "NUMSUB", "room"]));
    cluster.operate(master, &["members", "remove", &removed.to_string()]);
    assert_eq!(words(&counter.reply()), "room :2");
}

/// HAProxy with the manual's configuration, for these nodes and their ports for monitoring.
fn start_balancer(cluster: &Cluster, monitors: [u16; 3], port: u16) -> Process {
    let page = fs::read_to_string(manual::root().join("docs/operate/clients.md")).unwrap();
    let block = page.split("```text\n").nth(1).and_then(|it| it.split("```").next()).unwrap();
    let mut settings = block.replace("bind :6379", &format!("bind 127.0.0.1:{port}"));
    for (id, monitor) in (1..).zip(monitors) {
        let here = format!("127.0.0.1:{} port {monitor}", cluster.port(id));
        settings = settings.replace(&format!("10.0.0.{id}:6379"), &here);
    }
    assert!(!settings.contains("10.0.0.") && !settings.contains("bind :"), "{settings}");

    let file = cluster.folder.path().join("haproxy.cfg");
    fs::write(&file, format!("global\n    maxconn 100\n{settings}")).unwrap();
    let mut haproxy = Command::new("haproxy");
    Process(haproxy.args(["-db", "-f"]).arg(file).stdin(Stdio::null()).spawn().unwrap())
}

#[test]
fn publish_counts_all_subscribers_behind_the_load_balancer_of_the_manual() {
    if !has("haproxy", "haproxy") {
        return;
    }
    let mut cluster = patient_cluster();
    let monitors = [(); 3].map(|()| free_port());
    for (id, monitor) in (1..).zip(monitors) {
        cluster.add_arguments(id, &["--monitor", &format!("127.0.0.1:{monitor}")]);
    }
    cluster.start_all();
    let port = free_port();
    let _balancer = start_balancer(&cluster, monitors, port);
    let subscribe = |channel: &str| subscriber(port, &[&format!("SUBSCRIBE {channel}")]);

    let _before = ["a"; 3].map(subscribe);
    assert_eq!([ask(port, "PUBLISH a news"), ask(port, "PUBSUB NUMSUB a")], [":3", "a :3"]);

    // The clients move together, and stay together when their first node returns.
    cluster.kill(1);
    [2, 3].into_iter().for_each(|id| cluster.wait_until_ready(id));
    let _during = ["b"; 2].map(subscribe);
    cluster.start(1);
    cluster.wait_until_ready(1);
    let _after = subscribe("b");
    assert_eq!([ask(port, "PUBLISH b news"), ask(port, "PUBSUB NUMSUB b")], [":3", "b :3"]);
}
