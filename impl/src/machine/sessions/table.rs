//! Stores the sessions and their answers. The table depends only on the log, so it is the same on
//! every node.

use std::collections::{BTreeMap, VecDeque};
use std::io::{self, Read, Write};
use std::sync::Arc;

use quorate_spec::Index;
use smallvec::SmallVec;

use super::{CommandName, SessionId};
use crate::machine::Response;
use crate::machine::errors::ProposeError;
use crate::runtime::limits::SessionLimits;

/// All sessions.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct SessionTable {
    limits: SessionLimits,
    sessions: BTreeMap<SessionId, Arc<SessionState>>,
    /// The sessions by the index of their last command. When there are too many, the first one
    /// expires. Each entry uses at most one session.
    used: UseOrder,
}

/// The sessions by their last use. The latest one stands apart, because most commands follow one of its own.
#[derive(Clone, Default, Debug)]
struct UseOrder {
    earlier: BTreeMap<Index, SessionId>,
    latest: Option<(Index, SessionId)>,
}

impl UseOrder {
    fn all(&self) -> impl DoubleEndedIterator<Item = (Index, SessionId)> {
        self.earlier.iter().map(|(at, session)| (*at, *session)).chain(self.latest)
    }

    fn push(&mut self, at: Index, session: SessionId) {
        if let Some((before, other)) = self.latest.replace((at, session)) {
            self.earlier.insert(before, other);
        }
    }

    fn remove(&mut self, at: Index) {
        if self.latest.take_if(|(latest, _)| *latest == at).is_none() {
            self.earlier.remove(&at);
        }
    }

    fn renew(&mut self, session: SessionId, before: Index, at: Index) {
        self.remove(before);
        self.push(at, session);
    }
}

impl PartialEq for UseOrder {
    fn eq(&self, other: &UseOrder) -> bool {
        self.all().eq(other.all())
    }
}

impl Eq for UseOrder {}

/// A session.
#[derive(Clone, PartialEq, Eq, Debug)]
struct SessionState {
    used: Index,
    /// The client no longer needs the answers to commands before this number.
    open_from: u64,
    /// By number, in order.
    answers: VecDeque<(u64, StoredAnswer)>,
}

impl SessionState {
    /// The place of this command's answer, or else where it belongs. That is usually the end.
    fn place_of(&self, serial: u64) -> Result<usize, usize> {
        match self.answers.back() {
            Some((last, _)) if *last < serial => Err(self.answers.len()),
            _ => self.answers.binary_search_by_key(&serial, |(serial, _)| *serial),
        }
    }

    /// Raises `open_from` to this number, and drops the answers before it.
    fn forget_answers_before(&mut self, open_from: u64) {
        if open_from <= self.open_from {
            return;
        }

        self.open_from = open_from;
        while self.answers.front().is_some_and(|(serial, _)| *serial < open_from) {
            self.answers.pop_front();
        }
    }

    fn write_to(&self, out: &mut dyn Write) -> io::Result<()> {
        put(out, self.used.0)?;
        put(out, self.open_from)?;
        put(out, self.answers.len() as u64)?;

        for (serial, answer) in &self.answers {
            put(out, *serial)?;
            match answer {
                StoredAnswer::Kept(response) => {
                    put(out, response.len() as u64)?;
                    out.write_all(response)?;
                }
                // Snapshots are taken between batches, when every command has its answer.
                StoredAnswer::TooLong | StoredAnswer::Soon => put(out, TOO_LONG)?,
            }
        }
        Ok(())
    }

    fn read_from(from: &mut dyn Read) -> io::Result<SessionState> {
        let used = Index(number(from)?);
        let open_from = number(from)?;

        // The map sorts the answers, whatever order the bytes have.
        let mut answers = BTreeMap::new();
        for _ in 0..number(from)? {
            let serial = number(from)?;
            let answer = match number(from)? {
                TOO_LONG => StoredAnswer::TooLong,
                length => StoredAnswer::Kept(bytes(from, length)?.into()),
            };
            answers.insert(serial, answer);
        }
        Ok(SessionState { used, open_from, answers: answers.into_iter().collect() })
    }
}

/// The answer to a command that the client may repeat.
#[derive(Clone, PartialEq, Eq, Debug)]
enum StoredAnswer {
    /// The state machine is about to apply the command.
    Soon,
    /// Most answers are short, and need no allocation.
    Kept(SmallVec<u8, 16>),
    TooLong,
}

/// What to do with a command.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum Admission {
    /// The command is new. Apply it, and store the answer.
    Apply,
    /// The command was applied before, with this answer.
    Answer(Response),
    /// An earlier attempt is in the same batch and about to be applied.
    Soon,
    /// Do not apply the command.
    Refuse(ProposeError),
}

impl SessionTable {
    pub(crate) fn new(limits: SessionLimits) -> SessionTable {
        SessionTable { limits, sessions: BTreeMap::new(), used: UseOrder::default() }
    }

    pub(crate) fn limits(&self) -> SessionLimits {
        self.limits
    }

    /// Opens a session for the entry `at`. If there are too many, the session that has been idle
    /// longest expires.
    pub(crate) fn open(&mut self, at: Index) {
        while self.sessions.len() >= self.limits.sessions.max(1) {
            let Some((used, oldest)) = self.used.all().next() else { break };
            self.used.remove(used);
            self.sessions.remove(&oldest);
        }

        let memory = SessionState { used: at, open_from: 0, answers: VecDeque::new() };
        self.sessions.insert(SessionId(at.0), Arc::new(memory));
        self.used.push(at, SessionId(at.0));
    }

    /// Closes the session.
    pub(crate) fn close(&mut self, session: SessionId) {
        if let Some(memory) = self.sessions.remove(&session) {
            self.used.remove(memory.used);
        }
    }

    /// Decides what to do with the command of this name, which is in the entry `at`.
    pub(crate) fn admit(&mut self, at: Index, name: CommandName) -> Admission {
        let Some(memory) = self.sessions.get_mut(&name.session) else {
            return Admission::Refuse(ProposeError::SessionExpired);
        };

        // Copies the session if a snapshot is being written from it.
        let memory = Arc::make_mut(memory);
        self.used.renew(name.session, memory.used, at);
        memory.used = at;
        memory.forget_answers_before(name.open_from);

        if name.serial < memory.open_from {
            return Admission::Refuse(ProposeError::Withdrawn);
        }
        // The oldest open command always has room. Otherwise none could ever end after later ones had
        // taken all of it.
        let has_room = name.serial - memory.open_from < self.limits.open_commands.max(1) as u64;

        match memory.place_of(name.serial).map(|place| &memory.answers[place].1) {
            Ok(StoredAnswer::Kept(response)) => Admission::Answer(response.to_vec()),
            Ok(StoredAnswer::TooLong) => Admission::Refuse(ProposeError::AnswerNotKept),
            Ok(StoredAnswer::Soon) => Admission::Soon,
            Err(_) if !has_room => Admission::Refuse(ProposeError::TooManyOpen),
            Err(place) => {
                memory.answers.insert(place, (name.serial, StoredAnswer::Soon));
                Admission::Apply
            }
        }
    }

    /// Stores the state machine's answer to a new command.
    pub(crate) fn answered(&mut self, name: CommandName, response: &Response) {
        // The session may have expired since, or the client may no longer need the answer.
        let Some(memory) = self.sessions.get_mut(&name.session).map(Arc::make_mut) else { return };
        let Ok(place) = memory.place_of(name.serial) else { return };

        memory.answers[place].1 = if response.len() <= self.limits.answer_bytes {
            StoredAnswer::Kept(response.as_slice().into())
        } else {
            StoredAnswer::TooLong
        };
    }

    /// Writes the table. Numbers have eight bytes, and each answer follows its length.
    pub(crate) fn write(&self, out: &mut dyn Write) -> io::Result<()> {
        put(out, FORMAT)?;
        for limit in numbers(self.limits) {
            put(out, limit)?;
        }

        put(out, self.sessions.len() as u64)?;
        for (session, memory) in &self.sessions {
            put(out, session.0)?;
            memory.write_to(out)?;
        }
        Ok(())
    }

    /// Reads a table that [`Self::write`] has written. The table keeps the limits with which it was
    /// written, because other limits would let other sessions expire than on the other nodes.
    ///
    /// # Errors
    /// The bytes are invalid.
    pub(crate) fn read(limits: SessionLimits, from: &mut dyn Read) -> io::Result<SessionTable> {
        if number(from)? != FORMAT {
            return Err(io::Error::other(
                "another version of Quorate wrote the snapshot: run the same version on every \
                 node",
            ));
        }

        let mut limit = || usize::try_from(number(from)?).map_err(io::Error::other);
        let stored =
            SessionLimits { sessions: limit()?, open_commands: limit()?, answer_bytes: limit()? };
        if stored != limits {
            tracing::warn!(
                ?stored, configured = ?limits,
                "this node's session limits differ from the snapshot's, so it uses the snapshot's \
                 limits: set the same limits on every node"
            );
        }

        let mut table = SessionTable::new(stored);
        for _ in 0..number(from)? {
            let session = SessionId(number(from)?);
            let memory = SessionState::read_from(from)?;

            let shares_entry = table.used.earlier.insert(memory.used, session).is_some();
            let shares_id = table.sessions.insert(session, Arc::new(memory)).is_some();
            if shares_entry || shares_id {
                return Err(io::Error::other("the snapshot contains a session twice"));
            }
        }
        Ok(table)
    }
}

/// For the tests in [`laws`](crate::testing::laws).
#[cfg(any(test, fuzzing))]
impl SessionTable {
    /// The first entry after all entries that have used a session.
    pub(crate) fn next_index(&self) -> Index {
        self.used.all().next_back().map_or(Index(1), |(last, _)| last.next())
    }
}

/// Faults that tests inject.
#[cfg(test)]
impl SessionTable {
    /// Forgets all answers, but keeps the sessions.
    pub(crate) fn forget_answers(&mut self) {
        let sessions = self.sessions.values_mut().map(Arc::make_mut);
        sessions.for_each(|memory| memory.answers.clear());
    }

    /// Makes the session look unused since it was opened.
    pub(crate) fn forget_use(&mut self, session: SessionId) {
        if let Some(memory) = self.sessions.get_mut(&session).map(Arc::make_mut) {
            self.used.remove(memory.used);
            memory.used = Index(session.0);
            self.used.earlier.insert(memory.used, session);
        }
    }
}

/// The first number of a written table. Its last byte is the version.
const FORMAT: u64 = u64::from_le_bytes(*b"QSESSIO2");

/// Stands for the length of an answer that was too long to be stored.
const TOO_LONG: u64 = u64::MAX;

/// The limits in the form in which they are written.
fn numbers(limits: SessionLimits) -> [u64; 3] {
    let SessionLimits { sessions, open_commands, answer_bytes } = limits;
    [sessions as u64, open_commands as u64, answer_bytes as u64]
}

pub(crate) fn put(out: &mut dyn Write, number: u64) -> io::Result<()> {
    out.write_all(&number.to_le_bytes())
}

pub(crate) fn number(from: &mut dyn Read) -> io::Result<u64> {
    let mut bytes = [0; 8];
    from.read_exact(&mut bytes)?;
    Ok(u64::from_le_bytes(bytes))
}

pub(crate) fn bytes(from: &mut dyn Read, length: u64) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    // Memory grows only with the bytes that are really there, even if `length` is wrong.
    from.take(length).read_to_end(&mut bytes)?;
    if bytes.len() as u64 != length {
        return Err(io::ErrorKind::UnexpectedEof.into());
    }
    Ok(bytes)
}
