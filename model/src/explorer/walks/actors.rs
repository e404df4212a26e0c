//! Shows Stateright's actor model of a slice in the Explorer.

use quorate_checker::actors::{ActorAction, ActorState, Actors, node_id};
use quorate_checker::search::actors::{ActorTrace, shortest};
use quorate_checker::search::check::TRACE_LIMIT;
use quorate_checker::search::narrate::neglected;
use quorate_checker::state_space::action::Action;
use quorate_checker::state_space::model::SliceModel;
use quorate_checker::state_space::slice::{NetworkModel, Slice};
use quorate_checker::state_space::state::State;
use quorate_spec::Envelope;
use quorate_spec::property::{Claim, ClaimSet};
use quorate_testbed::rules::guards::Guards;
use quorate_testbed::rules::mutants::Mutation;
use quorate_testbed::rules::released::Release;
use stateright::actor::ActorModelAction;
use stateright::{Expectation, Model};

use super::slice::{header, leases, verdicts};
use super::walk::{ClaimView, HeldLease, MutantView, PageHeader, Walk};
use crate::explorer::serving::link;
use crate::explorer::views::refused::Trial;
use crate::explorer::views::story::{self, StepStory};

/// The actor model of a slice, to explore step by step.
pub struct ActorWalk {
    model: Actors,
    /// The slice with its reductions.
    reduced: Slice,
    header: PageHeader,
    mutation: Option<Mutation>,
    initial: ActorState,
}

impl ActorWalk {
    /// The actor model of the slice; none where the slice has a feature that actors do not have.
    #[must_use]
    pub fn of(slice: &Slice, mutation: Option<Mutation>) -> Option<ActorWalk> {
        ActorWalk::as_in(slice, mutation, None)
    }

    /// The same with the other rules of this release, for a replay.
    #[must_use]
    pub fn as_in(
        slice: &Slice,
        mutation: Option<Mutation>,
        release: Option<Release>,
    ) -> Option<ActorWalk> {
        if !slice.fits_actors() {
            return None;
        }

        let network = match slice.network {
            // A message has to be under way before it arrives.
            NetworkModel::Pull { parked: 0 } => NetworkModel::Pull { parked: 1 },
            other => other,
        };
        let reduced = Slice { actors: true, network, ..*slice };
        let model = Actors::plain(reduced, Guards::of(mutation).as_in(release));

        let header = header("actors", &model.raft.slice, mutation).with_note_of(release);
        let initial = model.numbered_initials().remove(0);
        Some(ActorWalk { model, reduced, header, mutation, initial })
    }

    /// The model.
    #[must_use]
    pub fn model(&self) -> &Actors {
        &self.model
    }

    /// Looks for the shortest trace to a state in which one of these claims is false, and keeps the link.
    pub fn find_counterexample(&mut self, wanted: ClaimSet) -> Option<ActorTrace> {
        let trace = shortest(&self.model, self.reduced, wanted, TRACE_LIMIT)?;
        self.show(&trace, wanted);
        Some(trace)
    }

    /// The run that these numbers name: see [`Trace::route`](quorate_checker::search::shortest::Trace::route).
    ///
    /// # Errors
    /// How many of the numbers can be followed, if not all.
    pub fn follow(&self, route: &[usize]) -> Result<ActorTrace, usize> {
        ActorTrace::follow(route, &self.model.numbered_initials(), |it| self.model.next_steps(it))
    }

    /// The first of these claims that is false at the end of the run.
    #[must_use]
    pub fn broken(&self, trace: &ActorTrace, wanted: ClaimSet) -> Option<Claim> {
        self.model.raft.false_claims(&self.cluster(trace.end())).intersection(wanted).iter().next()
    }

    /// Begins where this run begins, and keeps the link to its end.
    pub fn show(&mut self, trace: &ActorTrace, wanted: ClaimSet) {
        if let Some(claim) = self.broken(trace, wanted) {
            self.expect(claim);
        }
        self.header.claim = self.broken(trace, wanted).map(Claim::name);
        self.initial = trace.initial.clone();
        self.header.trace = link::hash(self, &self.header, &trace.actions());
    }

    /// Makes this the claim that the page expects the mutant to break.
    pub fn expect(&mut self, claim: Claim) {
        self.header.mutant = self.mutation.map(|mutation| MutantView::of(mutation, claim));
    }

    /// Makes this walk the tour at a position, with this title.
    pub(crate) fn name_tour(&mut self, position: usize, title: String) {
        self.header.position = position;
        self.header.tour = Some(title);
    }
}

impl Walk for ActorWalk {
    type State = ActorState;
    type Action = ActorAction;

    fn header(&self) -> PageHeader {
        self.header.clone()
    }

    fn initial(&self) -> ActorState {
        self.initial.clone()
    }

    fn steps(&self, state: &ActorState) -> Vec<(ActorAction, ActorState)> {
        self.model.next_steps(state)
    }

    fn cluster(&self, state: &ActorState) -> State {
        self.model.cluster(state)
    }

    fn verdicts(&self, state: &ActorState) -> Vec<ClaimView> {
        let raft = &self.model.raft;
        verdicts(raft.slice.claims, raft.false_claims(&self.cluster(state)))
    }

    fn leases(&self, state: &ActorState) -> Vec<HeldLease> {
        leases(&self.model.raft, &self.cluster(state))
    }

    fn sometimes(&self, state: &ActorState) -> Vec<(&'static str, bool)> {
        let properties = self.model.properties().into_iter();
        let sometimes = properties.filter(|it| it.expectation == Expectation::Sometimes);
        sometimes.map(|it| (it.name, (it.condition)(&self.model, state))).collect()
    }

    fn neglected(&self, state: &ActorState, claim: Claim) -> Vec<String> {
        neglected(&self.model.raft, &self.cluster(state), claim)
    }

    fn missing(&self, state: &ActorState, claim: Claim) -> Vec<String> {
        self.model.raft.missing(&self.cluster(state), claim)
    }

    fn searched(&self) -> Option<(Slice, Option<Mutation>)> {
        let is_present = self.model.raft.silent.protocol.rules.release().is_none();
        is_present.then_some((self.reduced, self.mutation))
    }

    fn raft(&self) -> Option<&SliceModel> {
        Some(&self.model.raft)
    }

    fn direct(&self, action: &ActorAction) -> Option<Action> {
        self.model.direct_action(action)
    }

    fn initials(&self) -> Vec<ActorState> {
        self.model.numbered_initials()
    }

    fn trial(&self) -> Option<Trial> {
        Some(Trial::of_slice(&self.model.raft.slice, self.mutation))
    }

    fn tell(&self, before: &ActorState, action: &ActorAction, after: &ActorState) -> StepStory {
        let before = self.cluster(before);
        let after = self.cluster(after);
        if let Some(action) = self.model.direct_action(action) {
            return story::of_slice(&self.model.raft, &before, action, &after);
        }

        let ActorModelAction::Drop(envelope) = action else {
            unreachable!("actors neither crash nor draw numbers by Stateright's own means")
        };
        let from = node_id(envelope.src);
        let to = node_id(envelope.dst);
        story::of_loss(&Envelope { from, to, message: envelope.msg.clone() })
    }
}
