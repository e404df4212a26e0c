//! Keeps a node's stored data whole, and within its disk. This file connects the parts to the driver:
//!
//! * `scrub.rs` finds damage, and `repair.rs` repairs it from the state machine.
//! * `lost_snapshot.rs` runs a node that has started without its snapshot, and `supply.rs` helps such a peer.
//! * `log_room.rs` keeps the log from taking the room of the next snapshot.

use std::collections::BTreeMap;
use std::io;
use std::sync::Weak;

use quorate_spec::{EntryId, Index, Instant, NodeId};
use tokio::sync::{mpsc, oneshot};
use tracing::Instrument;

use super::Driver;
use super::control::Control;
use super::errors::StopReason;
use super::known_commit::KnownCommit;
use super::log_room::LogRoom;
use super::lost_snapshot::Lack;
use super::repair::Repairs;
use super::scrub::Scrub;
use super::supply::Supply;
use crate::machine::snapshots::TakenSnapshot;
use crate::peers::Register;
use crate::runtime::host::NodeHost;
use crate::storage::chunks::ChunkStore;
use crate::storage::stored_files::{Remedy, StoredFiles};
use crate::telemetry::metrics::Metrics;

/// The driver's state for all of this.
pub(crate) struct Upkeep {
    pub(super) chunks: ChunkStore,
    control: mpsc::WeakSender<Control>,
    /// In bytes per second.
    scrub_rate: u64,
    /// Tells the scrub of a shutdown.
    scrub: Option<oneshot::Sender<()>>,
    /// The last entry of the node's snapshot, while that is lost and no other one is durable.
    pub(super) lost: Option<EntryId>,
    /// The register of a founder that may still borrow its first state.
    pub(super) choosing: Option<Register>,
    /// See [`Lack`].
    pub(super) life: u64,
    pub(super) repairs: Repairs,
    pub(super) known_commit: KnownCommit,
    /// The peers that have lost their snapshot.
    pub(super) supplies: BTreeMap<NodeId, Supply>,
    /// `None` for a storage without files.
    pub(super) room: Option<LogRoom>,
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

impl Upkeep {
    /// `lost` is the last entry of the node's snapshot, if the node starts without that snapshot.
    pub(crate) fn new(
        chunks: ChunkStore,
        control: mpsc::WeakSender<Control>,
        scrub_rate: u64,
        lost: Option<EntryId>,
        metrics: &Metrics,
    ) -> Upkeep {
        metrics.stored.snapshot_lost.set(lost.is_some().into());
        metrics.stored.damages.inc_by(lost.is_some().into());
        let room = chunks
            .owner()
            .as_ref()
            .and_then(Weak::upgrade)
            .map(|files| LogRoom::new(files.space()));
        let repairs = Repairs::default();
        Upkeep {
            chunks,
            control,
            scrub_rate,
            scrub: None,
            lost,
            choosing: None,
            life: 0,
            repairs,
            known_commit: KnownCommit::default(),
            supplies: BTreeMap::new(),
            room,
        }
    }

    /// The last entry of the lost snapshot.
    pub(crate) fn lost(&self) -> Option<Index> {
        self.lost.map(|last| last.index)
    }
}

impl<H: NodeHost> Driver<H> {
    pub(super) fn start_upkeep(&mut self) {
        let register = self.agreement.book.as_ref().map(|book| book.register());
        self.upkeep.choosing = register.filter(|it| it.may_lack_state()).cloned();
        if self.upkeep.lost.is_some() {
            self.begin_loss();
        }
        let Upkeep { chunks, control, scrub_rate, .. } = &self.upkeep;
        if let Some(files) = chunks.owner().filter(|_| *scrub_rate > 0) {
            let (host, metrics) = (self.host.clone(), self.observer.metrics.clone());
            let pace = (*scrub_rate, self.protocol.params.election_timeout);
            let scrub = Scrub::new(host, files, control.clone(), metrics, pace);
            let (tells, shutdown) = oneshot::channel();
            self.upkeep.scrub = Some(tells);
            tokio::spawn(scrub.run(shutdown).in_current_span());
        }
    }

    /// Lets the scrub make its last repairs, after which it asks for the shutdown again.
    pub(super) fn shut_down(&mut self) -> Result<(), StopReason> {
        let scrub = self.upkeep.scrub.take().filter(|_| !self.delivery.lacks_state);
        scrub.and_then(|it| it.send(()).ok()).ok_or(StopReason::Shutdown)
    }

    /// Does what is due after an event.
    pub(super) fn keep_up(&mut self) -> Result<(), StopReason> {
        if self.upkeep.room.is_none() && self.upkeep.supplies.is_empty() {
            return Ok(());
        }
        self.end_loss_if_replaced();
        self.watch_room();
        self.continue_repairs()?;
        self.continue_supplies()
    }

    /// The next deadline, given the protocol's deadline. A node without its snapshot takes no ticks, and a log
    /// that waits for room needs them to try again.
    pub(super) fn deadline_with_upkeep(&self, protocol: Instant) -> Instant {
        let soon = || self.clock.now().after(self.protocol.params.heartbeat_interval);
        match (self.may_lack_state(), self.is_log_held()) {
            (true, _) => soon(),
            (false, true) => protocol.min(soon()),
            (false, false) => protocol,
        }
    }

    /// The asking task may have ended, so a failed answer is ignored.
    pub(super) fn upkeep_event(&mut self, event: UpkeepEvent) {
        match event {
            UpkeepEvent::Damaged(remedy) => self.damage_found(remedy),
            UpkeepEvent::Rewritten(last, outcome) => self.rewritten(last, outcome),
            UpkeepEvent::Swept => {}
            UpkeepEvent::Lack(answer) => drop(answer.send(self.lack())),
            UpkeepEvent::Supply(peer, lack, answer) => {
                let _ = answer.send(self.asked_for_snapshot(peer, lack));
            }
        }
    }

    /// The state machine has written a snapshot, or has failed to.
    pub(super) fn upkeep_snapshot(&mut self, taken: &TakenSnapshot) {
        self.supply_with(taken);
        self.repair_with(taken);
        if let Some(room) = &mut self.upkeep.room {
            room.snapshot_ended(self.upkeep.chunks.bytes());
        }
    }

    /// Works on the storage's files in the background, and brings the result back as an event.
    pub(super) fn in_background(
        &self,
        work: impl FnOnce(&dyn StoredFiles) -> UpkeepEvent + Send + 'static,
        failed: UpkeepEvent,
    ) {
        let Some(files) = self.upkeep.chunks.owner() else { return };
        let (host, control) = (self.host.clone(), self.upkeep.control.clone());
        let task = async move {
            tell(&control, on_files(&host, &files, work).await.unwrap_or(failed)).await
        };
        tokio::spawn(task.in_current_span());
    }
}

/// Does the work on a thread that may wait for the disk. `None` if the storage is closed, or if the system has
/// no thread left.
pub(super) async fn on_files<T: Send + 'static>(
    host: &impl NodeHost,
    files: &Weak<dyn StoredFiles>,
    work: impl FnOnce(&dyn StoredFiles) -> T + Send + 'static,
) -> Option<T> {
    let ((answer, result), files) = (oneshot::channel(), Weak::clone(files));
    host.spawn(move || drop(answer.send(files.upgrade().map(|files| work(&*files))))).ok()?;
    result.await.ok().flatten()
}

/// Sends an event to the driver, unless the node has stopped.
pub(super) async fn tell(control: &mpsc::WeakSender<Control>, event: UpkeepEvent) {
    if let Some(control) = control.upgrade() {
        let _ = control.send(Control::Upkeep(event)).await;
    }
}
