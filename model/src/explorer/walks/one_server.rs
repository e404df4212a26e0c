//! Shows a run of a one-server check. The other servers do not exist there, so the page has only n0.

use quorate_checker::one_server::{CLAIMS, OneServerCheck, OneServerRun};
use quorate_checker::server::clocks::Leeway;
use quorate_checker::server::intern::Interned;
use quorate_checker::state_space::state::{Budget, Net, SampledFutures, State};
use quorate_spec::property::history::History;
use quorate_spec::property::{Claim, ClaimSet};
use quorate_testbed::rules::mutants::Mutation;
use quorate_testbed::rules::released::Release;
use quorate_testbed::server::narrate::joined;

use super::slice::verdicts;
use super::walk::{ClaimView, MutantView, PageHeader, Walk, step_of_recording};
use crate::explorer::meaning;
use crate::explorer::serving::link;
use crate::explorer::views::story::{self, StepStory};

/// A run of the one server. A state is the number of steps that lead to it.
pub struct OneServerWalk {
    header: PageHeader,
    run: OneServerRun,
}

impl OneServerWalk {
    /// The walk through this run. `claim` is the only claim that the run was judged by, if there is one.
    #[must_use]
    pub fn of(
        check: &OneServerCheck,
        mutation: Option<Mutation>,
        claim: Option<Claim>,
        run: OneServerRun,
    ) -> OneServerWalk {
        let mutant = mutation.map_or("-", Mutation::name);
        let only = claim.map_or("-", Claim::name);
        let broken = run.findings.first().map(|finding| finding.claim);
        let header = PageHeader {
            kind: "trace",
            slice: check.name.to_owned(),
            about: format!("one server, whose peers are not modelled. {}", run.steps[0].0),
            bounds: run.bounds.clone(),
            mutant: mutation.zip(broken).map(|(mutation, claim)| MutantView::of(mutation, claim)),
            source: Some(format!("{} {mutant} {only} {}", check.name, joined(&run.route, ","))),
            ..PageHeader::default()
        };

        let mut walk = OneServerWalk { header, run };
        walk.header.trace = link::hash(&walk, &walk.header, &walk.actions());
        walk
    }

    /// The same walk, if its run was made under the rules of this release.
    #[must_use]
    pub fn with_note_of(self, release: Option<Release>) -> OneServerWalk {
        OneServerWalk { header: self.header.with_note_of(release), ..self }
    }

    /// The steps to the end of the run.
    #[must_use]
    pub fn actions(&self) -> Vec<usize> {
        (1..self.run.steps.len()).collect()
    }

    /// The run in sentences, and what its last step breaks.
    #[must_use]
    pub fn narration(&self) -> String {
        let mut lines = vec![format!("      {}", self.run.steps[0].0)];
        lines.extend(self.actions().iter().map(|at| format!("{at:>4}. {}", self.run.steps[*at].0)));

        let last = self.run.steps.len() - 1;
        lines.push(String::new());
        for claim in self.broken(last).iter() {
            let why = self.reasons(&last, claim).unwrap_or_default();
            lines.push(format!(
                "Step {last} breaks {}. {}",
                self.run.failure(claim),
                why.join(" ")
            ));
        }
        if self.run.findings.is_empty() {
            lines.push("No claim fails in this run.".to_owned());
        }
        lines.join("\n")
    }

    fn broken(&self, at: usize) -> ClaimSet {
        let findings = self.run.findings.iter().filter(|_| at + 1 == self.run.steps.len());
        ClaimSet::of(&findings.map(|finding| finding.claim).collect::<Vec<_>>())
    }
}

impl Walk for OneServerWalk {
    type State = usize;
    type Action = usize;

    fn header(&self) -> PageHeader {
        self.header.clone()
    }

    fn initial(&self) -> usize {
        0
    }

    fn steps(&self, at: &usize) -> Vec<(usize, usize)> {
        step_of_recording(*at, self.run.steps.len() - 1)
    }

    fn cluster(&self, at: &usize) -> State {
        State {
            servers: [Interned::new(self.run.steps[*at].1.clone())].into_iter().collect(),
            net: Net::new(),
            history: Interned::new(History::default()),
            budget: Budget::default(),
            clocks: Leeway::default(),
            broken: self.broken(*at),
            sampled: SampledFutures::All,
        }
    }

    fn verdicts(&self, at: &usize) -> Vec<ClaimView> {
        verdicts(CLAIMS, self.broken(*at))
    }

    fn reasons(&self, _: &usize, claim: Claim) -> Option<Vec<String>> {
        let mut sentences = Vec::new();
        for finding in self.run.findings.iter().filter(|finding| finding.claim == claim) {
            let why = Some(finding.why.as_str()).filter(|why| !why.is_empty());
            sentences.push(why.unwrap_or(claim.entry().sentence).to_owned());
            sentences.extend(finding.guard.and_then(meaning).map(str::to_owned));
        }
        Some(sentences)
    }

    fn tell(&self, before: &usize, _: &usize, after: &usize) -> StepStory {
        story::by_difference(&self.run.steps[*after].0, &self.cluster(before), &self.cluster(after))
    }
}
