//! Keys that end, at nodes whose clocks differ.

use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::thread::{scope, sleep};
use std::time::{Duration, Instant};

use crate::client::{Client, request};
use crate::cluster::{Cluster, eventually};

/// A cluster whose nodes' clocks are ahead by so many seconds, and whose first node leads.
fn with_clocks(name: &str, seconds: [i64; 3]) -> Option<Cluster> {
    let mut cluster = Cluster::plan_founding(name, &[1, 2, 3]);
    for (id, seconds) in (1..).zip(seconds) {
        cluster.set_clock(id, seconds)?;
    }
    cluster.start_all();
    cluster.operate(1, &["transfer", "1"]);
    Some(cluster)
}

fn left(client: &mut Client, key: &str) -> i64 {
    let reply = client.insist(&format!("PTTL {key}"));
    reply.trim_matches([':', '\r', '\n']).parse().unwrap_or_else(|_| panic!("PTTL: {reply}"))
}

/// Checks that a key with 1,000 seconds, which was set after `began`, has lost no more than the time since.
fn assert_no_time_is_lost(client: &mut Client, key: &str, began: Instant) {
    let left = left(client, key);
    // A failover may cost the time that an answer takes between two nodes.
    let least = 1_000_000 - began.elapsed().as_millis() as i64 - 1_000;
    assert!((least..=1_000_000).contains(&left), "{left} ms are left, not {least}");
}

#[test]
fn a_key_that_has_ended_is_absent_at_once() {
    let cluster = Cluster::found("ended", &[1, 2, 3]);
    let mut clients = [1, 2, 3].map(|id| Client::new(cluster.port(id)));
    for round in 0..30 {
        clients[round % 3].check(&[("SET a 5", "+OK"), ("EXPIRE a 0", ":1"), ("GET a", "$-1")]);
        clients[round % 3].check(&[("SET b 5 PX 1", "+OK")]);
        sleep(Duration::from_millis(15));
        let look = [("GET b", "$-1"), ("DBSIZE", ":0"), ("TTL b", ":-2"), ("PERSIST b", ":0")];
        clients[round / 3 % 3].check(&[look[round % 4]]);
    }
    clients[0].check(&[
        ("SET d 5", "+OK"),
        (
            "MULTI\r\nEXPIRE d 0\r\nINCR d\r\nEXEC",
            "+OK\r\n+QUEUED\r\n+QUEUED\r\n*2\r\n:1\r\n:1\r\n",
        ),
        ("TTL d", ":-1"),
        ("GET d", "$1\r\n1"),
    ]);
}

#[test]
fn no_clock_of_a_follower_or_a_later_leader_ends_a_lock() {
    let Some(mut cluster) = with_clocks("clocks", [0, -2_000, 2_000]) else { return };
    let connect = |cluster: &Cluster| [1, 2, 3].map(|id| Client::new(cluster.port(id)));
    let (mut clients, began) = (connect(&cluster), Instant::now());
    clients[1].check(&[("SET lock a NX EX 1000", "+OK")]);
    let check = |clients: &mut [Client; 3]| {
        sleep(Duration::from_millis(300));
        for client in clients {
            assert_eq!(client.insist("SET lock b NX EX 1000"), "$-1\r\n");
            assert_no_time_is_lost(client, "lock", began);
        }
    };
    check(&mut clients);
    eventually("node 3 reports its clock", || {
        let difference = cluster.metric(3, "quorate_clock_difference_seconds")?;
        (difference > 1_990.0 && cluster.log(3).contains("clock differs")).then_some(())
    });
    cluster.operate(1, &["transfer", "3"]);
    check(&mut clients);

    // After all nodes were down, each knows how far its own clock was off.
    eventually("all nodes have saved that", || {
        let saved = (1..=3).filter(|id| cluster.directory(*id).join("clock").exists());
        (saved.count() >= 2).then_some(())
    });
    (1..=3).for_each(|id| cluster.kill(id));
    cluster.start_all();
    check(&mut connect(&cluster));

    // A node whose clock was set while it was down learns the time from the others.
    cluster.kill(2);
    cluster.set_clock(2, 9_000);
    cluster.start(2);
    cluster.operate(1, &["transfer", "2"]);
    check(&mut connect(&cluster));
}

#[test]
fn a_time_to_live_begins_when_its_command_runs_and_goes_on_without_a_leader() {
    let mut cluster = Cluster::found("failover", &[1, 2, 3]);
    let leader = cluster.leader(1);
    let mut client = Client::new(cluster.port(leader % 3 + 1));
    client.check(&[("SET short 1 PX 500", "+OK")]);
    // A killed leader would be replaced at once.
    cluster.signal(leader, "STOP");
    let reply = eventually("there is a leader", || {
        client.send("MULTI\r\nEXISTS short\r\nSET lock a PX 1000\r\nPTTL lock\r\nEXEC\r\n");
        (0..5).map(|_| client.reply()).last().filter(|reply| reply.starts_with('*'))
    });
    assert_eq!(reply, "*3\r\n:0\r\n+OK\r\n:1000\r\n");
    // The wait for the leader, an election timeout at least, has not used the lock's time up.
    let began = Instant::now();
    let is_taken = client.insist("SET lock b NX") == "$-1\r\n";
    assert!(is_taken || began.elapsed() > Duration::from_millis(100));

    client.check(&[("SET short 1 PX 500", "+OK")]);
    (1..=3).for_each(|id| cluster.kill(id));
    sleep(Duration::from_millis(700));
    (1..=3).for_each(|id| cluster.start(id));
    let mut client = eventually("the node listens", || Client::try_new(cluster.port(leader)).ok());
    assert_eq!(client.insist("GET short"), "$-1\r\n");
}

/// `QUORATE_TEST_KEYS=500000` tries more keys.
#[test]
fn many_keys_that_end_at_once_are_removed_in_slices() {
    let count =
        std::env::var("QUORATE_TEST_KEYS").map_or(40_000, |it| it.parse().expect("it is a number"));
    let cluster = Cluster::found("many", &[1]);
    let mut client = Client::new(cluster.port(1));
    // One transaction, so that all keys have the same end, however slow the machine is.
    let sets = (0..count).flat_map(|key| request(["SET", &format!("{key}"), "", "PX", "300"]));
    client.send([request(["MULTI"]), sets.collect()].concat());
    (0..=count).for_each(|_| drop(client.reply()));
    let before = cluster.status(1);
    let is_over = AtomicBool::new(false);
    scope(|scope| {
        scope.spawn(|| {
            let mut watcher = Client::new(cluster.port(1));
            while !is_over.load(Relaxed) && watcher.call("INFO").contains("# Keyspace") {
                sleep(Duration::from_millis(5));
            }
        });
        client.call("EXEC");
        let sizes = std::iter::repeat_with(|| client.insist("DBSIZE"));
        let sizes: Vec<String> = sizes.take_while(|size| size != ":0\r\n").collect();
        is_over.store(true, Relaxed);
        assert!(sizes.iter().all(|size| *size == format!(":{count}\r\n")), "{sizes:?}");
    });
    eventually("the memory is free", || {
        cluster.metric(1, "quorate_data_bytes").filter(|it| *it == 0.0)
    });
    let after = cluster.status(1);
    let entries = after["last"].as_u64().zip(before["last"].as_u64()).map(|(it, first)| it - first);
    assert!(entries >= Some(count / 1_000), "{entries:?} entries");
}

#[test]
fn a_lock_that_a_script_takes_under_a_frozen_leader_has_its_whole_time() {
    let cluster = Cluster::found("frozen", &[1, 2, 3]);
    let leader = cluster.leader(1);
    let mut client = Client::new(cluster.port(leader % 3 + 1));
    assert_eq!(client.insist("EVAL return(redis.call('incr','n')) 0"), ":1\r\n");
    let number = |reply: String| reply.trim_matches([':', '\r', '\n']).parse::<i64>().ok();
    client.insist("SET earlier 1 PX 600000");
    let earlier = number(client.insist("PEXPIRETIME earlier")).expect("the key has an end");
    cluster.signal(leader, "STOP");
    let lock =
        "redis.call('set', 'lock', 1, 'px', 600000) return redis.call('pexpiretime', 'lock')";
    let planned = eventually("the script runs", || number(client.eval(lock, "0")));
    let end = number(client.insist("PEXPIRETIME lock"));
    // The script ran before the election, unless this machine was too slow for that.
    let was_delayed = end > Some(planned + 100);
    let ran_late = planned > earlier + 500;
    let is_whole = was_delayed || ran_late || left(&mut client, "lock") > 599_500;
    assert!(is_whole, "the wait has shortened the lock");
}

#[test]
fn a_script_lists_and_removes_keys_that_end_all_the_time() {
    let cluster = Cluster::found("reset", &[1]);
    let mut client = Client::new(cluster.port(1));
    let set = |key: u32| {
        request(["SET", &format!("limit:{key}"), "1", "PX", &format!("{}", 9 + 3 * key)])
    };
    let reservations = || cluster.metric(1, "quorate_script_reservations_total").expect("it runs");
    // An ended key stays for two seconds. A script reserves its keys after two attempts that were slower
    // than that. So a slow machine repeats the test with fewer keys.
    let mut count = 7_000;
    let reserved = eventually("a script takes less than four seconds", || {
        client.insist("SET limit:lasting 1");
        let before = reservations();
        client.send((0..count).flat_map(set).collect::<Vec<_>>());
        (0..count).for_each(|_| drop(client.reply()));
        let began = Instant::now();
        let reply = client
            .eval_patiently("return redis.call('del', unpack(redis.call('keys', 'limit:*')))", "0");
        let is_quick = began.elapsed() < Duration::from_secs(4);
        count = count.div_ceil(4);
        if reply.starts_with("-UNKNOWN") && !is_quick {
            return None;
        }
        assert!(reply.starts_with(':'), "{reply}");
        assert_eq!(client.insist("DBSIZE"), ":0\r\n");
        is_quick.then(|| reservations() - before)
    });
    assert_eq!(reserved, 0.0);
}

#[test]
fn a_clock_that_is_behind_the_log_does_not_keep_a_lock_through_an_outage() {
    let Some(mut cluster) = with_clocks("behind", [0, 0, 0]) else { return };
    assert_eq!(Client::new(cluster.port(1)).insist("SET lock a EX 600"), "+OK\r\n");
    (1..=3).for_each(|id| cluster.kill(id));
    for (id, seconds) in [(1, 3_600), (2, -20 * 365 * 86_400)] {
        cluster.set_clock(id, seconds);
        cluster.start(id);
    }
    cluster.wait_until_ready(1);
    assert_eq!(left(&mut Client::new(cluster.port(1)), "lock"), -2);
}
