//! An example of every command, with the level that it needs. `versions.rs` sends them beside a released node.

use std::io::Write;

use crate::client::{Client, request};
use crate::cluster::{Cluster, eventually};
use crate::links::Links;

/// The operations of the store, by the lowest level at which a transaction may log them. An option that
/// adds a variant needs an example of its own.
#[rustfmt::skip]
const LOGGED: &[(u64, &[&str])] = &[
    (0, &[
        "GET s", "SET s 2", "SET t 2 NX EX 1000", "SET s 2 XX GET KEEPTTL", "SET s 2 IFEQ 1 EXAT 9000000000",
        "MGET s t", "MSET s 2 t 2", "SETNX t 2", "SETEX s 1000 2", "PSETEX s 1000000 2", "GETSET s 2",
        "DELIFEQ s 1", "INCR s", "DECR s", "INCRBY s 2", "DECRBY s 2", "EXPIRE s 999", "PEXPIRE s 999000",
        "PERSIST s", "TTL s", "PTTL s", "DEL s", "UNLINK s", "EXISTS s", "TOUCH s", "DBSIZE",
    ]),
    (1, &["EXPIRE s 999 NX", "EXPIRE s 999 XX GT", "EXPIRE s 999 LT"]),
    (2, &[
        "MSETNX t 2", "GETDEL s", "GETEX s EX 999", "GETEX s PERSIST", "INCRBYFLOAT s 0.5", "APPEND s 2",
        "STRLEN s", "GETRANGE s 0 1", "SUBSTR s 0 1", "SETRANGE s 1 2", "LCS s s", "LCS s s LEN", "LCS s s IDX",
        "EXPIREAT s 9000000000", "PEXPIREAT s 9000000000000 GT", "EXPIRETIME s", "PEXPIRETIME s", "TYPE s",
        "RENAME s t", "RENAMENX s t", "COPY s t", "MOVE s 1", "KEYS *", "SCAN 0", "RANDOMKEY", "FLUSHDB",
        "FLUSHALL", "SELECT 1", "TIME", "HGET h f", "HMGET h f g", "HGETALL h", "HKEYS h", "HVALS h", "HLEN h",
        "HEXISTS h f", "HSTRLEN h f", "HSCAN h 0", "HRANDFIELD h", "HSET h g 2", "HMSET h g 2", "HSETNX h g 2",
        "HDEL h f", "HINCRBY h f 2", "HINCRBYFLOAT h f 0.5",
    ]),
    (3, &["PUBLISH news a"]),
];

/// The commands that no script can call. `DIGEST` names the script `return(1)`.
#[rustfmt::skip]
const OTHERS: &[(u64, &[&str])] = &[
    (0, &[
        "MULTI; DISCARD", "UNWATCH", "SUBSCRIBE a; UNSUBSCRIBE a", "PSUBSCRIBE a; PUNSUBSCRIBE a",
        "PUBSUB CHANNELS", "PUBSUB NUMSUB a", "PUBSUB NUMPAT", "AUTH default a", "HELLO 3", "PING", "ECHO a",
        "QUIT", "RESET", "READONLY", "READWRITE", "INFO", "ROLE", "SENTINEL GET-MASTER-ADDR-BY-NAME commands",
        "SENTINEL MASTERS", "SENTINEL MASTER commands", "SENTINEL REPLICAS commands", "SENTINEL SLAVES commands",
        "SENTINEL SENTINELS commands", "CONFIG GET save", "CLIENT ID", "CLIENT GETNAME", "CLIENT SETNAME a",
        "CLIENT SETINFO LIB-NAME a", "CLIENT NO-EVICT ON", "CLIENT NO-TOUCH ON", "COMMAND", "COMMAND COUNT",
        "COMMAND LIST", "COMMAND INFO get", "COMMAND DOCS get", "COMMAND GETKEYS GET s",
        "COMMAND GETKEYSANDFLAGS GET s", "COMMAND HELP", "SLOWLOG GET", "SLOWLOG LEN", "SLOWLOG RESET",
        "LATENCY LATEST", "LATENCY HISTOGRAM",
    ]),
    (2, &[
        "EVAL return(1) 0", "EVAL_RO return(1) 0", "SCRIPT LOAD return(1)", "EVALSHA DIGEST 0",
        "EVALSHA_RO DIGEST 0", "MULTI; INCR n; SCRIPT EXISTS DIGEST; EXEC", "SCRIPT FLUSH",
        "WATCH s; MULTI; INCR n; EXEC",
    ]),
];

const DIGEST: &str = "930269f31393d0be681588b6ab08dccee7d6bb67";

fn examples(table: &[(u64, &[&'static str])]) -> Vec<(u64, &'static str)> {
    table.iter().flat_map(|(level, all)| all.iter().map(|example| (*level, *example))).collect()
}

/// Sends each example to node 1 of the cluster `commands`, on each way into the log. Node 1 must refuse
/// exactly those above the cluster's level. The node `witness` must apply the others with the same result.
pub(crate) fn send_all(cluster: &Cluster, witness: u64) {
    let level = cluster.status(1)["level"].as_u64().expect("node 1 runs today's program");
    let send = |needed: u64, requests: &str| {
        let replies = replies(cluster, &requests.replace("DIGEST", DIGEST));
        let error = replies.lines().find(|line| line.starts_with('-'));
        let is_refused = error.is_some_and(|it| it.ends_with("needs all nodes to be upgraded"));
        let is_right = if needed > level { is_refused } else { error.is_none() };
        assert!(is_right, "{requests} needs level {needed}, and got at level {level}: {replies}");
        let [own, other] = [1, witness].map(|id| {
            let stopped = || panic!("node {id} has stopped at {requests}. Is its level too low?");
            content(cluster, id).unwrap_or_else(stopped)
        });
        assert_eq!(own, other, "the nodes differ after {requests}");
    };
    for (needed, example) in examples(LOGGED) {
        // Beside a write, a read is logged too.
        send(needed, &format!("MULTI; INCR n; {example}; EXEC"));
        send(needed.max(2), &format!("MULTI; INCR n; {example}; EVAL return(1) 0; EXEC"));
        let script = "return{redis.call('incr','n'),redis.call(unpack(ARGV))}";
        send(needed.max(2), &format!("EVAL {script} 0 {example}"));
    }
    examples(OTHERS).into_iter().for_each(|(needed, example)| send(needed, example));
}

/// The replies of node 1. The requests find the string `s`, the hash `h`, and no key `t`.
fn replies(cluster: &Cluster, requests: &str) -> String {
    let keys = "DEL s t h; SET s 1 EX 1000; HSET h f 1";
    eventually("the node has a leader throughout", || {
        let mut client = Client::new(cluster.port(1));
        let replies = [keys, requests].map(|it| pipeline(&mut client, it).expect("node 1 runs"));
        Some(replies.concat()).filter(|it| !it.contains("no majority") && !it.contains("too long"))
    })
}

fn pipeline(client: &mut Client, requests: &str) -> Option<String> {
    let bytes: Vec<u8> = requests.split("; ").flat_map(|it| request(it.split(' '))).collect();
    client.stream().write_all(&bytes).ok()?;
    requests.split("; ").map(|_| client.try_reply().ok()).collect()
}

/// What the examples may have changed. `None` if the node has stopped.
fn content(cluster: &Cluster, id: u64) -> Option<String> {
    let reads = "MGET s t n; HGETALL h";
    let read = || pipeline(&mut Client::try_new(cluster.port(id)).ok()?, reads);
    eventually("the node catches up or stops", || match read() {
        Some(replies) if replies.contains("-TRYAGAIN") => None,
        content => Some(content),
    })
}

#[test]
fn every_command_has_an_example_that_works() {
    let cluster = Cluster::found("commands", &[1]);
    let all = [examples(LOGGED), examples(OTHERS)].concat();
    let requests = all.iter().flat_map(|(_, example)| example.split("; "));
    let requests: Vec<String> = requests.map(|it| it.to_lowercase() + " ").collect();
    let list = Client::new(cluster.port(1)).call("COMMAND LIST");
    assert!(list.contains("script|load"), "{list}");
    for name in list.lines().skip(2).step_by(2) {
        let words = name.replace('|', " ") + " ";
        assert!(requests.iter().any(|it| it.starts_with(&words)), "add an example of {name}");
    }
    send_all(&cluster, 1);
}

/// A round at a follower takes at least four packets, so a pipeline with a round for each request fails.
#[test]
fn a_pipeline_of_any_command_shares_its_rounds() {
    const TIMES: usize = 100;
    let mut cluster = Cluster::plan_founding("commands", &[1, 2, 3]);
    let links = Links::between(&mut cluster);
    cluster.start_all();
    cluster.operate(1, &["transfer", "2"]);
    let all = [examples(LOGGED), examples(OTHERS)].concat();
    let single = all.iter().flat_map(|(_, example)| example.split("; "));
    let single = single.filter(|it| !["QUIT", "MULTI", "COMMAND"].contains(it));
    let mixed = [
        "GET s; INFO",
        "GET s; WATCH s; UNWATCH",
        "SUBSCRIBE a; UNSUBSCRIBE a; GET s",
        "MULTI; GET s; EXEC; ROLE",
    ];
    let mut wasteful = Vec::new();
    for example in single.chain(mixed) {
        let requests = vec![example.replace("DIGEST", DIGEST); TIMES].join("; ");
        // An election or a stall of the machine adds packets, but not three times in a row.
        let shares = (0..3).any(|_| {
            let mut client = Client::new(cluster.port(1));
            let before = links.packets();
            pipeline(&mut client, &requests).expect("node 1 runs");
            links.packets() - before < 2 * TIMES as u64
        });
        wasteful.extend((!shares).then_some(example));
    }
    assert_eq!(wasteful, [""; 0]);
}
