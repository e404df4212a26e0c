//! Serves one client: executes the requests that came together in one batch, and replies in their order.

use std::io;
use std::net::IpAddr;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use quorate::ReadLevel;
use tokio::time::{Instant, sleep};

use super::access::ClientAccess;
use super::batching::RequestBatch;
use super::budget::{ClientAccount, Holding};
use super::caller::{Caller, CallerKind, NO_LEADER, Unanswered};
use super::clients::NewClient;
use super::closings::CloseReason;
use super::mixing;
use super::planned_stop::{PlannedStop, StopStage};
use super::proposals::{Proposals, aside};
use super::seekers::LookTimer;
use super::sentinel_port::SentinelPort;
use super::socket::{ClientSocket, NO_MEMORY, PIPELINE_PAUSE, TOO_MUCH};
use super::subscriptions::{SUBSCRIBING, Subscriptions};
use super::transaction::{Transaction, WatchList};
use crate::commands::table::CommandSpec;
use crate::commands::{self, ParsedCommand};
use crate::resp::RespReplies;
use crate::resp::request::{self, Malformed};
use crate::script::job::ScriptJob;
use crate::store::cost::PendingWrites;
use crate::store::inbox::{Inbox, InboxState};
use crate::store::operation::StoreOperation;
use crate::store::waiting::ClientRoom;

/// A batch ends once its replies may have this many bytes.
pub(super) const BATCH_REPLY_BYTES: usize = 1 << 20;
/// A connection keeps a buffer of up to so many bytes for its next requests.
const KEPT_REQUEST_BYTES: usize = 1 << 10;
/// On its way to the log, a request exists so many times.
const COPIES: usize = 3;

const STOPS: &str = "the node stops";

/// The commands of a batch, and where the request of each one ends.
pub(super) type RequestEnds = Vec<(&'static CommandSpec, usize)>;

/// A client, and what it has chosen for its connection.
pub(super) struct Connection {
    pub(super) id: u64,
    pub(super) address: IpAddr,
    pub(super) proposals: Arc<Proposals>,
    /// Set if the client has connected to the port for Sentinel.
    pub(super) sentinel: Option<Arc<SentinelPort>>,
    pub(super) replies: RespReplies,
    pub(super) level: ReadLevel,
    pub(super) name: Vec<u8>,
    pub(super) database: u8,
    pub(super) access: Arc<ClientAccess>,
    pub(super) is_admitted: Arc<AtomicBool>,
    pub(super) watched: WatchList,
    pub(super) subscriptions: Subscriptions,
    /// The requests since `MULTI`.
    pub(super) transaction: Option<Transaction>,
    pub(super) is_over: bool,
    pub(super) look: LookTimer,
    room: ClientRoom,
    has_left: Arc<AtomicBool>,
    /// The writes of the last batch. This node may not have applied that batch yet.
    pub(super) written: PendingWrites,
    /// A request has waited in vain for a majority, since the connection last took requests.
    has_given_up: bool,
    /// The requests at hand have waited behind such a request, so they get their error at once.
    is_overdue: bool,
    /// The connection ends once the requests at hand are answered: see `seekers.rs`.
    is_sent_away: bool,
    /// The node has caught up with the cluster since the requests at hand arrived, and since their last write.
    pub(super) has_caught_up: bool,
}

/// Serves the client until it leaves, or until the server stops. A stopping server still answers the
/// requests that it has read.
pub(super) async fn serve(
    mut socket: ClientSocket,
    account: &Arc<ClientAccount>,
    NewClient { id, address, proposals, sentinel, access, stop, is_admitted }: NewClient,
) -> io::Result<()> {
    let (for_replies, for_messages) = (Arc::clone(account), Arc::clone(account));
    let inbox =
        Inbox::new(id, address, Arc::new(move |bytes| for_messages.hold(Holding::Messages, bytes)));
    let subscribers = sentinel.as_ref().map_or(proposals.store.subscribers(), |it| &it.subscribers);
    let mut connection = Connection {
        id,
        address,
        subscriptions: Subscriptions::new(Arc::clone(subscribers), inbox),
        sentinel,
        level: proposals.reads,
        proposals,
        database: 0,
        access,
        is_admitted,
        watched: WatchList::default(),
        replies: RespReplies::default(),
        name: Vec::new(),
        transaction: None,
        is_over: false,
        look: LookTimer::new(),
        room: Arc::new(move |bytes| for_replies.hold(Holding::Replies, bytes)),
        has_left: Arc::clone(&socket.has_left),
        written: PendingWrites::default(),
        has_given_up: false,
        is_overdue: false,
        is_sent_away: false,
        has_caught_up: false,
    };
    tokio::select! {
        served = connection.converse(&mut socket, account, &stop) => served?,
        () = account.evicted() => {
            connection.close(CloseReason::Memory, NO_MEMORY);
            if socket.drop_replies() {
                socket.send_last_error(TOO_MUCH)?;
            }
        }
    }
    drop(connection);
    tokio::select! {
        closed = socket.close() => closed,
        () = account.evicted() => Ok(()),
    }
}

impl Connection {
    async fn converse(
        &mut self,
        socket: &mut ClientSocket,
        account: &ClientAccount,
        stop: &PlannedStop,
    ) -> io::Result<()> {
        let last_stage = self.sentinel.as_ref().map_or(StopStage::Draining, |_| StopStage::Closing);
        let mut busy = self.sentinel.is_none().then(|| stop.enter());
        let mut draining = pin!(stop.reached(last_stage));
        let mut closing = pin!(stop.reached(StopStage::Closing));
        let mut is_stopping = stop.has_reached(last_stage);
        if is_stopping {
            socket.stop_reading();
        }
        let mut requests = Vec::new();
        let mut done = 0;
        while !self.is_over {
            if done == requests.len() {
                done = 0;
                self.take_requests(socket, &mut requests)?;
            }
            let is_subscriber = self.subscriptions.len() > 0;
            if !self.is_over && (is_subscriber || socket.inbox != InboxState::Empty) {
                self.send_messages(socket, !requests.is_empty())?;
            }
            if self.is_over {
                break;
            }
            let queued =
                self.transaction.as_ref().map_or(0, Transaction::bytes) + self.watched.bytes;
            let held = COPIES * (requests.len() + queued) + self.subscriptions.bytes;
            if socket.has_overflowed || !account.hold(Holding::Requests, held) {
                account.hold(Holding::Requests, 0);
                self.close(CloseReason::Memory, NO_MEMORY);
                return socket.send_last_error(TOO_MUCH);
            }
            let is_done = requests.is_empty() && socket.inbox != InboxState::InsideMessage;
            if !requests.is_empty() && !socket.is_congested() {
                done += if is_stopping && self.sentinel.is_none() && stop.is_out_of_time() {
                    self.refuse_all(&requests[done..])
                } else {
                    socket.exchange_during(pin!(self.answer(&requests[done..]))).await?
                };
                account.hold(Holding::Replies, 0);
                socket.send(std::mem::take(&mut self.replies.bytes))?;
                if !socket.is_drained() || done < requests.len() {
                    // Commands that need no other node would never let another task run.
                    tokio::task::yield_now().await;
                }
            } else if requests.is_empty() && !socket.is_drained() {
                tokio::task::yield_now().await;
            } else if is_done && self.has_left.load(Relaxed) {
                break;
            } else if is_done && is_stopping && stop.has_reached(StopStage::Closing) {
                self.close(CloseReason::Stop, STOPS);
            } else {
                if is_stopping && requests.is_empty() && !socket.has_unsent() {
                    busy = None;
                }
                let delays_stop = is_stopping && busy.is_some();
                tokio::select! {
                    exchanged = socket.exchange() => exchanged?,
                    () = self.subscriptions.inbox.changed(), if is_subscriber => {}
                    () = &mut draining, if !is_stopping => {}
                    () = &mut closing, if is_done && is_stopping => {}
                    // A client that does not read its replies must not keep the others waiting.
                    () = async { sleep(PIPELINE_PAUSE).await }, if delays_stop => busy = None,
                }
                if socket.inbox != InboxState::Empty {
                    self.proposals.message_turns.wait().await;
                }
            }
            if !is_stopping && stop.has_reached(last_stage) {
                is_stopping = true;
                Box::pin(socket.read_last_pipeline()).await?;
                socket.stop_reading();
            }
        }
        Ok(())
    }

    /// Replaces the answered requests by the next ones, or ends the connection.
    fn take_requests(
        &mut self,
        socket: &mut ClientSocket,
        requests: &mut Vec<u8>,
    ) -> io::Result<()> {
        if self.is_sent_away {
            self.close(
                CloseReason::NoCluster,
                "it uses Sentinel, and should find a node that serves",
            );
            return Ok(());
        }
        if requests.capacity() > KEPT_REQUEST_BYTES {
            *requests = Vec::new();
        }
        requests.clear();
        self.has_caught_up = false;
        self.is_overdue = std::mem::take(&mut self.has_given_up);
        match socket.take_requests(requests) {
            Ok(()) => {}
            Err(Malformed::Http) => self.close(CloseReason::Protocol, "it speaks HTTP"),
            Err(malformed) => {
                self.close(
                    CloseReason::Protocol,
                    &malformed.to_string().replace(char::is_control, "?"),
                );
                socket.send_last_error(&format!("ERR Protocol error: {malformed}"))?;
            }
        }
        Ok(())
    }

    /// Ends the connection against the client's will, after the replies so far.
    pub(super) fn close(&mut self, reason: CloseReason, why: &str) {
        if !self.is_over {
            self.proposals.counters.closed.note(self.address, reason, why);
        }
        self.is_over = true;
    }

    pub(super) fn is_admitted(&self) -> bool {
        self.is_admitted.load(Relaxed)
    }

    /// Answers the first requests, and returns the number of their bytes.
    async fn answer(&mut self, requests: &[u8]) -> usize {
        let mut at = 0;
        while !self.is_over && self.replies.bytes.len() < BATCH_REPLY_BYTES {
            let (rest, is_admitted) = (&requests[at..], self.is_admitted());
            let has_data = is_admitted && self.sentinel.is_none();
            if self.transaction.is_none() && has_data && !self.only_listens() {
                let batch = aside(rest.len(), || self.batch(rest));
                if !batch.ends.is_empty() {
                    // Sends the replies before the next batch begins to wait.
                    return at + self.execute(batch, rest).await;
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
            self.proposals.counters.count(command);
            let only_listens = self.only_listens();
            match (&mut self.transaction, command.name) {
                (_, name)
                    if !is_admitted && !["AUTH", "HELLO", "QUIT", "RESET"].contains(&name) =>
                {
                    self.replies.error("NOAUTH Authentication required.");
                }
                (Some(transaction), name)
                    if !["EXEC", "DISCARD", "QUIT", "RESET"].contains(&name) =>
                {
                    transaction.add(name, &rest[..length], &mut self.replies);
                }
                (None, name) if SUBSCRIBING.contains(&name) => {
                    Box::pin(self.change_subscriptions(name, &words[1..])).await;
                }
                (_, name) if only_listens && !["PING", "QUIT", "RESET"].contains(&name) => {
                    self.replies.error(&format!(
                        "ERR Can't execute '{}': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / \
                         RESET are allowed in this context",
                        name.to_lowercase()
                    ));
                }
                (Some(_), "EXEC") => {
                    Box::pin(self.execute_transaction()).await;
                    break;
                }
                (None, "WATCH") => Box::pin(self.watch(&words[1..])).await,
                _ => self.answer_alone(command, &words[1..]),
            }
        }
        at
    }

    /// Answers all requests with an error, because the stop has no time left. Returns the number of their bytes.
    fn refuse_all(&mut self, requests: &[u8]) -> usize {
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

    /// Executes the first requests of a batch or all, and replies to them. Returns the number of their bytes.
    async fn execute(&mut self, batch: RequestBatch<'_>, requests: &[u8]) -> usize {
        let RequestBatch { operations, ends, has_local } = batch;
        let requests = &requests[..ends[ends.len() - 1].1];
        let outcome = if operations.is_empty() {
            let requests = requests.to_vec();
            let (database, protocol) = (self.database, self.replies.protocol);
            let job = ScriptJob { requests, database, protocol, transaction: None };
            Box::pin(self.submit_scripts(job, ends.len())).await
        } else {
            self.submit(operations, false).await
        };
        let (replies, mut count) = outcome.unwrap_or_else(|error| {
            // A client that has left must not find its later requests applied.
            self.is_over |= self.has_left.load(Relaxed);
            (mixing::failures(&ends, &error.to_string()), ends.len())
        });
        if has_local {
            let bytes = requests.len() + replies.len();
            count = aside(bytes, || self.add_replies_with_local(requests, &replies, count));
        } else {
            self.add_replies(replies);
        }
        if count == 0 {
            // The job has given back its first transaction, which then runs by itself.
            self.answer_alone(ends[0].0, &[]);
        }
        let count = count.max(1);
        ends[..count].iter().for_each(|(command, _)| self.proposals.counters.count(command));
        ends[count - 1].1
    }

    /// Executes operations on the cluster.
    pub(super) async fn submit(
        &mut self,
        operations: Vec<StoreOperation<'_>>,
        is_transaction: bool,
    ) -> Result<(Vec<u8>, usize), Unanswered> {
        let is_local = self.level == ReadLevel::Stale
            && operations
                .iter()
                .all(|it| it.is_read() && !matches!(it, StoreOperation::Unchanged(_)));
        let count = if is_transaction { 1 } else { operations.len() };
        let may_write = !operations.iter().all(StoreOperation::is_read);
        let outcome = match self.caller(is_transaction, is_local) {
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
        self.heed(outcome, count)
    }

    /// Runs the scripts of so many commands.
    pub(super) async fn submit_scripts(
        &mut self,
        job: ScriptJob,
        count: usize,
    ) -> Result<(Vec<u8>, usize), Unanswered> {
        self.has_caught_up = false;
        let outcome = match self.caller(false, false) {
            Ok(caller) => self.unless_lost(self.proposals.run_scripts(job, &caller), true).await,
            Err(overdue) => Err(overdue),
        };
        self.heed(outcome, count)
    }

    /// Notes the outcome of so many commands. A pipeline waits for a majority once, not once for each batch.
    pub(super) fn heed<T>(
        &mut self,
        outcome: Result<T, Unanswered>,
        count: usize,
    ) -> Result<T, Unanswered> {
        outcome.map_err(|error| {
            self.proposals.counters.unanswered.fetch_add(count as u64, Relaxed);
            self.is_sent_away |= self.is_sent_away_by(&error);
            if let Unanswered::Refused(NO_LEADER) | Unanswered::Unknown(NO_LEADER) = error {
                (self.has_given_up, self.is_overdue) = (true, true);
            }
            self.proposals.explain(error)
        })
    }

    pub(super) fn add_replies(&mut self, replies: Vec<u8>) {
        match self.replies.bytes.is_empty() {
            true => self.replies.bytes = replies,
            false => self.replies.bytes.extend_from_slice(&replies),
        }
    }

    /// The client as a caller, unless its requests are overdue. A local read asks no other node.
    pub(super) fn caller(
        &self,
        is_transaction: bool,
        is_local: bool,
    ) -> Result<Caller, Unanswered> {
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

    pub(super) fn has_room(&self, bytes: usize) -> bool {
        (self.room)(bytes)
    }
}
