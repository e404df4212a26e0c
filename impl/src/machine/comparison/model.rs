//! The Stateright model of the comparison. Each of three voters runs `Standing::step` and `Standing::duty`.
//!
//! The log is one atomic step at all running nodes. Hashing takes any time, a report or a finding may be lost or arrive
//! after its sender's restart, and the leader may give up on the missing entries at any moment. One node at a time is
//! down. It returns with any state, from a snapshot or by replaying the last mark. `odd_copy/model.rs` has the export.

use std::sync::Arc;
use std::time::Duration;

use quorate_spec::{Index, NodeId};
use stateright::{Model, Property};

use super::standing::{Duty, OwnDigest, Standing, StandingEvent, ValueCopy};
use super::{Comparison, ComparisonEntry, Digest, Finding, Panel, Summary};
use crate::runtime::safeguards::Safeguard;
use crate::testing::models::{EVERY_WAIT_ENDS, NodeModel, breaks, holds};

const NODES: [usize; 3] = [0, 1, 2];
/// Marks are only tested for equality. So all earlier ones share one index, and rounds need no bound.
const EARLIER: Index = Index(1);
const LATEST: Index = Index(2);

const NO_FALSE_ALARM: &str = "EqualStatesAreNeverAccused";
const MAJORITY_SERVES: &str = "MajorityServes";
const NAMED_SERVES: &str = "NamedCopyServes";
const WRONG_REPLAY_WAITS: &str = "WrongReplayAwaitsOperator";

#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
enum Scenario {
    /// Equal states have equal digests.
    Bytes,
    /// A typed value, of which node 1 has another encoding.
    TwoEncodings,
    /// Each node has its own encoding.
    ThreeEncodings,
    /// Node 1 runs a newer program. That program takes each older copy for a different one.
    NewerProgram,
    /// Only a replay goes wrong, and the node notices that.
    WrongReplays,
    /// A node returns with its state in another encoding, so its replay contradicts its log. Node 0 always leads, and
    /// no operator helps.
    NewTexts,
}

impl Scenario {
    fn encoding_at(self, node: usize) -> u8 {
        match self {
            Scenario::Bytes | Scenario::WrongReplays | Scenario::NewTexts => 0,
            Scenario::TwoEncodings | Scenario::NewerProgram => u8::from(node == 1),
            Scenario::ThreeEncodings => node as u8,
        }
    }

    fn is_typed(self) -> bool {
        !matches!(self, Scenario::Bytes | Scenario::WrongReplays)
    }

    fn checks_replays(self) -> bool {
        matches!(self, Scenario::WrongReplays | Scenario::NewTexts)
    }

    fn has_flaws(self) -> bool {
        !matches!(self, Scenario::NewerProgram | Scenario::NewTexts)
    }

    /// The flaws that a write may leave at the nodes.
    fn writes(self) -> &'static [[u8; 3]] {
        match self {
            Scenario::Bytes => &[[0, 0, 0], [1, 0, 0], [0, 1, 0], [0, 1, 2]],
            Scenario::TwoEncodings | Scenario::ThreeEncodings => &[[0, 0, 0], [1, 0, 0], [0, 1, 2]],
            Scenario::NewerProgram | Scenario::WrongReplays => &[[0, 0, 0]],
            Scenario::NewTexts => &[],
        }
    }
}

#[derive(Clone, PartialEq, Eq, Hash, Debug)]
struct Member {
    /// `None` while the node is down.
    standing: Option<Standing>,
    /// Zero for the right state.
    flaw: u8,
    encoding: u8,
    /// The writes and the flaw of the state that the node is hashing.
    captured: Option<[u8; 2]>,
    /// Its report or finding on the way to the log.
    sent: Option<ComparisonEntry>,
    was_ever_flawed: bool,
}

#[derive(Clone, PartialEq, Eq, Hash, Debug)]
struct Replicas {
    scenario: Scenario,
    members: [Member; 3],
    /// What a snapshot at the end of the log holds.
    logged: Comparison,
    leader: usize,
    writes: u8,
    has_changed_since_mark: bool,
    has_given_up: bool,
    has_accepted: bool,
    faults: u8,
}

#[derive(Clone, Copy, PartialEq, Debug)]
enum Action {
    /// The write leaves these flaws at the nodes.
    Write([u8; 3]),
    Elect(usize),
    Crash(usize),
    Return {
        node: usize,
        flaw: u8,
        replays: bool,
    },
    Accept,
    Hashed(usize),
    DoDuty(usize),
    /// The leader logs a mark with copies.
    Confirm,
    Examine {
        node: usize,
        other: usize,
    },
    LogSent(usize),
}

fn id(node: usize) -> NodeId {
    NodeId(node as u64)
}

fn summary([writes, flaw]: [u8; 2], encoding: u8) -> Summary {
    let content = u64::from_le_bytes([writes, flaw, encoding, 0, 0, 0, 0, 0]);
    Summary { digest: Digest { content, ..Digest::default() }, form: 0 }
}

impl Member {
    fn hash(&mut self, writes: u8) {
        let Some(standing) = self.standing.as_mut().filter(|it| it.wants_digest()) else { return };
        standing.step(StandingEvent::Hashing);
        self.captured = Some([writes, self.flaw]);
    }

    fn finish_hash(&mut self) -> Option<()> {
        let value = self.captured.take()?;
        let standing = self.standing.as_mut()?;
        let copy =
            ValueCopy { bytes: value.into(), checksum: 0, dropped_fields: Default::default() };

        standing.step(StandingEvent::Hashed {
            summary: Some(summary(value, self.encoding)),
            copy: standing.comparison.has_copies().then(|| Arc::new(copy)),
            cost: Duration::ZERO,
        });
        Some(())
    }

    fn copy(&self) -> Option<&[u8]> {
        Some(&self.standing.as_ref()?.copy_at(LATEST)?.bytes)
    }

    fn serves(&self) -> bool {
        self.standing.as_ref().is_some_and(|it| it.differs_since.is_none())
    }
}

impl Replicas {
    fn apply(&mut self, action: Action) -> Option<()> {
        match action {
            Action::Write(flaws) => {
                self.writes += 1;
                for (member, flaw) in self.members.iter_mut().zip(flaws) {
                    member.flaw = member.flaw.max(flaw);
                }
                self.change();
            }
            Action::Elect(node) => {
                self.members[node].standing.as_ref()?;
                self.leader = node;
                self.change();
            }
            Action::Crash(node) => {
                self.members[node].standing = None;
                self.members[node].captured = None;
            }
            Action::Return { node, flaw, replays } => self.restart(node, flaw, replays),
            Action::Accept => {
                self.has_accepted = true;
                self.log(ComparisonEntry::Accept);
            }
            Action::Hashed(node) => self.members[node].finish_hash()?,
            Action::DoDuty(node) => match self.duty(node) {
                Duty::Rest | Duty::Confirm => return None,
                Duty::Mark => self.mark(false),
                Duty::Request => self.log(ComparisonEntry::Request),
                Duty::Report(mark, report) => {
                    let report = ComparisonEntry::Report { mark, from: id(node), report };
                    self.members[node].sent = Some(report);
                }
            },
            Action::Confirm => self.mark(true),
            Action::Examine { node, other } => self.examine(node, other)?,
            Action::LogSent(node) => {
                let entry = self.members[node].sent.take()?;
                self.log(entry);
            }
        }
        Some(())
    }

    fn restart(&mut self, node: usize, flaw: u8, replays: bool) {
        let member = &mut self.members[node];
        let mut standing = Standing::of(Some(id(node)));
        standing.step(StandingEvent::Restored(self.logged.clone()));
        member.standing = Some(standing);
        member.flaw = flaw;
        if replays {
            member.hash(self.writes);
        }

        if self.scenario.checks_replays() {
            let logged = StandingEvent::Replayed(Some(summary([self.writes, 0], member.encoding)));
            member.encoding = u8::from(self.scenario == Scenario::NewTexts);
            member.finish_hash();
            member.standing.iter_mut().for_each(|it| it.step(logged.clone()));
        }
    }

    fn examine(&mut self, node: usize, other: usize) -> Option<()> {
        let is_misled = self.scenario == Scenario::NewerProgram && node == 1;
        let is_same = self.members[node].copy()? == self.members[other].copy()? && !is_misled;

        let finding = if is_same { Finding::Same } else { Finding::Different };
        self.members[node].sent = Some(ComparisonEntry::Finding {
            mark: LATEST,
            from: id(node),
            other: id(other),
            finding,
        });
        Some(())
    }

    fn duty(&self, node: usize) -> Duty {
        let standing = self.members[node].standing.as_ref();
        standing.map_or(Duty::Rest, |it| it.duty(node == self.leader))
    }

    fn running(&mut self) -> impl Iterator<Item = &mut Standing> {
        self.members.iter_mut().filter_map(|it| it.standing.as_mut())
    }

    fn change(&mut self) {
        self.has_changed_since_mark = true;
        self.running().for_each(|it| it.step(StandingEvent::Changed));
    }

    fn log(&mut self, entry: ComparisonEntry) {
        self.logged.step(LATEST, entry.clone());
        self.running().for_each(|it| it.step(StandingEvent::Applied(LATEST, entry.clone())));
    }

    fn mark(&mut self, has_copies: bool) {
        for member in &mut self.members {
            if let Some(
                ComparisonEntry::Report { mark, .. } | ComparisonEntry::Finding { mark, .. },
            ) = &mut member.sent
            {
                *mark = EARLIER;
            }
        }
        self.has_given_up |= !self.logged.is_complete() || self.logged.awaits_findings();
        self.has_changed_since_mark = false;

        let members = NODES.map(id).into();
        let panel = Panel { leader: Some(id(self.leader)), voters: NODES.map(id).into(), members };
        if self.scenario.is_typed() {
            self.log(ComparisonEntry::TypedMark { panel, has_copies });
        } else {
            self.log(ComparisonEntry::Mark(panel));
        }

        // A node still needs its digest of the earlier round while it applies the mark.
        for member in &mut self.members {
            if let Some(OwnDigest::Running(Some(mark)) | OwnDigest::Taken(mark, _)) =
                member.standing.as_mut().map(|it| &mut it.own)
            {
                *mark = EARLIER;
            }
            member.hash(self.writes);
        }
    }

    /// Clears what only a metric shows, or the pace reads.
    fn forget_details(&mut self) {
        self.logged.evidence.has_first_report = false;
        for standing in self.running() {
            standing.compared = Index::ZERO;
            standing.has_reported = true;
            standing.comparison.evidence.has_first_report = false;
        }
    }

    fn flawed(&self) -> usize {
        self.members.iter().filter(|it| it.was_ever_flawed).count()
    }

    fn accuses_healthy_node(&self) -> bool {
        NODES.iter().any(|it| !self.members[*it].was_ever_flawed && !self.logged.serves(id(*it)))
    }

    fn is_quiet(&self) -> bool {
        let rests = |node: &usize| self.duty(*node) == Duty::Rest;
        NODES.iter().all(rests) && self.members.iter().all(|it| it.captured.is_none())
    }

    fn serves_different_states(&self) -> bool {
        let mut flaws = self.members.iter().filter(|it| it.serves()).map(|it| it.flaw);
        flaws.next().is_some_and(|first| flaws.any(|other| other != first))
    }

    fn refuses_a_served_state(&self) -> bool {
        let is_served = |flaw| self.members.iter().any(|it| it.serves() && it.flaw == flaw);
        self.members.iter().any(|it| it.standing.is_some() && !it.serves() && is_served(it.flaw))
    }
}

/// A scenario, and its number of writes, elections and crashes.
struct Faults(Scenario, u8);

impl Faults {
    fn add_faults(&self, state: &Replicas, actions: &mut Vec<Action>) {
        let down = NODES.into_iter().find(|node| state.members[*node].standing.is_none());
        if let Some(node) = down {
            for flaw in [0, 1].into_iter().filter(|it| *it == 0 || self.0.has_flaws()) {
                if !self.0.checks_replays() {
                    actions.push(Action::Return { node, flaw, replays: false });
                }
                if !state.has_changed_since_mark {
                    actions.push(Action::Return { node, flaw, replays: true });
                }
            }
        }
        let is_doubted = !state.logged.evidence.contradicted.is_empty();
        if is_doubted && !state.has_accepted && self.0 != Scenario::NewTexts {
            actions.push(Action::Accept);
        }

        if state.faults > 0 {
            actions.extend(self.0.writes().iter().copied().map(Action::Write));
            if self.0 != Scenario::NewTexts {
                actions.push(Action::Elect((state.leader + 1) % NODES.len()));
            }
            let followers = NODES.into_iter().filter(|node| *node != state.leader);
            actions.extend(followers.filter(|_| down.is_none()).map(Action::Crash));
        }
    }
}

impl Model for Faults {
    type State = Replicas;
    type Action = Action;

    /// The first round is over.
    fn init_states(&self) -> Vec<Replicas> {
        let member = |node| Member {
            standing: Some(Standing::of(Some(id(node)))),
            flaw: 0,
            encoding: self.0.encoding_at(node),
            captured: None,
            sent: None,
            was_ever_flawed: false,
        };
        let mut first = Replicas {
            scenario: self.0,
            members: NODES.map(member),
            logged: Comparison::default(),
            leader: 0,
            writes: 0,
            has_changed_since_mark: false,
            has_given_up: false,
            has_accepted: false,
            faults: self.1,
        };

        first.mark(false);
        for step in [Action::Hashed, Action::DoDuty, Action::LogSent] {
            for node in NODES {
                first.apply(step(node)).expect("each node reports");
            }
        }
        vec![first]
    }

    fn actions(&self, state: &Replicas, actions: &mut Vec<Action>) {
        for node in NODES {
            actions.extend([Action::Hashed(node), Action::DoDuty(node), Action::LogSent(node)]);
            let others = state.members[node].standing.iter().flat_map(Standing::unexamined);
            actions.extend(others.map(|other| Action::Examine { node, other: other.0 as usize }));
        }

        let needs_mark = matches!(state.duty(state.leader), Duty::Mark | Duty::Confirm);
        if needs_mark && state.logged.has_suspicion() {
            actions.push(Action::Confirm);
        }
        self.add_faults(state, actions);
    }

    fn next_state(&self, state: &Replicas, action: Action) -> Option<Replicas> {
        let mut next = state.clone();
        next.apply(action)?;
        if matches!(action, Action::Write(_) | Action::Elect(_) | Action::Crash(_)) {
            next.faults -= 1;
        }

        next.members.iter_mut().for_each(|it| it.was_ever_flawed |= it.flaw > 0);
        next.forget_details();
        Some(next)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        let claim = Property::<Self>::always;
        let witness = Property::<Self>::sometimes;
        let mut all = vec![
            claim(NO_FALSE_ALARM, |_, it| it.flawed() > 0 || it.logged.differing.is_empty()),
            claim(MAJORITY_SERVES, |_, it| {
                // A copy may be named while an entry is missing, until a round has all entries.
                let may_err = it.has_given_up && !(it.logged.is_complete() && it.is_quiet());
                it.flawed() > 1 || may_err || !it.accuses_healthy_node()
            }),
            claim(NAMED_SERVES, |_, it| it.logged.named.is_none_or(|id| it.logged.serves(id))),
            claim("SomeCopyServes", |_, it| NODES.iter().any(|node| it.logged.serves(id(*node)))),
        ];

        if self.0 == Scenario::WrongReplays {
            all.truncate(1);
            all.push(claim(WRONG_REPLAY_WAITS, |_, it| {
                let is_wrong = |member: &Member| member.flaw > 0 && member.serves();
                it.has_accepted || !(it.members.iter().any(is_wrong) || it.accuses_healthy_node())
            }));
            all.push(witness("two accepted replays outvote the third node", |_, it| {
                it.logged.named.is_none() && it.accuses_healthy_node()
            }));
        } else if self.0 == Scenario::NewTexts {
            all = vec![claim(NO_FALSE_ALARM, |_, it| {
                let is_restarted = |node: &usize| it.members[*node].encoding > 0;
                NODES.iter().all(|node| is_restarted(node) || it.logged.serves(id(*node)))
            })];
            all.push(witness("a replay is doubted while a node is down", |_, it| {
                let is_down = |member: &Member| member.standing.is_none();
                it.refuses_a_served_state() && it.members.iter().any(is_down)
            }));
        } else if self.0.has_flaws() {
            all.push(witness("a majority outvotes the leader", |_, it| {
                it.logged.named.is_none() && !it.logged.serves(id(it.leader))
            }));
            all.push(witness("one of three copies is named", |_, it| {
                it.logged.differing.len() == 2
            }));
        }

        if self.0 == Scenario::Bytes {
            all.push(witness("a copy is named while a node is down", |_, it| {
                it.logged.named.is_some() && it.members.iter().any(|it| it.standing.is_none())
            }));
        } else if self.0.is_typed() {
            all.push(witness("a suspicion is refuted, and the nodes rest", |_, it| {
                it.logged.evidence.digests_vary && it.flawed() == 0 && it.is_quiet()
            }));
        }
        all
    }
}

impl NodeModel for Faults {
    /// The nodes must come to rest, and exactly those with one state must then serve.
    fn waits(&self, state: &Replicas) -> bool {
        !state.is_quiet() || state.serves_different_states() || state.refuses_a_served_state()
    }

    fn is_fault(&self, action: &Action) -> bool {
        use Action::{Accept, Crash, Elect, Return, Write};
        matches!(action, Write(_) | Elect(_) | Crash(_) | Return { .. } | Accept)
    }
}

const SMALL: Faults = Faults(Scenario::Bytes, 2);
const TWO_ENCODINGS: Faults = Faults(Scenario::TwoEncodings, 1);
const NEWER_PROGRAM: Faults = Faults(Scenario::NewerProgram, 1);
const WRONG_REPLAYS: Faults = Faults(Scenario::WrongReplays, 2);

#[test]
#[cfg_attr(not(feature = "optimised"), ignore = "slow: cargo test -p quorate-unit-tests")]
fn only_equal_states_go_on_serving_and_no_healthy_node_is_accused() {
    holds(SMALL);
}

#[test]
#[cfg_attr(not(feature = "optimised"), ignore = "slow: cargo test -p quorate-unit-tests")]
fn only_the_values_confirm_a_suspicion() {
    holds(TWO_ENCODINGS);
    holds(NEWER_PROGRAM);
}

#[test]
fn a_wrong_replay_serves_only_once_an_operator_accepts_it() {
    holds(WRONG_REPLAYS);
}

#[test]
#[cfg_attr(not(feature = "optimised"), ignore = "slow: cargo test -p quorate-unit-tests")]
fn a_replay_with_new_texts_serves_once_a_peer_confirms_it() {
    holds(Faults(Scenario::NewTexts, 2));
}

#[test]
#[ignore = "a long search: run `.ci/long decisions`"]
fn larger_bounds() {
    holds(Faults(Scenario::Bytes, 3));
    holds(Faults(Scenario::ThreeEncodings, 1));
}

#[test]
fn mutant_counts_a_late_report() {
    breaks(SMALL, Safeguard::MatchesReportsToMarks, NO_FALSE_ALARM);
}

#[test]
fn mutant_judges_by_the_first_reports() {
    breaks(SMALL, Safeguard::AwaitsAllDigests, MAJORITY_SERVES);
}

#[test]
#[cfg_attr(not(feature = "optimised"), ignore = "slow: cargo test -p quorate-unit-tests")]
fn mutant_lets_each_leader_serve_its_own_copy() {
    breaks(SMALL, Safeguard::KeepsNamedCopy, NAMED_SERVES);
}

#[test]
fn mutant_trusts_a_restarted_node() {
    breaks(Faults(Scenario::Bytes, 1), Safeguard::ComparesAfterRestarts, EVERY_WAIT_ENDS);
}

#[test]
fn mutant_takes_a_suspicion_for_proof() {
    breaks(TWO_ENCODINGS, Safeguard::ConfirmsOnValues, NO_FALSE_ALARM);
}

#[test]
fn mutant_believes_one_program() {
    breaks(NEWER_PROGRAM, Safeguard::HearsBothPrograms, NO_FALSE_ALARM);
}

#[test]
fn mutant_lets_wrong_replays_vote() {
    breaks(WRONG_REPLAYS, Safeguard::DistrustsWrongReplays, WRONG_REPLAY_WAITS);
}
