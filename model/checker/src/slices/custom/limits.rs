//! Refuses clusters whose settings contradict each other, or exceed what a state can hold.

use quorate_testbed::server::E;

use super::values::Checked;
use super::{ClusterSettings, SettingError};
use crate::server::clocks::{Assumption, Clocks, MOST_OWN_CLOCKS};
use crate::server::members::TargetMembers;
use crate::state_space::slice::Slice;

/// Each combination of clocks is an initial state, and the model lists them all.
const MOST_CLOCKS: u64 = 100_000;

const MOST_CHANGES: usize = 8;

fn require(holds: bool, name: &str, message: impl Into<String>) -> Checked<()> {
    if holds { Ok(()) } else { Err(SettingError::new(name, message)) }
}

pub(super) fn check(slice: &Slice, settings: &ClusterSettings) -> Checked<()> {
    servers_exist(slice)?;
    changes_have_effect(slice)?;

    let most = slice.changes.iter().map(|to| to.voters.len()).fold(slice.voters(), usize::max);
    for name in ["quorum", "election-quorum", "commit-quorum"] {
        let size = settings.number(name, 1..=u64::MAX)?.unwrap_or(0);
        require(
            size <= most as u64,
            name,
            format!("there are only {most} voters: give at most {most}"),
        )?;
    }

    if let Some(premise) = slice.established {
        require(!premise.flaky.contains(&0), "flaky", "n0 is the leader: name other servers")?;
        let timeless =
            "with clocks, time would disturb the leader: leave out this, or the lease and clocks";
        require(slice.clocks.is_none(), "flaky", timeless)?;
        require(!slice.led, "led", "n0 leads anyway if servers are flaky: leave this out")?;
    }
    if let Some(clocks) = slice.clocks {
        clocks_fit(slice, clocks)?;
    }

    require(
        !slice.actors || slice.fits_actors(),
        "actors",
        "actors allow one read, one change and clocks of their own, but no snapshots, transfers, \
         campaigns, heartbeats, cuts, wipes, flaky servers, or crashes with pending writes",
    )
}

fn servers_exist(slice: &Slice) -> Checked<()> {
    let of = |to: &TargetMembers| [to.voters, to.learners].concat();
    let premise = slice.established;
    let named: [(&str, Vec<u64>); 5] = [
        ("change", slice.changes.iter().flat_map(of).collect()),
        ("wipe", slice.wiped.into_iter().collect()),
        ("cut", slice.cuts.iter().flat_map(|(from, to)| [*from, *to]).collect()),
        ("flaky", premise.map_or_else(Vec::new, |it| it.flaky.to_vec())),
        ("changed", premise.and_then(|it| it.members).iter().flat_map(of).collect()),
    ];

    let last = slice.servers as u64 - 1;
    for (name, ids) in named {
        let id = ids.into_iter().max().unwrap_or(0);
        require(id <= last, name, format!("there is no server n{id}: the last one is n{last}"))?;
    }
    Ok(())
}

fn changes_have_effect(slice: &Slice) -> Checked<()> {
    let message = format!("give at most {MOST_CHANGES} changes");
    require(slice.changes.len() <= MOST_CHANGES, "change", message)?;

    let mut present = slice.first_configuration().destination();
    for to in slice.changes {
        let next = to.target();
        require(next != present, "change", format!("{to} are the members already: name others"))?;
        present = next;
    }
    Ok(())
}

fn clocks_fit(slice: &Slice, clocks: Clocks) -> Checked<()> {
    let bound = clocks.assumption.bound();
    let timeout = clocks.election_timeout;
    let (name, choices) = match clocks.assumption {
        Assumption::Drift(_) => ("drift", slice.servers * (slice.servers - 1) / 2),
        Assumption::Skew(_) => ("skew", slice.servers),
    };

    let least = clocks.assumption.width() + 1;
    require(timeout >= least, name, format!("this needs an election-timeout of at least {least}"))?;

    let lateness = clocks.timeout().0 - timeout;
    let most = E - lateness - 1;
    let message = format!("with this {name}, the model holds at most {most} ticks");
    require(timeout <= most, "election-timeout", message)?;

    let initial_states = (bound + 1).saturating_pow(choices as u32);
    let few = slice.servers <= MOST_OWN_CLOCKS && initial_states <= MOST_CLOCKS;
    let message = format!("the model cannot hold so many clocks: use fewer servers or less {name}");
    require(few || !clocks.are_own(), "own-clocks", message)?;

    let lasts = slice.params().lease.map(|lease| lease.duration.0 - clocks.late_lease());
    let fits = lasts == slice.lease && slice.lease <= Some(timeout);
    require(fits, "lease-ticks", format!("give at most the election timeout, which is {timeout}"))
}
