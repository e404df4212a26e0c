//! Moves the bytes of one client in both directions at once. It goes on reading while replies wait, because
//! a client may send a whole pipeline before it reads.

use std::future::poll_fn;
use std::io::{self, ErrorKind};
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::task::coop::unconstrained;
use tokio::time::{Instant, timeout};

use super::budget::{ClientAccount, Holding};
use crate::resp::RespReplies;
use crate::resp::request::{Malformed, RequestScanner};
use crate::store::inbox::InboxState;

/// Requests are executed in batches of about this size. A longer entry would need several rounds of
/// replication.
const BATCH_BYTES: usize = 48 << 10;
/// The least that a buffer grows by, and the most that an empty one keeps.
const READ_BYTES: usize = 16 << 10;
/// While so many bytes of replies are unsent, further requests wait.
const UNSENT_BYTES: usize = 4 << 20;
/// How long a closing connection waits for a client that neither reads nor writes.
const FAREWELL: Duration = Duration::from_secs(10);
/// How long a closed connection discards what the client still sends.
const LINGER: Duration = Duration::from_secs(1);
/// A stop does not wait for a client that pauses for so long.
pub(super) const PIPELINE_PAUSE: Duration = Duration::from_millis(50);
/// A stop waits for at most so much of a pipeline.
const LAST_PIPELINE_TIME: Duration = Duration::from_secs(1);
const LAST_PIPELINE_BYTES: usize = 4 << 20;
/// The most bytes of requests, and of unsent replies, before a client has given the password.
const STRANGER_BYTES: usize = 4 << 10;

/// The reply with which a client loses its connection when memory for clients runs out.
pub(super) const TOO_MUCH: &str = "ERR this client holds too much memory in requests and unread replies: \
                                   send less at a time, and read the replies";

/// The same for the log.
pub(super) const NO_MEMORY: &str = "it holds too much memory in requests and unread replies";

/// A TCP connection, with or without TLS.
pub(super) trait ClientStream: AsyncRead + AsyncWrite + Unpin + Send {}

impl<T: AsyncRead + AsyncWrite + Unpin + Send> ClientStream for T {}

/// The connection of a client, with its buffers.
pub(super) struct ClientSocket {
    stream: Box<dyn ClientStream>,
    account: Arc<ClientAccount>,
    is_admitted: Arc<AtomicBool>,
    input: ByteQueue,
    output: ByteQueue,
    scanner: RequestScanner,
    /// The first request in `input` is not complete.
    needs_more: bool,
    /// The client sends nothing more. It may still read.
    pub(super) has_left: Arc<AtomicBool>,
    /// Requests were dropped for lack of memory, so no later one may run.
    pub(super) has_overflowed: bool,
    /// The messages that wait behind the output.
    pub(super) inbox: InboxState,
    pub(super) has_had_messages: bool,
    /// What the client sends is discarded.
    is_deaf: bool,
    /// All that has come since [`ClientSocket::stop_reading`], unless that was too much.
    late_input: Option<Vec<u8>>,
    /// The client has read part of a reply, and not yet its end.
    is_inside_reply: bool,
    /// TLS may hold bytes that it has accepted.
    is_unflushed: bool,
    /// The bytes from the client and for it, which the node has not counted yet.
    pub(super) traffic: [u64; 2],
}

/// Bytes that come at the end, and go at the beginning.
#[derive(Default)]
struct ByteQueue {
    bytes: Vec<u8>,
    start: usize,
}

impl ByteQueue {
    fn rest(&self) -> &[u8] {
        &self.bytes[self.start..]
    }

    /// Drops the first bytes, and frees memory once half of it is unused.
    fn advance(&mut self, count: usize) {
        self.start += count;

        let is_half_unused = self.start >= self.rest().len();
        let is_worth_moving = self.rest().is_empty() || self.start >= READ_BYTES;
        if is_half_unused && is_worth_moving {
            self.bytes.drain(..std::mem::take(&mut self.start));
            self.bytes.shrink_to(READ_BYTES);
        }
    }
}

/// Finds the end of the last whole request in an input that only grows.
#[derive(Default)]
struct RequestBoundary {
    scanner: RequestScanner,
    offset: usize,
}

impl RequestBoundary {
    fn is_at_end_of(&mut self, input: &[u8]) -> bool {
        while let Ok(Some(length)) = self.scanner.take(&input[self.offset..], &mut Vec::new()) {
            self.offset += length;
        }
        self.offset == input.len()
    }
}

impl ClientSocket {
    pub(super) fn new(
        stream: Box<dyn ClientStream>,
        account: Arc<ClientAccount>,
        is_admitted: Arc<AtomicBool>,
    ) -> ClientSocket {
        ClientSocket {
            stream,
            account,
            is_admitted,
            input: ByteQueue::default(),
            output: ByteQueue::default(),
            scanner: RequestScanner::default(),
            needs_more: true,
            has_left: Arc::default(),
            has_overflowed: false,
            inbox: InboxState::Empty,
            has_had_messages: false,
            is_deaf: false,
            late_input: None,
            is_inside_reply: false,
            is_unflushed: false,
            traffic: [0, 0],
        }
    }

    /// Whether the client has to read before further requests may run.
    pub(super) fn is_congested(&self) -> bool {
        let most = if self.is_stranger() { STRANGER_BYTES } else { UNSENT_BYTES };
        match self.inbox {
            InboxState::Empty => self.output.rest().len() >= most,
            InboxState::BeforeMessage => self.has_unsent(),
            InboxState::InsideMessage => true,
        }
    }

    pub(super) fn has_unsent(&self) -> bool {
        !self.output.rest().is_empty()
    }

    /// Queues the error with which the connection ends, unless it would become part of a message.
    pub(super) fn send_last_error(&mut self, error: &str) -> io::Result<()> {
        match self.inbox {
            InboxState::InsideMessage => Ok(()),
            InboxState::Empty | InboxState::BeforeMessage => {
                self.send(RespReplies::of_error(error))
            }
        }
    }

    fn is_stranger(&self) -> bool {
        !self.is_admitted.load(Relaxed)
    }

    /// Appends the next complete requests to `requests`. An error comes after the requests before it.
    pub(super) fn take_requests(&mut self, requests: &mut Vec<u8>) -> Result<(), Malformed> {
        // A stranger's requests are taken one by one, because each may be the password.
        let most = if self.is_stranger() { 1 } else { BATCH_BYTES };
        let mut taken = 0;
        while taken < most && !self.needs_more {
            match self.scanner.take(&self.input.rest()[taken..], requests) {
                Ok(Some(length)) => taken += length,
                Ok(None) => self.needs_more = true,
                Err(error) if requests.is_empty() => return Err(error),
                Err(_) => break,
            }
        }
        self.input.advance(taken);

        if requests.is_empty() && self.is_stranger() && self.input.rest().len() >= STRANGER_BYTES {
            return Err(Malformed::Unauthenticated);
        }
        self.charge_buffers();
        Ok(())
    }

    /// Whether all complete requests were taken.
    pub(super) fn is_drained(&self) -> bool {
        self.needs_more
    }

    /// Queues whole replies, and sends what the system takes at once.
    pub(super) fn send(&mut self, replies: Vec<u8>) -> io::Result<()> {
        self.traffic[1] += replies.len() as u64;
        match self.output.rest() {
            [] => self.output = ByteQueue { bytes: replies, start: 0 },
            _ => self.output.bytes.extend_from_slice(&replies),
        }
        // The next exchange waits for the rest.
        self.write(&mut Context::from_waker(Waker::noop()))?;
        self.charge_buffers();
        Ok(())
    }

    /// Waits until the socket is ready, and reads or writes once. Safe to cancel.
    pub(super) async fn exchange(&mut self) -> io::Result<()> {
        // A full buffer slows the client down. But a congested client may read only after it has sent everything.
        let has_little = self.needs_more || self.input.rest().len() < 2 * BATCH_BYTES;
        self.transfer(has_little || self.is_congested()).await
    }

    async fn transfer(&mut self, wants_more: bool) -> io::Result<()> {
        let room = self.room(wants_more);
        poll_fn(|context| {
            let has_written = self.write(context)?;
            let has_read = self.read(room, context)?;
            if has_written || has_read { Poll::Ready(io::Result::Ok(())) } else { Poll::Pending }
        })
        .await?;

        self.charge_buffers();
        Ok(())
    }

    /// How many bytes the next read may take.
    fn room(&self, wants_more: bool) -> usize {
        match self.is_stranger() {
            true => STRANGER_BYTES.saturating_sub(self.input.rest().len()),
            false if wants_more => usize::MAX,
            false => 0,
        }
    }

    /// Reads and writes until the work is done.
    pub(super) async fn exchange_during<T>(
        &mut self,
        mut work: Pin<&mut impl Future<Output = T>>,
    ) -> io::Result<T> {
        loop {
            tokio::select! {
                biased;
                done = &mut work => return Ok(done),
                exchanged = self.exchange() => exchanged?,
            }
        }
    }

    /// Reads the rest of a pipeline, and then stops reading. No reply is added meanwhile, so a client that waits for
    /// one begins no other pipeline.
    pub(super) async fn read_last_pipeline(&mut self) -> io::Result<()> {
        // A read that tokio refuses for fairness would look like a pause.
        let has_ended = unconstrained(self.read_until_pause()).await?;

        // The password may be in front of more than a stranger may send.
        let is_whole = has_ended && self.room(true) > 0;
        if !is_whole {
            self.discard();
        }
        self.stop_reading();
        Ok(())
    }

    /// Returns false if the pipeline is too long or too slow, or if its client has given up.
    ///
    /// Pauses between whole requests add up, because a connection that many tasks share has only short ones.
    /// A gap inside a request is no pause. The network causes it, for example by losing a packet.
    async fn read_until_pause(&mut self) -> io::Result<bool> {
        let most = self.input.rest().len() + LAST_PIPELINE_BYTES;
        let mut boundary = RequestBoundary::default();
        let mut waited = Duration::ZERO;
        let mut pause_left = PIPELINE_PAUSE;

        while self.input.rest().len() < most && waited < LAST_PIPELINE_TIME && !self.has_overflowed
        {
            if self.read(self.room(true), &mut Context::from_waker(Waker::noop()))? {
                self.charge_buffers();
                continue;
            }

            // A client that has timed out meanwhile sends its requests again, to the next master.
            if self.has_left.load(Relaxed) {
                return Ok(waited <= PIPELINE_PAUSE);
            }

            let is_between_requests = boundary.is_at_end_of(self.input.rest());
            let patience = if is_between_requests { pause_left } else { LAST_PIPELINE_TIME };
            if patience.is_zero() {
                return Ok(true);
            }

            let began = Instant::now();
            let Ok(transferred) = timeout(patience, self.transfer(true)).await else {
                return Ok(true);
            };
            transferred?;

            waited += began.elapsed();
            if is_between_requests {
                pause_left = pause_left.saturating_sub(began.elapsed());
            }
        }
        Ok(false)
    }

    /// Takes no further requests. Those that were read stay.
    pub(super) fn stop_reading(&mut self) {
        if !self.is_deaf {
            self.late_input = Some(Vec::new());
        }
        self.is_deaf = true;
    }

    /// Undoes [`ClientSocket::stop_reading`]. Returns false if a request was dropped, so that no later one may run.
    pub(super) fn resume_reading(&mut self) -> bool {
        let Some(late) = self.late_input.take() else { return false };
        self.needs_more &= late.is_empty();
        self.input.bytes.extend(late);
        self.is_deaf = false;
        true
    }

    /// Sends the replies that wait, and ends the connection.
    pub(super) async fn close(&mut self) -> io::Result<()> {
        self.discard();
        while !self.output.rest().is_empty() || self.is_unflushed {
            timeout(FAREWELL, self.exchange()).await??;
        }
        timeout(FAREWELL, self.stream.shutdown()).await??;

        // To close a socket with unread bytes would discard the last replies.
        let linger =
            async { while !self.has_left.load(Relaxed) && self.exchange().await.is_ok() {} };
        Ok(timeout(LINGER, linger).await?)
    }

    /// Drops all replies that wait. Returns whether the client could read another one.
    pub(super) fn drop_replies(&mut self) -> bool {
        // The output may begin with the last piece of a message.
        let may_cut_message = self.has_had_messages && self.has_unsent();
        self.output = ByteQueue::default();
        !self.is_inside_reply && !may_cut_message
    }

    /// Reads at most `room` bytes. Returns whether something has happened.
    fn read(&mut self, room: usize, context: &mut Context<'_>) -> io::Result<bool> {
        if room == 0 || self.has_left.load(Relaxed) {
            return Ok(false);
        }

        let before = self.input.bytes.len();
        if self.input.bytes.capacity() - before < room.min(READ_BYTES / 4) {
            self.input.bytes.reserve_exact(READ_BYTES.max(before / 4).min(room));
        }

        let mut stream = (&mut self.stream).take(room as u64);
        let Poll::Ready(read) = pin!(stream.read_buf(&mut self.input.bytes)).poll(context) else {
            return Ok(false);
        };

        self.traffic[0] += (self.input.bytes.len() - before) as u64;
        match read {
            Ok(0) => self.has_left.store(true, Relaxed),
            Ok(_) if self.is_deaf => self.set_aside(before),
            Ok(_) => self.needs_more = false,
            // Many clients close without telling TLS.
            Err(error) if error.kind() == ErrorKind::UnexpectedEof => {
                self.has_left.store(true, Relaxed)
            }
            Err(error) => return Err(error),
        }
        Ok(true)
    }

    /// Takes the bytes from `start` on out of the input.
    fn set_aside(&mut self, start: usize) {
        if let Some(late) = &mut self.late_input {
            late.extend_from_slice(&self.input.bytes[start..]);
        }
        self.late_input.take_if(|late| late.len() > LAST_PIPELINE_BYTES);
        self.input.bytes.truncate(start);
    }

    /// Returns whether something has happened.
    fn write(&mut self, context: &mut Context<'_>) -> io::Result<bool> {
        let mut has_written = false;
        if !self.output.rest().is_empty()
            && let Poll::Ready(written) =
                Pin::new(&mut self.stream).poll_write(context, self.output.rest())?
        {
            self.output.advance(written);
            self.is_inside_reply = !self.output.rest().is_empty();
            self.is_unflushed = true;
            has_written = true;
        }

        let has_flushed =
            self.is_unflushed && Pin::new(&mut self.stream).poll_flush(context)?.is_ready();
        self.is_unflushed &= !has_flushed;
        Ok(has_written || has_flushed)
    }

    /// Charges the buffers to the client's account. If that has no room, the requests are dropped.
    fn charge_buffers(&mut self) {
        let late = self.late_input.as_ref().map_or(0, Vec::len);
        let bytes = self.input.bytes.len() + late + self.output.bytes.len();
        if !self.account.hold(Holding::Buffers, bytes) {
            self.has_overflowed = true;
            self.discard();
            self.account.hold(Holding::Buffers, self.output.bytes.len());
        }
    }

    /// Drops the requests that wait, and all later ones.
    fn discard(&mut self) {
        self.input = ByteQueue::default();
        self.late_input = None;
        self.needs_more = true;
        self.is_deaf = true;
    }
}

impl Drop for ClientSocket {
    fn drop(&mut self) {
        self.account.close();
    }
}

/// What a stop still reads of a connection. The clock is paused, so the machine's speed does not matter.
#[cfg(test)]
mod tests {
    use tokio::time::sleep;

    use super::*;
    use crate::serve::budget::ClientBudget;

    /// The client sends the pieces with a pause after each. Returns the number of requests that the stop takes.
    async fn taken_at_stop(pieces: Vec<String>, pause_millis: u64) -> usize {
        taken_until_close(pieces, pause_millis, Duration::from_secs(60)).await
    }

    /// The same for a client that then waits for its replies with this `patience`, and closes.
    async fn taken_until_close(
        pieces: Vec<String>,
        pause_millis: u64,
        patience: Duration,
    ) -> usize {
        let (server, mut client) = tokio::io::duplex(64 << 10);
        let account = Arc::new(ClientBudget::new(usize::MAX / 2)).open(1);
        let mut socket = ClientSocket::new(Box::new(server), account, Arc::new(true.into()));
        tokio::spawn(async move {
            for piece in pieces {
                client.write_all(piece.as_bytes()).await?;
                sleep(Duration::from_millis(pause_millis)).await;
            }
            sleep(patience).await;
            io::Result::Ok(())
        });

        socket.read_last_pipeline().await.expect("the stream is open");
        count_requests(&mut socket)
    }

    fn count_requests(socket: &mut ClientSocket) -> usize {
        let mut requests = Vec::new();
        while !socket.is_drained() {
            assert!(socket.take_requests(&mut requests).is_ok());
        }
        String::from_utf8_lossy(&requests).matches("INCR").count()
    }

    /// So many requests, in pieces that each end inside one of them.
    fn split_requests(count: usize) -> Vec<String> {
        let mut pieces = vec!["CR n\r\nIN".to_owned(); count + 1];
        pieces[0] = "IN".to_owned();
        pieces[count] = "CR n\r\n".to_owned();
        pieces
    }

    /// The requests that the socket takes if these bytes come between the end of its reading and a resumption.
    async fn taken_after_resuming(late: String) -> Option<usize> {
        let (server, mut client) = tokio::io::duplex(8 << 20);
        let account = Arc::new(ClientBudget::new(usize::MAX / 2)).open(1);
        let mut socket = ClientSocket::new(Box::new(server), account, Arc::new(true.into()));

        client.write_all(b"IN").await.expect("the stream is open");
        socket.read_last_pipeline().await.expect("the stream is open");
        client.write_all(late.as_bytes()).await.expect("the stream is open");
        drop(client);
        while !socket.has_left.load(Relaxed) {
            socket.exchange().await.expect("the stream ends in order");
        }
        assert_eq!(count_requests(&mut socket), 0);

        socket.resume_reading().then(|| count_requests(&mut socket))
    }

    #[tokio::test(start_paused = true)]
    async fn reading_resumes_without_a_gap_or_not_at_all() {
        let late = |count| "CR n\r\n".to_owned() + &"INCR n\r\n".repeat(count);
        assert_eq!(taken_after_resuming(late(10_000)).await, Some(10_001));
        assert_eq!(taken_after_resuming(late(LAST_PIPELINE_BYTES / 8)).await, None);
    }

    #[tokio::test(start_paused = true)]
    async fn short_pauses_between_requests_add_up() {
        for pause in [1, 3, 10, 40] {
            let taken = taken_at_stop(vec!["INCR n\r\n".to_owned(); 2_000], pause).await;
            assert!((1..=1 + 50 / pause as usize).contains(&taken), "{taken} at {pause} ms");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_pipeline_without_pauses_stays_whole() {
        assert_eq!(taken_at_stop(vec!["INCR n\r\n".repeat(100_000)], 0).await, 100_000);
    }

    #[tokio::test(start_paused = true)]
    async fn a_pipeline_stays_whole_on_a_slow_link() {
        assert_eq!(taken_at_stop(split_requests(40), 20).await, 40);
    }

    #[tokio::test(start_paused = true)]
    async fn a_lost_packet_does_not_cut_a_pipeline() {
        assert_eq!(taken_at_stop(split_requests(3), 250).await, 3);
    }

    #[tokio::test(start_paused = true)]
    async fn a_second_of_silence_inside_a_request_ends_the_pipeline() {
        let pieces = ["INCR n\r\nIN", "CR n\r\n"].map(str::to_owned);
        assert_eq!(taken_at_stop(pieces.into(), 1_100).await, 1);
    }

    #[tokio::test(start_paused = true)]
    async fn nothing_runs_for_a_client_that_has_timed_out_while_the_stop_waited() {
        let pieces = vec!["INCR n\r\nIN".to_owned()];
        assert_eq!(taken_until_close(pieces, 0, Duration::from_millis(500)).await, 0);
    }

    #[tokio::test(start_paused = true)]
    async fn a_pipeline_runs_if_its_client_closes_right_behind_it() {
        let pieces = vec!["INCR n\r\n".repeat(100_000)];
        assert_eq!(taken_until_close(pieces, 0, Duration::ZERO).await, 100_000);
    }

    #[tokio::test(start_paused = true)]
    async fn nothing_runs_of_a_pipeline_that_is_too_slow_or_too_long() {
        assert_eq!(taken_at_stop(split_requests(100), 20).await, 0);

        let request = format!("INCR {}\r\n", "n".repeat(1_000));
        assert_eq!(taken_at_stop(vec![request.repeat(5_000)], 0).await, 0);
    }
}
