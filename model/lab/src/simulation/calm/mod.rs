//! Looks for stalls: states from which the cluster makes no progress, although nothing fails any more.
//!
//! A *calm* continues a copy of the cluster without faults. It begins with one last fault, and a
//! minority may stay down. No timer fires early and no leader is replaced on purpose, because a new
//! election would cure most stalls. The copy must then finish some tasks, and settle after each.
//!
//! The larger checker does the same from each state of a slice, in `state_space/progress`. Unlike the
//! rounds of `fair`, a calm judges no safety claim. So it is quick enough to try many states of a run.
//!
//! | file | subject |
//! |---|---|
//! | `outset` | the last fault, and which servers may stay down |
//! | `driver` | runs the copy |
//! | `goal` | what a settled cluster has |
//! | `tasks` | what clients and operators ask of it |

mod driver;
mod goal;
mod outset;
mod tasks;

use quorate_spec::Node;
use quorate_testbed::draws::Draws;
use quorate_testbed::server::narrate;

use super::cluster::SimulatedCluster;
use super::counts::Count;
use driver::CalmCluster;
use outset::{LastFault, Outset};
pub use tasks::PATIENCE;
use tasks::{Stall, Task};

impl SimulatedCluster {
    /// Tries the first tasks after an operation of the server that was `before`, if that operation matters.
    pub(crate) fn try_short_calms(&mut self, before: &Node, seed: u64) {
        let after = &self.servers[before.id().0 as usize].node;
        if standing(before) == standing(after) {
            return;
        }

        // A configuration that only its leader has is rare and brief, so it gets every outset.
        let is_rare =
            after.is_leader() && after.log().configuration() != before.log().configuration();
        let mut draws = Draws(seed);
        if is_rare {
            self.try_every_outset(Task::FIRST, draws);
        } else {
            let outsets = Outset::all(self, pick(LastFault::ALL, &mut draws));
            self.try_calm(pick(&outsets, &mut draws), Task::FIRST, draws.draw());
        }
    }

    /// Tries all tasks at the end of a run.
    pub(crate) fn end_in_calms(&mut self, seed: u64) {
        if self.try_every_outset(Task::ALL, Draws(seed)) {
            self.say(|| "from here on nothing fails: the cluster settles in every calm".to_owned());
        }
    }

    /// Tries each last fault, while each minority stays down in turn. Stops at a stall, and returns false.
    fn try_every_outset(&mut self, tasks: &[Task], mut draws: Draws) -> bool {
        let outsets = Vec::from_iter(LastFault::ALL.iter().flat_map(|it| Outset::all(self, *it)));
        outsets.into_iter().all(|outset| self.try_calm(outset, tasks, draws.draw()))
    }

    /// Returns whether the copy has finished the tasks. Otherwise notes the stall.
    fn try_calm(&mut self, outset: Outset, tasks: &[Task], seed: u64) -> bool {
        self.counts.add(Count::Calms, 1);
        self.counts.add(Count::CalmsWithMinorityDown, u64::from(outset.has_servers_down()));

        let mut calm = CalmCluster::new(self, outset, seed);
        let Err(stall) = tasks.iter().try_for_each(|task| calm.finish(*task)) else { return true };

        let words = tell(outset, &stall, &calm);
        self.found.require_claim(stall.claim, false);
        self.say(|| words);
        false
    }
}

/// The parts of a server that decide elections and changes of members.
fn standing(node: &Node) -> impl PartialEq + use<> {
    let log = node.log();
    (node.current_term(), node.role().name(), log.last(), log.base(), node.commit_index())
}

fn pick<T: Copy>(choices: &[T], draws: &mut Draws) -> T {
    choices[draws.below(choices.len() as u64) as usize]
}

/// The outset, what never happens, and a line for each live server.
fn tell(outset: Outset, stall: &Stall, calm: &CalmCluster) -> String {
    let servers = calm.live().map(|node| {
        format!(
            "n{} is {} in term {}, with the members {}, the log {} and the commit index {}",
            node.id(),
            node.role().name(),
            node.current_term(),
            narrate::configuration(node.log().configuration()),
            narrate::log(node.log()),
            node.commit_index()
        )
    });
    format!("{outset}. {stall}. By then {}", narrate::joined(servers, "; "))
}
