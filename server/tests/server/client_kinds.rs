//! Checks for kinds of clients: a shared and busy connection, and two kinds of client on one machine.
//! `versions.rs` runs them in a rolling upgrade too.

use std::io::Write;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::thread;
use std::time::Duration;

use crate::client::Client;
use crate::cluster::eventually;
use crate::sentinel_port::{Sentinels, others, words};
use crate::sentinel_roles::{await_roles, let_a_replica_lead, roles};

/// What the tasks that share a connection send. Each adds one to `KEY`, and has no other number in its replies.
const SHARED_WRITES: [&str; 4] = [
    "INCR KEY\r\n",
    "GET missing\r\nINCR KEY\r\nPING\r\n",
    "MULTI\r\nINCR KEY\r\nEXEC\r\n",
    "EVAL return(redis.call([[incr]],[[KEY]])) 0\r\n",
];
/// Only for the first ones does a pile show what the stop does. A transaction or a script can take a second on a
/// busy machine, and the node reads on meanwhile.
const QUICK_WRITES: usize = 2;
/// The pause between two writes on a shared connection.
const SHORT_PAUSE: Duration = Duration::from_millis(5);
/// A stop holds the replies back while it reads. If it waits for a long pause, about 200 writes pile up.
const MOST_PILED_UP: usize = 100;

/// Questions after which the plain clients of a machine must still find a master at each node.
const AT_THE_PORT_FOR_SENTINEL: [&str; 9] = [
    "SENTINEL GET-MASTER-ADDR-BY-NAME shop",
    "SENTINEL GET-PRIMARY-ADDR-BY-NAME shop",
    "SENTINEL MASTERS",
    "SENTINEL SENTINELS shop",
    "SENTINEL CKQUORUM shop",
    "SENTINEL MYID",
    "SENTINEL NOSUCH",
    "SENTINEL REPLICAS",
    "SENTINEL SLAVES other",
];
const AT_THE_PORT_FOR_DATA: [&str; 3] =
    ["SENTINEL GET-MASTER-ADDR-BY-NAME shop", "SENTINEL MASTERS", "SENTINEL REPLICAS shop"];

/// What has become of the writes on a shared connection.
#[derive(Default)]
struct SharedTally {
    sent: AtomicUsize,
    applied: AtomicUsize,
    unknown: AtomicUsize,
    replies: AtomicUsize,
}

impl SharedTally {
    /// Sends the write again and again without waiting for replies, until the node ends the connection.
    fn write(&self, mut client: Client, write: &str) {
        let mut stream = client.stream().try_clone().unwrap();
        thread::scope(|scope| {
            scope.spawn(move || {
                while stream.write_all(write.as_bytes()).is_ok() {
                    self.sent.fetch_add(1, Relaxed);
                    thread::sleep(SHORT_PAUSE);
                }
            });

            while let Ok(reply) = client.try_reply() {
                self.applied
                    .fetch_add(reply.lines().filter(|it| it.starts_with(':')).count(), Relaxed);
                self.unknown.fetch_add(usize::from(reply.starts_with("-UNKNOWN")), Relaxed);
                self.replies.fetch_add(1, Relaxed);
            }
            // Ends the sender. The node may have reset the connection already.
            let _ = client.stream().shutdown(std::net::Shutdown::Both);
        });
    }
}

/// Restarts a node that does not lead, under shared connections.
/// Returns how many writes the node has still taken from each after the signal.
fn restart_under_shared_connections(nodes: &mut Sentinels, id: u64) -> [usize; 4] {
    let [leader, _] = others(id);
    nodes.cluster.operate(leader, &["transfer", &leader.to_string()]);
    let mut witness = Client::new(nodes.cluster.port(leader));
    witness.insist("MSET shared-0 0 shared-1 0 shared-2 0 shared-3 0");

    let tallies: [SharedTally; 4] = Default::default();
    let sent_before = thread::scope(|scope| {
        for (number, (tally, write)) in tallies.iter().zip(SHARED_WRITES).enumerate() {
            let mut client = Client::new(nodes.cluster.port(id));
            client.call(["HELLO 2", "HELLO 3"][number % 2]);
            let write = write.replace("KEY", &format!("shared-{number}"));
            scope.spawn(move || tally.write(client, &write));
        }
        for tally in &tallies {
            eventually("the client writes", || (tally.applied.load(Relaxed) > 10).then_some(()));
        }

        nodes.cluster.signal(id, "TERM");
        let sent_before = tallies.each_ref().map(|tally| tally.sent.load(Relaxed));
        assert!(nodes.cluster.ends(id));
        sent_before
    });

    // A library sends each unanswered write again, so none of those may have run.
    for (number, tally) in tallies.iter().enumerate() {
        let stored = words(&witness.insist(&format!("GET shared-{number}"))).parse().unwrap();
        let applied = tally.applied.load(Relaxed);
        let possible = applied..=applied + tally.unknown.load(Relaxed);
        assert!(possible.contains(&stored), "{stored} writes have run, not {possible:?}");
    }

    nodes.cluster.start(id);
    nodes.wait_until_whole();
    std::array::from_fn(|at| {
        let answered = tallies[at].replies.load(Relaxed) / SHARED_WRITES[at].lines().count();
        answered.saturating_sub(sent_before[at])
    })
}

/// A busy machine lets writes pile up too, so each connection has several attempts.
pub(crate) fn check_shared_connections(nodes: &mut Sentinels, node: impl Fn(&Sentinels) -> u64) {
    let mut fewest = [usize::MAX; QUICK_WRITES];
    for _ in 0..10 {
        let id = node(nodes);
        let piled_up = restart_under_shared_connections(nodes, id);
        println!("at the stop of node {id}, so many writes have piled up: {piled_up:?}");

        fewest = std::array::from_fn(|at| fewest[at].min(piled_up[at]));
        if fewest.iter().all(|it| *it < MOST_PILED_UP) {
            return;
        }
    }
    panic!("each stop has let writes pile up: {fewest:?}");
}

/// Asks the node each question from a machine of its own, from `first` on. Returns the machines with their questions.
pub(crate) fn ask_all_but_the_replicas(
    nodes: &Sentinels,
    id: u64,
    first: u8,
) -> Vec<(u8, &'static str)> {
    let for_sentinel = AT_THE_PORT_FOR_SENTINEL.map(|it| (nodes.ports[id as usize - 1], it));
    let for_data = AT_THE_PORT_FOR_DATA.map(|it| (nodes.cluster.port(id), it));

    let mut asked = Vec::new();
    for (machine, (port, question)) in (first..).zip(for_sentinel.into_iter().chain(for_data)) {
        Client::from_machine(machine, port).call(question);
        asked.push((machine, question));
    }
    asked
}

/// A plain client, such as valkey-glide, refuses a node that is a replica in `INFO` or `HELLO`.
/// Call [`check_reader`] first: a node that knows a later machine knows these too.
pub(crate) fn check_plain_clients(nodes: &Sentinels, id: u64, asked: &[(u8, &str)]) {
    for (machine, question) in asked {
        eventually(&format!("node {id} is a master after {question}"), || {
            roles(nodes, *machine, id).ends_with(" master master").then_some(())
        });
    }
}

/// Asks node `asked` for the replicas. Then each of the nodes `ids` must have the role that the list gives it.
pub(crate) fn check_reader(nodes: &Sentinels, machine: u8, asked: u64, ids: &[u64]) {
    let question = ["SENTINEL REPLICAS shop", "sentinel slaves shop"][usize::from(machine % 2)];
    Client::from_machine(machine, nodes.ports[asked as usize - 1]).call(question);

    let master = nodes.master(&[1, 2, 3]);
    for id in ids {
        let expected = if *id == master { "master master master" } else { "slave slave replica" };
        await_roles(nodes, machine, *id, expected);
    }
}

#[test]
fn a_stop_of_the_master_lets_no_writes_pile_up_on_a_shared_connection() {
    check_shared_connections(&mut Sentinels::start(""), |nodes| nodes.master(&[1, 2, 3]));
}

#[test]
fn a_stop_of_a_replica_lets_no_writes_pile_up_on_a_shared_connection() {
    check_shared_connections(&mut Sentinels::start(""), |nodes| {
        others(nodes.master(&[1, 2, 3]))[0]
    });
}

#[test]
fn only_a_question_for_the_replicas_changes_what_plain_clients_see() {
    let nodes = Sentinels::start("");
    let [_, leader, _] = let_a_replica_lead(&nodes);

    let asked = ask_all_but_the_replicas(&nodes, leader, 10);
    check_reader(&nodes, 9, leader, &[1, 2, 3]);
    for id in 1..=3 {
        check_plain_clients(&nodes, id, &asked);
    }
    check_reader(&nodes, 10, leader, &[1, 2, 3]);
    check_reader(&nodes, 11, leader, &[1, 2, 3]);
}
