//! Writes snapshots on a thread of their own, while the state machine applies more commands.

use std::io::{self, Write};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::thread;

use quorate_spec::{EntryId, Index};
use tokio::sync::{mpsc, watch};
use tracing::{info, info_span, warn};

use crate::machine::StateMachine;
use crate::machine::sessions::Sessions;
use crate::runtime::host::NodeHost;
use crate::storage::chunks::ChunkStore;
use crate::storage::record::MachineState;
use crate::storage::state::Cutter;
use crate::telemetry::metrics::{Metrics, signed};

/// A snapshot for the owner of the node, or the panic of the state machine that was writing it.
pub(crate) type SnapshotResult = thread::Result<TakenSnapshot>;

/// A snapshot, or its last entry and why it failed.
pub(crate) type TakenSnapshot = Result<MachineState, (Index, String)>;

/// Takes snapshots of the state machine.
pub(crate) struct Snapshots {
    /// Has room for one snapshot. The room is reserved while a snapshot is being written, so there
    /// is never a second one.
    pub(crate) taken: mpsc::Sender<SnapshotResult>,
    pub(crate) metrics: Arc<Metrics>,
    pub(crate) chunks: ChunkStore,
    /// Each thread holds a clone until its captured state is dropped.
    pub(crate) alive: watch::Sender<Index>,
}

impl Snapshots {
    /// Whether the owner of the node has taken the previous snapshot.
    pub(super) fn has_room(&self) -> bool {
        self.taken.capacity() > 0
    }

    /// Captures the machine's state after entry `last`, and writes it on another thread. Returns
    /// false if the previous snapshot is still being written, or waits for the owner of the node, or
    /// if the system has no thread left.
    pub(crate) fn take(
        &self,
        machine: &Sessions<impl StateMachine>,
        last: EntryId,
        host: &impl NodeHost,
    ) -> bool {
        let Ok(room) = self.taken.clone().try_reserve_owned() else { return false };
        let write = machine.snapshot();
        let sink = SnapshotSink {
            cutter: Cutter::new(&self.chunks),
            node: self.taken.clone(),
            metrics: Arc::clone(&self.metrics),
            counted: 0,
        };

        let chunks = self.chunks.clone();
        let metrics = Arc::clone(&self.metrics);
        let alive = self.alive.clone();
        let started = host.spawn(move || {
            // Makes room first. Chunks of a broken transfer stay.
            chunks.sweep();
            let taken = catch_unwind(AssertUnwindSafe(|| write_snapshot(last, write, sink)));
            if matches!(taken, Ok(Err(_))) {
                // Frees what the abandoned snapshot has written, because the disk may be full.
                chunks.sweep();
            }

            let is_snapshot = matches!(taken, Ok(Ok(_)));
            room.send(taken);
            if is_snapshot {
                metrics.snapshots.inc();
            }
            drop(alive);
        });

        if let Err(error) = &started {
            warn!(%error, "no thread for the snapshot, which is taken later");
            // There is room, because the closure has dropped its reservation.
            let _ = self.taken.try_send(Ok(Err((last.index, error.to_string()))));
        }
        started.is_ok()
    }
}

/// Lets the machine's captured state write itself into the sink.
fn write_snapshot(
    last: EntryId,
    write: impl FnOnce(&mut dyn Write) -> io::Result<()>,
    mut sink: SnapshotSink,
) -> TakenSnapshot {
    let index = last.index.0;
    let _within = info_span!("snapshot", index).entered();
    info!("started to write a snapshot");
    sink.metrics.snapshot_bytes.set(0);

    let written = write(&mut sink).and_then(|()| sink.cutter.finish());
    sink.count();

    match written {
        Ok(bytes) => {
            info!(index, bytes = bytes.len(), new = sink.cutter.new_bytes, "took a snapshot");
            Ok(MachineState { last, bytes })
        }
        // A node that stops abandons its snapshot, which is no failure.
        Err(error) if sink.node.is_closed() => Err((last.index, error.to_string())),
        Err(error) => {
            sink.metrics.snapshots_failed.inc();
            warn!(index, %error, "the snapshot failed, so the log was not compacted");
            Err((last.index, error.to_string()))
        }
    }
}

/// Takes the bytes that the state machine writes.
struct SnapshotSink {
    cutter: Cutter,
    node: mpsc::Sender<SnapshotResult>,
    metrics: Arc<Metrics>,
    /// How many new bytes the metric has.
    counted: u64,
}

impl SnapshotSink {
    fn count(&mut self) {
        self.metrics.snapshot_bytes.set(signed(self.cutter.length));
        self.metrics.snapshot_new_bytes.inc_by(self.cutter.new_bytes - self.counted);
        self.counted = self.cutter.new_bytes;
    }
}

impl Write for SnapshotSink {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if self.node.is_closed() {
            return Err(io::Error::other("the node has stopped"));
        }
        let count = self.cutter.write(bytes)?;
        self.count();
        Ok(count)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
