//! What a node tells its operator, and what it does not.

mod loopback;
mod troubles;

use crate::client::Client;
use crate::cluster::{Cluster, eventually};

/// The node's warnings, except that the test's machine is busy.
fn warnings(cluster: &Cluster, id: u64) -> Vec<String> {
    let is_expected =
        |line: &str| ["did not run for a while", "few files"].iter().any(|it| line.contains(it));
    let log = cluster.log(id);
    log.lines().filter(|it| !it.contains(" INFO ") && !is_expected(it)).map(str::to_owned).collect()
}

pub(crate) fn closed_clients(cluster: &Cluster, id: u64, reason: &str) -> Option<f64> {
    cluster
        .metric(id, &format!("quorate_closed_clients_total{{node=\"{id}\",reason=\"{reason}\"}}"))
}

#[test]
fn only_a_doubtful_setting_gets_a_warning_that_names_it() {
    let mut cluster = Cluster::found("doubts", &[1]);
    cluster.stop(1);
    for (setting, flag) in [
        ("ADVERTISE_CLIENTS=0.0.0.0:6379", Some("--advertise-clients")),
        ("ADVERTISE_CLIENTS=[::]:6379", Some("--advertise-clients")),
        ("ADVERTISE_CLIENTS=localhost:0", Some("--advertise-clients")),
        ("ADVERTISE_CLIENTS=localhost:6379", None),
        ("ADVERTISE_SENTINEL=localhost:26379", Some("--advertise-sentinel")),
        ("SENTINEL=127.0.0.1:0", None),
        ("MAX_MEMORY=8", Some("--max-memory")),
        ("MAX_MEMORY=900TiB", Some("--max-memory")),
        ("MAX_MEMORY=8MiB", None),
        ("MAX_MEMORY=0", None),
        ("SCRUB_PERIOD=30m", None),
        ("SCRUB_PERIOD=2months", None),
    ] {
        std::fs::remove_file(cluster.folder.path().join("1.log")).unwrap();
        cluster.set_shell(1, &format!("export 'QUORATE_{setting}'"));
        cluster.start(1);
        eventually("the node runs", || cluster.log(1).find("the node runs"));
        cluster.stop(1);
        let found = warnings(&cluster, 1);
        assert_eq!(found.len(), flag.iter().len(), "{setting}: {found:?}");
        assert!(flag.is_none_or(|flag| found[0].contains(flag)), "{setting}: {found:?}");
    }
}

#[test]
fn a_client_is_counted_and_logged_only_if_the_node_closes_it() {
    let mut cluster = Cluster::found("closings", &[1]);
    cluster.stop(1);
    std::fs::remove_file(cluster.folder.path().join("1.log")).unwrap();
    cluster.set_shell(1, "ulimit -n 128");
    cluster.start_all();
    for request in ["QUIT\r\n", "*x\r\n", "POST / HTTP/1.1\r\nHost: a\r\n\r\n"] {
        let mut client = Client::new(cluster.port(1));
        client.send(request);
        while client.try_reply().is_ok() {}
    }
    eventually("they are gone", || cluster.metric(1, "quorate_clients{").filter(|it| *it == 0.0));
    let mut clients: Vec<_> = (0..65).map(|_| Client::new(cluster.port(1))).collect();
    assert!(clients[64].reply().contains("max number of clients"));
    let counts =
        ["protocol", "too_many_clients", "memory"].map(|it| closed_clients(&cluster, 1, it));
    assert_eq!(counts, [2.0, 1.0, 0.0].map(Some));
    cluster.stop(1);
    assert_eq!(warnings(&cluster, 1).len(), 3, "a planned stop is no warning");
    assert_eq!(cluster.log(1).matches("client=127.0.0.1").count(), 3 + 64);
}

#[test]
fn a_removed_node_causes_no_warning_and_a_missing_member_does() {
    let mut cluster = Cluster::found("quiet", &[1, 2, 3, 4]);
    cluster.operate(1, &["transfer", "1"]);
    cluster.operate(1, &["members", "remove", "3", "4"]);
    let before = warnings(&cluster, 1).len();
    [3, 4].into_iter().for_each(|id| cluster.stop(id));
    // Node 5 takes the address of node 4, which stays in the lists of the founders.
    let successor = cluster.members().rsplit(',').next().unwrap().replace("4=", "5=");
    cluster.plan(5);
    cluster.set_argument(5, "--members", &successor);
    cluster.start(5);
    cluster.status(5);
    cluster.operate(1, &["members", "add", &successor]);
    eventually("node 1 reaches all", || {
        let counts =
            ["quorate_members", "quorate_unreachable_members"].map(|it| cluster.metric(1, it));
        (counts == [Some(3.0), Some(0.0)]).then_some(())
    });
    assert_eq!(cluster.operate(1, &["may-stop"])["remaining"], serde_json::json!([2, 5]));
    eventually("node 1 no longer dials node 4", || {
        cluster.status(1)["unreachable"]["4"].is_null().then_some(())
    });

    // The warning of node 2 takes as long as one of node 3 would.
    cluster.kill(2);
    let found = eventually("a warning", || {
        Some(warnings(&cluster, 1).split_off(before)).filter(|it| !it.is_empty())
    });
    assert!(found.iter().all(|it| it.contains("no connection node=1 peer=2")), "{found:?}");
    assert_eq!(cluster.metric(1, "quorate_unreachable_members"), Some(1.0));
    assert!(cluster.quorate(1, &["may-stop"]).unwrap_err().contains("Node 2 does not answer"));
    assert!(cluster.quorate(1, &["may-stop", "9"]).unwrap_err().contains("no member"));
    cluster.operate(1, &["may-stop", "2"]);
    eventually("a dead peer keeps no node unready", || {
        cluster.http_get(5, "/ready?peers")?.find("200 OK")
    });
}
