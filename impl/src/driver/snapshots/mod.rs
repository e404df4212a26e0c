//! Decides when a snapshot is taken, stored, sent or tried again, and when the log is cut.
//!
//! [`Snapshots`] is a plain value: events go in, and actions come out. `snapshot_work.rs` performs the actions, and
//! the model beside this file checks them. The machine also takes snapshots unasked (`machine/schedule.rs`).

#[cfg(test)]
mod model;
mod peers;
mod stored;

use quorate_spec::{Duration, EntryId, Index, Input, Instant, Node, NodeId, Rules, Sound};

pub(crate) use self::peers::Lack;
use self::peers::PeerSnapshots;
use self::stored::StoredSnapshots;
use crate::runtime::safeguards::Safeguard;
use crate::storage::stored_files::Remedy;

/// For so many election timeouts, a transfer may stall, a peer's request lasts, and the log waits for a snapshot
/// that fails.
const PATIENCE: u64 = 8;

/// The pause after a failure is one election timeout, and doubles this often.
const DOUBLINGS: u32 = 6;

/// What does not change while a node runs.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(super) struct SnapshotSettings {
    pub(super) election_timeout: Duration,
    /// Whether the machine keeps its own data. Its snapshots are stubs, unless a peer needs one.
    pub(super) is_durable: bool,
    /// Whether the storage can write a snapshot with the same last entry again.
    pub(super) can_rewrite: bool,
    /// False if the program has turned snapshots off.
    pub(super) is_on: bool,
    /// Whether nodes introduce themselves on their first connection.
    pub(super) introduces: bool,
}

/// What a step may know of the rest of the node.
pub(super) struct Facts<'a> {
    pub(super) settings: SnapshotSettings,
    pub(super) node: &'a Node,
    pub(super) now: Instant,
    pub(super) applied: Index,
    /// The disk is small, and needs the log cut up to this entry.
    pub(super) needs_room: Option<Index>,
    /// Whether the log has used all of its room.
    pub(super) is_full: bool,
    /// Whether the log is longer than a leader keeps it for followers.
    pub(super) is_long: &'a dyn Fn() -> bool,
    /// Whether a follower has got a snapshot from this leader, and has not caught up since.
    pub(super) catches_up: &'a dyn Fn(NodeId) -> bool,
    /// Whether the log begins with a snapshot that is neither a stub nor known to be unreadable.
    pub(super) is_sendable: &'a dyn Fn() -> bool,
    /// The transport's counter of snapshot bytes for a peer.
    pub(super) moved: &'a dyn Fn(NodeId) -> u64,
}

impl Facts<'_> {
    fn in_timeouts(&self, count: u64) -> Instant {
        self.now.after(Duration(self.settings.election_timeout.0.saturating_mul(count)))
    }
}

/// An index is that of a snapshot's last entry.
#[derive(Clone, Copy, Debug)]
pub(super) enum SnapshotEvent {
    Started,
    /// The node has no state for the beginning of its log.
    Lost,
    /// The facts may have changed. The driver repeats this event until it brings no action.
    Poll,
    OperatorAsks,
    /// A member has lost its snapshot. [`Snapshots::request_of`] then says whether this node helps.
    PeerAsks(NodeId, Lack),
    /// The machine has written a snapshot or a stub.
    Taken {
        last: Index,
        has_data: bool,
    },
    NotTaken(Index),
    /// The storage's cumulative report.
    Reported {
        kept: Index,
        abandoned: Index,
    },
    Rewritten {
        last: Index,
        is_durable: bool,
    },
    /// The scrub has found damage.
    Damaged(Remedy),
    /// The protocol has replaced the log by a leader's snapshot, which the storage is writing.
    Installed(Index),
    /// A peer's snapshot has arrived, and the protocol has had its message.
    Arrived(EntryId),
    /// The protocol has sent the snapshot with which the log begins.
    Offered(NodeId),
    /// The transport cannot read the snapshot that it sends.
    Unreadable(NodeId),
}

/// "The snapshot" is the one that has come with the event.
#[derive(Clone, PartialEq, Debug)]
pub(super) enum SnapshotAction {
    Step(Input),
    /// Ask the machine for a snapshot.
    Take {
        needs_data: bool,
    },
    /// Send the snapshot with which the log begins to a peer that has lost its own.
    SendStored(NodeId),
    /// Submit the snapshot to the storage.
    Keep,
    /// Store the snapshot, although the storage has had one with the same last entry.
    Rewrite,
    /// Give the snapshot to the machine.
    Restore,
    /// Answer the operators for whom a snapshot up to `last` is enough.
    Answer {
        last: Index,
        is_durable: bool,
    },
}

/// All that a node remembers about snapshots.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(crate) struct Snapshots {
    stored: StoredSnapshots,
    peers: PeerSnapshots,
    /// Whether the machine was asked for a snapshot, and has delivered no result since.
    is_asked: bool,
}

impl Snapshots {
    /// For a node whose log begins after `base`.
    pub(crate) fn new(base: Index) -> Snapshots {
        let peers = PeerSnapshots::default();
        Snapshots { stored: StoredSnapshots::new(base), peers, is_asked: false }
    }

    pub(super) fn step(&mut self, event: SnapshotEvent, facts: &Facts) -> Vec<SnapshotAction> {
        let Snapshots { stored, peers, is_asked } = self;
        let mut actions = Vec::new();

        match event {
            SnapshotEvent::Started => actions.extend(commit_of_store(facts)),
            SnapshotEvent::Lost => stored.lose(facts.node),
            SnapshotEvent::Poll => actions.extend(self.poll(facts)),
            SnapshotEvent::OperatorAsks => actions.extend(stored.operator_asks(facts)),
            // A node without a state cannot help.
            SnapshotEvent::PeerAsks(..) if stored.lack(facts.node).is_some() => {}
            SnapshotEvent::PeerAsks(peer, lack) => {
                actions.extend(peers.asks(peer, lack, stored.intact(facts), facts));
            }
            SnapshotEvent::Taken { last, has_data } => {
                *is_asked = false;
                actions.extend(stored.store(last, has_data, facts));
                if has_data {
                    actions.extend(peers.send(last, facts));
                }
            }
            SnapshotEvent::NotTaken(last) => {
                *is_asked = false;
                actions.extend(stored.not_taken(last, facts));
                if peers.wait(facts) {
                    actions.extend(peers.failed(facts));
                }
            }
            SnapshotEvent::Reported { kept, abandoned } => {
                actions.extend(stored.reported(kept, abandoned, facts));
            }
            SnapshotEvent::Rewritten { last, is_durable } => {
                actions.extend(stored.rewritten(last, is_durable, facts));
            }
            SnapshotEvent::Damaged(remedy) => stored.damaged(remedy, facts.node),
            SnapshotEvent::Installed(last) => stored.installed(last),
            SnapshotEvent::Arrived(last) => actions = stored.arrived(last, facts),
            SnapshotEvent::Offered(peer) => peers.begin(peer, facts.node.log().base().index, facts),
            SnapshotEvent::Unreadable(peer) => {
                if let Some(last) = peers.end(peer) {
                    stored.unreadable(last, facts);
                    actions.extend(peers.failed(facts));
                }
            }
        }
        actions
    }

    /// The most urgent action that is due.
    fn poll(&mut self, facts: &Facts) -> Option<SnapshotAction> {
        let Snapshots { stored, peers, is_asked } = self;
        stored.hold_log(facts);

        if let Some(input) = peers.expire(facts) {
            return Some(SnapshotAction::Step(input));
        }
        if let Some(input) = stored.cut(facts, |at| peers.need_log(at, facts)) {
            return Some(SnapshotAction::Step(input));
        }
        if let Some(peer) = peers.send_stored(stored, facts) {
            return Some(SnapshotAction::SendStored(peer));
        }

        if *is_asked || !stored.is_ready(facts) {
            return None;
        }
        let needs_data = peers.want_snapshot(facts);
        if !needs_data && !stored.wants_snapshot(facts) {
            return None;
        }

        *is_asked = true;
        Some(SnapshotAction::Take { needs_data })
    }

    /// The form in which the protocol gets this input, if at all (rules S13, S14).
    pub(super) fn admit(&self, input: Input) -> Option<Input> {
        match input {
            input if !self.is_lost() => Some(input),
            Input::Receive(it) if Safeguard::WithholdsAcknowledgements.is_on() => {
                Some(Input::ReceiveWithoutSnapshot(it))
            }
            input => Some(input).filter(|it| Sound.takes_without_snapshot(it)),
        }
    }

    /// Whether the driver must poll although nothing else happens.
    pub(super) fn is_busy(&self) -> bool {
        self.stored.is_busy() || self.peers.is_busy()
    }
}

/// After a restart, a durable machine may be ahead of the commit index (rule S17).
fn commit_of_store(Facts { node, applied, .. }: &Facts) -> Option<SnapshotAction> {
    let entry = EntryId { term: node.log().term_at(*applied)?, index: *applied };
    let input = Input::Committed { entry, term: node.current_term() };
    let is_new = *applied > node.commit_index() && Safeguard::TellsKnownCommit.is_on();
    if is_new { Some(SnapshotAction::Step(input)) } else { None }
}

/// Spaces attempts out, because each one may read the whole state and fill the disk.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Default)]
struct Retry {
    failures: u32,
    paused_until: Option<Instant>,
}

impl Retry {
    fn fail(&mut self, facts: &Facts) {
        self.paused_until = Some(facts.in_timeouts(1 << self.failures));
        self.failures = DOUBLINGS.min(self.failures + 1);
    }

    fn is_due(&self, facts: &Facts) -> bool {
        self.paused_until <= Some(facts.now)
    }
}
