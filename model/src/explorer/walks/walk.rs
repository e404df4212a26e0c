//! Defines what the Explorer can show: anything that implements [`Walk`].

use std::collections::BTreeMap;
use std::fmt;
use std::hash::Hash;

use quorate_checker::server::intern::Interned;
use quorate_checker::state_space::action::Action;
use quorate_checker::state_space::model::SliceModel;
use quorate_checker::state_space::slice::Slice;
use quorate_checker::state_space::state::State;
use quorate_spec::property::Claim;
use quorate_spec::{Envelope, Index, Instant, NodeId};
use quorate_testbed::rules::mutants::Mutation;
use quorate_testbed::rules::released::Release;
use quorate_testbed::server::PRESENT;
use serde::Serialize;

use crate::explorer::explanations::tally::ticks;
use crate::explorer::views::refused::Trial;
use crate::explorer::views::source::FunctionSource;
use crate::explorer::views::story::StepStory;

/// Something to explore step by step: a slice, the actor model, or a recorded run.
pub trait Walk: Send + Sync + 'static {
    /// A state of the walk.
    type State: Clone + Eq + Hash + Send + Sync;
    /// An action of the walk.
    type Action: Clone + PartialEq + fmt::Debug + Send + Sync;

    /// The information at the top of the page.
    fn header(&self) -> PageHeader;

    /// The state in which every path begins.
    fn initial(&self) -> Self::State;

    /// The steps that change something. Links depend on their order, so it is the same in every
    /// run.
    fn steps(&self, state: &Self::State) -> Vec<(Self::Action, Self::State)>;

    /// The servers and messages of a state.
    fn cluster(&self, state: &Self::State) -> State;

    /// The verdict on each claim in a state.
    fn verdicts(&self, state: &Self::State) -> Vec<ClaimView>;

    /// The servers that would answer lease reads in this state.
    fn leases(&self, _state: &Self::State) -> Vec<HeldLease> {
        Vec::new()
    }

    /// What happens sometimes, with whether it happens in this state.
    fn sometimes(&self, _state: &Self::State) -> Vec<(&'static str, bool)> {
        Vec::new()
    }

    /// The duties of this claim that servers neglect in this state, in sentences.
    fn neglected(&self, _state: &Self::State, _claim: Claim) -> Vec<String> {
        Vec::new()
    }

    /// Why this claim is false in this state, if the walk knows it without the other servers.
    fn reasons(&self, _state: &Self::State, _claim: Claim) -> Option<Vec<String>> {
        None
    }

    /// What keeps the cluster from making progress in this state, in sentences.
    fn missing(&self, _state: &Self::State, _claim: Claim) -> Vec<String> {
        Vec::new()
    }

    /// The slice that Stateright can search for this walk, and its mutant. `None` for a recorded run,
    /// and under the rules of an earlier release.
    fn searched(&self) -> Option<(Slice, Option<Mutation>)> {
        None
    }

    /// The model that takes the steps. `None` for the trace of a simulation or of one server.
    fn raft(&self) -> Option<&SliceModel> {
        None
    }

    /// The action in that model. `None` if it has no such action.
    fn direct(&self, _action: &Self::Action) -> Option<Action> {
        None
    }

    /// All states in which a run of the model may begin.
    fn initials(&self) -> Vec<Self::State> {
        vec![self.initial()]
    }

    /// The rules with which refused inputs can be found. `None` if they are unknown.
    fn trial(&self) -> Option<Trial> {
        None
    }

    /// The messages that may arrive next.
    fn arriving(&self, state: &Self::State) -> Vec<Interned<Envelope>> {
        let cluster = self.cluster(state);
        let open =
            |envelope: &&Interned<Envelope>| cluster.budget.is_open(envelope.from, envelope.to);
        cluster.net.iter().filter(open).copied().collect()
    }

    /// Describes a step, in sentences and for the diagram.
    fn tell(&self, before: &Self::State, action: &Self::Action, after: &Self::State) -> StepStory;
}

/// A server that holds a lease, and may answer reads locally.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct HeldLease {
    /// The server.
    pub holder: NodeId,
    /// The index at which the server answers reads.
    pub index: Index,
    /// When the lease ends, on the server's own clock. `None` if the model does not count time.
    pub until: Option<Instant>,
}

impl HeldLease {
    /// What the holder does, and for how long.
    pub(crate) fn says(self) -> String {
        let left = match self.until {
            None => String::new(),
            // A sole voter needs nobody's promise.
            Some(Instant(u64::MAX)) => " without end".to_owned(),
            Some(until) => format!(" for {} more", ticks(until.0.saturating_sub(PRESENT.0))),
        };
        format!("serves reads at {}{left}", self.index)
    }
}

/// Describes what is being explored.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize)]
pub struct PageHeader {
    /// `slice`, `actors` or `trace`.
    pub kind: &'static str,
    /// The name of the slice or of the recorded run.
    pub slice: String,
    /// A sentence about the slice or the run.
    pub about: String,
    /// The bounds of the slice.
    pub bounds: String,
    /// The mutant. `None` under the sound rules.
    pub mutant: Option<MutantView>,
    /// The hash part of the link to the counterexample.
    pub trace: Option<String>,
    /// The claim that the counterexample breaks.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub claim: Option<&'static str>,
    /// The counterexample as a regression scenario. Only a slice has one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub scenario: Option<String>,
    /// The text from which a recorded run was opened. An export needs it to be imported again.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub source: Option<String>,
    /// The position of this walk among those that the Explorer serves.
    #[serde(skip)]
    pub position: usize,
    /// What the walk shows, if it is a tour: a witness or a counterexample that the first page links to.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tour: Option<String>,
    /// The functions that steps and refusals refer to, by key. Only the page needs them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sources: Option<&'static BTreeMap<String, FunctionSource>>,
}

impl PageHeader {
    /// The same header for a replay under the rules of this release.
    pub(crate) fn with_note_of(mut self, release: Option<Release>) -> PageHeader {
        if let Some(release) = release {
            // The page ends the last sentence.
            self.about = format!("{}. {}", self.about, release.note().trim_end_matches('.'));
        }
        self
    }
}

/// A mutant, with the claim that it violates.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub struct MutantView {
    /// The mutant's name.
    pub name: &'static str,
    /// What is wrong with the mutant, in a sentence.
    pub about: &'static str,
    /// The real bugs that the mutant represents.
    pub bugs: &'static str,
    /// The claim that must fail under the mutant.
    pub claim: &'static str,
    /// The claim in a sentence.
    pub says: &'static str,
}

impl MutantView {
    pub(crate) fn of(mutation: Mutation, claim: Claim) -> MutantView {
        let name = mutation.name();
        let about = mutation.about();
        let says = claim.entry().sentence;
        MutantView { name, about, bugs: mutation.bugs(), claim: claim.name(), says }
    }
}

/// Whether a claim holds in a state.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub struct ClaimView {
    /// The claim.
    pub claim: String,
    /// The claim in a sentence.
    pub says: String,
    /// Whether the claim holds.
    pub holds: bool,
}

impl ClaimView {
    /// The verdict on a claim of the catalogue.
    #[must_use]
    pub fn on(claim: Claim, holds: bool) -> ClaimView {
        ClaimView { claim: claim.name().to_owned(), says: claim.entry().sentence.to_owned(), holds }
    }
}

/// The only step from this position of a recorded run, whose states and actions are both positions.
pub(super) fn step_of_recording(at: usize, last: usize) -> Vec<(usize, usize)> {
    if at < last { vec![(at + 1, at + 1)] } else { Vec::new() }
}
