//! Exactly-once commands (thesis §6.3). This deterministic layer between the log and the user's
//! state machine applies each command of a session once, however often it was proposed.
//!
//! A session is named after the log entry that opened it, and the client numbers its commands. The
//! sessions are part of every snapshot. They expire by position in the log, never by a clock, so
//! every node stores the same sessions. A client whose session has expired gets an error, and its
//! command is not applied again.

pub(crate) mod envelope;
pub(crate) mod long_answers;
pub(crate) mod pieces;
pub(crate) mod table;
#[cfg(test)]
mod tests;

use std::io::{self, Read, Write};
use std::sync::Arc;

use quorate_spec::{EntryId, Index};
use thiserror::Error;
use tokio::sync::watch;
use tracing::info;

use self::envelope::{LoggedRequest, read};
pub(crate) use self::envelope::{
    close, command_end, command_length, comparison, comparison_in, first_state, founding,
    into_named, is_known, named, open, piece, plain, rise,
};
use self::long_answers::LongAnswers;
use self::pieces::{Pieces, UnfinishedCommands};
use self::table::{Admission, SessionTable};
use crate::machine::checkpoint::StoreOwner;
use crate::machine::comparison::dropped_fields::DroppedFields;
use crate::machine::comparison::standing::{SharedStanding, StandingEvent};
use crate::machine::comparison::{Comparison, ComparisonEntry};
use crate::machine::descent::Descent;
use crate::machine::errors::ProposeError;
use crate::machine::level::ClusterLevel;
use crate::machine::replaced_state::ReplacedState;
use crate::machine::typed::TypedParts;
use crate::machine::{Command, Response, StateMachine};
use crate::peers::Register;
use crate::runtime::limits::SessionLimits;

/// The id of a session: the index of the log entry that opened it. So every id is unique.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct SessionId(pub u64);

/// The name of a command.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct CommandName {
    pub(crate) session: SessionId,
    pub(crate) serial: u64,
    /// The client no longer needs the answers to commands before this number, so the nodes can drop
    /// them.
    pub(crate) open_from: u64,
}

/// The outcome of a command.
pub(crate) type CommandOutcome = Result<Response, ProposeError>;

/// Why this node cannot apply any further entry.
#[derive(Clone, PartialEq, Eq, Debug, Error)]
pub(crate) enum ApplyError {
    /// The state machine did not return one response for each command.
    #[error(
        "`apply` returned {responses} responses to {commands} commands, but must return one for each"
    )]
    WrongCount { commands: usize, responses: usize },
    /// Other nodes may know the kind of this entry and apply it, so this node must not skip it.
    #[error(
        "a newer version of Quorate wrote entry {0}, and this version cannot read it: upgrade this node, \
         and it continues with this entry"
    )]
    UnknownKind(Index),
    /// Later entries may mean something else than this program thinks.
    #[error(
        "the cluster has risen to a level that this program does not know: upgrade this node, and it \
         continues from here"
    )]
    UnknownLevel,
    /// The typed machine cannot decode a command, or has panicked.
    #[error("{0}")]
    UnknownCommand(String),
    #[error("{0}")]
    Founding(String),
}

/// The user's state machine with its sessions.
#[derive(Debug)]
pub(crate) struct Sessions<M> {
    table: SessionTable,
    pieces: Pieces,
    pub(crate) long_answers: Arc<LongAnswers>,
    level: watch::Sender<ClusterLevel>,
    /// The newest level that this program knows.
    known: ClusterLevel,
    /// The bytes of each long command that lacks pieces, by the entry of its first piece.
    unfinished: watch::Sender<UnfinishedCommands>,
    /// The owner that a durable machine's checkpoints name. `None` with a storage of your own.
    pub(super) owner: Option<StoreOwner>,
    /// The checkpoint of the node whose store this founder takes over.
    pub(super) taken_checkpoint: Option<Vec<u8>>,
    /// The entry that the store holds, while its last commit is a founder's.
    pub(super) founding_entry: Option<EntryId>,
    pub(crate) descent: Descent,
    /// It has the founding id before the first entry, and gets one that the log brings.
    pub(crate) register: Option<Register>,
    pub(super) replaced: Option<ReplacedState>,
    pub(crate) standing: Arc<SharedStanding>,
    /// The fields that the restored snapshot lacks.
    lost_fields: DroppedFields,
    /// Whether the machine is durable, and its snapshots can serve as digests.
    pub(super) has_canonical_store: bool,
    /// No snapshot has the state before entry 1, so the next batch must bring one.
    pub(super) owes_snapshot: bool,
    pub(super) machine: M,
}

/// Commands that the state machine has not applied yet, with their places in the batch and their
/// names.
#[derive(Default)]
struct UnappliedCommands<'a> {
    commands: Vec<Command<'a>>,
    places: Vec<(usize, Option<CommandName>)>,
}

impl<M: StateMachine> Sessions<M> {
    pub(crate) fn new(mut machine: M, limits: SessionLimits) -> Sessions<M> {
        if let Some(typed) = machine.typed_parts() {
            typed.set_level(ClusterLevel::default());
        }

        Sessions {
            table: SessionTable::new(limits),
            pieces: Pieces::default(),
            long_answers: Arc::default(),
            level: watch::Sender::default(),
            known: ClusterLevel::known(u32::MAX),
            unfinished: watch::Sender::default(),
            owner: None,
            taken_checkpoint: None,
            founding_entry: None,
            descent: Descent::default(),
            register: None,
            replaced: None,
            standing: Arc::default(),
            lost_fields: DroppedFields::default(),
            has_canonical_store: machine
                .durable_state()
                .is_some_and(|it| it.has_canonical_snapshots()),
            owes_snapshot: false,
            machine,
        }
    }

    /// Refuses every level above this one. Without this call, the state machine decides what it reads.
    pub(crate) fn knowing(self, known: ClusterLevel) -> Sessions<M> {
        Sessions { known, ..self }
    }

    /// Refuses a durable store that names another owner, and names this one in each checkpoint.
    pub(crate) fn owned_by(self, owner: Option<StoreOwner>) -> Sessions<M> {
        Sessions { owner, ..self }
    }

    pub(crate) fn registered_in(self, register: Option<Register>) -> Sessions<M> {
        Sessions { register, ..self }
    }

    pub(crate) fn saving_to(self, replaced: Option<ReplacedState>) -> Sessions<M> {
        Sessions { replaced, ..self }
    }

    /// Without this call, the node follows the comparison of the replicas, and takes no part in it.
    pub(crate) fn comparing(self, standing: SharedStanding) -> Sessions<M> {
        Sessions { standing: Arc::new(standing), ..self }
    }

    pub(crate) fn into_machine(self) -> M {
        self.machine
    }

    /// Drops all sessions, incomplete commands and verdicts. They belong to another cluster.
    pub(super) fn forget_sessions(&mut self, limits: SessionLimits) {
        self.table = SessionTable::new(limits);
        self.pieces = Pieces::default();
        self.standing.step(StandingEvent::Restored(Comparison::default()));
    }

    /// The limits that are in force: the configured ones, or the snapshot's.
    pub(crate) fn limits(&self) -> SessionLimits {
        self.table.limits()
    }

    pub(crate) fn typed_parts(&self) -> Option<TypedParts> {
        self.machine.typed_parts()
    }

    /// Follows the level of the applied entries.
    pub(crate) fn level(&self) -> watch::Receiver<ClusterLevel> {
        self.level.subscribe()
    }

    pub(super) fn is_at_comparable_level(&self) -> bool {
        self.level.borrow().allows_comparison(self.known, self.typed_parts().is_some())
    }

    /// The fields that a member may have, and that this node's value lacks.
    pub(super) fn dropped_fields(&self) -> DroppedFields {
        let mut fields = self.lost_fields.clone();
        if let Some(typed) = self.typed_parts() {
            fields.add(typed.dropped_fields(), typed.level);
        }
        fields.at(*self.level.borrow())
    }

    /// Whether the value has come from a snapshot that lacks such fields.
    pub(super) fn has_lost_fields(&self) -> bool {
        !self.lost_fields.at(*self.level.borrow()).is_empty()
    }

    /// Follows the long commands that lack pieces.
    pub(crate) fn unfinished(&self) -> watch::Receiver<UnfinishedCommands> {
        self.unfinished.subscribe()
    }

    fn show_unfinished(&self) {
        let shown = self.unfinished.borrow();
        let is_shown = self.pieces.lengths().eq(shown.iter().map(|(at, length)| (*at, *length)));
        // `send_replace` needs the lock that `shown` holds.
        drop(shown);

        if !is_shown {
            self.unfinished.send_replace(self.pieces.lengths().collect());
        }
    }

    pub(super) fn raise(&mut self, to: ClusterLevel) -> Result<(), ApplyError> {
        if !self.known.covers(to) {
            return Err(ApplyError::UnknownLevel);
        }
        let before = *self.level.borrow();
        if before.covers(to) {
            return Ok(());
        }

        let level = before.join(to);
        info!(
            library = level.library,
            machine = level.machine,
            "the cluster has reached a higher level"
        );
        if let Some(typed) = self.typed_parts() {
            typed.set_level(level);
        }
        self.level.send_replace(level);
        Ok(())
    }

    /// Applies a batch of entries and returns the outcome of each. The result is the same as if the
    /// entries were applied one by one.
    pub(crate) fn apply(
        &mut self,
        batch: &[(EntryId, &[u8])],
    ) -> Result<Vec<CommandOutcome>, ApplyError> {
        let mut outcomes: Vec<CommandOutcome> = batch.iter().map(|_| Ok(Vec::new())).collect();
        // Commands collect here, so that the machine gets as many as possible in one call.
        let mut fresh = UnappliedCommands::default();

        for (place, (id, bytes)) in batch.iter().enumerate() {
            if !is_known(bytes) {
                return Err(ApplyError::UnknownKind(id.index));
            }
            self.pieces.expire(id.index);

            match read(bytes) {
                None => outcomes[place] = Err(ProposeError::Unreadable),
                Some(LoggedRequest::Plain(bytes)) => fresh.push(place, None, *id, bytes),
                Some(LoggedRequest::Open) => self.table.open(id.index),
                Some(LoggedRequest::Close(session)) => self.table.close(session),
                Some(LoggedRequest::Rise(level)) => {
                    // A typed machine treats the earlier commands by the earlier level.
                    if self.typed_parts().is_some() {
                        self.flush(&mut fresh, &mut outcomes)?;
                    }
                    self.raise(level)?;
                }
                Some(LoggedRequest::FirstState(state)) => {
                    self.flush(&mut fresh, &mut outcomes)?;
                    self.adopt_first_state(id.index, state)?;
                }
                Some(LoggedRequest::Comparison(bytes)) => {
                    match ComparisonEntry::from_bytes(bytes) {
                        Some(entry) => self.standing.step(StandingEvent::Applied(id.index, entry)),
                        None => outcomes[place] = Err(ProposeError::Unreadable),
                    }
                }
                Some(LoggedRequest::Founding(id)) => {
                    self.descent.id = self.descent().id.or(Some(id));
                    self.register_founding().map_err(ApplyError::Founding)?;
                }
                Some(LoggedRequest::Piece(piece)) => match self.pieces.add(id.index, piece) {
                    Ok(None) => {}
                    Ok(Some(whole)) => {
                        self.flush(&mut fresh, &mut outcomes)?;
                        outcomes[place] = self.apply_whole(*id, &whole)?;
                    }
                    Err(error) => outcomes[place] = Err(error),
                },
                Some(LoggedRequest::Named(name, bytes)) => {
                    match self.admit(id.index, name, &mut fresh, &mut outcomes)? {
                        Admission::Apply => fresh.push(place, Some(name), *id, bytes),
                        Admission::Answer(response) => outcomes[place] = Ok(response),
                        Admission::Refuse(error) => outcomes[place] = Err(error),
                        // Cannot happen, because `admit` has then stored all answers.
                        Admission::Soon => outcomes[place] = Err(ProposeError::OutcomeUnknown),
                    }
                }
            }
        }

        self.flush(&mut fresh, &mut outcomes)?;
        self.show_unfinished();
        Ok(outcomes)
    }

    /// Decides what to do with a command of a session. If an earlier attempt is among the collected commands,
    /// applies those first.
    fn admit(
        &mut self,
        at: Index,
        name: CommandName,
        fresh: &mut UnappliedCommands<'_>,
        outcomes: &mut [CommandOutcome],
    ) -> Result<Admission, ApplyError> {
        let verdict = self.table.admit(at, name);
        if verdict != Admission::Soon {
            return Ok(verdict);
        }

        self.flush(fresh, outcomes)?;
        Ok(self.table.admit(at, name))
    }

    fn adopt_first_state(&self, at: Index, state: &[u8]) -> Result<(), ApplyError> {
        let adopted = self.typed_parts().map_or(Ok(()), |typed| typed.adopt_first_state(state));
        adopted.map_err(|why| {
            ApplyError::UnknownCommand(format!("entry {at} has the first state, but {why}"))
        })
    }

    /// Applies an entry that was logged in pieces. Such an entry cannot be a piece itself.
    fn apply_whole(&mut self, id: EntryId, whole: &[u8]) -> Result<CommandOutcome, ApplyError> {
        if matches!(read(whole), Some(LoggedRequest::Piece(_))) {
            return Ok(Err(ProposeError::Unreadable));
        }
        let outcome = self.apply(&[(id, whole)])?.pop();
        Ok(outcome.unwrap_or(Err(ProposeError::Unreadable)))
    }

    /// Lets the state machine apply the collected commands.
    fn flush(
        &mut self,
        fresh: &mut UnappliedCommands<'_>,
        outcomes: &mut [CommandOutcome],
    ) -> Result<(), ApplyError> {
        if fresh.commands.is_empty() {
            return Ok(());
        }

        let responses =
            self.machine.apply_or_stop(&fresh.commands).map_err(ApplyError::UnknownCommand)?;
        if responses.len() != fresh.commands.len() {
            return Err(ApplyError::WrongCount {
                commands: fresh.commands.len(),
                responses: responses.len(),
            });
        }

        let answered = fresh.commands.iter().zip(responses);
        for ((place, name), (command, response)) in fresh.places.drain(..).zip(answered) {
            if let Some(name) = name {
                self.table.answered(name, &response);
                if response.len() > self.table.limits().answer_bytes && !self.standing.differs() {
                    self.long_answers.offer(name, command.id, &response);
                }
            }
            outcomes[place] = Ok(response);
        }
        fresh.commands.clear();
        Ok(())
    }

    /// Captures the sessions and the state machine for a snapshot. The sessions cost one pointer
    /// each. The returned function writes the snapshot on another thread.
    pub(crate) fn snapshot(
        &self,
    ) -> impl FnOnce(&mut dyn Write) -> io::Result<()> + Send + 'static {
        let own = self.capture();
        let machine = match self.typed_parts() {
            Some(typed) => typed.snapshot_for_members(),
            None => Box::new(self.machine.snapshot()),
        };
        move |out: &mut dyn Write| own(out).and_then(|()| machine(out))
    }

    /// Captures everything but the state machine.
    pub(super) fn capture(&self) -> impl FnOnce(&mut dyn Write) -> io::Result<()> + Send + use<M> {
        let level = *self.level.borrow();
        let descent = self.descent();
        let comparison = self.standing.comparison();
        let dropped_fields = self.dropped_fields();
        let table = self.table.clone();
        let pieces = self.pieces.clone();

        move |out: &mut dyn Write| {
            level.write(out)?;
            descent.write(out)?;
            comparison.write(out)?;
            dropped_fields.write(out)?;
            table.write(out)?;
            pieces.write(out)
        }
    }

    /// Restores the sessions and the state machine from a snapshot.
    pub(crate) fn restore(&mut self, mut state: impl Read) -> io::Result<()> {
        self.restore_own(&mut state)?;
        self.register_founding().map_err(io::Error::other)?;
        self.machine.restore(&mut state)
    }

    /// Reads what [`Self::capture`] has written.
    pub(super) fn restore_own(&mut self, state: &mut dyn Read) -> io::Result<()> {
        let (level, state) = ClusterLevel::read(state)?;
        self.raise(level).map_err(io::Error::other)?;
        let (descent, state) = Descent::read(state)?;
        self.descent = descent;
        let (comparison, state) = Comparison::read(state)?;
        self.standing.step(StandingEvent::Restored(comparison));
        let (lost_fields, mut state) = DroppedFields::read(state)?;
        self.lost_fields = lost_fields;

        self.table = SessionTable::read(self.table.limits(), &mut state)?;
        self.pieces = Pieces::read(&mut state)?;
        self.show_unfinished();
        Ok(())
    }
}

impl<'a> UnappliedCommands<'a> {
    fn push(&mut self, place: usize, name: Option<CommandName>, id: EntryId, bytes: &'a [u8]) {
        self.commands.push(Command { id, bytes });
        self.places.push((place, name));
    }
}
