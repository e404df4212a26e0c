//! Only `quorate init` founds a cluster, and only once.

use std::fs;
use std::time::{Duration, Instant};

use serde_json::{Value, json};

use crate::backup_files::write;
use crate::client::Client;
use crate::cluster::{Cluster, eventually};
use crate::mistakes::{assert_advises, logged};

const ALL: [u64; 3] = [1, 2, 3];

/// What a node that waits must say, in this order.
const ADVICE: [&str; 4] =
    ["do NOT run `quorate init`", "mount", "If the cluster is new", "run `quorate init` once"];

fn started(name: &str, ids: &[u64]) -> Cluster {
    let mut cluster = Cluster::plan_founding(name, &ALL);
    ids.iter().for_each(|id| cluster.start(*id));
    cluster
}

/// Waits until the node has an answer of every founder.
pub(crate) fn await_founders(cluster: &Cluster, id: u64) {
    eventually("the founders have met", || {
        (cluster.status(id)["missing_founders"] == json!([])).then_some(())
    });
}

/// What `quorate status` prints for a person.
fn printed_status(cluster: &Cluster, id: u64) -> String {
    let output = cluster.command(id, &["status"]).output().unwrap();
    assert!(output.status.success(), "{output:?}");
    String::from_utf8(output.stdout).unwrap()
}

/// Waits until these nodes serve, and returns the founding id that all of them have.
pub(crate) fn common_id(cluster: &Cluster, ids: &[u64]) -> Value {
    let of_node = |id: &u64| {
        cluster.wait_until_ready(*id);
        eventually("the node has a founding id", || {
            Some(cluster.status(*id)["founding"].take()).filter(Value::is_string)
        })
    };

    let all = Vec::from_iter(ids.iter().map(of_node));
    assert!(all.iter().all(|it| *it == all[0]), "{all:?}");
    all[0].clone()
}

pub(crate) fn assert_waits(cluster: &Cluster, id: u64) {
    let status = cluster.status(id);
    assert_eq!((&status["waits_for_init"], &status["founding"]), (&json!(true), &Value::Null));
    assert_eq!(status["term"], 0);
}

/// Moves the node's data away, or back, as if somebody had unmounted or mounted its volume.
pub(crate) fn exchange_volume(cluster: &mut Cluster, id: u64, [from, to]: [&str; 2]) {
    let path = cluster.directory(id);
    cluster.kill(id);
    fs::rename(&path, path.with_extension(to)).unwrap();
    if path.with_extension(from).exists() {
        fs::rename(path.with_extension(from), &path).unwrap();
    }
}

pub(crate) const UNMOUNT: [&str; 2] = ["bare", "volume"];
pub(crate) const MOUNT: [&str; 2] = ["volume", "bare"];

#[test]
fn nodes_without_their_volumes_wait_and_give_no_held_lock_to_a_second_client() {
    let mut cluster = Cluster::found("locks", &ALL);
    write(&cluster, 1, "SET printer alice NX");
    let founding = common_id(&cluster, &ALL);

    ALL.into_iter().for_each(|id| exchange_volume(&mut cluster, id, UNMOUNT));
    for id in ALL {
        fs::remove_file(cluster.folder.path().join(format!("{id}.log"))).unwrap();
        cluster.start(id);
    }

    for id in ALL {
        await_founders(&cluster, id);
        assert_advises(&logged(&cluster, id, "belongs to no cluster yet"), &ADVICE);
        assert_advises(&printed_status(&cluster, id), &ADVICE);

        let ready = cluster.http_get(id, "/ready").unwrap();
        assert!(ready.starts_with("HTTP/1.1 503"), "{ready}");
        assert_advises(&ready, &ADVICE);
        assert!(cluster.http_get(id, "/health").unwrap().starts_with("HTTP/1.1 200"));

        let reply = Client::new(cluster.port(id)).call("SET printer bob NX");
        assert!(reply.starts_with("-TRYAGAIN nothing was changed"), "{reply}");
        assert_advises(&reply, &ADVICE);
    }
    ALL.into_iter().for_each(|id| assert_waits(&cluster, id));

    // With their volumes, the nodes need no command.
    ALL.into_iter().for_each(|id| exchange_volume(&mut cluster, id, MOUNT));
    ALL.into_iter().for_each(|id| cluster.start(id));
    assert_eq!(common_id(&cluster, &ALL), founding);
    assert_eq!(Client::new(cluster.port(2)).insist("SET printer bob NX"), "$-1\r\n");
    assert!(!printed_status(&cluster, 1).contains("init"));
}

#[test]
fn a_node_that_waits_refuses_each_kind_of_request_at_once() {
    let mut cluster = Cluster::plan_founding("prompt", &ALL);
    // A request that waited for a leader would take four of these timeouts.
    cluster.add_arguments(1, &["--election-timeout", "20s"]);
    cluster.start(1);
    assert_waits(&cluster, 1);

    let began = Instant::now();
    let mut client = Client::new(cluster.port(1));
    client.check(&[("PING", "+PONG")]);
    let requests = [
        "GET a",
        "INCR a",
        "WATCH a",
        "DBSIZE",
        "EVAL return(1) 0",
        "PUBLISH a b",
        "PUBSUB NUMPAT",
    ];
    for request in requests {
        assert_advises(&client.call(request), &ADVICE);
    }

    // An empty answer would be no old data, but other data.
    client.check(&[("READONLY", "+OK")]);
    assert_advises(&client.call("GET a"), &ADVICE);

    for command in [&["backup", "-"][..], &["transfer"], &["members", "remove", "2"]] {
        assert_advises(&cluster.quorate(1, command).unwrap_err(), &ADVICE);
    }
    assert!(began.elapsed() < Duration::from_secs(60));
}

#[test]
fn init_founds_the_cluster_at_all_nodes_and_a_second_one_changes_nothing() {
    let cluster = started("once", &ALL);
    ALL.into_iter().for_each(|id| await_founders(&cluster, id));

    let founded = cluster.quorate(2, &["init"]).expect("all founders run");
    assert_eq!(common_id(&cluster, &ALL), founded["founding"]);
    let line = format!("The founding id is {}.", founded["founding"].as_str().unwrap());
    assert_eq!(printed_status(&cluster, 3).matches(&line).count(), 1);
    write(&cluster, 3, "SET a 1");

    for id in ALL {
        let refused = cluster.quorate(id, &["init"]).expect_err("the cluster exists");
        assert!(refused.contains("already"), "{refused}");
    }
    assert_eq!(common_id(&cluster, &ALL), founded["founding"]);
    assert_eq!(Client::new(cluster.port(1)).insist("GET a"), "$1\r\n1\r\n");
}

#[test]
fn two_inits_at_once_found_one_cluster() {
    for asked in [[1, 1], [1, 3], [2, 3]] {
        let cluster = &started("race", &ALL);
        ALL.into_iter().for_each(|id| await_founders(cluster, id));

        let outcomes = std::thread::scope(|scope| {
            let inits = asked.map(|id| scope.spawn(move || cluster.quorate(id, &["init"])));
            inits.map(|init| init.join().unwrap())
        });

        let founding = common_id(cluster, &ALL);
        assert!(outcomes.iter().any(Result::is_ok), "{outcomes:?}");
        for outcome in outcomes {
            match outcome {
                Ok(founded) => assert_eq!(founded["founding"], founding),
                Err(refused) => assert!(refused.contains("already"), "{refused}"),
            }
        }
    }
}

#[test]
fn init_founds_nothing_while_a_founder_is_down_although_it_has_answered_before() {
    let mut cluster = started("down", &ALL);
    ALL.into_iter().for_each(|id| await_founders(&cluster, id));
    cluster.kill(3);

    let refused = cluster.quorate(1, &["init"]).expect_err("node 3 is down");
    assert!(refused.contains("Node 3") && !refused.contains("Node 2"), "{refused}");

    // The failed command has no later effect.
    cluster.start(3);
    ALL.into_iter().for_each(|id| await_founders(&cluster, id));
    ALL.into_iter().for_each(|id| assert_waits(&cluster, id));

    let founded = cluster.quorate(1, &["init"]).expect("all founders run");
    assert_eq!(common_id(&cluster, &ALL), founded["founding"]);
}

#[test]
fn init_founds_nothing_beside_a_node_that_belongs_to_a_cluster() {
    let mut cluster = Cluster::found("beside", &ALL);
    write(&cluster, 3, "SET a 1");
    let founding = common_id(&cluster, &ALL);

    [1, 2].into_iter().for_each(|id| exchange_volume(&mut cluster, id, UNMOUNT));
    [1, 2].into_iter().for_each(|id| cluster.start(id));
    [1, 2].into_iter().for_each(|id| assert_waits(&cluster, id));

    let refused = cluster.quorate(1, &["init"]).expect_err("node 3 has data");
    assert!(refused.contains("Node 3"), "{refused}");
    [1, 2].into_iter().for_each(|id| assert_waits(&cluster, id));

    [1, 2].into_iter().for_each(|id| exchange_volume(&mut cluster, id, MOUNT));
    [1, 2].into_iter().for_each(|id| cluster.start(id));
    assert_eq!(common_id(&cluster, &ALL), founding);
    assert_eq!(Client::new(cluster.port(1)).insist("GET a"), "$1\r\n1\r\n");
}

#[test]
fn a_node_that_joins_founds_nothing_and_takes_the_id_of_its_cluster() {
    let mut cluster = Cluster::found("joined", &[1]);
    // A node that knows a member's address takes the id even before it is added.
    let two = cluster.plan(2);
    cluster.set_argument(2, "--members", &two);
    cluster.start(2);
    let status = cluster.status(2);
    assert_eq!((&status["waits_for_init"], &status["founding"]), (&json!(false), &Value::Null));

    let refused = cluster.quorate(2, &["init"]).expect_err("node 2 is no founder");
    assert!(refused.contains("join"), "{refused}");

    cluster.operate(1, &["members", "add", &two]);
    common_id(&cluster, &[1, 2]);
}

/// What the node says of this peer's founding, if that is another one.
fn other_founding(cluster: &Cluster, id: u64, peer: u64) -> Option<String> {
    let status = cluster.status(id);
    let is_it =
        |it: &&Value| it["kind"] == "other_founding" && (it["to"] == peer || it["from"] == peer);
    Some(status["troubles"].as_array()?.iter().find(is_it)?["text"].as_str()?.to_owned())
}

#[test]
fn three_nodes_that_were_founded_alone_each_show_the_other_foundings() {
    let mut cluster = Cluster::plan_founding("apart", &ALL);
    let members = cluster.members();
    let mut ids = Vec::new();
    for (id, own) in ALL.into_iter().zip(members.split(',')) {
        cluster.set_argument(id, "--members", own);
        cluster.start(id);
        ids.push(cluster.operate(id, &["init"])["founding"].as_str().unwrap().to_owned());
        write(&cluster, id, &format!("SET owner {id}"));
        assert_eq!(cluster.status(id)["troubles"], Value::Null);

        cluster.stop(id);
        cluster.set_argument(id, "--members", &members);
    }
    ALL.into_iter().for_each(|id| cluster.start(id));

    for (id, own) in ALL.into_iter().zip(&ids) {
        for (peer, other) in ALL.into_iter().zip(&ids).filter(|(peer, _)| *peer != id) {
            let text = eventually("there is a trouble", || other_founding(&cluster, id, peer));
            assert!(text.contains(own) && text.contains(other), "{text}");
            assert!(printed_status(&cluster, id).contains(other));
        }
        assert_eq!(Client::new(cluster.port(id)).insist("GET owner"), format!("$1\r\n{id}\r\n"));
    }
}

#[test]
fn a_second_cluster_of_the_same_name_cannot_add_a_member_of_the_first() {
    let mut cluster = Cluster::found("taken", &[1]);
    let two = cluster.join(2);
    cluster.operate(1, &["members", "add", &two]);
    write(&cluster, 1, "SET note 1");
    let founding = common_id(&cluster, &[1, 2]);

    let second = Cluster::found("taken", &[4]);
    write(&second, 4, "SET other 1");
    second.operate(4, &["snapshot"]);
    let refused = second.quorate(4, &["members", "add", &two]).expect_err("node 2 is taken");
    assert!(refused.contains(founding.as_str().unwrap()), "{refused}");

    assert_eq!(common_id(&cluster, &[1, 2]), founding);
    Client::new(cluster.port(2)).check(&[("GET note", "$1\r\n1"), ("EXISTS other", ":0")]);
}
