//! Clients find the master at the port for data of any node, as they do at Redis Sentinel.

use std::io::ErrorKind::UnexpectedEof;

use crate::client::Client;
use crate::cluster::{Cluster, eventually};
use crate::links::Links;
use crate::sentinel_port::{Sentinels, others};

/// The texts and numbers of a reply, without its lengths.
fn words(cluster: &Cluster, id: u64, request: &str) -> String {
    let reply = Client::new(cluster.port(id)).call(request);
    reply.lines().filter(|line| !line.starts_with(['*', '$'])).collect::<Vec<_>>().join(" ")
}

fn says(cluster: &Cluster, id: u64, request: &str, expected: &str) {
    let what = format!("node {id} answers {request} with {expected}");
    eventually(&what, || words(cluster, id, request).contains(expected).then_some(()));
}

#[test]
fn every_node_names_the_master_and_then_its_successor() {
    let mut nodes = Sentinels::at_the_ports_for_data("");
    let master = nodes.master(&[1, 2, 3]);
    let [leader, third] = others(master);
    let [port, third_port] = [master, third].map(|id| nodes.cluster.port(id));

    nodes.cluster.operate(1, &["transfer", &leader.to_string()]);
    for id in [1, 2, 3] {
        let says = |request, expected: String| says(&nodes.cluster, id, request, &expected);
        says("SENTINEL MASTERS", format!("port {port} runid {master:040x} flags master"));
        says("SENTINEL REPLICAS shop", format!("port {third_port} runid {third:040x} flags slave"));
    }
    says(&nodes.cluster, master, "ROLE", "master");
    says(&nodes.cluster, third, "ROLE", &format!("slave 127.0.0.1 :{port} connected"));
    nodes.connect(third).check(&[
        ("SENTINEL GET-MASTER-ADDR-BY-NAME other", "*-1"),
        ("SENTINEL MASTER other", "-ERR No such master"),
        ("SENTINEL FAILOVER shop", "-ERR unknown subcommand"),
        ("MULTI\nSENTINEL MASTERS\nEXEC", "+OK\r\n+QUEUED\r\n*1\r\n*1\r\n"),
    ]);

    let mut by_channel = nodes.listen(third, "SUBSCRIBE +switch-master");
    let mut by_star = nodes.listen(third, "PSUBSCRIBE *");
    nodes.cluster.kill(master);
    let next = nodes.master(&[leader, third]);
    let event = format!("shop {} {}", nodes.place(master), nodes.place(next));
    assert!(by_channel.reply().contains(&event));
    by_star.check(&[("PING", "*2\r\n$4\r\npong")]);
    let failed = format!("port {port} runid {master:040x} flags s_down,sentinel");
    says(&nodes.cluster, third, "SENTINEL SENTINELS shop", &failed);

    nodes.cluster.kill(leader);
    says(&nodes.cluster, third, "SENTINEL GET-MASTER-ADDR-BY-NAME shop", "-LOADING");
}

#[test]
fn a_node_gives_out_the_address_that_it_advertises() {
    let mut cluster = Cluster::plan_founding("shop", &[1]);
    cluster.add_arguments(1, &["--advertise-clients", "localhost:16379"]);
    cluster.start_all();
    says(&cluster, 1, "SENTINEL get-master-addr-by-name shop", "localhost 16379");
}

#[test]
fn a_node_that_is_cut_off_sends_away_only_the_machines_that_have_asked_for_the_master() {
    let mut cluster = Cluster::plan_founding("shop", &[1, 2, 3]);
    let links = Links::between(&mut cluster);
    cluster.start_all();
    cluster.operate(1, &["transfer", "1"]);
    let [mut writer, mut reader, mut watcher] = [(); 3].map(|()| Client::new(cluster.port(1)));
    writer.insist("SET a 1");
    reader.check(&[("READONLY", "+OK")]);
    watcher.insist("WATCH a");
    links.cut_off(1);
    writer.check(&[("GET a", "-TRYAGAIN"), ("PING", "+PONG")]);

    words(&cluster, 1, "SENTINEL MASTERS");
    writer.check(&[("PING\r\nSET a 2", "+PONG\r\n-READONLY nothing was changed")]);
    assert!(writer.try_reply().is_err_and(|it| it.kind() == UnexpectedEof));
    reader.check(&[("GET a", "$1\r\n1")]);

    // After `READONLY`, node-redis would send the transaction again without its `WATCH`.
    watcher.check(&[("MULTI\nSET a 3\nEXEC", "+OK\r\n+QUEUED\r\n*-1\r\n")]);
    assert!(watcher.try_reply().is_err_and(|it| it.kind() == UnexpectedEof));
}

#[test]
fn a_node_names_an_address_during_an_election() {
    let mut nodes = Sentinels::at_the_ports_for_data("");
    let master = nodes.master(&[1, 2, 3]);
    let [witness, _] = others(master);
    nodes.cluster.operate(1, &["transfer", &master.to_string()]);

    nodes.cluster.kill(master);
    eventually("another node leads", || {
        let named = words(&nodes.cluster, witness, "SENTINEL GET-MASTER-ADDR-BY-NAME shop");
        assert!(named.starts_with("127.0.0.1 "), "null means an unknown name: {named}");
        nodes.cluster.status(witness)["leader"].as_u64().filter(|id| *id != master)
    });
}
