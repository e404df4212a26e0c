//! Stateright checks [`Snapshots`](super::Snapshots) together with the protocol. A majority runs, and all other
//! voters stay down for good.
//!
//! Machines, snapshot files and transfers advance in any order. A write to the log, a request with its reply, and an
//! election each take one action: the protocol's own checks split those.

mod claims;
mod cluster;
mod member;
mod scenes;

use std::sync::Arc;

use quorate_spec::{Configuration, Durable, Entries, Index, NodeId, Term};
use stateright::{Model, Property};

use self::cluster::{Fault, Happening, RunningMembers};
use self::member::{File, Member};
use super::SnapshotSettings;
use crate::testing::models::NodeModel;

/// A node's disk at the start. Entry 1 has term 1, and later ones have term 2.
#[derive(Clone, Copy)]
struct Disk {
    base: u64,
    end: u64,
    /// What a durable machine has applied.
    store: u64,
    is_lost: bool,
    /// The later entries have term 1 instead, and were never committed.
    is_stray: bool,
}

/// Something that some node must do in some run.
type Witness = fn() -> Property<Scene>;

#[derive(Clone)]
struct Scene {
    settings: SnapshotSettings,
    /// Further running nodes are learners.
    voters: u64,
    /// The disks of the running nodes, for each initial state.
    starts: Vec<Vec<Disk>>,
    faults: &'static [Fault],
    most_faults: u8,
    /// Whether faults hit only a leader.
    spares_followers: bool,
    has_slow_machines: bool,
    /// Whether the first node's machine can never write a snapshot with data.
    has_broken_machine: bool,
    witnesses: &'static [Witness],
}

impl Scene {
    fn start(&self, id: u64, Disk { base, end, store, is_lost, is_stray }: Disk) -> Arc<Member> {
        let learners = (self.voters..self.starts[0].len() as u64).map(NodeId).collect();
        let voters = Configuration::of((0..self.voters).map(NodeId));
        let mut disk = Durable::genesis(Configuration { learners, ..voters });
        for before in 0..end {
            let term = if before == 0 || is_stray { 1 } else { 2 };
            disk.log.append(&Entries::of_term(Index(before), Term(term), 1));
        }
        disk.log.compact(Index(base));
        disk.hard_state.current_term = Term(if base.max(store) > 1 { 3 } else { 2 });
        let whole = if self.settings.is_durable && base > 0 { File::Stub } else { File::Data };
        let file = if is_lost { File::Unreadable } else { whole };
        let mut member = Member::start(self.settings, NodeId(id), disk, file, Index(store));
        member.is_slow = self.has_slow_machines;
        member.settle();
        Arc::new(member)
    }
}

impl Model for Scene {
    type State = RunningMembers;
    type Action = (usize, Happening);

    fn init_states(&self) -> Vec<RunningMembers> {
        let start = |disks: &Vec<Disk>| RunningMembers {
            members: (0..).zip(disks).map(|(id, disk)| self.start(id, *disk)).collect(),
            faults_left: self.most_faults,
        };
        self.starts.iter().map(start).collect()
    }

    fn actions(&self, state: &RunningMembers, actions: &mut Vec<Self::Action>) {
        use Happening::*;
        let nodes = 0..state.members.len();
        let mut all = vec![
            Campaigns,
            Applies,
            EndsSnapshot,
            Stores,
            Rewrites,
            Scrubs,
            WaitsBriefly,
            WaitsLong,
        ];
        all.extend(
            nodes.clone().flat_map(|to| [TalksTo(to), AsksForSnapshot(to), EndsTransferTo(to)]),
        );
        all.extend(self.faults.iter().copied().map(Fault));
        for at in nodes {
            let is_spared = self.spares_followers && !state.members[at].node.is_leader();
            let possible = all.iter().filter(|it| state.can_happen(at, **it)).map(|it| (at, *it));
            actions.extend(possible.filter(|it| !(is_spared && self.is_fault(it))));
        }
    }

    fn next_state(
        &self,
        state: &RunningMembers,
        (at, what): Self::Action,
    ) -> Option<RunningMembers> {
        let mut next = state.clone();
        let fails = self.has_broken_machine && (at, what) == (0, Happening::EndsSnapshot);
        next.happen(at, if fails { Happening::Fault(Fault::MachineFails) } else { what });
        if next == *state {
            return None;
        }
        next.faults_left -= u8::from(self.is_fault(&(at, what)));
        Some(next)
    }

    fn properties(&self) -> Vec<Property<Scene>> {
        macro_rules! claims {
            ($($name:literal),*) => {
                [$(Property::<Scene>::always($name, |_, state| {
                    state.members.iter().all(|it| !it.observed.broken.contains(&$name))
                })),*]
            };
        }
        let claims = claims![
            "AppliesCommitted",
            "LostNodeIsSilent",
            "CutsAtDurableSnapshot",
            "CutsInTime",
            "KeepsLogForFollowers",
            "HoldsLogWhileItHelps",
            "OneAtATime",
            "TakesForAReason",
            "SendsWhatHelps",
            "LetsTransfersRun",
            "HandsOverIfItHelps",
            "AnswersTruly",
            "StepsAreTaken",
            "WakesInTime"
        ];
        claims.into_iter().chain(self.witnesses.iter().map(|witness| witness())).collect()
    }

    fn format_action(&self, (at, what): &Self::Action) -> String {
        format!("n{at}: {what:?}")
    }
}

impl NodeModel for Scene {
    /// Until all nodes have applied a leader's whole log, have whole files, and have nothing left to do.
    fn waits(&self, state: &RunningMembers) -> bool {
        let Some(end) = state.leader().map(|it| it.node.log().last().index) else {
            return state.members.iter().any(|it| !it.lacks_state);
        };
        !state.members.iter().all(|it| {
            let is_tidy =
                it.files.iter().all(|(last, file)| *last == it.base() && *file <= File::Stub)
                    && it.damaged_log.or(it.needs_room).is_none()
                    && !it.snapshots.is_busy();
            let rests = it.taking.is_none() && !it.is_storing() && it.operators.is_empty();
            it.applied == end && rests && (is_tidy || !self.settings.is_on)
        })
    }

    fn is_fault(&self, (_, what): &Self::Action) -> bool {
        matches!(what, Happening::Fault(_))
    }
}
