//! Asks a cluster in a calm for one thing after another.
//!
//! A request goes only to a cluster that has settled, so it cannot cure an earlier stall. A request
//! that has had no effect is repeated, as a client would repeat it.

use std::fmt;

use quorate_spec::property::Claim;
use quorate_spec::{Input, NodeId, Target};

use super::driver::CalmCluster;
use super::goal::Lack;
use super::pick;

/// The election timeouts that a calm allows for each task.
pub const PATIENCE: u64 = 30;

/// A leader must stay in office for so many election timeouts, so that each server's timer could fire.
const TENURE: u64 = 2;

/// The most commands of one task. They need more requests than a window holds.
const MOST_COMMANDS: u64 = 20;

texts! {
    /// What a cluster must do in a calm. The words complete "The cluster can".
    pub(super) enum Task
    Settle "settle";
    Commit "commit new commands";
    Read "serve a new read at each member";
    KeepLeader "keep one leader";
    HandOver "hand the leadership over to another voter";
    TakeBack "take a snapshot and then take back the servers that were down";
    ChangeMembers "change its members";
}

impl Task {
    /// The tasks of a short calm.
    pub(super) const FIRST: &[Task] = &[Task::Settle, Task::Commit];
}

/// A task that was not finished in time.
pub(super) struct Stall {
    pub(super) claim: Claim,
    task: Task,
    /// `None` if the cluster settles, but without the task's result.
    lack: Option<Lack>,
}

impl fmt::Display for Stall {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let earlier = Task::ALL.iter().take_while(|it| **it != self.task);
        for task in earlier {
            write!(f, "The cluster can {}. ", task.words())?;
        }

        write!(
            f,
            "The cluster cannot {}, even after {PATIENCE} election timeouts",
            self.task.words()
        )?;
        self.lack.map_or(Ok(()), |lack| write!(f, ": {lack}"))
    }
}

impl CalmCluster<'_> {
    pub(super) fn finish(&mut self, task: Task) -> Result<(), Stall> {
        match task {
            Task::Settle => self.until(task, Claim::NoDeadlock, |_, _| true),
            Task::Commit => self.commit(),
            Task::Read => self.serve_reads(),
            Task::KeepLeader => self.keep_leader(),
            Task::HandOver => self.hand_over(),
            Task::TakeBack => self.take_back(),
            Task::ChangeMembers => self.change_members(),
        }
    }

    /// Runs until the cluster has settled and `pursue` returns true. That function gets the leader in
    /// each round in which the cluster has settled, and may make requests.
    fn until(
        &mut self,
        task: Task,
        claim: Claim,
        mut pursue: impl FnMut(&mut Self, NodeId) -> bool,
    ) -> Result<(), Stall> {
        let end = self.elapsed + self.timeouts(PATIENCE);
        let mut last_settled = self.elapsed;
        loop {
            let leader = self.settled_leader();
            if let Ok(leader) = leader {
                last_settled = self.elapsed;
                if pursue(self, leader) {
                    return Ok(());
                }
            }

            if self.elapsed >= end {
                // A cluster that settles again and again lacks only the task's result.
                let lack =
                    leader.err().filter(|_| last_settled + self.timeouts(PATIENCE / 2) < end);
                return Err(Stall { claim: lack.map_or(claim, |it| it.claim), task, lack });
            }
            self.round();
        }
    }

    fn timeouts(&self, count: u64) -> u64 {
        count * self.protocol().params.election_timeout.0
    }

    fn commit(&mut self) -> Result<(), Stall> {
        let count = 1 + self.draws.below(MOST_COMMANDS);
        let mut proposed = None;

        self.until(Task::Commit, Claim::NoDeadlock, |calm, leader| {
            if proposed.is_some_and(|entry| calm.node(leader).log().contains(entry)) {
                return true;
            }

            let before = calm.node(leader).log().last();
            calm.input(leader, Input::Propose { count });
            proposed = Some(calm.node(leader).log().last()).filter(|last| *last != before);
            false
        })
    }

    fn serve_reads(&mut self) -> Result<(), Stall> {
        self.readers.clear();

        self.until(Task::Read, Claim::ReadProgress, |calm, leader| {
            let members = calm.node(leader).log().configuration().members();
            let unserved = members.filter(|id| calm.is_live(*id) && !calm.readers.contains(id));

            let unserved = Vec::from_iter(unserved);
            unserved.iter().for_each(|id| calm.read(*id));
            unserved.is_empty()
        })
    }

    fn keep_leader(&mut self) -> Result<(), Stall> {
        let mut office = None;
        let mut since = 0;

        self.until(Task::KeepLeader, Claim::ElectionProgress, |calm, leader| {
            let term = Some(calm.node(leader).current_term());
            if office != term {
                office = term;
                since = calm.elapsed;
            }
            calm.elapsed > since + calm.timeouts(TENURE)
        })
    }

    fn hand_over(&mut self) -> Result<(), Stall> {
        let mut successor = None;

        self.until(Task::HandOver, Claim::TransferProgress, |calm, leader| {
            let voters = calm.node(leader).log().configuration().voters.iter().copied();
            let others = Vec::from_iter(voters.filter(|id| *id != leader && calm.is_live(*id)));
            if others.is_empty() || successor == Some(leader) {
                return true;
            }

            let to = successor.filter(|id| others.contains(id));
            let to = to.unwrap_or_else(|| pick(&others, &mut calm.draws));
            successor = Some(to);

            // The successor lacks an entry at first.
            calm.input(leader, Input::Propose { count: 1 });
            calm.input(leader, Input::TransferLeadership(to));
            false
        })
    }

    fn take_back(&mut self) -> Result<(), Stall> {
        let mut are_back = false;

        self.until(Task::TakeBack, Claim::SnapshotProgress, |calm, leader| {
            if !are_back {
                let index = calm.node(leader).commit_index();
                calm.input(leader, Input::SnapshotTaken { index });
                calm.revive_all();
            }
            std::mem::replace(&mut are_back, true)
        })
    }

    fn change_members(&mut self) -> Result<(), Stall> {
        let mut target = Target { voters: Default::default(), learners: Default::default() };
        target.voters.insert(NodeId(self.draws.below(self.ids().count() as u64)));
        for id in self.ids() {
            match self.draws.below(4) {
                0 | 1 => target.voters.insert(id),
                2 if !target.voters.contains(&id) => target.learners.insert(id),
                _ => continue,
            };
        }

        self.until(Task::ChangeMembers, Claim::ReconfigCompletes, |calm, leader| {
            let has_changed = calm.node(leader).settled_members().as_ref() == Some(&target);
            if !has_changed {
                calm.input(leader, Input::ChangeMembers(target.clone()));
            }
            has_changed
        })
    }
}
