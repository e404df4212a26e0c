//! Finds the settings that have no effect, or that make a verdict misleading.
//!
//! A check refuses the first kind. A saved run may still name them, so they do describe a slice.

use quorate_spec::NodeId;

use super::{ClusterSettings, SettingError};
use crate::server::members::TargetMembers;
use crate::state_space::slice::{Established, Slice};

impl ClusterSettings {
    /// Refuses the first setting that others overrule. `slice` is the one that these settings describe.
    pub(crate) fn have_effect(&self, slice: &Slice) -> Result<(), SettingError> {
        let quorums = ["quorum", "election-quorum", "commit-quorum"];
        let is_off = |name| self.switch(name, true) == Ok(false);

        let (name, why) = if quorums.iter().all(|name| self.value(name).is_some()) {
            ("quorum", "election-quorum and commit-quorum replace it: leave it out")
        } else if slice.actors && is_off("instant-writes") {
            ("instant-writes", "the writes of actors are durable at once: turn it on")
        } else if slice.actors && is_off("late-votes") {
            ("late-votes", "any message of actors may be late: turn it on")
        } else {
            return Ok(());
        };
        Err(SettingError::new(name, format!("this has no effect, because {why}")))
    }

    /// A sentence for each setting that allows a leader to go, although that counts as a disruption.
    #[must_use]
    pub fn notes(&self, slice: &Slice) -> Vec<&'static str> {
        let is_flaky = slice.established.is_some();
        let notes = [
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
