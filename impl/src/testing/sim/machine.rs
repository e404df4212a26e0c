//! The state machine of simulated nodes. It remembers every command.

use std::io::{self, Read, Write};
use std::sync::{Arc, Mutex};

use quorate_spec::{EntryId, Index, NodeId, Term};
use xxhash_rust::xxh3::xxh3_64;

use super::boundary::Boundary;
use super::world::SimWorld;
use crate::machine::sessions::pieces::PIECE;
use crate::machine::{Command, Response, StateMachine};
use crate::runtime::lock::lock;

/// The commands that a machine has applied, in order.
pub(super) type AppliedCommands = Vec<(EntryId, Vec<u8>)>;

/// The applied commands of one machine, shared with the checks.
#[derive(Clone, Default)]
pub(super) struct Tape(Arc<Mutex<AppliedCommands>>);

impl Tape {
    pub(super) fn read(&self) -> AppliedCommands {
        self.with(|entries| entries.clone())
    }

    /// Accesses the commands without copying them.
    pub(super) fn with<T>(&self, look: impl FnOnce(&mut AppliedCommands) -> T) -> T {
        look(&mut lock(&self.0))
    }
}

/// The beginning of a command, for messages.
pub(super) fn beginning(command: &[u8]) -> String {
    String::from_utf8_lossy(&command[..command.len().min(40)]).into_owned()
}

/// Stands between the beginning of a long command and its hash.
pub(super) const SHORTENED: u8 = b'#';

/// How a tape lists this command. Long commands would make each snapshot slow, so a hash stands for them.
pub(super) fn on_tape(command: &[u8]) -> Vec<u8> {
    match command.len() > PIECE {
        true => [&command[..40], &[SHORTENED], xxh3_64(command).to_string().as_bytes()].concat(),
        false => command.to_vec(),
    }
}

/// The machine of one life of a node, which lasts from a start to the next crash or shutdown.
pub(super) struct SimMachine {
    pub(super) world: Arc<SimWorld>,
    pub(super) id: NodeId,
    pub(super) life: u64,
    pub(super) tape: Tape,
}

/// Answers each command with the number of commands applied so far, including this one.
impl StateMachine for SimMachine {
    fn apply(&mut self, commands: &[Command<'_>]) -> Vec<Response> {
        if !self.world.passes(self.id, self.life, Boundary::Applying) {
            return commands.iter().map(|_| Vec::new()).collect();
        }
        self.world.applies(self.id, commands.iter().map(|command| command.id));
        let answers = self.tape.with(|entries| {
            let one = |command: &Command<'_>| {
                entries.push((command.id, on_tape(command.bytes)));
                entries.len().to_string().into_bytes()
            };
            commands.iter().map(one).collect()
        });
        self.world.passes(self.id, self.life, Boundary::Applied);
        answers
    }

    fn snapshot(&self) -> impl FnOnce(&mut dyn Write) -> io::Result<()> + Send + 'static {
        let entries = self.tape.read();
        move |out: &mut dyn Write| {
            entries.iter().try_for_each(|(id, command)| {
                write!(out, "{} {} ", id.term.0, id.index.0)?;
                out.write_all(command)?;
                out.write_all(b"\n")
            })
        }
    }

    fn digest(&self) -> Option<impl FnOnce(&mut dyn Write) -> io::Result<()> + Send + 'static> {
        // The tape of a node that has crashed lacks commands.
        self.world.is_live(self.id, self.life).then(|| self.snapshot())
    }

    fn restore(&mut self, state: &mut dyn Read) -> io::Result<()> {
        let mut text = String::new();
        state.read_to_string(&mut text)?;
        let entry = |line: &str| {
            let mut parts = line.splitn(3, ' ');
            let mut number = || parts.next()?.parse().ok();
            let id = EntryId { term: Term(number()?), index: Index(number()?) };
            Some((id, parts.next()?.as_bytes().to_vec()))
        };
        let restored: Option<AppliedCommands> = text.lines().map(entry).collect();
        let restored = restored.ok_or_else(|| io::Error::other("this is no list of commands"))?;
        self.tape.with(|entries| *entries = restored);
        Ok(())
    }
}
