//! Shows a slice in the Explorer, under the sound rules or a mutant. The states come from a
//! [`SliceModel`] and keep the servers' original names.

use quorate_checker::search::check::TRACE_LIMIT;
use quorate_checker::search::narrate::neglected;
use quorate_checker::search::shortest::{Trace, shortest_of};
use quorate_checker::server::intern::Interned;
use quorate_checker::state_space::action::{Action, RequestContent};
use quorate_checker::state_space::model::SliceModel;
use quorate_checker::state_space::slice::Slice;
use quorate_checker::state_space::state::State;
use quorate_spec::property::{Claim, ClaimSet};
use quorate_spec::{Envelope, NodeId};
use quorate_testbed::rules::guards::Guards;
use quorate_testbed::rules::mutants::Mutation;
use quorate_testbed::rules::released::Release;

use super::walk::{ClaimView, HeldLease, MutantView, PageHeader, Walk};
use crate::explorer::files::scenario::Regression;
use crate::explorer::serving::link;
use crate::explorer::views::refused::Trial;
use crate::explorer::views::story::{self, StepStory};

/// A slice to explore step by step.
pub struct SliceWalk {
    model: SliceModel,
    header: PageHeader,
    mutation: Option<Mutation>,
    /// The initial state in which the walk begins. A slice may have several.
    initial: State,
}

/// A counterexample, with the slice that shows it.
pub struct Counterexample {
    /// The slice, under the rules that violate the claim.
    pub walk: SliceWalk,
    /// The violated claim.
    pub claim: Claim,
    /// The shortest trace to the violation.
    pub trace: Trace,
}

impl Counterexample {
    /// Searches these slices for the shortest trace that violates the mutant's claim.
    #[must_use]
    pub fn find(mutation: Mutation, slices: &[Slice]) -> Option<Counterexample> {
        let mut walks = slices.iter().map(|slice| SliceWalk::of(*slice, Some(mutation)));
        walks.find_map(|walk| Counterexample::on(walk, mutation.killer()))
    }

    /// Searches the slice for the shortest trace that violates this claim, under the current rules
    /// of the specification. Useful after editing the rules.
    #[must_use]
    pub fn under_present_rules(slice: Slice, claim: Claim) -> Option<Counterexample> {
        Counterexample::on(SliceWalk::sound(slice), claim)
    }

    fn on(walk: SliceWalk, claim: Claim) -> Option<Counterexample> {
        Counterexample::of_any(walk, ClaimSet::of(&[claim]))
    }

    /// Searches the walk's slice for the shortest trace that violates one of these claims.
    #[must_use]
    pub(crate) fn of_any(walk: SliceWalk, wanted: ClaimSet) -> Option<Counterexample> {
        let trace = shortest_of(&walk.model, wanted, TRACE_LIMIT).1?;
        Counterexample::along(walk, wanted, trace)
    }

    /// The counterexample of the first of these claims that is false at the end of the trace.
    #[must_use]
    pub fn along(mut walk: SliceWalk, wanted: ClaimSet, trace: Trace) -> Option<Counterexample> {
        let claim = walk.model.false_claims(trace.end()).intersection(wanted).iter().next()?;
        walk.expect(claim);
        walk.header.claim = Some(claim.name());
        walk.initial = trace.initial.clone();
        walk.header.trace = link::hash(&walk, &walk.header, &trace.actions());

        let mut found = Counterexample { walk, claim, trace };
        found.walk.header.scenario = Some(found.scenario().to_string());
        Some(found)
    }

    /// The counterexample as a text that can be saved and replayed.
    #[must_use]
    pub fn scenario(&self) -> Regression {
        Regression::in_model(&self.walk.model, self.claim, &self.trace)
    }

    /// The actions that lead to the violation.
    #[must_use]
    pub fn actions(&self) -> Vec<Action> {
        self.trace.actions()
    }
}

impl SliceWalk {
    /// The slice under the sound rules.
    #[must_use]
    pub fn sound(slice: Slice) -> SliceWalk {
        SliceWalk::of(slice, None)
    }

    /// The slice under these rules.
    #[must_use]
    pub fn of(slice: Slice, mutation: Option<Mutation>) -> SliceWalk {
        SliceWalk::as_in(slice, mutation, None)
    }

    /// The same with the other rules of this release, for a replay.
    #[must_use]
    pub fn as_in(slice: Slice, mutation: Option<Mutation>, release: Option<Release>) -> SliceWalk {
        let model = SliceModel::new(slice, Guards::of(mutation).as_in(release));
        let header = header("slice", &model.slice, mutation).with_note_of(release);
        let initial = model.numbered_initials().remove(0);
        SliceWalk { initial, model, header, mutation }
    }

    /// The same walk from this state on.
    #[must_use]
    pub fn starting_at(self, initial: State) -> SliceWalk {
        SliceWalk { initial, ..self }
    }

    /// Makes this the claim that the page expects the mutant to break.
    pub fn expect(&mut self, claim: Claim) {
        self.header.mutant = self.mutation.map(|mutation| MutantView::of(mutation, claim));
    }

    /// The slice's model.
    #[must_use]
    pub fn model(&self) -> &SliceModel {
        &self.model
    }
}

/// What the page shows about a slice, and about the mutant.
pub(crate) fn header(kind: &'static str, slice: &Slice, mutation: Option<Mutation>) -> PageHeader {
    PageHeader {
        kind,
        slice: slice.name.to_owned(),
        about: slice.about.to_owned(),
        bounds: slice.bounds_in_words(),
        mutant: mutation.map(|mutation| MutantView::of(mutation, mutation.killer())),
        ..PageHeader::default()
    }
}

/// The verdicts on these claims. The claims in `broken` are false.
pub(crate) fn verdicts(claims: ClaimSet, broken: ClaimSet) -> Vec<ClaimView> {
    claims.iter().map(|claim| ClaimView::on(claim, !broken.contains(claim))).collect()
}

/// The servers that answer reads by their lease.
pub(crate) fn leases(model: &SliceModel, state: &State) -> Vec<HeldLease> {
    let until = |id: NodeId| {
        let node = &state.server(id).node;
        let until = model.silent.protocol.read_view(node).lease_until?;
        state.clocks.has_time().then_some(until)
    };
    let readers = model.lease_readers(state).into_iter();
    readers.map(|(holder, index)| HeldLease { holder, index, until: until(holder) }).collect()
}

impl Walk for SliceWalk {
    type State = State;
    type Action = Action;

    fn header(&self) -> PageHeader {
        self.header.clone()
    }

    fn initial(&self) -> State {
        self.initial.clone()
    }

    fn steps(&self, state: &State) -> Vec<(Action, State)> {
        self.model.numbered_steps(state)
    }

    fn cluster(&self, state: &State) -> State {
        state.clone()
    }

    fn verdicts(&self, state: &State) -> Vec<ClaimView> {
        verdicts(self.model.slice.claims, self.model.false_claims(state))
    }

    fn leases(&self, state: &State) -> Vec<HeldLease> {
        leases(&self.model, state)
    }

    fn neglected(&self, state: &State, claim: Claim) -> Vec<String> {
        neglected(&self.model, state, claim)
    }

    fn missing(&self, state: &State, claim: Claim) -> Vec<String> {
        self.model.missing(state, claim)
    }

    fn searched(&self) -> Option<(Slice, Option<Mutation>)> {
        let is_present = self.model.silent.protocol.rules.release().is_none();
        is_present.then_some((Slice { actors: false, ..self.model.slice }, self.mutation))
    }

    fn raft(&self) -> Option<&SliceModel> {
        Some(&self.model)
    }

    fn direct(&self, action: &Action) -> Option<Action> {
        Some(*action)
    }

    fn initials(&self) -> Vec<State> {
        self.model.numbered_initials()
    }

    fn trial(&self) -> Option<Trial> {
        Some(Trial::of_slice(&self.model.slice, self.mutation))
    }

    /// The messages that may arrive: those under way, and the requests that servers could send now.
    fn arriving(&self, state: &State) -> Vec<Interned<Envelope>> {
        let open = |from, to| from != to && state.budget.is_open(from, to);
        let under_way = state.net.iter().filter(|it| open(it.from, it.to)).copied();

        if !self.model.slice.delivers_at_once() {
            return under_way.collect();
        }

        let ids = || self.model.ids();
        let links = ids().flat_map(|from| ids().map(move |to| (from, to)));
        let links = links.filter(|(from, to)| open(*from, *to));
        let made = links.filter_map(|(from, to)| {
            self.model.request(state.server(from), to, RequestContent::Entries)
        });
        under_way.chain(made.map(|(_, request)| request)).collect()
    }

    fn tell(&self, before: &State, action: &Action, after: &State) -> StepStory {
        story::of_slice(&self.model, before, *action, after)
    }
}
