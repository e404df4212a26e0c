//! The catalogue of slices: which bounded clusters are checked, and for which claims.

mod actors;
mod deep;
mod disruption;
mod elections;
mod leases;
mod membership;
mod reads;
mod replication;
mod snapshots;

use quorate_spec::property::entry::Need;
use quorate_spec::property::{Claim, ClaimSet};

use crate::state_space::slice::{Cutting, Declared, Established, NetworkModel, Protections, Slice};

/// The claims that this slice can refute. The slice checks no others: a claim about something that
/// never happens in the slice would hold trivially.
fn refutable(slice: &Slice) -> ClaimSet {
    if let (Some(_), Declared::Violated(claim)) = (slice.clocks, slice.declared) {
        // The slice with a safe lease checks the other claims.
        return ClaimSet::of(&[claim]);
    }
    let deposed = matches!(slice.declared, Declared::Violated(_));
    // While an established leader stays, only NonDisruption has something to check.
    let stays = slice.established.is_some() && !deposed;
    let can_fail = |claim: &Claim| {
        (!stays || *claim == Claim::NonDisruption)
            && claim.entry().needs.iter().all(|need| has(slice, *need))
    };
    ClaimSet::of(&Claim::ALL.into_iter().filter(can_fail).collect::<Vec<_>>())
}

fn has(slice: &Slice, need: Need) -> bool {
    let changes = !slice.changes.is_empty();
    let established = slice.established.is_some();
    match need {
        Need::Peers => slice.servers > 1,
        Need::Entries => slice.appends,
        Need::Crashes => slice.crashes > 0,
        Need::Snapshots => slice.snapshots > 0,
        Need::Reads => slice.reads > 0,
        Need::Leases => slice.lease.is_some(),
        Need::ReadsOrLeases => slice.reads > 0 || slice.lease.is_some(),
        Need::Transfers => slice.transfers > 0,
        Need::Changes => changes,
        Need::NonVoters => slice.learners + slice.joiners > 0 || changes,
        Need::PreVote => slice.election.pre_vote,
        Need::Promise => slice.election.stickiness,
        Need::CheckQuorum => slice.election.check_quorum,
        Need::Calm => !established && slice.clocks.is_none(),
        Need::OpenLinks => !established && slice.cuts.is_empty(),
        Need::SettledLeader => established,
        // `links` searches for them.
        Need::Cycles => false,
    }
}

/// The default values of a slice.
pub(crate) const BASE: Slice = Slice {
    name: "",
    about: "",
    servers: 3,
    learners: 0,
    joiners: 0,
    max_term: 2,
    crashes: 0,
    pending: 2,
    commands: 0,
    reads: 0,
    transfers: 0,
    lease: None,
    changes: &[],
    wiped: None,
    snapshots: 0,
    campaigns: false,
    clocks: None,
    appends: true,
    entries: u64::MAX,
    window: 0,
    heartbeats: false,
    network: NetworkModel::Async,
    actors: false,
    late_votes: true,
    cuts: &[],
    cutting: Cutting::Always,
    established: None,
    led: false,
    election: Protections::PRE_VOTE,
    claims: ClaimSet::NONE,
    declared: Declared::Exhausted,
    pinned: None,
    deep: false,
    symmetric: true,
    instant_writes: true,
    reduced: true,
    forgets: true,
};

/// All slices, in the order in which they run.
#[must_use]
pub fn all() -> Vec<Slice> {
    let mut slices = actors::slices();
    slices.extend(elections::slices());
    slices.extend(disruption::slices());
    slices.extend(disruption::liveness());
    slices.extend(replication::slices());
    slices.extend(membership::slices());
    slices.extend(snapshots::slices());
    slices.extend(reads::slices());
    slices.extend(leases::slices());
    slices.extend(deep::slices(&slices));
    for slice in &mut slices {
        slice.claims = refutable(slice);
    }
    slices
}

/// The slices of a first check. Together they check every claim and reach every witness. `check` fails
/// if they leave something out, and `model/tests/everything.rs` compares both searches on them.
const FIRST: [&str; 50] = [
    "single",
    "election-two",
    "election",
    "election-async",
    "pre-vote",
    "step-down",
    "learner",
    "isolated",
    "isolated-naive",
    "isolated-restart",
    "rejoin-high-term",
    "n-deaf",
    "leader-deaf",
    "deaf-sticky",
    "operator",
    "partition",
    "deaf-leader",
    "replication-stepwise",
    "replication-async",
    "replication-crash",
    "replication-crash-two",
    "replication-overwritten",
    "stalled-disk",
    "figure-8",
    "pipeline",
    "grow",
    "replace",
    "remove-leader",
    "overlap",
    "promote",
    "rivals",
    "change-protected",
    "join-snapshot",
    "join-unreachable",
    "removed",
    "wiped-one-term",
    "snapshots",
    "snapshots-two",
    "snapshots-async",
    "reads",
    "reads-restart",
    "reads-rounds",
    "transfer",
    "transfer-unreachable",
    "transfer-change",
    "lease-smallest",
    "lease-late-votes",
    "lease-transfer-two-terms",
    "lease-check-quorum",
    "lease-drift-e3-d1-global",
];

/// The slices of a first check. The small ones come first.
#[must_use]
pub fn first() -> Vec<Slice> {
    let mut slices = all();
    slices.retain(|slice| FIRST.contains(&slice.name));
    slices.sort_by_key(|slice| slice.pinned);
    // If the largest slice began last, all other threads would wait for it.
    let large = slices.partition_point(|slice| slice.pinned < Some(300_000));
    slices[large..].reverse();
    slices
}

/// The slice with this name.
#[must_use]
pub fn named(name: &str) -> Option<Slice> {
    all().into_iter().find(|slice| slice.name == name)
}

/// The slice with this name, or all slices whose names begin with it: `lease` selects every
/// `lease-…`.
#[must_use]
pub fn family(name: &str) -> Vec<Slice> {
    if let Some(slice) = named(name) {
        return vec![slice];
    }
    let belongs = |slice: &Slice| {
        slice.name.strip_prefix(name).is_some_and(|rest| !name.is_empty() && rest.starts_with('-'))
    };
    all().into_iter().filter(belongs).collect()
}

/// The premise of NonDisruption, with these servers as the only ones whose election timer fires.
#[must_use]
pub const fn flaky(flaky: &'static [u64]) -> Option<Established> {
    Some(Established { flaky, members: None })
}
