//! Proposes a long entry in pieces, and continues after an interruption.

use std::pin::Pin;
use std::sync::Arc;

use quorate_spec::{Index, Term};
use tokio::time::timeout;

use super::abandoned::AbandonedCommands;
use super::handle::Handle;
use super::shared::SharedParts;
use crate::driver::clients::reads::ReadLevel;
use crate::machine::Applied;
use crate::machine::errors::ProposeError;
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
    /// Proposes each piece after the previous one was applied. So one long command never occupies the network
    /// and the disks for long. All attempts with one `begun` must have the same command.
    pub(super) async fn propose_in_pieces(
        &self,
        entry: &Payload,
        begun: &BegunCommand,
        only_in: Option<Term>,
    ) -> Result<Applied, ProposeError> {
        let mut attempt = Attempt { begun, pieces: lock(&begun.0).take() };
        let outcome = self.propose_missing_pieces(entry, &mut attempt, only_in).await;

        // The leader discards a command that pauses for long. Nothing was applied then, so it can begin again.
        if outcome == Err(ProposeError::Overloaded)
            && let Some(first) = attempt.first()
            && self.logged_bytes(first).await == Ok(0)
        {
            attempt.forget_pieces();
            return self.propose_missing_pieces(entry, &mut attempt, only_in).await;
        }
        outcome
    }

    /// Proposes the pieces that the cluster does not have yet.
    async fn propose_missing_pieces(
        &self,
        entry: &Payload,
        attempt: &mut Attempt<'_>,
        only_in: Option<Term>,
    ) -> Result<Applied, ProposeError> {
        let mut room = self.shared.proposer.room_for(entry)?;
        let logged = match attempt.first() {
            Some(first) => self.logged_bytes(first).await?,
            None => 0,
        };
        if logged == 0 {
            attempt.forget_pieces();
        }

        for piece in pieces::cut(entry) {
            // Each piece reserves its own room, so the command gives up that much.
            drop(room.split(room.num_permits().min(pieces::PIECE)));
            if piece.offset < logged {
                continue;
            }

            match self.propose_piece(piece, attempt, only_in).await {
                Ok(Some(applied)) => return Ok(applied),
                Ok(None) => {}
                // Without its last piece the command is never applied.
                Err(ProposeError::OutcomeUnknown) if !piece.is_last => break,
                // A late piece of an earlier attempt came first, so the nodes have dropped all pieces.
                Err(ProposeError::Unreadable) if logged > 0 => break,
                Err(error) => return Err(error),
            }
        }
        Err(ProposeError::Lost)
    }

    /// Returns the command's answer if this piece has completed the command.
    async fn propose_piece(
        &self,
        piece: Piece<'_>,
        attempt: &mut Attempt<'_>,
        only_in: Option<Term>,
    ) -> Result<Option<Applied>, ProposeError> {
        let first = attempt.first();
        let entry = sessions::piece(Piece { first, ..piece });
        if first.is_none() {
            attempt.pieces = Some(self.propose_first_piece(entry, only_in).await?);
            return Ok(None);
        }

        let applied = self.send_to_leader(entry, only_in).await?;
        if !piece.is_last {
            return Ok(None);
        }
        attempt.forget_pieces();
        Ok(Some(applied))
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
