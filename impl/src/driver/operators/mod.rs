//! Handles the requests of operators: status, campaign, membership change, leadership transfer,
//! snapshot and shutdown.

mod changes;
pub(crate) mod followers;
pub(crate) mod leadership_transfers;
pub(crate) mod roll_call;

use quorate_spec::{Index, Input, Instant, Node, NodeId, Params, Refusal, Target};
use tracing::warn;

use self::changes::{ChangeAnswer, Changes};
use self::leadership_transfers::{TransferAnswer, Transfers, successor};
use self::roll_call::RollCall;
use super::Driver;
use crate::driver::control::{Control, Status};
use crate::driver::errors::{ChangeError, StopReason};
use crate::driver::upkeep::snapshot_work::{SnapshotAnswer, SnapshotError};
use crate::runtime::host::NodeHost;
use crate::storage::record::ContentSource;

/// The operators that wait for the end of their request.
#[derive(Default)]
pub(crate) struct Operators {
    changes: Changes,
    transfers: Transfers,
    /// Each of these waits for a snapshot that covers its entry.
    snapshots: Vec<(Index, SnapshotAnswer)>,
}

impl Operators {
    /// Answers the operators whose membership change or leadership transfer has ended.
    pub(super) fn stepped(&mut self, node: &Node, params: &Params, now: Instant) {
        self.changes.warn_of_silence(node, params, now);
        self.changes.answer_if_ended(node);
        self.transfers.answer_if_ended(node, now);
    }

    pub(super) fn await_snapshot(&mut self, covering: Index, answer: SnapshotAnswer) {
        self.snapshots.retain(|(_, answer)| !answer.is_closed());
        self.snapshots.push((covering, answer));
    }

    /// Answers the operators for whom a snapshot up to `last` is enough.
    pub(super) fn answer_snapshot(&mut self, last: Index, failure: Option<&str>) {
        for (_, answer) in self.snapshots.extract_if(.., |(at, _)| *at <= last) {
            let outcome = match failure {
                Some(why) => Err(SnapshotError::Failed(why.to_owned())),
                None => Ok(last),
            };
            // The operator may have stopped waiting.
            let _ = answer.send(outcome);
        }
    }
}

impl<H: NodeHost> Driver<H> {
    /// Handles one request. Membership changes and transfers are answered when they complete. The
    /// caller may have gone by then, so a failed answer is ignored.
    pub(super) fn asked(&mut self, control: Control) -> Result<(), StopReason> {
        match control {
            Control::Status(answer) => {
                let _ = answer.send(self.status());
            }
            Control::Followers(answer) => {
                let _ = answer.send(followers::of(&self.node, self.clock.now()));
            }
            Control::RollCall(answer) => {
                let _ =
                    answer.send(RollCall::of(&self.node, &self.protocol.params, &self.snapshots));
            }
            Control::Campaign(answer) => {
                let _ = answer.send(self.campaign()?);
            }
            Control::ChangeMembers(target, answer) => self.change_members(target, answer)?,
            Control::Transfer(to, answer) => self.transfer(to, answer)?,
            Control::Snapshot(answer) => self.operator_wants_snapshot(answer)?,
            Control::Upkeep(event) => self.upkeep_event(event)?,
            Control::Shutdown => self.shut_down()?,
        }
        Ok(())
    }

    /// Starts an election, or returns why not.
    fn campaign(&mut self) -> Result<Option<Refusal>, StopReason> {
        if self.snapshots.is_lost() || self.members.waits_alone() {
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
        self.operators.changes.asked(&self.node, target, self.refusal(), answer);

        // The step did not know of this operator yet, and the change may be complete already.
        self.operators.changes.warn_of_silence(&self.node, &self.protocol.params, self.clock.now());
        self.operators.changes.answer_if_ended(&self.node);
        Ok(())
    }

    fn transfer(&mut self, to: Option<NodeId>, answer: TransferAnswer) -> Result<(), StopReason> {
        let now = self.clock.now();
        let params = &self.protocol.params;
        let until = leadership_transfers::deadline(params, now);
        let to = to.or_else(|| successor(&self.node, params, now));
        // Without a successor, the protocol refuses with the reason.
        let to = to.unwrap_or(self.node.id());

        self.step(Input::TransferLeadership(to), ContentSource::Protocol)?;
        self.operators.transfers.asked(&self.node, to, self.refusal(), answer, until);
        self.operators.transfers.answer_if_ended(&self.node, now);
        Ok(())
    }

    /// Lets a voter lead that may be in better order.
    pub(super) fn hand_over(&mut self, reason: &str) -> Result<(), StopReason> {
        let Some(to) = successor(&self.node, &self.protocol.params, self.clock.now()) else {
            return Ok(());
        };
        warn!(%to, reason, "the node hands its leadership over");
        self.step(Input::TransferLeadership(to), ContentSource::Protocol)
    }

    /// Lets the scrub make its last repairs, after which it asks for the shutdown again.
    fn shut_down(&mut self) -> Result<(), StopReason> {
        match self.upkeep.scrub.take() {
            // Repairs need the machine's state.
            Some(scrub) if !self.delivery.lacks_state => {
                scrub.send(()).map_err(|()| StopReason::Shutdown)
            }
            _ => Err(StopReason::Shutdown),
        }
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
        let is_unknown =
            |id: &NodeId| !self.outbox.knows(*id) || self.members.agreement.objects_to(*id);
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
            applied: self.clients.published.last_applied(),
            unwritten: node.unwritten().len(),
            held: self.outbox.held(),
            waiting: self.clients.pending.len(),
            waiting_reads: self.clients.reads.len(),
            handing_over_to: node.leadership().and_then(|it| it.transfer).map(|it| it.to),
            dropped: self.observer.metrics.dropped.get(),
            pauses: self.observer.pauses(),
        }
    }
}
