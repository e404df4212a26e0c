//! A state machine that stores all commands, and answers with their number.

use std::io::{self, Read, Write};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use quorate::{Command, Response, StateMachine};

#[derive(Clone, Default)]
pub(crate) struct Journal(Arc<Mutex<Vec<Vec<u8>>>>);

impl Journal {
    pub(crate) fn lines(&self) -> MutexGuard<'_, Vec<Vec<u8>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl StateMachine for Journal {
    fn apply(&mut self, commands: &[Command<'_>]) -> Vec<Response> {
        let mut lines = self.lines();
        let add = |command: &Command<'_>| {
            lines.push(command.bytes.to_vec());
            lines.len().to_string().into_bytes()
        };
        commands.iter().map(add).collect()
    }

    fn snapshot(&self) -> impl FnOnce(&mut dyn Write) -> io::Result<()> + Send + 'static {
        let lines = self.lines().clone();
        move |out: &mut dyn Write| {
            lines.iter().try_for_each(|line| {
                out.write_all(&(line.len() as u64).to_le_bytes())?;
                out.write_all(line)
            })
        }
    }

    fn restore(&mut self, state: &mut dyn Read) -> io::Result<()> {
        let (mut bytes, mut lines) = (Vec::new(), Vec::new());
        state.read_to_end(&mut bytes)?;
        let mut rest = &bytes[..];
        while let Some((length, after)) = rest.split_first_chunk() {
            let length = usize::try_from(u64::from_le_bytes(*length))
                .expect("the length fits into the type");
            let (line, after) = after.split_at_checked(length).ok_or(io::ErrorKind::InvalidData)?;
            lines.push(line.to_vec());
            rest = after;
        }
        *self.lines() = lines;
        Ok(())
    }
}
