//! Logs long commands in pieces. As one entry, a long command would delay everything behind it,
//! including heartbeats, for as long as it takes to send.
//!
//! The client's node proposes a few pieces at a time, so other commands get in between. Every
//! node stores the pieces until the last one arrives, and applies the whole command at that entry.
//! The stored pieces depend only on the log. So they are the same on every node, and they are part
//! of every snapshot.

use std::collections::BTreeMap;
use std::io::{self, Read, Write};
use std::sync::Arc;

use quorate_spec::Index;

use super::envelope::NAMED_TRAILER;
use super::table::{bytes, number, put};
use crate::machine::errors::ProposeError;

/// The longest entry that is logged as a whole, in bytes. All nodes of a cluster must have the same
/// constants.
pub(crate) const PIECE: usize = 64 << 10;
/// The longest entry in the log, in bytes: a piece or a short command, with the data of its
/// session.
pub(crate) const ENTRY: usize = PIECE + 32;
/// The maximum number of bytes in all unfinished commands, and in a single one.
pub(crate) const KEPT: usize = 256 << 20;
/// If no new piece arrives within this many entries, the client has given the command up. Usually
/// `client/abandoned.rs` discards it long before.
const PATIENCE: u64 = 1 << 20;

/// A piece of an entry that is too long to be logged as a whole.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Piece<'a> {
    /// The entry of the first piece, which identifies the command. `None` in the first piece
    /// itself.
    pub(crate) first: Option<Index>,
    /// The number of bytes in all earlier pieces.
    pub(crate) offset: u64,
    pub(crate) is_last: bool,
    pub(crate) bytes: &'a [u8],
}

/// The commands whose last piece has not arrived yet.
#[derive(Clone, Debug, Default)]
pub(crate) struct Pieces(BTreeMap<Index, PartialCommand>);

/// The bytes of each of these commands, by the entry of its first piece.
pub(crate) type UnfinishedCommands = BTreeMap<Index, u64>;

#[derive(Clone, Debug)]
struct PartialCommand {
    /// The entry of the latest piece.
    used: Index,
    length: usize,
    /// Shared with captured states from which snapshots are written.
    pieces: Vec<Arc<[u8]>>,
}

impl Pieces {
    /// Stores the piece in the entry `at`. If it is the last piece, returns the whole command.
    ///
    /// # Errors
    /// * [`ProposeError::Overloaded`] if the earlier pieces were dropped to make room.
    /// * [`ProposeError::Unreadable`] if the piece is empty or does not follow the earlier ones.
    pub(crate) fn add(
        &mut self,
        at: Index,
        piece: Piece<'_>,
    ) -> Result<Option<Vec<u8>>, ProposeError> {
        let Piece { first, offset, is_last, bytes } = piece;
        let (first, mut command) = match first {
            None => (at, PartialCommand { used: at, length: 0, pieces: Vec::new() }),
            Some(first) => (first, self.0.remove(&first).ok_or(ProposeError::Overloaded)?),
        };
        if bytes.is_empty() || command.length as u64 != offset {
            return Err(ProposeError::Unreadable);
        }

        command.pieces.push(bytes.into());
        if is_last {
            return Ok(Some(command.pieces.concat()));
        }

        command.length += bytes.len();
        command.used = at;
        self.0.insert(first, command);
        self.trim();
        Ok(None)
    }

    pub(super) fn lengths(&self) -> impl Iterator<Item = (Index, u64)> + '_ {
        self.0.iter().map(|(first, command)| (*first, command.length as u64))
    }

    /// Drops the commands that were given up before the entry `at`.
    pub(crate) fn expire(&mut self, at: Index) {
        self.0.retain(|_, command| at.0.saturating_sub(command.used.0) < PATIENCE);
    }

    /// Drops commands until the rest fits. The command whose latest piece is the oldest goes first.
    fn trim(&mut self) {
        while self.0.values().map(|command| command.length).sum::<usize>() > KEPT {
            let oldest = self.0.iter().min_by_key(|(_, command)| command.used);
            let Some((&first, _)) = oldest else { break };
            self.0.remove(&first);
        }
    }

    /// Writes all unfinished commands. Numbers have eight bytes, and each command follows its
    /// length.
    pub(crate) fn write(&self, out: &mut dyn Write) -> io::Result<()> {
        put(out, self.0.len() as u64)?;
        for (first, PartialCommand { used, length, pieces }) in &self.0 {
            put(out, first.0)?;
            put(out, used.0)?;
            put(out, *length as u64)?;
            for piece in pieces {
                out.write_all(piece)?;
            }
        }
        Ok(())
    }

    /// Reads what [`Self::write`] has written.
    pub(crate) fn read(from: &mut dyn Read) -> io::Result<Pieces> {
        let mut all = BTreeMap::new();
        for _ in 0..number(from)? {
            let first = Index(number(from)?);
            let used = Index(number(from)?);
            let length = number(from)?;
            let whole = bytes(from, length)?;

            let command = PartialCommand { used, length: whole.len(), pieces: vec![whole.into()] };
            all.insert(first, command);
        }
        Ok(Pieces(all))
    }
}

/// Cuts a long entry into pieces. The caller sets `first` in all later pieces, once the first one
/// is logged.
pub(crate) fn cut(entry: &[u8]) -> impl Iterator<Item = Piece<'_>> {
    let mut offset = 0;
    std::iter::from_fn(move || {
        let rest = &entry[offset..];
        // The last piece holds the end of the command, where the leader puts its stamp.
        let length = match rest.len() {
            0 => return None,
            length @ ..=PIECE => length,
            length => PIECE.min(length - NAMED_TRAILER),
        };

        let is_last = length == rest.len();
        let piece = Piece { first: None, offset: offset as u64, is_last, bytes: &rest[..length] };
        offset += length;
        Some(piece)
    })
}

#[cfg(test)]
mod tests {
    use quorate_spec::{EntryId, Term};

    use super::*;
    use crate::machine::sessions::envelope::{piece, plain};
    use crate::machine::sessions::{CommandOutcome, Sessions};
    use crate::machine::{Command, Response, StateMachine};
    use crate::runtime::limits::SessionLimits;

    /// A state machine that answers each command with its length.
    struct Lengths;

    impl StateMachine for Lengths {
        fn apply(&mut self, commands: &[Command<'_>]) -> Vec<Response> {
            commands.iter().map(|it| it.bytes.len().to_le_bytes().to_vec()).collect()
        }

        fn snapshot(&self) -> impl FnOnce(&mut dyn Write) -> io::Result<()> + Send + 'static {
            |_: &mut dyn Write| Ok(())
        }

        fn restore(&mut self, _: &mut dyn Read) -> io::Result<()> {
            Ok(())
        }
    }

    struct Log {
        machine: Sessions<Lengths>,
        last: u64,
    }

    impl Log {
        fn begin() -> Log {
            Log { machine: Sessions::new(Lengths, SessionLimits::default()), last: 0 }
        }

        fn apply(&mut self, entry: &[u8]) -> CommandOutcome {
            self.last += 1;
            let id = EntryId { term: Term(1), index: Index(self.last) };
            self.machine
                .apply(&[(id, entry)])
                .expect("the state machine answers each command")
                .remove(0)
        }

        /// Logs these pieces of an entry. Returns the outcome of the last piece.
        fn log(&mut self, first: Option<Index>, pieces: &[Piece<'_>]) -> CommandOutcome {
            let first = first.or(Some(Index(self.last + 1)));
            let mut outcome = Ok(Vec::new());
            for part in pieces {
                let first = first.filter(|_| part.offset > 0);
                outcome = self.apply(&piece(Piece { first, ..*part }));
            }
            outcome
        }

        fn snapshot(&self) -> Vec<u8> {
            let mut bytes = Vec::new();
            self.machine.snapshot()(&mut bytes).expect("a vector accepts all bytes");
            bytes
        }
    }

    fn applied(length: usize) -> CommandOutcome {
        Ok(length.to_le_bytes().to_vec())
    }

    #[test]
    fn a_command_in_pieces_is_applied_whole() {
        for length in [PIECE, PIECE + 1, 3 * PIECE - 1, 3 * PIECE] {
            let (entry, mut log) = (plain(vec![7; length]), Log::begin());
            let pieces: Vec<Piece<'_>> = cut(&entry).collect();
            assert_eq!(log.log(None, &pieces[..1]), Ok(Vec::new()));
            assert_eq!(log.apply(&plain(vec![1])), applied(1));
            assert_eq!(log.log(Some(Index(1)), &pieces[1..]), applied(length));
        }
    }

    #[test]
    fn a_snapshot_contains_the_pieces_of_incomplete_commands() {
        let (entry, mut log) = (plain(vec![7; 3 * PIECE]), Log::begin());
        let pieces: Vec<Piece<'_>> = cut(&entry).collect();
        assert_eq!(log.log(None, &pieces[..2]), Ok(Vec::new()));
        let (state, mut restored) = (log.snapshot(), Log::begin());
        restored.machine.restore(&state[..]).expect("the bytes were written above");
        restored.last = log.last;
        assert_eq!(restored.snapshot(), state);
        assert_eq!(restored.log(Some(Index(1)), &pieces[2..]), applied(3 * PIECE));
    }

    #[test]
    fn an_abandoned_command_is_discarded() {
        let (entry, mut log) = (plain(vec![7; 2 * PIECE]), Log::begin());
        let pieces: Vec<Piece<'_>> = cut(&entry).collect();
        let empty = log.snapshot();
        assert_eq!(log.log(None, &pieces[..1]), Ok(Vec::new()));
        log.last += PATIENCE;
        assert_eq!(log.apply(&plain(vec![1])), applied(1));
        assert_eq!(log.snapshot(), empty);
        assert_eq!(log.log(Some(Index(1)), &pieces[1..]), Err(ProposeError::Overloaded));
    }

    #[test]
    fn a_full_buffer_drops_the_command_that_has_been_idle_longest() {
        let (mut all, half) = (Pieces::default(), vec![7; KEPT / 2]);
        let part = |first, offset: usize| {
            let (offset, is_last) = (offset as u64, false);
            Piece { first, offset, is_last, bytes: if offset == 0 { &half } else { b"go on" } }
        };
        assert_eq!(all.add(Index(1), part(None, 0)), Ok(None));
        assert_eq!(all.add(Index(2), part(None, 0)), Ok(None));
        assert_eq!(all.add(Index(3), part(Some(Index(1)), half.len())), Ok(None));
        let left: Vec<Index> = all.0.keys().copied().collect();
        assert_eq!(
            left,
            [Index(1)],
            "the second command has waited the longest for its next piece"
        );
    }

    #[test]
    fn gaps_and_nested_pieces_are_refused() {
        let (entry, mut log) = (plain(vec![7; 3 * PIECE]), Log::begin());
        let pieces: Vec<Piece<'_>> = cut(&entry).collect();
        assert_eq!(log.log(None, &pieces[..1]), Ok(Vec::new()));
        assert_eq!(log.log(Some(Index(1)), &pieces[2..3]), Err(ProposeError::Unreadable));
        let inner = piece(Piece { is_last: true, ..pieces[0] });
        let outer = Piece { first: None, offset: 0, is_last: true, bytes: &inner };
        assert_eq!(log.apply(&piece(outer)), Err(ProposeError::Unreadable));
    }
}
