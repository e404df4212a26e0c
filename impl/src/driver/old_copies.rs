//! Keeps nodes on old copies of their directories out of the protocol. It only drops packets, which the
//! protocol may lose anyway. `quorate_spec::watermark` has the rules, and `peers/ghosts.rs` the verdicts.

use std::collections::{BTreeMap, BTreeSet};

use quorate_spec::watermark::{Watermark, denies_acknowledgement};
use quorate_spec::{Envelope, Instant, Kind, Node, NodeId, Params};
use tracing::error;

use crate::peers::AddressBook;
use crate::peers::ghosts::REMEDY;
use crate::peers::testimony::NodeRun;
use crate::runtime::members::Members;
use crate::runtime::safeguards::Safeguard;

/// Tells the address book how far each disk has come, and shows the old copies in [`Members`].
pub(crate) struct OldCopyWatch {
    book: Option<AddressBook>,
    /// The watermarks that the book has got, this node's too.
    marks: BTreeMap<NodeId, Watermark>,
    next_report: Instant,
    /// Since when each follower has denied its acknowledgements, and has accepted nothing.
    denials: BTreeMap<NodeId, Instant>,
    /// The followers that have done so for an election timeout. Only this shows an old copy on a transport
    /// without an address book, or with an earlier release.
    deniers: BTreeSet<NodeId>,
    shown: BTreeSet<NodeId>,
}

impl OldCopyWatch {
    /// `number` differs from run to run.
    pub(crate) fn new(node: &Node, number: u64, book: Option<AddressBook>) -> OldCopyWatch {
        let (at_start, kept) = (Watermark::at_start(node), Watermark::kept_by(node));
        book.iter().for_each(|book| book.begin_run(NodeRun { number, at_start, kept }));
        let (marks, denials, deniers, shown) = Default::default();
        OldCopyWatch { book, marks, next_report: Instant(0), denials, deniers, shown }
    }

    /// Whether the protocol may get this message.
    pub(super) fn admits(
        &mut self,
        (node, params): (&Node, &Params),
        envelope: &Envelope,
        now: impl FnOnce() -> Instant,
    ) -> bool {
        let peer = envelope.from;
        if denies_acknowledgement(node, envelope) {
            let now = now();
            let since = *self.denials.entry(peer).or_insert(now);
            if now >= since.after(params.election_timeout) && self.deniers.insert(peer) {
                error!(
                    %peer,
                    "this peer runs on an old copy of its directory: entries that it has acknowledged \
                     are gone. {REMEDY}"
                );
            }
            return false;
        }
        if envelope.message.body.kind() == Kind::AppendAccepted {
            self.denials.remove(&peer);
            self.deniers.remove(&peer);
        }
        // A snapshot's connection has no introduction, so the snapshot may come from a run that is not known yet.
        if envelope.message.body.kind() != Kind::InstallSnapshot
            || !Safeguard::IntroducesBeforeSnapshots.is_on()
        {
            self.witness(peer, Watermark::of_sender(envelope));
        }
        true
    }

    /// `found` has the old copies that the address book knows. Returns how many members are old copies.
    pub(super) fn stepped(
        &mut self,
        (node, params): (&Node, &Params),
        now: Instant,
        (found, members): (&BTreeSet<NodeId>, &Members),
    ) -> usize {
        Watermark::of_followers(node).for_each(|(peer, kept)| self.witness(peer, kept));
        let kept = Watermark::kept_by(node);
        if now >= self.next_report && self.raise(node.id(), kept) {
            self.next_report = now.after(params.heartbeat_interval);
            self.book.iter().for_each(|book| book.report(kept));
        }
        if !node.is_leader() {
            self.denials.clear();
            self.deniers.clear();
        }
        let matters =
            |id: &&NodeId| **id == node.id() || node.log().configuration().is_member(**id);
        let all = found.union(&self.deniers).filter(matters);
        if !all.clone().eq(&self.shown) {
            self.shown = all.copied().collect();
            members.set_old_copies(self.shown.clone(), node.id());
        }
        self.shown.len()
    }

    fn witness(&mut self, peer: NodeId, kept: Watermark) {
        if self.raise(peer, kept) {
            self.book.iter().for_each(|book| book.witness(peer, kept));
        }
    }

    /// Returns whether the book lacks this watermark.
    fn raise(&mut self, id: NodeId, kept: Watermark) -> bool {
        self.book.is_some() && {
            let mark = self.marks.entry(id).or_default();
            std::mem::replace(mark, mark.raised_to(kept)).is_below(kept)
        }
    }
}
