//! Decides whether a node accepts a peer's directory and process. `founding` has the rules for a new cluster.
//!
//! **The first meeting.** If a node's address is known, only a connection to that address counts. So a
//! stranger that connects first cannot take the id. Both nodes of a pair connect to each other. A node that
//! has not met the caller yet refuses, but its answer contains its own identity, which the caller saves. So
//! every attempt makes progress, whichever node begins.
//!
//! **Future members.** A node that joins or lags may meet an emptied server before it knows that the id has a past.
//! So its own first meeting counts less than a member's word, until the id is in its configuration. A leader's
//! introduction comes before its entries, so the register is right by the time the node counts that id's votes.
//!
//! **Twins.** A node hears only the process that its own connection reaches. That costs a restarted peer nothing:
//! until the old connection ends, this node could not answer it.

use std::num::NonZeroU16;
use std::sync::Arc;

use quorate_spec::{Index, NodeId};

use super::{Admission, Notice, Ruling};
use crate::peers::founding::{Belonging, DirectoryMatch, FoundingEvent, PeerRecords};
use crate::peers::introduction::Introduction;
use crate::peers::register::DirectoryId;
use crate::runtime::safeguards::Safeguard;

/// No peer's word makes the register longer than this, and a node keeps no more of one peer's register.
pub(super) const MOST_RECORDS: usize = 2048;

/// The other side of a handshake.
#[derive(Clone, Copy)]
pub(crate) struct Claimant {
    pub(crate) id: NodeId,
    pub(crate) directory: Option<DirectoryId>,
    /// The fingerprint of its founders.
    pub(crate) founders: Option<NonZeroU16>,
    pub(crate) belonging: Belonging,
    /// Differs from start to start.
    pub(crate) process: u64,
    /// False for a stranger, if the register has too many.
    pub(crate) has_room: bool,
}

/// What a node knows of the address of the id that calls it.
#[derive(Clone, Copy)]
pub(crate) struct AtAddress {
    /// Whether there is an address, and no peer has met the caller's directory.
    pub(crate) must_answer_first: bool,
    /// The process at the other end of this node's own connection. It may have ended unnoticed.
    pub(crate) linked: Option<u64>,
    /// After [`Ruling::Probe`]: the process that has answered, if any.
    pub(crate) probed: Option<Option<u64>>,
}

/// `tcp::Objection` explains each reason.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Rejection {
    OtherFounding,
    OtherFounders,
    OtherDirectory,
    NotMet,
    Stranger,
    Founding,
    Twin,
}

impl Admission {
    pub(super) fn called(
        &mut self,
        peer: Claimant,
        at: AtAddress,
        notices: &mut Vec<Notice>,
    ) -> Ruling {
        let ruling = self.meet(peer, at.must_answer_first).or(self.waits_for_founders());
        ruling.unwrap_or_else(|| self.judge_process(peer, at, notices))
    }

    pub(super) fn answered(
        &mut self,
        peer: Claimant,
        rejection: Option<Rejection>,
        has_moved: bool,
        notices: &mut Vec<Notice>,
    ) -> Ruling {
        if let Some(ruling) = self.meet(peer, false) {
            return ruling;
        }

        // Only a process that has just moved gives way, so a twin cannot shut its original out.
        let is_new = has_moved && self.start.as_ref().is_none_or(|it| !it.lacks(self.reported));
        if rejection == Some(Rejection::Twin) && (is_new || self.history.is_old_copy) {
            self.has_original = true;
            self.history.is_old_copy = true;
            notices.push(Notice::OwnTwin { noticed_by: peer.id });
        }

        rejection.map(Ruling::Reject).or(self.waits_for_founders()).unwrap_or(Ruling::Accept)
    }

    /// `None` if the register has this peer, and all that it shows.
    fn meet(&self, peer: Claimant, must_answer_first: bool) -> Option<Ruling> {
        let Claimant { id, directory, founders, belonging, has_room, .. } = peer;
        let rejection = match self.disowns(id, directory) {
            _ if self.records.excludes(belonging) => Rejection::OtherFounding,
            Some(rejection) => rejection,
            // The peer is not saved: once it is started with the right list, it will have a new directory.
            None if !self.records.fits(id, founders) => Rejection::OtherFounders,
            None if self.records.met.contains_key(&id) => {
                let shown = FoundingEvent::Shown(id, belonging);
                return (self.records.step(shown) != *self.records)
                    .then_some(Ruling::Record(shown));
            }
            None if self.knows_as_lost(id, directory).is_some() => Rejection::OtherDirectory,
            None if must_answer_first => Rejection::NotMet,
            None if !has_room => Rejection::Stranger,
            None => return Some(Ruling::Record(FoundingEvent::Met(id, directory))),
        };
        Some(Ruling::Reject(rejection))
    }

    fn waits_for_founders(&self) -> Option<Ruling> {
        let waits = self.records.is_founding() && Safeguard::WaitsForFounders.is_on();
        if waits { Some(Ruling::Reject(Rejection::Founding)) } else { None }
    }

    /// The linked process ran before this call. If it still answers afterwards, two processes run side by side.
    fn judge_process(
        &mut self,
        peer: Claimant,
        at: AtAddress,
        notices: &mut Vec<Notice>,
    ) -> Ruling {
        let may_be_twin = peer.directory.is_some()
            && !self.is_old_copy(peer.id)
            && Safeguard::RefusesTwins.is_on();
        let Some(linked) = at.linked else { return Ruling::Accept };
        if !may_be_twin || linked == peer.process {
            return Ruling::Accept;
        }

        let pair = [linked, peer.process];
        if self.twins.get(&peer.id) == Some(&pair) {
            return Ruling::Reject(Rejection::Twin);
        }

        match at.probed {
            None => Ruling::Probe,
            Some(Some(process)) if process == peer.process => Ruling::Accept,
            Some(process) if process == Some(linked) || !Safeguard::ProbesForTwins.is_on() => {
                self.twins.insert(peer.id, pair);
                notices.push(Notice::Twin(peer.id));
                Ruling::Reject(Rejection::Twin)
            }
            Some(_) => Ruling::Reject(Rejection::NotMet),
        }
    }

    /// A directory in this introduction that the register must have before the node takes the peer's packets.
    pub(super) fn to_adopt(&self, from: NodeId, said: &Introduction) -> Option<FoundingEvent> {
        let members = self.members.as_ref()?;
        let testimony = said.testimony.as_ref()?;
        let adopts = self.directory.is_some() && Safeguard::AdoptsDirectories.is_on();
        if !adopts || self.records.met.len() >= MOST_RECORDS {
            return None;
        }

        // `nodes` has the peer's members, so a peer that has not joined yet names nobody.
        said.nodes.keys().filter(|id| ![self.me, from].contains(id)).find_map(|id| {
            let directory = DirectoryId::new(*testimony.met.get(id)?);
            let is_news = self.records.judge(*id, directory) != DirectoryMatch::Same;
            let is_future = !members.contains(id) && !self.records.plan.founders.contains(id);
            let mark = self.history.marks.get(id);
            let has_served = mark.is_some_and(|it| it.kept.length > Index::ZERO);
            if is_news && is_future && !has_served {
                Some(FoundingEvent::Adopted(*id, directory))
            } else {
                None
            }
        })
    }

    pub(super) fn recorded(&mut self, records: &Arc<PeerRecords>, notices: &mut Vec<Notice>) {
        for (id, directory) in &self.records.met {
            if records.judge(*id, *directory) == DirectoryMatch::Other {
                self.emptied.insert(*id);
                notices.push(Notice::Emptied(*id));
            }
        }
        self.records = Arc::clone(records);
    }

    /// A member that has met this id with another directory.
    fn knows_as_lost(&self, id: NodeId, directory: Option<DirectoryId>) -> Option<NodeId> {
        self.members.iter().flatten().copied().find(|member| {
            let met = self.history.hearsay.get(member).and_then(|met| met.get(&id));
            met.is_some_and(|number| DirectoryId::new(*number) != directory)
        })
    }

    /// A node that knows that this peer, which was met already, has lost its disk. The peer must not become a member.
    pub(in crate::peers) fn witness_of_loss(&self, id: NodeId) -> Option<NodeId> {
        let member = self.knows_as_lost(id, *self.records.met.get(&id)?);
        if member.is_none() && self.emptied.contains(&id) {
            return Some(self.me);
        }
        member
    }
}
