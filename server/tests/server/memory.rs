//! Clients that ask for more memory than a node has. The nodes run under a cap.

use std::io::Write;
use std::process::Command;

use crate::client::{Client, request};
use crate::cluster::{Cluster, QUORATE, eventually, skipped, text};

/// A cluster whose nodes may each use so many MiB.
fn capped(name: &str, ids: &[u64], mebibytes: u64) -> Cluster {
    let mut cluster = Cluster::plan_founding(name, ids);
    ids.iter().for_each(|id| cluster.set_shell(*id, &format!("ulimit -d {}", mebibytes << 10)));
    cluster
}

/// systemd's `MemoryHigh` and `MemoryMax` write these files.
#[test]
fn the_default_for_data_follows_the_lowest_limit_of_a_control_group() {
    let tried = Command::new("unshare").args(["--mount", "true"]).output();
    if !tried.is_ok_and(|it| it.status.success()) {
        return skipped("this test needs the right to create namespaces");
    }

    for (high, max, for_data) in
        [("2147483648", "max", 512), ("max", "1610612736", 256), ("2147483648", "1610612736", 256)]
    {
        let mut cluster = Cluster::plan_founding("group", &[1]);
        let mock = cluster.folder.path().join("cgroup");
        std::fs::create_dir(&mock).unwrap();
        std::fs::write(mock.join("memory.high"), high).unwrap();
        std::fs::write(mock.join("memory.max"), max).unwrap();

        let mount = format!(r#"mount --bind {} /sys/fs/cgroup && exec "$@""#, text(&mock));
        cluster.set_shell(1, &format!(r#"set -- unshare --mount sh -c '{mount}' sh "$@""#));
        cluster.start_all();
        assert_eq!(cluster.metric(1, "quorate_max_memory_bytes"), Some(f64::from(for_data << 20)));
    }
}

#[test]
fn a_short_request_for_a_huge_reply_gets_an_error_and_harms_no_node() {
    let mut cluster = capped("deadly", &[1, 2, 3], 1_280);
    cluster.start_all();
    let mut client = Client::new(cluster.port(cluster.leader(1) % 3 + 1));
    let (big, huge) = ("x".repeat(1_000_000), format!("MGET{}", " big".repeat(1_500)));
    assert_eq!(client.insist(&format!("SET big {big}")), "+OK\r\n");
    let abort = "-EXECABORT Transaction discarded because of: the reply is too long";
    client.check(&[
        (
            &format!("MULTI\r\nINCR n\r\n{huge}\r\nEXEC"),
            &format!("+OK\r\n+QUEUED\r\n+QUEUED\r\n{abort}"),
        ),
        (&format!("MULTI\r\n{huge}\r\nEXEC"), &format!("+OK\r\n+QUEUED\r\n{abort}")),
        (&huge, "-ERR the reply is too long"),
        ("INCR n", ":1\r\n"),
    ]);
    // A pipeline may ask for more than one reply may hold.
    client.send("SET a 1\r\n".to_owned() + &"GET big\r\n".repeat(80));
    assert_eq!(client.reply(), "+OK\r\n");
    assert!((0..80).all(|_| client.reply().len() > big.len()));

    (1..=3).for_each(|id| cluster.kill(id));
    cluster.start_all();
    (1..=3).for_each(|id| assert_eq!(Client::new(cluster.port(id)).insist("GET n"), "$1\r\n1\r\n"));
    cluster.stop(1);
    let (data, file) = (cluster.directory(1), cluster.folder.path().join("recovered"));
    let mut recover = Command::new("sh");
    recover.args(["-c", "ulimit -d 1310720; exec \"$@\"", "sh", QUORATE, "recover", text(&file)]);
    let output =
        recover.args(["--id=1", "--cluster=deadly", "--yes", "--data", text(&data)]).output();
    assert!(output.expect("the program runs").stdout.starts_with(b"Saved 3 keys"));
}

/// Sets new keys until a reply is not `OK`, and returns their number and that reply.
fn fill(client: &mut Client, prefix: &str) -> (usize, String) {
    let value = "x".repeat(60_000);
    let replies =
        (0..20_000).map(|key| (key, client.insist(&format!("SET {prefix}{key} {value}"))));
    { replies }.find(|(_, reply)| reply != "+OK\r\n").expect("the memory has a limit")
}

#[test]
fn a_node_without_room_for_large_stacks_takes_a_snapshot_and_restarts() {
    let mut cluster = capped("small", &[1], 128);
    cluster.start_all();
    assert_eq!(Client::new(cluster.port(1)).insist("SET a 1"), "+OK\r\n");
    cluster.operate(1, &["snapshot"]);

    cluster.stop(1);
    cluster.start(1);
    cluster.wait_until_ready(1);
    assert_eq!(Client::new(cluster.port(1)).insist("GET a"), "$1\r\n1\r\n");
}

#[test]
fn a_full_node_refuses_writes_and_still_deletes() {
    // This cap also counts addresses that are only reserved.
    let mut cluster = Cluster::plan_founding("full", &[1]);
    cluster.set_shell(1, "ulimit -v 409600");
    cluster.start_all();
    let mut client = Client::new(cluster.port(1));
    let (keys, refusal) = fill(&mut client, "");
    assert!(refusal.starts_with("-OOM ") && keys > 800, "{keys} keys: {refusal}");
    client.check(&[("DEL 0 1", ":2"), ("SET a 1", "+OK")]);
}

#[test]
fn the_limit_of_the_leader_decides_at_every_node() {
    let mut cluster = Cluster::plan_founding("limits", &[1, 2, 3]);
    for (id, size) in [(1, "300k"), (2, "1"), (3, "600k")] {
        cluster.add_arguments(id, &["--max-memory", size]);
    }
    cluster.start_all();
    let mut client = Client::new(cluster.port(2));
    for (leader, keys) in [("1", 4), ("3", 9)] {
        // On a busy machine, another node may take over meanwhile.
        eventually("the leader's limit is reached", || {
            client.insist(&format!(
                "DEL{}",
                (0..10).map(|key| format!(" {key}")).collect::<String>()
            ));
            cluster.operate(1, &["transfer", leader]);
            (fill(&mut client, "").0 == keys).then_some(())
        });
        (1..=3).for_each(|id| {
            Client::new(cluster.port(id)).check(&[("DBSIZE", &format!(":{keys}\r"))])
        });
    }
}

#[test]
fn clients_that_hoard_memory_lose_their_connections_and_others_notice_nothing() {
    let mut cluster = capped("hoard", &[1], 700);
    cluster.start_all();
    let mut modest = Client::new(cluster.port(1));
    let value = "x".repeat(1_000_000);
    // Requests that never end, and replies that nobody reads.
    let endless = request(["SET", "a", &"x".repeat(30_000_000)]);
    let unread = request(["MGET"].into_iter().chain(["big"; 40]));
    let mut hoarders = Vec::new();
    for bytes in [&endless[..endless.len() - 1], &unread].repeat(15) {
        assert_eq!(modest.insist(&format!("SET big {value}")), "+OK\r\n");
        let hoarder = Client::new(cluster.port(1));
        // The node may have closed the connection.
        let _ = hoarder.stream().write_all(bytes);
        hoarders.push(hoarder);
    }
    assert!(modest.call("GET big").len() > value.len());
    let is_told = |hoarder: &mut Client| {
        hoarder.stream().set_nonblocking(true).expect("the socket is open");
        hoarder.try_reply().is_ok_and(|reply| reply.starts_with("-ERR this client holds too much"))
    };
    eventually("one of them is told why", || {
        hoarders.iter_mut().step_by(2).any(is_told).then_some(())
    });
    drop(hoarders);
    eventually("an idle client holds nothing", || {
        cluster.metric(1, "quorate_client_bytes").filter(|bytes| *bytes == 0.0)
    });
}

#[test]
fn a_transaction_has_a_limit() {
    let cluster = Cluster::found("transaction", &[1]);
    let (mut client, set) =
        (Client::new(cluster.port(1)), format!("SET a {}", "x".repeat(20 << 20)));
    let replies = ["MULTI", &set, &set, "EXEC", "EXISTS a"].map(|request| client.call(request));
    let beginnings = ["+OK", "+QUEUED", "-ERR the transaction is too long", "-EXECABORT", ":0"];
    assert!(replies.iter().zip(beginnings).all(|(it, start)| it.starts_with(start)), "{replies:?}");
}

/// Counts faults of pages, because they do not depend on the machine's speed.
#[test]
#[cfg(all(target_os = "linux", target_env = "gnu"))]
fn long_requests_reuse_the_memory_of_earlier_ones() {
    const PAGES: u64 = 250;
    let cluster = Cluster::found("reuse", &[1]);
    let mut client = Client::new(cluster.port(1));
    let set = format!("SET a {}", "x".repeat(4_096 * PAGES as usize));
    let faults = || -> u64 {
        let figures = std::fs::read_to_string(format!("/proc/{}/stat", cluster.process_id(1)));
        figures.unwrap().split(' ').nth(9).unwrap().parse().unwrap()
    };

    let mut counts = [0; 40].map(|_| {
        let before = faults();
        assert_eq!(client.insist(&set), "+OK\r\n");
        faults() - before
    });
    // Each thread faults its arena in once, so many threads make many early requests dear.
    counts.sort_unstable();
    assert!(counts[10] < PAGES, "{counts:?}");
}
