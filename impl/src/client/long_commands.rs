//! Proposes a long entry in pieces, and continues after an interruption.

use std::pin::Pin;
use std::sync::Arc;

use quorate_spec::{Index, Term};
use tokio::sync::{OwnedSemaphorePermit, oneshot};
use tokio::time::{Instant, timeout};

use super::abandoned::AbandonedCommands;
use super::handle::Handle;
use super::piece_pace::PiecePace;
use super::shared::SharedParts;
use crate::driver::clients::reads::ReadLevel;
use crate::machine::Applied;
use crate::machine::errors::ProposeError;
use crate::machine::pending::Recipient;
use crate::machine::sessions;
use crate::machine::sessions::pieces::{self, Piece};
use crate::runtime::lock::{PlainLock, lock};
use crate::storage::record::Payload;

/// Remembers between two attempts at a long command which of its pieces may be logged. Empty during an attempt.
#[derive(Debug, Default)]
pub(super) struct BegunCommand(PlainLock<Option<LoggedPieces>>);

/// The pieces that the cluster may have of a command. Dropping this value discards them.
#[derive(Debug)]
struct LoggedPieces {
    first: Index,
    /// `None` once the cluster has no pieces.
    abandoned: Option<AbandonedCommands>,
}

impl Drop for LoggedPieces {
    fn drop(&mut self) {
        if let Some(abandoned) = &self.abandoned {
            abandoned.add(self.first);
        }
    }
}

/// Leaves the first piece to the next attempt, even if this one is dropped.
struct Attempt<'a> {
    begun: &'a BegunCommand,
    pieces: Option<LoggedPieces>,
}

impl Attempt<'_> {
    fn first(&self) -> Option<Index> {
        self.pieces.as_ref().map(|pieces| pieces.first)
    }

    fn forget_pieces(&mut self) {
        if let Some(mut pieces) = self.pieces.take() {
            pieces.abandoned = None;
        }
    }
}

impl Drop for Attempt<'_> {
    fn drop(&mut self) {
        *lock(&self.begun.0) = self.pieces.take();
    }
}

/// Yields the entry of a command's first piece.
type FirstPiece = Pin<Box<dyn Future<Output = Result<Index, ProposeError>> + Send>>;

/// A first piece on its way. Only its outcome names the command, so the proposal outlives a client that gives up.
struct OpeningProposal<'a> {
    proposal: Option<FirstPiece>,
    node: &'a SharedParts,
}

impl Drop for OpeningProposal<'_> {
    fn drop(&mut self) {
        let Some(proposal) = self.proposal.take() else { return };
        let abandoned = self.node.abandoned.clone();
        self.node.runtime.spawn(async move {
            if let Ok(Ok(first)) = timeout(abandoned.patience, proposal).await {
                abandoned.add(first);
            }
        });
    }
}

impl Handle {
    /// Proposes a few pieces after the previous ones were applied. So one long command never occupies the network
    /// and the disks for long. All attempts with one `begun` must have the same command.
    pub(super) async fn propose_in_pieces(
        &self,
        entry: &Payload,
        begun: &BegunCommand,
        only_in: Option<Term>,
    ) -> Result<Applied, ProposeError> {
        let mut attempt = Attempt { begun, pieces: lock(&begun.0).take() };
        let pace = PiecePace::new(self.shared.election_timeout);
        let outcome = self.propose_missing_pieces(entry, &mut attempt, pace, only_in).await;

        // The nodes discard a command that pauses for long, or whose round has lost a piece in its middle. Nothing was
        // applied then, so it can begin again.
        if outcome == Err(ProposeError::Overloaded)
            && let Some(first) = attempt.first()
            && self.logged_bytes(first).await == Ok(0)
        {
            attempt.forget_pieces();
            return self
                .propose_missing_pieces(entry, &mut attempt, PiecePace::SINGLE, only_in)
                .await;
        }
        outcome
    }

    /// Proposes the pieces that the cluster does not have yet.
    async fn propose_missing_pieces(
        &self,
        entry: &Payload,
        attempt: &mut Attempt<'_>,
        pace: PiecePace,
        only_in: Option<Term>,
    ) -> Result<Applied, ProposeError> {
        let room = self.shared.proposer.room_for(entry)?;
        let logged = match attempt.first() {
            Some(first) => self.logged_bytes(first).await?,
            None => 0,
        };
        if logged == 0 {
            attempt.forget_pieces();
        }

        let missing: Vec<Piece<'_>> = pieces::cut(entry).filter(|it| it.offset >= logged).collect();
        let Some((&last, earlier)) = missing.split_last() else { return Err(ProposeError::Lost) };

        // A late piece of an earlier attempt came first, so the nodes have dropped all pieces.
        let after_late_piece = |error| match error {
            ProposeError::Unreadable if logged > 0 => ProposeError::Lost,
            error => error,
        };
        match self.propose_earlier_pieces(earlier, room, attempt, pace, only_in).await {
            Ok(()) => {}
            // Without its last piece the command is never applied.
            Err(ProposeError::OutcomeUnknown) => return Err(ProposeError::Lost),
            Err(error) => return Err(after_late_piece(error)),
        }

        let last = sessions::piece(Piece { first: attempt.first(), ..last });
        let applied = self.send_to_leader(last, only_in).await.map_err(after_late_piece)?;
        attempt.forget_pieces();
        Ok(applied)
    }

    /// Proposes pieces that do not complete the command, in rounds.
    async fn propose_earlier_pieces(
        &self,
        mut missing: &[Piece<'_>],
        mut room: OwnedSemaphorePermit,
        attempt: &mut Attempt<'_>,
        mut pace: PiecePace,
        only_in: Option<Term>,
    ) -> Result<(), ProposeError> {
        let length = room.num_permits();

        while !missing.is_empty() {
            // Only the leader's own queue keeps the order of the pieces.
            let view = self.view();
            let most = if view.leader == Some(self.shared.id) { pace.pieces() } else { 1 };
            let round = &missing[..most.min(missing.len())];

            // Each piece reserves its own room, so the command keeps only the room of the later ones.
            let later =
                length.saturating_sub(round[0].offset as usize + round.len() * pieces::PIECE);
            drop(room.split(room.num_permits().saturating_sub(later)));

            let first = attempt.first();
            let entry = |piece: &Piece<'_>| sessions::piece(Piece { first, ..*piece });
            let began = Instant::now();
            let applied = match round {
                [piece] if first.is_none() => {
                    attempt.pieces = Some(self.propose_first_piece(entry(piece), only_in).await?);
                    1
                }
                [piece] => self.send_to_leader(entry(piece), only_in).await.map(|_| 1)?,
                _ => {
                    self.check_proposer(only_in)?;
                    let term = only_in.unwrap_or(view.term);
                    self.propose_together(term, round.iter().map(entry).collect()).await?
                }
            };

            if applied == round.len() {
                pace.note_round(applied, began.elapsed());
            } else {
                // A single piece is forwarded to a new leader, and its refusal reaches the caller.
                pace = PiecePace::SINGLE;
            }
            missing = &missing[applied..];
        }
        Ok(())
    }

    /// Proposes the entries in their order, as the leader of `term`. Returns how many were applied before the first
    /// refusal.
    async fn propose_together(
        &self,
        term: Term,
        entries: Vec<Payload>,
    ) -> Result<usize, ProposeError> {
        let mut outcomes = Vec::new();
        for entry in entries {
            let (client, outcome) = oneshot::channel();
            self.shared.proposer.enqueue(entry, Some(term), None, Recipient::Channel(client));
            outcomes.push(outcome);
        }

        let mut applied = 0;
        for outcome in outcomes {
            match outcome.await.unwrap_or(Err(ProposeError::OutcomeUnknown)) {
                Ok(_) => applied += 1,
                Err(ProposeError::Overloaded | ProposeError::NotLeader { .. }) => break,
                Err(error) => return Err(error),
            }
        }
        Ok(applied)
    }

    /// A long entry has at least two pieces, so the first one never completes it.
    async fn propose_first_piece(
        &self,
        entry: Payload,
        only_in: Option<Term>,
    ) -> Result<LoggedPieces, ProposeError> {
        self.check_proposer(only_in)?;
        let node = Arc::clone(&self.shared);
        let proposal = Box::pin(async move {
            let applied = node.send_to_leader(entry, only_in).await?;
            Ok(applied.entry.index)
        });

        // If this future is dropped while it waits, `opening` passes the proposal on.
        let mut opening = OpeningProposal { proposal: None, node: &self.shared };
        let outcome = opening.proposal.insert(proposal).await;
        opening.proposal = None;

        Ok(LoggedPieces { first: outcome?, abandoned: Some(self.shared.abandoned.clone()) })
    }

    /// How many bytes the cluster has of the command whose first piece is at `first`.
    async fn logged_bytes(&self, first: Index) -> Result<u64, ProposeError> {
        let has_leader = self.view().leader.is_some();
        let is_up_to_date = has_leader && self.read(ReadLevel::ReadIndex).await.is_ok();
        self.check_proposer(None)?;
        if !is_up_to_date {
            return Err(ProposeError::NotLeader { leader: None });
        }

        Ok(self.shared.unfinished.borrow().get(&first).copied().unwrap_or(0))
    }
}
