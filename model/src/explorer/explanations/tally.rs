//! Says in words which servers were counted, and how many a quorum needs.

use quorate_spec::small::Set;
use quorate_spec::{Configuration, EntryId, NodeId, Term};
use quorate_testbed::rules::quorums::needed;
use quorate_testbed::server::narrate::counted;

use super::decisions::{LeaderCommit, WonElection};

pub(crate) fn won(election: &WonElection) -> String {
    let WonElection { step, leader, term, votes, configuration, quorum } = election;
    let vote = |(id, of): (&NodeId, &Option<Term>)| match of {
        Some(of) => format!("n{id} (a vote of term {of})"),
        None => format!("n{id}"),
    };
    let votes: Vec<String> = votes.iter().map(vote).collect();
    format!(
        "n{leader} became leader of term {term} in step {step}, counting {}: {}.",
        and(&votes),
        tally(*quorum, configuration, &election.voters())
    )
}

pub(crate) fn committed(commit: &LeaderCommit) -> String {
    let LeaderCommit { step, leader, term, first, last, holders, configuration, quorum } = commit;
    let what = if *first == last.index {
        format!("entry {}", last.index)
    } else {
        format!("entries {first} to {}", last.index)
    };

    format!(
        "n{leader} committed {what} in step {step}, leading term {term}, counting the copies of \
         {}: {}.",
        list(holders),
        tally(*quorum, configuration, holders)
    )
}

/// How many voters of each half were counted, and how many are needed.
fn tally(quorum: Option<usize>, configuration: &Configuration, counted: &Set<NodeId>) -> String {
    let half = |name: &str, voters: &Set<NodeId>| {
        let has = voters.iter().filter(|id| counted.contains(id)).count();
        let all = voters.len();
        let need = needed(quorum, voters.len());
        format!("{has} of {all} {name} ({need} needed)")
    };

    if configuration.is_joint() {
        format!(
            "{}, and {}",
            half("old voters", &configuration.outgoing),
            half("new voters", &configuration.voters)
        )
    } else {
        half("voters", &configuration.voters)
    }
}

/// The size of a quorum in this configuration.
pub(crate) fn needs(configuration: &Configuration) -> String {
    let half = |voters: &Set<NodeId>| format!("{} of {}", voters.len() / 2 + 1, list(voters));
    if configuration.is_joint() {
        format!("{}, and {}", half(&configuration.outgoing), half(&configuration.voters))
    } else {
        half(&configuration.voters)
    }
}

pub(crate) fn shown(entry: EntryId) -> String {
    format!("entry {} of term {}", entry.index, entry.term)
}

/// The text with a capital first letter.
pub(crate) fn capital(text: &str) -> String {
    let mut letters = text.chars();
    let first = letters.next().map(|letter| letter.to_uppercase().to_string());
    first.unwrap_or_default() + letters.as_str()
}

pub(crate) fn ticks(n: u64) -> String {
    counted(n, "tick")
}

pub(crate) fn list(ids: &Set<NodeId>) -> String {
    and(&ids.iter().map(|id| format!("n{id}")).collect::<Vec<_>>())
}

fn and(words: &[String]) -> String {
    match words {
        [] => "nobody".to_owned(),
        [one] => one.clone(),
        [before @ .., last] => format!("{} and {last}", before.join(", ")),
    }
}
