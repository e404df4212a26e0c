//! Runs a cluster without faults: every message arrives, every write becomes durable, and time
//! passes. After any earlier faults, a leader must then commit a new proposal, and every server
//! must learn of it.

use quorate_spec::{Duration, EntryId, Index, Input, Node};
use quorate_testbed::draws::Draws;

use super::cluster::{PARAMS, SimulatedCluster};
use super::server::SimulatedEvent;

/// The maximum number of rounds until the cluster settles: ten election timeouts.
pub const BOUND: u64 = 10 * PARAMS.election_timeout.0 / QUANTUM;

/// The maximum number of rounds for a task while all servers follow one leader: an election
/// timeout.
const TASK_BOUND: u64 = PARAMS.election_timeout.0 / QUANTUM;

/// The minimum number of ticks that pass on each clock in a round. Up to a fifth more may pass.
const QUANTUM: u64 = 25;

/// A cluster that has settled.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Settled {
    /// The number of rounds that this took, without the final leadership transfer.
    pub rounds: u64,
    /// The commit index of every server.
    pub commit_index: Index,
    /// The leader that every server follows.
    pub leader: usize,
}

/// The cluster did not settle within [`BOUND`] rounds.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[error("no proposal was committed everywhere in {BOUND} fair rounds")]
pub struct Unsettled;

impl SimulatedCluster {
    /// Heals every link, then runs without faults until every server follows one leader and has
    /// committed a new proposal.
    ///
    /// # Errors
    /// If that takes more than [`BOUND`] rounds.
    pub(crate) fn settle(&mut self, seed: u64) -> Result<Settled, Unsettled> {
        self.draws = Draws(seed);
        self.heal_all();

        let mut proposed = None;
        for rounds in 1..=BOUND {
            self.fair_round(|_| true);
            proposed = self.proposal(proposed);
            let is_committed = proposed.is_some_and(|entry| self.all_committed(entry));
            if is_committed && let Some((leader, commit_index)) = self.agreed() {
                return Ok(Settled { rounds, commit_index, leader });
            }
        }
        Err(Unsettled)
    }

    /// Runs one round without faults for these servers. All messages between them arrive, all
    /// pending writes become durable, and a little time passes. Messages that are sent in this
    /// round arrive in the next one.
    pub(crate) fn fair_round(&mut self, takes_part: impl Fn(usize) -> bool) {
        for (link, waiting) in self.network.waiting() {
            let (from, to) = self.network.ends(link);
            if takes_part(from) && takes_part(to) {
                self.drain(link, waiting);
            }
        }

        // Clocks that advance together do so once for the round. Other clocks draw their own time.
        let together = self.clocks.go_together();
        if together {
            let by = self.quantum();
            self.time_passes(by);
        }

        for id in (0..self.servers.len()).filter(|id| takes_part(*id)) {
            let pending = self.servers[id].disk.pending.len();
            if pending > 0 {
                self.operate(id, SimulatedEvent::Report(pending));
            }
            self.end_a_transfer(id);
            let by = if together { Duration(0) } else { self.quantum() };
            self.operate(id, SimulatedEvent::ElapseInTime(by));
        }
    }

    fn quantum(&mut self) -> Duration {
        Duration(QUANTUM + self.draws.draw() % (QUANTUM / 5 + 1))
    }

    /// Ends a snapshot transfer with a probability of one in four, like a driver that gives up a
    /// slow transfer.
    fn end_a_transfer(&mut self, id: usize) {
        if let Some(end) = self.end_of_transfer(id)
            && self.draws.draw().is_multiple_of(4)
        {
            self.input(id, end);
        }
    }

    /// The earlier proposal if the leader still has it in its log. Otherwise a new proposal.
    fn proposal(&mut self, proposed: Option<EntryId>) -> Option<EntryId> {
        let leader = self.leader()?;
        let log = self.servers[leader].node.log();
        if proposed.is_some_and(|entry| log.contains(entry)) {
            return proposed;
        }

        let before = log.last();
        self.input(leader, Input::Propose { count: 1 });
        let after = self.servers[leader].node.log().last();
        // A leader accepts no proposal during a leadership transfer.
        if after == before { None } else { Some(after) }
    }

    /// Whether all waiting reads at members are answered within [`TASK_BOUND`] rounds.
    pub(crate) fn answers_reads(&mut self) -> bool {
        self.happens_soon(|cluster| {
            let members = cluster.members();
            cluster.history.reads.keys().all(|(asked, _)| !members.contains(&(asked.0 as usize)))
        })
    }

    /// Whether this happens within [`TASK_BOUND`] rounds without faults.
    fn happens_soon(&mut self, happens: impl Fn(&SimulatedCluster) -> bool) -> bool {
        for _ in 0..TASK_BOUND {
            if happens(self) {
                return true;
            }
            self.fair_round(|_| true);
        }
        happens(self)
    }

    /// Whether a leadership transfer is still under way.
    pub(crate) fn is_transferring(&self) -> bool {
        let mut leaders = self.servers.iter().filter_map(|server| server.node.leadership());
        leaders.any(|leadership| leadership.transfer.is_some())
    }

    /// Whether a leadership transfer to another voter works. The leader must accept no command in
    /// the meantime, and the voter must lead within [`TASK_BOUND`] rounds. True if there is no other
    /// voter.
    pub(crate) fn transfer_succeeds(&mut self, leader: usize) -> bool {
        let voters = &self.servers[leader].node.log().configuration().voters;
        let others: Vec<_> = voters.iter().copied().filter(|id| id.0 as usize != leader).collect();
        if others.is_empty() {
            return true;
        }

        let to = others[self.draws.draw() as usize % others.len()];
        self.input(leader, Input::Propose { count: 1 });
        let before = self.servers[leader].node.log().last();
        self.input(leader, Input::TransferLeadership(to));
        self.input(leader, Input::Propose { count: 1 });
        let refuses_commands = self.servers[leader].node.log().last() == before;
        self.happens_soon(|cluster| cluster.servers[to.0 as usize].node.is_leader())
            && refuses_commands
    }

    /// The leader with the highest term.
    fn leader(&self) -> Option<usize> {
        let leaders = self.servers.iter().filter(|server| server.node.is_leader());
        let latest = leaders.max_by_key(|server| server.node.current_term())?;
        Some(latest.node.id().0 as usize)
    }

    /// The members by the leader's configuration.
    fn members(&self) -> Vec<usize> {
        let leader = self.leader().map(|leader| self.servers[leader].node.log());
        let members = leader.into_iter().flat_map(|log| log.configuration().members());
        members.map(|id| id.0 as usize).collect()
    }

    /// Whether no membership change is under way.
    fn has_stable_members(&self, leader: usize) -> bool {
        let node = &self.servers[leader].node;
        let (at, latest) = node.log().latest_configuration();
        let is_final = !latest.is_joint() && latest.target.is_none();
        is_final && at <= node.commit_index() && latest.voters.contains(&node.id())
    }

    fn all_committed(&self, entry: EntryId) -> bool {
        self.members().into_iter().map(|id| &self.servers[id]).all(|server| {
            server.node.commit_index() >= entry.index && server.node.log().contains(entry)
        })
    }

    /// The leader and the commit index, if all members agree on them.
    fn agreed(&self) -> Option<(usize, Index)> {
        let leader = self.leader()?;
        let leading = &self.servers[leader].node;
        let known = |node: &Node| (node.current_term(), node.leader(), node.commit_index());
        let agree =
            self.members().into_iter().all(|id| known(&self.servers[id].node) == known(leading));
        if agree && self.has_stable_members(leader) {
            Some((leader, leading.commit_index()))
        } else {
            None
        }
    }
}
