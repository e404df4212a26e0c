//! Lays out a lease, the promises behind it and the next leader's office along the steps of a run.

use quorate_spec::{NodeId, Rules};
use serde::Serialize;

use super::explanation::Evidence;
use super::leases::LateLease;
use crate::explorer::views::story::{CRASH, LAPSE};

/// Bars over the states of a run. State 0 is the start, and state `n` follows step `n`.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub struct Timeline {
    /// The lease, each promise, and the later leader.
    bars: Vec<Bar>,
    /// For each state, whether the lease is valid although a later leader was elected.
    overlap: Vec<bool>,
    /// For each state, how many ticks the clock of the lease has counted.
    ticks: Vec<u64>,
    /// The condition for a safe lease, if its failure is the cause.
    inequality: Option<String>,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
struct Bar {
    /// `lease`, `promise` or `office`.
    kind: &'static str,
    label: String,
    /// For each state, whether the bar covers it.
    covers: Vec<bool>,
    /// A word for what happens in some steps.
    notes: Vec<(usize, &'static str)>,
}

impl<R: Rules> Evidence<'_, R> {
    pub(crate) fn timeline(&self, lease: &LateLease<'_>, inequality: Option<String>) -> Timeline {
        let LateLease { holder, election, .. } = *lease;
        let states = || 0..=self.step;
        let is_held = |step: usize| self.leases[step].iter().any(|it| it.holder == holder);
        let leads =
            |step: usize| step >= election.step && self.node(step, election.leader).is_leader();

        let bar = |kind, label, covers| Bar { kind, label, covers, notes: Vec::new() };
        let others = self.after.servers.iter().map(|it| it.node.id()).filter(|id| *id != holder);
        let mut bars =
            vec![bar("lease", format!("n{holder}'s lease"), states().map(is_held).collect())];
        bars.extend(others.map(|id| self.promise_bar(lease, id)));
        let office = format!("n{} leads term {}", election.leader, election.term);
        bars.push(bar("office", office, states().map(leads).collect()));

        Timeline {
            bars,
            overlap: states().map(|step| is_held(step) && step >= election.step).collect(),
            ticks: states().map(|step| self.ticks_in(holder, 1..=step)).collect(),
            inequality,
        }
    }

    /// The server's promises, without those that it makes in later terms than that of the lease.
    fn promise_bar(&self, lease: &LateLease<'_>, id: NodeId) -> Bar {
        let mut covers: Vec<bool> = Vec::new();
        for step in 0..=self.step {
            let counts =
                self.node(step, id).current_term() <= lease.term || covers.last() == Some(&true);
            covers.push(counts && self.has_promise(step, id));
        }

        let vote = self.vote_step(id, lease.election);
        let mut notes = Vec::new();
        for step in 1..=self.step {
            let ends = covers[step - 1] && !covers[step];
            if vote == Some(step) {
                notes.push((step, "votes"));
            } else if self.has_label(step, id, CRASH) {
                notes.push((step, "restarts"));
            } else if ends && self.has_label(step, id, LAPSE) {
                notes.push((step, "ends early"));
            } else if ends {
                notes.push((step, "ends"));
            }
        }

        Bar { kind: "promise", label: format!("n{id}'s promise"), covers, notes }
    }
}
