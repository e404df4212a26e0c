//! The claims that [`Claim`] lacks, and the judgement of a step with any input.

use crate::added::{AddedInput, AddedOutgoing, AnyInput};
use crate::effects::Effects;
use crate::monitor::StepFinding;
use crate::node::Node;
use crate::params::Params;
use crate::property::Claim;
use crate::property::refines::refines_any;
use crate::property::step::broken_by_step_at;
use crate::types::{Instant, WriteId};

/// A claim about one step that [`Claim`] lacks. Each is [part of](AddedClaim::part_of) a [`Claim`], so a
/// program that knows only those still sees it fail.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
#[non_exhaustive]
pub enum AddedClaim {
    /// An added message carries its sender's term, and waits until that term is durable.
    AddedTermPersisted,
    /// The news that an entry is committed changes nothing but the commit index.
    KnownCommitSilent,
}

impl AddedClaim {
    /// All added claims, in the order of `CLAIMS.md`.
    pub const ALL: &[AddedClaim] = &[AddedClaim::AddedTermPersisted, AddedClaim::KnownCommitSilent];

    /// The claim that fails with this one.
    #[must_use]
    pub const fn part_of(self) -> Claim {
        match self {
            AddedClaim::AddedTermPersisted => Claim::MessageTermPersisted,
            AddedClaim::KnownCommitSilent => Claim::CommitRule,
        }
    }

    fn holds(self, step: &TakenStep<'_>) -> bool {
        match self {
            AddedClaim::AddedTermPersisted => added_term_persisted(step),
            AddedClaim::KnownCommitSilent => known_commit_silent(step),
        }
    }
}

/// A call of [`Protocol::step_any`](crate::Protocol::step_any), with its results.
#[derive(Clone, Copy, Debug)]
pub struct TakenStep<'a> {
    /// The time on the server's clock.
    pub now: Instant,
    /// The server before the step.
    pub before: &'a Node,
    /// The input.
    pub input: &'a AnyInput,
    /// The server after the step.
    pub after: &'a Node,
    /// The effects.
    pub effects: &'a Effects,
    /// The added messages.
    pub added: &'a [AddedOutgoing],
}

impl TakenStep<'_> {
    /// Judges the step by the claims about one step, the added ones and Refines. The checker, the
    /// simulations and the monitor all call this.
    #[must_use]
    pub fn judge(&self, params: &Params) -> StepFinding {
        let TakenStep { now, before, input, after, .. } = *self;
        let mut claims = broken_by_step_at(params, now, before, &input.base(), after);
        let guard = refines_any(params, self).err();
        claims.require(Claim::Refines, guard.is_none());
        let mut added = None;
        for claim in AddedClaim::ALL.iter().filter(|claim| !claim.holds(self)) {
            claims.require(claim.part_of(), false);
            added = added.or(Some(*claim));
        }
        StepFinding { claims, guard, added }
    }
}

fn added_term_persisted(step: &TakenStep<'_>) -> bool {
    step.added.iter().all(|AddedOutgoing { needs, envelope }| {
        let pending = step.after.unwritten().iter().rfind(|write| write.hard_state);
        envelope.term == step.after.current_term()
            && *needs >= pending.map_or(WriteId::NONE, |write| write.id)
    })
}

fn known_commit_silent(step: &TakenStep<'_>) -> bool {
    let AnyInput::Added(AddedInput::Committed(_)) = step.input else { return true };
    *step.after == Node { commit_index: step.after.commit_index(), ..step.before.clone() }
}
