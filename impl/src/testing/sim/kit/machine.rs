//! The user's state machine on a simulated node. Its answers go into the history.

use std::fmt;
use std::io::{self, Read, Write};
use std::sync::{Arc, Mutex};

use quorate_spec::{Index, NodeId};

use super::super::machine::SimMachine;
use super::history::ClientHistory;
use super::threaded::ThreadedMachine;
use crate::machine::durable::DurableState;
use crate::machine::{Command, Response, StateMachine};
use crate::runtime::lock::lock;

/// A user's machine that clients can read.
pub(super) type SharedMachine<M> = Arc<Mutex<UserMachine<M>>>;

pub(super) struct UserMachine<M> {
    pub(super) machine: ThreadedMachine<M>,
    /// The last entry that the machine has applied.
    pub(super) applied: Index,
    pub(super) who: MachineOrigin,
}

/// A node, and the last entry of the snapshot that its machine has restored, for messages.
#[derive(Clone, Copy)]
pub(super) struct MachineOrigin {
    id: NodeId,
    restored: Option<Index>,
}

impl fmt::Display for MachineOrigin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.id)?;
        let Some(last) = self.restored else { return Ok(()) };
        write!(f, ", which has restored the snapshot up to entry {last},")
    }
}

/// The machine of one life of a node.
pub(in super::super) struct Recorded<M> {
    user: SharedMachine<M>,
    /// Remembers the names of all commands, for the other checks of the simulation.
    tape: SimMachine,
    history: Arc<Mutex<ClientHistory<M>>>,
    is_durable: bool,
    is_typed: bool,
    /// So many bytes follow each command.
    stamp_length: usize,
}

/// Separates the unique name of a command from the user's bytes.
pub(super) const END_OF_NAME: u8 = b'#';

impl<M: StateMachine> Recorded<M> {
    pub(super) fn new(
        machine: M,
        tape: SimMachine,
        history: Arc<Mutex<ClientHistory<M>>>,
        stamp_length: usize,
    ) -> Self {
        let who = MachineOrigin { id: tape.id, restored: None };
        let is_typed = machine.typed_parts().is_some();
        let machine = ThreadedMachine::new(machine);
        let is_durable = machine.call_store(|_| ()).is_some();
        let user = Arc::new(Mutex::new(UserMachine { machine, applied: Index::ZERO, who }));
        lock(&history).machines.insert(tape.id, Arc::clone(&user));
        Recorded { user, tape, history, is_durable, is_typed, stamp_length }
    }

    /// The command's name, and the user's bytes with their stamp. The simulation's own command has only a name.
    fn split<'a>(&self, command: &Command<'a>) -> (&'a [u8], Option<&'a [u8]>) {
        let unstamped = &command.bytes[..command.bytes.len() - self.stamp_length];
        match unstamped.iter().position(|byte| *byte == END_OF_NAME) {
            Some(end) => (&unstamped[..end], Some(&command.bytes[end + 1..])),
            None => (unstamped, None),
        }
    }
}

impl<M: StateMachine> StateMachine for Recorded<M> {
    fn apply(&mut self, commands: &[Command<'_>]) -> Vec<Response> {
        let (mut names, mut own) = (Vec::new(), Vec::new());
        for command in commands {
            let (name, bytes) = self.split(command);
            names.push(Command { bytes: name, ..*command });
            own.extend(bytes.map(|bytes| Command { bytes, ..*command }));
        }
        let mut responses = self.tape.apply(&names);
        let mut user = lock(&self.user);
        // A real node passes no empty batch.
        let answered = if own.is_empty() { Vec::new() } else { user.machine.apply(&own) };
        user.applied = commands.last().map_or(user.applied, |last| last.id.index);
        let mut history = lock(&self.history);
        for (command, response) in own.iter().zip(&answered) {
            history.applied(user.who, command, response);
        }
        if answered.len() != own.len() {
            return answered;
        }
        let mut answered = answered.into_iter();
        for (response, command) in responses.iter_mut().zip(commands) {
            if self.split(command).1.is_some() {
                *response = answered.next().unwrap_or_default();
            }
        }
        responses
    }

    fn snapshot(&self) -> impl FnOnce(&mut dyn Write) -> io::Result<()> + Send + 'static {
        let captured = lock(&self.user).machine.snapshot();
        let (own, world, is_typed) =
            (self.own_state(), Arc::clone(&self.tape.world), self.is_typed);
        move |out: &mut dyn Write| {
            out.write_all(&own)?;
            // Only a mistake in its types makes the snapshot of a typed machine fail.
            let bytes =
                captured().inspect_err(|why| world.require(!is_typed, || why.to_string()))?;
            out.write_all(&bytes)
        }
    }

    /// The history judges the user's own state, and can say more about a difference.
    fn digest(&self) -> Option<impl FnOnce(&mut dyn Write) -> io::Result<()> + Send + 'static> {
        self.tape.digest()
    }

    fn restore(&mut self, state: &mut dyn Read) -> io::Result<()> {
        self.restore_own_state(state)?;
        let mut user = lock(&self.user);
        user.who.restored = Some(user.applied);
        user.machine.restore(state)
    }

    fn durable_state(&mut self) -> Option<&mut dyn DurableState> {
        self.is_durable.then_some(self)
    }
}

/// The tape is part of the checkpoint, so it is exactly as durable as the user's data should be.
impl<M: StateMachine> DurableState for Recorded<M> {
    fn checkpoint(&mut self) -> io::Result<Option<Vec<u8>>> {
        let stored = lock(&self.user).machine.call_store(|store| store.checkpoint());
        let Some(stored) = stored.transpose()?.flatten() else { return Ok(None) };
        let mut rest = &stored[..];
        self.restore_own_state(&mut rest)?;
        Ok(Some(rest.to_vec()))
    }

    fn commit(&mut self, checkpoint: &[u8]) -> io::Result<()> {
        let checkpoint = [&self.own_state(), checkpoint].concat();
        lock(&self.user)
            .machine
            .call_store(move |store| store.commit(&checkpoint))
            .unwrap_or(Ok(()))
    }

    fn wants_commit(&self) -> bool {
        lock(&self.user).machine.call_store(|store| store.wants_commit()) == Some(true)
    }
}

impl<M> Recorded<M> {
    /// The last applied entry and the tape.
    fn own_state(&self) -> Vec<u8> {
        let mut names = Vec::new();
        self.tape.snapshot()(&mut names).expect("a vector accepts all bytes");
        let numbers = [lock(&self.user).applied.0, names.len() as u64].map(u64::to_le_bytes);
        [numbers.as_flattened(), &names].concat()
    }

    fn restore_own_state(&mut self, state: &mut dyn Read) -> io::Result<()> {
        let mut numbers = [[0; 8]; 2];
        numbers.iter_mut().try_for_each(|number| state.read_exact(number))?;
        let [applied, length] = numbers.map(u64::from_le_bytes);
        lock(&self.user).applied = Index(applied);
        self.tape.restore(&mut state.take(length))
    }
}
