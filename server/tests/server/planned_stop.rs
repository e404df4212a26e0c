//! A node that gets SIGTERM answers each pipeline whole, or executes none of it.

use std::io::Write;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::thread;
use std::time::Duration;

use crate::client::Client;
use crate::cluster::eventually;
use crate::sentinel_port::{Sentinels, others, words};

/// Each adds one to the key `KEY` first, and needs several rounds. The last one is longer than any buffer.
fn pipelines() -> [String; 4] {
    [
        "INCR KEY\r\nEVAL return(1) 0\r\n".to_owned(),
        "INCR KEY\r\nMULTI\r\nINCR other\r\nEXEC\r\nINFO server\r\nGET KEY\r\n".to_owned(),
        "EVAL return(redis.call([[incr]],[[KEY]])) 0\r\nWATCH a\r\nUNWATCH\r\nSET a 1\r\n"
            .to_owned(),
        "INCR KEY\r\n".to_owned() + &format!("SET a {}\r\n", "x".repeat(1_000)).repeat(400),
    ]
}

/// The value of the key, if all replies have come.
fn send(client: &mut Client, pipeline: &str) -> Option<String> {
    client.stream().write_all(pipeline.as_bytes()).ok()?;
    let replies = pipeline.lines().map(|_| client.try_reply().ok());
    replies.collect::<Option<Vec<String>>>()?.into_iter().next()
}

fn connect_to_master(ports: [u16; 3]) -> Option<Client> {
    ports.into_iter().find_map(|port| {
        let reply =
            send(&mut Client::try_new(port).ok()?, "SENTINEL GET-MASTER-ADDR-BY-NAME shop\r\n")?;
        Client::try_new(reply.lines().last()?.parse().ok()?).ok()
    })
}

/// Sends the whole pipeline again if the connection ends early, as go-redis does. Returns the doubled writes.
fn write(ports: [u16; 3], pipeline: &str, writes: &AtomicU64, is_over: &AtomicBool) -> u64 {
    let mut doubled = 0;
    let mut most = 0;
    while !is_over.load(Relaxed) {
        let mut client = eventually("a Sentinel names a master", || connect_to_master(ports));
        while let Some(reply) = send(&mut client, pipeline).filter(|_| !is_over.load(Relaxed)) {
            // After an error, the write may have happened.
            most += 1;
            if let Some(value) = reply.trim_end().strip_prefix(':') {
                let value: u64 = value.parse().unwrap();
                doubled += value.saturating_sub(most);
                most = value;
                writes.fetch_add(1, Relaxed);
            }
        }
    }
    doubled
}

struct EndsWriters<'a>(&'a AtomicBool);

impl Drop for EndsWriters<'_> {
    fn drop(&mut self) {
        self.0.store(true, Relaxed);
    }
}

fn stop_masters(times: usize) {
    let mut nodes = Sentinels::start("");
    let ports = nodes.ports;
    let is_over = &AtomicBool::new(false);
    let writes: [AtomicU64; 8] = Default::default();
    let doubled: Vec<u64> = thread::scope(|scope| {
        let ends = EndsWriters(is_over);
        let start = |((number, writes), pipeline): ((usize, _), String)| {
            let pipeline = pipeline.replace("KEY", &format!("key-{number}"));
            scope.spawn(move || write(ports, &pipeline, writes, is_over))
        };
        let pipelines = pipelines().into_iter().cycle();
        let writers: Vec<_> = writes.iter().enumerate().zip(pipelines).map(start).collect();
        let await_writes = || {
            for writes in &writes {
                let before = writes.load(Relaxed);
                eventually("the client writes", || {
                    (writes.load(Relaxed) > before + 1).then_some(())
                });
            }
        };
        for _ in 0..times {
            await_writes();
            let master = nodes.master(&[1, 2, 3]);
            nodes.cluster.stop(master);
            await_writes();
            nodes.cluster.start(master);
            nodes.wait_until_whole();
        }
        drop(ends);
        writers.into_iter().map(|it| it.join().unwrap()).collect()
    });
    assert_eq!(doubled, [0; 8]);
}

#[test]
fn stops_of_the_master_double_no_write_of_a_pipeline() {
    stop_masters(3);
}

#[test]
#[ignore = "a stage of .ci/long"]
fn failover_by_twenty_stops_doubles_no_write_of_a_pipeline() {
    stop_masters(20);
}

#[test]
fn of_a_pipeline_that_never_ends_only_the_whole_requests_run() {
    let mut nodes = Sentinels::start("");
    let master = nodes.master(&[1, 2, 3]);
    let mut client = Client::new(nodes.cluster.port(master));
    client.insist("SET n 0");
    client.send("INCR n\r\nMULTI\r\nINCR n\r\n*1\r\n$4\r\nEX");
    nodes.cluster.stop(master);
    let replies: String = std::iter::from_fn(|| client.try_reply().ok()).collect();
    assert_eq!(replies, ":1\r\n+OK\r\n+QUEUED\r\n");
    assert_eq!(words(&Client::new(nodes.cluster.port(others(master)[0])).insist("GET n")), "1");
}

#[test]
fn a_pipeline_that_outlasts_the_stop_gets_all_its_replies() {
    const WRITES: usize = 20_000;
    let mut nodes = Sentinels::start("");
    let master = nodes.master(&[1, 2, 3]);
    let mut client = Client::new(nodes.cluster.port(master));
    client.insist("SET n 0");
    // Each `WATCH` must see the write before it, so each write needs a round of its own.
    client.send("INCR n\r\nWATCH n\r\n".repeat(WRITES));
    let mut replies = vec![client.reply()];
    thread::scope(|scope| {
        scope.spawn(|| replies.extend(std::iter::from_fn(|| client.try_reply().ok())));
        nodes.cluster.stop(master);
    });
    assert_eq!(replies.len(), 2 * WRITES, "{}", nodes.cluster.log(master));
    assert_eq!(replies[2 * WRITES - 2], "-TRYAGAIN nothing was changed: the node stops\r\n");
    let count = |begin: &str| replies.iter().filter(|it| it.starts_with(begin)).count();
    let stored = words(&Client::new(nodes.cluster.port(others(master)[0])).insist("GET n"));
    assert!((count(":")..=count(":") + count("-UNKNOWN")).contains(&stored.parse().unwrap()));
}

#[test]
fn a_long_pipeline_that_begins_with_the_password_runs_whole_or_not_at_all() {
    const WRITES: usize = 2_000;
    let mut nodes = Sentinels::start("secret");
    let master = nodes.master(&[1, 2, 3]);
    let mut client = Client::new(nodes.cluster.port(master));
    assert!(client.call("PING").starts_with("-NOAUTH"));
    // The unfinished request keeps the node waiting for the rest of the pipeline.
    client.send("AUTH sec");
    nodes.cluster.signal(master, "TERM");
    thread::sleep(Duration::from_millis(300));
    // The node may have closed the connection.
    let _ = client.stream().write_all(format!("ret\r\n{}", "INCR n\r\n".repeat(WRITES)).as_bytes());
    let replies = std::iter::from_fn(|| client.try_reply().ok()).count();
    assert!(nodes.cluster.ends(master));
    let mut reader = Client::new(nodes.cluster.port(others(master)[0]));
    reader.insist("AUTH secret");
    let stored = reader.insist("GET n");
    assert!(replies == 1 + WRITES || (replies, &*stored) == (0, "$-1\r\n"), "{replies}: {stored}");
}
