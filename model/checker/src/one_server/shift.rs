//! Takes a step again with large numbers, and compares the results.
//!
//! The numbers of a search are tiny, so a cast to 32 bits or an overflow would go unseen. A shift
//! raises terms, indices, write ids, rounds of reads, server ids and the clock. Each of them then lies
//! on both sides of a power of two, or just below its limit. A hash of the step chooses the shift.
//! The second step also gets effects that were used before, as a driver's are.
//!
//! Longer durations change a step's result. So a step with [`long_durations`] is judged, and not compared.

use std::mem::discriminant;

use quorate_spec::durable::Write;
use quorate_spec::property::Claim;
use quorate_spec::role::TRANSITIONS;
use quorate_spec::{
    Body, Configuration, Durable, Duration, Effects, EntryId, Fatal, Index, Input, Instant, Lease,
    Message, Moment, Node, NodeId, Numbers, Outgoing, Params, Persist, Proposed, Protocol,
    ReadAnswer, ReadView, Refusal, Rename, Renumber, Rules, Snapshot, Term, Token, WriteId,
};
use quorate_testbed::draws::Draws;

use super::bounds::TIMEOUT;
use super::duties::{NotingRoom, ObservedPoll, ObservedStep};
use super::inputs::FAR;
use super::judge::Finding;
use super::state::{NOW, forever};

/// More than any number of a search.
const MARGIN: u64 = 4 * FAR;

/// The same settings with durations that are 0 in 32 bits. In nanoseconds, they last 4 to 17 seconds.
pub(super) fn long_durations(params: Params) -> Params {
    let long = |units: u64| Duration(units << 32);
    Params {
        heartbeat_interval: long(1),
        lease: params.lease.map(|lease| Lease { duration: long(2), ..lease }),
        election_jitter: long(3),
        election_timeout: long(4),
        ..params
    }
}

/// What is added to each kind of number. Term 0, index 0 and round 0 stand for none, and stay 0.
#[derive(Clone, Copy, Debug)]
pub(super) struct Shift {
    terms: u64,
    indices: u64,
    writes: u64,
    rounds: u64,
    clock: u64,
    /// Whether the ids of servers become multiples of 2³², in reverse order.
    renames: bool,
}

impl Shift {
    /// The shift for this step. None if the log starts before its first entry: the first entry and the
    /// first term have no large counterpart.
    pub(super) fn choose(seed: u64, before: &Node, after: &Node) -> Option<Shift> {
        if before.log().base().index == Index::ZERO {
            return None;
        }

        let mut draws = Draws(seed);

        // The first round of a term is 1, however large the other numbers are.
        let round = before.leadership().map_or(0, |it| it.round);
        let is_before_first_round = round == 0 && (before.is_leader() || after.is_leader());
        let rounds = random_offset(&mut draws, round.max(1), u64::MAX);

        Some(Shift {
            terms: random_offset(&mut draws, before.current_term().0, Term::LIMIT.0),
            indices: random_offset(&mut draws, before.log().last().index.0, Index::LIMIT.0),
            writes: random_offset(&mut draws, before.last_write().0, u64::MAX),
            rounds: if is_before_first_round { 0 } else { rounds },
            clock: random_offset(&mut draws, 2 * TIMEOUT + 4, u64::MAX - NOW.0),
            renames: draws.below(4) == 0,
        })
    }

    pub(super) fn step(
        self,
        protocol: &Protocol<impl Rules>,
        step: &ObservedStep,
    ) -> Option<Finding> {
        let mut node = self.node(step.params, step.before);
        let mut effects = used_effects();
        protocol.step(&mut node, self.moment(step.draw), self.input(step.input), &mut effects);

        // A refusal names numbers only for people.
        let reasons = effects.refused.iter().map(discriminant);
        let same_reasons = reasons.eq(step.effects.refused.iter().map(discriminant));

        effects.refused.clear();
        effects.send.sort_by_key(|sent| sent.to);
        let same_effects = same_reasons && effects == self.effects(step.effects);
        self.compare(protocol, node, step.after, same_effects)
    }

    pub(super) fn poll(
        self,
        protocol: &Protocol<impl Rules>,
        poll: &ObservedPoll,
    ) -> Option<Finding> {
        let mut node = self.node(poll.params, poll.before);
        let room = &NotingRoom::new(poll.room.room);
        let request = protocol.poll_transmit(&mut node, self.id(poll.peer), self.now(), room);
        self.compare(protocol, node, poll.after, request == poll.request.map(|it| self.sent(it)))
    }

    pub(super) fn start(
        self,
        protocol: &Protocol<impl Rules>,
        draw: u64,
        disk: &Durable,
        started: &Node,
    ) -> Option<Finding> {
        // A node numbers its writes anew at each start.
        let shift = Shift { writes: 0, ..self };
        let node =
            protocol.start(shift.id(started.id()), shift.value(disk.clone()), shift.moment(draw));
        shift.compare(protocol, node, started, true)
    }

    /// Compares the node that took the step with large numbers with the one that took it with small ones.
    fn compare(
        self,
        protocol: &Protocol<impl Rules>,
        mut large: Node,
        small: &Node,
        same_effects: bool,
    ) -> Option<Finding> {
        let wakes = protocol.next_deadline(&large).max(self.now());
        let same_deadline = wakes == self.instant(protocol.next_deadline(small).max(NOW));
        let lease = |node, now| protocol.read_view(node).lease_read(now).ok();
        let same_lease = lease(&large, self.now()) == lease(small, NOW).map(|at| self.index(at));

        large.rebase(&forever(&protocol.params), self.now(), self.now());
        let same_node = large == self.node(&protocol.params, small);
        if same_effects && same_deadline && same_lease && same_node {
            return None;
        }

        let Shift { terms, indices, writes, rounds, clock, renames } = self;
        let ids = if renames { ", and other server ids" } else { "" };
        let why = format!(
            "The step has another result with large numbers and used effects: terms + {terms}, indices + {indices}, \
             write ids + {writes}, rounds of reads + {rounds}, clock + {clock}{ids}."
        );
        Some(Finding { claim: Claim::Refines, why, guard: None, duty: None })
    }

    fn term(self, term: Term) -> Term {
        Term(raised(term.0, self.terms))
    }

    fn index(self, index: Index) -> Index {
        Index(raised(index.0, self.indices))
    }

    fn id(self, id: NodeId) -> NodeId {
        if self.renames { NodeId((FAR - id.0) << 32) } else { id }
    }

    fn instant(self, at: Instant) -> Instant {
        at.after(Duration(self.clock))
    }

    fn now(self) -> Instant {
        self.instant(NOW)
    }

    fn moment(self, draw: u64) -> Moment {
        Moment { now: self.now(), draw }
    }

    fn value<T: Renumber + Rename>(self, mut value: T) -> T {
        value.renumber(Numbers { term: &|term| self.term(term), index: &|at| self.index(at) });
        if self.renames {
            value.rename(&|id| self.id(id));
        }
        value
    }

    fn node(self, params: &Params, node: &Node) -> Node {
        let mut node = self.value(node.clone());
        node.raise_counters(self.writes, self.rounds);
        node.rebase(&forever(params), NOW, self.now());
        node
    }

    fn message(self, message: &Message) -> Message {
        let mut message = self.value(message.clone());
        message.rebase(NOW, self.now());
        message.stamp.round = raised(message.stamp.round, self.rounds);
        message
    }

    fn sent(self, sent: &Outgoing) -> Outgoing {
        let needs = WriteId(raised(sent.needs.0, self.writes));
        Outgoing { needs, to: self.id(sent.to), message: self.message(&sent.message) }
    }

    fn input(self, input: &Input) -> Input {
        let mut input = input.clone();
        match &mut input {
            Input::Receive(envelope) | Input::ReceiveWithoutSnapshot(envelope) => {
                envelope.from = self.id(envelope.from);
                envelope.to = self.id(envelope.to);
                envelope.message = self.message(&envelope.message);
            }
            Input::Persisted(id) => id.0 += self.writes,
            Input::ChangeMembers(target) => target.rename(&|id| self.id(id)),
            Input::SnapshotTaken { index } => *index = self.index(*index),
            Input::SnapshotFailed { peer, index } | Input::SendSnapshot { to: peer, index } => {
                *peer = self.id(*peer);
                *index = self.index(*index);
            }
            Input::Committed { entry, term } => {
                *entry = EntryId { term: self.term(entry.term), index: self.index(entry.index) };
                *term = self.term(*term);
            }
            Input::LeaderLost { leader, term } => {
                *leader = self.id(*leader);
                *term = self.term(*term);
            }
            Input::TransferLeadership(to) => *to = self.id(*to),
            Input::Tick | Input::Propose { .. } | Input::Campaign | Input::Read(_) => {}
        }
        input
    }

    /// The effects without their refusals.
    fn effects(self, effects: &Effects) -> Effects {
        let mut large = Effects {
            fatal: effects
                .fatal
                .map(|Fatal::CommittedConflict(at)| Fatal::CommittedConflict(self.index(at))),
            persist: effects.persist.clone(),
            publish: effects.publish,
            send: effects.send.iter().map(|sent| self.sent(sent)).collect(),
            install: effects.install.clone().map(|snapshot| self.value(snapshot)),
            commit: effects.commit.map(|at| self.index(at)),
            proposed: effects.proposed,
            reads: effects.reads.clone(),
            refused: Vec::new(),
            changed: effects.changed.clone(),
        };
        large.send.sort_by_key(|sent| sent.to);

        if let Some(persist) = &mut large.persist {
            persist.id.0 += self.writes;
            persist.write = self.value(std::mem::take(&mut persist.write));
        }
        if let Some(view) = &mut large.publish {
            view.term = self.term(view.term);
            view.commit_index = self.index(view.commit_index);
            view.leader = view.leader.map(|id| self.id(id));
            view.lease_until = view.lease_until.map(|at| self.instant(at));
        }
        if let Some(proposed) = &mut large.proposed {
            let EntryId { term, index } = proposed.first;
            proposed.first = EntryId { term: self.term(term), index: self.index(index) };
        }
        for read in &mut large.reads {
            read.outcome = read.outcome.map(|at| self.index(at));
        }
        large
    }
}

/// An offset for the numbers up to `largest`. It puts 2³² between two of them, or more rarely 2³¹, or
/// it moves them close to `limit`.
fn random_offset(draws: &mut Draws, largest: u64, limit: u64) -> u64 {
    match draws.below(8) {
        0 => limit - MARGIN,
        1 => (1 << 31) - 1 - draws.below(largest + 1),
        _ => (1 << 32) - 1 - draws.below(largest + 1),
    }
}

/// Effects with something in every field. A driver passes the same ones to each step, which must clear them.
fn used_effects() -> Effects {
    let id = WriteId::NONE;
    let nobody = NodeId(u64::MAX);
    let view =
        ReadView { term: Term(0), leader: None, commit_index: Index::ZERO, lease_until: None };
    Effects {
        fatal: Some(Fatal::CommittedConflict(Index::ZERO)),
        persist: Some(Persist { id, write: Write::default() }),
        publish: Some(view),
        send: vec![Outgoing {
            needs: id,
            to: nobody,
            message: Message::new(Term(0), Body::TimeoutNow),
        }],
        install: Some(Snapshot::new(EntryId::ZERO, Configuration::default())),
        commit: Some(Index::ZERO),
        proposed: Some(Proposed { first: EntryId::ZERO, count: 0 }),
        reads: vec![ReadAnswer { token: Token(0), outcome: Ok(Index::ZERO) }],
        refused: vec![Refusal::Malformed],
        changed: vec![TRANSITIONS[0]],
    }
}

fn raised(number: u64, by: u64) -> u64 {
    if number == 0 { 0 } else { number + by }
}
