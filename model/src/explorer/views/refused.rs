//! Finds the inputs that the protocol would refuse in a state, and the rule that refuses each. A
//! model has no steps that change nothing. So each input is tried on a copy of the server.

use quorate_checker::server::intern::Interned;
use quorate_checker::state_space::slice::Slice;
use quorate_checker::state_space::state::State;
use quorate_spec::{
    Effects, Envelope, Input, Moment, Node, NodeId, Params, Protocol, Refusal, Token,
};
use quorate_testbed::rules::coverage::refusal_name;
use quorate_testbed::rules::guards::{Guard, Guards};
use quorate_testbed::rules::mutants::Mutation;
use quorate_testbed::rules::quorums::QuorumSizes;
use quorate_testbed::rules::spec_functions::{Refuser, SpecFunction};
use quorate_testbed::server::PRESENT;
use quorate_testbed::server::narrate::message;
use serde::Serialize;

use super::view::name;
use crate::explorer::explanations::guards::AskedGuards;

/// An input that the protocol refuses, at least in part.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub struct RefusedView {
    /// The servers that refuse it.
    pub servers: Vec<String>,
    /// The input.
    pub what: String,
    /// The name of the refusal in the specification.
    pub refusal: String,
    /// The reason, in a clause.
    pub why: String,
    /// The guard that refused, or the function that refuses without a guard, by its key in the
    /// header's sources.
    pub source: String,
    /// Whether the input still has an effect, such as a reply or a higher term.
    pub acts: bool,
}

/// The rules, parameters and clocks with which inputs are tried.
#[derive(Clone, Copy, Debug)]
pub struct Trial {
    /// The timeouts and switches.
    pub params: Params,
    /// The mutant, if the rules are not sound.
    pub mutation: Option<Mutation>,
    /// The sizes of the quorums.
    pub quorums: QuorumSizes,
    /// Whether timers follow the clocks. Otherwise a timer may fire at any moment.
    pub timed: bool,
}

impl Trial {
    pub(crate) fn of_slice(slice: &Slice, mutation: Option<Mutation>) -> Trial {
        Trial {
            params: slice.params(),
            mutation,
            quorums: slice.quorums,
            timed: slice.clocks.is_some(),
        }
    }

    fn rules(&self) -> Guards {
        Guards::of(self.mutation).sized(self.quorums)
    }

    /// The refused inputs in this state: messages that may arrive, timeouts, and requests from
    /// clients and operators.
    #[must_use]
    pub fn of(&self, state: &State, arriving: &[Interned<Envelope>]) -> Vec<RefusedView> {
        let mut refused: Vec<RefusedView> = Vec::new();
        for envelope in arriving {
            gather(&mut refused, self.of_message(state, *envelope));
        }

        for server in &state.servers {
            let node = &server.node;
            let other = state.servers.iter().map(|it| it.node.id()).find(|id| *id != node.id());
            let transfer = other.map(Input::TransferLeadership);
            let uncommitted = node.commit_index().next();
            let snapshot = (uncommitted <= node.log().last().index)
                .then_some(Input::SnapshotTaken { index: uncommitted });

            let inputs = [
                ("an election timeout", Some(Input::Tick)),
                ("an operator's request to campaign", Some(Input::Campaign)),
                ("a client's command", Some(Input::Propose { count: 1 })),
                ("a client's read", Some(Input::Read(Token(u64::MAX)))),
                ("an operator's request to transfer leadership", transfer),
                ("a snapshot that covers an uncommitted entry", snapshot),
            ];

            for (what, input) in inputs {
                if let Some(input) = input {
                    gather(&mut refused, self.try_input(node, what, input));
                }
            }
            gather(&mut refused, self.lease_read(node));
        }
        refused
    }

    /// What the protocol refuses when this message arrives.
    #[must_use]
    pub(crate) fn of_message(
        &self,
        state: &State,
        envelope: Interned<Envelope>,
    ) -> Vec<RefusedView> {
        let node = &state.server(envelope.to).node;
        let what = format!("from n{}: {}", envelope.from, message(&envelope));
        self.try_input(node, &what, Input::Receive((*envelope).clone()))
    }

    /// Tries an input. Returns each refusal with the guard that caused it.
    fn try_input(&self, node: &Node, what: &str, input: Input) -> Vec<RefusedView> {
        let rules = self.rules();
        let coverage = rules.coverage();
        let protocol = Protocol { rules, params: self.params };
        let handler = handler_of(&input);

        // Without clocks, a timer may fire at any moment.
        let fires_timer = !self.timed && input == Input::Tick;
        let now = if fires_timer { protocol.horizon(node, PRESENT) } else { PRESENT };

        let mut after = node.clone();
        let mut effects = Effects::default();
        protocol.step(&mut after, Moment { now, draw: 0 }, input, &mut effects);

        let has_refused = |guard: Guard| coverage.guard(guard).1;
        let acts = after != *node || !effects.send.is_empty();
        let refused = effects.refused.iter();
        refused.map(|refusal| view(node.id(), what, refusal, has_refused, handler, acts)).collect()
    }

    /// The guards that are asked when this message arrives.
    #[must_use]
    pub fn asked(&self, state: &State, envelope: Interned<Envelope>) -> AskedGuards {
        let node = &state.server(envelope.to).node;
        let answers = |rules: Guards| {
            let coverage = rules.coverage();
            let protocol = Protocol { rules, params: self.params };
            let input = Input::Receive((*envelope).clone());
            let moment = Moment { now: PRESENT, draw: 0 };
            protocol.step(&mut node.clone(), moment, input, &mut Effects::default());
            coverage
        };
        let here = answers(self.rules());
        let sound = answers(Guards::sound().sized(self.quorums));

        let was_asked = |guard: &Guard| here.guard(*guard) != (false, false);
        let guards: Vec<Guard> = Guard::ALL.iter().copied().filter(was_asked).collect();
        let broken = self.mutation.map(Mutation::guard).filter(|guard| guards.contains(guard));
        let broken = broken.map(|guard| (guard, sound.guard(guard).1 && !here.guard(guard).1));
        AskedGuards { guards, broken }
    }

    fn lease_read(&self, node: &Node) -> Vec<RefusedView> {
        let rules = self.rules().silent();
        let protocol = Protocol { rules, params: self.params };
        let read = protocol.read_view(node).lease_read(PRESENT);
        let refused = read.err().filter(|_| self.params.lease.is_some());

        let what = "a client's lease read";
        let handler = SpecFunction::LEASE_READ;
        refused
            .iter()
            .map(|refusal| view(node.id(), what, refusal, |_| false, handler, false))
            .collect()
    }
}

/// The function that handles an input.
fn handler_of(input: &Input) -> SpecFunction {
    let action = match input {
        Input::Committed { .. } | Input::SendSnapshot { .. } => {
            return SpecFunction::of_message(quorate_spec::Kind::SnapshotCopy);
        }
        Input::Receive(envelope) | Input::ReceiveWithoutSnapshot(envelope) => {
            return SpecFunction::of_message(envelope.message.body.kind());
        }
        Input::LeaderLost { .. } => return SpecFunction::LEADER_LOST,
        Input::Tick => "Timeout",
        Input::Persisted(_) => "Report",
        Input::Propose { .. } => "Propose",
        Input::ChangeMembers(_) => "ChangeMembers",
        Input::SnapshotTaken { .. } => "TakeSnapshot",
        Input::SnapshotFailed { .. } => "StopMoving",
        Input::Campaign => "Campaign",
        Input::TransferLeadership(_) => "Transfer",
        Input::Read(_) => "Read",
    };
    SpecFunction::of_action(action).expect("a function handles each of these inputs")
}

/// A refusal as the page shows it, given the guards that refused and the function that handles the
/// input.
fn view(
    at: NodeId,
    what: &str,
    refusal: &Refusal,
    has_refused: impl Fn(Guard) -> bool,
    handler: SpecFunction,
    acts: bool,
) -> RefusedView {
    RefusedView {
        servers: vec![name(at)],
        what: what.to_owned(),
        refusal: refusal_name(refusal),
        why: refusal.to_string(),
        source: Refuser::of(refusal).place(has_refused, handler).key(),
        acts,
    }
}

/// Adds refusals to the list. Equal refusals at several servers become one row.
fn gather(all: &mut Vec<RefusedView>, refused: Vec<RefusedView>) {
    for one in refused {
        let alike = |other: &&mut RefusedView| {
            (&other.what, &other.why, &other.source, other.acts)
                == (&one.what, &one.why, &one.source, one.acts)
        };
        match all.iter_mut().find(alike) {
            Some(other) if !other.servers.contains(&one.servers[0]) => {
                other.servers.extend(one.servers);
            }
            Some(_) => {}
            None => all.push(one),
        }
    }
}
