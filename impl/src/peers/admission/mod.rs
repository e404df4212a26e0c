//! Decides who may speak under an id.
//!
//! [`Admission`] is a plain value. The transport and the driver pass it each handshake, introduction, packet and
//! step, and do what it rules. `model` checks it together with the protocol.
//!
//! | a node refuses | its evidence | file |
//! |---|---|---|
//! | all peers, while it founds a cluster | a founder has not confirmed it | `handshake.rs` |
//! | a node of another cluster | it shows another founding id | `handshake.rs` |
//! | an emptied disk | it or a member has met the id with another directory | `handshake.rs` |
//! | a twin: a second process on a copy of a directory | the first process still answers | `handshake.rs` |
//! | an old copy | the peer has started without a term, a vote or a committed entry that it had | `runs.rs` |
//! | the entries of a leader that an old copy has elected | they contradict a committed entry | `runs.rs` |

pub(super) mod evidence;
mod handshake;
#[cfg(test)]
mod model;
mod runs;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use quorate_spec::{Envelope, Node, NodeId};

use self::evidence::{Kept, RunStart};
pub(crate) use self::handshake::{AtAddress, Claimant, Rejection};
use super::founding::{DirectoryMatch, FoundingEvent, PeerRecords};
use super::history::PeerHistory;
use super::introduction::Introduction;
use super::register::DirectoryId;
use super::testimony::OldRun;

/// What one node knows of the directories and processes behind the ids. The register limits the number of peers.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
pub(crate) struct Admission {
    me: NodeId,
    directory: Option<DirectoryId>,
    /// The register, as far as it is durable.
    records: Arc<PeerRecords>,
    /// The caller saves this now and then. A crash may lose evidence, but never makes any wrong.
    pub(super) history: PeerHistory,
    /// This and `start` are `None` while no node runs on the transport.
    members: Option<BTreeSet<NodeId>>,
    start: Option<RunStart>,
    /// What this node's introduction says of its disk.
    reported: Kept,
    connected: BTreeSet<NodeId>,
    /// The peers whose latest introduction had a testimony.
    speakers: BTreeMap<NodeId, Speaker>,
    old_runs: BTreeMap<NodeId, OldRun>,
    /// The peers that have said that they are readmitted, and have accepted no entries from this node since.
    readmitted: BTreeSet<NodeId>,
    /// The peers that were last heard on another directory than the cluster knows.
    emptied: BTreeSet<NodeId>,
    /// For each peer, the last two processes that ran side by side: the original, and then its twin.
    twins: BTreeMap<NodeId, [u64; 2]>,
    /// Whether this node is a copy whose original runs. It then has no connections.
    has_original: bool,
    diverged_leader: Option<NodeId>,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
enum Speaker {
    Healthy,
    OldCopy,
    /// It has committed other entries than this node.
    Diverged,
}

#[derive(Clone, Copy)]
pub(crate) enum AdmissionEvent<'a> {
    /// The register has these records on its disk.
    Recorded(&'a Arc<PeerRecords>),
    /// A node has started on the transport, and has taken no step. The number differs from run to run.
    Started(&'a Node, u64),
    /// The latest configuration has these members.
    Members(&'a BTreeSet<NodeId>),
    /// A peer that has proved its id opens a connection.
    Called(Claimant, AtAddress),
    /// A peer answers this node's call. `has_moved` if this node has another address than in its last run.
    Answered {
        peer: Claimant,
        rejection: Option<Rejection>,
        has_moved: bool,
    },
    /// A peer's connection for packets begins.
    Connected {
        peer: NodeId,
    },
    /// `is_named` if the program or the configuration names the peer.
    Introduced {
        peer: NodeId,
        said: &'a Introduction,
        is_named: bool,
    },
    Disconnected {
        peer: NodeId,
        is_named: bool,
    },
    /// A packet waits for the protocol.
    Received(&'a Node, &'a Envelope),
    Stepped(&'a Node),
    /// The introduction may change again. The ruling is `Ignore` if there is no news.
    ReportIsDue(&'a Node),
    /// An operator lifts the verdict on this node.
    Readmitted,
}

/// What the caller must do with an event.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Ruling {
    Accept,
    /// End the handshake.
    Reject(Rejection),
    /// Ignore the packet, or the introduction's addresses and settings.
    Ignore,
    /// Make this change of the register durable, and pass the event again.
    Record(FoundingEvent),
    /// Find out which process answers at the peer's address now, and pass the event again.
    Probe,
    /// Ignore the packet, and hand leadership over. Only a new term forgets what the peer has acknowledged.
    HandOver,
}

/// What the log, the driver or the peers should hear of.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Notice {
    OldCopy {
        peer: NodeId,
        had: Kept,
        has: Kept,
    },
    OwnCopy {
        noticed_by: Option<NodeId>,
    },
    Twin(NodeId),
    OwnTwin {
        noticed_by: NodeId,
    },
    /// The cluster knows this peer with another directory than the one that this node has met.
    Emptied(NodeId),
    Diverged(NodeId),
    NewReport,
}

impl Admission {
    pub(super) fn new(
        me: NodeId,
        directory: Option<DirectoryId>,
        history: PeerHistory,
    ) -> Admission {
        Admission { me, directory, history, ..Admission::default() }
    }

    pub(super) fn step(&mut self, event: AdmissionEvent<'_>, notices: &mut Vec<Notice>) -> Ruling {
        match event {
            AdmissionEvent::Called(peer, at) => return self.called(peer, at, notices),
            AdmissionEvent::Answered { peer, rejection, has_moved } => {
                return self.answered(peer, rejection, has_moved, notices);
            }
            AdmissionEvent::Introduced { peer, said, is_named } => {
                return self.introduced(peer, said, is_named, notices);
            }
            AdmissionEvent::Received(node, packet) => return self.received(node, packet, notices),
            AdmissionEvent::ReportIsDue(node) => return self.report(node, notices),

            // These events need no ruling.
            AdmissionEvent::Recorded(records) => self.recorded(records, notices),
            AdmissionEvent::Started(node, number) => self.started(node, number, notices),
            AdmissionEvent::Members(members) => self.set_members(members),
            AdmissionEvent::Connected { peer } => self.connect(peer),
            AdmissionEvent::Disconnected { peer, is_named } => self.disconnect(peer, is_named),
            AdmissionEvent::Stepped(node) => self.stepped(node),
            AdmissionEvent::Readmitted => self.readmit(),
        }
        Ruling::Accept
    }

    fn started(&mut self, node: &Node, number: u64, notices: &mut Vec<Notice>) {
        self.start = Some(RunStart::of(node, number));
        self.reported = Kept::by(node);
        if self.history.is_old_copy {
            notices.push(Notice::OwnCopy { noticed_by: None });
        }
    }

    fn set_members(&mut self, members: &BTreeSet<NodeId>) {
        self.history.hearsay.retain(|id, _| members.contains(id) || self.connected.contains(id));
        self.members = Some(members.clone());
    }

    fn connect(&mut self, peer: NodeId) {
        self.connected.insert(peer);
        self.emptied.remove(&peer);
    }

    fn disconnect(&mut self, peer: NodeId, is_named: bool) {
        self.connected.remove(&peer);
        if !is_named {
            self.history.hearsay.remove(&peer);
        }
    }

    /// Raises what this node's introduction says of its disk. `Ignore` if that has not changed.
    fn report(&mut self, node: &Node, notices: &mut Vec<Notice>) -> Ruling {
        let kept = self.reported.raised_to(Kept::by(node));
        if kept == self.reported {
            return Ruling::Ignore;
        }

        self.reported = kept;
        notices.push(Notice::NewReport);
        Ruling::Accept
    }

    pub(super) fn is_old_copy(&self, id: NodeId) -> bool {
        let is_own = id == self.me && self.history.is_old_copy;
        is_own || self.speakers.get(&id) == Some(&Speaker::OldCopy)
    }

    /// The nodes on old copies, which may include this one.
    pub(super) fn old_copies(&self) -> BTreeSet<NodeId> {
        self.speakers.keys().copied().chain([self.me]).filter(|id| self.is_old_copy(*id)).collect()
    }

    pub(super) fn has_original(&self) -> bool {
        self.has_original
    }

    /// The last leader whose entries this node has refused, until this node commits again.
    pub(super) fn diverged_leader(&self) -> Option<NodeId> {
        self.diverged_leader
    }

    /// Why the open connections with this peer must end, if they must.
    pub(super) fn disowns(&self, id: NodeId, directory: Option<DirectoryId>) -> Option<Rejection> {
        match self.records.judge(id, directory) {
            DirectoryMatch::Other => Some(Rejection::OtherDirectory),
            _ if self.has_original => Some(Rejection::NotMet),
            _ => None,
        }
    }
}
