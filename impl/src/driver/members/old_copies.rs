//! Passes the node's packets and steps to `peers/admission`, and shows which members run on old copies.

use std::collections::{BTreeMap, BTreeSet};

use quorate_spec::watermark::denies_acknowledgement;
use quorate_spec::{Envelope, Instant, Kind, Node, NodeId, Params};
use tracing::error;

use crate::peers::AddressBook;
use crate::peers::admission::{AdmissionEvent, Ruling};
use crate::peers::verdicts::REMEDY;
use crate::runtime::advice::RECOVER;
use crate::runtime::members::Members;

pub(crate) struct OldCopyWatch {
    book: Option<AddressBook>,
    next_report: Instant,
    /// Since when each follower has denied its acknowledgements, and has accepted nothing.
    denials: BTreeMap<NodeId, Instant>,
    /// The followers that have done so for an election timeout. Only this shows an old copy on a transport
    /// without an address book. It is a warning, and shuts nobody out.
    deniers: BTreeSet<NodeId>,
    shown: BTreeSet<NodeId>,
}

impl OldCopyWatch {
    /// `number` differs from run to run.
    pub(crate) fn new(node: &Node, number: u64, book: Option<AddressBook>) -> OldCopyWatch {
        if let Some(book) = &book {
            book.admit(AdmissionEvent::Started(node, number));
        }

        OldCopyWatch {
            book,
            next_report: Instant(0),
            denials: BTreeMap::new(),
            deniers: BTreeSet::new(),
            shown: BTreeSet::new(),
        }
    }

    /// Whether the protocol may get this message.
    pub(super) fn admits(
        &mut self,
        node: &Node,
        params: &Params,
        envelope: &Envelope,
        now: impl FnOnce() -> Instant,
    ) -> Ruling {
        let peer = envelope.from;
        let ruling = self.tell(AdmissionEvent::Received(node, envelope));

        if ruling != Ruling::Ignore && denies_acknowledgement(node, envelope) {
            self.note_denial(peer, params, now());
            return if ruling == Ruling::HandOver { ruling } else { Ruling::Ignore };
        }

        if envelope.message.body.kind() == Kind::AppendAccepted {
            self.denials.remove(&peer);
            self.deniers.remove(&peer);
        }
        ruling
    }

    /// Reports a follower once, when its denials have lasted for an election timeout.
    fn note_denial(&mut self, peer: NodeId, params: &Params, now: Instant) {
        let since = *self.denials.entry(peer).or_insert(now);
        if now >= since.after(params.election_timeout) && self.deniers.insert(peer) {
            error!(
                %peer,
                "this peer runs on an old copy of its directory: entries that it has acknowledged \
                 are gone. {REMEDY}. {RECOVER}"
            );
        }
    }

    /// `found` has the old copies that the address book knows. Returns how many members are old copies.
    pub(super) fn stepped(
        &mut self,
        node: &Node,
        params: &Params,
        now: Instant,
        found: &BTreeSet<NodeId>,
        members: &Members,
    ) -> usize {
        self.tell(AdmissionEvent::Stepped(node));
        if now >= self.next_report {
            let ruling = self.tell(AdmissionEvent::ReportIsDue(node));
            if ruling == Ruling::Accept {
                self.next_report = now.after(params.heartbeat_interval);
            }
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

    fn tell(&self, event: AdmissionEvent<'_>) -> Ruling {
        self.book.as_ref().map_or(Ruling::Accept, |book| book.admit_quietly(event))
    }
}
