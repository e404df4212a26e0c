//! What passes between two servers of the model, and the claims about it.

use quorate_spec::watermark::denies_acknowledgement;
use quorate_spec::{Body, Durable, Envelope, Input, Kind};

use super::Scenario;
use super::server::{Origin, SUSPECT, Server, WITNESS};
use crate::peers::admission::evidence::Kept;
use crate::peers::admission::{AdmissionEvent, AtAddress, Rejection, Ruling};

/// No healthy server gets a verdict, or loses a connection or a packet to one.
pub(super) const HEALTHY_IS_ADMITTED: &str = "HealthyIsAdmitted";
/// What a server has noted of an intact disk is durable there. So no later crash can lead to a verdict.
pub(super) const EVIDENCE_IS_TRUE: &str = "EvidenceIsTrue";
/// A server that can know an old copy takes no packet from it.
pub(super) const OLD_COPY_IS_REFUSED: &str = "OldCopyIsRefused";
/// A copy that has heard such a server exchanges no packet with anybody, also after a restart.
pub(super) const OLD_COPY_STAYS_OUT: &str = "OldCopyStaysOut";
/// A server that has an id among its members, or was told of its past, opens no connection with its emptied disk.
pub(super) const EMPTIED_IS_REFUSED: &str = "EmptiedIsRefused";
/// A server that is connected to a running process accepts no other one under that id, and a twin gives way.
pub(super) const TWIN_IS_REFUSED: &str = "TwinIsRefused";
/// No server's committed entries are replaced, even after a copy has voted.
pub(super) const COMMITS_ARE_KEPT: &str = "CommitsAreKept";

pub(super) const HANDOVER: &str = "a leader hands over for a readmitted server";

/// One direction between two servers.
pub(super) struct Link<'a> {
    pub(super) scenario: &'a Scenario,
    pub(super) from: &'a mut Server,
    pub(super) to: &'a mut Server,
    /// The process at the address where the other server looks for the suspect.
    pub(super) at_address: Option<u64>,
}

impl Link<'_> {
    /// A request, and its reply unless that is lost. A slow disk has not written the request then.
    pub(super) fn exchange(&mut self, loses_reply: bool) -> Option<()> {
        let request = self.from.request(self.to.id())?;
        let reply = self.carry(request);
        if !(loses_reply && self.scenario.has_slow_disk && self.to.id() == SUSPECT) {
            self.to.sync();
        }
        let reply = reply.filter(|_| !loses_reply)?;
        let (scenario, at_address) = (self.scenario, self.at_address);
        Link { scenario, from: self.to, to: self.from, at_address }.carry(reply);
        self.from.sync();
        Some(())
    }

    /// A connection opens, with the suspect's latest report.
    pub(super) fn connect(&mut self) -> Option<()> {
        self.shake_hands()?;
        let (node, is_witnessed) = (self.from.node.clone(), self.is_witnessed());
        if is_witnessed {
            self.from.admit(AdmissionEvent::ReportIsDue(&node));
        }
        if self.introduce() && is_witnessed && self.from.unwritten.is_empty() {
            let knows = &mut self.to.knows;
            knows.vote = knows.vote.max((node.current_term(), node.voted_for()));
            knows.entry = knows.entry.max(self.from.entry(node.commit_index()));
        }
        Some(())
    }

    pub(super) fn check_evidence(&mut self) {
        let is_wrong = |server: &Server, peer: &Server| {
            let Durable { hard_state, log } = &peer.disk.durable;
            let mark = server.admission.history.marks.get(&peer.id());
            let mark = mark.filter(|_| peer.disk.origin == Origin::Intact && !server.was_fooled);
            mark.map(|it| it.kept).is_some_and(|Kept { term, vote, length, entry }| {
                let has_vote = term < hard_state.current_term
                    || term == hard_state.current_term
                        && [None, hard_state.voted_for].contains(&vote);
                !(has_vote && length <= log.last().index && log.covers(entry))
            })
        };
        self.to
            .show(EVIDENCE_IS_TRUE, is_wrong(self.from, self.to) || is_wrong(self.to, self.from));
    }

    fn is_witnessed(&self) -> bool {
        (self.from.id(), self.to.id()) == (SUSPECT, WITNESS)
    }

    fn shake_hands(&mut self) -> Option<()> {
        let Link { from, to, scenario, at_address } = self;
        let reaches_suspect = to.id() == SUSPECT && scenario.follows_processes;
        if reaches_suspect {
            from.route.1.take_if(|linked| Some(*linked) != *at_address);
            (from.route.0 == to.address).then_some(())?;
        }
        let had_met = [(&from, &to), (&to, &from)]
            .map(|(it, other)| it.disk.records.met.contains_key(&other.id()));
        let linked = to.route.1.filter(|_| from.id() == SUSPECT);
        let must_answer_first = to.members().contains(&from.id());
        let mut at = AtAddress { must_answer_first, linked, probed: None };
        // The callee shows its cluster before it judges the caller.
        let peer = to.claimant();
        let mut ruling = to.admit(AdmissionEvent::Called(from.claimant(), at));
        if ruling == Ruling::Probe {
            at.probed = Some(*at_address);
            ruling = to.admit(AdmissionEvent::Called(from.claimant(), at));
        }
        let rejection = if let Ruling::Reject(it) = ruling { Some(it) } else { None };
        let is_twin = linked.is_some_and(|it| it != from.process && Some(it) == *at_address);
        let is_twin = is_twin && !to.admission.is_old_copy(SUSPECT);
        to.show(TWIN_IS_REFUSED, is_twin && rejection.is_none());
        // A twin that has not given way stays refused until the connection to its original ends.
        let may_be_twin = is_twin || to.was_fooled || !from.is_healthy();
        to.show(HEALTHY_IS_ADMITTED, rejection == Some(Rejection::Twin) && !may_be_twin);
        if let Some(
            Rejection::OtherDirectory | Rejection::OtherFounders | Rejection::OtherFounding,
        ) = rejection
        {
            to.show(HEALTHY_IS_ADMITTED, from.is_healthy() && to.is_healthy() && must_answer_first);
            return None;
        }
        let has_moved = from.address != 0;
        let ruling = from.admit(AdmissionEvent::Answered { peer, rejection, has_moved });
        from.show(TWIN_IS_REFUSED, is_twin && has_moved && !from.admission.has_original());
        (ruling == Ruling::Accept).then_some(())?;
        let is_wrong = |it: &Server, other: &Server, had_met: bool| {
            let knows = it.members().contains(&other.id()) || it.knows.was_warned && !had_met;
            other.disk.origin == Origin::Emptied && knows
        };
        to.show(
            EMPTIED_IS_REFUSED,
            is_wrong(from, to, had_met[0]) || is_wrong(to, from, had_met[1]),
        );
        to.show(TWIN_IS_REFUSED, from.admission.has_original() || to.admission.has_original());
        if reaches_suspect {
            from.route.1 = Some(to.process);
        }
        Some(())
    }

    /// Returns whether the receiver accepts the sender.
    fn introduce(&mut self) -> bool {
        let [is_old, is_told] =
            [self.can_know(self.to, self.from), self.can_know(self.from, self.to)];
        let is_witnessed = self.is_witnessed();
        let Link { from, to, .. } = self;
        let peer = from.id();
        let said = from.introduction();
        to.admit(AdmissionEvent::Connected { peer });
        let ruling = to.admit(AdmissionEvent::Introduced { peer, said: &said, is_named: true });
        let is_accused = to.admission.is_old_copy(peer);
        to.show(HEALTHY_IS_ADMITTED, from.is_healthy() && (is_accused || ruling != Ruling::Accept));
        to.show(OLD_COPY_IS_REFUSED, is_old && (!is_accused || ruling == Ruling::Accept));
        if is_told {
            to.disk.origin = Origin::ToldCopy;
        }
        if is_accused {
            return false;
        }
        to.was_fooled |= matches!(from.disk.origin, Origin::Copy | Origin::Twin);
        to.knows.was_warned |= to.disk.records.plan.founders.is_empty()
            && to.members().contains(&peer)
            && from.disk.records.plan.founders.contains(&SUSPECT);
        if is_witnessed {
            if from.disk.origin == Origin::Readmitted && to.knows.process != from.process {
                (to.knows.vote, to.knows.entry) = Default::default();
            }
            to.knows.process = from.process;
        }
        if peer == SUSPECT && to.route.0 != from.address {
            to.route = (from.address, None);
        }
        true
    }

    /// Whether the witness has seen something that the copy lacked at its start.
    fn can_know(&self, witness: &Server, copy: &Server) -> bool {
        let (knows, state, log) = (&witness.knows, copy.at_start.hard_state, &copy.at_start.log);
        let lacks = (state.current_term, state.voted_for) < knows.vote || !log.covers(knows.entry);
        copy.disk.origin == Origin::Copy && copy.process != knows.process && lacks
    }

    /// Returns the reply.
    fn carry(&mut self, packet: Envelope) -> Option<Envelope> {
        self.shake_hands()?;
        let is_snapshot = packet.message.body.kind() == Kind::InstallSnapshot;
        let is_introduced = !is_snapshot || !self.scenario.snapshots_overtake;
        if is_introduced {
            self.introduce();
        }
        let (is_old, is_witnessed) = (self.can_know(self.to, self.from), self.is_witnessed());
        let Link { from, to, .. } = self;
        let denies = denies_acknowledgement(&to.node, &packet);
        let ruling = to.admit(AdmissionEvent::Received(&to.node.clone(), &packet));
        let needs_term = denies && from.disk.origin == Origin::Readmitted;
        to.show(HANDOVER, ruling == Ruling::HandOver);
        to.show(HEALTHY_IS_ADMITTED, if ruling == Ruling::HandOver { !denies } else { needs_term });
        let is_stale = packet.message.term < to.node.current_term();
        let is_harmless = is_stale || from.disk.terms.starts_with(&to.knows.committed);
        let are_healthy = from.is_healthy() && to.is_healthy();
        to.show(HEALTHY_IS_ADMITTED, are_healthy && is_harmless && ruling == Ruling::Ignore);
        (ruling == Ruling::Accept && !denies).then_some(())?;
        to.show(OLD_COPY_IS_REFUSED, is_old);
        to.show(OLD_COPY_STAYS_OUT, [from.disk.origin, to.disk.origin].contains(&Origin::ToldCopy));
        if is_witnessed && !is_snapshot {
            let shows_vote = matches!(
                packet.message.body,
                Body::RequestVote { .. } | Body::RequestVoteReply { granted: true }
            );
            let vote = from.node.voted_for().filter(|_| shows_vote);
            to.knows.vote = to.knows.vote.max((packet.message.term, vote));
        }
        let base = to.node.log().base();
        let reply = to.step(Input::Receive(packet));
        if to.node.log().base() != base {
            to.disk.terms.clone_from(&from.disk.terms);
        }
        reply
    }
}
