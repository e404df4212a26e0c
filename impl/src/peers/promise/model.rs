//! The Stateright model of the promise across restarts. Both servers run `Protocol::step` and `PromiseKeeper::step`.
//!
//! A leader of three voters hears only one follower, whose answers may be late. The follower restarts with any
//! settings, also during a start. The third voter may ask for its vote at any time. All clocks are exact: the
//! protocol's own slices check drift. The follower stays a voter, or leaves in a joint configuration.
//!
//! The follower names its promise in a handshake, or in letters. A letter may be late or lost, whatever the packets do.

use quorate_spec::{
    Body, Configuration, Durable, Duration, Effects, Envelope, Input, Instant, Limit, Message,
    Moment, Node, NodeId, Params, Protocol, Sound, Target, Term,
};
use stateright::{Model, Property};

use super::confirmed::{ConfirmedPromises, PromiseAnswer, PromiseQuestion};
use super::{PromiseAction, PromiseEvent, PromiseKeeper};
use crate::peers::settings::Settings;
use crate::runtime::limits::SessionLimits;
use crate::runtime::safeguards::Safeguard;
use crate::testing::models::{NodeModel, breaks, holds};

const VOTERS: [NodeId; 3] = [NodeId(0), NodeId(1), NodeId(2)];
const LEADERS: Timeout = Timeout { ticks: 3, has_leases: true };
const BEGIN: u64 = 100;

/// While the leader shows a lease, the follower has given no vote.
const LEASE_IS_SAFE: &str = "LeaseOutlivesNoPromise";

#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
struct Timeout {
    ticks: u64,
    has_leases: bool,
}

impl Timeout {
    fn protocol(self) -> Protocol {
        let params = Params { max_in_flight: 0, ..Params::new(Duration(self.ticks), Duration(1)) };
        let params = if self.has_leases { params.with_lease(0, Duration(0)) } else { params };
        Protocol { rules: Sound, params }
    }

    fn promise(self) -> Duration {
        Settings::new(&self.protocol().params, SessionLimits::default()).promise()
    }

    /// Writes are durable at once. Returns the reply.
    fn step(self, node: &mut Node, now: u64, input: Input) -> Option<Envelope> {
        let mut effects = Effects::default();
        self.protocol().step(node, Moment { now: Instant(now), draw: 0 }, input, &mut effects);
        if let Some(persist) = effects.persist {
            self.step(node, now, Input::Persisted(persist.id));
        }
        effects.send.pop().map(|it| Envelope { from: node.id(), to: it.to, message: it.message })
    }

    fn start(self, id: NodeId, durable: Durable, now: u64) -> Node {
        self.protocol().start(id, durable, Moment { now: Instant(now), draw: 0 })
    }
}

#[derive(Clone, PartialEq, Eq, Hash, Debug)]
enum Follower {
    Starting { waited: u64, durable: Durable },
    Running(Node),
}

#[derive(Clone, PartialEq, Eq, Hash, Debug)]
struct Letters {
    confirmed: ConfirmedPromises,
    /// The question that is on its way, and its answer once the follower has given one.
    question: Option<PromiseQuestion>,
    answer: Option<PromiseAnswer>,
}

impl Letters {
    fn new() -> Letters {
        let confirmed = ConfirmedPromises::new(LEADERS.promise());
        Letters { confirmed, question: None, answer: None }
    }

    /// Moves all instants back by these ticks. Forgets each question that is too old to support a lease.
    fn rebase(&mut self, ticks: u64) {
        let shift = |at: &mut Instant| {
            at.0 -= ticks;
            at.0 > BEGIN - LEADERS.ticks
        };
        self.confirmed.asked_at.retain(|_, at| shift(at));
        if self.question.take_if(|it| !shift(&mut it.asked_at)).is_some() {
            self.answer = None;
        }
    }
}

#[derive(Clone, PartialEq, Eq, Hash, Debug)]
struct Pair {
    now: u64,
    leader: Node,
    keeper: PromiseKeeper,
    /// `None` on a transport with handshakes.
    letters: Option<Letters>,
    shown_lease: Option<Instant>,
    /// The answer in the leader's inbox.
    inbox: Option<Envelope>,
    follower: Follower,
    timeout: Timeout,
    saved: Duration,
    restarts: u8,
    /// Whether the follower has ever named another promise.
    has_differed: bool,
    has_voted: bool,
}

#[derive(Clone, Copy, PartialEq, Debug)]
enum Action {
    Tick,
    Heartbeat,
    Introduce,
    TakeAnswer,
    SendLetter,
    AnswerLetter,
    TakeLetter,
    Restart(Timeout),
    ContinueStart,
    VoteForThird,
}

impl Pair {
    fn apply(&mut self, action: Action) -> Option<()> {
        let (now, timeout) = (self.now, self.timeout);
        match (action, &mut self.follower) {
            (Action::Tick, Follower::Running(_)) => self.now += 1,
            (Action::Tick, Follower::Starting { waited, .. }) => {
                *waited += 1;
                self.now += 1;
            }
            (Action::Heartbeat, Follower::Running(node)) if self.inbox.is_none() => {
                // The follower never gets a joint configuration, so that one stays in force.
                let entries = u64::from(!self.leader.log().configuration().is_joint());
                let leader = &mut self.leader;
                let to = node.id();
                let limit = Limit { entries };
                let message =
                    LEADERS.protocol().poll_transmit(leader, to, Instant(now), limit)?.message;
                let request = Envelope { from: VOTERS[0], to, message };
                self.inbox = timeout.step(node, now, Input::Receive(request));
                self.apply(Action::Introduce);
            }
            (Action::Introduce, Follower::Running(_)) if self.letters.is_none() => {
                self.keeper.step(PromiseEvent::Told(VOTERS[1], Some(timeout.promise())));
                self.has_differed |= timeout != LEADERS;
            }
            (Action::TakeAnswer, _) => {
                let mut reply = self.inbox.take()?;
                if let Some(letters) = &self.letters {
                    letters.confirmed.limit(&mut reply);
                }
                LEADERS.step(&mut self.leader, now, Input::Receive(reply));
                let event =
                    PromiseEvent::Publishing(Instant(now), self.leader.log().configuration());
                let is_shown = self.keeper.step(event) == PromiseAction::Proceed;
                self.shown_lease = self.lease().filter(|_| is_shown);
            }
            (Action::Restart(timeout), follower) => {
                let durable = match follower {
                    Follower::Starting { durable, .. } => durable.clone(),
                    Follower::Running(node) => {
                        Durable { hard_state: node.hard_state(), log: node.log().clone() }
                    }
                };
                *follower = Follower::Starting { waited: 0, durable };
                (self.timeout, self.restarts) = (timeout, self.restarts.checked_sub(1)?);
            }
            (Action::ContinueStart, Follower::Starting { waited, durable }) => {
                let event = PromiseEvent::Starting { saved: self.saved, waited: Duration(*waited) };
                match PromiseKeeper::new(timeout.promise()).step(event) {
                    PromiseAction::Wait(_) | PromiseAction::WithholdLease => return None,
                    PromiseAction::Save => self.saved = timeout.promise(),
                    PromiseAction::Proceed => {
                        self.follower =
                            Follower::Running(timeout.start(VOTERS[1], durable.clone(), now));
                    }
                }
            }
            (Action::VoteForThird, Follower::Running(node)) => {
                let body = Body::RequestVote { last: node.log().last(), handover: false };
                let asked = Envelope {
                    from: VOTERS[2],
                    to: node.id(),
                    message: Message::new(Term(9), body),
                };
                let reply = timeout.step(node, now, Input::Receive(asked))?.message.body;
                (reply == Body::RequestVoteReply { granted: true }).then_some(())?;
                self.has_voted = true;
            }
            _ => return self.move_letter(action),
        }
        Some(())
    }

    fn move_letter(&mut self, action: Action) -> Option<()> {
        let letters = self.letters.as_mut()?;
        match (action, &self.follower) {
            (Action::SendLetter, _) => {
                let term = self.leader.current_term();
                letters.question = Some(PromiseQuestion { asked_at: Instant(self.now), term });
                letters.answer = None;
            }
            (Action::AnswerLetter, Follower::Running(node)) if letters.question.is_some() => {
                let promise = self.timeout.promise();
                letters.answer.get_or_insert(PromiseAnswer { promise, term: node.current_term() });
            }
            (Action::TakeLetter, _) => {
                let answer = letters.answer.take()?;
                letters.confirmed.answered(VOTERS[1], letters.question.take()?, answer);
            }
            _ => return None,
        }
        Some(())
    }

    fn lease(&self) -> Option<Instant> {
        LEADERS.protocol().read_view(&self.leader).lease_until
    }

    fn shows_lease(&self) -> bool {
        self.shown_lease.is_some_and(|end| self.now < end.0)
    }

    /// Sets all clocks back to [`BEGIN`], so that time needs no bound.
    fn rebase(&mut self) {
        let (now, begin) = (Instant(self.now), Instant(BEGIN));
        let shift = |at: Instant| Instant(BEGIN + at.0.saturating_sub(now.0));
        self.leader.rebase(&LEADERS.protocol().params, now, begin);
        match &mut self.follower {
            Follower::Running(node) => node.rebase(&self.timeout.protocol().params, now, begin),
            Follower::Starting { waited, .. } => *waited = self.saved.0.min(*waited),
        }
        self.inbox.iter_mut().for_each(|it| it.message.rebase(now, begin));
        // An older answer supports no lease.
        self.inbox.take_if(|it| it.message.stamp.sent <= Some(Instant(BEGIN - LEADERS.ticks)));
        self.letters.iter_mut().for_each(|it| it.rebase(now.0 - BEGIN));
        self.shown_lease = self.shown_lease.map(shift).filter(|end| *end > begin);
        (self.keeper.no_lease_until, self.now) = (shift(self.keeper.no_lease_until), BEGIN);
    }
}

struct Restarts {
    restarts: u8,
    timeouts: &'static [u64],
    has_handshake: bool,
}

impl Model for Restarts {
    type State = Pair;
    type Action = Action;

    fn init_states(&self) -> Vec<Pair> {
        let start =
            |at: usize| LEADERS.start(VOTERS[at], Durable::genesis(Configuration::of(VOTERS)), 0);
        let mut pair = Pair {
            now: BEGIN,
            leader: start(0),
            keeper: PromiseKeeper::new(LEADERS.promise()),
            letters: if self.has_handshake { None } else { Some(Letters::new()) },
            shown_lease: None,
            inbox: None,
            follower: Follower::Running(start(1)),
            timeout: LEADERS,
            saved: LEADERS.promise(),
            restarts: self.restarts,
            has_differed: false,
            has_voted: false,
        };
        // A server that is no member must not matter.
        pair.keeper.step(PromiseEvent::Told(NodeId(9), Some(Duration(1))));
        LEADERS.step(&mut pair.leader, BEGIN, Input::Campaign);
        for action in [Action::Heartbeat, Action::TakeAnswer].repeat(4) {
            pair.apply(action);
        }
        pair.rebase();
        let mut leaving = pair.clone();
        let alone = Target { voters: [VOTERS[0]].into_iter().collect(), ..Target::default() };
        LEADERS.step(&mut leaving.leader, BEGIN, Input::ChangeMembers(alone));
        vec![pair, leaving]
    }

    fn actions(&self, pair: &Pair, actions: &mut Vec<Action>) {
        use Action::*;
        actions.extend([Tick, Heartbeat, Introduce, TakeAnswer, ContinueStart, VoteForThird]);
        actions.extend([SendLetter, AnswerLetter, TakeLetter]);
        for ticks in self.timeouts.iter().copied().filter(|_| pair.restarts > 0) {
            actions.extend([true, false].map(|has_leases| Restart(Timeout { ticks, has_leases })));
        }
    }

    fn next_state(&self, pair: &Pair, action: Action) -> Option<Pair> {
        let mut next = pair.clone();
        next.apply(action)?;
        next.rebase();
        Some(next)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        let (claim, witness) = (Property::<Self>::always, Property::<Self>::sometimes);
        vec![
            claim(LEASE_IS_SAFE, |_, it| !(it.shows_lease() && it.has_voted)),
            claim("EqualSettingsCostNothing", |model, it| {
                let is_withheld = !it.shows_lease() && it.lease() > Some(Instant(it.now));
                let is_starting = matches!(it.follower, Follower::Starting { .. });
                let is_delayed =
                    is_starting && model.next_state(it, Action::ContinueStart).is_none();
                (it.has_differed || !is_withheld)
                    && (it.saved > it.timeout.promise() || !is_delayed)
            }),
            witness("the follower votes", |_, it| it.has_voted),
            witness("a leaving voter supports a lease", |_, it| {
                it.shows_lease() && it.leader.log().configuration().is_joint() && it.restarts == 0
            }),
            witness("a lease runs during a restart", |_, it| {
                it.shows_lease() && it.timeout != LEADERS
            }),
        ]
    }
}

impl NodeModel for Restarts {
    fn waits(&self, pair: &Pair) -> bool {
        matches!(pair.follower, Follower::Starting { .. })
            || pair.timeout == LEADERS && !pair.shows_lease() && !pair.has_voted
    }

    fn is_fault(&self, action: &Action) -> bool {
        matches!(action, Action::Restart(_) | Action::VoteForThird)
    }
}

const SMALL: Restarts = Restarts { restarts: 3, timeouts: &[1, 3], has_handshake: true };
const BY_LETTERS: Restarts = Restarts { restarts: 2, has_handshake: false, ..SMALL };

#[test]
fn a_lease_is_safe_across_restarts_with_any_settings() {
    holds(SMALL);
}

#[test]
#[cfg_attr(not(feature = "optimised"), ignore = "slow: cargo test -p quorate-unit-tests")]
fn a_lease_is_safe_without_a_handshake() {
    holds(BY_LETTERS);
}

#[test]
#[ignore = "a long search: run `.ci/long decisions`"]
fn larger_bounds() {
    holds(Restarts { restarts: 6, timeouts: &[1, 2, 3, 4, 6], ..SMALL });
    holds(Restarts { restarts: 3, timeouts: &[1, 2, 3, 4], ..BY_LETTERS });
}

#[test]
fn mutant_starts_at_once() {
    breaks(SMALL, Safeguard::OutwaitsPromise, LEASE_IS_SAFE);
    breaks(BY_LETTERS, Safeguard::OutwaitsPromise, LEASE_IS_SAFE);
}

#[test]
fn mutant_ignores_the_settings_of_its_members() {
    breaks(SMALL, Safeguard::ComparesPromises, LEASE_IS_SAFE);
    breaks(BY_LETTERS, Safeguard::ComparesPromises, LEASE_IS_SAFE);
}

#[test]
fn mutant_trusts_a_letter_for_ever() {
    breaks(BY_LETTERS, Safeguard::EndsLeaseWithConfirmation, LEASE_IS_SAFE);
}

#[test]
fn mutant_trusts_a_letter_from_a_later_term() {
    breaks(BY_LETTERS, Safeguard::ConfirmsOnlyInTerm, LEASE_IS_SAFE);
}

#[test]
fn mutant_forgets_another_promise_at_once() {
    breaks(SMALL, Safeguard::OutwaitsOtherPromise, LEASE_IS_SAFE);
}
