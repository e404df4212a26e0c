//! Says which part of a state each condition reads. The symbolic search shows a condition no more.
//!
//! A condition that these lists lack sees every state, which is slow but always right.

use quorate_symbolic::Reads;
use stateright::Property;

use crate::names::is_same;
use crate::own_conditions::is_about_servers;
use crate::vetted::is_vetted;
use crate::{RaftModel, properties_and_witnesses};

/// The conditions that read no message, and of each server only its [`Outline`](super::Outline).
pub const OUTLINE_READERS: &[&str] = &[
    // `properties.rs`
    "ElectionSafety",
    "QuorumIntersection",
    "LeaseExclusive",
    "NonDisruption",
    "NoStaleRead",
    "CommitSurvives",
    "StateMachineSafety",
    "NoFatalError",
    "Refines",
    // `witnesses/stakes.rs`
    "RivalInLeadersTerm",
    "MajoritiesCouldMiss",
    "RivalDuringLease",
    "RivalOfHeardLeader",
    "LeaderLags",
    "RivalLacksCommit",
    "LogsConflict",
    // `witnesses/events.rs`
    "WinnersDisagree",
    "LeaderInherits",
    "LeaderChanged",
    "LeaderDeposed",
    "ThirdTermLed",
    "CommandCommitted",
    "LedAfterBlackout",
    "LeaseWhileJoint",
    "ElectedWhileJoint",
    "ChangeCompleted",
    "LeaderLostEntry",
    "ChangeAwaitsVoter",
    "LeaderLostChange",
    "WinsEarly",
    "LossDuringLease",
];

/// The other witnesses that read no message.
const SERVERS: &[&str] = &[
    "RestartedVoter",
    "VoteAwaitsDisk",
    "TiedVote",
    "HandoverGivenUp",
    "OldEntryOnQuorum",
    "OnlyVoterWaits",
    "ChangeReloaded",
    "SecondReadRound",
    "ReadAfterLease",
];

/// The witnesses that look for one message, and read of each server only its outline.
pub const OUTLINE_AND_LINK_READERS: &[&str] = &[
    "SnapshotOvertaken",
    "RefusalAheadOfDisk",
    "ReadConfirmed",
    "LateVote",
    "LostVoterAsked",
    "NewcomerVotes",
    "SnapshotHasChange",
];

/// The other witnesses that look for one message.
const ONE_LINK: &[&str] = &["RepeatedVote", "HandoverMeetsVote", "SnapshotMeetsVote"];

/// The conditions that you have added to `properties.rs`, if they read no message.
const YOUR_OWN: &[&str] = &[];

/// The conditions of this model that the symbolic search must show every state. They make a search of
/// more than some billion states take too long, and a search on any network refuses them.
pub fn slow_conditions(model: &RaftModel) -> Vec<&'static str> {
    let slow = model.properties.iter().filter(|it| reads(it) == Reads::Everything);
    slow.map(|it| it.name).collect()
}

pub(super) fn reads(property: &Property<RaftModel>) -> Reads {
    // An edited condition keeps its name, but may read more.
    let is_in = |list: &[&str]| list.contains(&property.name) && is_vetted(property.name);

    if is_about_servers(property) {
        Reads::Servers
    } else if !is_of_this_crate(property) {
        Reads::Everything
    } else if is_in(OUTLINE_READERS) {
        Reads::Outlines
    } else if is_in(SERVERS) || YOUR_OWN.contains(&property.name) {
        Reads::Servers
    } else if is_in(OUTLINE_AND_LINK_READERS) {
        Reads::OutlinesAndOneLink
    } else if is_in(ONE_LINK) {
        Reads::OneLink
    } else {
        Reads::Everything
    }
}

/// Another crate may have given its own condition one of these names.
fn is_of_this_crate(property: &Property<RaftModel>) -> bool {
    properties_and_witnesses().iter().any(|it| is_same(it, property))
}
