//! Proposes a long entry in pieces, and continues after an interruption.

use std::sync::Mutex;

use quorate_spec::{Index, Term};

use super::abandoned::{AbandonedCommands, FirstPiece};
use super::handle::Handle;
use crate::driver::reads::ReadLevel;
use crate::machine::Applied;
use crate::machine::errors::ProposeError;
use crate::machine::sessions;
use crate::machine::sessions::pieces::{self, Piece};
use crate::runtime::lock::lock;
use crate::storage::record::Payload;

/// The first piece, while no attempt is sending the command and some pieces may be logged.
#[derive(Debug, Default)]
pub(super) struct BegunCommand(Mutex<Option<LoggedPieces>>);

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
            abandoned.add(Box::pin(std::future::ready(Ok(self.first))));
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

/// A first piece on its way. Only its outcome names the command, so the proposal outlives a client that gives up.
struct OpeningProposal<'a> {
    proposal: Option<FirstPiece>,
    abandoned: &'a AbandonedCommands,
}

impl Drop for OpeningProposal<'_> {
    fn drop(&mut self) {
        if let Some(proposal) = self.proposal.take() {
            self.abandoned.add(proposal);
        }
    }
}

impl Handle {
    /// Proposes each piece after the previous one was applied. So one long command never occupies the network
    /// and the disks for long. All attempts with one `begun` must have the same command.
    pub(super) async fn submit_in_pieces(
        &self,
        entry: &Payload,
        begun: &BegunCommand,
        only_in: Option<Term>,
    ) -> Result<Applied, ProposeError> {
        let mut attempt = Attempt { begun, pieces: lock(&begun.0).take() };
        let outcome = self.submit_rest(entry, &mut attempt, only_in).await;
        // The leader discards a command that pauses for long. Nothing was applied then, so it can begin again.
        if let (Err(ProposeError::Overloaded), Some(first)) = (&outcome, attempt.first())
            && self.logged_bytes(first).await == Ok(0)
        {
            attempt.forget_pieces();
            return self.submit_rest(entry, &mut attempt, only_in).await;
        }
        outcome
    }

    async fn submit_rest(
        &self,
        entry: &Payload,
        attempt: &mut Attempt<'_>,
        only_in: Option<Term>,
    ) -> Result<Applied, ProposeError> {
        let mut room = self.proposer.room_for(entry)?;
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
            let entry = sessions::piece(Piece { first: attempt.first(), ..piece });
            let outcome = match attempt.first() {
                None => self.submit_first(entry, only_in).await.map(|it| attempt.pieces = Some(it)),
                Some(_) => match self.submit_entry(entry, only_in).await {
                    Ok(applied) if piece.is_last => {
                        attempt.forget_pieces();
                        return Ok(applied);
                    }
                    outcome => outcome.map(drop),
                },
            };
            match outcome {
                Ok(()) => {}
                // Without its last piece the command is never applied.
                Err(ProposeError::OutcomeUnknown) if !piece.is_last => break,
                // A late piece of an earlier attempt came first, so the nodes have dropped all pieces.
                Err(ProposeError::Unreadable) if logged > 0 => break,
                Err(error) => return Err(error),
            }
        }
        Err(ProposeError::Lost)
    }

    /// A long entry has at least two pieces, so the first one never completes it.
    async fn submit_first(
        &self,
        entry: Payload,
        only_in: Option<Term>,
    ) -> Result<LoggedPieces, ProposeError> {
        self.check_proposer(only_in)?;
        let route = self.route();
        let proposal = Box::pin(async move { Ok(route.submit(entry, only_in).await?.entry.index) });
        let mut opening = OpeningProposal { proposal: None, abandoned: &self.abandoned };
        let outcome = opening.proposal.insert(proposal).await;
        opening.proposal = None;
        Ok(LoggedPieces { first: outcome?, abandoned: Some(self.abandoned.clone()) })
    }

    /// How many bytes the cluster has of the command whose first piece is at `first`.
    async fn logged_bytes(&self, first: Index) -> Result<u64, ProposeError> {
        let read = match self.view().leader {
            Some(_) => self.read(ReadLevel::ReadIndex).await.ok(),
            None => None,
        };
        self.check_proposer(None)?;
        read.ok_or(ProposeError::NotLeader { leader: None })?;
        Ok(self.unfinished.borrow().get(&first).copied().unwrap_or(0))
    }
}
