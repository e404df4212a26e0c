//! The way of a write: its operations become a log entry, which the node proposes in a session.
//!
//! Each step calls the next: `log` makes a batch, `log_batch` shares an entry with other clients,
//! `log_group` encodes the entry and waits for its replies, and `propose` repeats it after a change of leader.

use std::sync::{Arc, MutexGuard, PoisonError};

use quorate::{NodeId, ProposeError, Session};
use tokio::time::timeout;

use super::caller::{Caller, CallerKind, NO_LEADER, NO_ROOM, NOT_UPGRADED, Unanswered};
use super::gathering::SHARED_BYTES;
use super::proposals::{LONGEST, PAUSE, Proposals, STATE_DIFFERS, aside};
use crate::resp::LONGEST_REPLY;
use crate::store::effects::DEFERRED;
use crate::store::entry::{self, ClientBatch, CommandBatch};
use crate::store::operation::StoreOperation;
use crate::store::waiting::ClientRoom;
use crate::store::{SHORT_REPLIES, kept_replies};

const OVERLOADED: &str = "the cluster is overloaded";

impl Proposals {
    /// Logs the operations as one batch, and returns their replies.
    pub(crate) async fn log(
        &self,
        operations: Vec<StoreOperation<'_>>,
        caller: &Caller,
    ) -> Result<Vec<u8>, Unanswered> {
        self.init_wait.refuse()?;
        self.refuse_if_removed()?;

        let level = self.learn_level(caller).await?;
        if operations.iter().any(|operation| operation.level() > level) {
            return Err(Unanswered::Refused(NOT_UPGRADED));
        }

        let expects_replies = !operations.is_empty();
        let Caller { database, protocol, is_transaction, .. } = *caller;
        let batch =
            ClientBatch::Commands(CommandBatch { database, protocol, is_transaction, operations });

        let replies = match self.reserve_room(&batch, caller)? {
            Some(caller) => Box::pin(self.log_batch(&batch, &caller)).await?,
            None => self.log_batch(&batch, caller).await?,
        };
        // The verdict may have come while the entry was under way.
        if self.node.state_differs() {
            return Err(Unanswered::Unknown(STATE_DIFFERS));
        }
        if expects_replies && replies.is_empty() {
            return Err(Unanswered::ReplyLost);
        }
        Ok(replies)
    }

    /// Takes the memory for long replies before the batch is logged, because the batch may remove their values.
    /// Returns a caller that keeps this memory, if the batch needs any.
    fn reserve_room(
        &self,
        batch: &ClientBatch<'_>,
        caller: &Caller,
    ) -> Result<Option<Caller>, Unanswered> {
        let bytes = self.store.now().long_reply_bytes(batch.located()).min(LONGEST_REPLY);
        if bytes <= SHORT_REPLIES {
            return Ok(None);
        }
        if !(caller.room)(bytes) {
            return Err(Unanswered::Refused(NO_ROOM));
        }

        let room = Arc::clone(&caller.room);
        let room = Arc::new(move |length: usize| room(length.max(bytes)));
        Ok(Some(Caller { room, ..caller.clone() }))
    }

    /// Logs a batch, with the batches of other clients if it can. Waits for reservations.
    async fn log_batch(
        &self,
        batch: &ClientBatch<'_>,
        caller: &Caller,
    ) -> Result<Vec<u8>, Unanswered> {
        let bytes = batch.operations().map(StoreOperation::bytes).sum();

        let mut may_share = caller.kind == CallerKind::Client;
        loop {
            let encoded = aside(bytes, || entry::encode_about(bytes, batch));
            let replies = if may_share && encoded.len() <= SHARED_BYTES {
                match self.writers.join(encoded, caller).await {
                    // A group gives up at once. This client tries again by itself, with its own patience.
                    Some(Err(Unanswered::Refused(_))) => {
                        may_share = false;
                        continue;
                    }
                    Some(outcome) => outcome?,
                    None => return Err(Unanswered::Unknown(NO_LEADER)),
                }
            } else {
                let rooms = vec![Arc::clone(&caller.room)];
                Box::pin(self.log_group(&[&encoded], rooms, None, caller)).await?.remove(0)
            };

            let is_deferred =
                replies.get(1..).is_some_and(|it| it.starts_with(DEFERRED.as_bytes()));
            if !is_deferred {
                return Ok(replies);
            }
            self.await_reservations(batch, caller).await?;
        }
    }

    /// Waits until no script has reserved the keys of this batch.
    async fn await_reservations(
        &self,
        batch: &ClientBatch<'_>,
        caller: &Caller,
    ) -> Result<(), Unanswered> {
        let mut changes = self.store.changes();
        while caller.still_waits() {
            // This node may not have applied the reservation yet, so it waits first.
            let _ = timeout(PAUSE, changes.changed()).await;
            if !self.store.now().defers(batch.located(), self.now()) {
                return Ok(());
            }
        }
        Err(Unanswered::Refused("scripts keep these keys busy"))
    }

    /// Logs batches as one entry, and returns the replies to each. Lost replies are empty.
    ///
    /// The replies come on one of two ways. This node hands them to the ticket when it applies the entry. And the
    /// response to the proposal has the short ones.
    pub(super) async fn log_group(
        &self,
        batches: &[&[u8]],
        rooms: Vec<ClientRoom>,
        holder: Option<u64>,
        caller: &Caller,
    ) -> Result<Vec<Vec<u8>>, Unanswered> {
        let bytes = batches.iter().map(|batch| batch.len()).sum();
        let mut ticket = self.store.waiting().enter(rooms);
        let number = ticket.number;
        let command = || aside(bytes, || entry::group(self.level(), number, holder, batches));

        let mut kept = tokio::select! {
            biased;
            Ok(replies) = &mut ticket.replies => return Ok(replies),
            response = self.propose(command, caller) => kept_replies(&response?),
        };
        kept.resize(batches.len(), Vec::new());

        let is_whole = kept.iter().all(|replies| !replies.is_empty());
        if is_whole && caller.kind != CallerKind::Scripts {
            return Ok(kept);
        }

        // Only this node builds long replies. It does not if a snapshot covers the entry.
        let later = Caller { patience: caller.patience, ..Caller::server() };
        let caught_up = tokio::select! {
            biased;
            Ok(replies) = &mut ticket.replies => return Ok(replies),
            caught_up = self.catch_up(&later) => caught_up,
        };
        match ticket.replies.try_recv() {
            Ok(replies) => Ok(replies),
            Err(_) if caught_up.is_err() && !caller.is_group() => Err(Unanswered::ReplyLost),
            Err(_) => Ok(kept),
        }
    }

    /// Returns the response of the state machine. It is empty if the replies were too long to be kept.
    async fn propose(
        &self,
        command: impl Fn() -> Vec<u8>,
        caller: &Caller,
    ) -> Result<Vec<u8>, Unanswered> {
        loop {
            let session = self.session(caller).await?;

            // All attempts have one number in the session, so the cluster applies at most one of them.
            let numbered = session.number(command());
            let mut may_be_logged = false;
            let outcome = loop {
                if caller.has_gone() {
                    break Err(ProposeError::Stopped);
                }

                let sent = self.in_time(numbered.send(&self.node), caller).await;
                let outcome = sent.unwrap_or(Err(ProposeError::OutcomeUnknown));
                may_be_logged |=
                    matches!(outcome, Err(ProposeError::OutcomeUnknown | ProposeError::Unsettled));

                match outcome {
                    Err(error) if caller.is_group() && !may_be_logged => break Err(error),
                    Err(error) if error.is_worth_resending() && caller.still_waits() => {
                        Box::pin(self.pause()).await
                    }
                    outcome => break outcome,
                }
            };
            drop(numbered);

            return match outcome {
                Ok(applied) => Ok(applied.response),
                // Nothing happened: this session has not been used for long.
                Err(ProposeError::SessionExpired) if !may_be_logged => {
                    session.forget();
                    continue;
                }
                Err(ProposeError::AnswerNotKept) => Ok(Vec::new()),
                Err(_) if may_be_logged => Err(Unanswered::Unknown(NO_LEADER)),
                Err(error) => Err(refusal(&error, self.node.view().leader)),
            };
        }
    }

    /// An idle session, or a new one.
    pub(super) async fn session(&self, caller: &Caller) -> Result<LentSession<'_>, Unanswered> {
        let idle = self.idle().pop();
        if idle.is_some() {
            return Ok(LentSession { proposals: self, session: idle });
        }
        if caller.kind == CallerKind::Group {
            // Each member then opens one, if it still waits.
            return Err(Unanswered::Refused(NO_LEADER));
        }

        let opening = self.node.open_session_until((caller.began + LONGEST).into_std());
        match self.in_time(opening, caller).await {
            Some(Ok(session)) => Ok(LentSession { proposals: self, session: Some(session) }),
            // A session that nobody uses changes no data.
            _ => Err(Unanswered::Refused(NO_LEADER)),
        }
    }

    fn idle(&self) -> MutexGuard<'_, Vec<Session>> {
        self.idle.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// What a client hears if no attempt was logged, and the last one has ended with this error.
fn refusal(error: &ProposeError, leader: Option<NodeId>) -> Unanswered {
    match error {
        // Without a leader, a full queue is only a symptom.
        ProposeError::Overloaded if leader.is_some() => Unanswered::Refused(OVERLOADED),
        _ => Unanswered::Refused(NO_LEADER),
    }
}

/// A session that returns to the idle ones at the end of this value.
pub(super) struct LentSession<'a> {
    proposals: &'a Proposals,
    session: Option<Session>,
}

impl LentSession<'_> {
    fn number(&self, command: Vec<u8>) -> quorate::Numbered<'_> {
        self.session.as_ref().expect("only `forget` takes the session").number(command)
    }

    fn forget(mut self) {
        self.session = None;
    }
}

impl Drop for LentSession<'_> {
    fn drop(&mut self) {
        self.proposals.idle().extend(self.session.take());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_node_with_a_leader_calls_the_cluster_overloaded() {
        let told = |leader| refusal(&ProposeError::Overloaded, leader);

        assert_eq!(told(Some(NodeId(2))), Unanswered::Refused(OVERLOADED));
        assert_eq!(told(None), Unanswered::Refused(NO_LEADER));
    }
}
