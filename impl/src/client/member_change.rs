//! Describes a change of the members, with the addresses of the new ones, and why it may fail.

use std::collections::{BTreeMap, BTreeSet};

use quorate_spec::{Configuration, NodeId, Target};
use serde::{Deserialize, Serialize};
use thiserror::Error;

use crate::driver::errors::{ChangeError, Stopped};
use crate::peers::introduction::is_address;

/// A change of the members, for [`Handle::change`](crate::Handle::change). All its parts take effect together.
///
/// ```
/// # use quorate::{MemberChange, NodeId};
/// let replace = MemberChange::new().remove(NodeId(3)).add_voter(NodeId(4), "10.0.0.4:7000");
/// ```
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[must_use]
pub struct MemberChange {
    pub(super) add: BTreeMap<NodeId, String>,
    /// The new members that do not vote.
    learners: BTreeSet<NodeId>,
    promote: BTreeSet<NodeId>,
    pub(super) remove: BTreeSet<NodeId>,
    /// Not among the bytes of a change, which releases have fixed. An errand carries it after them.
    #[serde(skip)]
    pub(super) insists: bool,
}

/// Why a change of the members was not confirmed, and what to do next.
#[derive(Clone, PartialEq, Eq, Debug, Error, Serialize, Deserialize)]
#[non_exhaustive]
pub enum MemberError {
    /// Nothing happened. The change is impossible, or would stop all writes, for this reason.
    #[error("nothing was changed: {0}")]
    Refused(String),
    /// Nothing happened. A new member has not answered at its address.
    #[error(
        "nothing was changed, because the leader cannot reach node {id}: {reason}. Check that node \
         {id} runs at this address, and waits to join"
    )]
    Unreachable {
        /// The new member.
        id: NodeId,
        /// Why the last attempt failed.
        reason: String,
    },
    /// Nothing happened. No leader could be asked.
    #[error("nothing was changed, because no leader could be asked: try again")]
    NoLeader,
    /// While this change waited for its new voters to catch up, another one has undone it, or a part of it.
    #[error("{}", ChangeError::Replaced)]
    Replaced,
    /// The leader stopped, lost its leadership or its connection before the change was complete.
    #[error("{}", ChangeError::OutcomeUnknown)]
    OutcomeUnknown,
    /// Nothing happened. This node has stopped.
    #[error("{}", Stopped)]
    Stopped,
}

impl MemberChange {
    /// A change of nothing.
    pub fn new() -> MemberChange {
        MemberChange::default()
    }

    /// Adds a voter that listens at this `host:port`. It votes once it has caught up.
    pub fn add_voter(mut self, id: NodeId, address: impl Into<String>) -> MemberChange {
        self.add.insert(id, address.into());
        self.learners.remove(&id);
        self
    }

    /// Adds a learner that listens at this `host:port`.
    pub fn add_learner(mut self, id: NodeId, address: impl Into<String>) -> MemberChange {
        self.add.insert(id, address.into());
        self.learners.insert(id);
        self
    }

    /// Makes a learner a voter.
    pub fn promote(mut self, id: NodeId) -> MemberChange {
        self.promote.insert(id);
        self
    }

    /// Removes a voter or a learner.
    pub fn remove(mut self, id: NodeId) -> MemberChange {
        self.remove.insert(id);
        self
    }

    /// Makes the change although the new voters have no majority that answers. **All writes then stop until the
    /// silent voters return, and no further change can undo that.** Serializing a change leaves this setting out.
    pub fn even_if_writes_stop(mut self) -> MemberChange {
        self.insists = true;
        self
    }

    /// The present voters, if this change does nothing but give up the new voters of a change that still waits
    /// for them. `after` lacks the voters that those were to replace.
    pub(super) fn undoing(&self, present: &Configuration, after: &Target) -> Option<Target> {
        let waiting = present.target.as_ref()?;
        let is_new = |id: &NodeId| waiting.voters.contains(id) && !present.voters.contains(id);
        let gives_up = !self.remove.is_empty()
            && self.remove.iter().all(is_new)
            && after.voters.iter().all(|id| present.voters.contains(id));
        if !gives_up {
            return None;
        }

        let learners = after.learners.iter().copied().filter(|id| !present.voters.contains(id));
        Some(Target { voters: present.voters.clone(), learners: learners.collect() })
    }

    /// Whether these members have all that this change asks for. A learner may have been promoted since.
    pub(super) fn is_part_of(&self, Target { voters, learners }: &Target) -> bool {
        let is_member = |id: &NodeId| voters.contains(id) || learners.contains(id);
        let mut new_voters =
            self.add.keys().filter(|id| !self.learners.contains(id)).chain(&self.promote);

        new_voters.all(|id| voters.contains(id))
            && self.learners.iter().all(is_member)
            && !self.remove.iter().any(is_member)
    }

    /// The members after this change, or why it makes no sense. `address_of` knows the present members.
    pub(super) fn after(
        &self,
        before: &Target,
        address_of: impl Fn(NodeId) -> Option<String>,
    ) -> Result<Target, String> {
        let mut voters: BTreeSet<NodeId> = before.voters.iter().copied().collect();
        let mut learners: BTreeSet<NodeId> = before.learners.iter().copied().collect();

        for id in &self.remove {
            if !voters.remove(id) && !learners.remove(id) {
                return Err(format!("node {id} is no member, so it cannot be removed"));
            }
        }

        for id in &self.promote {
            if !learners.remove(id) {
                return Err(format!("node {id} is no learner, so it cannot be promoted"));
            }
            voters.insert(*id);
        }

        for (id, address) in &self.add {
            if before.voters.contains(id) || before.learners.contains(id) {
                return Err(format!("node {id} is a member already"));
            }
            if !is_address(address) {
                return Err(format!("{address:?} is not HOST:PORT, for example 10.0.0.1:7000"));
            }

            let is_there = |other: &&NodeId| {
                let other = self.add.get(other).cloned().or_else(|| address_of(**other));
                other.is_some_and(|other| other.eq_ignore_ascii_case(address))
            };
            if let Some(other) = voters.iter().chain(&learners).find(is_there) {
                return Err(format!(
                    "node {other} is at {address} already: give node {id} an address of its own, or \
                     remove node {other} in the same change"
                ));
            }

            if self.learners.contains(id) {
                learners.insert(*id);
            } else {
                voters.insert(*id);
            }
        }

        Ok(Target {
            voters: voters.into_iter().collect(),
            learners: learners.into_iter().collect(),
        })
    }
}

impl From<ChangeError> for MemberError {
    fn from(error: ChangeError) -> MemberError {
        use quorate_spec::Refusal::{NoCommitInTerm, NotLeader};
        match error {
            ChangeError::Refused(NotLeader { .. } | NoCommitInTerm) => MemberError::NoLeader,
            ChangeError::Refused(refusal) => MemberError::Refused(refusal.to_string()),
            ChangeError::Unknown(_) => MemberError::Refused(error.to_string()),
            ChangeError::Replaced => MemberError::Replaced,
            ChangeError::OutcomeUnknown => MemberError::OutcomeUnknown,
            ChangeError::Stopped(_) => MemberError::Stopped,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::client::membership::Errand;

    /// The members 1 and 2 vote, and 3 learns. Each is at `host-ID:1`.
    fn after(change: &MemberChange) -> Result<(Vec<u64>, Vec<u64>), String> {
        let ids = |ids: &[u64]| ids.iter().copied().map(NodeId).collect();
        let before = Target { voters: ids(&[1, 2]), learners: ids(&[3]) };
        let after = change.after(&before, |id| Some(format!("host-{id}:1")))?;
        Ok([after.voters, after.learners].map(|ids| ids.iter().map(|id| id.0).collect()).into())
    }

    #[test]
    fn two_members_never_share_an_address_but_a_successor_takes_it_over() {
        let add = |address| MemberChange::new().add_voter(NodeId(4), address);
        for change in [add("HOST-2:1"), add("host-3:1"), add("a:1").add_learner(NodeId(5), "a:1")] {
            assert!(
                after(&change).is_err_and(|it| it.contains("an address of its own")),
                "{change:?}"
            );
        }
        assert_eq!(after(&add("host-2:1").remove(NodeId(2))), Ok((vec![1, 4], vec![3])));
        assert!(after(&add("http://a:1")).is_err_and(|it| it.contains("is not HOST:PORT")));
    }

    /// A follower sends these bytes to its leader, in protocol 5.
    #[test]
    fn the_bytes_of_a_change_and_of_its_errors_never_change()
    -> Result<(), Box<dyn std::error::Error>> {
        let change =
            MemberChange::new().add_learner(NodeId(4), "a:1").promote(NodeId(3)).remove(NodeId(2));
        assert_eq!(after(&change), Ok((vec![1, 3], vec![4])));
        assert_eq!(
            Errand::Change(change.clone()).to_bytes(),
            b"\x00\x01\x04\x03a:1\x01\x04\x01\x03\x01\x02"
        );
        let insisting = Errand::Change(change.clone().even_if_writes_stop()).to_bytes();
        assert_eq!(insisting, b"\x00\x01\x04\x03a:1\x01\x04\x01\x03\x01\x02\x01");
        let read_by_release_5 = postcard::from_bytes(&insisting)?;
        assert!(matches!(read_by_release_5, Errand::Change(it) if it == change));
        assert_eq!(Errand::Fitness(quorate_spec::Index(7)).to_bytes(), [1, 7]);
        let errors = [
            MemberError::Refused("a".to_owned()),
            MemberError::Unreachable { id: NodeId(4), reason: "b".to_owned() },
            MemberError::NoLeader,
            MemberError::Replaced,
            MemberError::OutcomeUnknown,
        ];
        assert_eq!(postcard::to_vec(&errors)?, b"\x00\x01a\x01\x04\x01b\x02\x03\x04");
        Ok(())
    }
}
