//! A pipeline shares its log entries, however large the keys are of which it touches a part.

use crate::client::{Client, request};
use crate::cluster::Cluster;

const PAIRS: usize = 200;

/// Sends the requests so many times at once. Returns the last replies, and the number of new log entries.
fn repeat(cluster: &Cluster, client: &mut Client, requests: &str, times: usize) -> (String, usize) {
    let entries = || cluster.status(1)["last"].as_u64().expect("it is a number") as usize;
    let before = entries();
    client.send((requests.replace("; ", "\r\n") + "\r\n").repeat(times));
    let mut replies = String::new();
    for _ in 0..times {
        replies = requests.split("; ").map(|_| client.reply()).collect();
    }
    (replies.replace("\r\n", " "), entries() - before)
}

#[test]
fn a_command_costs_what_it_touches() {
    let cluster = Cluster::found("touched", &[1]);
    let client = &mut Client::new(cluster.port(1));
    client.insist("SETRANGE long 2000000 x");
    let fields = (0..20_000).map(|number| (number / 2).to_string());
    client.send(request(["HSET", "h"].map(String::from).into_iter().chain(fields)));
    assert_eq!(client.reply(), ":10000\r\n");
    let commands = "HGET h 7, HMGET h 1 2 3, HSCAN h 0, HRANDFIELD h, HRANDFIELD h -3 WITHVALUES, HLEN h, \
        HINCRBY h 1 1, HDEL h 2, GETRANGE long 5 9, GETRANGE long -3 -1, STRLEN long, SETRANGE s 5000 x, \
        SCAN 0, KEYS *, RANDOMKEY, LCS a b, COPY h g REPLACE, PING, ECHO a, SELECT 0, CLIENT ID, UNWATCH";
    for command in commands.split(", ") {
        let (replies, entries) =
            repeat(&cluster, client, &format!("HSET h 7 new; {command}"), PAIRS);
        assert!(replies.starts_with(":0 ") && !replies.contains("-ERR"), "{command}: {replies}");
        assert!(entries <= PAIRS / 8, "{command} takes {entries} entries");
    }
    client.send(request(["HSET", "h", "long", &"x".repeat(1_100_000)]));
    client.reply();
    for command in ["HGET h long", "HSCAN h 0", "GETRANGE long 0 -1", "GETRANGE long 0 1500000"] {
        let (_, entries) = repeat(&cluster, client, &format!("INCR n; {command}"), 4);
        assert!(entries >= 4, "the long replies of {command} share {entries} entries");
    }
    assert!(repeat(&cluster, client, "INCR n; HGET h 7", PAIRS).1 <= PAIRS / 8);
}

#[test]
fn local_commands_keep_their_places_among_the_operations() {
    let cluster = Cluster::found("local", &[1]);
    let client = &mut Client::new(cluster.port(1));
    client.insist("SETRANGE long 700000 x");
    let writes = "SELECT 0; INCR n; PING; SELECT 1; INCRBY n 2; SET n 1 WRONG; ECHO a; MGET n long";
    let (replies, _) = repeat(&cluster, client, writes, 3);
    assert_eq!(replies, "+OK :3 +PONG +OK :6 -ERR syntax error $1 a *2 $1 6 $-1 ");
    let reads = "GET n; SELECT 0; GET long; PING; GET long; GET n; SELECT 1";
    let replies = repeat(&cluster, client, reads, 2).0.replace('\0', "");
    assert_eq!(replies, "$1 6 +OK $700001 x +PONG $700001 x $1 3 +OK ");
    assert_eq!(client.call("GET n"), "$1\r\n6\r\n");
}
