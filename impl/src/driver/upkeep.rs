//! Keeps a node's stored data whole, and within its disk. This file connects the parts to the driver:
//! `scrub.rs` finds damage, `log_room.rs` measures the disk, and `snapshots` decides what to do.

use std::collections::BTreeMap;
use std::io;
use std::sync::Weak;

use quorate_spec::{EntryId, Index, NodeId};
use tokio::sync::{mpsc, oneshot};
use tracing::{Instrument, info, warn};

use super::Driver;
use super::control::Control;
use super::errors::StopReason;
use super::kept_log::CatchUps;
use super::log_room::LogRoom;
use super::scrub::{Scrub, ScrubPace};
use super::snapshot_work::SnapshotAnswer;
use super::snapshots::{Lack, SnapshotEvent};
use crate::peers::Register;
use crate::runtime::host::NodeHost;
use crate::storage::chunks::ChunkStore;
use crate::storage::state::DamageReport;
use crate::storage::stored_files::{Remedy, StoredFiles};
use crate::telemetry::metrics::Metrics;
use crate::transport::Packet;

/// The driver's state for all of this.
pub(crate) struct Upkeep {
    pub(super) chunks: ChunkStore,
    control: mpsc::WeakSender<Control>,
    scrub_pace: ScrubPace,
    /// Tells the scrub of a shutdown.
    scrub: Option<oneshot::Sender<()>>,
    /// The last entry of the node's snapshot, if the node has started without it.
    lost: Option<EntryId>,
    /// The register of a founder that may still borrow its first state, or that waits for the others' letters.
    pub(super) choosing: Option<Register>,
    /// The register of a founder whose transport has no handshake.
    pub(crate) founders: Option<Register>,
    /// The node joins with a machine that may hold data, and has neither a snapshot nor an entry yet.
    pub(crate) refuses_entry_1: bool,
    /// See [`Lack`].
    life: u64,
    /// The operators who wait, each for a snapshot that covers this entry.
    pub(super) operators: Vec<(Index, SnapshotAnswer)>,
    /// Where the transport reports that it cannot read the latest snapshot for a peer.
    pub(super) sent: BTreeMap<NodeId, DamageReport>,
    /// The latest abandoned snapshot that was logged.
    pub(super) abandoned: Index,
    /// `None` for a storage without files.
    pub(super) room: Option<LogRoom>,
    pub(super) catch_ups: CatchUps,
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
        scrub_pace: ScrubPace,
        lost: Option<EntryId>,
        metrics: &Metrics,
    ) -> Upkeep {
        metrics.stored.snapshot_lost.set(lost.is_some().into());
        metrics.stored.damages.inc_by(lost.is_some_and(|last| last != EntryId::ZERO).into());

        let files = chunks.owner().and_then(|files| files.upgrade());
        let room = files.map(|files| LogRoom::new(files.space()));
        Upkeep {
            chunks,
            control,
            scrub_pace,
            scrub: None,
            lost,
            choosing: None,
            founders: None,
            refuses_entry_1: false,
            life: 0,
            operators: Vec::new(),
            sent: BTreeMap::new(),
            abandoned: Index::ZERO,
            room,
            catch_ups: CatchUps::default(),
        }
    }

    /// Until the machine has applied this entry, its state is not the cluster's.
    pub(crate) fn lost(&self) -> Option<Index> {
        let lost = self.lost.or(self.refuses_entry_1.then_some(EntryId::ZERO));
        lost.map(|last| last.index.max(Index(1)))
    }
}

impl<H: NodeHost> Driver<H> {
    pub(super) fn start_upkeep(&mut self) -> Result<(), StopReason> {
        let register = self.agreement.book.as_ref().map(|book| book.register());
        let choosing = register.filter(|it| it.may_lack_state());
        self.upkeep.choosing = self.upkeep.founders.as_ref().or(choosing).cloned();
        if self.upkeep.lost.is_some() {
            self.begin_loss()?;
        }
        self.follow_founders()?;

        self.start_scrub();
        self.tell_snapshots(SnapshotEvent::Started)
    }

    /// Starts the task of the scrub, unless the storage has no files or the scrub is off.
    fn start_scrub(&mut self) {
        let Some(files) = self.upkeep.chunks.owner() else { return };
        if self.upkeep.scrub_pace.bytes_per_second == 0 {
            return;
        }

        let scrub = Scrub::new(
            self.host.clone(),
            files,
            self.upkeep.control.clone(),
            self.observer.metrics.clone(),
            self.upkeep.scrub_pace,
            self.protocol.params.election_timeout,
        );
        let (tells, shutdown) = oneshot::channel();
        self.upkeep.scrub = Some(tells);
        tokio::spawn(scrub.run(shutdown).in_current_span());
    }

    /// Lets the scrub make its last repairs, after which it asks for the shutdown again.
    pub(super) fn shut_down(&mut self) -> Result<(), StopReason> {
        match self.upkeep.scrub.take() {
            // Repairs need the machine's state.
            Some(scrub) if !self.delivery.lacks_state => {
                scrub.send(()).map_err(|()| StopReason::Shutdown)
            }
            _ => Err(StopReason::Shutdown),
        }
    }

    fn begin_loss(&mut self) -> Result<(), StopReason> {
        self.delivery.lacks_state = true;
        self.upkeep.life = self.host.unique();
        self.observer.metrics.stored.snapshot_lost.set(1);
        self.tell_snapshots(SnapshotEvent::Lost)
    }

    /// Once the founders have chosen their first state, a founder that has borrowed it lacks its snapshot. No
    /// packet or letter arrives before that choice.
    pub(super) fn follow_founders(&mut self) -> Result<(), StopReason> {
        let chosen =
            self.upkeep.choosing.take_if(|register| register.missing_founders().is_empty());
        if chosen.is_some_and(|it| it.choice().is_borrowed) { self.begin_loss() } else { Ok(()) }
    }

    /// The leader's entries must not be applied on top of the data of a node that joins. So that node lacks its
    /// snapshot once it gets entry 1, and asks for one.
    pub(super) fn follow_first_leader(&mut self, packet: &Packet) -> Result<(), StopReason> {
        if !self.upkeep.refuses_entry_1 {
            return Ok(());
        }

        let has_snapshot = self.node.log().base() != EntryId::ZERO;
        let has_entry_1 = packet.records.first().is_some_and(|it| it.id.index == Index(1));
        self.upkeep.refuses_entry_1 = !has_snapshot && !has_entry_1;
        if has_entry_1 && !has_snapshot { self.begin_loss() } else { Ok(()) }
    }

    pub(super) fn may_lack_state(&self) -> bool {
        self.snapshots.is_lost() || self.upkeep.choosing.is_some()
    }

    /// The asking task may have ended, so a failed answer is ignored.
    pub(super) fn upkeep_event(&mut self, event: UpkeepEvent) -> Result<(), StopReason> {
        match event {
            UpkeepEvent::Damaged(remedy) => self.tell_snapshots(SnapshotEvent::Damaged(remedy))?,
            UpkeepEvent::Rewritten(last, Ok(())) => {
                self.tell_snapshots(SnapshotEvent::Rewritten { last, is_durable: true })?;
            }
            UpkeepEvent::Rewritten(last, Err(error)) => {
                warn!(index = last.0, %error, "the snapshot could not be written again");
                self.snapshot_not_stored();
                let event = SnapshotEvent::Rewritten { last, is_durable: false };
                self.tell_snapshots_of(event, Err(&error.to_string()))?;
            }
            UpkeepEvent::Swept => {}
            UpkeepEvent::Lack(answer) => drop(answer.send(self.lack())),
            UpkeepEvent::Supply(peer, lack, answer) => {
                let helps = self.supplies(peer, lack)?;
                let _ = answer.send(helps);
            }
        }
        Ok(())
    }

    /// What to ask for, and the members to ask, the leader first. `None` once the machine has a state. There is
    /// nobody to ask while the founders choose, or before the node has heard a leader.
    fn lack(&self) -> Option<(Lack, Vec<NodeId>)> {
        if self.upkeep.choosing.is_some() || self.upkeep.refuses_entry_1 {
            return Some((Lack::default(), Vec::new()));
        }

        let mut lack = self.snapshots.lack(&self.node)?;
        lack.life = self.upkeep.life;

        let leader = self.node.leader();
        let members = self.node.log().configuration().members();
        let others = members.filter(|id| *id != self.node.id() && Some(*id) != leader);
        Some((lack, leader.into_iter().chain(others).collect()))
    }

    /// Takes the request of a peer that lacks its snapshot. Returns whether this node sends one.
    fn supplies(&mut self, peer: NodeId, lack: Lack) -> Result<bool, StopReason> {
        let is_stuck = self.observer.stalls.of_machine(self.clock.now()).is_some();
        let is_refused = self.agreement.refuses(self.node.id(), peer);
        if is_stuck
            || is_refused
            || self.delivery.state_differs()
            || !self.removal.members.contains(peer)
        {
            return Ok(false);
        }

        let is_new = self.snapshots.request_of(peer).is_none();
        self.tell_snapshots(SnapshotEvent::PeerAsks(peer, lack))?;
        let helps = self.snapshots.request_of(peer).is_some();
        if helps && is_new {
            info!(%peer, "a peer has lost its snapshot, so the node sends it one");
        }
        Ok(helps)
    }

    /// Works on the storage's files in the background, and brings the result back as an event. If the work cannot
    /// run, the event is `failed`.
    pub(super) fn in_background(
        &self,
        work: impl FnOnce(&dyn StoredFiles) -> UpkeepEvent + Send + 'static,
        failed: UpkeepEvent,
    ) {
        let Some(files) = self.upkeep.chunks.owner() else { return };
        let host = self.host.clone();
        let control = self.upkeep.control.clone();

        let task = async move {
            let event = on_files(&host, &files, work).await.unwrap_or(failed);
            tell(&control, event).await;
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
pub(super) async fn tell(control: &mpsc::WeakSender<Control>, event: UpkeepEvent) {
    if let Some(control) = control.upgrade() {
        let _ = control.send(Control::Upkeep(event)).await;
    }
}
