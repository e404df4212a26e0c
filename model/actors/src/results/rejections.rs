//! Says in words which steps of a run the monitor has rejected, and which rule each step breaks.
//!
//! Only the monitor judges a step. A *hint* adds facts to its finding that the step's line lacks.

use quorate_spec::property::Claim;
use quorate_spec::property::entry::guard_sentence;
use quorate_spec::{Body, Configuration, Kind, NodeId, RoleName};

use super::change::{Change, change_in, entry_at, memory, progresses, written};
use super::labels::{lasting, members, other_members_on_disk, surplus, voters};
use super::story::Steps;
use super::text::listed;
use crate::monitor::Rejection;
use crate::{Server, servers_of};

/// What a failure of Refines means.
const CONSEQUENCE: &str = "The monitor checks the proof's rules and some stricter ones, so the \
    proof may no longer cover this code. That need not mean harm.";

/// What a step breaks if the monitor gives no verdict on it.
const PANIC: Rule = Rule {
    name: "Refines",
    sentence: "The monitor can judge every step, but it has panicked at this one.",
};

/// A rule of the monitor.
pub(super) struct Rule {
    /// The name of a guard of the proof, or of a claim.
    name: &'static str,
    pub(super) sentence: &'static str,
}

/// A step that the monitor has rejected.
pub(super) struct RejectedStep {
    /// 0 stands for the election with which the scenario begins.
    pub(super) number: usize,
    pub(super) server: NodeId,
    rejection: Rejection,
}

/// The rejected steps of this run, in their order.
pub(super) fn rejected_steps(run: &Steps) -> Vec<RejectedStep> {
    let mut steps = Vec::new();

    let mut at_first = servers_of(&run[0].0);
    steps.extend(at_first.find_map(|server| {
        let rejection = *server.past.rejections.first()?;
        Some(RejectedStep { number: 0, server: server.node.id(), rejection })
    }));

    steps.extend((1..run.len()).filter_map(|number| {
        let change = change_in(run, number)?;
        Some(RejectedStep { number, server: change.id(), rejection: change.rejection()? })
    }));
    steps
}

/// The story of a run that breaks Refines: the step, and every rule that it breaks.
pub(super) fn unrefined(run: &Steps) -> Option<String> {
    let step = rejected_steps(run).into_iter().next()?;

    let mut sentences = vec![blame(run, &step)];
    for Rule { name, sentence } in rules(step.rejection).into_iter().skip(1) {
        sentences.push(format!("The step also breaks `{name}`: {sentence}"));
    }
    sentences.push(CONSEQUENCE.to_owned());
    Some(sentences.join(" "))
}

/// The likely cause of the harm at the end of a run, and the numbers of the other rejected steps.
/// The cause is the step with this number, or else the first rejected step.
pub(super) fn cause(run: &Steps, number: Option<usize>) -> Option<String> {
    let mut steps = rejected_steps(run);
    if steps.is_empty() {
        return None;
    }

    let position = steps.iter().position(|step| Some(step.number) == number);
    let culprit = steps.remove(position.unwrap_or(0));
    let text = blame(run, &culprit);

    let others = steps.iter().filter(|step| step.number > 0);
    let numbers = Vec::from_iter(others.map(|step| step.number.to_string()));
    Some(match numbers.len() {
        0 => text,
        1 => format!("{text} The monitor also rejects step {}.", numbers[0]),
        _ => format!("{text} The monitor also rejects steps {}.", listed(&numbers)),
    })
}

/// Which server breaks which rule in this step.
fn blame(run: &Steps, step: &RejectedStep) -> String {
    let RejectedStep { number, server, rejection } = *step;
    let Rule { name, sentence } = rule(rejection);

    let when = match number {
        0 => "In the election before step 1".to_owned(),
        _ => format!("In step {number}"),
    };
    let text = format!("{when}, {server:?} breaks the rule `{name}`: {sentence}");

    // Only this hint needs no step, and a wrong lease can date from the election before step 1.
    let hint = match rejection.guard {
        Some("lease_end") => long_lease(&run[number].0.actor_states[server.0 as usize], rejection),
        _ => change_in(run, number).and_then(|change| hint(&change, rejection)),
    };
    match hint {
        Some(hint) => format!("{text} Here {server:?} {hint}."),
        None => text,
    }
}

/// The rule that says most about this finding.
pub(super) fn rule(rejection: Rejection) -> Rule {
    rules(rejection).remove(0)
}

/// All broken rules, the most exact one first.
fn rules(rejection: Rejection) -> Vec<Rule> {
    let of_claim = |claim: Claim| Rule { name: claim.name(), sentence: claim.entry().sentence };
    let claims = rejection.claims.iter().filter(|claim| *claim != Claim::Refines);
    let mut rules = Vec::from_iter(claims.map(of_claim));

    let guard =
        rejection.guard.and_then(|name| Some(Rule { name, sentence: guard_sentence(name)? }));
    match guard {
        // Several checks share each of these guards. The claim beside it says which has failed.
        Some(guard) if guard.name.ends_with(" on disk") => rules.push(guard),
        Some(guard) => rules.insert(0, guard),
        None if rules.is_empty() => rules.push(PANIC),
        None => {}
    }
    rules
}

/// The facts behind the monitor's finding, as a phrase whose subject is the server.
fn hint(change: &Change, rejection: Rejection) -> Option<String> {
    match rejection.guard {
        Some("counts_vote") => late_vote(change),
        Some("is_quorum") => {
            late_vote(change).or_else(|| too_few_votes(change)).or_else(|| too_few_copies(change))
        }
        Some("log_is_up_to_date") => older_log(change),
        Some("hard_state_to_write" | "log on disk") => unwritten(change),
        Some("enter_joint") => jump_of_voters(change),
        Some("is_addressed") => Some("acts on a message for its former id".to_owned()),
        Some("conflicts") => altered_members(change),
        _ if rejection.claims.contains(Claim::DurableIndexSound) => overrated_disk(change.new),
        _ => None,
    }
}

fn long_lease(leader: &Server, rejection: Rejection) -> Option<String> {
    let until = lasting(leader.view.lease_until?);
    let answered = progresses(leader).filter_map(|(_, peer)| peer.heard.sent).max()?;
    let length = rejection.lease?;

    Some(format!(
        "has a lease {until}. A lease may last {length}, and the latest answered request left at {answered}"
    ))
}

fn overrated_disk(server: &Server) -> Option<String> {
    let entry = entry_at(server.node.log(), server.node.durable_index())?;
    let end = server.disk.log.last();
    Some(format!(
        "considers its log durable up to {entry:?}, but the log on its disk ends at {end:?}"
    ))
}

fn late_vote(change: &Change) -> Option<String> {
    let voter = change.sender_of(Kind::VoteGrant)?;
    let (_, message) = change.received?;

    let is_late = message.term < change.old.node.current_term();
    is_late.then(|| format!("counts {voter:?}, whose vote was of an earlier term"))
}

fn too_few_votes(change: &Change) -> Option<String> {
    if !change.becomes(RoleName::Leader) {
        return None;
    }

    let electors = change.granters(Kind::VoteGrant);
    let among = change.old.node.log().configuration();
    let is_own_vote_durable = change.new.disk.hard_state == change.new.node.hard_state();

    if !among.is_quorum(|id| electors.has(id)) {
        Some(format!("wins with {electors:?}, no quorum of its {}", voters(among)))
    } else if !is_own_vote_durable {
        Some("counts its own vote, which its disk lacks".to_owned())
    } else {
        None
    }
}

fn too_few_copies(change: &Change) -> Option<String> {
    let entry = change.commit()?;
    let holders = change.holders(entry);
    let among = change.voters_of_commit(entry);
    if among.is_quorum(|id| holders.has(id)) {
        return None;
    }

    Some(format!(
        "commits when only {holders:?} have {entry:?}, no quorum of its {}",
        voters(among)
    ))
}

fn older_log(change: &Change) -> Option<String> {
    let Body::RequestVote { last, .. } = change.body()? else { return None };
    let own = change.old.node.log().last();
    Some(format!("votes for a log that ends at {last:?}, although its own has {own:?}"))
}

/// What the server has in memory, but neither on disk nor in a pending write.
fn unwritten(change: &Change) -> Option<String> {
    if let Some(missing) = surplus(&memory(change.new), &written(change.new)) {
        return Some(format!(
            "has {missing} in memory, but neither on disk nor in a pending write"
        ));
    }

    let stored = other_members_on_disk(change.new)?;
    let used = change.new.node.log().configuration();
    Some(format!("has the {} in memory, but the {} on its disk", members(used), members(&stored)))
}

fn jump_of_voters(change: &Change) -> Option<String> {
    let (since, old) = change.old.node.log().latest_configuration();
    let (_, new) = change.new.node.log().configurations().find(|(at, _)| *at > since)?;

    let to = if new.is_joint() { "to" } else { "straight to" };
    Some(format!("goes from the {} {to} the {}", voters(old), voters(new)))
}

/// A message's line does not show the configurations that it carries.
fn altered_members(change: &Change) -> Option<String> {
    let sent: &Configuration = match change.body()? {
        Body::AppendEntries { entries, .. } => &entries.configurations.last()?.1,
        Body::InstallSnapshot { snapshot } => &snapshot.configuration,
        _ => return None,
    };

    let stored = change.new.node.log().configuration();
    if stored == sent {
        return None;
    }
    Some(format!("has the {}, although it got the {}", members(stored), members(sent)))
}
