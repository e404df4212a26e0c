//! What happened in a run, as far as users can see it: commands with their answers, and reads.

use std::collections::BTreeMap;
use std::sync::Arc;

use quorate_spec::{EntryId, Index, NodeId};

use super::file::SimulatedFile;
use super::machine::{MachineOrigin, SharedMachine};
use super::typed::text;
use crate::machine::{Command, Response, StateMachine};

/// The history of one run.
pub(super) struct ClientHistory<M> {
    /// The present machine of each node.
    pub(super) machines: BTreeMap<NodeId, SharedMachine<M>>,
    /// The file of each node's machine.
    pub(super) files: BTreeMap<NodeId, SimulatedFile>,
    /// One client at a time reads from a node, because tokio wakes several waiting readers in a random
    /// order.
    pub(super) turns: BTreeMap<NodeId, Arc<tokio::sync::Mutex<()>>>,
    commands: BTreeMap<Index, AnsweredCommand>,
    reads: BTreeMap<Index, Vec<Check<M>>>,
    wrong: Vec<String>,
}

/// Compares a read with another machine in the same state. Describes the difference.
type Check<M> = Box<dyn Fn(&M) -> Option<String> + Send>;

/// A command, and the first answer to it.
struct AnsweredCommand {
    id: EntryId,
    command: Vec<u8>,
    response: Response,
    by: MachineOrigin,
}

impl<M> Default for ClientHistory<M> {
    fn default() -> Self {
        let (machines, commands) = (BTreeMap::new(), BTreeMap::new());
        ClientHistory {
            machines,
            commands,
            files: BTreeMap::new(),
            turns: BTreeMap::new(),
            reads: BTreeMap::new(),
            wrong: Vec::new(),
        }
    }
}

impl<M: StateMachine> ClientHistory<M> {
    /// A node has applied a command. Every other node must have answered the same.
    pub(super) fn applied(
        &mut self,
        by: MachineOrigin,
        command: &Command<'_>,
        response: &Response,
    ) {
        let Command { id, bytes } = *command;
        let first = self.commands.entry(id.index).or_insert_with(|| AnsweredCommand {
            id,
            command: bytes.to_vec(),
            response: response.clone(),
            by,
        });
        if first.response != *response {
            let difference = first.differs(response, &format!("node {by}"));
            self.wrong.push(difference);
        }
    }

    /// A client has read from a machine that had applied everything up to `at`.
    pub(super) fn read(&mut self, at: Index, check: Check<M>) {
        self.reads.entry(at).or_default().push(check);
    }

    /// Gives all commands to a new machine, one by one, and compares every answer and every read.
    /// Returns the differences.
    pub(super) fn check(self, mut machine: M) -> Vec<String> {
        let ClientHistory { commands, mut reads, mut wrong, .. } = self;
        let mut compare = |machine: &M, wrong: &mut Vec<String>, before: Option<Index>| {
            let later = before.map_or_else(BTreeMap::new, |before| reads.split_off(&before));
            for (at, checks) in std::mem::replace(&mut reads, later) {
                let differences = checks.iter().filter_map(|check| check(machine));
                wrong.extend(differences.map(|it| format!("a read after entry {at}: {it}")));
            }
        };
        for (index, applied) in &commands {
            compare(&machine, &mut wrong, Some(*index));
            let command = Command { id: applied.id, bytes: &applied.command };
            let response = machine.apply(&[command]).pop().unwrap_or_default();
            if response != applied.response {
                let who = "a new machine that gets the same commands one by one";
                wrong.push(applied.differs(&response, who));
            }
        }
        compare(&machine, &mut wrong, None);
        // The first differences explain the later ones.
        wrong.truncate(MOST);
        wrong
    }
}

/// The most differences to report.
const MOST: usize = 5;

impl AnsweredCommand {
    fn differs(&self, response: &Response, who: &str) -> String {
        format!(
            "entry {} is `{}`. Node {} answered `{}`, but {who} answers `{}`",
            self.id.index,
            text(&self.command),
            self.by,
            text(&self.response),
            text(response)
        )
    }
}
