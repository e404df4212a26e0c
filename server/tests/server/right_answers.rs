//! Commands at the limits, and commands whose cost or chance a client can notice.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use crate::client::{Client, request};
use crate::cluster::{Cluster, eventually, text};

/// Sends all commands at once, and returns their replies.
fn pipeline(client: &mut Client, commands: impl Iterator<Item = String>) -> Vec<String> {
    let requests: Vec<_> = commands.map(|it| request(it.split(' '))).collect();
    client.send(requests.concat());
    requests.iter().map(|_| client.reply()).collect()
}

/// The reply of `EXEC`.
fn transaction(client: &mut Client, commands: &[&str]) -> String {
    let all = [&["MULTI"], commands, &["EXEC"]].concat();
    eventually("the cluster has a leader", || {
        let mut replies = pipeline(client, all.iter().map(|it| (*it).to_owned()));
        replies.pop().filter(|reply| !reply.starts_with("-TRYAGAIN"))
    })
}

#[test]
fn each_value_of_a_transaction_is_returned_or_still_stored_at_every_node() {
    let cluster = Cluster::found("taken", &[1, 2, 3]);
    let mut client = Client::new(cluster.port(cluster.leader(1) % 3 + 1));
    for key in ["a", "b", "c"] {
        assert_eq!(client.insist(&format!("SETRANGE {key} 23068671 x")), ":23068672\r\n");
    }
    let stored = || [1, 2, 3].map(|id| Client::new(cluster.port(id)).insist("EXISTS a b c"));

    let refused = transaction(&mut client, &["GETDEL a", "GETDEL b", "GETDEL c"]);
    assert!(refused.starts_with("-EXECABORT") && refused.contains("the reply is too long"));
    assert_eq!(stored(), [":3\r\n"; 3]);

    let taken = transaction(&mut client, &["GETDEL a", "GETDEL b"]);
    assert_eq!(taken.len(), "*2\r\n".len() + 2 * ("$23068672\r\n\r\n".len() + 23_068_672));
    assert_eq!(stored(), [":1\r\n"; 3]);
}

#[test]
fn a_value_stays_if_the_node_has_no_memory_for_the_reply() {
    let mut cluster = Cluster::plan_founding("crowded", &[1]);
    // All clients together then have 128 MiB.
    cluster.set_shell(1, "ulimit -d 1048576");
    cluster.start_all();
    let mut client = Client::new(cluster.port(1));
    client.check(&[("SETRANGE a 31457279 x", ":31457280"), ("COPY a b", ":1")]);

    // An open transaction counts as three times its size, so each of these holds less than the reply would.
    let queued = format!("ECHO {}", "x".repeat(1 << 20));
    let mut others = [(); 2].map(|()| Client::new(cluster.port(1)));
    for other in &mut others {
        other.check(&[("MULTI", "+OK")]);
        (0..13).for_each(|_| assert_eq!(other.call(&queued), "+QUEUED\r\n"));
    }

    for last in ["PING", "EVAL return(1) 0"] {
        client.check(&[("MULTI\r\nGETDEL a\r\nGETDEL b", "+OK\r\n+QUEUED\r\n+QUEUED")]);
        assert_eq!(client.call(last), "+QUEUED\r\n");
        let reply = client.call("EXEC");
        assert!(reply.starts_with("-TRYAGAIN nothing was changed"), "{}", reply.len());
        assert_eq!(client.insist("EXISTS a b"), ":2\r\n");
    }

    others.iter_mut().for_each(|other| other.check(&[("DISCARD\r\nPING", "+OK\r\n+PONG")]));
    assert!(transaction(&mut client, &["GETDEL a", "GETDEL b"]).len() > 2 * 31_457_280);
}

#[test]
fn edits_of_a_long_value_share_their_log_entries_and_survive_a_restart() {
    let mut cluster = Cluster::found("edits", &[1]);
    let mut client = Client::new(cluster.port(1));
    assert_eq!(client.insist("SETRANGE log 7999999 x"), ":8000000\r\n");
    let committed = |cluster: &Cluster| cluster.status(1)["committed"].as_u64().unwrap();

    let before = committed(&cluster);
    pipeline(&mut client, (0..1_000).map(|turn| format!("APPEND log {turn:010}")));
    pipeline(
        &mut client,
        (0..1_000).map(|turn| format!("SETRANGE log {} {turn:010}", 7_919 * turn)),
    );
    let entries = committed(&cluster) - before;
    assert!(entries < 200, "2,000 edits took {entries} entries");

    cluster.kill(1);
    cluster.start_all();
    Client::new(cluster.port(1)).check(&[
        ("STRLEN log", ":8010000"),
        ("GETRANGE log -11 -1", "$11\r\n80000000999"),
        ("GETRANGE log 7911081 7911091", "$11\r\n0000000999\0"),
    ]);
}

/// How often the most frequent reply came, and the number of different replies.
fn spread(replies: Vec<String>) -> (usize, usize) {
    let mut counts = BTreeMap::<String, usize>::new();
    replies.into_iter().for_each(|reply| *counts.entry(reply).or_default() += 1);
    (counts.values().copied().max().unwrap_or(0), counts.len())
}

/// Removes the first nine tenths of 20,000 names, in the order of the scan.
fn remove_most(client: &mut Client, scan: &str, delete: &str) {
    let page = client.insist(scan);
    let names: Vec<&str> = page.lines().filter(|line| line.starts_with("name")).collect();
    assert_eq!(client.insist(&format!("{delete} {}", names[..18_000].join(" "))), ":18000\r\n");
}

/// With even draws, each of these assertions fails in less than one of 10^12 runs.
#[test]
fn random_keys_and_fields_are_drawn_evenly_also_after_a_scan_has_removed_most() {
    let cluster = Cluster::found("draws", &[1]);
    let mut client = Client::new(cluster.port(1));
    let repeated = |client: &mut Client, command: &str| {
        spread(pipeline(client, std::iter::repeat_n(command.to_owned(), 600)))
    };
    let in_script = "EVAL return(redis.call('randomkey')) 0";

    client.insist("MSET a 1 b 1 c 1");
    for command in ["RANDOMKEY", in_script] {
        let (most, different) = repeated(&mut client, command);
        assert!(most < 300 && different == 3, "{command}: {most} of 600");
    }

    let pairs: Vec<_> = (0..20_000).map(|name| format!("name{name} 1")).collect();
    client.insist("FLUSHALL");
    client.insist(&format!("MSET {}", pairs.join(" ")));
    remove_most(&mut client, "SCAN 0 COUNT 19000", "DEL");
    client.insist(&format!("HSET hash {}", pairs.join(" ")));
    remove_most(&mut client, "HSCAN hash 0 COUNT 19000 NOVALUES", "HDEL hash");

    for command in ["RANDOMKEY", in_script, "HRANDFIELD hash"] {
        let (most, different) = repeated(&mut client, command);
        assert!(most < 20 && different > 400, "{command}: {most} of 600, {different} different");
    }
}

#[test]
fn a_key_that_has_read_as_nil_stays_absent_although_a_slow_script_renews_it() {
    let cluster = Cluster::found("renewed", &[1]);
    let mut client = Client::new(cluster.port(1));
    let keys = (0..200).map(|key| format!("lease{key}")).collect::<Vec<_>>().join(" ");
    let script = "for _, key in ipairs(KEYS) do redis.call('pexpire', key, 600000) end \
                  for _ = 1, 5e6 do end";

    let is_over = AtomicBool::new(false);
    pipeline(&mut client, (0..200).map(|key| format!("SET lease{key} 1 PX {}", 50 + 5 * key)));
    std::thread::scope(|scope| {
        scope.spawn(|| {
            Client::new(cluster.port(1)).eval_patiently(script, &format!("200 {keys}"));
            is_over.store(true, Relaxed);
        });

        let mut absent = BTreeSet::new();
        let mut is_last = false;
        while !is_last {
            is_last = is_over.load(Relaxed);
            let reply = client.insist(&format!("MGET {keys}"));
            let values = reply.lines().filter(|line| line.starts_with('$')).enumerate();
            let now = values.filter(|(_, line)| *line == "$-1").map(|(key, _)| key).collect();
            assert!(absent.is_subset(&now), "these have returned: {:?}", absent.difference(&now));
            absent = now;
        }
    });
}

#[test]
fn a_restore_over_live_keys_skips_a_key_that_has_expired_in_the_backup() {
    let cluster = Cluster::found("overwrite", &[1]);
    let mut client = Client::new(cluster.port(1));
    let file = cluster.folder.path().join("backup");
    client.insist("SET lasting old");
    eventually("the backup has the brief key", || {
        client.insist("SET brief old PX 1500");
        cluster.operate(1, &["backup", text(&file)]);
        (client.insist("EXISTS brief") == ":1\r\n").then_some(())
    });

    eventually("the key expires", || (client.insist("EXISTS brief") == ":0\r\n").then_some(()));
    client.insist("MSET brief live lasting live");
    let restored = cluster.operate(1, &["restore", "--overwrite", text(&file)]);

    assert_eq!(restored["keys"], 1, "{restored}");
    client.check(&[("MGET brief lasting", "*2\r\n$4\r\nlive\r\n$3\r\nold")]);
}

#[test]
fn a_new_cluster_begins_at_the_newest_level_although_a_founder_is_down() {
    let mut cluster = Cluster::plan_founding("begun", &[1, 2, 3]);
    // The founder stops after the founding, and before the nodes elect a leader.
    for id in 1..=3 {
        cluster.add_arguments(id, &["--election-timeout", "3s"]);
        cluster.start(id);
    }
    cluster.init(1);
    cluster.kill(3);
    [1, 2].into_iter().for_each(|id| cluster.wait_until_ready(id));

    let mut client = Client::new(cluster.port(cluster.leader(1) % 2 + 1));
    let first = transaction(&mut client, &["SET a 1", "SETRANGE b 33554432 x"]);
    assert!(first.starts_with("-EXECABORT"), "{first}");

    cluster.start(3);
    (1..=3).for_each(|id| cluster.wait_for_level(id));
}
