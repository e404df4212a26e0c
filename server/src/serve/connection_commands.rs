//! Answers the commands that concern the connection and the server, not the data. Most clients send
//! some of them when they connect.

use std::sync::atomic::Ordering::Relaxed;

use quorate::ReadLevel;

use super::catalogue;
use super::connection::Connection;
use super::transaction::{Transaction, WatchList};
use crate::commands::info::chosen_sections;
use crate::commands::{ErrorReply, REDIS_VERSION, SYNTAX, keyword, shown, wrong_arguments};
use crate::resp::RespVersion;
use crate::resp::request::integer;

/// The most bytes of a connection's name.
const LONGEST_NAME: usize = 4 << 10;

impl Connection {
    /// `name` comes from `commands::find`, which has checked the number of arguments.
    pub(super) fn answer_for_connection(&mut self, name: &str, arguments: &[&[u8]]) {
        let answered = match (name, arguments) {
            ("HELLO", _) => self.greet(arguments),
            ("PING", [_, _, ..]) => Err(wrong_arguments(name)),
            ("EXEC", _) => Err("ERR EXEC without MULTI".to_owned()),
            ("CONFIG|GET", [_, patterns @ ..]) => {
                self.proposals.show_settings(patterns, &mut self.replies)
            }
            _ if name.starts_with("COMMAND") => {
                catalogue::describe(name, arguments.get(1..).unwrap_or_default(), &mut self.replies)
            }
            _ if name.starts_with("SENTINEL") => self.answer_sentinel(arguments),
            _ if self.tell(name, arguments) => Ok(()),
            _ => self.change(name, arguments).map(|()| self.replies.ok()),
        };
        answered.unwrap_or_else(|error| self.replies.error(&error));
    }

    /// Answers a command whose reply is not `OK`. Returns false for any other.
    fn tell(&mut self, name: &str, arguments: &[&[u8]]) -> bool {
        match (name, arguments) {
            ("PING", text) if self.only_listens() => {
                self.replies.array(2);
                self.replies
                    .values(&[Some(b"pong"), Some(text.first().copied().unwrap_or_default())]);
            }
            ("PING", []) => self.replies.simple("PONG"),
            ("PING" | "ECHO", [text]) => self.replies.bulk(text),
            ("RESET", _) => self.reset(),
            ("CLIENT|ID", _) => self.replies.integer(self.id.cast_signed()),
            ("CLIENT|GETNAME", _) if self.name.is_empty() => self.replies.null(),
            ("CLIENT|GETNAME", _) => self.replies.bulk(&self.name),
            ("INFO", asked) => {
                let sections = self.proposals.info(self.proposals.is_reader(self.address));
                self.replies.text(&chosen_sections(&sections, asked));
            }
            // The node records neither slow commands nor latencies, as its settings say.
            ("SLOWLOG|GET", [_] | [_, _]) | ("LATENCY|LATEST", _) => self.replies.array(0),
            ("SLOWLOG|LEN", _) => self.replies.integer(0),
            ("LATENCY|HISTOGRAM", _) => self.replies.map(0),
            ("ROLE", _) => self.proposals.answer_role(self.address, &mut self.replies),
            _ => return false,
        }
        true
    }

    /// `RESET`: makes the connection like a new one.
    fn reset(&mut self) {
        self.subscriptions.clear();
        self.take_messages();
        if self.is_over {
            return;
        }

        self.transaction = None;
        self.watched = WatchList::default();
        self.name = Vec::new();
        self.database = 0;
        self.login.end();
        self.is_admitted.store(!self.access.has_password(), Relaxed);
        self.level = self.proposals.reads;
        self.replies.protocol = RespVersion::Resp2;
        self.replies.simple("RESET");
    }

    /// Executes a command whose reply is `OK`.
    fn change(&mut self, name: &str, arguments: &[&[u8]]) -> Result<(), ErrorReply> {
        match (name, arguments) {
            ("QUIT", _) => self.is_over = true,
            ("MULTI", _) => self.transaction = Some(Transaction::default()),
            ("DISCARD", _) => {
                self.transaction.take().ok_or("ERR DISCARD without MULTI")?;
                self.watched = WatchList::default();
            }
            ("UNWATCH", _) => self.watched = WatchList::default(),
            ("SLOWLOG|RESET", _) => {}
            ("READONLY", _) => self.level = ReadLevel::Stale,
            ("READWRITE", _) => self.level = self.proposals.reads,
            ("AUTH", [_]) if !self.access.has_password() => {
                return Err(
                    "ERR AUTH <password> called without any password configured for the default \
                            user. Are you sure your configuration is correct?"
                        .to_owned(),
                );
            }
            ("AUTH", [password]) => self.admit(b"default", password)?,
            ("AUTH", [user, password]) => self.admit(user, password)?,
            ("CLIENT|SETNAME", [_, name]) => self.name = plain("Client names", name)?.to_vec(),
            ("CLIENT|SETINFO", [_, option, text]) => {
                let unknown = || format!("ERR Unrecognized option '{}'", shown(option));
                keyword(option, &["LIB-NAME", "LIB-VER"]).ok_or_else(unknown)?;
                plain(&shown(option), text)?;
            }
            ("CLIENT|NO-EVICT" | "CLIENT|NO-TOUCH", [_, switch])
                if keyword(switch, &["ON", "OFF"]).is_some() => {}
            _ => return Err(SYNTAX.to_owned()),
        }
        Ok(())
    }

    /// `HELLO [version [AUTH user password] [SETNAME name]]`: chooses the version of the protocol, and
    /// describes the server.
    fn greet(&mut self, arguments: &[&[u8]]) -> Result<(), ErrorReply> {
        let protocol = match arguments.first().map(|version| integer(version)) {
            None => self.replies.protocol,
            Some(Some(2)) => RespVersion::Resp2,
            Some(Some(3)) => RespVersion::Resp3,
            Some(Some(_)) => return Err("NOPROTO unsupported protocol version".to_owned()),
            Some(None) => {
                return Err("ERR Protocol version is not an integer or out of range".to_owned());
            }
        };

        let mut options = arguments.get(1..).unwrap_or_default();
        let mut credentials = None;
        let mut name = None;
        while let [option, rest @ ..] = options {
            match (keyword(option, &["AUTH", "SETNAME"]), rest) {
                (Some("AUTH"), [user, password, rest @ ..]) => {
                    credentials = Some((user, password));
                    options = rest;
                }
                (Some("SETNAME"), [given, rest @ ..]) => {
                    name = Some(plain("Client names", given)?);
                    options = rest;
                }
                _ => return Err(format!("ERR Syntax error in HELLO option '{}'", shown(option))),
            }
        }

        if let Some((user, password)) = credentials {
            self.admit(user, password)?;
        }
        if !self.is_admitted.load(Relaxed) {
            return Err("NOAUTH HELLO needs the password: send AUTH first, or HELLO 3 AUTH default <password>".to_owned());
        }

        if let Some(name) = name {
            self.name = name.to_vec();
        }
        self.replies.protocol = protocol;
        self.describe_server();
        Ok(())
    }

    /// The reply to `HELLO`.
    fn describe_server(&mut self) {
        let proto = if self.replies.protocol == RespVersion::Resp3 { 3 } else { 2 };
        let kind: &[_] = match self.sentinel {
            Some(_) => &[("mode", "sentinel")],
            None => &[("mode", "standalone"), ("role", self.proposals.role_name(self.address))],
        };

        self.replies.map(5 + kind.len());
        for (name, text) in [("server", "redis"), ("version", REDIS_VERSION)] {
            self.replies.bulk(name);
            self.replies.bulk(text);
        }
        for (name, number) in [("proto", proto), ("id", self.id.cast_signed())] {
            self.replies.bulk(name);
            self.replies.integer(number);
        }
        for (name, text) in kind {
            self.replies.bulk(name);
            self.replies.bulk(text);
        }
        self.replies.bulk("modules");
        self.replies.array(0);
    }

    /// After a wrong password, the client stays what it was.
    fn admit(&mut self, user: &[u8], password: &[u8]) -> Result<(), ErrorReply> {
        // As in Redis, there is one user. Without a password, that user may give any.
        let passwords = self.access.passwords();
        if user != b"default" || passwords.is_some_and(|it| !it.admit(&self.login, &[password])) {
            self.proposals.count_wrong_password();
            return Err("WRONGPASS invalid username-password pair or user is disabled.".to_owned());
        }
        self.is_admitted.store(true, Relaxed);
        Ok(())
    }
}

/// Accepts a text of printable ASCII without spaces. `what` names it in the error.
fn plain<'a>(what: &str, text: &'a [u8]) -> Result<&'a [u8], ErrorReply> {
    if text.len() > LONGEST_NAME {
        return Err(format!("ERR {what} cannot have more than {LONGEST_NAME} bytes."));
    }
    match text.iter().all(u8::is_ascii_graphic) {
        true => Ok(text),
        false => Err(format!("ERR {what} cannot contain spaces, newlines or special characters.")),
    }
}
