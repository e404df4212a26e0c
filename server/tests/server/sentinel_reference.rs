//! Compares the port for Sentinel with Valkey's Sentinel, which watches a master and two replicas.
//!
//! Both sides get the same questions: at a Sentinel, and at each node that it lists. The replies must have the same
//! fields, order, types and values, apart from [`DIFFERENCES`]. A port or a run's id counts as its node's role.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::time::{Duration, Instant};

use crate::client::Client;
use crate::cluster::eventually;
use crate::sentinel_port::{Sentinels, others, words};
use crate::valkey::{self, Valkey};

/// How long both sides may take to settle.
const PATIENCE: Duration = Duration::from_secs(90);

/// What only one side has, or has with another value. `docs/reference/sentinel.md` gives each reason.
#[rustfmt::skip]
const DIFFERENCES: &[&str] = &[
    "slave_read_only", "master_replid", "master_replid2", "second_repl_offset", "repl_backlog_active",
    "repl_backlog_size", "repl_backlog_first_byte_offset", "repl_backlog_histlen", "replicas_waiting_psync",
    "replicas_repl_buffer_size", "replicas_repl_buffer_peak",
    // This field differs only for a dead node.
    "master-link-status",
    "node", "raft_role", "raft_leader", "raft_term", "raft_last_entry", "raft_committed", "raft_applied",
];

/// Times, counters and offsets. Each side must have a number there.
#[rustfmt::skip]
const NUMBERS: &[&str] = &[
    "link-pending-commands", "last-ping-sent", "last-ok-ping-reply", "last-ping-reply", "s-down-time", "info-refresh",
    "role-reported-time", "config-epoch", "master-link-down-time", "slave-repl-offset", "last-hello-message",
    "voted-leader-epoch", "down-after-milliseconds", "master_last_io_seconds_ago", "slave_read_repl_offset",
    "slave_repl_offset", "master_repl_offset", "master_link_down_since_seconds",
];

#[rustfmt::skip]
const QUESTIONS: &[&str] = &[
    "SENTINEL MASTERS", "SENTINEL PRIMARIES", "SENTINEL MASTER shop", "SENTINEL PRIMARY shop", "SENTINEL REPLICAS shop",
    "SENTINEL SLAVES shop", "SENTINEL SENTINELS shop", "SENTINEL GET-MASTER-ADDR-BY-NAME shop",
    "SENTINEL GET-PRIMARY-ADDR-BY-NAME shop", "SENTINEL GET-MASTER-ADDR-BY-NAME other", "SENTINEL CKQUORUM shop",
    "SENTINEL MYID", "SENTINEL", "SENTINEL MASTER", "SENTINEL NOSUCH", "INFO sentinel", "ROLE", "PING",
];

/// A reply with the first byte of its type.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
enum Reply {
    Text(char, String),
    List(char, Vec<Reply>),
}

fn parse(bytes: &mut &str) -> Reply {
    let (line, rest) = bytes.split_once("\r\n").unwrap();
    let kind = line.chars().next().unwrap();
    *bytes = rest;
    match (kind, line[1..].parse::<usize>()) {
        ('$' | '=', Ok(length)) => {
            *bytes = &rest[length + 2..];
            Reply::Text(kind, rest[..length].to_owned())
        }
        ('*', Ok(count)) => Reply::List(kind, (0..count).map(|_| parse(bytes)).collect()),
        ('%', Ok(count)) => Reply::List(kind, (0..2 * count).map(|_| parse(bytes)).collect()),
        _ => Reply::Text(kind, line[1..].to_owned()),
    }
}

/// One side, as a client of one Sentinel sees it.
struct Observer {
    sentinel: u16,
    /// The ports for data of the nodes that a client can ask.
    running: Vec<u16>,
    /// What stands for each port and run's id.
    roles: BTreeMap<String, String>,
    /// The parts of [`DIFFERENCES`] that were left out.
    left_out: BTreeMap<String, String>,
}

impl Observer {
    fn new(sentinel: u16, running: Vec<u16>) -> Observer {
        let mut roles = BTreeMap::new();
        let mut client = Client::new(sentinel);
        roles.insert(words(&client.call("SENTINEL MYID")), "<run>".to_owned());
        for list in ["MASTER", "REPLICAS", "SENTINELS"] {
            let reply = words(&client.call(&format!("SENTINEL {list} shop")));
            let words: Vec<&str> = reply.split(' ').collect();
            for fields in words.windows(6) {
                if let ["port", port, "runid", run, "flags", flags] = fields {
                    roles.insert((*port).to_owned(), format!("<{flags}>"));
                    roles.insert((*run).to_owned(), "<run>".to_owned());
                }
            }
        }
        Observer { sentinel, running, roles, left_out: BTreeMap::new() }
    }

    /// All questions with their replies, in both versions of the protocol. Fails if a node closes the connection,
    /// as Valkey does when a Sentinel gives it another role.
    fn observe(&mut self) -> io::Result<Vec<(String, Reply)>> {
        let mut seen = Vec::new();
        for hello in ["HELLO 2", "HELLO 3"] {
            let mut client = Client::new(self.sentinel);
            let greeting = self.greeting(&client.try_call(hello)?);
            seen.push((hello.to_owned(), greeting));
            for question in QUESTIONS {
                let reply = self.normal(parse(&mut &*client.try_call(question)?));
                seen.push((format!("{hello}, {question}"), reply));
            }
            let master = client.try_call("SENTINEL MASTER shop")?;
            let listed = words(&(master + &client.try_call("SENTINEL REPLICAS shop")?));
            for port in self.running.clone() {
                seen.extend(self.ask_node(port, hello, &listed)?);
            }
        }
        seen.sort();
        Ok(seen)
    }

    fn ask_node(
        &mut self,
        port: u16,
        hello: &str,
        listed: &str,
    ) -> io::Result<Vec<(String, Reply)>> {
        let mut client = Client::new(port);
        let role = self.roles.get(&port.to_string()).cloned().unwrap_or_default();
        let greeting = self.greeting(&client.try_call(hello)?);
        let info = client.try_call("INFO server")?;
        let run = info.lines().find_map(|it| it.strip_prefix("run_id:")).unwrap_or("none");
        let is_listed = listed.contains(&format!("port {port} runid {run} "));
        let mut replies =
            vec![("HELLO", greeting), ("run_id", Reply::Text('#', is_listed.to_string()))];
        for question in ["ROLE", "INFO replication"] {
            replies.push((question, self.normal(parse(&mut &*client.try_call(question)?))));
        }
        let named = |(question, reply)| (format!("{hello}, {role}, {question}"), reply);
        Ok(replies.into_iter().map(named).collect())
    }

    /// The reply to `HELLO`, without the values that describe the program and the connection.
    fn greeting(&self, reply: &str) -> Reply {
        let Reply::List(kind, mut fields) = parse(&mut &*reply) else { return parse(&mut &*reply) };
        for pair in fields.chunks_mut(2) {
            let Reply::Text(_, name) = &pair[0] else { continue };
            match (["server", "version", "id", "modules"].contains(&&**name), &mut pair[1]) {
                (true, Reply::Text(_, value)) => value.clear(),
                (true, Reply::List(_, values)) => values.clear(),
                (false, _) => {}
            }
        }
        Reply::List(kind, fields)
    }

    fn normal(&mut self, reply: Reply) -> Reply {
        match reply {
            Reply::Text(kind, text) if text.contains("\r\n") => Reply::Text(
                kind,
                text.lines().filter_map(|it| self.line(it)).collect::<Vec<_>>().join(" "),
            ),
            Reply::Text(kind, text) => Reply::Text(kind, self.text(&text)),
            Reply::List(kind, mut items) => {
                let is_dead = items.contains(&Reply::Text('$', "s_down,slave,disconnected".into()));
                for at in 1..items.len() {
                    if let [Reply::Text(_, name), Reply::Text(_, value)] = &mut items[at - 1..=at] {
                        if is_dead && name == "master-link-status" {
                            self.left_out.insert(name.clone(), std::mem::take(value));
                        }
                        *value = field(name, value);
                    }
                }
                let mut items: Vec<Reply> = items.into_iter().map(|it| self.normal(it)).collect();
                // Valkey lists nodes in the order of a hash table.
                if items.iter().all(|it| matches!(it, Reply::List(..))) {
                    items.sort();
                }
                Reply::List(kind, items)
            }
        }
    }

    /// A line of `INFO`.
    fn line(&mut self, line: &str) -> Option<String> {
        let (name, value) = line.split_once(':').unwrap_or((line, ""));
        if DIFFERENCES.contains(&name) {
            self.left_out.insert(name.to_owned(), value.to_owned());
            return None;
        }
        Some(format!("{name}:{}", self.text(&field(name, value))))
    }

    /// Replaces ports and ids by roles, and other numbers that stand for offsets by `N`.
    fn text(&self, text: &str) -> String {
        let is_separator = |it: char| ",:=".contains(it);
        let mut name = "";
        let mut normal = String::new();
        for part in text.split_inclusive(is_separator) {
            let word = part.trim_end_matches(is_separator);
            let is_offset = word.parse::<u64>().is_ok() && ["offset", "lag"].contains(&name);
            normal +=
                if is_offset { "N" } else { self.roles.get(word).map_or(word, String::as_str) };
            normal += &part[word.len()..];
            name = word;
        }
        normal
    }
}

/// The value of a field, or of the item after this text in the reply to `ROLE`.
fn field(name: &str, value: &str) -> String {
    let precedes_offset =
        ["master", "connected", "connect"].contains(&name) || name.parse::<u16>().is_ok();
    match value.parse::<i64>() {
        Ok(0..) if NUMBERS.contains(&name) || precedes_offset => "N".to_owned(),
        // Valkey's Sentinels vote in a failover.
        _ if name == "voted-leader" => "?".to_owned(),
        _ => value.to_owned(),
    }
}

/// Valkey with a master, two replicas, and a Sentinel beside each.
struct Reference {
    servers: Vec<Valkey>,
    sentinels: Vec<Valkey>,
}

impl Reference {
    fn start(folder: &std::path::Path) -> Reference {
        let mut servers = vec![Valkey::server(folder, "")];
        let master = servers[0].port;
        servers.extend(
            [(); 2].map(|()| Valkey::server(folder, &format!("replicaof 127.0.0.1 {master}"))),
        );
        eventually("the replicas are online", || {
            (Client::new(master).call("INFO replication").matches("state=online").count() == 2)
                .then_some(())
        });
        let settings = format!(
            "sentinel monitor shop 127.0.0.1 {master} 2\nsentinel down-after-milliseconds shop 3000"
        );
        let sentinels = [(); 3].map(|()| Valkey::sentinel(folder, &settings)).into();
        Reference { servers, sentinels }
    }

    fn master(&self) -> u16 {
        let reply =
            Client::new(self.sentinels[0].port).call("SENTINEL GET-MASTER-ADDR-BY-NAME shop");
        reply.lines().last().unwrap().parse().unwrap()
    }

    fn observer(&self) -> Observer {
        Observer::new(self.sentinels[0].port, self.servers.iter().map(|it| it.port).collect())
    }
}

/// Waits until both sides have settled, and agree. Returns the differences that have occurred.
fn agree(when: &str, observers: impl Fn() -> [Observer; 2]) -> BTreeSet<String> {
    let began = Instant::now();
    loop {
        let mut sides = observers();
        let (ours, theirs) = match sides.each_mut().map(Observer::observe) {
            [Ok(ours), Ok(theirs)] => (ours, theirs),
            [Err(error), _] | [_, Err(error)] => {
                assert!(began.elapsed() < PATIENCE, "{when}: {error}");
                continue;
            }
        };
        let difference = ours.iter().zip(&theirs).find(|(ours, theirs)| ours != theirs);
        let Some((our, their)) = difference else {
            assert_eq!(ours.len(), theirs.len());
            let [ours, theirs] = sides.map(|it| it.left_out);
            let differs = |name: &&String| ours.get(*name) != theirs.get(*name);
            return ours.keys().chain(theirs.keys()).filter(differs).cloned().collect();
        };
        assert!(began.elapsed() < PATIENCE, "{when}:\n{our:?}\nis not\n{their:?}");
        std::thread::sleep(Duration::from_millis(250));
    }
}

#[test]
fn the_port_for_sentinel_answers_as_valkeys_sentinel_does() {
    if !valkey::is_installed() {
        return;
    }
    let mut nodes = Sentinels::start("");
    let mut reference = Reference::start(nodes.cluster.folder.path());
    let observer = |nodes: &Sentinels, ids: &[u64]| {
        Observer::new(
            nodes.ports[ids[0] as usize - 1],
            ids.iter().map(|id| nodes.cluster.port(*id)).collect(),
        )
    };
    let mut differences =
        agree("all is well", || [observer(&nodes, &[1, 2, 3]), reference.observer()]);

    let old = reference.master();
    eventually("Valkey has another master", || {
        Client::new(reference.sentinels[0].port).call("SENTINEL FAILOVER shop COORDINATED");
        (reference.master() != old).then_some(())
    });
    let master = nodes.master(&[1, 2, 3]);
    let [leader, third] = others(master);
    nodes.cluster.operate(1, &["transfer", &leader.to_string()]);
    agree("after a change of leader", || [observer(&nodes, &[1, 2, 3]), reference.observer()]);

    // A dead master is soon a dead replica.
    nodes.cluster.kill(master);
    reference.servers.retain(|it| it.port != old);
    reference.sentinels.pop();
    let survivors = || [observer(&nodes, &[leader, third]), reference.observer()];
    differences.extend(agree("with a dead node", survivors));

    // The last node cannot serve, like a replica that has lost its master and gets no other.
    let master = nodes.master(&[leader, third]);
    let last = leader + third - master;
    nodes.cluster.kill(master);
    let master = reference.master();
    reference.sentinels.pop();
    reference.servers.retain(|it| it.port != master);
    eventually("Valkey's last Sentinel goes on naming the dead master", || {
        words(&Client::new(reference.sentinels[0].port).call("SENTINEL MASTER shop"))
            .find("flags s_down,master")
    });
    eventually("the last node sends clients to another Sentinel", || {
        nodes.connect(last).call("SENTINEL MASTER shop").starts_with("-LOADING").then_some(())
    });
    let [ours, theirs] = [nodes.cluster.port(last), reference.servers[0].port].map(|port| {
        let mut side = Observer {
            sentinel: 0,
            running: Vec::new(),
            roles: [master.to_string(), "127.0.0.1".into(), "?".into()]
                .map(|it| (it, "0".to_owned()))
                .into(),
            left_out: BTreeMap::new(),
        };
        // A replica tries to connect now and then.
        let replies = eventually("the node waits", || {
            side.ask_node(port, "HELLO 3", "")
                .ok()
                .filter(|it| format!("{it:?}").contains("\"connect\""))
        });
        differences.extend(side.left_out.into_keys());
        replies
    });
    assert_eq!(ours, theirs);

    let manual = concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/reference/sentinel.md");
    let manual = std::fs::read_to_string(manual).unwrap();
    for name in DIFFERENCES {
        assert!(differences.contains(*name), "`{name}` no longer differs");
        let has_prefix =
            (4..=name.len()).any(|end| manual.contains(&format!("`{}*`", &name[..end])));
        assert!(has_prefix || manual.contains(&format!("`{name}`")), "the manual lacks `{name}`");
    }
}
