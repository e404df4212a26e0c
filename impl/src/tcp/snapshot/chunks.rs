//! Sends the chunks that the receiver lacks, at a limited rate. On a long link, several are under way.
//!
//! The receiver answers each chunk, and expects the first one that it lacks. If a chunk arrives damaged while
//! later ones are under way, the connection ends. The transfer then goes on with one chunk at a time.

use std::borrow::Cow;
use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, sleep_until};
use tracing::warn;

use super::send::{Attempts, TransferConnection};
use super::window::Window;
use super::{ATTEMPTS, NAMED_AT_ONCE};
use crate::runtime::background::TransferPauses;
use crate::storage::chunks::{ChunkName, SnapshotChunk};
use crate::storage::state::StateBytes;
use crate::tcp::codec;
use crate::tcp::fault::{Fault, SnapshotFault};
use crate::tcp::frame::FrameKind;
use crate::tcp::peer::Peer;
use crate::tcp::shared::TransportState;

/// One connection of a transfer.
pub(super) struct ChunkSender<'a> {
    pub(super) shared: &'a TransportState,
    pub(super) peer: &'a Peer,
    pub(super) state: &'a StateBytes,
    pub(super) wire: TransferConnection,
    pub(super) pace: RateLimiter,
    pub(super) pauses: TransferPauses,
    pub(super) window: Window,
    pub(super) attempts: &'a mut Attempts,
}

type Chunks<'a> = &'a [Arc<SnapshotChunk>];

/// A chunk that was sent, and whose answer has not come yet.
struct UnderWay {
    length: u64,
    left: Instant,
    /// The answer if the chunk arrives intact.
    expected: u64,
}

impl ChunkSender<'_> {
    /// Returns false if another snapshot has replaced this one.
    pub(super) async fn send_all(&mut self) -> Result<bool, Fault> {
        let mut batches = self.state.chunks().chunks(NAMED_AT_ONCE).peekable();
        let mut named = None;
        while let Some(chunks) = batches.next() {
            if self.peer.snapshot.latest(self.state).is_none() {
                return Ok(false);
            }

            let asked = match named.take() {
                Some(asked) => asked,
                None => self.name(chunks).await?,
            };
            let missing = self.wire.missing(chunks.len()).await?;
            self.window.answered(asked.elapsed());

            let there = chunks.iter().enumerate().filter(|(bit, _)| missing & (1 << bit) == 0);
            let bytes = there.map(|(_, chunk)| chunk.name.length as usize).sum();
            self.peer.snapshot.has(bytes, &mut self.attempts.furthest);

            if !self.send_missing(chunks, missing, batches.peek().copied(), &mut named).await? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Names these chunks, and returns when.
    async fn name(&mut self, chunks: Chunks<'_>) -> Result<Instant, Fault> {
        let names: Vec<ChunkName> = chunks.iter().map(|chunk| chunk.name).collect();
        self.wire.write(FrameKind::Names, |body| codec::put(&names, body)).await?;
        Ok(Instant::now())
    }

    /// Sends the chunks whose bits are set. With a window, also names the `next` ones, and sets `named`.
    async fn send_missing(
        &mut self,
        chunks: Chunks<'_>,
        mut unsent: u64,
        next: Option<Chunks<'_>>,
        named: &mut Option<Instant>,
    ) -> Result<bool, Fault> {
        let first = |bits: u64| chunks.get(bits.trailing_zeros() as usize);
        let mut under_way = VecDeque::new();
        let mut read_ahead = None;
        let mut damaged = 0;

        while let Some(chunk) = first(unsent) {
            let bytes = match read_ahead.take().filter(|(name, _)| *name == chunk.name) {
                Some((_, bytes)) => bytes,
                None => read(self.shared, &self.pauses, chunk).await?,
            };

            // Clears the lowest bit, which is this chunk's. The following chunk is read while this one is sent.
            unsent &= unsent - 1;
            let reading = first(unsent).map(|it| (it.name, read(self.shared, &self.pauses, it)));
            if !self.send(&bytes).await? {
                return Ok(false);
            }
            let length = bytes.len() as u64;
            under_way.push_back(UnderWay { length, left: Instant::now(), expected: unsent });
            drop(bytes);
            if let Some((name, reading)) = reading {
                read_ahead = Some((name, reading.await?));
            }

            if unsent == 0
                && self.window.bytes() > 0
                && let Some(next) = next
            {
                *named = Some(self.name(next).await?);
            }

            while unsent == 0 || self.exceeds_window(&under_way) {
                let Some(oldest) = under_way.pop_front() else { break };
                let missing = self.wire.missing(chunks.len()).await?;
                self.window.answered(oldest.left.elapsed());
                if missing == oldest.expected {
                    continue;
                }

                self.attempts.is_careful = true;
                self.window = Window::new(0);
                damaged += 1;
                // The receiver expects the damaged chunk next, so nothing else may be on its way.
                let has_sent_more = !under_way.is_empty() || named.is_some();
                if has_sent_more || damaged >= ATTEMPTS * chunks.len() {
                    return Err(SnapshotFault::Checksum.into());
                }
                unsent = missing;
            }
        }
        Ok(true)
    }

    fn exceeds_window(&self, under_way: &VecDeque<UnderWay>) -> bool {
        under_way.iter().map(|it| it.length).sum::<u64>() > self.window.bytes()
    }

    /// Sends one chunk in parts. Returns false if another snapshot has replaced this one.
    async fn send(&mut self, bytes: &[u8]) -> Result<bool, Fault> {
        for part in bytes.chunks(self.shared.limits.part_of_chunk()) {
            if self.peer.snapshot.latest(self.state).is_none() {
                return Ok(false);
            }
            let put = |body: &mut Vec<u8>| {
                body.extend_from_slice(part);
                Ok(())
            };
            self.wire.write(FrameKind::Part, put).await?;
            self.peer.snapshot.has(part.len(), &mut self.attempts.furthest);

            self.pace.round_trip = self.window.round_trip();
            sleep_until(self.pace.after(part.len(), Instant::now())).await;
        }
        Ok(true)
    }
}

/// Begins to read a chunk, on a thread that may wait for the disk.
fn read(
    shared: &TransportState,
    pauses: &TransferPauses,
    chunk: &Arc<SnapshotChunk>,
) -> impl Future<Output = Result<Vec<u8>, Fault>> + use<> {
    let node = shared.me.id;
    let pauses = pauses.clone();
    let chunk = Arc::clone(chunk);
    let read = tokio::task::spawn_blocking(move || {
        pauses.slowly(chunk.name.length as usize, || chunk.read().map(Cow::into_owned))
    });

    async move {
        // Fails only if the runtime is shutting down.
        read.await.map_err(|_| Fault::Closed)?.map_err(|error| {
            warn!(%node, %error, "cannot read the snapshot, so it is not sent");
            Fault::Unreadable(error.to_string())
        })
    }
}

/// After a wait, the sender may burst to recover this much time. Storing a chunk takes about as long.
const CATCH_UP: Duration = Duration::from_millis(20);

/// Limits the rate of a transfer: returns when the next part of a chunk may be sent.
pub(super) struct RateLimiter {
    rate: u64,
    next: Instant,
    /// The sender waits this long after each list of names, and may recover that time too.
    round_trip: Duration,
}

impl RateLimiter {
    pub(super) fn new(rate: u64, next: Instant) -> RateLimiter {
        RateLimiter { rate: rate.max(1), next, round_trip: Duration::ZERO }
    }

    fn after(&mut self, bytes: usize, now: Instant) -> Instant {
        let takes = Duration::from_secs_f64(bytes as f64 / self.rate as f64);
        let earliest = now.checked_sub(takes.max(CATCH_UP + self.round_trip)).unwrap_or(self.next);
        self.next = self.next.max(earliest) + takes;
        self.next
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_transfer_keeps_to_its_rate_even_after_a_pause() {
        let (start, second) = (Instant::now(), Duration::from_secs(1));
        let mut pace = RateLimiter::new(1_000, start);
        assert_eq!(pace.after(1_000, start), start + second);
        assert_eq!(pace.after(500, start + second), start + second * 3 / 2);
        // The other side accepted nothing for a while.
        let later = start + second * 60;
        assert_eq!(pace.after(1_000, later), later, "it was due, and is now");
        assert_eq!(pace.after(1_000, later), later + second, "the one after waits its time");
        let later = later + second * 60;
        let burst = (0..).take_while(|_| pace.after(1, later) <= later).count();
        assert_eq!(burst as u128, CATCH_UP.as_millis(), "a byte takes a millisecond");
        let later = later + second * 60;
        pace.round_trip = Duration::from_millis(100);
        let burst = (0..).take_while(|_| pace.after(1, later) <= later).count();
        assert_eq!(burst as u128, CATCH_UP.as_millis() + 100);
    }
}
