//! Passes the proposals and the reads of clients to the protocol, many in each step.

pub(crate) mod earlier_reads;
mod gathering;
pub(crate) mod reads;

use std::sync::Arc;

use quorate_spec::{Effects, Input, Instant, ReadView, Refusal};
use quorate_sync::Published;
use tokio::sync::watch;

use self::earlier_reads::EarlierReadsSearch;
use self::gathering::Gathering;
use self::reads::ReadRounds;
use super::Driver;
use crate::driver::errors::StopReason;
use crate::machine::errors::ProposeError;
use crate::machine::pending::{Answers, PendingProposals, Proposal, refuse_unfit};
use crate::runtime::host::NodeHost;
use crate::storage::record::{ContentSource, Payload};

/// How often the driver lets other tasks run before it proposes, as long as they bring further proposals.
const GATHERING_TURNS: usize = 8;

/// The clients that wait for the node, and what all clients see of it.
pub(crate) struct Clients {
    pub(super) pending: PendingProposals,
    pub(super) gathering: Gathering,
    /// Whether the last batch of reads had only one.
    was_lone_read: bool,
    pub(super) reads: ReadRounds,
    pub(crate) earlier_reads: EarlierReadsSearch,
    pub(super) published: Arc<Published>,
    pub(crate) view: watch::Sender<ReadView>,
}

impl Clients {
    /// `run` differs each time that the node starts.
    pub(crate) fn new(
        run: u64,
        earlier_reads: EarlierReadsSearch,
        published: Arc<Published>,
        first_view: ReadView,
    ) -> Clients {
        Clients {
            pending: PendingProposals::default(),
            gathering: Gathering::default(),
            was_lone_read: false,
            reads: ReadRounds::new(run),
            earlier_reads,
            published,
            view: watch::Sender::new(first_view),
        }
    }

    /// Publishes this view to readers. Returns whether its term or leader is new.
    ///
    /// Subscribers are not woken if only the end of the lease moved: that happens with every answer
    /// of a peer.
    pub(super) fn publish(&self, view: ReadView) -> bool {
        self.published.publish(view);

        let mut before = view;
        self.view.send_if_modified(|shown| {
            before = std::mem::replace(shown, view);
            let keeps_lease = before.lease_until.is_some() && view.lease_until.is_some();
            let is_otherwise_equal = ReadView { lease_until: view.lease_until, ..before } == view;
            !(keeps_lease && is_otherwise_equal)
        });
        (before.term, before.leader) != (view.term, view.leader)
    }
}

impl<H: NodeHost> Driver<H> {
    /// Without room, proposals stay in their queue.
    pub(super) fn has_room_for_proposals(&self) -> bool {
        self.node.unwritten().len() < self.limits.unwritten_writes
            && self.clients.pending.len() < self.limits.waiting_proposals
            && !self.snapshots.holds_log()
    }

    /// Lets other clients propose first, until the expected ones have, or a turn brings no further one.
    pub(super) async fn gather_proposals(&mut self) {
        let most = self.upkeep.proposals_per_write(&self.limits);
        let taken = &mut self.inputs.taken_proposals;

        for _ in 0..GATHERING_TURNS {
            if taken.len() == most || self.clients.gathering.is_complete(taken.len()) {
                break;
            }
            tokio::task::yield_now().await;

            let before = taken.len();
            while taken.len() < most
                && let Ok(proposal) = self.inputs.proposals.try_recv()
            {
                taken.push(proposal);
            }
            if taken.len() == before {
                break;
            }
        }
    }

    /// Proposes everything taken from the clients' queue as one write.
    pub(super) fn propose(&mut self) -> Result<(), StopReason> {
        refuse_unfit(&mut self.inputs.taken_proposals, &self.node);
        let taken = &self.inputs.taken_proposals;
        if taken.is_empty() {
            return Ok(());
        }

        // The protocol gets only the number of the commands. Their bytes go to the storage.
        let count = taken.len();
        let input = Input::Propose { count: count as u64 };
        let payloads = taken.iter().map(|proposal| Payload::clone(&proposal.payload)).collect();
        let now = self.take_step(input, ContentSource::Clients(payloads))?;

        if self.effects.proposed.is_some() {
            let most = self.upkeep.proposals_per_write(&self.limits);
            let last = self.node.log().last().index;
            self.clients.gathering.proposed(count, most, last, now, self.observer.usual_write);
        }

        // Includes waiting reads, so that their heartbeat round travels with the entries and a
        // flood of proposals cannot starve them.
        self.take_waiting_reads();
        self.ask_for_reads()?;
        self.transmit(now)
    }

    /// Lets the clients of this step's proposals wait for their commit, or tells them why the protocol has
    /// refused.
    pub(super) fn settle_proposals(&mut self, effects: &Effects) {
        let answers = self.inputs.taken_proposals.drain(..).map(|proposal| proposal.answer);

        match effects.proposed {
            Some(proposed) => self.clients.pending.proposed(proposed, answers.collect()),
            None => {
                let error = error_for(&effects.refused);
                for answer in answers {
                    answer.send(Err(error.clone()));
                }
            }
        }
    }

    /// Wakes the clients of applied commands. The state machine's thread would have to wake another thread for each.
    pub(super) fn answer(&mut self, answers: Answers) {
        let queued = self.inputs.proposals.len();
        self.clients.gathering.answered(answers.len(), answers.last, queued, self.clock.now());
        drop(answers);
    }

    /// Answers the clients whose proposals or outcomes are still in a queue of a node that stops.
    pub(super) fn refuse_proposals(&mut self) {
        self.inputs.answers.close();
        while let Ok(answers) = self.inputs.answers.try_recv() {
            drop(answers);
        }

        self.inputs.proposals.close();
        while let Ok(Proposal { answer, .. }) = self.inputs.proposals.try_recv() {
            answer.send(Err(ProposeError::Stopped));
        }
    }

    /// Lets other clients ask first: each round costs two packets for each peer, however many reads it serves.
    /// A lone client has nobody to wait for.
    pub(super) async fn gather_reads(&mut self) {
        let is_lone_client = self.clients.was_lone_read
            && self.inputs.taken_reads.len() == 1
            && self.clients.reads.is_idle();
        if !is_lone_client {
            tokio::task::yield_now().await;
        }

        self.take_waiting_reads();
        self.clients.was_lone_read = self.inputs.taken_reads.len() == 1;
    }

    fn take_waiting_reads(&mut self) {
        while let Ok(reader) = self.inputs.readers.try_recv() {
            self.inputs.taken_reads.push(reader);
        }
    }

    /// Starts the waiting reads and sends their heartbeat round to the peers.
    pub(super) fn start_reads(&mut self) -> Result<(), StopReason> {
        if let Some(now) = self.ask_for_reads()? {
            self.transmit(now)?;
        }
        Ok(())
    }

    /// Passes the waiting reads to the node, without sending anything to the peers yet. Returns the time of
    /// the last step, if there was one.
    fn ask_for_reads(&mut self) -> Result<Option<Instant>, StopReason> {
        self.clients.reads.queue(self.inputs.taken_reads.drain(..));
        if self.members.is_shut_out() {
            self.clients.reads.refuse_all(Refusal::NotAVoter);
        }

        let mut asked_at = None;
        while let Some(token) = self.clients.reads.ask() {
            asked_at = Some(self.take_step(Input::Read(token), ContentSource::Protocol)?);
        }
        Ok(asked_at)
    }

    /// Takes the index of the first linearizable read as the bound of the reads before this node's start. Starts a
    /// read if no client does.
    pub(super) fn bound_earlier_reads(&mut self) -> Result<(), StopReason> {
        let Clients { earlier_reads, reads, .. } = &mut self.clients;
        earlier_reads.end_with(reads.first_index());
        if earlier_reads.has_ended() {
            return Ok(());
        }

        let may_read = self.node.leader().is_some() && !self.members.is_shut_out();
        let now = self.clock.now();
        let Some(token) = earlier_reads.next_read(reads, may_read, now) else { return Ok(()) };

        let now = self.take_step(Input::Read(token), ContentSource::Protocol)?;
        self.transmit(now)?;
        // A sole voter answers in the same step.
        self.clients.earlier_reads.end_with(self.clients.reads.first_index());
        Ok(())
    }
}

/// What clients hear when the protocol has refused their proposals.
fn error_for(refused: &[Refusal]) -> ProposeError {
    let error = refused.iter().find_map(|refusal| match refusal {
        Refusal::NotLeader { leader } => Some(ProposeError::NotLeader { leader: *leader }),
        Refusal::TransferInFlight => Some(ProposeError::HandingOver),
        _ => None,
    });
    error.unwrap_or(ProposeError::Overloaded)
}
