//! Nodes of two versions in one cluster. `.ci/rolling-upgrade` builds the last release's program, and names
//! it in `QUORATE_PREVIOUS`.

mod operating;
mod repair;

use std::path::{Path, PathBuf};

use crate::backup_files::replaces;
use crate::client::{Client, request};
use crate::client_kinds::{
    ask_all_but_the_replicas, check_plain_clients, check_reader, check_shared_connections,
};
use crate::cluster::{Cluster, QUORATE, eventually, has, text};
use crate::every_command;
use crate::init::common_id;
use crate::load::Load;
use crate::sentinel_port::Sentinels;
use crate::sentinel_roles::roles;

fn released() -> Option<PathBuf> {
    let program = std::env::var_os("QUORATE_PREVIOUS").map(PathBuf::from);
    if program.is_none() {
        crate::cluster::skipped("this test needs the released program. Run .ci/rolling-upgrade");
    }
    program.filter(|_| has("redis-cli", "redis-tools"))
}

/// The node then verifies its steps, so the monitor meets the messages and the data of a release.
fn replace(cluster: &mut Cluster, id: u64, program: &Path) {
    cluster.stop(id);
    cluster.set_shell(id, "export QUORATE_VERIFY=true");
    cluster.use_program(id, program);
    cluster.start(id);
    cluster.wait_until_ready(id);
}

/// Writes and reads at each of the nodes, under each of them as the leader.
fn exercise(cluster: &Cluster, ids: &[u64]) {
    let long = "x".repeat(200_000);
    for leader in ids {
        cluster.operate(ids[0], &["transfer", &leader.to_string()]);
        for id in ids {
            let mut client = Client::new(cluster.port(*id));
            client.check(&[
                (&format!("SET n {id} EX 1000\r\nINCR n"), &format!("+OK\r\n:{}\r\n", id + 1)),
                (
                    "MULTI\r\nEXPIRE n 99\r\nTTL n\r\nEXEC",
                    "+OK\r\n+QUEUED\r\n+QUEUED\r\n*2\r\n:1\r\n:99\r\n",
                ),
                ("SET short 1 PX 1", "+OK\r\n"),
            ]);
            client.check(&[(&format!("HSET hash n {id}"), ":")]);
            let sum = client.eval("return redis.call('HINCRBY', KEYS[1], 'n', 1)", "1 hash");
            assert_eq!(sum, format!(":{}\r\n", id + 1));
            assert_eq!(client.call(&format!("SET long {id}{long}")), "+OK\r\n");
            assert!(client.call("GET long") == format!("$200001\r\n{id}{long}\r\n"));
            eventually("the key ends", || (client.call("EXISTS short") == ":0\r\n").then_some(()));
        }
    }
    let status = cluster.operate(ids[0], &["status"]);
    for id in ids {
        assert_eq!(status[id.to_string()]["node"]["id"], *id, "{status}");
    }
}

#[test]
fn a_rolling_upgrade_under_load_loses_no_write() {
    let Some(released) = released() else { return };
    let (released, new) = (released.as_path(), Path::new(QUORATE));
    no_command_stops_an_old_node(released);
    let mut cluster = Cluster::found_with(released, "versions", &[1, 2, 3]);
    let old_level = known_level(&cluster, 1);
    let load = Load::start(3, [1, 2, 3].map(|id| cluster.port(id)).into());
    let [nightly, unused] = ["nightly", "unused"].map(|it| cluster.folder.path().join(it));
    cluster.operate(1, &["backup", text(&nightly)]);
    cluster.operate(1, &["backup", text(&unused)]);

    replace(&mut cluster, 1, new);
    exercise(&cluster, &[1, 2, 3]);
    replace(&mut cluster, 2, new);
    exercise(&cluster, &[3, 2, 1]);

    // The last old node dies. The one that replaces it is old too, and reads what the new ones wrote.
    cluster.lose(3);
    for id in [1, 2] {
        cluster.operate(id, &["snapshot"]);
    }
    let four = cluster.plan(4);
    cluster.use_program(4, released);
    cluster.start(4);
    load.use_ports([1, 2, 4].map(|id| cluster.port(id)).into());
    cluster.operate(1, &["members", "replace", "3", &four]);
    cluster.wait_until_ready(4);
    replaces(&cluster, 1, &nightly);

    // While a member is old, a node can go back.
    replace(&mut cluster, 2, released);
    exercise(&cluster, &[1, 2, 4]);
    replace(&mut cluster, 2, new);
    Client::new(cluster.port(2)).check(&[("PUBLISH a b", ":0")]);
    assert_eq!(cluster.status(2)["level"], old_level);
    assert!([1, 2].iter().all(|id| cluster.status(*id)["founding"].is_null()));

    replace(&mut cluster, 4, new);
    [1, 2, 4].into_iter().for_each(|id| cluster.wait_for_level(id));
    let founding = common_id(&cluster, &[1, 2, 4]);
    replaces(&cluster, 4, &nightly);
    replaces(&cluster, 2, &unused);
    Client::new(cluster.port(2)).check(&[
        ("EXPIRE n 9 GT", ":0"),
        ("EVAL return(1) 0", ":1"),
        ("HSET h a 1", ":1"),
        ("PUBLISH a b", ":0"),
    ]);
    exercise(&cluster, &[1, 2, 4]);

    let acknowledged = load.stop();
    for id in [1, 2, 4] {
        let mut client = Client::new(cluster.port(id));
        for (writer, moments) in acknowledged.iter().enumerate() {
            assert!(!moments.is_empty(), "writer {writer} has written nothing");
            let keys = (0..moments.len()).map(|number| format!("w{writer}:{number}"));
            client.send(request(["MGET".to_owned()].into_iter().chain(keys)));
            let reply = client.reply();
            let found = reply.lines().skip(2).step_by(2).map(|value| value.parse().ok());
            assert!(found.eq((0..moments.len()).map(Some)), "writer {writer} at node {id}");
        }
        assert!(!cluster.log(id).contains("cannot be read"), "node {id} got an unknown letter");
        assert!(cluster.metric(id, "quorate_verified_steps_total") > Some(0.0), "node {id}");
    }
    let writes: usize = acknowledged.iter().map(Vec::len).sum();
    println!("all {writes} acknowledged writes are at all nodes");

    // A nightly job may still run the old program.
    cluster.use_operator(released);
    exercise(&cluster, &[1, 2, 4]);
    replaces(&cluster, 1, &nightly);
    cluster.use_operator(new);

    an_old_program_is_refused(&mut cluster, released);
    cluster.use_program(4, new);
    cluster.start(4);
    assert_eq!(common_id(&cluster, &[1, 2, 4]), founding);
    Client::new(cluster.port(4)).check(&[("GET w0:0", "$1\r\n0")]);
}

#[test]
fn a_rolling_upgrade_serves_each_kind_of_client() {
    let Some(released) = released() else { return };
    let mut nodes = Sentinels::start_with(&released, "");
    let mut asked = ask_all_but_the_replicas(&nodes, 3, 10);

    for id in 1..=3 {
        replace(&mut nodes.cluster, id, Path::new(QUORATE));
        nodes.wait_until_whole();
        check_shared_connections(&mut nodes, |_| id);

        let upgraded = Vec::from_iter(1..=id);
        let first_machine = 30 * id as u8;
        asked.extend(ask_all_but_the_replicas(&nodes, id, first_machine + 1));
        check_reader(&nodes, first_machine, id, &upgraded);
        upgraded.iter().for_each(|id| check_plain_clients(&nodes, *id, &asked));
        if id == 1 {
            an_old_node_hears_of_sentinel_clients(&nodes, 1, 2);
        }
    }
}

/// Machine 2 asks the new node. The old node must treat it as it treats a machine that has asked itself.
fn an_old_node_hears_of_sentinel_clients(nodes: &Sentinels, new: u64, old: u64) {
    Client::from_machine(2, nodes.ports[new as usize - 1]).call("SENTINEL REPLICAS shop");
    // Machine 1 has asked each node for the replicas.
    eventually("the old node shows both readers one role", || {
        (roles(nodes, 2, old) == roles(nodes, 1, old)).then_some(())
    });

    eventually("the old node sends the machine away while it is cut off", || {
        nodes.links.cut_off(old);
        let mut client = Client::from_machine(2, nodes.cluster.port(old));
        let is_sent_away = eventually("the old node refuses a read", || {
            let reply = client.call("GET a");
            reply.starts_with('-').then(|| reply.starts_with("-READONLY"))
        });
        nodes.links.cut_off(0);
        nodes.cluster.wait_until_ready(old);
        nodes.wait_until_whole();
        is_sent_away.then_some(())
    });
}

/// The old node is a learner, so the new one still answers if the old one stops.
fn no_command_stops_an_old_node(released: &Path) {
    let mut cluster = Cluster::found_with(released, "commands", &[1]);
    let two = cluster.plan(2);
    cluster.use_program(2, released);
    cluster.start(2);
    cluster.operate(1, &["members", "add", "--learner", &two]);
    replace(&mut cluster, 1, Path::new(QUORATE));
    cluster.wait_until_ready(2);
    assert_eq!(cluster.status(1)["level"], known_level(&cluster, 2));
    every_command::send_all(&cluster, 2);
}

fn known_level(cluster: &Cluster, id: u64) -> u64 {
    cluster.status(id)["known_level"].as_u64().expect("the node names its level")
}

/// An old program is not added, and stops if it is a member. It leaves its directory unharmed.
fn an_old_program_is_refused(cluster: &mut Cluster, released: &Path) {
    let five = cluster.plan(5);
    cluster.use_program(5, released);
    cluster.start(5);
    let refused = cluster.quorate(1, &["members", "add", &five]).expect_err("node 5 is old");
    assert!(refused.contains("node 5") && refused.contains("run one version"), "{refused}");

    // Without the new level in its snapshot, the old program would run, and the others would refuse it as node 5.
    cluster.operate(4, &["snapshot"]);
    cluster.stop(4);
    cluster.use_program(4, released);
    cluster.start(4);
    assert!(!cluster.ends(4) && cluster.log(4).contains("upgrade this node"));
}
