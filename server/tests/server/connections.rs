//! Long pipelines, clients that leave, lost leaders, and browsers.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::Shutdown;
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::thread::{scope, sleep};
use std::time::{Duration, Instant};

use crate::client::{Client, request};
use crate::cluster::{Cluster, eventually, has};

#[test]
fn a_client_may_send_a_long_pipeline_before_it_reads() {
    let cluster = Cluster::found("deadlock", &[1]);
    let (mut client, value) = (Client::new(cluster.port(1)), "x".repeat(1_000));
    client.send([request(["SET", "k", &value]), request(["GET", "k"])].concat().repeat(20_000));
    for _ in 0..20_000 {
        assert_eq!(
            [client.reply(), client.reply()],
            ["+OK\r\n".to_owned(), format!("$1000\r\n{value}\r\n")]
        );
    }
}

#[test]
fn pipelines_get_their_numbers_when_the_leader_changes() {
    let mut cluster = Cluster::found("numbers", &[1, 2, 3, 4, 5]);
    cluster.operate(1, &["transfer", "1"]);
    // The clients end with this value, also if the test fails.
    let (running, rounds) = (Arc::new(()), AtomicU64::new(0));
    let runs = Arc::downgrade(&running);
    let count = |port: u16, key: usize| {
        let (mut client, mut last, mut doubtful) = (Client::new(port), 0, 0);
        while runs.strong_count() > 0 {
            client.send(request(["INCR", &key.to_string()]).repeat(1_000));
            for reply in (0..1_000).map(|_| client.reply()) {
                if let Ok(number) = reply.trim_matches([':', '\r', '\n']).parse::<u64>() {
                    assert!(
                        (last + 1..=last + 1 + doubtful).contains(&number),
                        "{number} after {last}"
                    );
                    last = number;
                } else {
                    // On a busy machine, an election may outlast the patience of the server.
                    assert!(reply.contains("reaches no majority"), "{reply}");
                    doubtful += 1;
                }
            }
            rounds.fetch_add(1, Relaxed);
        }
    };
    let ports = [4, 5, 4, 5].map(|id| cluster.port(id));
    scope(|scope| {
        let clients: Vec<_> =
            (0..4).map(|key| scope.spawn(move || count(ports[key], key))).collect();
        let go_on = || {
            let enough = rounds.load(Relaxed) + 8;
            let has_failed = || clients.iter().any(|client| client.is_finished());
            eventually("the clients go on", || {
                (rounds.load(Relaxed) > enough || has_failed()).then_some(())
            });
        };
        go_on();
        cluster.kill(1);
        go_on();
        cluster.operate(2, &["transfer", "2"]);
        go_on();
        cluster.stop(2);
        go_on();
        drop(running);
    });
}

#[test]
fn without_a_majority_a_client_is_told_and_the_request_of_one_that_left_is_dropped() {
    let mut cluster = Cluster::found("away", &[1, 2, 3]);
    let mut client = Client::new(cluster.port(1));
    client.check(&[("SET n 0", "+OK")]);
    [2, 3].into_iter().for_each(|id| cluster.kill(id));
    eventually("node 1 has no leader", || cluster.status(1)["leader"].is_null().then_some(()));
    client.check(&[
        ("PING", "+PONG"),
        ("INCR n", "-TRYAGAIN nothing was changed: this node reaches no majority"),
    ]);

    let mut leaving = Client::new(cluster.port(1));
    leaving.send("INCR n\r\nPING\r\nINCR n\r\n");
    drop(leaving);
    sleep(Duration::from_millis(500));
    eventually("the node notices", || {
        (client.call("INFO").matches("clients:2").count() == 0).then_some(())
    });
    cluster.start(2);
    cluster.wait_until_ready(1);
    sleep(Duration::from_millis(300));
    assert_eq!(client.insist("GET n"), "$1\r\n0\r\n");
}

#[test]
fn a_pipeline_waits_for_a_majority_only_once() {
    let mut cluster = Cluster::found("once", &[1, 2, 3]);
    let mut client = Client::new(cluster.port(1));
    // The read makes this node apply the write, which the stale read below expects.
    client.check(&[("SET n 0", "+OK"), ("GET n", "$1")]);
    [2, 3].into_iter().for_each(|id| cluster.kill(id));
    eventually("node 1 has no leader", || cluster.status(1)["leader"].is_null().then_some(()));
    client
        .send("INCR n\r\nMULTI\r\nINCR n\r\nEXEC\r\nINCR n\r\nREADONLY\r\nGET n\r\nREADWRITE\r\n");
    assert!(client.reply().starts_with("-TRYAGAIN"));
    // If the other requests waited in their turn, this majority would apply them.
    [2, 3].into_iter().for_each(|id| cluster.start(id));
    for expected in ["+OK", "+QUEUED", "-TRYAGAIN", "-TRYAGAIN", "+OK", "$1\r\n0", "+OK"] {
        let reply = client.reply();
        assert!(reply.starts_with(expected), "{reply} is not {expected}");
    }
    assert_eq!(client.insist("GET n"), "$1\r\n0\r\n");
}

#[test]
fn a_client_that_closes_its_side_at_once_gets_its_replies() {
    let cluster = Cluster::found("half", &[1]);
    let mut client = eventually("the client gets its replies", || {
        let mut client = Client::new(cluster.port(1));
        client.check(&[("SET a 1", "+OK")]);
        let began = Instant::now();
        client.send("INCR a\r\nPING\r\nGET a\r\n");
        client.stream().shutdown(Shutdown::Write).expect("the socket is open");
        let replies = [(); 3].map(|()| client.try_reply().unwrap_or_default());
        let is_answered = replies == [":2\r\n", "+PONG\r\n", "$1\r\n2\r\n"];
        // After this time, a node may drop the requests of a client that has left.
        assert!(is_answered || began.elapsed() >= Duration::from_millis(250), "{replies:?}");
        is_answered.then_some(client)
    });
    assert!(client.try_reply().is_err());
}

#[cfg(target_os = "linux")]
#[test]
fn the_system_probes_idle_clients() {
    let cluster = Cluster::found("keepalive", &[1]);
    let mut client = Client::new(cluster.port(1));
    client.check(&[("PING", "+PONG")]);
    let own = client.stream().local_addr().expect("the socket is open").port();
    let ends = format!(":{:04X} 0100007F:{own:04X}", cluster.port(1));
    eventually("the node's socket has the timer of keepalive", || {
        let sockets = std::fs::read_to_string("/proc/net/tcp").expect("Linux has this file");
        let timer = sockets.lines().find(|line| line.contains(&ends))?.split_whitespace().nth(5)?;
        timer.starts_with("02:").then_some(())
    });
}

#[test]
fn a_web_page_reaches_no_data() {
    let cluster = Cluster::found("pages", &[1]);
    for head in
        ["POST / HTTP/1.1\r\nHost: a", "GET /a HTTP/1.1\r\nHost: a", "OTHER / HTTP/1.1\r\nhost: a"]
    {
        let browser = Client::new(cluster.port(1));
        let form = format!("{head}\r\n\r\nSET x 1\r\nQUIT\r\n");
        browser.stream().write_all(form.as_bytes()).expect("the node reads");
        let mut replies = String::new();
        // The node may reset the connection.
        let _ = browser.stream().read_to_string(&mut replies);
        assert!(!replies.contains("OK"), "{replies}");
    }
    Client::new(cluster.port(1)).check(&[("EXISTS x", ":0")]);
    let status = |host| {
        cluster.http(1, "GET /backup", host, b"").expect("the node answers")[9..12].to_owned()
    };
    for host in
        ["page.test", "page.test:8379", "127.0.0.1.page.test", "localhost.page.test", "10.0.0.1"]
    {
        assert_eq!(status(host), "403", "{host}");
    }
    assert_eq!(["localhost:1", "127.0.0.2", "[::1]:8379"].map(status), ["200"; 3]);
}

#[test]
fn the_statistics_of_redis_cli_have_no_missing_number() {
    if !has("redis-cli", "redis-tools") {
        return;
    }
    let cluster = Cluster::found("stat", &[1]);

    // A pipe gets the rows only once they fill a buffer, so they must come quickly.
    let mut command = Command::new("redis-cli");
    command.args(["-h", "127.0.0.1", "-p", &cluster.port(1).to_string(), "--stat", "-i", "0.001"]);
    let mut program = command.stdout(Stdio::piped()).spawn().expect("the program starts");

    let row = BufReader::new(program.stdout.take().expect("a pipe")).lines().nth(2);
    program.kill().and_then(|()| program.wait()).expect("the program ends");

    // The columns begin with keys, memory, clients and blocked clients.
    let row = row.expect("a row follows the headings").expect("UTF-8");
    assert!(row.split_whitespace().nth(3) == Some("0") && !row.contains('-'), "{row}");
}
