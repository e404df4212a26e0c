//! Handles the requests of operators: status, campaign, membership change, leadership transfer,
//! snapshot and shutdown.

use quorate_spec::{Input, NodeId, Refusal, Target};

use super::Driver;
use crate::driver::changes::ChangeAnswer;
use crate::driver::control::{Control, Status};
use crate::driver::errors::{ChangeError, StopReason};
use crate::driver::leadership_transfers::{self, TransferAnswer};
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
            Control::Campaign(answer) => {
                let _ = answer.send(self.campaign()?);
            }
            Control::ChangeMembers(target, answer) => self.change_members(target, answer)?,
            Control::Transfer(to, answer) => self.transfer(to, answer)?,
            Control::Snapshot(answer) => self.operator_wants_snapshot(answer)?,
            Control::Upkeep(event) => self.upkeep_event(event)?,
            Control::Added(envelope) => self.receive_added(envelope)?,
            Control::Shutdown => self.shut_down()?,
        }
        Ok(())
    }

    /// Starts an election, or returns why not.
    fn campaign(&mut self) -> Result<Option<Refusal>, StopReason> {
        // While the founders choose their first state, no request for a vote could leave.
        if self.upkeep.choosing.is_some() {
            return Ok(None);
        }
        if self.snapshots.is_lost() {
            return Ok(Some(Refusal::CannotLead(self.node.id())));
        }

        self.step(Input::Campaign, ContentSource::Protocol)?;
        Ok(self.refusal())
    }

    fn change_members(&mut self, target: Target, answer: ChangeAnswer) -> Result<(), StopReason> {
        if let Some(unknown) = self.unknown_in(&target) {
            let _ = answer.send(Err(ChangeError::Unknown(unknown)));
            return Ok(());
        }

        self.step(Input::ChangeMembers(target.clone()), ContentSource::Protocol)?;
        self.changes.asked(&self.node, target, self.refusal(), answer);

        // The step did not know of this operator yet, and the change may be complete already.
        self.changes.warn_of_silence(&self.node, &self.protocol.params, self.clock.now());
        self.changes.answer_if_ended(&self.node);
        Ok(())
    }

    fn transfer(&mut self, to: Option<NodeId>, answer: TransferAnswer) -> Result<(), StopReason> {
        let now = self.clock.now();
        let params = &self.protocol.params;
        let until = leadership_transfers::deadline(params, now);
        let to = to.or_else(|| leadership_transfers::successor(&self.node, params, now));
        // Without a successor, the protocol refuses with the reason.
        let to = to.unwrap_or(self.node.id());

        self.step(Input::TransferLeadership(to), ContentSource::Protocol)?;
        self.transfers.asked(&self.node, to, self.refusal(), answer, until);
        self.transfers.answer_if_ended(&self.node, now);
        Ok(())
    }

    /// Why the protocol has refused the input of the latest step.
    fn refusal(&self) -> Option<Refusal> {
        self.effects.refused.first().copied()
    }

    /// A new member that this leader has no address for, or knows with another directory.
    fn unknown_in(&self, Target { voters, learners }: &Target) -> Option<NodeId> {
        if !self.node.is_leader() {
            return None;
        }

        let present = self.node.log().configuration();
        let is_new = |id: &NodeId| *id != self.node.id() && !present.members().any(|it| it == *id);
        let is_unknown = |id: &NodeId| !self.outbox.knows(*id) || self.agreement.objects_to(*id);
        voters.iter().chain(learners).copied().filter(is_new).find(is_unknown)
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
