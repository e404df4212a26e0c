//! Serves one client: takes its requests, has them answered, and sends the replies in their order.
//!
//! A request passes through these files:
//!
//! 1. `socket.rs` reads the bytes, and cuts them into whole requests.
//! 2. `execution.rs` answers a request itself, or has `batching.rs` put it into a batch.
//! 3. `proposals.rs` passes a batch with writes to `writing.rs`, and a batch of reads to `reading.rs`.
//! 4. `gathering.rs` lets the batches of many clients share one log entry, or one round of reads.

use std::io;
use std::net::IpAddr;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Instant;

use quorate::ReadLevel;
use smallvec::SmallVec;

use super::access::ClientAccess;
use super::budget::{ClientAccount, Holding};
use super::census::Census;
use super::clients::NewClient;
use super::closings::CloseReason;
use super::passwords::Login;
use super::planned_stop::{ConnectionStop, PlannedStop, STOPS};
use super::proposals::Proposals;
use super::seekers::LookTimer;
use super::sentinel_port::SentinelPort;
use super::socket::{ClientSocket, NO_MEMORY, PIPELINE_PAUSE, TOO_MUCH};
use super::subscriptions::Subscriptions;
use super::transaction::{Transaction, WatchList};
use crate::commands::ErrorReply;
use crate::commands::table::CommandSpec;
use crate::resp::RespReplies;
use crate::resp::request::Malformed;
use crate::store::cost::PendingWrites;
use crate::store::inbox::{Inbox, InboxState};
use crate::store::waiting::ClientRoom;

/// A batch ends once its replies may have this many bytes.
pub(super) const BATCH_REPLY_BYTES: usize = 1 << 20;
/// A connection keeps a buffer of up to so many bytes for its next requests.
const KEPT_REQUEST_BYTES: usize = 1 << 10;
/// On its way to the log, a request exists so many times.
const COPIES: usize = 3;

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
    pub(super) login: Arc<Login>,
    pub(super) is_admitted: Arc<AtomicBool>,
    pub(super) watched: WatchList,
    pub(super) subscriptions: Subscriptions,
    /// The requests since `MULTI`.
    pub(super) transaction: Option<Transaction>,
    pub(super) is_over: bool,
    pub(super) look: LookTimer,
    pub(super) room: ClientRoom,
    pub(super) has_left: Arc<AtomicBool>,
    /// The writes of the last batch. This node may not have applied that batch yet.
    pub(super) written: PendingWrites,
    /// A request has waited in vain for a majority, since the connection last took requests.
    pub(super) has_given_up: bool,
    /// The requests at hand have waited behind such a request, so they get their error at once.
    pub(super) is_overdue: bool,
    /// The connection ends once the requests at hand are answered: see `seekers.rs`.
    pub(super) is_sent_away: bool,
    /// The node has caught up with the cluster since the requests at hand arrived, and since their last write.
    pub(super) has_caught_up: bool,
    /// What the other nodes have said for the `PUBSUB` among the requests at hand.
    pub(super) census: Option<Box<Result<Census, ErrorReply>>>,
    /// The commands whose time is not counted yet.
    untimed: SmallVec<&'static CommandSpec, 4>,
}

/// Serves the client until it leaves, or until the server stops. A stopping server still answers the
/// requests that it has read.
pub(super) async fn serve(
    mut socket: ClientSocket,
    account: &Arc<ClientAccount>,
    client: NewClient,
) -> io::Result<()> {
    let stop = Arc::clone(&client.stop);
    let mut connection = Connection::new(client, &socket, account);

    tokio::select! {
        served = connection.converse(&mut socket, account, &stop) => served?,
        () = account.evicted() => {
            connection.close(CloseReason::Memory, NO_MEMORY);
            if socket.drop_replies() {
                socket.send_last_error(TOO_MUCH)?;
            }
        }
    }

    connection.proposals.counters.note_traffic(socket.traffic);

    // The subscriptions end now, because a slow client can make the closing take long.
    drop(connection);
    tokio::select! {
        closed = socket.close() => closed,
        () = account.evicted() => Ok(()),
    }
}

impl Connection {
    fn new(client: NewClient, socket: &ClientSocket, account: &Arc<ClientAccount>) -> Connection {
        let NewClient { id, address, proposals, sentinel, access, login, is_admitted, .. } = client;
        let inbox = Inbox::new(id, account.room_for(Holding::Messages));
        let subscribers = match &sentinel {
            Some(port) => &port.subscribers,
            None => proposals.store.subscribers(),
        };

        Connection {
            id,
            address,
            subscriptions: Subscriptions::new(Arc::clone(subscribers), inbox),
            sentinel,
            level: proposals.reads,
            proposals,
            database: 0,
            access,
            login,
            is_admitted,
            watched: WatchList::default(),
            replies: RespReplies::default(),
            name: Vec::new(),
            transaction: None,
            is_over: false,
            look: LookTimer::new(),
            room: account.room_for(Holding::Replies),
            has_left: Arc::clone(&socket.has_left),
            written: PendingWrites::default(),
            has_given_up: false,
            is_overdue: false,
            is_sent_away: false,
            has_caught_up: false,
            census: None,
            untimed: SmallVec::new(),
        }
    }

    /// Each turn of the loop answers some requests, or waits for the client.
    async fn converse(
        &mut self,
        socket: &mut ClientSocket,
        account: &ClientAccount,
        stop: &PlannedStop,
    ) -> io::Result<()> {
        let mut stop = ConnectionStop::new(stop, self.sentinel.is_none());
        let mut next_stage = pin!(stop.next_stage());
        if stop.has_begun() {
            socket.stop_reading();
        }

        let mut requests = Vec::new();
        let mut answered_bytes = 0;
        while !self.is_over {
            self.proposals.counters.note_traffic(std::mem::take(&mut socket.traffic));
            if answered_bytes == requests.len() {
                answered_bytes = 0;
                self.take_requests(socket, &mut requests)?;
            }

            let is_subscriber = self.subscriptions.len() > 0;
            if !self.is_over && (is_subscriber || socket.inbox != InboxState::Empty) {
                self.send_messages(socket, !requests.is_empty())?;
            }
            if self.is_over {
                break;
            }

            if socket.has_overflowed || !account.hold(Holding::Requests, self.held_bytes(&requests))
            {
                account.hold(Holding::Requests, 0);
                self.close(CloseReason::Memory, NO_MEMORY);
                return socket.send_last_error(TOO_MUCH);
            }

            let is_idle = requests.is_empty() && socket.inbox != InboxState::InsideMessage;
            if !requests.is_empty() && !socket.is_congested() {
                let open = &requests[answered_bytes..];
                answered_bytes += self.answer_and_send(open, socket, account, &mut stop).await?;

                if !socket.is_drained() || answered_bytes < requests.len() {
                    // Commands that need no other node would never let another task run.
                    tokio::task::yield_now().await;
                }
            } else if requests.is_empty() && !socket.is_drained() {
                // The socket had only empty requests so far, and has more.
                tokio::task::yield_now().await;
            } else if requests.is_empty() && self.is_in_transaction() && socket.resume_reading() {
                stop.extend();
            } else if is_idle && self.has_left.load(Relaxed) {
                break;
            } else if is_idle && stop.is_closing() {
                self.close(CloseReason::Stop, STOPS);
            } else {
                if requests.is_empty() && !socket.has_unsent() {
                    stop.release();
                }
                let may_close = is_idle && !stop.awaits_transaction();
                tokio::select! {
                    biased;
                    exchanged = socket.exchange() => exchanged?,
                    () = self.subscriptions.inbox.changed(), if is_subscriber => {}
                    () = &mut next_stage, if may_close || !stop.has_begun() => {}
                    // A client that does not read its replies must not keep the others waiting.
                    () = pause(), if stop.is_delayed() => stop.release(),
                }
                if socket.inbox != InboxState::Empty {
                    self.proposals.message_turns.wait().await;
                }
            }

            if stop.begin_if_due() {
                next_stage.set(stop.next_stage());
                Box::pin(socket.read_last_pipeline()).await?;
            }
        }
        Ok(())
    }

    /// Answers the first requests, and returns the number of their bytes.
    async fn answer_and_send(
        &mut self,
        requests: &[u8],
        socket: &mut ClientSocket,
        account: &ClientAccount,
        stop: &mut ConnectionStop<'_>,
    ) -> io::Result<usize> {
        let began = Instant::now();
        let answered_bytes = if stop.is_out_of_time() {
            self.refuse_all(requests)
        } else {
            socket.exchange_during(pin!(self.answer(requests))).await?
        };
        self.proposals.counters.share_time(&std::mem::take(&mut self.untimed), began.elapsed());

        if stop.is_extended() && self.is_in_transaction() {
            stop.extend();
        } else if stop.is_extended() {
            // The reply to `EXEC` waits for this, or the client would begin its next transaction in time.
            stop.end_extension();
            Box::pin(socket.read_last_pipeline()).await?;
        }

        // From here on, the socket's buffer accounts for the replies.
        account.hold(Holding::Replies, 0);
        socket.send(std::mem::take(&mut self.replies.bytes))?;
        Ok(answered_bytes)
    }

    pub(super) fn count(&mut self, command: &'static CommandSpec) {
        self.proposals.counters.count(command);
        self.untimed.push(command);
    }

    /// Whether the client has sent `WATCH` or `MULTI`, and not yet their end.
    fn is_in_transaction(&self) -> bool {
        self.transaction.is_some() || !self.watched.is_empty()
    }

    /// Replaces the answered requests by the next ones, or ends the connection.
    fn take_requests(
        &mut self,
        socket: &mut ClientSocket,
        requests: &mut Vec<u8>,
    ) -> io::Result<()> {
        if self.is_sent_away {
            let why = "it uses Sentinel, and should find a node that serves";
            self.close(CloseReason::NoCluster, why);
            return Ok(());
        }

        if requests.capacity() > KEPT_REQUEST_BYTES {
            *requests = Vec::new();
        }
        requests.clear();
        self.has_caught_up = false;
        self.census = None;
        self.is_overdue = std::mem::take(&mut self.has_given_up);

        match socket.take_requests(requests) {
            Ok(()) => {}
            Err(Malformed::Http) => self.close(CloseReason::Protocol, "it speaks HTTP"),
            Err(malformed) => {
                let why = malformed.to_string().replace(char::is_control, "?");
                self.close(CloseReason::Protocol, &why);
                socket.send_last_error(&format!("ERR Protocol error: {malformed}"))?;
            }
        }
        Ok(())
    }

    /// The memory for these requests, and for what earlier requests have left in the connection.
    fn held_bytes(&self, requests: &[u8]) -> usize {
        let queued = self.transaction.as_ref().map_or(0, Transaction::bytes);
        COPIES * (requests.len() + queued + self.watched.bytes) + self.subscriptions.bytes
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

    pub(super) fn add_replies(&mut self, replies: Vec<u8>) {
        match self.replies.bytes.is_empty() {
            true => self.replies.bytes = replies,
            false => self.replies.bytes.extend_from_slice(&replies),
        }
    }

    pub(super) fn has_room(&self, bytes: usize) -> bool {
        (self.room)(bytes)
    }
}

/// Unlike `sleep`, this reads the clock only if it is polled.
async fn pause() {
    tokio::time::sleep(PIPELINE_PAUSE).await;
}
