//! Decides which requests of a pipeline share one round.

use super::connection::{BATCH_REPLY_BYTES, Connection, RequestEnds};
use crate::commands::{self, KnownRequest, ParsedCommand};
use crate::resp::reply_length;
use crate::store::cost::BatchCost;
use crate::store::operation::StoreOperation;

/// The first requests of a pipeline.
#[derive(Default)]
pub(super) struct RequestBatch<'a> {
    /// Empty if the requests run as a job of scripts.
    pub(super) operations: Vec<StoreOperation<'a>>,
    pub(super) ends: RequestEnds,
    /// Whether the connection itself answers some requests between the operations.
    pub(super) has_local: bool,
}

impl Connection {
    /// The operations of the store with which the requests begin. If they begin with scripts, there are ends
    /// but no operations. The same holds if they keep changing between commands, scripts and transactions.
    pub(super) fn batch<'a>(&mut self, requests: &'a [u8]) -> RequestBatch<'a> {
        let mut batch = RequestBatch::default();
        if requests.is_empty() {
            return batch;
        }

        let data = self.proposals.store.now();
        let mut cost = BatchCost::new(&data, self.database, self.written);
        let mut at = 0;

        for request in commands::known(requests) {
            let is_local = is_local(&request);
            let has_operations = !batch.operations.is_empty();
            let may_mix = request.begins_transaction()
                || !matches!(request.parsed, ParsedCommand::Connection);

            match request.parsed {
                _ if is_local && !has_operations => break,
                ParsedCommand::Script(_) if !has_operations => {}
                ParsedCommand::Store(operation) if has_operations || batch.ends.is_empty() => {
                    cost.add(&operation);
                    if cost.bytes() > BATCH_REPLY_BYTES && has_operations {
                        break;
                    }
                    cost.note_write(&operation, request.length);
                    batch.operations.push(operation);
                }
                _ if is_local => {
                    cost.add_bytes(request.length);
                    if cost.bytes() > BATCH_REPLY_BYTES {
                        break;
                    }
                }
                _ if may_mix => match self.mixed(requests) {
                    Some(ends) => return RequestBatch { ends, ..RequestBatch::default() },
                    None => break,
                },
                _ => break,
            }

            at += request.length;
            batch.ends.push((request.command, at));
            batch.has_local |= is_local;
        }

        if !batch.operations.is_empty() {
            self.written = cost.writes();
        }
        batch
    }

    /// Adds the replies to so many operations, and answers the local requests between them. Returns the number
    /// of all answered requests.
    pub(super) fn add_replies_with_local(
        &mut self,
        requests: &[u8],
        mut replies: &[u8],
        mut operations: usize,
    ) -> usize {
        let mut answered = 0;
        for request in commands::known(requests) {
            let mut reply = &[][..];
            if matches!(request.parsed, ParsedCommand::Store(_)) {
                let Some(left) = operations.checked_sub(1) else { break };
                operations = left;
                (reply, replies) = replies.split_at(reply_length(replies));
            }

            match is_local(&request) {
                true => self.answer_alone(request.command, &request.words[1..]),
                false => self.replies.bytes.extend_from_slice(reply),
            }
            answered += 1;
        }
        answered
    }
}

/// Whether the connection can answer the request after later operations have run. Its reply must not depend on
/// the data, and must not be much longer than the request. `SELECT` is also an operation, for those that follow.
fn is_local(request: &KnownRequest<'_>) -> bool {
    match request.parsed {
        ParsedCommand::Wrong(_) | ParsedCommand::Store(StoreOperation::Select(_)) => true,
        ParsedCommand::Connection => match request.command.name {
            "PING" | "ECHO" | "UNWATCH" => true,
            name => name.starts_with("CLIENT|") && name != "CLIENT|GETNAME",
        },
        ParsedCommand::Store(_) | ParsedCommand::Script(_) => false,
    }
}
