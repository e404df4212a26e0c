//! Gets a snapshot for a peer, if the log begins with a stub (`machine/durable.rs`) or with a damaged snapshot.
//!
//! The machine writes the state that it has. Nothing waits for a further commit, because the quorum may need that
//! very peer.

use quorate_spec::role::{self, Pace};
use quorate_spec::{EntryId, Index, Input, Instant, NodeId};
use tracing::warn;

use super::Driver;
use crate::driver::errors::StopReason;
use crate::machine::sessions::{self, SessionId};
use crate::runtime::host::NodeHost;
use crate::runtime::safeguards::Safeguard;
use crate::storage::Storage;
use crate::storage::record::{ContentSource, MachineState};
use crate::storage::state::StateBytes;
use crate::storage::stored_files::Remedy;

/// What the driver knows of the snapshots that it asks for.
#[derive(Debug, Default)]
pub(crate) struct SnapshotsForPeers {
    /// Whether a peer has needed a snapshot since the last event, and got none.
    pub(super) is_wanted: bool,
    /// A snapshot that ends with the same entry as the stored one. A storage takes each entry only once.
    spare: Option<MachineState>,
    /// When the next attempt may begin.
    paused_until: Option<Instant>,
    /// How many snapshots have failed since the last one that was written.
    failures: u32,
    /// When a transfer has last found damage.
    damaged_at: Option<Instant>,
}

/// The pause after a failed snapshot doubles this often.
const DOUBLINGS: u32 = 7;

const NO_SNAPSHOT: &str = "it has no intact snapshot for its peers";

impl SnapshotsForPeers {
    /// A snapshot up to `last` that a peer can restore.
    pub(super) fn snapshot(&self, storage: &dyn Storage, last: EntryId) -> Option<StateBytes> {
        let spare = self.spare.clone().filter(|it| it.last == last);
        let mut all = storage.state(last).into_iter().chain(spare).map(|it| it.bytes);
        all.find(|it| !it.is_stub() && !it.damage().is_reported())
    }

    /// The machine has written this snapshot. `durable` is the last entry of the stored one.
    pub(super) fn written(&mut self, state: &MachineState, durable: Index) {
        if !state.bytes.is_stub() {
            let is_spare = state.last.index == durable && Safeguard::RepeatsSnapshots.is_on();
            (self.failures, self.spare) = (0, is_spare.then(|| state.clone()));
        }
    }
}

impl<H: NodeHost> Driver<H> {
    /// A peer gets one snapshot at a time, and only after it has answered. A snapshot has a connection of its own,
    /// and must not overtake this node's introduction.
    pub(super) fn may_get_snapshot(&self, peer: NodeId) -> bool {
        let progress = self.node.leadership().and_then(|it| it.peers.get(&peer));
        let introduces =
            self.agreement.book.is_some() && Safeguard::IntroducesBeforeSnapshots.is_on();
        progress.is_some_and(|it| {
            !matches!(it.pace, Pace::Snapshot(_)) && (it.last_contact.is_some() || !introduces)
        })
    }

    /// Asks the machine for a snapshot, if a peer waits for one.
    pub(super) fn ask_for_snapshot_for_peer(&mut self) -> Result<(), StopReason> {
        let base = self.node.log().base().index;
        self.for_peers.spare.take_if(|spare| spare.last.index < base);
        if !std::mem::take(&mut self.for_peers.is_wanted) {
            return Ok(());
        }
        let is_coming =
            self.wanted.is_asked || self.snapshots.is_writing() || self.snapshots.durable > base;
        if is_coming || self.for_peers.paused_until > Some(self.clock.now()) {
            return Ok(());
        }
        // The storage has abandoned the snapshot of the present state, and never takes it again.
        let abandoned = self.snapshots.submitted;
        if abandoned > base && self.published.last_applied() <= abandoned {
            return self.propose_nothing_after(abandoned);
        }
        (self.wanted.is_asked, self.delivery.wants_copy) = (true, true);
        self.deliver()
    }

    /// Gives a leader's log an entry after this one, for a new snapshot to end with.
    fn propose_nothing_after(&mut self, last: Index) -> Result<(), StopReason> {
        if self.node.log().last().index > last {
            return Ok(());
        }
        // No session has the id 0, so this entry changes nothing.
        let nothing = ContentSource::Clients(vec![sessions::close(SessionId(0))]);
        self.step(Input::Propose { count: 1 }, nothing)
    }

    /// Delays the next attempt, because each one may read the whole state and fill the disk. Hands over if
    /// a peer had better get its snapshot from another leader.
    pub(super) fn snapshot_has_failed(&mut self) -> Result<(), StopReason> {
        let times = 1 << self.for_peers.failures.min(DOUBLINGS);
        let next = (0..times).fold(self.clock.now(), |at, _| at.after(self.patience()));
        self.for_peers.paused_until = Some(next);
        self.for_peers.failures = self.for_peers.failures.saturating_add(1);
        let stored = self.storage.state(self.node.log().base());
        let is_damaged = stored.is_some_and(|it| it.bytes.damage().is_reported());
        let fails_again = self.delivery.is_durable() && self.for_peers.failures > 1;
        if is_damaged || fails_again { self.hand_over(NO_SNAPSHOT) } else { Ok(()) }
    }

    /// A transfer could not read the snapshot up to `last`.
    pub(super) fn transfer_has_found_damage(&mut self, last: Index) -> Result<(), StopReason> {
        let (now, patience) = (self.clock.now(), self.patience());
        warn!(
            index = last.0,
            "the snapshot is damaged, so the node takes a new one: check the disk"
        );
        let before = self.for_peers.damaged_at.replace(now);
        // Two damaged snapshots in a row point to a failing disk.
        if before.is_some_and(|at| now < at.after(patience)) {
            self.for_peers.paused_until = Some(now.after(patience));
            return self.hand_over(NO_SNAPSHOT);
        }
        self.damage_found(Remedy::Snapshot(last));
        Ok(())
    }

    /// Whether the peer waits for a snapshot that is not written yet. The log is of no use to it.
    pub(super) fn waits_for_snapshot(&self, peer: NodeId, progress: &role::Progress) -> bool {
        progress.next_index <= self.node.log().base().index
            && !self.snapshots_in_flight.contains_key(&peer)
    }

    /// Whether the peer has answered within an election timeout.
    pub(super) fn has_answered(&self, peer: NodeId, now: Instant) -> bool {
        let progress = self.node.leadership().and_then(|it| it.peers.get(&peer));
        let timeout = self.protocol.params.election_timeout;
        progress.and_then(|it| it.last_contact).is_some_and(|at| at.after(timeout) > now)
    }
}
