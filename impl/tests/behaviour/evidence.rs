//! Checks every packet that leaves a node, against the sender's disk and its published view at that
//! moment.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use quorate::memory::MemoryDisk;
use quorate::storage::Record;
use quorate::transport::Packet;
use quorate_spec::message::Kind;
use quorate_spec::property::release::{
    SentVote, message_term_persisted, vote_durability, vote_in, vote_once_per_term,
};
use quorate_spec::{AppendOutcome, Body, Durable, Envelope, NodeId, ReadView, Term};
use tokio::sync::watch;

/// A message that left its sender.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Sent {
    pub(crate) from: NodeId,
    pub(crate) kind: Kind,
    pub(crate) term: Term,
}

/// Everything that was observed. Clones share it.
#[derive(Clone)]
pub(crate) struct Evidence {
    seen: Arc<Mutex<Seen>>,
}

struct Seen {
    disks: BTreeMap<NodeId, MemoryDisk>,
    views: BTreeMap<NodeId, watch::Receiver<ReadView>>,
    sent: Vec<Sent>,
    /// The most bytes of commands in one packet.
    longest: usize,
    last_votes: BTreeMap<NodeId, SentVote>,
    leaders: BTreeMap<Term, NodeId>,
    violations: Vec<String>,
}

impl Evidence {
    pub(crate) fn of(disks: BTreeMap<NodeId, MemoryDisk>) -> Evidence {
        let seen = Seen {
            disks,
            views: BTreeMap::new(),
            sent: Vec::new(),
            longest: 0,
            last_votes: BTreeMap::new(),
            leaders: BTreeMap::new(),
            violations: Vec::new(),
        };
        Evidence { seen: Arc::new(Mutex::new(seen)) }
    }

    /// A node has joined, with this disk.
    pub(crate) fn add(&self, id: NodeId, disk: MemoryDisk) {
        self.lock().disks.insert(id, disk);
    }

    /// From now on, this is the view that the node publishes.
    pub(crate) fn follow(&self, id: NodeId, view: watch::Receiver<ReadView>) {
        self.lock().views.insert(id, view);
    }

    /// The node is about to restart. Its view is unknown until [`Evidence::follow`] gets the new one.
    pub(crate) fn forget(&self, id: NodeId) {
        self.lock().views.remove(&id);
    }

    pub(crate) fn watch(&self, packet: &Packet) {
        let bytes = packet.records.iter().map(Record::len).sum();
        let mut seen = self.lock();
        seen.longest = seen.longest.max(bytes);
        let from = packet.envelope.from;
        // The task that publishes also sends, so this is the view that readers have now.
        let view = seen.views.get(&from).map(|view| *view.borrow());
        let disk = seen.disks[&from].durable();
        seen.check(&packet.envelope, &disk, view);
    }

    /// Checks a message against the disk and the view that its sender had when it left.
    pub(crate) fn check(&self, envelope: &Envelope, disk: &Durable, view: ReadView) {
        self.lock().check(envelope, disk, Some(view));
    }

    /// Notes a violation of this claim, unless it holds.
    pub(crate) fn require(&self, claim: &str, holds: bool, about: &dyn Debug) {
        self.lock().require(claim, holds, about);
    }

    /// Every message that left a node, in order.
    pub(crate) fn sent(&self) -> Vec<Sent> {
        self.lock().sent.clone()
    }

    /// The most bytes of commands in one packet.
    pub(crate) fn longest(&self) -> usize {
        self.lock().longest
    }

    /// The violated claims. There are none unless there is a bug.
    pub(crate) fn violations(&self) -> Vec<String> {
        self.lock().violations.clone()
    }

    fn lock(&self) -> MutexGuard<'_, Seen> {
        self.seen.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Seen {
    fn check(&mut self, envelope: &Envelope, disk: &Durable, view: Option<ReadView>) {
        let Envelope { from, message, .. } = envelope;
        let kind = message.body.kind();
        self.sent.push(Sent { from: *from, kind, term: message.term });
        self.require("MessageTermPersisted", message_term_persisted(envelope, disk), envelope);
        self.require("AckDurability", acknowledges_what_it_has(envelope, disk), envelope);
        if let Some(view) = view {
            self.require("PublishedFirst", shows_what_it_says(envelope, view), envelope);
        }
        if let Some(vote) = vote_in(envelope) {
            let last = self.last_votes.insert(*from, vote);
            self.require("VoteDurability", vote_durability(vote, disk), envelope);
            self.require("VoteOncePerTerm", vote_once_per_term(vote, last), envelope);
        }
        if kind == Kind::AppendEntries {
            let leader = *self.leaders.entry(message.term).or_insert(*from);
            self.require("ElectionSafety", leader == *from, envelope);
        }
    }

    fn require(&mut self, claim: &str, holds: bool, about: &dyn Debug) {
        if !holds {
            self.violations.push(format!("{claim} is broken by {about:?}"));
        }
    }
}

/// Readers must see at least the term of the message, so they see no lease of an older term. They
/// must see no lease at all once another server is told to campaign.
fn shows_what_it_says(envelope: &Envelope, view: ReadView) -> bool {
    let hands_over = envelope.message.body.kind() == Kind::TimeoutNow;
    view.term >= envelope.message.term && !(hands_over && view.lease_until.is_some())
}

/// The disk must have every acknowledged entry, or a later term, in which the entry may have been
/// replaced.
fn acknowledges_what_it_has(envelope: &Envelope, disk: &Durable) -> bool {
    let Body::AppendEntriesReply(AppendOutcome::Accepted { match_index }) = envelope.message.body
    else {
        return true;
    };
    disk.log.last().index >= match_index || disk.hard_state.current_term > envelope.message.term
}
