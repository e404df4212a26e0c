//! Guesses which old messages have become alike, for the search on any network.
//!
//! Nothing here is trusted. The search tests each guess on each state in which it applies, and begins
//! again without the wrong ones. So a wrong guess costs time and memory, but changes no verdict.

use quorate_spec::{
    AppendOutcome, Body, Entries, EntryId, Index, Instant, Message, RoleName, Stamp, Term,
};
use quorate_symbolic::Merge;
use stateright::actor::{Envelope, Id};

use crate::actor::node_id;
use crate::scenarios::START;
use crate::{Msg, Scenario, Server};

/// A fact about a server that no later step undoes. A term counts only once the disk has it.
#[derive(Clone, Copy)]
enum Milestone {
    /// It has this term, or a later one.
    Entered(Term),
    /// It counts no more votes of this term.
    CountsNoVotes(Term),
    /// It does not lead this term, and never will.
    LeadsNoMore(Term),
    /// It has led this term.
    Led(Term),
    /// Its clock has advanced so often.
    Ticked(u64),
}

use Milestone::{CountsNoVotes, Entered, LeadsNoMore, Led, Ticked};

impl Milestone {
    /// The bits of this milestone and of each earlier one of its kind. `None` if 64 bits have no room.
    fn bits(self) -> Option<u64> {
        // Three milestones of each term follow each other in the low bits.
        let (count, first, room) = match self {
            Entered(term) => (3 * term.0 + 1, 0, 36),
            CountsNoVotes(term) => (3 * term.0 + 2, 0, 36),
            LeadsNoMore(term) => (3 * term.0 + 3, 0, 36),
            Ticked(ticks) => (ticks, 36, 16),
            Led(term) => return (term.0 < 12).then(|| 1 << (52 + term.0)),
        };
        (count <= room).then(|| ((1 << count) - 1) << first)
    }
}

pub(super) fn milestones(scenario: &Scenario, server: &Server) -> u64 {
    let term = server.disk.hard_state.current_term;
    let of_term = match server.node.role().name() {
        _ if server.node.current_term() != term => LeadsNoMore(term),
        RoleName::Candidate => Entered(term),
        RoleName::Leader => CountsNoVotes(term),
        RoleName::Follower | RoleName::PreCandidate => LeadsNoMore(term),
    };

    let ticks = Ticked((server.now.0 - START.0) / scenario.tick.0);
    let reached = server.past.led.iter().map(|it| Led(*it)).chain([of_term, ticks]);
    reached.filter_map(Milestone::bits).fold(0, |all, bits| all | bits)
}

/// The merges of one message. Each later one needs more, and keeps less.
struct Merges<'a> {
    scenario: &'a Scenario,
    sender: Id,
    receiver: Id,
    all: Vec<Merge<Msg>>,
}

pub(super) fn merges(scenario: &Scenario, envelope: &Envelope<Msg>) -> Vec<Merge<Msg>> {
    let Envelope { src: sender, dst: receiver, msg: Msg::Raft { message, backs } } =
        envelope.clone()
    else {
        return Vec::new();
    };

    let mut merges = Merges { scenario, sender, receiver, all: Vec::new() };
    merges.of_times(&message);
    merges.of_reply(&message, backs);
    merges.of_request(&message);
    merges.all
}

impl Merges<'_> {
    /// A leader forgets the time of a request once no lease can rest on it.
    fn of_times(&mut self, message: &Message) {
        let is_reply = matches!(message.body, Body::AppendEntriesReply(_));
        let leader = if is_reply { self.receiver } else { self.sender };
        let lease = self.scenario.params_of(node_id(leader)).lease;
        let (Some(sent), Some(lease)) = (message.stamp.sent, lease) else { return };

        let stamp = Stamp { sent: Some(Instant(0)), ..message.stamp };
        let timeless = self.envelope(Message { stamp, ..message.clone() });

        let has_led = (leader, Led(message.term));
        let age = sent.after(lease.duration).0.saturating_sub(START.0);
        if self.scenario.reads == Some(0) {
            let ticks = age.div_ceil(self.scenario.tick.0);
            self.add(&[has_led, (leader, Ticked(ticks))], Some(timeless.clone()));
        }
        if !is_reply {
            self.add(&[has_led, (leader, LeadsNoMore(message.term))], Some(timeless));
        }
    }

    fn of_reply(&mut self, message: &Message, backs: bool) {
        let (receiver, term) = (self.receiver, message.term);

        match message.body {
            Body::RequestVoteReply { granted: true } => {
                self.add(&[(receiver, CountsNoVotes(term))], None);
            }
            Body::PreVoteReply { granted: true, asked_in, .. } => {
                let without_term = Message { term: Term(0), ..message.clone() };
                let msg = Msg::Raft { message: without_term.into(), backs };
                self.add(&[], Some(Envelope { src: self.sender, dst: receiver, msg }));
                self.add(&[(receiver, Entered(asked_in.next()))], None);
            }
            // On running clocks, this reply also tells a leader that its sender is alive.
            Body::AppendEntriesReply(AppendOutcome::Stale) if self.scenario.ticks > 0 => {
                self.add(&[], Some(self.like(term, message.body.clone())));
                self.add(&[(receiver, LeadsNoMore(term))], None);
            }
            Body::AppendEntriesReply(AppendOutcome::Stale)
            | Body::RequestVoteReply { granted: false }
            | Body::PreVoteReply { granted: false, .. } => {
                // These replies only tell the receiver a term, so their sender does not matter.
                let src = Id::from(usize::from(receiver == Id::from(0)));
                let refusal = self.like(term, Body::RequestVoteReply { granted: false });
                self.add(&[], Some(Envelope { src, ..refusal }));
                self.add(&[(receiver, Entered(term))], None);
            }
            // Only a former leader gets these, so no other state needs to confirm that.
            Body::AppendEntriesReply(_) => {
                self.add(&[(receiver, Led(term)), (receiver, LeadsNoMore(term))], None);
            }
            Body::RemovalInquiryReply { .. } => self.add(&[], None),
            _ => {}
        }
    }

    fn of_request(&mut self, message: &Message) {
        let (sender, receiver, term) = (self.sender, self.receiver, message.term);
        let has_clocks = self.scenario.ticks > 0;
        let old_vote = Body::RequestVote { last: EntryId::ZERO, handover: false };

        match message.body {
            Body::AppendEntries { .. } | Body::InstallSnapshot { .. } => {
                let (prev, leader_commit) = (EntryId::ZERO, Index::ZERO);
                let empty =
                    Body::AppendEntries { prev, entries: Entries::default(), leader_commit };
                let differs_from_a_vote = has_clocks || self.scenario.has_slow_disks;
                self.when_stale(term, if differs_from_a_vote { empty } else { old_vote });
            }
            Body::RequestVote { .. } => self.when_stale(term, old_vote),
            Body::PreVote { round, .. } => {
                let hopeless = self.like(term, Body::PreVote { last: EntryId::ZERO, round });
                self.add(&[(receiver, Entered(term.next()))], Some(hopeless.clone()));
                if !self.scenario.has_slow_disks {
                    self.add(&[(sender, Entered(term.next()))], Some(hopeless));
                }
            }
            // With clocks, the observer of NonDisruption notes even an old one.
            Body::TimeoutNow if !has_clocks => self.add(&[(receiver, Entered(term.next()))], None),
            _ => {}
        }
    }

    /// A request of a past term only gets a refusal, which names the receiver's term.
    fn when_stale(&mut self, term: Term, body: Body) {
        let is_past = (self.receiver, Entered(term.next()));
        self.add(&[is_past], Some(self.like(Term(0), body)));

        // A refusal that waits for a slow disk is a part of its server's state.
        if !self.scenario.has_slow_disks {
            let last = self.scenario.max_term;
            let is_deaf = if self.scenario.ticks > 0 { LeadsNoMore(last) } else { Entered(last) };
            self.add(&[is_past, (self.sender, is_deaf)], None);
        }
    }

    fn add(&mut self, needs: &[(Id, Milestone)], stand_in: Option<Envelope<Msg>>) {
        let bits = needs.iter().map(|&(id, milestone)| Some((id.into(), milestone.bits()?)));
        self.all.extend(bits.collect::<Option<_>>().map(|needs| Merge { needs, stand_in }));
    }

    /// A message between the same servers, without a stamp.
    fn like(&self, term: Term, body: Body) -> Envelope<Msg> {
        self.envelope(Message { term, stamp: Stamp::NONE, body })
    }

    fn envelope(&self, message: Message) -> Envelope<Msg> {
        let msg = Msg::Raft { message: message.into(), backs: false };
        Envelope { src: self.sender, dst: self.receiver, msg }
    }
}
