//! Answers the requests of one connection: by itself, or through the cluster.

use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use quorate::ReadLevel;
use tokio::time::Instant;

use super::batching::RequestBatch;
use super::caller::{Caller, CallerKind, NO_LEADER, Unanswered};
use super::connection::{BATCH_REPLY_BYTES, Connection};
use super::mixing;
use super::planned_stop::STOPS;
use super::proposals::aside;
use super::subscriptions::SUBSCRIBING;
use crate::commands::table::CommandSpec;
use crate::commands::{self, ParsedCommand};
use crate::resp::request;
use crate::script::job::ScriptJob;
use crate::store::operation::StoreOperation;

/// The commands that run before the password, inside `MULTI`, and at a subscriber of RESP2.
const FOR_STRANGERS: [&str; 4] = ["AUTH", "HELLO", "QUIT", "RESET"];
const NOT_QUEUED: [&str; 4] = ["EXEC", "DISCARD", "QUIT", "RESET"];
const FOR_LISTENERS: [&str; 3] = ["PING", "QUIT", "RESET"];

impl Connection {
    /// Answers the first requests, and returns the number of their bytes. It ends after a batch or a transaction,
    /// so that those replies leave before the next one begins to wait.
    pub(super) async fn answer(&mut self, requests: &[u8]) -> usize {
        let mut at = 0;
        while !self.is_over && self.replies.bytes.len() < BATCH_REPLY_BYTES {
            let rest = &requests[at..];
            if self.may_batch() {
                let batch = aside(rest.len(), || self.batch(rest));
                if !batch.ends.is_empty() {
                    return at + self.answer_batch(batch, rest).await;
                }
            }

            let Some((words, length)) = aside(rest.len(), || request::arguments(rest)) else {
                break;
            };
            at += length;

            if let Some(port) = self.sentinel.clone()
                && Box::pin(self.answer_as_sentinel(&port, &words)).await
            {
                continue;
            }

            let command = match commands::find(&words) {
                Ok(command) => command,
                Err(wrong) => {
                    self.refuse(words[0], &wrong);
                    continue;
                }
            };
            self.count(command);

            let is_admitted = self.is_admitted();
            let only_listens = self.only_listens();
            match (&mut self.transaction, command.name) {
                (_, name) if !is_admitted && !FOR_STRANGERS.contains(&name) => {
                    self.replies.error("NOAUTH Authentication required.");
                }
                (Some(transaction), name) if !NOT_QUEUED.contains(&name) => {
                    transaction.add(name, &rest[..length], &mut self.replies);
                }
                (None, name) if SUBSCRIBING.contains(&name) => {
                    Box::pin(self.change_subscriptions(name, &words[1..])).await;
                }
                (_, name) if only_listens && !FOR_LISTENERS.contains(&name) => {
                    self.replies.error(&not_for_listeners(name));
                }
                (Some(_), "EXEC") => {
                    Box::pin(self.execute_transaction()).await;
                    break;
                }
                (None, name) if name.starts_with("SENTINEL") => {
                    Box::pin(self.consult_sentinel(&words[1..])).await;
                }
                (None, name) if name.starts_with("PUBSUB") => {
                    Box::pin(self.count_subscribers(name, &words[2..], rest)).await;
                }
                (None, "WATCH") => Box::pin(self.watch(&words[1..])).await,
                _ => self.answer_alone(command, &words[1..]),
            }
        }
        at
    }

    /// Whether the next command for the store would run at once.
    fn may_batch(&self) -> bool {
        let has_data = self.is_admitted() && self.sentinel.is_none();
        has_data && self.transaction.is_none() && !self.only_listens()
    }

    /// Answers all requests with an error, because the stop has no time left. Returns the number of their bytes.
    pub(super) fn refuse_all(&mut self, requests: &[u8]) -> usize {
        let error = Unanswered::Refused(STOPS).to_string();
        let mut rest = requests;
        while let Some((_, length)) = request::arguments(rest) {
            self.replies.error(&error);
            self.proposals.counters.unanswered.fetch_add(1, Relaxed);
            rest = &rest[length..];
        }
        requests.len()
    }

    /// Answers a command that needs no other node.
    pub(super) fn answer_alone(&mut self, command: &CommandSpec, arguments: &[&[u8]]) {
        match commands::parse(command, arguments) {
            ParsedCommand::Wrong(error) => self.replies.error(&error),
            ParsedCommand::Store(StoreOperation::Select(database)) => {
                self.database = database;
                self.replies.ok();
            }
            _ => self.answer_for_connection(command.name, arguments),
        }
    }

    /// Answers all requests of a batch, or the first ones. Returns the number of their bytes.
    async fn answer_batch(&mut self, batch: RequestBatch<'_>, requests: &[u8]) -> usize {
        let RequestBatch { operations, ends, has_local } = batch;
        let (_, batch_end) = ends[ends.len() - 1];
        let requests = &requests[..batch_end];

        let outcome = if operations.is_empty() {
            let job = ScriptJob {
                requests: requests.to_vec(),
                database: self.database,
                protocol: self.replies.protocol,
                transaction: None,
            };
            Box::pin(self.run_scripts(job, ends.len())).await
        } else {
            self.run_operations(operations, false).await
        };
        let (replies, mut answered) = outcome.unwrap_or_else(|error| {
            // A client that has left must not find its later requests applied.
            self.is_over |= self.has_left.load(Relaxed);
            (mixing::failures(&ends, &error.to_string()), ends.len())
        });

        if has_local {
            let bytes = requests.len() + replies.len();
            answered = aside(bytes, || self.add_replies_with_local(requests, &replies, answered));
        } else {
            self.add_replies(replies);
        }
        if answered == 0 {
            // The job has given back its first transaction, which then runs by itself.
            Box::pin(self.begin_alone(requests)).await;
            answered = 1;
        }

        for (command, _) in &ends[..answered] {
            self.count(command);
        }
        let (_, answered_end) = ends[answered - 1];
        answered_end
    }

    /// Answers the `WATCH` or `MULTI` with which the requests begin.
    async fn begin_alone(&mut self, requests: &[u8]) {
        let Some(first) = commands::known(requests).next() else { return };
        match first.command.name {
            "WATCH" => self.watch(&first.words[1..]).await,
            _ => self.answer_alone(first.command, &[]),
        }
    }

    /// Runs operations of the store. Returns the replies, and the number of operations that they answer.
    pub(super) async fn run_operations(
        &mut self,
        operations: Vec<StoreOperation<'_>>,
        is_transaction: bool,
    ) -> Result<(Vec<u8>, usize), Unanswered> {
        let is_local = self.level == ReadLevel::Stale && operations.iter().all(may_be_stale);
        let may_write = !operations.iter().all(StoreOperation::is_read);
        let commands = if is_transaction { 1 } else { operations.len() };

        let outcome = match self.caller_for(is_transaction, is_local) {
            Ok(caller) => {
                // The future is large, so it is not moved.
                let answer = pin!(self.proposals.execute(operations, &caller));
                self.unless_lost(answer, may_write).await
            }
            Err(overdue) => Err(overdue),
        };

        if !is_local {
            self.has_caught_up = outcome.is_ok() && !may_write;
        }
        self.note_outcome(outcome, commands)
    }

    /// Runs the scripts of so many commands. Unlike operations, they first wait for Lua: see `scripts.rs`.
    pub(super) async fn run_scripts(
        &mut self,
        job: ScriptJob,
        commands: usize,
    ) -> Result<(Vec<u8>, usize), Unanswered> {
        self.has_caught_up = false;
        let outcome = match self.caller() {
            Ok(caller) => self.unless_lost(self.proposals.run_scripts(job, &caller), true).await,
            Err(overdue) => Err(overdue),
        };
        self.note_outcome(outcome, commands)
    }

    /// Notes the outcome of so many commands. A pipeline waits for a majority once, not once for each batch.
    pub(super) fn note_outcome<T>(
        &mut self,
        outcome: Result<T, Unanswered>,
        commands: usize,
    ) -> Result<T, Unanswered> {
        let Err(error) = outcome else { return outcome };

        self.proposals.counters.unanswered.fetch_add(commands as u64, Relaxed);
        self.is_sent_away |= self.is_sent_away_by(&error);
        if let Unanswered::Refused(NO_LEADER) | Unanswered::Unknown(NO_LEADER) = error {
            self.has_given_up = true;
            self.is_overdue = true;
        }
        Err(self.proposals.explain(error))
    }

    /// The client as a caller of the cluster, unless its requests are overdue.
    pub(super) fn caller(&self) -> Result<Caller, Unanswered> {
        self.caller_for(false, false)
    }

    /// A local read asks no other node, so it is never overdue.
    fn caller_for(&self, is_transaction: bool, is_local: bool) -> Result<Caller, Unanswered> {
        if self.must_leave() {
            return Err(Unanswered::Deserted);
        }
        if self.is_overdue && !is_local {
            return Err(Unanswered::Refused(NO_LEADER));
        }

        Ok(Caller {
            kind: CallerKind::Client,
            protocol: self.replies.protocol,
            database: self.database,
            level: if is_local { ReadLevel::Stale } else { self.proposals.reads },
            is_transaction,
            has_caught_up: self.has_caught_up,
            room: Arc::clone(&self.room),
            departures: [Arc::clone(&self.has_left)].into(),
            patience: self.proposals.patience,
            began: Instant::now(),
        })
    }
}

/// The check of watched keys needs current data, even after `READONLY`.
fn may_be_stale(operation: &StoreOperation<'_>) -> bool {
    operation.is_read() && !matches!(operation, StoreOperation::Unchanged(_))
}

fn not_for_listeners(name: &str) -> String {
    format!(
        "ERR Can't execute '{}': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / \
         RESET are allowed in this context",
        name.to_lowercase()
    )
}
