//! Converts the sessions in a snapshot of format 2, and checks that the entries after it keep their
//! meaning.
//!
//! A node applies those entries again at each start. Format 2 refused a command if its session stored
//! `open_commands` answers. Today a node refuses a command whose number is that far beyond the oldest
//! open one. Where the rules disagree, a replay could drop an acknowledged write.

use std::collections::{BTreeMap, BTreeSet};

use quorate::Index;

use crate::error::UpgradeError;
use crate::format_2::Cursor;

const OLD_TAG: &[u8; 8] = b"QSESSIO1";
const NEW_TAG: &[u8; 8] = b"QSESSIO2";

/// Stands in the place of the length of an answer that was too long to store.
const TOO_LONG: u64 = u64::MAX;

/// The last byte of a logged request.
const NAMED: u8 = 1;
const OPEN: u8 = 2;
const CLOSE: u8 = 3;

/// A named request ends with three numbers: its session, its own number, and the oldest open one.
const NAME_BYTES: usize = 24;

/// The sessions as format 2 stored them. None expires here, which can only refuse more directories.
pub(crate) struct OldSessions {
    open_commands: u64,
    sessions: BTreeMap<u64, OldSession>,
}

#[derive(Default)]
struct OldSession {
    open_from: u64,
    /// The numbers of the commands whose answers are stored.
    answered: BTreeSet<u64>,
}

impl OldSessions {
    pub(crate) fn new(open_commands: u64) -> OldSessions {
        OldSessions { open_commands, sessions: BTreeMap::new() }
    }

    /// Loads the sessions of a snapshot, and returns the snapshot in today's form. That form has another
    /// tag, and the number of unfinished long commands between the sessions and the state machine.
    pub(crate) fn convert_snapshot(&mut self, mut bytes: Vec<u8>) -> Result<Vec<u8>, UpgradeError> {
        let mut rest = Cursor(&bytes);
        let loaded = self.load(&mut rest);
        loaded.ok_or_else(|| UpgradeError::damaged("states", "the sessions are invalid"))?;

        let end = bytes.len() - rest.0.len();
        bytes[..NEW_TAG.len()].copy_from_slice(NEW_TAG);
        bytes.splice(end..end, 0_u64.to_le_bytes());
        Ok(bytes)
    }

    fn load(&mut self, rest: &mut Cursor<'_>) -> Option<()> {
        rest.array().filter(|tag| tag == OLD_TAG)?;
        let [_sessions, open_commands, _answer_bytes, count] = rest.numbers()?;
        self.open_commands = open_commands;

        for _ in 0..count {
            let [id, _used, open_from, answers] = rest.numbers()?;
            let mut answered = BTreeSet::new();
            for _ in 0..answers {
                let [serial, length] = rest.numbers()?;
                rest.bytes(if length == TOO_LONG { 0 } else { length })?;
                answered.insert(serial);
            }
            self.sessions.insert(id, OldSession { open_from, answered });
        }
        Some(())
    }

    /// Applies a logged request to the sessions, and fails if the two rules disagree about it.
    pub(crate) fn replay(&mut self, index: Index, request: &[u8]) -> Result<(), UpgradeError> {
        match request.split_last() {
            Some((&OPEN, [])) => {
                self.sessions.insert(index.0, OldSession::default());
            }
            Some((&CLOSE, id)) => {
                if let Ok(id) = id.try_into() {
                    self.sessions.remove(&u64::from_le_bytes(id));
                }
            }
            Some((&NAMED, named)) => {
                let name = named.last_chunk::<NAME_BYTES>().and_then(|name| Cursor(name).numbers());
                if let Some([id, serial, open_from]) = name
                    && !self.rules_agree(id, serial, open_from)
                {
                    return Err(UpgradeError::OtherAdmission(index));
                }
            }
            _ => {}
        }
        Ok(())
    }

    /// Admits a command by the rule of format 2. Returns whether today's rule decides the same.
    fn rules_agree(&mut self, id: u64, serial: u64, open_from: u64) -> bool {
        let Some(session) = self.sessions.get_mut(&id) else { return true };
        if open_from > session.open_from {
            session.open_from = open_from;
            session.answered = session.answered.split_off(&open_from);
        }

        if serial < session.open_from || session.answered.contains(&serial) {
            return true;
        }

        let limit = self.open_commands.max(1);
        let was_applied = (session.answered.len() as u64) < limit;
        if was_applied {
            session.answered.insert(serial);
        }
        let is_applied_today = serial - session.open_from < limit;
        was_applied == is_applied_today
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Replays commands of one session, each with its number and the oldest open one. The limit is 2.
    fn first_disagreement(commands: &[(u64, u64)]) -> Option<(u64, u64)> {
        let mut sessions = OldSessions::new(2);
        sessions.replay(Index(7), &[OPEN]).expect("a session opens");
        commands.iter().copied().find(|(serial, open_from)| {
            let name = [7, *serial, *open_from].map(u64::to_le_bytes).concat();
            sessions.replay(Index(8), &[b"set", &name[..], &[NAMED]].concat()).is_err()
        })
    }

    #[test]
    fn commands_in_order_mean_the_same_even_if_some_are_refused_or_repeated() {
        assert_eq!(first_disagreement(&[(1, 1), (2, 1), (3, 1), (1, 1), (3, 2), (1, 1)]), None);
    }

    #[test]
    fn an_applied_command_that_would_be_refused_today_is_found() {
        assert_eq!(first_disagreement(&[(1, 1), (3, 1)]), Some((3, 1)));
    }
}
