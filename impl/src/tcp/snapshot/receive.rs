//! Receives snapshots.

use std::collections::BTreeMap;
use std::io;
use std::sync::{Arc, MutexGuard};

use quorate_spec::{EntryId, Envelope, NodeId};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::task::{JoinError, JoinHandle};
use tracing::{Instrument, debug, info, info_span, warn};

use super::{ATTEMPTS, NAMED_AT_ONCE, Offer, missing};
use crate::runtime::background::TransferPauses;
use crate::runtime::lock::{PlainLock, lock};
use crate::storage::chunks::{ChunkName, ChunkStore, SnapshotChunk};
use crate::storage::state::StateBytes;
use crate::tcp::codec;
use crate::tcp::fault::{Fault, SnapshotFault};
use crate::tcp::frame::{self, FrameKind, FrameReader};
use crate::tcp::greeting::Purpose;
use crate::tcp::peer::write;
use crate::tcp::shared::{Stream, TransportState};
use crate::tcp::wire_error::WireError;
use crate::telemetry::traffic::Moved;
use crate::transport::Packet;

/// How many snapshots are received at a time: one from the leader, and one from the previous leader.
const TRANSFERS: usize = 2;

/// Any number of strangers may connect, so they leave a place for nodes whose address is known.
const OF_STRANGERS: usize = TRANSFERS - 1;

/// Limits how many snapshots arrive at a time.
pub(crate) struct TransferPermits {
    all: Arc<Semaphore>,
    of_strangers: Arc<Semaphore>,
}

/// The right to send a snapshot to this node. It ends when all clones are dropped.
#[derive(Clone)]
struct TransferPermit {
    _any: Arc<OwnedSemaphorePermit>,
    _of_strangers: Option<Arc<OwnedSemaphorePermit>>,
}

impl Default for TransferPermits {
    fn default() -> TransferPermits {
        let of = |permits| Arc::new(Semaphore::new(permits));
        TransferPermits { all: of(TRANSFERS), of_strangers: of(OF_STRANGERS) }
    }
}

impl TransferPermits {
    /// Takes a permit for a sender whose address is known or not. Fails if there is none left.
    fn take(&self, is_known: bool) -> Result<TransferPermit, SnapshotFault> {
        let take = |permits: &Arc<Semaphore>| {
            let permit = Arc::clone(permits).try_acquire_owned();
            permit.map(Arc::new).map_err(|_| SnapshotFault::Busy)
        };
        let _of_strangers = if is_known { None } else { Some(take(&self.of_strangers)?) };
        Ok(TransferPermit { _any: take(&self.all)?, _of_strangers })
    }
}

/// Receives snapshots and passes them to the node, until the connection ends.
pub(crate) async fn receive(
    shared: &TransportState,
    mut frames: FrameReader<Stream>,
    from: NodeId,
) -> Fault {
    loop {
        match transfer(shared, &mut frames, from).await {
            Ok(()) => {}
            Err(Fault::Snapshot(reason)) => {
                if reason == SnapshotFault::NotStored {
                    // Gives the room back. The received chunks are dropped by now.
                    let chunks = shared.chunks.clone();
                    drop(tokio::task::spawn_blocking(move || chunks.abandon_transfers()));
                }
                let _ = answer(shared, &mut frames, FrameKind::Declined, |body| {
                    codec::put(&reason, body)
                })
                .await;
                return reason.into();
            }
            Err(fault) => return fault,
        }
    }
}

async fn transfer(
    shared: &TransportState,
    frames: &mut FrameReader<Stream>,
    from: NodeId,
) -> Result<(), Fault> {
    let limit = shared.limits.max_snapshot;
    let offer = match frames.next().await? {
        (FrameKind::Offer, body) => codec::take::<Offer>(body)?.0,
        _ => return Err(WireError::OutOfTurn.into()),
    };
    if offer.length > limit {
        return Err(SnapshotFault::TooLarge { bytes: offer.length, limit }.into());
    }

    let span = info_span!(
        "transfer", direction = "in", node = %shared.me.id, peer = %from,
        index = offer.last.index.0, bytes = offer.length
    );
    take(shared, frames, from, offer).instrument(span).await
}

/// Receives the offered snapshot, and passes it to the node.
async fn take(
    shared: &TransportState,
    frames: &mut FrameReader<Stream>,
    from: NodeId,
    offer: Offer,
) -> Result<(), Fault> {
    let is_known = shared.book.is_named(from);
    let permit = shared.transfers.take(is_known)?;
    let shown = shared.receiving.begin(from, Moved { bytes: 0, of: offer.length });
    info!("receiving a snapshot");

    let pauses = TransferPauses::new(shared.limits.snapshot_rate);
    let mut arriving =
        IncomingSnapshot { shared, frames, from, is_known, permit, shown, pauses, stored: 0 };
    let make_room = move |store: &ChunkStore| {
        if is_known {
            store.offer(offer.last);
        }
        store.sweep();
    };
    arriving.in_background(make_room).await.map_err(ended)?;

    let mut chunks = Vec::new();
    let mut length = 0;
    let envelope = loop {
        match arriving.frames.next().await? {
            (FrameKind::Names, body) => {
                let names = codec::take::<Vec<ChunkName>>(body)?.0;
                length += names.iter().map(|name| u64::from(name.length)).sum::<u64>();
                let count = chunks.len() + names.len();
                if length > offer.length
                    || !are_plausible(&names, count, length, shared.chunks.mean())
                {
                    return Err(SnapshotFault::WrongLength.into());
                }
                chunks.extend(arriving.chunks(&names, offer.last).await?);
            }
            (FrameKind::Finish, body) if length == offer.length => {
                break codec::decode_install(body)?;
            }
            _ => return Err(WireError::OutOfTurn.into()),
        }
    };
    check(shared, &envelope, from, offer)?;

    let packet = Packet { envelope, records: Vec::new(), state: Some(StateBytes::of(chunks)) };
    // Fails only if the node has stopped.
    shared.inbox.send(packet).await.map_err(|_| Fault::Closed)?;
    arriving.in_background(ChunkStore::delivered).await.map_err(ended)?;

    info!("received the whole snapshot");
    shared.failures.forget(shared.channel_from(from, Purpose::Snapshot));
    answer(shared, arriving.frames, FrameKind::Done, |_| Ok(())).await
}

/// Whether these names fit the way that snapshots are cut. `count` and `length` cover all chunks so far, with these.
fn are_plausible(names: &[ChunkName], count: usize, length: u64, mean: usize) -> bool {
    // A list of many tiny chunks would fill the memory. All chunks but the last have at
    // least half the mean length.
    let most = length / (mean as u64 / 2) + 1;
    (1..=NAMED_AT_ONCE).contains(&names.len())
        && names.iter().all(|name| (1..=2 * mean as u32).contains(&name.length))
        && count as u64 <= most
}

/// A snapshot that is being received.
struct IncomingSnapshot<'a> {
    shared: &'a TransportState,
    frames: &'a mut FrameReader<Stream>,
    from: NodeId,
    is_known: bool,
    permit: TransferPermit,
    shown: ReceivingGuard<'a>,
    pauses: TransferPauses,
    /// The bytes of the chunks that were stored.
    stored: u64,
}

impl IncomingSnapshot<'_> {
    /// These chunks of the snapshot up to `last`, from this node's store or from the sender.
    async fn chunks(
        &mut self,
        names: &[ChunkName],
        last: EntryId,
    ) -> Result<Vec<Arc<SnapshotChunk>>, Fault> {
        let wanted = names.to_vec();
        let is_known = self.is_known;
        let look = move |store: &ChunkStore| {
            let found: Vec<_> = wanted.into_iter().map(|name| store.reusable(name, last)).collect();
            if is_known {
                found.iter().flatten().for_each(|chunk| store.keep_resumable(Arc::clone(chunk)));
            }
            found
        };
        let mut found = self.in_background(look).await.map_err(ended)?;
        for chunk in found.iter().flatten() {
            self.shown.came(chunk.name.length as usize);
        }

        let mut damaged = 0;
        while damaged < ATTEMPTS {
            let missing = missing(&found);
            answer(self.shared, self.frames, FrameKind::Missing, |body| codec::put(&missing, body))
                .await?;
            let Some(first) = found.iter().position(Option::is_none) else {
                return Ok(found.into_iter().flatten().collect());
            };
            found[first] = self.chunk(names[first]).await?;
            damaged = if found[first].is_some() { 0 } else { damaged + 1 };
        }
        Err(SnapshotFault::Checksum.into())
    }

    /// Receives and stores a chunk. None if it was damaged on the way.
    async fn chunk(&mut self, name: ChunkName) -> Result<Option<Arc<SnapshotChunk>>, Fault> {
        let mut bytes = Vec::new();
        while bytes.len() < name.length as usize {
            let part = match self.frames.next().await? {
                (FrameKind::Part, part) => part,
                _ => return Err(WireError::OutOfTurn.into()),
            };
            if part.is_empty() || part.len() > name.length as usize - bytes.len() {
                return Err(SnapshotFault::WrongLength.into());
            }

            bytes.extend_from_slice(part);
            let is_known = self.shared.book.is_named(self.from);
            self.shared.visits.snapshot_came(self.from, part.len(), is_known);
            self.shown.came(part.len());
        }
        self.store(name, bytes).await
    }

    /// Stores a chunk. None if its bytes do not have this name.
    async fn store(
        &mut self,
        name: ChunkName,
        bytes: Vec<u8>,
    ) -> Result<Option<Arc<SnapshotChunk>>, Fault> {
        let is_known = self.is_known;
        let pauses = self.pauses.clone();
        let before = self.stored;
        self.stored += u64::from(name.length);

        let stored = self.in_background(move |store| {
            let (chunk, _) = pauses.slowly(bytes.len(), || store.put(&bytes, before))?;
            if chunk.name != name {
                return io::Result::Ok(None);
            }
            // Strangers leave nothing behind.
            if is_known {
                store.keep_resumable(Arc::clone(&chunk));
            }
            Ok(Some(chunk))
        });
        stored.await.map_err(ended)?.map_err(|error| self.not_stored(&error))
    }

    /// The fault behind a chunk that the store has refused. Only the first of many equal faults is a warning.
    fn not_stored(&self, error: &io::Error) -> Fault {
        if error.kind() == io::ErrorKind::BrokenPipe {
            return Fault::Closed;
        }

        let fault = SnapshotFault::NotStored.into();
        let channel = self.shared.channel_from(self.from, Purpose::Snapshot);
        if self.shared.failures.is_repeat(channel, &fault) {
            debug!(%error, "the snapshot still cannot be stored");
        } else {
            warn!(%error, "the snapshot cannot be stored, so its transfer ends");
        }
        fault
    }

    /// Uses the store on a thread that may wait for the disk. The thread keeps the permit, even if the
    /// connection ends meanwhile, so there are never many such threads.
    fn in_background<T: Send + 'static>(
        &self,
        work: impl FnOnce(&ChunkStore) -> T + Send + 'static,
    ) -> JoinHandle<T> {
        let store = self.shared.chunks.clone();
        let permit = self.permit.clone();
        tokio::task::spawn_blocking(move || {
            let done = work(&store);
            drop(permit);
            done
        })
    }
}

/// The thread did not run, because the runtime is shutting down.
fn ended(_: JoinError) -> Fault {
    Fault::Closed
}

/// The snapshots that are being received, by their senders.
#[derive(Default)]
pub(crate) struct Receiving(PlainLock<BTreeMap<NodeId, Moved>>);

/// Shows a transfer until it is dropped. Each node has only one connection for snapshots.
struct ReceivingGuard<'a> {
    all: &'a Receiving,
    from: NodeId,
}

impl Receiving {
    pub(crate) fn all(&self) -> BTreeMap<NodeId, Moved> {
        self.lock().clone()
    }

    fn begin(&self, from: NodeId, moved: Moved) -> ReceivingGuard<'_> {
        self.lock().insert(from, moved);
        ReceivingGuard { all: self, from }
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<NodeId, Moved>> {
        lock(&self.0)
    }
}

impl ReceivingGuard<'_> {
    fn came(&self, bytes: usize) {
        if let Some(moved) = self.all.lock().get_mut(&self.from) {
            moved.bytes += bytes as u64;
        }
    }
}

impl Drop for ReceivingGuard<'_> {
    fn drop(&mut self) {
        self.all.lock().remove(&self.from);
    }
}

/// Checks that the message comes from this peer, is for this node, and names the offered snapshot.
fn check(
    shared: &TransportState,
    envelope: &Envelope,
    from: NodeId,
    offer: Offer,
) -> Result<(), Fault> {
    let claimed = envelope.from;
    let to = envelope.to;
    if (claimed, to) != (from, shared.me.id) {
        return Err(Fault::Impersonation { from, claimed, to });
    }

    match envelope.message.body.snapshot() {
        Some(snapshot) if snapshot.last == offer.last => Ok(()),
        _ => Err(SnapshotFault::OtherSnapshot.into()),
    }
}

async fn answer(
    shared: &TransportState,
    frames: &mut FrameReader<Stream>,
    kind: FrameKind,
    body: impl FnOnce(&mut Vec<u8>) -> Result<(), WireError>,
) -> Result<(), Fault> {
    let mut buffer = Vec::new();
    frame::append(&mut buffer, frames.version(), kind, usize::MAX, body)?;
    write(frames.stream(), &buffer, shared.limits.silence).await
}
