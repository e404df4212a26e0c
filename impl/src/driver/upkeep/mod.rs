//! Keeps a node's stored data whole, and within its disk. `scrub.rs` finds damage, `log_room.rs` measures the disk,
//! and `kept_log.rs` measures the log. `snapshot_work.rs` passes all that to `driver/snapshots`, which decides.

pub(crate) mod kept_log;
mod log_room;
pub(crate) mod scrub;
mod shortage;
pub(crate) mod snapshot_work;

use std::collections::BTreeMap;
use std::io;
use std::sync::{Arc, Weak};

use quorate_spec::{Duration, Index, NodeId};
use tokio::sync::{mpsc, oneshot};
use tracing::{Instrument, warn};

use self::kept_log::KeptLog;
use self::log_room::LogRoom;
use self::scrub::{Scrub, ScrubPace};
use super::control::Control;
use super::snapshots::Lack;
use crate::runtime::host::NodeHost;
use crate::storage::chunks::ChunkStore;
use crate::storage::state::DamageReport;
use crate::storage::stored_files::{Remedy, StoredFiles};
use crate::telemetry::metrics::Metrics;

/// What the driver knows of its stored data, and the means to work on it in the background.
pub(crate) struct Upkeep<H> {
    host: H,
    control: mpsc::WeakSender<Control>,
    metrics: Arc<Metrics>,
    chunks: ChunkStore,
    scrub_pace: ScrubPace,
    /// Tells the scrub of a shutdown.
    pub(super) scrub: Option<oneshot::Sender<()>>,
    /// Where the transport reports that it cannot read the latest snapshot for a peer.
    pub(super) sent: BTreeMap<NodeId, DamageReport>,
    /// The latest abandoned snapshot that was logged.
    abandoned: Index,
    /// `None` for a storage without files.
    pub(super) room: Option<LogRoom>,
    pub(super) kept_log: KeptLog,
}

/// What the node's other tasks tell the driver about stored data.
#[derive(Debug)]
pub(crate) enum UpkeepEvent {
    /// The scrub has found damage.
    Damaged(Remedy),
    /// The snapshot up to this entry was written again, or not.
    Rewritten(Index, io::Result<()>),
    /// Obsolete chunks are gone, so the disk has more room.
    Swept,
    /// Asks what this node lacks, and whom to ask for it.
    Lack(oneshot::Sender<Option<(Lack, Vec<NodeId>)>>),
    /// A peer lacks its snapshot. The answer says whether this node sends one.
    Supply(NodeId, Lack, oneshot::Sender<bool>),
}

impl<H: NodeHost> Upkeep<H> {
    /// `control` lets the tasks in the background reach the driver.
    pub(crate) fn new(
        host: H,
        control: mpsc::WeakSender<Control>,
        metrics: Arc<Metrics>,
        chunks: ChunkStore,
        scrub_pace: ScrubPace,
        kept_log: KeptLog,
    ) -> Upkeep<H> {
        let files = chunks.owner().and_then(|files| files.upgrade());
        Upkeep {
            host,
            control,
            metrics,
            chunks,
            scrub_pace,
            scrub: None,
            sent: BTreeMap::new(),
            abandoned: Index::ZERO,
            room: files.map(|files| LogRoom::new(files.space())),
            kept_log,
        }
    }

    /// Starts the task of the scrub, unless the storage has no files or the scrub is off.
    pub(super) fn start_scrub(&mut self, node: NodeId, election_timeout: Duration) {
        let Some(files) = self.chunks.owner() else { return };
        if self.scrub_pace.bytes_per_second == 0 {
            return;
        }

        let scrub = Scrub::new(
            node,
            self.host.clone(),
            files,
            self.control.clone(),
            Arc::clone(&self.metrics),
            self.scrub_pace,
            election_timeout,
        );
        let (tells, shutdown) = oneshot::channel();
        self.scrub = Some(tells);
        tokio::spawn(scrub.run(shutdown).in_current_span());
    }

    /// Takes the storage's report of its latest abandoned snapshot, which may be an old one.
    pub(super) fn note_abandoned(&mut self, last: Index) {
        if last <= self.abandoned {
            return;
        }

        self.abandoned = last;
        self.snapshot_not_stored();
        warn!(
            index = last.0,
            "the disk has no room for the snapshot, or has lost a part of it, so the log was not compacted"
        );
    }

    /// Counts a snapshot that the storage could not write, and gives its room back. The storage has tried that
    /// too, but the driver may still have held the snapshot then.
    fn snapshot_not_stored(&self) {
        self.metrics.snapshots_failed.inc();
        self.free_chunks(ChunkStore::sweep);
    }

    fn free_chunks(&self, sweep: fn(&ChunkStore)) {
        let chunks = self.chunks.clone();
        let work = move |_: &dyn StoredFiles| {
            sweep(&chunks);
            UpkeepEvent::Swept
        };
        self.in_background(work, UpkeepEvent::Swept);
    }

    /// Works on the storage's files in the background, and brings the result back as an event. If the work cannot
    /// run, the event is `failed`.
    fn in_background(
        &self,
        work: impl FnOnce(&dyn StoredFiles) -> UpkeepEvent + Send + 'static,
        failed: UpkeepEvent,
    ) {
        let Some(files) = self.chunks.owner() else { return };
        let host = self.host.clone();
        let control = self.control.clone();

        let task = async move {
            let event = on_files(&host, &files, work).await.unwrap_or(failed);
            tell(&control, event).await;
        };
        tokio::spawn(task.in_current_span());
    }
}

/// Does the work on a thread that may wait for the disk. `None` if the storage is closed, or if the system has
/// no thread left.
async fn on_files<T: Send + 'static>(
    host: &impl NodeHost,
    files: &Weak<dyn StoredFiles>,
    work: impl FnOnce(&dyn StoredFiles) -> T + Send + 'static,
) -> Option<T> {
    let files = Weak::clone(files);
    let (answer, result) = oneshot::channel();
    let started = host.spawn(move || {
        let done = files.upgrade().map(|files| work(&*files));
        let _ = answer.send(done);
    });

    started.ok()?;
    result.await.ok().flatten()
}

/// Sends an event to the driver, unless the node has stopped.
async fn tell(control: &mpsc::WeakSender<Control>, event: UpkeepEvent) {
    if let Some(control) = control.upgrade() {
        let _ = control.send(Control::Upkeep(event)).await;
    }
}
