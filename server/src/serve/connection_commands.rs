//! Answers the commands that concern the connection and the server, not the data. Most clients send
//! some of them when they connect.

use quorate::ReadLevel;

use super::commands::{NAMES, wrong_arguments};
use super::connection::{Connection, Transaction};
use crate::resp::RespVersion;

/// The version of Redis whose commands this server understands. Clients choose their commands by it.
const REDIS_VERSION: &str = "7.2.0";

/// The commands of this file.
const OWN_NAMES: [&str; 17] = [
    "PING",
    "ECHO",
    "QUIT",
    "RESET",
    "HELLO",
    "AUTH",
    "SELECT",
    "CLIENT",
    "COMMAND",
    "CONFIG",
    "INFO",
    "READONLY",
    "READWRITE",
    "MULTI",
    "EXEC",
    "DISCARD",
    "ROLE",
];

impl Connection {
    pub(super) async fn answer_for_connection(&mut self, name: &str, arguments: &[&[u8]]) {
        let first = arguments.first().map(|it| String::from_utf8_lossy(it).to_ascii_uppercase());
        let first = first.as_deref();
        match (name, first) {
            ("PING", None) => self.replies.simple("PONG"),
            ("PING" | "ECHO", Some(_)) => self.replies.bulk(arguments[0]),
            ("QUIT", _) => {
                self.is_over = true;
                self.replies.ok();
            }
            ("RESET", _) => {
                *self = Connection::new(self.id, self.proposals.clone());
                self.replies.simple("RESET");
            }
            ("HELLO", version) => self.greet(version, arguments),
            ("AUTH", Some(_)) => self.replies.error("ERR this server has no passwords"),
            ("SELECT", Some("0")) => self.replies.ok(),
            ("SELECT", Some(_)) => self.replies.error("ERR this server has only the database 0"),
            ("CLIENT", Some("ID")) => self.replies.integer(self.id.cast_signed()),
            ("CLIENT", Some("GETNAME")) => self.replies.null(),
            ("CLIENT", Some("SETNAME" | "SETINFO" | "NO-EVICT" | "NO-TOUCH")) => self.replies.ok(),
            ("COMMAND", Some("COUNT")) => {
                self.replies.integer((NAMES.len() + OWN_NAMES.len()) as i64);
            }
            ("COMMAND", Some("DOCS")) => self.replies.map(0),
            ("COMMAND", _) => self.replies.array(0),
            ("CONFIG", Some("GET")) => self.show_settings(&arguments[1..]),
            ("INFO", _) => self.replies.bulk(self.proposals.info()),
            ("ROLE", _) => {
                self.replies.array(3);
                self.replies.bulk("master");
                self.replies.integer(0);
                self.replies.array(0);
            }
            ("READONLY", _) => {
                self.level = ReadLevel::Stale;
                self.replies.ok();
            }
            ("READWRITE", _) => {
                self.level = self.proposals.reads;
                self.replies.ok();
            }
            ("MULTI", _) => {
                self.transaction = Some(Transaction::default());
                self.replies.ok();
            }
            ("EXEC" | "DISCARD", _) => match self.transaction.take() {
                None => self.replies.error(&format!("ERR {name} without MULTI")),
                Some(_) if name == "DISCARD" => self.replies.ok(),
                Some(transaction) => self.execute_transaction(transaction).await,
            },
            (known, None) if OWN_NAMES.contains(&known) => {
                self.replies.error(&wrong_arguments(name))
            }
            (_, argument) => {
                let argument = argument.filter(|_| OWN_NAMES.contains(&name)).unwrap_or_default();
                self.replies.error(&format!(
                    "ERR unknown command '{}'. This server stores strings: {}",
                    format!("{name} {argument}").trim_end(),
                    NAMES.join(" ")
                ));
            }
        }
    }

    /// `HELLO [version]`: chooses the version of the protocol, and describes the server.
    fn greet(&mut self, version: Option<&str>, arguments: &[&[u8]]) {
        if arguments.iter().any(|argument| argument.eq_ignore_ascii_case(b"AUTH")) {
            return self.replies.error("ERR this server has no passwords");
        }
        self.replies.protocol = match version {
            None => self.replies.protocol,
            Some("2") => RespVersion::Resp2,
            Some("3") => RespVersion::Resp3,
            Some(_) => return self.replies.error("NOPROTO unsupported protocol version"),
        };
        let proto = if self.replies.protocol == RespVersion::Resp3 { 3 } else { 2 };
        self.replies.map(7);
        for (name, text) in [("server", "redis"), ("version", REDIS_VERSION)] {
            self.replies.bulk(name);
            self.replies.bulk(text);
        }
        for (name, number) in [("proto", proto), ("id", self.id.cast_signed())] {
            self.replies.bulk(name);
            self.replies.integer(number);
        }
        for (name, text) in [("mode", "standalone"), ("role", "master")] {
            self.replies.bulk(name);
            self.replies.bulk(text);
        }
        self.replies.bulk("modules");
        self.replies.array(0);
    }

    /// `CONFIG GET`: `redis-benchmark` asks how the server saves its data.
    fn show_settings(&mut self, names: &[&[u8]]) {
        let settings = [("appendonly", "yes"), ("appendfsync", "always"), ("save", "")];
        let asked = |name: &str| names.iter().any(|it| it.eq_ignore_ascii_case(name.as_bytes()));
        let found: Vec<_> = settings.into_iter().filter(|(name, _)| asked(name)).collect();
        self.replies.map(found.len());
        for (name, value) in found {
            self.replies.bulk(name);
            self.replies.bulk(value);
        }
    }
}
