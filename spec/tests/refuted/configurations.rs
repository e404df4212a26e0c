//! Tests how the claims judge the configurations in a log, and the quorums that they define.

use std::cell::Cell;

use quorate_spec::property::cluster::log_matching;
use quorate_spec::property::history::{Event, events};
use quorate_spec::property::membership::{config_follows_log, joint_quorum, may_lead};
use quorate_spec::{Body, Entries, Index, Input, Log, Node, Rename, Snapshot, Term};

use super::snapshots::with_log;
use super::{follower, from, leader, log};
use crate::common::*;

/// Appends an entry of term 1 that names these voters.
fn configured(mut log: Log, ids: &[u64]) -> Log {
    log.append(&Entries::of_configuration(log.last().index, Term(1), voters(ids)));
    log
}

/// A follower with this log and this commit index.
fn committed_up_to(log: &Log, commit: u64) -> Node {
    let mut server = with_log(log.clone());
    server.receive(2, server.term(), heartbeat(log.last(), commit));
    server.node
}

fn follows_log(before: Log, input: &Input, after: Log) -> bool {
    config_follows_log(&with_log(before).node, input, &with_log(after).node)
}

#[test]
fn matching_logs_have_the_same_configurations_from_the_snapshot_to_the_last_common_entry() {
    let ours = configured(log(&[1]), &[1, 2]);
    let mut compacted = ours.clone();
    compacted.compact(Index(2));
    for (theirs, holds) in [
        (ours.clone(), true),
        (compacted, true),
        (log(&[1, 2]), true),
        (log(&[1, 1]), false),
        (configured(log(&[1]), &[1, 3]), false),
    ] {
        assert_eq!(log_matching(&ours, &theirs), holds, "{theirs:?}");
    }
}

#[test]
fn a_step_reports_only_the_configurations_that_it_commits() {
    let log = (2..=4).fold(log(&[]), |log, peer| configured(log, &[1, peer]));
    let expected = [
        Event::Committed { entries: vec![entry(2, 1)], term: Term(3) },
        Event::Configured { index: Index(2), configuration: voters(&[1, 3]) },
    ];
    assert_eq!(events(&committed_up_to(&log, 1), &committed_up_to(&log, 2)), expected);
}

#[test]
fn a_removed_voter_may_lead_only_until_its_removal_is_committed() {
    let removed = configured(log(&[]), &[2, 3]);
    assert!(may_lead(&committed_up_to(&removed, 0)));
    assert!(!may_lead(&committed_up_to(&removed, 1)));
}

#[test]
fn a_commit_needs_a_quorum_even_if_the_leader_steps_down_in_the_same_step() {
    let (before, mut after) = (leader(1), follower(1, &[1]));
    after.receive(2, 1, heartbeat(entry(1, 1), 1));
    assert!(joint_quorum(&before.node, &from(2, 1, accepted(1)), &after.node));
    assert!(!joint_quorum(&before.node, &from(2, 1, accepted(0)), &after.node));
}

/// Whether n1 may become leader with this log and only its own vote.
fn wins_alone(log: Log) -> bool {
    joint_quorum(&with_log(log).node, &Input::Tick, &leader(3).node)
}

#[test]
fn half_of_the_voters_are_no_quorum() {
    assert!(wins_alone(Log::new(voters(&[1]))));
    assert!(!wins_alone(Log::new(voters(&[1, 2]))));
}

#[test]
fn a_configuration_replaces_the_previous_quorum_only_from_a_higher_index() {
    for (at, holds) in [(1, true), (0, false)] {
        let (mut log, configurations) = (log(&[]), vec![(Index(at), voters(&[1]))]);
        log.append(&Entries { configurations, ..entries(0, &[1]) });
        assert_eq!(wins_alone(log), holds, "at index {at}");
    }
}

/// Another claim, SnapshotCommitted, judges the snapshot's term.
#[test]
fn a_compaction_keeps_the_configuration_at_its_last_index_whatever_its_term() {
    let taken = Input::SnapshotTaken { index: Index(1) };
    for term in [1, 2] {
        let with = |ids| {
            let after = Log::from_snapshot(Snapshot::new(entry(1, term), voters(ids)));
            follows_log(configured(log(&[]), &[1, 2]), &taken, after)
        };
        assert!(with(&[1, 2]), "term {term}");
        assert!(!with(&[1, 2, 3]), "term {term}");
    }
}

#[test]
fn the_first_configuration_must_not_change_even_if_a_later_one_is_in_force() {
    let starting_with = |ids| configured(Log::new(voters(ids)), &[1, 2]);
    assert!(follows_log(starting_with(&[1]), &Input::Tick, starting_with(&[1])));
    assert!(!follows_log(starting_with(&[1]), &Input::Tick, starting_with(&[2])));
}

#[test]
fn a_request_brings_only_configurations_after_its_previous_entry() {
    let mut after = configured(log(&[]), &[1, 2]);
    after.append(&entries(1, &[1]));
    for (prev, holds) in [(entry(0, 0), true), (entry(1, 1), false)] {
        let entries = after.entries_after(Index(0), 2);
        let request = from(2, 3, Body::AppendEntries { prev, entries, leader_commit: Index(0) });
        assert_eq!(follows_log(log(&[]), &request, after.clone()), holds, "{prev:?}");
    }
}

#[test]
fn a_leader_adds_a_configuration_only_with_a_new_entry() {
    let mut after = with_log(configured(log(&[1]), &[1, 2]));
    after.be_elected(&[2]);
    assert!(config_follows_log(&follower(1, &[1]).node, &Input::Tick, &after.node));
    assert!(!config_follows_log(&follower(1, &[1, 1]).node, &Input::Tick, &after.node));
}

#[test]
fn a_leader_must_have_every_other_member_as_a_peer() {
    let mut node = leader(1).node;
    assert!(config_follows_log(&node, &Input::Tick, &node));
    // Only the first mention of n3 becomes n4, so the log and the peers disagree.
    let replacement = Cell::new(n(4));
    node.rename(&|id| if id == n(3) { replacement.replace(id) } else { id });
    assert!(!config_follows_log(&node, &Input::Tick, &node));
}
