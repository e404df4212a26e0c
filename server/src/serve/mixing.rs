//! Lets a pipeline share its rounds if it mixes commands, scripts and transactions: all of it runs as one job
//! of scripts.

use quorate::ReadLevel;

use super::connection::{Connection, RequestEnds};
use crate::commands::{self, ParsedCommand};
use crate::resp::RespReplies;

/// A pipeline runs as a job once it would otherwise need so many further rounds.
const MIXED: usize = 3;
/// The most bytes of a command in such a job, and of all requests that it looks at.
const LONGEST_MIXED: usize = 16 << 10;
const MIXED_BYTES: usize = 256 << 10;

/// Requests in a row that could share a round without a job.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Stretch {
    Commands,
    Scripts,
    /// The transaction that begins at this byte.
    Transaction(usize),
}

impl Connection {
    /// The first requests, if they keep changing between short commands, scripts and whole transactions.
    pub(super) fn mixed(&self, requests: &[u8]) -> Option<RequestEnds> {
        let takes_transactions = self.watched.is_empty() && self.level != ReadLevel::Stale;
        let mut ends = RequestEnds::new();
        let mut at = 0;
        let mut outside_transaction = 0;
        let mut changes = 0;
        let mut last = None;
        let mut open = None;

        for request in commands::known(requests) {
            let follows_watch = ends.last().is_some_and(|(command, _)| command.name == "WATCH");
            let stretch = match (request.parsed, request.command.name, open) {
                _ if at >= MIXED_BYTES => break,
                // Nothing comes between such a `WATCH` and its transaction, so its condition holds.
                (_, "MULTI", Some(transaction)) if follows_watch => transaction,
                _ if follows_watch => break,
                (_, "WATCH", None) if takes_transactions && request.length <= LONGEST_MIXED => {
                    *open.insert(Stretch::Transaction(at))
                }
                (_, "MULTI", None) if takes_transactions => *open.insert(Stretch::Transaction(at)),
                (_, "EXEC", Some(transaction)) => {
                    open = None;
                    transaction
                }
                (ParsedCommand::Script(_), ..) => Stretch::Scripts,
                (ParsedCommand::Store(it), ..)
                    if (it.names_keys() || it.is_publish()) && request.length <= LONGEST_MIXED =>
                {
                    Stretch::Commands
                }
                _ => break,
            };

            at += request.length;
            ends.push((request.command, at));
            if open.is_none() {
                changes += usize::from(last.is_some_and(|last| last != stretch));
                last = Some(stretch);
                outside_transaction = ends.len();
            }
        }

        // A transaction without its `EXEC` stays behind.
        ends.truncate(outside_transaction);
        if changes >= MIXED { Some(ends) } else { None }
    }
}

/// The replies to these requests if none of them gets an answer. A transaction has its error at `EXEC`.
pub(super) fn failures(ends: &RequestEnds, error: &str) -> Vec<u8> {
    let mut replies = RespReplies::default();
    let mut is_open = false;
    for (command, _) in ends {
        is_open = command.name == "MULTI" || (is_open && command.name != "EXEC");
        match command.name {
            "MULTI" => replies.ok(),
            _ if is_open => replies.simple("QUEUED"),
            _ => replies.error(error),
        }
    }
    replies.bytes
}
