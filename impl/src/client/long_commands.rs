//! Proposes a long entry in pieces, and continues after an interruption.

use std::sync::Mutex;

use quorate_spec::{Index, Term};

use super::handle::Handle;
use crate::driver::reads::ReadLevel;
use crate::machine::Applied;
use crate::machine::errors::ProposeError;
use crate::machine::sessions;
use crate::machine::sessions::pieces::{self, Piece};
use crate::runtime::lock::lock;
use crate::storage::record::Payload;

/// The entry of the first piece, while no attempt is sending the command and some pieces may be logged.
#[derive(Debug, Default)]
pub(super) struct BegunCommand(Mutex<Option<Index>>);

/// Leaves the first piece to the next attempt, even if this one is dropped.
struct Attempt<'a> {
    begun: &'a BegunCommand,
    first: Option<Index>,
}

impl Drop for Attempt<'_> {
    fn drop(&mut self) {
        *lock(&self.begun.0) = self.first;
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
        let mut room = self.proposer.room_for(entry)?;
        let mut attempt = Attempt { begun, first: lock(&begun.0).take() };
        let logged = match attempt.first {
            Some(first) => self.logged_bytes(first).await?,
            None => 0,
        };
        attempt.first.take_if(|_| logged == 0);
        for piece in pieces::cut(entry) {
            // Each piece reserves its own room, so the command gives up that much.
            drop(room.split(room.num_permits().min(pieces::PIECE)));
            if piece.offset < logged {
                continue;
            }
            let entry = sessions::piece(Piece { first: attempt.first, ..piece });
            match self.submit_entry(entry, only_in).await {
                Ok(applied) if !piece.is_last => {
                    attempt.first = attempt.first.or(Some(applied.entry.index))
                }
                // Without its last piece the command is never applied.
                Err(ProposeError::OutcomeUnknown) if !piece.is_last => break,
                // A late piece of an earlier attempt came first, so the nodes have dropped all pieces.
                Err(ProposeError::Unreadable) if logged > 0 => break,
                outcome => return outcome,
            }
        }
        Err(ProposeError::Lost)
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
