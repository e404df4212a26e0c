//! `MULTI`, `EXEC` and `WATCH`. The commands of a transaction are one batch in the log, so nothing comes in
//! between.

use serde_bytes::Bytes;

use super::caller::Unanswered;
use super::census::Census;
use super::connection::Connection;
use super::proposals::aside;
use super::subscriptions::SUBSCRIBING;
use crate::commands::{self, ErrorReply, KnownRequest, ParsedCommand};
use crate::resp::request::LONGEST_REQUEST;
use crate::resp::{LONGEST_REPLY, REPLY_TOO_LONG, RespReplies, reply_length};
use crate::script::job::{OwnedWatch, ScriptJob, unchanged};
use crate::store::operation::StoreOperation;

/// The most bytes of a client's watched keys. Each counts as its name and [`OwnedWatch`].
const WATCHED_BYTES: usize = 1 << 20;

/// The requests between `MULTI` and `EXEC`.
#[derive(Default)]
pub(super) struct Transaction {
    requests: Vec<u8>,
    is_wrong: bool,
}

/// The keys that a client watches.
#[derive(Default)]
pub(super) struct WatchList {
    keys: Vec<OwnedWatch>,
    pub(super) bytes: usize,
    /// A `WATCH` has failed. A client that has not read that error must not write unguarded.
    is_broken: bool,
}

impl WatchList {
    /// Whether the next transaction has no condition.
    pub(super) fn is_empty(&self) -> bool {
        self.keys.is_empty() && !self.is_broken
    }
}

impl Transaction {
    pub(super) fn bytes(&self) -> usize {
        self.requests.len()
    }

    /// Queues a request. As in Redis, a wrong option shows only when the command runs.
    pub(super) fn add(&mut self, name: &str, request: &[u8], replies: &mut RespReplies) {
        if name == "MULTI" || name == "WATCH" || SUBSCRIBING.contains(&name) {
            let name = name.to_lowercase();
            replies.error(&format!("ERR Command '{name}' not allowed inside a transaction"));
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
}

/// What the commands of a transaction need from the cluster.
#[derive(Default)]
struct TransactionPlan<'a> {
    operations: Vec<StoreOperation<'a>>,
    count: usize,
    scripts: usize,
    /// The database that its last `SELECT` chooses.
    database: Option<u8>,
}

impl Connection {
    /// Refuses a request that is no command, or has too few or too many arguments.
    pub(super) fn refuse(&mut self, name: &[u8], error: &str) {
        if name.eq_ignore_ascii_case(b"EXEC") {
            self.transaction = None;
            self.watched = WatchList::default();
            return self.add_replies(RespReplies::of_abort(error));
        }

        if let Some(transaction) = &mut self.transaction {
            transaction.spoil();
        }
        self.replies.error(error);
    }

    /// `WATCH`.
    pub(super) async fn watch(&mut self, keys: &[&[u8]]) {
        let bytes: usize = keys.iter().map(|key| key.len() + size_of::<OwnedWatch>()).sum();
        if self.watched.bytes + bytes > WATCHED_BYTES {
            self.watched.is_broken = true;
            return self.replies.error("ERR too many keys are watched: the limit is 1 MiB");
        }

        let reads = [StoreOperation::Exists(keys.iter().map(|key| Bytes::new(key)).collect())];
        let data = match self.caller() {
            Ok(caller) => self.unless_lost(self.proposals.versioned(&reads, &caller), false).await,
            Err(overdue) => Err(overdue),
        };
        self.has_caught_up = data.is_ok();

        match self.note_outcome(data, 1) {
            Ok(data) => {
                let database = self.database;
                let since = data.generation();
                for key in keys {
                    let existed = data.has(database, key);
                    self.watched.keys.push(OwnedWatch {
                        database,
                        key: key.to_vec(),
                        since,
                        existed,
                    });
                }
                self.watched.bytes += bytes;
                self.replies.ok();
            }
            Err(error) => {
                self.watched.is_broken = true;
                self.replies.error(&error.to_string());
            }
        }
    }

    /// `EXEC`.
    pub(super) async fn execute_transaction(&mut self) {
        let watched = std::mem::take(&mut self.watched);
        let Some(transaction) = self.transaction.take().filter(|it| !it.is_wrong) else {
            return self
                .replies
                .error("EXECABORT Transaction discarded because of previous errors.");
        };
        if watched.is_broken {
            return self.replies.null_array();
        }

        let plan = aside(transaction.bytes(), || self.plan(&transaction));
        let TransactionPlan { count, database, .. } = plan;
        let has_local = plan.operations.len() + plan.scripts != count;

        let is_guarded = !watched.is_empty();
        let replies = match self.run_plan(plan, &transaction, watched).await {
            Ok((replies, _)) => replies,
            // After `READONLY`, node-redis sends the transaction to another node without its `WATCH`.
            Err(Unanswered::Deserted) if is_guarded => return self.replies.null_array(),
            Err(error) => return self.replies.error(&error.to_string()),
        };

        // Otherwise the reply is an error, or null because a watched key has changed.
        let has_run = matches!(replies[..], [b'*', b'0'..=b'9', ..]);
        if has_run {
            self.database = database.unwrap_or(self.database);
        }
        if !has_run || !has_local {
            return self.add_replies(replies);
        }

        let elements = replies.splitn(2, |byte| *byte == b'\n').nth(1).unwrap_or_default();
        let elsewhere = self.proposals.take_census(&transaction.requests).await;
        self.replies.array(count);
        aside(transaction.bytes(), || self.interleave(&transaction, elements, &elsewhere));
    }

    /// Runs the part of a transaction that needs the cluster.
    async fn run_plan(
        &mut self,
        plan: TransactionPlan<'_>,
        transaction: &Transaction,
        watched: WatchList,
    ) -> Result<(Vec<u8>, usize), Unanswered> {
        if plan.scripts > 0 {
            drop(plan);
            let job = ScriptJob {
                requests: transaction.requests.clone(),
                database: self.database,
                protocol: self.replies.protocol,
                transaction: Some(watched.keys),
            };
            return self.run_scripts(job, 1).await;
        }

        let mut operations = plan.operations;
        if !watched.keys.is_empty() {
            operations.insert(0, unchanged(&watched.keys));
        }
        if operations.is_empty() {
            return Ok((b"*0\r\n".into(), 0));
        }
        self.run_operations(operations, true).await
    }

    fn plan<'a>(&self, transaction: &'a Transaction) -> TransactionPlan<'a> {
        let mut plan = TransactionPlan::default();
        for request in commands::known(&transaction.requests) {
            plan.count += 1;
            match request.parsed {
                ParsedCommand::Store(operation) => {
                    if let StoreOperation::Select(database) = operation {
                        plan.database = Some(database);
                    }
                    plan.operations.push(operation);
                }
                ParsedCommand::Script(_) => plan.scripts += 1,
                ParsedCommand::Connection | ParsedCommand::Wrong(_) => {}
            }
        }
        plan
    }

    /// Answers the commands that the cluster has not run, each in its place among the `stored` replies.
    fn interleave(
        &mut self,
        transaction: &Transaction,
        mut stored: &[u8],
        elsewhere: &Result<Census, ErrorReply>,
    ) {
        for KnownRequest { command, words, parsed, .. } in commands::known(&transaction.requests) {
            let before = self.replies.bytes.len();
            match parsed {
                ParsedCommand::Store(_) | ParsedCommand::Script(_) => {
                    let reply;
                    (reply, stored) = stored.split_at(reply_length(stored));
                    self.replies.bytes.extend_from_slice(reply);
                    continue;
                }
                _ if command.name.starts_with("PUBSUB") => {
                    self.describe_subscribers(command.name, &words[2..], elsewhere);
                }
                _ => self.answer_alone(command, &words[1..]),
            }

            let length = self.replies.bytes.len();
            let is_long = length - before > REPLY_TOO_LONG.len();
            if is_long && (length > LONGEST_REPLY || !self.has_room(length)) {
                self.replies.bytes.truncate(before);
                self.replies.error(REPLY_TOO_LONG);
            }
        }
    }
}
