//! Explains a violation by the guards that were asked in its step, or by a vote for two candidates.

use quorate_spec::property::release::{SentVote, vote_in};
use quorate_spec::{Envelope, NodeId, Rules};
use quorate_testbed::rules::guards::Guard;

use super::explanation::{Draft, Evidence};
use crate::explorer::views::story::StepEvent;

/// How the sentence begins that lists the guards of the last step.
pub(crate) const GUARDS_CHECKED: &str = "Guards that were checked in this step:";

/// The guards that were asked in a step.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct AskedGuards {
    /// The guards, in the order of `rules.rs`.
    pub guards: Vec<Guard>,
    /// The mutant's broken guard, if it was asked, and whether the sound guard would refuse.
    pub broken: Option<(Guard, bool)>,
}

impl<R: Rules> Evidence<'_, R> {
    /// Explains a violation by a server that voted for two candidates in one term.
    pub(crate) fn two_votes(&self, draft: &mut Draft) -> Option<()> {
        let here = self.events.last()?;
        let (voter, before, now) = here.iter().filter_map(sent).find_map(|envelope| {
            let vote = vote_in(&envelope)?;
            let before = self.before.server(envelope.from).last_vote?;
            let twice = before.0 >= vote.0 && before != vote;
            twice.then_some((envelope.from, before, vote))
        })?;
        let is_first = |it: Envelope| it.from == voter && vote_in(&it) == Some(before);
        let first = self.events.iter().position(|step| step.iter().filter_map(sent).any(is_first));

        let step = self.step;
        let term = now.0;
        draft.say(format!(
            "n{voter} {}{}, and in step {step} it {}. A server may vote for only one candidate \
             per term.",
            gave(voter, before),
            first.map_or(String::new(), |at| format!(" (step {})", at + 1)),
            gave(voter, now)
        ));

        draft.mark([voter], &format!("voted twice in term {term}"));
        for (of, candidate) in [before, now].into_iter().filter(|(_, it)| *it != voter) {
            draft.mark([candidate], &format!("has a vote of n{voter} in term {of}"));
        }
        self.guards_asked(draft);
        Some(())
    }

    /// Adds the guards that could have prevented the step.
    pub(crate) fn guards_asked(&self, draft: &mut Draft) {
        let Some(AskedGuards { guards, broken }) = self.asked else { return };
        if let Some((guard, refuses)) = broken {
            let name = guard.name();
            draft.say(if *refuses {
                format!("The guard `{name}` (spec/src/rules.rs) should have refused this step.")
            } else {
                format!("The broken guard is `{name}` (spec/src/rules.rs).")
            });
        }

        if !guards.is_empty() {
            let names: Vec<String> = guards.iter().map(|it| format!("`{}`", it.name())).collect();
            draft.say(format!("{GUARDS_CHECKED} {}.", names.join(", ")));
        }
    }
}

/// The message that is sent in an event, if there is one.
pub(crate) fn sent(event: &StepEvent) -> Option<Envelope> {
    match event {
        StepEvent::Passes(envelope) | StepEvent::Leaves(envelope) | StepEvent::IsLost(envelope) => {
            Some((**envelope).clone())
        }
        StepEvent::At(..) | StepEvent::Everywhere(_) | StepEvent::Arrives(_) => None,
    }
}

/// A vote in words. A candidate votes for itself by asking others for votes.
fn gave(voter: NodeId, (term, candidate): SentVote) -> String {
    if voter == candidate {
        format!("asked for votes for itself in term {term}")
    } else {
        format!("sent n{candidate} its vote of term {term}")
    }
}
