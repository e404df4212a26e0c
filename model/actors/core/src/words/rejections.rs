//! Says which steps of a run the monitor has rejected, and which rule each step breaks.
//!
//! The words leave out the names of the proof's guards: innocent functions of `spec` share them.

use std::collections::BTreeSet;

use quorate_spec::NodeId;
use quorate_spec::property::Claim;
use quorate_spec::property::entry::guard_sentence;

use super::change::changes_in;
use super::labels::when;
use super::story::Steps;
use super::text::listed;
use crate::monitor::Rejection;

/// What a step breaks if the monitor gives no verdict on it.
const PANIC: &str = "The monitor must be able to judge every step, but it has panicked.";

/// A step that the monitor has rejected.
struct RejectedStep {
    /// 0 stands for the election with which the scenario begins.
    number: usize,
    server: NodeId,
    rejection: Rejection,
}

/// The first rule that this run breaks, and all rejected steps. It singles out no step as the cause,
/// because a bug also strikes where it does no harm.
pub fn broken_rules(run: &Steps) -> Option<String> {
    let steps = rejected_steps(run);
    let first = rule(steps.first()?.rejection);
    let (alike, others): (Vec<_>, Vec<_>) =
        steps.iter().partition(|step| rule(step.rejection) == first);

    let mut text = format!("{}: {first}", breakers(&alike, "this rule"));
    if !others.is_empty() {
        text += &format!(" Apart from that, {}.", breakers(&others, "a rule"));
    }
    Some(text)
}

fn rejected_steps(run: &Steps) -> Vec<RejectedStep> {
    let steps = (0..run.len()).filter_map(|number| {
        changes_in(run, number).into_iter().find_map(|change| {
            Some(RejectedStep { number, server: change.id(), rejection: change.rejection()? })
        })
    });
    steps.collect()
}

/// Such as "n0 breaks a rule in step 4 and in step 9, and n1 in step 7".
fn breakers(steps: &[&RejectedStep], rule: &str) -> String {
    let mut clauses = Vec::new();
    for server in BTreeSet::from_iter(steps.iter().map(|step| step.server)) {
        let own = steps.iter().filter(|step| step.server == server);
        let times = listed(&Vec::from_iter(own.map(|step| when(step.number))));

        let verb = if clauses.is_empty() { format!(" breaks {rule}") } else { String::new() };
        clauses.push(format!("{server:?}{verb} {times}"));
    }
    clauses.join(", and ")
}

/// The rule that says most about this finding.
pub(super) fn rule(rejection: Rejection) -> String {
    let claim = rejection.claims.iter().find(|claim| *claim != Claim::Refines);

    // Several checks share each guard about the disk. The claim beside it says which has failed.
    let guard = rejection.guard.filter(|name| claim.is_none() || !name.ends_with(" on disk"));

    match guard.and_then(guard_sentence) {
        Some(sentence) => sentence.into(),
        None => claim.map_or(PANIC.into(), demands),
    }
}

/// All that the monitor demands under this claim. Some checks go beyond their claim's sentence, and a
/// step that fails there would seem to keep the rule.
fn demands(claim: Claim) -> String {
    let further = match claim {
        Claim::CheckQuorumSoundness => {
            "It counts exactly its electors and its term's replies as heard."
        }
        Claim::ConfigFollowsLog => {
            "Its log keeps each configuration exactly as the entry, the snapshot or the disk had it. \
             A leader sends to every member."
        }
        Claim::ConfirmationSound => "The reply counts for no later round or time than it carries.",
        Claim::OneConfigInFlight => {
            "The old half of a joint configuration is exactly the previous voters. Exactly its new \
             half and its learners follow it."
        }
        Claim::RestartRecovers => "Its commit index is the end of its snapshot.",
        Claim::SnapshotMonotonic => "The report of an older snapshot changes nothing.",
        _ => return claim.entry().sentence.into(),
    };
    format!("{} {further}", claim.entry().sentence)
}
