//! Serves one client: executes the requests that came together in one batch, and replies in their order.

use std::io;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use quorate::ReadLevel;
use tokio::net::TcpStream;
use tokio::sync::watch;
use tracing::debug;

use super::budget::{ClientAccount, Holding};
use super::commands::{self, ParsedCommand};
use super::proposals::{Caller, NO_LEADER, Proposals, Unanswered, aside};
use super::socket::{ClientSocket, TOO_MUCH};
use super::transaction::Transaction;
use crate::resp::RespReplies;
use crate::resp::request::{self, Malformed};
use crate::store::operation::StoreOperation;
use crate::store::waiting::ClientRoom;

/// A batch ends once its replies may have this many bytes.
pub(super) const BATCH_REPLY_BYTES: usize = 1 << 20;
/// On its way to the log, a request exists so many times.
const COPIES: usize = 3;

/// A client, and what it has chosen for its connection.
pub(super) struct Connection {
    pub(super) id: u64,
    pub(super) proposals: Arc<Proposals>,
    pub(super) replies: RespReplies,
    pub(super) level: ReadLevel,
    pub(super) name: Vec<u8>,
    /// The requests since `MULTI`.
    pub(super) transaction: Option<Transaction>,
    pub(super) is_over: bool,
    room: ClientRoom,
    has_left: Arc<AtomicBool>,
    /// The longest request of the last batch. This node may not have applied that batch yet.
    written: usize,
    /// A request has waited in vain for a majority, since the connection last took requests.
    has_given_up: bool,
    /// The requests at hand have waited behind such a request, so they get their error at once.
    is_overdue: bool,
}

/// Serves the client until it leaves, or until the server stops. A stopping server still answers the
/// requests that it has read.
pub(super) async fn serve(
    stream: TcpStream,
    account: Arc<ClientAccount>,
    proposals: Arc<Proposals>,
    stopping: watch::Receiver<bool>,
) -> io::Result<()> {
    let mut socket = ClientSocket::new(stream, Arc::clone(&account));
    let for_replies = Arc::clone(&account);
    let connection = Connection {
        id: account.id,
        level: proposals.reads,
        proposals,
        replies: RespReplies::default(),
        name: Vec::new(),
        transaction: None,
        is_over: false,
        room: Arc::new(move |bytes| for_replies.hold(Holding::Replies, bytes)),
        has_left: Arc::clone(&socket.has_left),
        written: 0,
        has_given_up: false,
        is_overdue: false,
    };
    let served = async {
        connection.converse(&mut socket, &account, stopping).await?;
        socket.close().await
    };
    tokio::select! {
        served = served => return served,
        () = account.evicted() => {}
    }
    if socket.drop_replies() {
        socket.send(error(TOO_MUCH))?;
    }
    socket.close().await
}

fn error(text: &str) -> Vec<u8> {
    let mut reply = RespReplies::default();
    reply.error(text);
    reply.bytes
}

impl Connection {
    async fn converse(
        mut self,
        socket: &mut ClientSocket,
        account: &ClientAccount,
        mut stopping: watch::Receiver<bool>,
    ) -> io::Result<()> {
        let (mut requests, mut done, mut is_stopping) = (Vec::new(), 0, false);
        while !self.is_over {
            if done == requests.len() {
                (requests, done) = (Vec::new(), 0);
                self.is_overdue = std::mem::take(&mut self.has_given_up);
                match socket.take_requests(&mut requests) {
                    Ok(()) => {}
                    Err(Malformed::Http) => {
                        debug!("closed a connection that spoke HTTP to the port for Redis clients");
                        return Ok(());
                    }
                    Err(malformed) => {
                        return socket.send(error(&format!("ERR Protocol error: {malformed}")));
                    }
                }
            }
            let queued = self.transaction.as_ref().map_or(0, Transaction::bytes);
            if socket.has_overflowed
                || !account.hold(Holding::Requests, COPIES * (requests.len() + queued))
            {
                account.hold(Holding::Requests, 0);
                return socket.send(error(TOO_MUCH));
            }
            if !requests.is_empty() && !socket.is_congested() {
                let answered = {
                    let mut answer = pin!(self.answer(&requests[done..]));
                    loop {
                        tokio::select! {
                            biased;
                            answered = &mut answer => break answered,
                            exchanged = socket.exchange() => exchanged?,
                        }
                    }
                };
                done += answered;
                account.hold(Holding::Replies, 0);
                socket.send(std::mem::take(&mut self.replies.bytes))?;
                if !socket.is_drained() || done < requests.len() {
                    // Commands that need no other node would never let another task run.
                    tokio::task::yield_now().await;
                }
            } else if requests.is_empty() && !socket.is_drained() {
                tokio::task::yield_now().await;
            } else if requests.is_empty() && (is_stopping || self.has_left.load(Relaxed)) {
                break;
            } else {
                tokio::select! {
                    exchanged = socket.exchange() => exchanged?,
                    _ = stopping.wait_for(|stopping| *stopping), if !is_stopping => {}
                }
            }
            if *stopping.borrow() || stopping.has_changed().is_err() {
                is_stopping = true;
                socket.stop_reading();
            }
        }
        Ok(())
    }

    /// Answers the first requests, and returns the number of their bytes.
    async fn answer(&mut self, requests: &[u8]) -> usize {
        let mut at = 0;
        while !self.is_over && self.replies.bytes.len() < BATCH_REPLY_BYTES {
            let rest = &requests[at..];
            if self.transaction.is_none() {
                let (operations, ends) = aside(rest.len(), || self.batch(rest));
                if !operations.is_empty() {
                    // Sends the replies before the next batch begins to wait.
                    return at + ends[self.execute(operations).await - 1];
                }
            }
            let Some((words, length)) = aside(rest.len(), || request::arguments(rest)) else {
                break;
            };
            at += length;
            match (&mut self.transaction, commands::find(&words)) {
                (Some(transaction), Ok(name))
                    if !["EXEC", "DISCARD", "QUIT", "RESET"].contains(&name) =>
                {
                    transaction.add(name, &rest[..length], &mut self.replies);
                }
                (Some(_), Ok("EXEC")) => {
                    self.execute_transaction().await;
                    break;
                }
                (_, Ok(name)) => self.answer_alone(name, &words[1..]),
                (_, Err(wrong)) => self.refuse(words[0], &wrong),
            }
        }
        at
    }

    /// Answers a command that needs no other node.
    pub(super) fn answer_alone(&mut self, name: &str, arguments: &[&[u8]]) {
        match commands::parse(name, arguments) {
            ParsedCommand::Wrong(error) => self.replies.error(&error),
            _ => self.answer_for_connection(name, arguments),
        }
    }

    /// The operations of the store with which the requests begin, and where the request of each one ends.
    fn batch<'a>(&mut self, requests: &'a [u8]) -> (Vec<StoreOperation<'a>>, Vec<usize>) {
        let (mut operations, mut ends, mut at) = (Vec::new(), Vec::new(), 0);
        let (data, mut longest, mut replies) = (self.proposals.store.now(), 0, 0);
        while let Some((words, length)) = request::arguments(&requests[at..])
            && let Ok(name) = commands::find(&words)
            && let ParsedCommand::Store(operation) = commands::parse(name, &words[1..])
        {
            replies += data.reply_bytes(&operation, self.written.max(longest));
            if replies > BATCH_REPLY_BYTES && !operations.is_empty() {
                break;
            }
            if !operation.is_read() {
                longest = longest.max(length);
            }
            at += length;
            operations.push(operation);
            ends.push(at);
        }
        if !operations.is_empty() {
            self.written = longest;
        }
        (operations, ends)
    }

    /// Executes the first operations or all, and replies to them. Returns their number.
    async fn execute(&mut self, operations: Vec<StoreOperation<'_>>) -> usize {
        let count = operations.len();
        match self.submit(operations, false).await {
            Ok((replies, count)) => {
                self.add_replies(replies);
                count
            }
            Err(error) => {
                let error = error.to_string();
                (0..count).for_each(|_| self.replies.error(&error));
                // A client that has left must not find its later requests applied.
                self.is_over |= self.has_left.load(Relaxed);
                count
            }
        }
    }

    /// Executes operations on the cluster. A pipeline waits for a majority once, not once for each batch.
    pub(super) async fn submit(
        &mut self,
        operations: Vec<StoreOperation<'_>>,
        is_transaction: bool,
    ) -> Result<(Vec<u8>, usize), Unanswered> {
        let is_local =
            || self.level == ReadLevel::Stale && operations.iter().all(StoreOperation::is_read);
        if self.is_overdue && !is_local() {
            return Err(Unanswered::Refused(NO_LEADER));
        }
        let outcome = self.proposals.execute(operations, &self.caller(is_transaction)).await;
        if let Err(Unanswered::Refused(NO_LEADER) | Unanswered::Unknown(NO_LEADER)) = outcome {
            (self.has_given_up, self.is_overdue) = (true, true);
        }
        outcome
    }

    pub(super) fn add_replies(&mut self, replies: Vec<u8>) {
        match self.replies.bytes.is_empty() {
            true => self.replies.bytes = replies,
            false => self.replies.bytes.extend_from_slice(&replies),
        }
    }

    fn caller(&self, is_transaction: bool) -> Caller {
        Caller {
            protocol: self.replies.protocol,
            level: self.level,
            is_transaction,
            room: Arc::clone(&self.room),
            has_left: Arc::clone(&self.has_left),
            ..Caller::server()
        }
    }

    pub(super) fn has_room(&self, bytes: usize) -> bool {
        (self.room)(bytes)
    }
}
