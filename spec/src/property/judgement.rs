//! Judges one step by all claims about steps. The checker, the simulations and the monitor all call this.

use crate::effects::{Effects, Input};
use crate::monitor::StepFinding;
use crate::node::Node;
use crate::params::Params;
use crate::property::claim::Claim;
use crate::property::lost_snapshot;
use crate::property::reads::{published_in_time, view_of};
use crate::property::refines::{may_serve, refines_at};
use crate::property::step::broken_by_step_at;
use crate::read_view::ReadView;
use crate::types::Instant;

/// A call of [`Protocol::step`](crate::Protocol::step), with its results.
#[derive(Clone, Copy, Debug)]
pub struct TakenStep<'a> {
    /// The time on the server's clock.
    pub now: Instant,
    /// The server before the step.
    pub before: &'a Node,
    /// The view that readers had before the step.
    pub view: ReadView,
    /// The input.
    pub input: &'a Input,
    /// The server after the step.
    pub after: &'a Node,
    /// The effects.
    pub effects: &'a Effects,
}

impl TakenStep<'_> {
    /// The claims that the step breaks, Refines among them.
    #[must_use]
    pub fn judge(&self, params: &Params) -> StepFinding {
        let TakenStep { now, before, view, input, after, effects } = *self;
        let broken = lost_snapshot::broken(before, input, after, effects);

        // The news of a commit is a step of its own in the proof. The other claims judge what the
        // server does after it.
        let learned = self.learned();
        let before = learned.as_ref().unwrap_or(before);

        let broken = broken.union(broken_by_step_at(params, now, before, input, after));
        let mut finding = StepFinding::of(broken);
        finding.refine(refines_at(params, now, before, input, after, effects));

        let published = effects.publish.unwrap_or(view);
        finding.refine(may_serve(params, after, published));
        let is_in_time = published_in_time(view, view_of(after, published.lease_until), effects);
        finding.claims.require(Claim::PublishedInTime, is_in_time);
        finding
    }

    /// The server after the proof's step `learn`, if the input allows that step and the server takes it.
    fn learned(&self) -> Option<Node> {
        let TakenStep { before, input, after, .. } = *self;
        let (entry, _) = lost_snapshot::known_commit(before, input)?;
        let learns = before.log().term_at(entry.index) == Some(entry.term)
            && (before.commit_index()..=after.commit_index()).contains(&entry.index);
        learns.then(|| Node { commit_index: entry.index, ..before.clone() })
    }
}
