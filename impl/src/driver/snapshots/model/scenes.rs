//! The bounds of the model, its witnesses and its mutants.

use quorate_spec::Kind;
use stateright::Property;

use super::cluster::Fault::*;
use super::member::{E, File, NOW};
use super::{Disk, Scene, Witness};
use crate::driver::snapshots::{SnapshotEvent, SnapshotSettings};
use crate::runtime::safeguards::Safeguard;
use crate::testing::models::{EVERY_WAIT_ENDS, breaks, holds};

const PLAIN: SnapshotSettings = SnapshotSettings {
    election_timeout: E,
    is_durable: false,
    can_rewrite: true,
    is_on: true,
    introduces: true,
};
const DURABLE: SnapshotSettings = SnapshotSettings { is_durable: true, ..PLAIN };

macro_rules! witness {
    ($name:literal, |$it:ident| $shows:expr) => {
        || Property::<Scene>::sometimes($name, |_, state| state.members.iter().any(|$it| $shows))
    };
}

const HOLDS_LOG: Witness = witness!("the log waits", |it| it.snapshots.holds_log());
const GIVES_UP: Witness =
    witness!("the log stops waiting", |it| it.is_full && it.observed.is_hopeless == Some(true));
const REWRITES: Witness = witness!("an abandoned snapshot is written again", |it| it
    .rewriting
    .is_some_and(|(last, _)| last > it.latest()));
const SENDS_ABANDONED: Witness = witness!("a peer gets an abandoned snapshot", |it| it
    .sending
    .values()
    .any(|sent| sent.last == it.report[1]));
const COPIES: Witness = witness!("a copy is sent", |it| it.sending.values().any(|sent| sent
    .message
    .body
    .kind()
    == Kind::SnapshotCopy));
const INSTALLS: Witness = witness!("a snapshot is installed", |it| it.is_installing());
const UNREADABLE: Witness = witness!("a transfer finds damage", |it| it
    .files
    .values()
    .any(|file| *file == File::Unreadable));
const KEEPS_LOG: Witness = witness!("the log stays for a follower", |it| it.latest() > it.base());
const HANDS_OVER: Witness = witness!("a leader hands over", |it| it
    .node
    .leadership()
    .is_some_and(|it| it.transfer.is_some()));

const fn whole(base: u64, end: u64) -> Disk {
    Disk { base, end, store: base, is_lost: false, is_stray: false }
}

const fn lost(base: u64, end: u64) -> Disk {
    Disk { store: 0, is_lost: true, ..whole(base, end) }
}

fn alone() -> Scene {
    Scene {
        settings: PLAIN,
        voters: 1,
        starts: vec![vec![whole(0, 0)], vec![whole(2, 2)]],
        faults: &[
            Crash,
            MachineFails,
            StorageFails,
            SnapshotRots,
            LogRots,
            DiskFills,
            ClientWrites,
            SnapshotIsDue,
            OperatorAsks,
        ],
        most_faults: 3,
        spares_followers: false,
        has_slow_machines: true,
        has_broken_machine: false,
        witnesses: &[HOLDS_LOG, GIVES_UP, REWRITES],
    }
}

fn two_of_three() -> Scene {
    Scene { voters: 3, most_faults: 2, has_slow_machines: false, ..alone() }
}

fn own_disk() -> Vec<Scene> {
    let few = Scene { most_faults: 2, witnesses: &[], ..alone() };
    let faults = &[MachineFails, StorageFails, ClientWrites, OperatorAsks];
    let settings = SnapshotSettings { can_rewrite: false, ..PLAIN };
    vec![
        alone(),
        Scene { settings, faults, witnesses: &[], ..alone() },
        Scene { settings: DURABLE, ..few.clone() },
        Scene { settings: SnapshotSettings { is_on: false, ..PLAIN }, ..few },
    ]
}

/// The leader's log begins with a stub. Its store may be ahead of that stub.
fn durable_leader() -> Scene {
    Scene {
        settings: DURABLE,
        starts: [2, 3].map(|store| vec![Disk { store, ..whole(2, 3) }, whole(0, 1)]).into(),
        faults: &[
            Crash,
            MachineFails,
            StorageFails,
            TransfersAreLost,
            FollowerIsSilent,
            SnapshotIsDue,
        ],
        witnesses: &[INSTALLS, SENDS_ABANDONED],
        ..two_of_three()
    }
}

fn lagging_follower() -> Vec<Scene> {
    let settings = SnapshotSettings { can_rewrite: false, ..DURABLE };
    let plain = Scene {
        starts: vec![vec![whole(2, 2), whole(0, 1)]],
        faults: &[SnapshotRots, MachineFails, TransfersAreLost, TransfersAreSlow, DiskFills],
        witnesses: &[INSTALLS, UNREADABLE, HOLDS_LOG],
        ..two_of_three()
    };
    // The leader replaces the log while the follower takes a snapshot of its own.
    let overtaken = Scene {
        starts: vec![
            vec![whole(2, 2), whole(1, 1)],
            vec![whole(0, 2), Disk { is_stray: true, ..whole(0, 4) }],
        ],
        faults: &[OperatorAsks, LogRots, DiskFills],
        witnesses: &[INSTALLS],
        ..two_of_three()
    };
    let small =
        Scene { faults: &[DiskFills, MachineFails], witnesses: &[HOLDS_LOG], ..durable_leader() };
    vec![
        durable_leader(),
        Scene { settings, most_faults: 1, ..durable_leader() },
        small,
        plain,
        overtaken,
    ]
}

/// The helper's log is shorter, longer or different, and its snapshot is older or newer.
fn lost_follower() -> Scene {
    Scene {
        starts: vec![
            vec![whole(1, 2), lost(2, 3)],
            vec![whole(1, 2), lost(2, 2)],
            vec![whole(2, 2), lost(1, 3)],
            vec![whole(3, 3), lost(1, 1)],
            vec![whole(2, 2), Disk { is_stray: true, ..lost(1, 3) }],
        ],
        faults: &[Crash, MachineFails, StorageFails, TransfersAreLost, OperatorAsks],
        most_faults: 1,
        witnesses: &[COPIES, INSTALLS, REWRITES],
        ..two_of_three()
    }
}

/// Only the node that has lost its snapshot can win, and it needs a follower that lags.
fn three_of_five() -> Scene {
    let starts = vec![vec![whole(3, 3), lost(2, 4), Disk { is_stray: true, ..whole(0, 2) }]];
    Scene { voters: 5, starts, most_faults: 0, witnesses: &[COPIES, INSTALLS], ..lost_follower() }
}

fn lost_snapshot() -> Vec<Scene> {
    let slow =
        Scene { has_slow_machines: true, most_faults: 0, witnesses: &[COPIES], ..lost_follower() };
    let starts = vec![vec![lost(2, 2), lost(2, 3)]];
    let both = Scene { starts, witnesses: &[], ..slow.clone() };
    vec![lost_follower(), Scene { settings: DURABLE, ..slow }, both, three_of_five()]
}

fn three_of_three() -> Vec<Scene> {
    let starts = vec![vec![whole(2, 3), whole(2, 2), whole(0, 1)]];
    let busy = Scene {
        starts,
        faults: &[SnapshotIsDue, LogGrowsLong, FollowerIsSilent, SnapshotRots],
        spares_followers: true,
        witnesses: &[KEEPS_LOG],
        ..two_of_three()
    };
    let broken = Scene {
        settings: DURABLE,
        has_broken_machine: true,
        faults: &[FollowerIsSilent, TransfersAreLost],
        most_faults: 0,
        witnesses: &[HANDS_OVER],
        ..busy.clone()
    };
    let damaged = Scene {
        faults: &[SnapshotRots, LogRots, DiskFills],
        most_faults: 1,
        witnesses: &[HOLDS_LOG],
        ..busy.clone()
    };
    let starts = vec![vec![whole(2, 2), whole(0, 1), whole(2, 2)]];
    let with_learner = Scene {
        voters: 2,
        starts,
        faults: &[MachineFails],
        witnesses: &[INSTALLS],
        ..durable_leader()
    };
    vec![busy, damaged, broken, with_learner]
}

fn all_hold(scenes: Vec<Scene>, further_faults: u8) {
    for scene in scenes {
        holds(Scene { most_faults: scene.most_faults + further_faults, ..scene });
    }
}

#[test]
fn a_node_repairs_its_files_makes_room_and_answers_operators() {
    all_hold(own_disk(), 0);
}

#[test]
#[cfg_attr(not(feature = "optimised"), ignore = "slow: cargo test -p quorate-unit-tests")]
fn a_leader_serves_the_follower_that_it_needs() {
    all_hold(lagging_follower(), 0);
}

#[test]
#[cfg_attr(not(feature = "optimised"), ignore = "slow: cargo test -p quorate-unit-tests")]
fn a_lost_snapshot_is_replaced() {
    all_hold(lost_snapshot(), 0);
}

#[test]
#[cfg_attr(not(feature = "optimised"), ignore = "slow: cargo test -p quorate-unit-tests")]
fn a_leader_with_a_quorum_keeps_its_log_or_hands_over() {
    all_hold(three_of_three(), 0);
}

#[test]
#[ignore = "takes minutes: run `.ci/long decisions`"]
fn larger_scenes_of_own_disks_and_lagging_followers() {
    all_hold([own_disk(), lagging_follower()].concat(), 1);
}

#[test]
#[ignore = "takes minutes: run `.ci/long decisions`"]
fn larger_scenes_of_lost_snapshots() {
    all_hold(lost_snapshot(), 1);
}

#[test]
fn a_durable_leader_whose_snapshot_needed_a_commit_would_wait_for_good() {
    for safeguard in [Safeguard::TellsKnownCommit, Safeguard::RepeatsSnapshots] {
        breaks(Scene { most_faults: 0, ..durable_leader() }, safeguard, EVERY_WAIT_ENDS);
    }
}

#[test]
fn a_repaired_leader_whose_snapshot_needed_a_commit_would_wait_for_good() {
    breaks(three_of_five(), Safeguard::TellsKnownCommit, EVERY_WAIT_ENDS);
}

#[test]
fn a_node_that_never_repeated_an_abandoned_copy_would_wait_for_good() {
    let starts = vec![vec![whole(2, 2), lost(1, 3)]];
    let scene = Scene { starts, faults: &[StorageFails], ..lost_follower() };
    breaks(scene, Safeguard::RewritesAbandonedSnapshots, EVERY_WAIT_ENDS);
}

#[test]
fn each_other_safeguard_has_its_claim() {
    breaks(lost_follower(), Safeguard::WithholdsAcknowledgements, "LostNodeIsSilent");
    breaks(lost_follower(), Safeguard::TellsKnownCommit, "AppliesCommitted");
    breaks(alone(), Safeguard::HoldsLog, "HoldsLogWhileItHelps");
    breaks(three_of_three().remove(0), Safeguard::IntroducesBeforeSnapshots, "SendsWhatHelps");
}

/// The model tells only short timers from long ones.
#[test]
fn the_pause_doubles_up_to_64_election_timeouts_and_the_log_waits_for_8() {
    let mut member = (*alone().start(0, whole(2, 2))).clone();
    for pause in [1, 2, 4, 8, 16, 32, 64, 64] {
        member.tell(SnapshotEvent::NotTaken(member.base()));
        let timers = member.snapshots.stored.timers().map(|at| (at.0 - NOW.0) / E.0);
        assert_eq!(Vec::from_iter(timers), [pause, 8]);
    }
}

#[test]
fn a_snapshot_that_rots_on_its_way_to_the_disk_is_replaced() {
    holds(Scene {
        faults: &[NewSnapshotRots],
        most_faults: 1,
        witnesses: &[UNREADABLE],
        ..durable_leader()
    });
}

#[test]
fn an_abandoned_copy_is_written_again_although_snapshots_are_off() {
    let (settings, starts) =
        (SnapshotSettings { is_on: false, ..PLAIN }, vec![vec![whole(2, 2), lost(1, 3)]]);
    holds(Scene {
        settings,
        starts,
        faults: &[StorageFails],
        witnesses: &[REWRITES],
        ..lost_follower()
    });
}
