//! What the replicated state says of its cluster: the founding's id, and the state from which it was restored.
//!
//! Snapshots and checkpoints begin with it, after the level. A cluster without either fact writes nothing:
//!
//! ```text
//! QFOUND 1  id  the parent's id  the parent's term  the parent's index
//! ```

use std::io::{self, Read, Write};

use quorate_spec::{EntryId, Index, Term};

use crate::machine::StateMachine;
use crate::machine::export::ExportHead;
use crate::machine::sessions::Sessions;
use crate::machine::sessions::table::{number, put};
use crate::peers::Register;
use crate::peers::founding::{FoundingEvent, FoundingId};

/// Its last byte is the version.
const FORMAT: [u8; 8] = *b"QFOUND 1";

#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(crate) struct Descent {
    pub(crate) id: Option<FoundingId>,
    /// The founding and the last entry of the state with which the cluster began. Both are zero for a new state.
    pub(super) parent: (Option<FoundingId>, EntryId),
}

impl Descent {
    /// The last entry of this other founding's log that the cluster continues, if its own last entry is `last`.
    pub(super) fn continues(self, founding: Option<FoundingId>, last: EntryId) -> Option<EntryId> {
        let (parent, restored) = self.parent;
        if covers(self.id, founding) {
            Some(last)
        } else {
            (restored != EntryId::ZERO && covers(parent, founding)).then_some(restored)
        }
    }

    pub(super) fn write(self, out: &mut dyn Write) -> io::Result<()> {
        if self == Descent::default() {
            return Ok(());
        }

        let (parent, EntryId { term, index }) = self.parent;
        out.write_all(&FORMAT)?;
        [FoundingId::number(self.id), FoundingId::number(parent), term.0, index.0]
            .into_iter()
            .try_for_each(|number| put(out, number))
    }

    /// Reads what [`Self::write`] has written. Also returns the rest of the snapshot.
    pub(crate) fn read(mut from: impl Read) -> io::Result<(Descent, impl Read)> {
        let first = number(&mut from)?.to_le_bytes();
        if first != FORMAT {
            return Ok((Descent::default(), io::Cursor::new(first.to_vec()).chain(from)));
        }

        let id = FoundingId::from_number(number(&mut from)?);
        let parent = FoundingId::from_number(number(&mut from)?);
        let last = EntryId { term: Term(number(&mut from)?), index: Index(number(&mut from)?) };
        Ok((Descent { id, parent: (parent, last) }, io::Cursor::new(Vec::new()).chain(from)))
    }
}

/// Whether a file that names `file` may come from the cluster `own`. It names none until its cluster has adopted an id.
fn covers(own: Option<FoundingId>, file: Option<FoundingId>) -> bool {
    own == file || (file.is_none() && own.is_some_and(FoundingId::is_adopted))
}

impl<M: StateMachine> Sessions<M> {
    pub(crate) fn descent(&self) -> Descent {
        let registered = self.register.as_ref().and_then(Register::founding);
        Descent { id: self.descent.id.or(registered), ..self.descent }
    }

    /// The head of an export of the state after `last`.
    pub(super) fn export_head(&self, last: EntryId) -> ExportHead {
        ExportHead { last, level: *self.level().borrow(), descent: self.descent() }
    }

    /// Gives the register the id that the state has. Fails if the register has another one.
    pub(super) fn register_founding(&self) -> Result<(), String> {
        let Some((register, id)) = self.register.as_ref().zip(self.descent.id) else {
            return Ok(());
        };

        let noted = register.step(FoundingEvent::Logged(id));
        noted.map_err(|error| format!("the cluster's founding id cannot be saved: {error}"))?;
        match register.founding() {
            Some(own) if own == id => Ok(()),
            own => Err(format!(
                "the state belongs to the founding {id}, and the node's directory to {}. Check the paths \
                 and the mounts, and keep both",
                own.map_or("no cluster yet".to_owned(), |own| FoundingId::describe(Some(own)))
            )),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_bytes_of_a_descent_never_change() -> io::Result<()> {
        let last = EntryId { term: Term(4), index: Index(5) };
        let [id, parent] = [2, 3].map(FoundingId::from_number);
        let descent = Descent { id, parent: (parent, last) };
        let mut bytes = Vec::new();
        descent.write(&mut bytes)?;
        assert_eq!(bytes, [&FORMAT[..], &[2, 3, 4, 5].map(u64::to_le_bytes).concat()].concat());
        assert_eq!(Descent::read(&bytes[..])?.0, descent);
        Ok(())
    }
}
