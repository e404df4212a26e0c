//! The events that a result reports: what happened in some run of the check, and what never did.

use quorate_testbed::rules::coverage::Coverage;
use quorate_testbed::rules::witness::Witness::{self, *};

use crate::state_space::slice::{Cutting, NetworkModel, Slice};

/// What shows an event in the coverage.
#[derive(Clone, Copy)]
enum Sign {
    Witness(Witness),
    Action(&'static str),
}

/// Whether a user has asked for an event.
#[derive(Clone, Copy)]
pub(super) enum Asked {
    /// The event only tells the reader how far the check has reached.
    No,
    /// Yes, if the cluster allows the event.
    Yes,
    /// Yes, if the user has also given one of these settings. Otherwise a result leaves the event out.
    By(&'static [&'static str]),
}

/// Something that can happen in a cluster.
pub(super) struct RunEvent {
    /// The event as a noun.
    pub(super) name: &'static str,
    /// Whether the cluster's settings have a place for the event.
    pub(super) concerns: fn(&Slice) -> bool,
    sign: Sign,
    pub(super) asked: Asked,
    /// The warning if the event is missing.
    pub(super) never: &'static str,
    /// The settings whose change may bring the event about, the most likely one first.
    pub(super) remedies: &'static [&'static str],
}

impl RunEvent {
    pub(super) fn is_in(&self, coverage: &Coverage) -> bool {
        match self.sign {
            Sign::Witness(witness) => coverage.has_witness(witness),
            Sign::Action(name) => coverage.actions().contains(&name),
        }
    }

    /// An event that this witness shows. If it is missing, there is no warning.
    const fn new(name: &'static str, witness: Witness, concerns: fn(&Slice) -> bool) -> RunEvent {
        let sign = Sign::Witness(witness);
        RunEvent { name, concerns, sign, asked: Asked::No, never: "", remedies: &[] }
    }

    /// An event that an action of this kind shows.
    const fn action(name: &'static str, kind: &'static str, of: fn(&Slice) -> bool) -> RunEvent {
        let sign = Sign::Action(kind);
        RunEvent { name, concerns: of, sign, asked: Asked::No, never: "", remedies: &[] }
    }

    /// The same event, with a warning if it is missing.
    const fn asked(self, never: &'static str, remedies: &'static [&'static str]) -> RunEvent {
        RunEvent { asked: Asked::Yes, never, remedies, ..self }
    }

    /// The same event, which counts only if the user has given one of these settings.
    const fn by(self, settings: &'static [&'static str]) -> RunEvent {
        RunEvent { asked: Asked::By(settings), ..self }
    }
}

/// The event for people. Programs read its name in the JSON, but some names sound like a violation.
pub(super) fn in_words(name: &'static str) -> &'static str {
    match name {
        "rival leaders" => "leaders of different terms",
        "a lease beside a rival" => "a new leader after the old one's lease has ended",
        "a read beside a rival" => "a read that waits at a deposed leader",
        "a write lost in a crash" => "a crash before a write reached the disk",
        "logs that diverge" => "an entry that a later leader must replace",
        name => name,
    }
}

/// Whether the slice lets the cluster elect. With flaky servers, the leader has to stay.
fn elects(slice: &Slice) -> bool {
    slice.established.is_none()
}

/// Whether a term is left for an election.
pub(super) fn has_open_term(slice: &Slice) -> bool {
    elects(slice) && slice.max_term > u64::from(slice.led)
}

fn has_late(slice: &Slice) -> bool {
    slice.network != NetworkModel::Pull { parked: 0 }
}

// The usual remedies for a missing election, and for a missing entry.
const ELECT: &[&str] = &["terms", "cutting", "crashes", "voters"];
const WRITE: &[&str] = &["cutting", "appends", "commands", "terms"];

/// The event whose warning depends on whether a term is left.
pub(super) const ELECTION: RunEvent =
    RunEvent::new("an election", Elected, elects).asked("no election happened", ELECT);

/// The event that puts the length of a lease at stake.
pub(super) const LEASE_BESIDE_RIVAL: RunEvent =
    RunEvent::new("a lease beside a rival", ExpiredLeaseBesideLaterLeader, |it| it.lease.is_some())
        .asked("no lease met a rival leader", &["terms", "cutting", "voters"]);

/// The event in which quorums that share no server do harm.
pub(super) const RIVAL_LEADERS: RunEvent =
    RunEvent { remedies: ELECT, ..RunEvent::new("rival leaders", TwoLeaders, elects) };

/// All events, in the order of the report.
pub(super) const EVENTS: &[RunEvent] = &[
    ELECTION,
    RunEvent::new("a leader of the last term", LastTermLed, |it| {
        elects(it) && it.max_term > 1 + u64::from(it.led)
    })
    .asked("nobody led the last term", &["crashes", "cutting", "check-quorum"])
    .by(&["terms"]),
    RunEvent::new("a campaign against the leader", Campaigns, |it| !elects(it))
        .asked("no flaky server campaigned", &["terms"]),
    RunEvent::new("rival candidates", RivalCandidates, elects),
    RIVAL_LEADERS,
    RunEvent::new("a commit", Commits, elects),
    RunEvent::new("logs that diverge", LogsDiverge, elects),
    RunEvent::new("a committed command", CommandCommitted, |it| it.commands > 0)
        .asked("no command was committed", WRITE),
    RunEvent::new("a learner's new entry", LearnerAppends, |it| it.learners > 0)
        .asked("no learner got an entry", &["commands", "cutting", "appends"]),
    RunEvent::new("the completed change", ChangesCompleted, |it| !it.changes.is_empty())
        .asked("the change of members never completed", WRITE),
    RunEvent::new("an election during the change", JointInherited, |it| !it.changes.is_empty()),
    RunEvent::new("a served read", ReadServed, |it| it.reads > 0)
        .asked("no read was served", WRITE),
    RunEvent::new("a read beside a rival", ReadBesideLaterLeader, |it| it.reads > 0),
    RunEvent::new("a lease", LeaseHeld, |it| it.lease.is_some())
        .asked("no leader held a lease", WRITE),
    LEASE_BESIDE_RIVAL,
    RunEvent::new("a completed transfer", TransferCompleted, |it| it.transfers > 0)
        .asked("no transfer of leadership completed", &["cutting", "appends", "voters", "terms"]),
    RunEvent::new("a snapshot", SnapshotTaken, |it| it.snapshots > 0)
        .asked("no server took a snapshot", WRITE),
    RunEvent::new("an installed snapshot", SnapshotInstalled, |it| it.snapshots > 0),
    RunEvent::new("a crash", Restarts, |it| it.crashes > 0).asked("no server crashed", &["voters"]),
    RunEvent::new("a leader's crash", LeaderRestarts, |it| it.crashes > 0 && elects(it)),
    RunEvent::new("a write lost in a crash", WriteLost, |it| it.crashes > 0),
    RunEvent::action("a lost disk", "Wipe", |it| it.wiped.is_some()).asked("no disk was lost", &[]),
    RunEvent::action("a late message", "Deliver", |it| has_late(it) && !it.actors)
        .asked("no message arrived late", &["cutting", "voters", "terms", "appends"])
        .by(&["late-messages"]),
    RunEvent::action("links that heal", "Heal", |it| it.cutting == Cutting::Heals)
        .asked("the links never healed", &[]),
    RunEvent::action("links that break", "Break", |it| it.cutting == Cutting::Breaks)
        .asked("the links never broke", &[]),
    RunEvent::action("an operator's campaign", "Campaign", |it| it.campaigns)
        .asked("no operator asked for a campaign", &["terms", "crashes"]),
    // Without these events, a setting has made no difference.
    RunEvent::new("a campaign", Campaigns, elects).asked("no server campaigned", ELECT).by(&[
        "pre-vote",
        "promise",
        "election-quorum",
        "any-timer",
        "late-votes",
    ]),
    RunEvent::new("a follower that lags", FollowerLags, |_| true)
        .asked("no follower lacked an entry", WRITE)
        .by(&["heartbeats", "appends"]),
    RunEvent::new("the most pending writes", WritesAtLimit, |it| it.pending > 0)
        .asked("no server had that many pending writes", &["instant-writes", "commands", "terms"])
        .by(&["pending-writes", "instant-writes"]),
    RunEvent::new("a full window", WindowFull, |it| it.window > 0)
        .asked("no window was full", &["commands", "cutting", "appends"])
        .by(&["window"]),
    RunEvent::new("a full request", RequestTooSmall, |it| it.entries != u64::MAX)
        .asked("every request had room for all entries", &["commands", "terms"])
        .by(&["entries"]),
    RunEvent::new("the most uncommitted entries", LogFull, |it| it.node.is_some())
        .asked("no leader had that many uncommitted entries", &["commands", "terms"])
        .by(&["max-uncommitted"]),
    RunEvent::new("a new voter that lags", LaggingVoterJoins, |it| it.node.is_some())
        .asked("no server became a voter while it lagged", &["commands", "change"])
        .by(&["catch-up-lag"]),
];
