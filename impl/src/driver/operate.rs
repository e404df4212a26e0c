//! Handles the requests of operators: status, campaign, membership change, leadership transfer,
//! snapshot and shutdown.

use quorate_spec::{Input, NodeId, Refusal, Target};

use super::Driver;
use crate::driver::control::{Control, Status};
use crate::driver::errors::{ChangeError, StopReason};
use crate::driver::leadership_transfers;
use crate::runtime::host::NodeHost;
use crate::storage::record::ContentSource;

impl<H: NodeHost> Driver<H> {
    /// Handles one request. Membership changes and transfers are answered when they complete. The
    /// caller may have gone by then, so a failed answer is ignored.
    pub(super) fn asked(&mut self, control: Control) -> Result<(), StopReason> {
        match control {
            Control::Status(answer) => {
                let _ = answer.send(self.status());
            }
            Control::Followers(answer) => {
                let _ = answer.send(super::followers::of(&self.node, self.clock.now()));
            }
            Control::RollCall(answer) => {
                let _ = answer.send(self.roll_call());
            }
            // No request for a vote could leave yet.
            Control::Campaign(answer) if self.upkeep.choosing.is_some() => {
                let _ = answer.send(None);
            }
            Control::Campaign(answer) if self.snapshots.is_lost() => {
                let _ = answer.send(Some(Refusal::CannotLead(self.node.id())));
            }
            Control::Campaign(answer) => {
                self.step(Input::Campaign, ContentSource::Protocol)?;
                let _ = answer.send(self.effects.refused.first().copied());
            }
            Control::ChangeMembers(target, answer) => {
                if let Some(unknown) = self.unknown_in(&target) {
                    let _ = answer.send(Err(ChangeError::Unknown(unknown)));
                    return Ok(());
                }
                self.step(Input::ChangeMembers(target.clone()), ContentSource::Protocol)?;
                let refused = self.effects.refused.first().copied();
                self.changes.asked(&self.node, target, refused, answer);
                self.changes.warn_of_silence(&self.node, &self.protocol.params, self.clock.now());
                self.changes.answer_if_ended(&self.node);
            }
            Control::Transfer(to, answer) => {
                let now = self.clock.now();
                let params = &self.protocol.params;
                let until = leadership_transfers::deadline(params, now);
                let successor = || leadership_transfers::successor(&self.node, params, now);
                // Without a successor, the protocol refuses with the reason.
                let to = to.or_else(successor).unwrap_or(self.node.id());
                self.step(Input::TransferLeadership(to), ContentSource::Protocol)?;
                let refused = self.effects.refused.first().copied();
                self.transfers.asked(&self.node, to, refused, answer, until);
                self.transfers.answer_if_ended(&self.node, now);
            }
            Control::Snapshot(answer) => self.operator_wants_snapshot(answer)?,
            Control::Upkeep(event) => self.upkeep_event(event)?,
            Control::Added(envelope) => self.receive_added(envelope)?,
            Control::Shutdown => self.shut_down()?,
        }
        Ok(())
    }

    /// A new member that this leader has no address for, or knows with another directory.
    fn unknown_in(&self, Target { voters, learners }: &Target) -> Option<NodeId> {
        let present = |id: &NodeId| {
            let mut members = self.node.log().configuration().members();
            *id == self.node.id() || members.any(|member| member == *id)
        };
        let mut coming = voters.iter().chain(learners).copied().filter(|id| !present(id));
        let is_unknown = |id: NodeId| !self.outbox.knows(id) || self.agreement.objects_to(id);
        coming.find(|id| self.node.is_leader() && is_unknown(*id))
    }

    fn status(&self) -> Status {
        let node = &self.node;
        Status {
            id: node.id(),
            role: node.role().name(),
            term: node.current_term(),
            voted_for: node.voted_for(),
            leader: node.leader(),
            base: node.log().base(),
            configuration: node.log().configuration().clone(),
            last: node.log().last(),
            durable_index: node.durable_index(),
            commit_index: node.commit_index(),
            applied: self.published.last_applied(),
            unwritten: node.unwritten().len(),
            held: self.outbox.held(),
            waiting: self.pending.len(),
            waiting_reads: self.reads.len(),
            handing_over_to: node.leadership().and_then(|it| it.transfer).map(|it| it.to),
            dropped: self.observer.metrics.dropped.get(),
            pauses: self.observer.pauses(),
        }
    }
}
