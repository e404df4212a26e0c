//! The bounds of a scenario, in plain words and as flags.

use std::fmt::{Display, Formatter, Result};

use quorate_spec::{Duration, Params, Term};

use super::text::{count, listed, wrapped};
use crate::scenarios::START;
use crate::{Group, Scenario};

/// All bounds, as one paragraph.
impl Display for Scenario {
    fn fmt(&self, f: &mut Formatter) -> Result {
        let mut sentences = vec![first_sentence(self), terms_and_messages(self), crashes(self)];
        if self.loses_disks {
            sentences.push("A crash destroys the disk, and the server gets a new id.".to_owned());
        }
        if let Some(most @ 1..) = self.commands {
            sentences.push(format!("At most {}.", count(most.into(), "command")));
        }
        if !self.is_sampled() {
            sentences.extend(further_steps(self));
        }
        sentences.extend(repairs(self).into_iter().map(str::to_owned));
        sentences.push(clocks(self));
        sentences.extend(settings(self));
        sentences.extend(limits_of_behaviour(self));

        f.write_str(&wrapped(&sentences.join(" "), "  "))
    }
}

/// The state before the first step of a run.
pub(super) fn start_of(scenario: &Scenario) -> String {
    let members = members(scenario.voters, scenario.learners);
    if scenario.led {
        format!("n0 leads {members} in t1, and all members have committed the entry 1@t1")
    } else {
        format!("nobody leads {members}, and all logs are empty")
    }
}

/// The flags that give the scenario of this name these bounds.
pub fn changed_bounds(scenario: &Scenario) -> Vec<String> {
    let usual = Scenario::named(scenario.name).unwrap_or(*scenario);

    let mut flags = Vec::new();
    if scenario.max_term != usual.max_term {
        flags.push(format!("--terms {}", scenario.max_term.0));
    }
    if scenario.in_flight != usual.in_flight {
        flags.push(format!("--in-flight {}", scenario.in_flight));
    }
    if scenario.crashes != usual.crashes {
        flags.push(format!("--crashes {}", number_or_any(scenario.crashes)));
    }
    if scenario.steps != usual.steps {
        flags.push(format!("--steps {}", scenario.steps));
    }
    flags
}

fn number_or_any(bound: Option<u8>) -> String {
    bound.map_or("any".to_owned(), |most| most.to_string())
}

/// The bounds that leave out kinds of steps, and do not only count them.
pub fn limits_of_behaviour(scenario: &Scenario) -> Vec<String> {
    let mut limits = Vec::new();
    if let Some(rivals) = scenario.may_campaign {
        limits.push(format!("Only {rivals:?} may campaign after a timeout."));
    }
    limits.extend(campaigns(scenario));
    match scenario.last_sending_term {
        None => {}
        Some(Term(0)) => limits.push("No leader sends entries.".to_owned()),
        Some(last) => limits.push(format!("No leader after term {last} sends entries.")),
    }
    match scenario.batch {
        None => {}
        Some(1) => limits.push("A request has at most 1 entry.".to_owned()),
        Some(most) => limits.push(format!("A request has at most {most} entries.")),
    }
    if !scenario.is_lossy && !scenario.is_any_network {
        limits.push("A server may stay silent, but no message is lost.".to_owned());
    }
    limits
}

fn first_sentence(scenario: &Scenario) -> String {
    let Scenario { name, servers, voters, learners, new_voters, new_learners, .. } = *scenario;
    let leader = if scenario.led { "n0" } else { "Nobody" };
    let start = format!("{name}: {leader} leads {}", members(voters, learners));

    if scenario.is_sampled() {
        format!("{start}, which may change to any of {servers:?}.")
    } else if scenario.allows_any_voters() {
        let requests = count(scenario.requests_for_any_voters.into(), "request");
        format!(
            "{start}. An operator may ask for any voters among {servers:?}, until leaders have \
             accepted {requests}. The other servers are all removed, or all become learners."
        )
    } else if let Some(new_voters) = new_voters {
        format!("{start}, which may change to {}.", members(new_voters, new_learners))
    } else {
        format!("{start}.")
    }
}

fn members(voters: Group, learners: Group) -> String {
    if learners == Group::default() {
        format!("the voters {voters:?}")
    } else {
        format!("the voters {voters:?} and the learners {learners:?}")
    }
}

fn terms_and_messages(scenario: &Scenario) -> String {
    let terms = count(scenario.max_term.0, "term");
    let messages = count(scenario.in_flight as u64, "message");
    let room = if scenario.has_room_for_notices {
        ", plus 1 AppendEntries to each server that the sender no longer counts as a member"
    } else {
        ""
    };

    if scenario.is_any_network {
        return format!(
            "At most {terms}. The network may delay, reorder, repeat and lose any number of messages."
        );
    }

    if scenario.is_per_link {
        let repeats =
            if scenario.duplicates { " A message may arrive again and again." } else { "" };
        return format!(
            "At most {terms}, and {messages} on each link, or all that one step sends. A step that \
             sends on a full link is left out.{repeats}"
        );
    }

    let text = format!(
        "At most {terms}, and {messages} in flight{room}. A step that sends more is left out."
    );
    if !scenario.duplicates {
        return text;
    }

    format!(
        "{text} A message may arrive again and again. It stays in flight until it is lost, so its \
         answer counts as a second message."
    )
}

fn crashes(scenario: &Scenario) -> String {
    match scenario.crashes {
        None if scenario.loses_disks => "Each server may crash once.".to_owned(),
        None => "Any number of crashes.".to_owned(),
        Some(0) => "No crash.".to_owned(),
        Some(1) => "At most 1 crash.".to_owned(),
        Some(most) => format!("At most {most} crashes."),
    }
}

/// The kinds of steps that only some searches have.
fn further_steps(search: &Scenario) -> Vec<String> {
    let mut sentences = Vec::new();
    if let Some(most @ 1..) = search.reads {
        let reads = count(most.into(), "read");
        let rounds = count(most.into(), "round");
        sentences.push(format!(
            "At most {reads} by Read-Index, and {rounds} of confirmation in a term."
        ));
    }

    if search.has_slow_disks {
        let messages = count(search.in_flight as u64, "message");
        sentences.push(format!("Disks are slow, and at most {messages} may wait for a write."));
    }
    if search.has_snapshots {
        let who = if search.loses_snapshots { "Only a leader" } else { "Any server" };
        sentences.push(format!("{who} may take snapshots."));
    }
    if search.has_transfers {
        sentences.push("A leader may hand over to any server that may campaign.".to_owned());
    }
    if search.loses_leaders {
        sentences.push("Any follower may believe at any time that its leader is gone.".to_owned());
    }
    sentences
}

/// What `repairs.rs` does in this scenario.
fn repairs(scenario: &Scenario) -> Vec<&'static str> {
    let Scenario { has_stores, loses_snapshots, shares_snapshots, .. } = *scenario;
    let mut sentences = Vec::new();

    if has_stores {
        sentences.push("A durable store applies each entry as soon as it may.");
        sentences.push("After a restart, the store reports its last entry as committed.");
    }
    if loses_snapshots {
        sentences.push("A crash destroys the server's snapshot, if it has one.");
    }
    if shares_snapshots {
        sentences.push(
            "Any server that has its state may send any peer a snapshot up to its commit index.",
        );
    }

    if loses_snapshots {
        sentences.push(if shares_snapshots {
            "A server may report its loss to any peer."
        } else {
            "No server reports its loss, and none sends a copy of a snapshot."
        });
        sentences.push("A snapshot that fits replaces the lost one at once.");
    }
    sentences
}

fn campaigns(scenario: &Scenario) -> Vec<String> {
    let mut limits = Vec::new();
    if let Some(most) = scenario.max_candidates {
        limits.push(format!("At most {} at a time.", count(most as u64, "campaign")));
    }
    if let Some(most) = scenario.max_pre_candidates {
        limits.push(format!("At most {} at a time.", count(most as u64, "pre-vote")));
    }
    limits
}

pub fn clocks(scenario: &Scenario) -> String {
    if scenario.ticks == 0 {
        return "No clocks and no leases: every timeout has passed by the next step.".to_owned();
    }

    format!(
        "Clocks go from {START} to {} in steps of {tick}, at most {tick} apart. Election timeout {}.",
        scenario.end(),
        timeout_and_lease(&scenario.params),
        tick = scenario.tick
    )
}

fn timeout_and_lease(params: &Params) -> String {
    let lease = params.lease.map_or("no lease".to_owned(), |it| format!("lease {}", it.duration));
    format!("{}, {lease}", params.election_timeout)
}

/// The unusual settings, and the servers whose settings differ.
fn settings(scenario: &Scenario) -> Vec<String> {
    let mut sentences = Vec::new();
    sentences.extend(unusual(&scenario.params).map(|words| format!("The settings have {words}.")));

    if let Some((servers, params)) = scenario.other_params {
        let timeout = timeout_and_lease(&params);
        let rest = unusual(&params).map(|words| format!(", with {words}")).unwrap_or_default();
        sentences
            .push(format!("The settings of {servers:?} differ: election timeout {timeout}{rest}."));
    }
    sentences
}

/// How the settings differ from the defaults with a heartbeat interval of 1, apart from the lease.
fn unusual(params: &Params) -> Option<String> {
    let usual = Params::new(params.election_timeout, Duration(1));
    let words = |it: &Params| {
        [
            format!("heartbeat_interval {}", it.heartbeat_interval),
            format!("election_jitter {}", it.election_jitter),
            format!("pre_vote {}", it.pre_vote),
            format!("stickiness {}", it.stickiness),
            format!("check_quorum {}", it.check_quorum),
            format!("max_in_flight {}", it.max_in_flight),
            format!("max_uncommitted {}", it.max_uncommitted),
            format!("catch_up_lag {}", it.catch_up_lag),
        ]
    };

    let differing =
        Vec::from_iter(words(params).into_iter().filter(|it| !words(&usual).contains(it)));
    if differing.is_empty() { None } else { Some(listed(&differing)) }
}
