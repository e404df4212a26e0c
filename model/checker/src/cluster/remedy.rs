//! Finds the flags that make a missing event happen. A probe confirms them.

use quorate_testbed::rules::coverage::Coverage;
use quorate_testbed::rules::guards::Guards;
use quorate_testbed::server::narrate::joined;

use super::outcome::Ending;
use super::probe::{Change, changed, flag, probe};
use crate::slices::custom::ClusterSettings;
use crate::state_space::slice::{Cutting, NetworkModel, Slice};

/// The settings to try if nothing is known about the event.
pub(super) const ANY: &[&str] = &[
    "terms",
    "commands",
    "crashes",
    "late-messages",
    "cutting",
    "voters",
    "change",
    "reads",
    "snapshots",
    "transfers",
    "lease",
];

/// So many pairs of flags are tried after the single ones.
const PAIRS: usize = 4;

/// Finally, up to so many flags are tried together.
const MOST_TOGETHER: usize = 4;

/// A check that has ended without a violation.
pub(super) struct FinishedCheck<'a> {
    pub(super) settings: &'a ClusterSettings,
    pub(super) slice: &'a Slice,
    pub(super) guards: &'a Guards,
    pub(super) ending: Ending,
}

impl FinishedCheck<'_> {
    /// The flags with which `happens` becomes true, and a sentence about them.
    pub(super) fn remedy(
        &self,
        names: &[&'static str],
        happens: &dyn Fn(&Slice, &Coverage) -> bool,
    ) -> Option<(String, String)> {
        let helps = |slice: Slice| {
            happens(&slice, &probe(slice, self.guards, &|seen| happens(&slice, seen)))
        };

        let longer = match self.ending {
            Ending::Bounded => Some("--max-steps"),
            Ending::Simulated => Some("--runs"),
            // The check has failed anyway, and its user may be waiting.
            Ending::Limit(_) | Ending::Violated => return None,
            Ending::Exhausted => None,
        };
        if let Some(limit) = longer
            && helps(*self.slice)
        {
            let steps = if self.ending == Ending::Simulated { " or --max-steps" } else { "" };
            return Some((
                limit.to_owned(),
                format!("It happens in other runs: raise {limit}{steps}."),
            ));
        }

        let all: Vec<Change> = names.iter().filter_map(|name| wider(self.slice, name)).collect();
        let mut choices = combinations(&all).into_iter();
        let found = choices.find(|changes| changed(self.settings, changes).is_some_and(helps))?;
        let flags = joined(found.iter().map(flag), " ");
        let sentence = format!("{flags} makes it happen.");
        Some((flags, sentence))
    }
}

/// The sets of changes to try, in order: each one alone, the first pairs, and the first few together.
fn combinations(changes: &[Change]) -> Vec<Vec<Change>> {
    let mut sets: Vec<_> = changes.iter().map(|change| vec![change.clone()]).collect();

    let pairs = (1..changes.len()).flat_map(|b| (0..b).map(move |a| (a, b)));
    for (a, b) in pairs.take(PAIRS) {
        sets.push(vec![changes[a].clone(), changes[b].clone()]);
    }

    if changes.len() > 2 {
        sets.push(changes.iter().take(MOST_TOGETHER).cloned().collect());
    }
    sets
}

/// The next value of this setting that allows more to happen, if it has one.
fn wider(slice: &Slice, name: &'static str) -> Option<Change> {
    let value = match name {
        "terms" => (slice.max_term + 1).to_string(),
        "commands" => (slice.commands + 1).to_string(),
        // Only a crash ends the term of a lone voter.
        "crashes" if slice.voters() == 1 => {
            (u64::from(slice.crashes) + 1).max(slice.max_term - 1).to_string()
        }
        "crashes" => (slice.crashes + 1).to_string(),
        "reads" if slice.reads == 0 => "1".to_owned(),
        "snapshots" if slice.snapshots == 0 => "1".to_owned(),
        "transfers" if slice.transfers == 0 => "1".to_owned(),
        "voters" if slice.voters() < 3 => "3".to_owned(),
        "late-messages" if slice.network == (NetworkModel::Pull { parked: 0 }) => "1".to_owned(),
        "cutting" if !slice.cuts.is_empty() && slice.cutting == Cutting::Always => {
            "heals".to_owned()
        }
        // Two more voters have a majority that the old ones need not meet.
        "change" if slice.changes.is_empty() => {
            joined(0..slice.servers.max(slice.voters() + 2), ",")
        }
        "lease" if slice.lease.is_none() => "true".to_owned(),
        "appends" if !slice.appends => "true".to_owned(),
        "check-quorum" if !slice.election.check_quorum => "true".to_owned(),
        "instant-writes" if slice.instant_writes => "false".to_owned(),
        _ => return None,
    };
    Some((name, value))
}
