//! Clients find the leader at any node, as they find a master at Redis Sentinel.

use crate::client::Client;
use crate::cluster::{Cluster, eventually};
use crate::links::Links;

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
fn every_node_names_the_leader_and_then_its_successor() {
    let mut cluster = Cluster::plan_founding("shop", &[1, 2, 3]);
    cluster.add_arguments(1, &["--advertise-clients", "localhost:16379"]);
    cluster.start_all();
    cluster.operate(1, &["transfer", "1"]);
    for id in [1, 2, 3] {
        says(&cluster, id, "SENTINEL get-master-addr-by-name shop", "localhost 16379");
        says(&cluster, id, "SENTINEL MASTERS", "name shop ip localhost port 16379 flags master");
        says(
            &cluster,
            id,
            "SENTINEL REPLICAS shop",
            &format!("port {} flags slave", cluster.port(3)),
        );
    }
    says(&cluster, 1, "ROLE", "master");
    says(&cluster, 2, "ROLE", "slave localhost :16379 connected");
    Client::new(cluster.port(2)).check(&[
        ("SENTINEL GET-MASTER-ADDR-BY-NAME other", "*-1"),
        ("SENTINEL MASTER other", "-ERR No such master"),
        ("SENTINEL FAILOVER shop", "-ERR unknown subcommand"),
    ]);

    cluster.kill(1);
    let next = eventually("another node leads", || Some(cluster.leader(2)).filter(|id| *id != 1));
    let address = format!("127.0.0.1 {}", cluster.port(next));
    says(&cluster, 3, "SENTINEL GET-MASTER-ADDR-BY-NAME shop", &address);
    says(&cluster, 3, "SENTINEL SENTINELS shop", "port 16379 flags s_down,sentinel");
    cluster.kill(2);
    eventually("a lone node names no leader", || {
        words(&cluster, 3, "SENTINEL GET-MASTER-ADDR-BY-NAME shop").is_empty().then_some(())
    });
}

#[test]
fn a_node_that_is_cut_off_sends_away_only_the_machines_that_have_asked_for_the_master() {
    let mut cluster = Cluster::plan_founding("shop", &[1, 2, 3]);
    let links = Links::between(&mut cluster);
    cluster.start_all();
    cluster.operate(1, &["transfer", "1"]);
    let [mut writer, mut reader, mut listener] = [1, 1, 2].map(|id| Client::new(cluster.port(id)));
    writer.insist("SET a 1");
    reader.check(&[("READONLY", "+OK")]);
    says(&cluster, 2, "ROLE", &format!("{} connected", cluster.port(1)));
    listener.insist("SUBSCRIBE +switch-master");
    links.cut_off(1);
    let event = listener.reply();
    assert!(event.contains("\nshop 127.0.0.1 "), "{event}");
    writer.check(&[("GET a", "-TRYAGAIN"), ("PING", "+PONG")]);

    words(&cluster, 1, "SENTINEL MASTERS");
    writer.check(&[("PING\r\nSET a 2", "+PONG\r\n-READONLY nothing was changed")]);
    assert!(writer.try_reply().is_err_and(|it| it.kind() == std::io::ErrorKind::UnexpectedEof));
    reader.check(&[("GET a", "$1\r\n1")]);
}

#[test]
fn a_node_names_an_address_during_an_election() {
    let mut cluster = Cluster::found("shop", &[1, 2, 3]);
    cluster.operate(1, &["transfer", "1"]);
    let ask = "SENTINEL GET-MASTER-ADDR-BY-NAME shop";
    says(&cluster, 2, "SENTINEL MASTER shop", "num-slaves 2");
    says(&cluster, 2, ask, &cluster.port(1).to_string());
    cluster.kill(1);
    eventually("another node leads", || {
        assert!(words(&cluster, 2, ask).starts_with("127.0.0.1 "), "null means an unknown name");
        cluster.status(2)["leader"].as_u64().filter(|id| *id != 1)
    });
}
