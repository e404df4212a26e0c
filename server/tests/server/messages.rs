//! Publish and subscribe across the cluster: one order, and no message missed in silence.

use std::thread;

use crate::client::{Client, request};
use crate::cluster::{Cluster, eventually};

/// The texts and numbers of the next reply or message.
fn next(client: &mut Client) -> String {
    let reply = client.reply();
    let parts = reply.lines().filter(|line| !line.starts_with(['*', '>', '$']) || *line == "*");
    parts.collect::<Vec<_>>().join(" ")
}

fn subscriber(cluster: &Cluster, id: u64, command: &str) -> Client {
    eventually("the subscription is confirmed", || {
        let mut client = Client::new(cluster.port(id));
        client.send(request(command.split(' ')));
        client.try_reply().ok()?.ends_with(":1\r\n").then_some(client)
    })
}

fn cluster(ids: &[u64], arguments: &[&str]) -> Cluster {
    let mut cluster = Cluster::plan_founding("messages", ids);
    ids.iter().for_each(|id| cluster.add_arguments(*id, arguments));
    cluster.start_all();
    ids.iter().for_each(|id| cluster.wait_for_level(*id));
    cluster
}

/// Waits for the end of the connection, and returns what came before.
fn until_closed(client: &mut Client) -> Vec<String> {
    let mut replies = Vec::new();
    loop {
        match client.try_reply() {
            Ok(reply) => replies.push(reply),
            Err(error) => {
                assert_ne!(error.kind(), std::io::ErrorKind::WouldBlock, "the connection stays");
                return replies;
            }
        }
    }
}

#[test]
fn subscribers_at_all_nodes_see_one_order_also_over_a_change_of_leader() {
    let cluster = cluster(&[1, 2, 3], &[]);
    let mut subscribers = [1, 2, 3].map(|id| subscriber(&cluster, id, "SUBSCRIBE news"));
    thread::scope(|scope| {
        for id in [1, 2, 3] {
            let mut client = Client::new(cluster.port(id));
            scope.spawn(move || {
                for turn in 0..60 {
                    let reply = match turn % 2 {
                        0 => client.call(&format!("PUBLISH news {id}-{turn}")),
                        _ => client.eval(
                            "return redis.call('publish', 'news', ARGV[1])",
                            &format!("0 {id}-{turn}"),
                        ),
                    };
                    assert_eq!(reply, ":1\r\n", "it counts the subscriber at its own node");
                }
            });
        }
        cluster.operate(1, &["transfer"]);
    });
    let seen = subscribers.each_mut().map(|it| (0..180).map(|_| next(it)).collect::<Vec<_>>());
    assert!(seen[0] == seen[1] && seen[1] == seen[2], "{seen:?}");
    for id in [1, 2, 3] {
        let prefix = format!("message news {id}-");
        let own = seen[0].iter().filter_map(|it| it.strip_prefix(&prefix)?.parse().ok());
        assert_eq!(own.collect::<Vec<u32>>(), Vec::from_iter(0..60));
    }
}

#[test]
fn what_changes_nothing_publishes_nothing() {
    let cluster = cluster(&[1], &["--max-memory", "1MiB", "--notify-keyspace-events", "EA"]);
    let mut listener = subscriber(&cluster, 1, "PSUBSCRIBE *");
    let (mut client, large) = (Client::new(cluster.port(1)), "x".repeat(2 << 20));
    client.check(&[("MULTI\nPUBLISH news lost\nSET a 1", "+OK\r\n+QUEUED\r\n+QUEUED")]);
    client.call(&format!("SET b {large}"));
    client.check(&[("EXEC", "-OOM"), ("SETRANGE b 2000000 x", "-OOM")]);
    let endless =
        "redis.call('publish', 'news', 'lost') redis.call('set', 'a', 1) while true do end";
    let reply = client.eval_patiently(endless, "0");
    assert!(reply.starts_with("-ERR the script was stopped"), "{reply}");
    client.check(&[("WATCH c\nINCR c\nMULTI\nPUBLISH news lost\nEXEC", "+OK\r\n:1")]);
    client.check(&[("MULTI\nPUBLISH news kept\nEXEC", "+OK\r\n+QUEUED\r\n*1\r\n:1")]);
    assert_eq!(next(&mut listener), "pmessage * __keyevent@0__:incrby c");
    assert_eq!(next(&mut listener), "pmessage * news kept");
}

#[test]
fn a_node_that_replays_its_log_publishes_nothing_again() {
    let mut cluster = cluster(&[1, 2, 3], &[]);
    cluster.kill(3);
    Client::new(cluster.port(1)).insist("PUBLISH news old");
    [1, 2].into_iter().for_each(|id| cluster.kill(id));
    cluster.start(3);
    // Node 3 takes the command while it lacks both the message and a leader.
    let mut early = eventually("node 3 listens", || Client::try_new(cluster.port(3)).ok());
    early.send(request(["SUBSCRIBE", "news"]));
    [1, 2].into_iter().for_each(|id| cluster.start(id));
    if early.try_reply().is_err() {
        early = subscriber(&cluster, 3, "SUBSCRIBE news");
    }
    cluster.wait_until_ready(1);
    Client::new(cluster.port(1)).insist("PUBLISH news new");
    assert_eq!(next(&mut early), "message news new");
}

#[test]
fn a_node_that_loses_its_cluster_closes_its_subscribers() {
    let mut cluster = cluster(&[1, 2, 3], &[]);
    let mut listener = subscriber(&cluster, 3, "SUBSCRIBE news");
    [1, 2].into_iter().for_each(|id| cluster.kill(id));
    assert_eq!(until_closed(&mut listener), [""; 0]);
    assert_eq!(cluster.metric(3, "quorate_closed_subscribers_total"), Some(1.0));
    eventually("the log says why", || {
        cluster.log(3).find("subscribers, because this node reaches no")
    });
    let mut again = Client::new(cluster.port(3));
    again.send(request(["SUBSCRIBE", "news"]));
    assert_eq!(until_closed(&mut again), [""; 0], "after an error, a library would not try again");
}

#[test]
fn a_reader_that_is_too_slow_gets_a_beginning_without_a_gap_and_then_the_end() {
    let cluster = cluster(&[1], &[]);
    let [mut slow, mut quick] = [1, 1].map(|id| subscriber(&cluster, id, "SUBSCRIBE news"));
    let (mut client, filler) = (Client::new(cluster.port(1)), "x".repeat(1 << 20));
    let mut sent = 0;
    while cluster.metric(1, "quorate_closed_subscribers_total") == Some(0.0) {
        assert!(sent < 100, "the node keeps all that a subscriber does not read");
        client.call(&format!("PUBLISH news {sent}:{filler}"));
        assert!(quick.reply().contains(&format!("\n{sent}:x")));
        sent += 1;
    }
    let got = until_closed(&mut slow);
    assert!(got.len() < sent);
    assert_eq!(crate::warnings::closed_clients(&cluster, 1, "missed_message"), Some(1.0));
    assert!(got.iter().enumerate().all(|(at, it)| it.contains(&format!("\n{at}:x"))));
    client.check(&[("PUBLISH news last", ":1")]);
    assert_eq!(next(&mut quick), "message news last");
}

#[test]
fn a_key_that_expires_in_an_idle_cluster_has_one_event_at_each_node_that_wants_it() {
    let mut cluster = Cluster::plan_founding("expiry", &[1, 2, 3]);
    cluster.add_arguments(2, &["--notify-keyspace-events", "KEx"]);
    cluster.start_all();
    cluster.wait_for_level(1);
    let [mut without, mut with] = [1, 2].map(|id| subscriber(&cluster, id, "PSUBSCRIBE *"));
    let mut client = Client::new(cluster.port(1));
    client.check(&[("SELECT 3\nSET lock a PX 100\nSET kept a PX 100\nPERSIST kept", "+OK")]);
    assert_eq!(next(&mut with), "pmessage * __keyspace@3__:lock expired");
    assert_eq!(next(&mut with), "pmessage * __keyevent@3__:expired lock");
    client.check(&[("SET lock b NX\nPUBLISH news end", "+OK")]);
    for listener in [&mut with, &mut without] {
        assert_eq!(next(listener), "pmessage * news end");
    }
    let setting = Client::new(cluster.port(2)).call("CONFIG GET notify-keyspace-events");
    assert!(setting.ends_with("xKE\r\n"), "{setting}");
}

#[test]
fn subscriptions_have_limits_and_end_with_their_connection() {
    let cluster = cluster(&[1], &[]);
    let [mut client, mut other] = [1, 1].map(|id| Client::new(cluster.port(id)));
    let many = |command: &str, count| {
        request([command.to_owned()].into_iter().chain((0..count).map(|it: u32| it.to_string())))
    };
    for (command, count) in [("SUBSCRIBE", 40_000), ("PSUBSCRIBE", 4_097)] {
        client.send(many(command, count));
        assert!(client.reply().contains("too many"));
    }
    assert!(client.call(&format!("PSUBSCRIBE {}", "x".repeat(1_025))).contains("too long"));
    client.check(&[("MULTI\nSUBSCRIBE a\nEXEC", "+OK\r\n-ERR Command 'subscribe' not allowed")]);
    client.call("SUBSCRIBE a");
    other.check(&[("PUBSUB NUMPAT\nPUBSUB CHANNELS", ":0\r\n*1\r\n$1\r\na")]);
    drop(client);
    eventually("the channel is gone", || (other.call("PUBSUB CHANNELS") == "*0\r\n").then_some(()));

    let mut costly = subscriber(&cluster, 1, &format!("PSUBSCRIBE *{}b", "a".repeat(1_000)));
    other.call(&format!("PUBLISH {} x", "a".repeat(10_000)));
    assert_eq!(until_closed(&mut costly), [""; 0]);
}

#[test]
fn one_long_message_reaches_more_subscribers_than_the_memory_has_copies_for() {
    let mut cluster = Cluster::plan_founding("fan", &[1]);
    // The clients get 128 MiB.
    cluster.set_shell(1, "ulimit -d 1048576");
    cluster.start_all();
    let command = |number| match number % 2 {
        0 => "SUBSCRIBE news".to_owned(),
        _ => format!("PSUBSCRIBE [n{number}]ews"),
    };
    let mut all: Vec<_> = (0..40).map(|it| subscriber(&cluster, 1, &command(it))).collect();
    let text: String = (1_000_000..2_300_000).map(|it| it.to_string()).collect();
    assert_eq!(Client::new(cluster.port(1)).call(&format!("PUBLISH news {text}")), ":40\r\n");
    for client in &mut all {
        assert!(client.call("PING").trim_end().ends_with(&text), "no reply splits the message");
        assert_eq!(next(client), "pong ");
    }
    assert_eq!(cluster.metric(1, "quorate_message_bytes"), Some(0.0));
}

#[test]
fn a_subscriber_gets_all_events_of_keys_that_expire_together() {
    let cluster = cluster(&[1], &["--notify-keyspace-events", "KEx"]);
    let mut listener = subscriber(&cluster, 1, "PSUBSCRIBE *");
    // With long names, few keys make 80 MB of events.
    let mut client = Client::new(cluster.port(1));
    let key = |number: u32| format!("{number:04}{}", "x".repeat(20_000));
    for half in [0..1_000, 1_000..2_000] {
        client.call("MULTI");
        half.for_each(|number| drop(client.call(&format!("SET {} 1 PX 1", key(number)))));
        assert!(client.call("EXEC").starts_with("*1000"));
    }
    eventually("all have expired", || client.call("DBSIZE").starts_with(":0").then_some(()));
    client.call("PUBLISH news end");
    for key in (0..2_000).map(key) {
        assert!(next(&mut listener) == format!("pmessage * __keyspace@0__:{key} expired"));
        assert!(next(&mut listener) == format!("pmessage * __keyevent@0__:expired {key}"));
    }
    assert_eq!(next(&mut listener), "pmessage * news end");
}

#[test]
fn a_node_that_is_busy_with_one_entry_keeps_its_subscribers() {
    let cluster = cluster(&[1], &[]);
    let mut listener = subscriber(&cluster, 1, &format!("PSUBSCRIBE *{}b", "a".repeat(500)));
    let (mut client, channel) = (Client::new(cluster.port(1)), "a".repeat(4_000) + "b");
    // Each match takes two million steps, so the entry takes seconds.
    client.send(format!("MULTI\r\n{}EXEC\r\n", format!("PUBLISH {channel} x\r\n").repeat(40)));
    assert!((0..40).all(|_| next(&mut listener).ends_with("b x")));
}
