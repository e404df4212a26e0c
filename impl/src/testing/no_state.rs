//! A state machine for tests that are not about the state machine.

use std::io::{self, Read, Write};

use crate::machine::{Command, Response, StateMachine};

/// A state machine without a state. It answers each command with no bytes.
#[derive(Clone, Copy, Debug, Default)]
pub struct NoState;

impl StateMachine for NoState {
    fn apply(&mut self, commands: &[Command<'_>]) -> Vec<Response> {
        vec![Response::new(); commands.len()]
    }

    fn snapshot(&self) -> impl FnOnce(&mut dyn Write) -> io::Result<()> + Send + 'static {
        |_: &mut dyn Write| Ok(())
    }

    fn restore(&mut self, _: &mut dyn Read) -> io::Result<()> {
        Ok(())
    }
}
