//! `MULTI` and `EXEC`: the operations between them are one log entry, so nothing comes in between.

use super::commands::{self, ParsedCommand};
use super::connection::Connection;
use super::proposals::aside;
use crate::resp::request::{self, LONGEST_REQUEST};
use crate::resp::{LONGEST_REPLY, REPLY_TOO_LONG, RespReplies, reply_length};

/// The requests between `MULTI` and `EXEC`.
#[derive(Default)]
pub(super) struct Transaction {
    requests: Vec<u8>,
    is_wrong: bool,
}

impl Transaction {
    pub(super) fn bytes(&self) -> usize {
        self.requests.len()
    }

    /// Queues a request. As in Redis, a wrong option shows only when the command runs.
    pub(super) fn add(&mut self, name: &str, request: &[u8], replies: &mut RespReplies) {
        if name == "MULTI" {
            replies.error("ERR Command 'multi' not allowed inside a transaction");
        } else if self.requests.len() + request.len() > LONGEST_REQUEST {
            replies.error(&format!(
                "ERR the transaction is too long: the limit is {LONGEST_REQUEST} bytes"
            ));
        } else {
            if !self.is_wrong {
                self.requests.extend_from_slice(request);
            }
            return replies.simple("QUEUED");
        }
        self.spoil();
    }

    fn spoil(&mut self) {
        *self = Transaction { requests: Vec::new(), is_wrong: true };
    }

    /// The name and the arguments of each command.
    fn commands(&self) -> impl Iterator<Item = (&'static str, Vec<&[u8]>)> {
        let mut rest = &self.requests[..];
        std::iter::from_fn(move || {
            let (mut words, length) = request::arguments(rest)?;
            rest = &rest[length..];
            let name = commands::find(&words).ok()?;
            words.remove(0);
            Some((name, words))
        })
    }
}

impl Connection {
    /// Refuses a request that is no command, or has too few or too many arguments.
    pub(super) fn refuse(&mut self, name: &[u8], error: &str) {
        if name.eq_ignore_ascii_case(b"EXEC") {
            self.transaction = None;
            let why = error.trim_start_matches("ERR ");
            return self
                .replies
                .error(&format!("EXECABORT Transaction discarded because of: {why}"));
        }
        self.transaction.iter_mut().for_each(Transaction::spoil);
        self.replies.error(error);
    }

    /// `EXEC`.
    pub(super) async fn execute_transaction(&mut self) {
        let Some(transaction) = self.transaction.take().filter(|it| !it.is_wrong) else {
            return self
                .replies
                .error("EXECABORT Transaction discarded because of previous errors.");
        };
        let (mut operations, mut count) = (Vec::new(), 0);
        aside(transaction.bytes(), || {
            for (name, arguments) in transaction.commands() {
                if let ParsedCommand::Store(operation) = commands::parse(name, &arguments) {
                    operations.push(operation);
                }
                count += 1;
            }
        });
        if operations.is_empty() {
            return aside(transaction.bytes(), || self.interleave(&transaction, count, &[]));
        }
        let is_all = operations.len() == count;
        match self.submit(operations, true).await {
            Err(error) => self.replies.error(&error.to_string()),
            Ok((replies, _)) if is_all || replies.starts_with(b"-") => self.add_replies(replies),
            Ok((replies, _)) => {
                let elements = replies.splitn(2, |byte| *byte == b'\n').nth(1).unwrap_or_default();
                aside(transaction.bytes(), || self.interleave(&transaction, count, elements));
            }
        }
    }

    /// Answers the commands that are no operations of the store, each in its place among the `stored`
    /// replies.
    fn interleave(&mut self, transaction: &Transaction, count: usize, mut stored: &[u8]) {
        self.replies.array(count);
        for (name, arguments) in transaction.commands() {
            let before = self.replies.bytes.len();
            if let ParsedCommand::Store(_) = commands::parse(name, &arguments) {
                let reply;
                (reply, stored) = stored.split_at(reply_length(stored));
                self.replies.bytes.extend_from_slice(reply);
                continue;
            }
            self.answer_alone(name, &arguments);
            let length = self.replies.bytes.len();
            let is_long = length - before > REPLY_TOO_LONG.len();
            if is_long && (length > LONGEST_REPLY || !self.has_room(length)) {
                self.replies.bytes.truncate(before);
                self.replies.error(REPLY_TOO_LONG);
            }
        }
    }
}
