//! Compares the claim LinearizableRead with Stateright's `LinearizabilityTester` on a tiny slice.
//! Both must find the same violations.

use std::collections::{HashMap, HashSet, VecDeque};

use quorate_checker::slices;
use quorate_checker::state_space::action::Action;
use quorate_checker::state_space::model::SliceModel;
use quorate_checker::state_space::slice::{NetworkModel, Slice};
use quorate_checker::state_space::state::State;
use quorate_spec::property::Claim;
use quorate_spec::property::history::Event;
use quorate_spec::{EntryId, Index, Token};
use quorate_testbed::rules::guards::Guards;
use quorate_testbed::rules::mutants::Mutation;
use stateright::Model;
use stateright::semantics::register::{Register, RegisterOp, RegisterRet};
use stateright::semantics::{ConsistencyTester, LinearizabilityTester};

#[test]
#[ignore = "a minute: .ci/long stateright"]
fn both_checkers_accept_every_history_under_the_sound_rules() {
    let (claim_fails, tester_fails, histories) = compare(Guards::sound());
    assert!(!claim_fails && !tester_fails);
    assert!(histories > 10_000, "only {histories} histories");
}

#[test]
fn both_checkers_find_a_stale_read_under_a_mutant() {
    for mutation in [
        Mutation::ReadsUnconfirmed,
        Mutation::ReadsBeforeOwnCommit,
        Mutation::ConfirmsByEarlierRound,
    ] {
        let (claim_fails, tester_fails, _) = compare(Guards::broken(mutation));
        assert!(claim_fails && tester_fails, "{}", mutation.name());
    }
}

type Tester = LinearizabilityTester<u64, Register<u8>>;

/// The client that writes. Every other client reads once, and has its read's token as its name.
const WRITER: u64 = 0;

/// A register with the operations of its clients. It contains 1 once the slice's only command is
/// applied.
#[derive(Clone, PartialEq, Hash)]
struct Watched {
    command: Option<EntryId>,
    acknowledged: bool,
    /// The answered reads that wait until their entry is applied.
    waiting: Vec<(Token, Index)>,
    clients: Tester,
}

// Stateright does not derive `Eq` for the answers of a register, although it would be correct.
impl Eq for Watched {}

/// Numbers the distinct registers, so that a state needs no copy of one.
#[derive(Default)]
struct Registers {
    numbers: HashMap<Watched, usize>,
    /// Each register, and whether its history is linearizable.
    all: Vec<(Watched, bool)>,
}

impl Registers {
    fn number(&mut self, register: Watched) -> usize {
        *self.numbers.entry(register).or_insert_with_key(|it| {
            self.all.push((it.clone(), it.clients.is_consistent()));
            self.all.len() - 1
        })
    }
}

impl Watched {
    fn begin() -> Watched {
        let clients = Tester::new(Register(0));
        Watched { command: None, acknowledged: false, waiting: Vec::new(), clients }
    }

    fn after(&self, action: Action, events: &[Event], state: &State) -> Watched {
        let mut next = self.clone();
        if let Action::Propose(..) = action {
            // The command is the last entry that this step created.
            next.command = events.iter().find_map(created);
            next.clients
                .on_invoke(WRITER, RegisterOp::Write(1))
                .expect("the client has one command at a time");
        }
        for event in events {
            next.hear(event);
        }
        next.apply(state);
        next
    }

    fn hear(&mut self, event: &Event) {
        match event {
            Event::ReadAsked { token, .. } => {
                self.clients
                    .on_invoke(token.0, RegisterOp::Read)
                    .expect("each client has one read at a time");
            }
            Event::ReadAnswered { token, index: Some(index), .. } => {
                self.waiting.push((*token, *index));
            }
            _ => {}
        }
    }

    /// Answers the clients as far as entries are committed.
    fn apply(&mut self, state: &State) {
        let committed = &state.history.committed;
        let last = state.history.last_committed();
        let written = self
            .command
            .filter(|id| committed.get(&id.index).is_some_and(|(term, _)| *term == id.term));
        if written.is_some() && !self.acknowledged {
            self.acknowledged = true;
            self.clients
                .on_return(WRITER, RegisterRet::WriteOk)
                .expect("the operation was invoked");
        }
        let (ready, waiting) = self.waiting.iter().partition(|(_, index)| *index <= last);
        self.waiting = waiting;
        let ready: Vec<(Token, Index)> = ready;
        for (token, index) in ready {
            let value = u8::from(written.is_some_and(|id| id.index <= index));
            self.clients
                .on_return(token.0, RegisterRet::ReadOk(value))
                .expect("the operation was invoked");
        }
    }
}

fn created(event: &Event) -> Option<EntryId> {
    match event {
        Event::Created { first, last } => Some(EntryId { index: *last, ..*first }),
        _ => None,
    }
}

/// Explores the slice under these rules until both the claim and the tester have found a violation.
/// Returns whether each found one, and the number of histories.
/// Fails if the tester finds a violation that the claim misses.
fn compare(guards: Guards) -> (bool, bool, usize) {
    let reads = slices::named("reads").expect("the slice exists");
    let network = NetworkModel::Pull { parked: 0 };
    // A history distinguishes reads and servers by their names, so canonical names are off.
    let slice = Slice { commands: 1, network, symmetric: false, ..reads };
    let model = SliceModel::new(slice, guards).recording();
    let mut registers = Registers::default();
    let first = registers.number(Watched::begin());
    let initial = model.init_states().into_iter().map(|state| (state, first));
    let mut queue: VecDeque<_> = initial.collect();
    let mut seen: HashSet<_, foldhash::fast::FixedState> = queue.iter().cloned().collect();
    let (mut claim_fails, mut tester_fails) = (false, false);
    let mut actions = Vec::new();
    while let Some((state, watched)) = queue.pop_front() {
        let broken = !model.holds(&state, Claim::LinearizableRead);
        let linearizable = registers.all[watched].1;
        assert!(
            linearizable || broken,
            "no claim fails, but this history is not linearizable: {state:?}"
        );
        claim_fails |= broken;
        tester_fails |= !linearizable;
        if claim_fails && tester_fails {
            break;
        }
        if !linearizable {
            continue;
        }
        actions.clear();
        model.actions(&state, &mut actions);
        for action in &actions {
            let Some((next, events)) = model.next_with_events(&state, *action) else { continue };
            let watched = match events.is_empty() {
                true => watched,
                false => registers.number(registers.all[watched].0.after(*action, &events, &next)),
            };
            let next = (next, watched);
            if seen.insert(next.clone()) {
                queue.push_back(next);
            }
        }
    }
    (claim_fails, tester_fails, seen.len())
}
