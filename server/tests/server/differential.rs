//! Sends the same random commands, pipelines and transactions to a cluster and to a real Valkey or Redis.
//! `QUORATE_SEED` and `QUORATE_ROUNDS` choose other and more of them.

use std::process::{Command, Stdio};
use std::time::{SystemTime, UNIX_EPOCH};

use quorate_test_support::random::Random;

use crate::client::{Client, request};
use crate::cluster::{Cluster, Process, eventually, free_port, has, is_installed, skipped};

const KEYS: [&str; 4] = ["a", "b", "c", "a b"];
#[rustfmt::skip]
const VALUES: [&str; 18] = [
    "0", "1", "1", "7", "-5", "01", "+1", "-0", " 1", "1 ", "1.0", "", "text", "a\r\n\"b'",
    "9223372036854775807", "-9223372036854775808", "9223372036854775808", "9223372036854775800",
];

/// The patterns of [`Script::command`] for any reference.
#[rustfmt::skip]
const COMMON: &[&str] = &[
    "GET k", "GET k", "MGET k k k", "EXISTS k k", "SET k v", "SET k v o", "SET k v o", "set k v o o",
    "SET k v o o o", "SETNX k v", "GETSET k v", "SETEX k s v", "PSETEX k m v", "MSET k v k v", "DEL k k",
    "UNLINK k", "INCR k", "incr k", "DECR k", "INCRBY k v", "DECRBY k v", "EXPIRE k s", "EXPIRE k s c",
    "PEXPIRE k m c", "expire k s c c", "PERSIST k", "TTL k", "PTTL k", "DBSIZE", "PING", "PING v",
    "ECHO v", "SELECT 0", "SELECT d", "NOSUCH k", "CLIENT SETNAME k", "CLIENT GETNAME", "CLIENT NOSUCH",
    "AUTH v", "AUTH default v", "HELLO 7", "HELLO 3 k", "EXEC", "DISCARD", "SETEX k 9223372036854775 v",
    "EXPIRE k 9223372036854775807", "MSETNX k v k v", "GETDEL k", "GETEX k", "GETEX k PERSIST", "APPEND k v",
    "STRLEN k", "GETRANGE k n n", "SUBSTR k n n", "SETRANGE k n v", "LCS k k", "LCS k k LEN",
    "LCS k k IDX MINMATCHLEN 2 WITHMATCHLEN", "INCRBYFLOAT float f", "EXPIREAT k S", "PEXPIREAT k M c",
    "EXPIRETIME k", "PEXPIRETIME k", "TOUCH k k", "TYPE k", "RENAME k k", "RENAMENX k k", "COPY k k",
    "COPY k k DB d REPLACE", "MOVE k d", "KEYS p", "SCAN 0 MATCH p COUNT 1000", "SCAN x", "FLUSHDB", "FLUSHALL ASYNC",
    "HSET k k v", "HSET k k v k v", "HMSET k k v", "HSETNX k k v", "HGET k k", "HMGET k k k", "HGETALL k", "HKEYS k",
    "HVALS k", "HLEN k", "HEXISTS k k", "HSTRLEN k k", "HDEL k k k", "HINCRBY k k v", "HINCRBYFLOAT floats k f",
    "HSCAN k 0 MATCH p", "HRANDFIELD k 0", "HRANDFIELD none", "UNWATCH", "EVAL e 2 k k v", "EVAL e 2 k k v",
    "EVAL e 2 k k v", "EVAL e 2 k k v", "EVAL_RO e 2 k k v", "EVAL e n", "SCRIPT LOAD return(1)",
    "EVALSHA h 0", "EVALSHA_RO h 0", "SCRIPT EXISTS h k", "SCRIPT FLUSH",
    "PUBLISH k v", "PUBLISH k v", "PUBSUB NUMPAT", "PUBSUB NUMSUB k k", "PUBSUB CHANNELS p",
];
/// In these, Valkey 9 differs from Redis 7.
const VALKEY: &[&str] = &[
    "DELIFEQ k v",
    "SET k v IFEQ v",
    "SET k v o IFEQ v",
    "SET k v EXAT 1 o",
    "MULTI",
    "WATCH k",
    "GETEX k o",
    "GETEX k o o",
    "SCAN 0 COUNT 1000 MATCH c TYPE hash",
    "HSCAN k 0 NOVALUES",
];
/// The commands of [`Script::subscriber`]. Valkey leaves several channels in an order of its own.
#[rustfmt::skip]
const SUBSCRIBING: &[&str] = &[
    "SUBSCRIBE k", "SUBSCRIBE k k", "UNSUBSCRIBE k", "UNSUBSCRIBE k k", "PSUBSCRIBE a*", "PSUBSCRIBE [b-c]",
    "PUNSUBSCRIBE a*", "PUNSUBSCRIBE [b-c] k", "PING", "PING v", "GET k", "SUBSCRIBE", "NOSUCH",
];
/// Their replies describe the server or the connection, or are random. Other tests cover them.
const UNCOMPARED: &str = "info role sentinel config command client quit reset readonly readwrite time randomkey slowlog latency";
/// Each matches at most one key, because the order of keys differs.
const PATTERNS: [&str; 7] = ["a", "a?b", "*c", "[^a-b]", "\\a", "a*b", "[b-b"];
#[rustfmt::skip]
const SCRIPTS: [&str; 21] = [
    "return redis.call('get', KEYS[1])",
    "return {redis.call('set', KEYS[1], ARGV[1]), redis.call('mget', KEYS[1], KEYS[2]), redis.pcall('incr', KEYS[2])}",
    "redis.call('del', KEYS[2]) redis.call('hset', KEYS[2], 'n', 0.5, 'm', 1e15) return redis.call('hgetall', KEYS[1])",
    "redis.call('set', KEYS[1], 1) return redis.call('incrby', KEYS[2], ARGV[1])",
    "return {pcall(redis.call, 'hlen', KEYS[1])}",
    "redis.call('select', 1) return redis.call('append', KEYS[1], #KEYS + #ARGV)",
    "return {1.9, -1.9, true, false, 'x', {ok = 'fine'}, {err = 'MY error'}, {}, nil, 7}",
    "return {redis.status_reply('a'), redis.error_reply('MY b'), redis.sha1hex(ARGV[1])}",
    "redis.setresp(3) return {redis.call('get', KEYS[1]) == nil, {double = 1.5}, {map = {a = 1}}, {set = {b = true}}}",
    "redis.setresp(3) return (redis.call('hgetall', KEYS[1]).map.a)",
    "return cjson.encode({ARGV[1], 0.1, 1e20, {}, {a = '/\\0'}, cjson.null, [8] = true})",
    "return cjson.decode(cjson.encode({ARGV[1], {2, '\\200'}}))",
    "return cjson.decode(' {\"a\": [1e2, \"\\\\u00e9\\\\ud83d\\\\ude00\\\\n\", null, true]} ').a",
    "return {pcall(cjson.decode, '[1,') == false, pcall(cjson.encode, {[20] = 1}) == false}",
    "return {string.format('%5.1f', 2.25), table.concat({ARGV[1]:find('%d+')}, '-'), math.floor(7 / 2)}",
    "return {redis.call('publish', KEYS[1], ARGV[1]), redis.pcall('subscribe', 'a').err ~= nil}",
    "error('failed')",
    "x = 1",
    "return (",
    "return redis.call('nosuch')",
    "#!lua flags=no-writes\nreturn redis.call('del', KEYS[1])",
];

/// Chooses commands.
struct Script {
    random: Random,
    /// Valkey 9 has all commands and errors that the server has. Of others, only the codes of errors count.
    is_valkey: bool,
    durations: u64,
}

impl Script {
    fn below(&mut self, count: usize) -> usize {
        self.random.below(count)
    }

    fn pick<'a>(&mut self, all: &[&'a str]) -> &'a str {
        all[self.below(all.len())]
    }

    /// A time that is wrong, over, or so far from all others that the delay between two servers is nothing.
    fn time(&mut self, factor: u64, from: u64) -> String {
        if self.below(4) == 0 {
            return self
                .pick(&["0", "-1", "x", "", "010", "1.5", "-9223372036854775807"])
                .to_owned();
        }
        self.durations += 1;
        ((from + (self.durations * 37 % 997 + 1) * 1_000_000) * factor).to_string()
    }

    /// A command. In its pattern, `k` is a key, `v` a value, `s` and `m` are seconds and milliseconds, and `S`
    /// and `M` such moments. `o` are options of `SET`, and `c` options of `EXPIRE`. `d` is a database, `n` a small
    /// number, `f` a fraction, `p` a pattern, `e` a script and `h` a digest.
    fn command(&mut self) -> Vec<String> {
        let patterns = if self.is_valkey && self.below(10) == 0 { VALKEY } else { COMMON };
        let pattern = self.pick(patterns);
        let mut words = self.words(pattern);
        match self.below(30) {
            // Valkey looks at the keys of these commands before their options. One field alone is random,
            // and so is the order of all channels.
            _ if ["LCS", "HSCAN", "HRANDFIELD", "PUBSUB C"]
                .iter()
                .any(|name| pattern.starts_with(name)) => {}
            // `HELLO` alone describes the server.
            0 if words.len() > 1 && !pattern.starts_with("HELLO") => drop(words.pop()),
            1 if !pattern.starts_with("AUTH") => words.push("x".to_owned()),
            _ => {}
        }
        words
    }

    fn words(&mut self, pattern: &str) -> Vec<String> {
        let now = SystemTime::now().duration_since(UNIX_EPOCH).expect("it is after 1970").as_secs();
        let options =
            ["NX", "XX", "xx", "GET", "KEEPTTL", "EX s", "px m", "EXAT S", "PXAT M", "OTHER"];
        let word = |word| match word {
            "k" => vec![self.pick(&KEYS).to_owned()],
            "v" => vec![self.pick(&VALUES).to_owned()],
            "s" => vec![self.time(1, 0)],
            "m" => vec![self.time(1_000, 0)],
            "S" => vec![self.time(1, now)],
            "M" => vec![self.time(1_000, now)],
            "c" => vec![self.pick(&["NX", "XX", "GT", "LT", "lt", "OTHER"]).to_owned()],
            "d" => vec![self.pick(&["0", "1", "15", "16", "x"]).to_owned()],
            "n" => vec![self.pick(&["0", "1", "2", "30", "-1", "-3", "-30", "x"]).to_owned()],
            "f" => vec![self.pick(&["0.5", "-1.25", "3", "1e2", "x", "inf", ""]).to_owned()],
            "p" => vec![self.pick(&PATTERNS).to_owned()],
            "e" => vec![self.pick(&SCRIPTS).to_owned()],
            "h" => vec!["930269f31393d0be681588b6ab08dccee7d6bb67".to_owned()],
            "o" => {
                let option = self.pick(&options);
                self.words(option)
            }
            word => vec![word.to_owned()],
        };
        pattern.split(' ').flat_map(word).collect()
    }

    /// Requests to be sent at once: one command, a pipeline or a transaction. Some are typed inline.
    fn batch(&mut self) -> Vec<Vec<u8>> {
        let count = if self.below(3) == 0 { 1 } else { 1 + self.below(8) };
        let mut commands: Vec<Vec<String>> = (0..count).map(|_| self.command()).collect();
        if self.below(3) == 0 {
            commands.insert(0, vec!["MULTI".to_owned()]);
        }
        if commands.iter().any(|words| words[0] == "MULTI") {
            commands.push(vec![self.pick(&["EXEC", "EXEC", "EXEC", "EXEC", "DISCARD"]).to_owned()]);
        }
        if self.below(4) == 0 {
            commands.insert(0, self.words("WATCH k k"));
        }
        let inline = |words: &[String]| {
            words.iter().map(|word| format!("{word:?} ")).collect::<String>() + "\r\n"
        };
        commands
            .iter()
            .map(|words| if self.below(5) == 0 { inline(words).into() } else { request(words) })
            .collect()
    }

    fn is_same(&self, ours: &str, theirs: &str) -> bool {
        let time = |line: &str| {
            line.strip_prefix(':')?.parse::<u64>().ok().filter(|it| (100_000..1 << 42).contains(it))
        };
        let is_same = |(ours, theirs): (&str, &str)| match (time(ours), time(theirs)) {
            (Some(ours), Some(theirs)) => ours.abs_diff(theirs) < 200_000,
            _ if !self.is_valkey && ours.starts_with('-') => {
                ours.split(' ').next() == theirs.split(' ').next()
            }
            // A script's number of 2^63 overflows in Valkey.
            _ if (ours, theirs) == (":9223372036854775807", ":-9223372036854775808") => true,
            // Libraries compare this error with the text of Redis 7.2, which Valkey has shortened.
            _ if ours.strip_suffix(" Please use EVAL.") == Some(theirs) => true,
            // After a tail call, only Valkey knows the line of an error.
            _ => ours == theirs || theirs.split(" script: on @").next() == Some(ours),
        };
        ours.lines().count() == theirs.lines().count()
            && ours.lines().zip(theirs.lines()).all(is_same)
    }

    /// Sends a command of a subscriber to both servers, and compares all that they have sent since.
    fn subscriber(&mut self, ours: &mut Client, theirs: &mut Client) {
        let pattern = self.pick(SUBSCRIBING);
        let words = self.words(pattern);
        let [ours, theirs] = [ours, theirs].map(|client| {
            client.send([request(&words), request(["UNSUBSCRIBE", "end"])].concat());
            until_end(client)
        });
        assert!(self.is_same(&ours, &theirs), "{ours:?} is not {theirs:?}, after {words:?}");
    }

    /// Sends the requests to both servers. Returns false if the cluster had no leader for some of them.
    fn compare(&self, requests: &[Vec<u8>], ours: &mut Client, theirs: &mut Client) -> bool {
        let [ours, theirs] = [ours, theirs].map(|client| {
            client.send(requests.concat());
            requests.iter().map(|_| client.reply()).collect::<Vec<_>>()
        });
        if ours.iter().any(|reply| reply.contains("reaches no majority")) {
            return false;
        }
        let sent = String::from_utf8_lossy(&requests.concat()).replace("\r\n", " ");
        for (ours, theirs) in ours.iter().zip(&theirs) {
            assert!(self.is_same(ours, theirs), "{ours:?} is not {theirs:?}, for one of: {sent}");
        }
        true
    }
}

/// All replies and messages, up to one that names the channel `end`.
fn until_end(client: &mut Client) -> String {
    let mut all = String::new();
    while !all.contains("\r\nend\r\n") {
        all += &client.reply();
    }
    all
}

/// Compares the keyspace notifications since the last call.
fn compare_events(ours: [&mut Client; 2], theirs: [&mut Client; 2], requests: &[Vec<u8>]) {
    let [ours, theirs] = [ours, theirs].map(|[publisher, listener]| {
        publisher.call("PUBLISH __key end");
        let all = until_end(listener);
        all.lines().filter(|it| !it.starts_with(['*', '$'])).collect::<Vec<_>>().join(" ")
    });
    let sent = String::from_utf8_lossy(&requests.concat()).replace("\r\n", " ");
    let [ours, theirs] = [ours, theirs].map(|it| it.replace("pmessage __key* ", "\n"));
    assert!(ours == theirs, "{ours}\nis not{theirs}\nafter {sent}");
}

#[test]
fn a_cluster_answers_as_valkey_does_also_after_a_restart() {
    let program = if is_installed("valkey-server") { "valkey-server" } else { "redis-server" };
    if !has(program, "valkey-server or redis-server") {
        return;
    }
    let (mut cluster, port) = (Cluster::plan_founding("differential", &[1, 2, 3]), free_port());
    let events = ["--notify-keyspace-events", "KEAn"];
    (1..=3).for_each(|id| cluster.add_arguments(id, &events));
    cluster.start_all();
    cluster.wait_for_level(1);
    let mut reference = Command::new(program);
    reference.args(["--bind", "127.0.0.1", "--port", &port.to_string(), "--save", ""]).args(events);
    let reference = reference.current_dir(cluster.folder.path()).stdout(Stdio::null()).spawn();
    let _reference = Process(reference.expect("the program runs"));
    let connect = || eventually("the reference listens", || Client::try_new(port).ok());
    let is_valkey = connect().call("INFO server").contains("valkey_version:9");
    if !is_valkey {
        skipped("the newer commands and the texts of errors are not compared. Install Valkey 9");
    }

    let number =
        |name, usual| std::env::var(name).map_or(usual, |it| it.parse().expect("it is a number"));
    let (rounds, mut compared) = (number("QUORATE_ROUNDS", 30), 0);
    let mut script = Script { random: Random(number("QUORATE_SEED", 1)), is_valkey, durations: 0 };
    let looks = ["GET", "HGETALL", "TTL"];
    let state: Vec<_> =
        KEYS.iter().flat_map(|key| looks.map(|look| request([look, key]))).collect();
    let listed = Client::new(cluster.port(1)).call("COMMAND LIST");
    for name in listed.lines().skip(2).step_by(2) {
        let is_sent = |pattern: &&str| {
            format!("{pattern} ").to_lowercase().starts_with(&(name.replace('|', " ") + " "))
        };
        let is_exempt = UNCOMPARED.split(' ').any(|it| name.split('|').next() == Some(it));
        assert!(
            is_exempt || [COMMON, VALKEY, SUBSCRIBING].concat().iter().any(is_sent),
            "no pattern has {name}"
        );
    }
    for round in 0..rounds {
        let ours = [(); 4].map(|()| Client::new(cluster.port(round % 3 + 1)));
        let [mut ours, mut theirs] = [ours, [(); 4].map(|()| connect())];
        for [client, subscriber, _, listener] in [&mut ours, &mut theirs] {
            client.call(if round % 2 == 0 { "HELLO 2" } else { "HELLO 3" });
            subscriber.call(if round % 4 < 2 { "HELLO 2" } else { "HELLO 3" });
            client.insist("FLUSHALL");
            client.insist("SCRIPT FLUSH");
            listener.insist("PSUBSCRIBE __key*");
        }
        let is_whole = (0..20).all(|_| {
            let (batch, [client, subscriber, publisher, listener]) = (script.batch(), &mut ours);
            let [their_client, their_subscriber, their_publisher, their_listener] = &mut theirs;
            compared += batch.len();
            if !script.compare(&batch, client, their_client) {
                return false;
            }
            script.subscriber(subscriber, their_subscriber);
            if is_valkey {
                compare_events([publisher, listener], [their_publisher, their_listener], &batch);
            }
            true
        });
        for [_, subscriber, _, listener] in [&mut ours, &mut theirs] {
            for client in [subscriber, listener] {
                client.send(request(["RESET"]));
                while client.try_reply().is_ok_and(|reply| reply != "+RESET\r\n") {}
            }
        }
        if round % 30 == 29 {
            // Node 1 starts from a snapshot, and the others from their logs.
            cluster.operate(1, &["snapshot"]);
            (1..=3).for_each(|id| cluster.kill(id));
            cluster.start_all();
        }
        for id in (1..=3).filter(|_| is_whole) {
            script.compare(&state, &mut Client::new(cluster.port(id)), &mut connect());
        }
    }
    println!("{compared} replies were those of {program}");
}
