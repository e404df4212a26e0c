//! A node that gets SIGTERM lets its clients end their transactions, and begin no new ones.

use std::io::Write;
use std::thread;

use crate::client::Client;
use crate::cluster::{Cluster, eventually};
use crate::sentinel_port::{Sentinels, others, words};

/// All replies. `None` if the connection ends first.
fn send(client: &mut Client, requests: &str) -> Option<String> {
    client.stream().write_all(format!("{requests}\n").as_bytes()).ok()?;
    requests.lines().map(|_| client.try_reply().ok()).collect()
}

/// Sends `opening` to a single node, and then each step once the node has begun to stop.
/// Returns the replies to the last step, and the value of `n` afterwards.
fn end_during_a_stop(cluster: &mut Cluster, opening: &str, steps: &[&str]) -> (String, String) {
    // A busy machine can make the client pause for longer than the stop waits.
    eventually("the stopping node runs the transaction", || {
        let [mut client, mut idle] = [(); 2].map(|()| Client::new(cluster.port(1)));
        idle.insist("SET n 1");
        send(&mut client, opening).expect("the node serves");
        idle.insist("SET changed 1");

        cluster.signal(1, "TERM");
        assert!(idle.try_reply().is_err(), "a client without a transaction gets no extension");
        let last = steps.iter().map(|step| send(&mut client, step)).last().flatten();
        assert!(cluster.ends(1));

        cluster.start(1);
        cluster.wait_until_ready(1);
        let stored = words(&Client::new(cluster.port(1)).insist("GET n"));
        let last = last.filter(|it| !it.contains("TRYAGAIN"));
        assert!(last.is_some() || stored == "1", "a transaction has run without an answer");
        Some((last?, stored))
    })
}

#[test]
fn a_stopping_node_answers_the_exec_of_an_open_transaction() {
    let mut cluster = Cluster::found("open", &[1]);
    for (opening, steps, reply, stored) in [
        ("WATCH n\nGET n", &["MULTI\nINCR n\nEXEC"][..], "+OK\r\n+QUEUED\r\n*1\r\n:2\r\n", "2"),
        ("WATCH n", &["GET n", "MULTI", "INCR n", "EXEC"], "*1\r\n:2\r\n", "2"),
        ("MULTI\nINCR n", &["EXEC"], "*1\r\n:2\r\n", "2"),
        ("WATCH changed", &["MULTI\nINCR n", "EXEC"], "*-1\r\n", "1"),
        // The second transaction begins in the pipeline that ends the first.
        (
            "WATCH n",
            &["MULTI\nINCR n\nEXEC\nWATCH n", "MULTI\nINCR n", "EXEC"],
            "*1\r\n:3\r\n",
            "3",
        ),
    ] {
        let outcome = end_during_a_stop(&mut cluster, opening, steps);
        assert_eq!(outcome, (reply.to_owned(), stored.to_owned()), "{opening}");
    }
}

#[test]
fn a_transaction_that_never_ends_does_not_hold_the_stop_up() {
    let mut cluster = Cluster::found("endless", &[1]);
    let [mut idle, mut busy] = [(); 2].map(|()| Client::new(cluster.port(1)));
    idle.insist("WATCH n");
    busy.insist("WATCH n");

    thread::scope(|scope| {
        scope.spawn(move || while send(&mut busy, "GET n").is_some() {});
        scope.spawn(move || assert!(idle.try_reply().is_err()));
        cluster.stop(1);
    });
    assert!(!cluster.log(1).contains("some clients did not read"));
}

/// ioredis would send an unanswered transaction to the next master, without its `WATCH`.
#[test]
fn a_transaction_that_outlasts_the_wait_gets_errors_until_the_master_has_changed() {
    let mut nodes = Sentinels::start("");
    eventually("the client sends before the connection closes", || {
        let master = nodes.master(&[1, 2, 3]);
        let mut client = Client::new(nodes.cluster.port(master));
        client.insist("WATCH n");

        nodes.cluster.signal(master, "TERM");
        let is_refused = std::iter::from_fn(|| send(&mut client, "GET n"))
            .any(|reply| reply.contains("the node stops"));
        let replies = send(&mut client, "MULTI\nINCR n\nEXEC").filter(|_| is_refused);
        assert!(nodes.cluster.ends(master));
        nodes.cluster.start(master);
        nodes.wait_until_whole();

        let mut witness = Client::new(nodes.cluster.port(others(master)[0]));
        assert_eq!(witness.insist("GET n"), "$-1\r\n");
        assert_eq!(replies?, "-TRYAGAIN nothing was changed: the node stops\r\n".repeat(3));
        Some(())
    });
}

/// A client that loops must find the node deaf at a `WATCH`, which it may send again, and never at an `EXEC`.
#[test]
fn a_stop_ends_a_loop_of_transactions_between_two_of_them() {
    let mut cluster = Cluster::found("loops", &[1]);
    // A busy machine can make a client pause for longer than the stop waits.
    eventually("each loop ends at its `WATCH`", || {
        let clients = [(); 8].map(|()| Client::new(cluster.port(1)));
        let mut witness = Client::new(cluster.port(1));
        witness.insist("SET n 0");

        let ends_at_watch = |mut client: Client| loop {
            let Some(watched) = send(&mut client, "WATCH n") else { return true };
            let steps = ["GET n", "MULTI\nINCR n\nEXEC"];
            if watched != "+OK\r\n" || steps.iter().any(|it| send(&mut client, it).is_none()) {
                return false;
            }
        };
        let ends = thread::scope(|scope| {
            let loops = clients.map(|client| scope.spawn(move || ends_at_watch(client)));
            eventually("the clients write", || {
                (words(&witness.insist("GET n")).len() > 1).then_some(())
            });
            cluster.stop(1);
            loops.map(|it| it.join().unwrap())
        });

        cluster.start(1);
        cluster.wait_until_ready(1);
        (ends == [true; 8]).then_some(())
    });
}
