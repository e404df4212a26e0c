//! Names the settings that a check accepts, although they have no effect or make its verdict misleading.
//! A release has accepted each of them, so none may become an error.

use quorate_spec::NodeId;

use super::ClusterSettings;
use crate::server::members::TargetMembers;
use crate::state_space::slice::{Established, Slice};

impl ClusterSettings {
    /// A sentence for each such setting. `slice` is the one that these settings describe.
    #[must_use]
    pub fn notes(&self, slice: &Slice) -> Vec<&'static str> {
        let quorums = ["quorum", "election-quorum", "commit-quorum"];
        let is_off = |name| self.switch(name, true) == Ok(false);
        let is_flaky = slice.established.is_some();

        let notes = [
            (
                quorums.iter().all(|name| self.value(name).is_some()),
                "--quorum has no effect, because --election-quorum and --commit-quorum replace it.",
            ),
            (
                slice.actors && is_off("instant-writes"),
                "--no-instant-writes has no effect, because the writes of actors are durable at once.",
            ),
            (
                slice.actors && is_off("late-votes"),
                "--no-late-votes has no effect, because any message of actors may be late.",
            ),
            (
                is_flaky && slice.transfers > 0,
                "--transfers ends n0's leadership on purpose. With --flaky, that counts as a disruption.",
            ),
            (
                is_flaky && slice.changes.iter().any(|to| !to.voters.contains(&0)),
                "--change ends n0's leadership on purpose. With --flaky, that counts as a disruption.",
            ),
            (
                slice.established.is_some_and(|premise| flaky_servers_may_elect(slice, premise)),
                "--flaky names a majority, which Raft allows to elect a leader. That counts as a disruption.",
            ),
        ];
        notes.into_iter().filter(|(applies, _)| *applies).map(|(_, note)| note).collect()
    }
}

fn flaky_servers_may_elect(slice: &Slice, premise: Established) -> bool {
    let is_flaky = |id: NodeId| premise.flaky.contains(&id.0);
    let first = slice.first_configuration();
    let of = |to: &TargetMembers| first.enter_joint(&to.target()).leave();
    let start = premise.members.as_ref().map_or(first.clone(), of);

    // While an operator asks for campaigns, no time passes and no promise ends.
    !slice.campaigns && slice.changes.iter().map(of).chain([start]).any(|it| it.is_quorum(is_flaky))
}
