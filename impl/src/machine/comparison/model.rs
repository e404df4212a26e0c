//! The Stateright model of the comparison. Each of three voters runs `Standing::step` and `Standing::duty`.
//!
//! The log is one atomic step at all running nodes. Hashing takes any time, a report may be lost or arrive after its
//! sender's restart, and the leader may give up on the missing reports at any moment. One node at a time is down. It
//! returns with any state, from a snapshot or by replaying the last mark.

use std::time::Duration;

use quorate_spec::{Index, NodeId};
use stateright::{Model, Property};

use super::standing::{Duty, OwnDigest, Standing, StandingEvent};
use super::{Comparison, ComparisonEntry, Digest, Panel};
use crate::runtime::safeguards::Safeguard;
use crate::testing::models::{EVERY_WAIT_ENDS, NodeModel, breaks, holds};

const NODES: [usize; 3] = [0, 1, 2];
/// Marks are only tested for equality. So all earlier ones share one index, and rounds need no bound.
const EARLIER: Index = Index(1);
const LATEST: Index = Index(2);

const NO_FALSE_ALARM: &str = "EqualStatesAreNeverAccused";
const MAJORITY_SERVES: &str = "MajorityServes";
const NAMED_SERVES: &str = "NamedCopyServes";

#[derive(Clone, PartialEq, Eq, Hash, Debug)]
struct Member {
    /// `None` while the node is down.
    standing: Option<Standing>,
    /// Zero for the right state.
    flaw: u8,
    /// The digest that the node is computing.
    captured: Option<Digest>,
    /// Its report on the way to the log.
    sent: Option<(Index, Option<Digest>)>,
    was_ever_flawed: bool,
}

#[derive(Clone, PartialEq, Eq, Hash, Debug)]
struct Replicas {
    members: [Member; 3],
    /// What a snapshot at the end of the log holds.
    logged: Comparison,
    leader: usize,
    writes: u8,
    has_changed_since_mark: bool,
    has_given_up: bool,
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
    Hashed(usize),
    DoDuty(usize),
    LogReport(usize),
}

fn id(node: usize) -> NodeId {
    NodeId(node as u64)
}

impl Member {
    fn hash(&mut self, writes: u8) {
        let Some(standing) = self.standing.as_mut().filter(|it| it.wants_digest()) else { return };
        standing.step(StandingEvent::Hashing);
        let content = u64::from_le_bytes([writes, self.flaw, 0, 0, 0, 0, 0, 0]);
        self.captured = Some(Digest { content, ..Digest::default() });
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
            Action::Return { node, flaw, replays } => {
                let mut standing = Standing::of(Some(id(node)));
                standing.step(StandingEvent::Restored(self.logged.clone()));
                self.members[node].standing = Some(standing);
                self.members[node].flaw = flaw;
                if replays {
                    self.members[node].hash(self.writes);
                }
            }
            Action::Hashed(node) => {
                let Member { standing, captured, .. } = &mut self.members[node];
                standing
                    .as_mut()?
                    .step(StandingEvent::Hashed(Some(captured.take()?), Duration::ZERO));
            }
            Action::DoDuty(node) => match self.duty(node) {
                Duty::Rest => return None,
                Duty::Mark => self.mark(),
                Duty::Request => self.log(ComparisonEntry::Request),
                Duty::Report(mark, digest) => self.members[node].sent = Some((mark, digest)),
            },
            Action::LogReport(node) => {
                let (mark, digest) = self.members[node].sent.take()?;
                self.log(ComparisonEntry::Report { mark, from: id(node), digest });
            }
        }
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

    fn mark(&mut self) {
        for member in &mut self.members {
            member.sent.iter_mut().for_each(|(mark, _)| *mark = EARLIER);
            if let Some(OwnDigest::Running(Some(mark)) | OwnDigest::Taken(mark, _)) =
                member.standing.as_mut().map(|it| &mut it.own)
            {
                *mark = EARLIER;
            }
        }
        self.has_given_up |= !self.logged.is_complete();
        self.has_changed_since_mark = false;

        let members = NODES.map(id).into();
        let leader = Some(id(self.leader));
        self.log(ComparisonEntry::Mark(Panel { leader, voters: NODES.map(id).into(), members }));
        self.members.iter_mut().for_each(|it| it.hash(self.writes));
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
}

/// The number of writes, elections and crashes.
struct Faults(u8);

impl Model for Faults {
    type State = Replicas;
    type Action = Action;

    /// The first round is over.
    fn init_states(&self) -> Vec<Replicas> {
        let member = |node| Member {
            standing: Some(Standing::of(Some(id(node)))),
            flaw: 0,
            captured: None,
            sent: None,
            was_ever_flawed: false,
        };
        let mut first = Replicas {
            members: NODES.map(member),
            logged: Comparison::default(),
            leader: 0,
            writes: 0,
            has_changed_since_mark: false,
            has_given_up: false,
            faults: self.0,
        };

        first.mark();
        for step in [Action::Hashed, Action::DoDuty, Action::LogReport] {
            for node in NODES {
                first.apply(step(node)).expect("each node reports");
            }
        }
        vec![first]
    }

    fn actions(&self, state: &Replicas, actions: &mut Vec<Action>) {
        for node in NODES {
            actions.extend([Action::Hashed(node), Action::DoDuty(node), Action::LogReport(node)]);
        }

        let down = NODES.into_iter().find(|node| state.members[*node].standing.is_none());
        if let Some(node) = down {
            for flaw in [0, 1] {
                actions.push(Action::Return { node, flaw, replays: false });
                if !state.has_changed_since_mark {
                    actions.push(Action::Return { node, flaw, replays: true });
                }
            }
        }

        if state.faults > 0 {
            actions.extend([[0, 0, 0], [1, 0, 0], [0, 1, 0], [0, 1, 2]].map(Action::Write));
            actions.push(Action::Elect((state.leader + 1) % NODES.len()));
            let followers = NODES.into_iter().filter(|node| *node != state.leader);
            actions.extend(followers.filter(|_| down.is_none()).map(Action::Crash));
        }
    }

    fn next_state(&self, state: &Replicas, action: Action) -> Option<Replicas> {
        let mut next = state.clone();
        next.apply(action)?;
        if matches!(action, Action::Write(_) | Action::Elect(_) | Action::Crash(_)) {
            next.faults -= 1;
        }

        next.members.iter_mut().for_each(|it| it.was_ever_flawed |= it.flaw > 0);
        // Only a metric shows this index.
        next.running().for_each(|it| it.compared = Index::ZERO);
        Some(next)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        let claim = Property::<Self>::always;
        let witness = Property::<Self>::sometimes;
        vec![
            claim(NO_FALSE_ALARM, |_, it| it.flawed() > 0 || it.logged.differing.is_empty()),
            claim(MAJORITY_SERVES, |_, it| {
                // A copy may be named while a report is missing, until a round has all reports.
                let may_err = it.has_given_up && !(it.logged.is_complete() && it.is_quiet());
                it.flawed() > 1 || may_err || !it.accuses_healthy_node()
            }),
            claim(NAMED_SERVES, |_, it| it.logged.named.is_none_or(|id| it.logged.serves(id))),
            claim("SomeCopyServes", |_, it| it.logged.has_serving_member()),
            witness("a majority outvotes the leader", |_, it| {
                it.logged.named.is_none() && !it.logged.serves(id(it.leader))
            }),
            witness("one of three copies is named", |_, it| it.logged.differing.len() == 2),
            witness("a copy is named while a node is down", |_, it| {
                it.logged.named.is_some() && it.members.iter().any(|it| it.standing.is_none())
            }),
        ]
    }
}

impl NodeModel for Faults {
    /// The nodes must come to rest, and those that serve must then have one state.
    fn waits(&self, state: &Replicas) -> bool {
        !state.is_quiet() || state.serves_different_states()
    }

    fn is_fault(&self, action: &Action) -> bool {
        !matches!(action, Action::Hashed(_) | Action::DoDuty(_) | Action::LogReport(_))
    }
}

const SMALL: Faults = Faults(2);

#[test]
fn only_equal_states_go_on_serving_and_no_healthy_node_is_accused() {
    holds(SMALL);
}

#[test]
#[ignore = "a long search: run `.ci/long decisions`"]
fn larger_bounds() {
    holds(Faults(3));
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
fn mutant_lets_each_leader_serve_its_own_copy() {
    breaks(SMALL, Safeguard::KeepsNamedCopy, NAMED_SERVES);
}

#[test]
fn mutant_trusts_a_restarted_node() {
    breaks(Faults(1), Safeguard::ComparesAfterRestarts, EVERY_WAIT_ENDS);
}
