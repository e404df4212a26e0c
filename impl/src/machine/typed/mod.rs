//! Makes a state machine of an ordinary Rust value.

pub(crate) mod encoding;
#[cfg(test)]
mod tests;

use std::any::{Any, type_name};
use std::fmt;
use std::io::{self, Read, Write};
use std::sync::Arc;

use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::sync::{RwLock, RwLockWriteGuard};

use crate::machine::{Command, Response, StateMachine};

/// A value of which every node has a copy. Write to it and read it through a [`Replica`](crate::Replica).
///
/// A new cluster begins with the default value. A snapshot clones the value while no command is applied, so
/// keep large data in an `Arc` or a persistent map. A clone must not change with its original.
///
/// Commands, answers and snapshots are stored as CBOR, with the names of fields and variants. Like JSON, CBOR
/// cannot tell `Some(None)` or `Some(())` from `None`: use an enum instead. `docs/embed/new-versions.md` says how the types
/// may change between versions of your program.
pub trait State: Clone + Default + Serialize + DeserializeOwned + Send + Sync + 'static {
    /// What changes the value.
    type Command: Serialize + DeserializeOwned + Send;
    /// What the writer gets back. Use a `Result` to refuse a command.
    type Answer: Serialize + DeserializeOwned + Send;

    /// The newest [level](crate::Builder::level) that this program knows. Raise it whenever one of the three
    /// types changes.
    const LEVEL: u32 = 0;

    /// Applies a command. Every node does so, and again after a restart. So the result may depend only on
    /// the value and the command: no clock, no random numbers, no iteration over a `HashMap`.
    ///
    /// A panic stops every node, and again after each restart.
    fn apply(&mut self, command: Self::Command) -> Self::Answer;

    /// The level that has introduced this command. A write is refused until all members know that level.
    ///
    /// The default is [`State::LEVEL`]. With it, an upgraded node refuses all writes until the others follow.
    fn level(command: &Self::Command) -> u32 {
        let _ = command;
        Self::LEVEL
    }

    /// Takes the leader's [stamp](crate::Builder::stamp), such as its time, right before [`State::apply`] takes
    /// the stamped command. The default ignores the stamp.
    fn apply_stamp(&mut self, stamp: &[u8]) {
        let _ = stamp;
    }
}

/// The [`StateMachine`] of a [`State`], for [`Cluster`](crate::Cluster), [`Salvage`](crate::Salvage), a
/// simulation or [`Builder::start`](crate::Builder::start). Clones share the value, so create a new machine
/// for each start of a node.
#[derive(Clone, Default)]
pub struct TypedMachine<S>(Arc<RwLock<SharedValue<S>>>);

/// Its lock is tokio's, so that a reader does not block the runtime during a slow command.
#[derive(Default)]
struct SharedValue<S> {
    state: S,
    /// Stays true if `apply` has panicked in the middle of a command.
    is_torn: bool,
    /// Whether a command or a snapshot has reached the value.
    is_used: bool,
}

/// What a node knows of its typed machine.
#[derive(Clone, Debug)]
pub struct TypedParts {
    pub(crate) level: u32,
    value: Arc<dyn Any + Send + Sync>,
    is_used: bool,
}

impl TypedParts {
    /// For a start without a snapshot. The node would serve data that neither its disk nor its peers have.
    pub(crate) fn check_unused(self) -> Result<(), String> {
        let why = "this `TypedMachine` already holds data. Use a new one. To begin a new cluster with \
                   that data, call `Builder::found_from_machine`, with an empty directory";
        if self.is_used { Err(why.to_owned()) } else { Ok(()) }
    }
}

impl<S: State> TypedMachine<S> {
    /// `None` if the parts belong to another type.
    pub(crate) fn of(parts: &TypedParts) -> Option<Self> {
        Arc::clone(&parts.value).downcast().ok().map(TypedMachine)
    }

    /// `None` after a panic of `apply`.
    pub(crate) async fn read<T>(&self, query: impl FnOnce(&S) -> T) -> Option<T> {
        let value = self.0.read().await;
        (!value.is_torn).then(|| query(&value.state))
    }

    pub(crate) fn blocking_read<T>(&self, query: impl FnOnce(&S) -> T) -> T {
        query(&self.0.try_read().unwrap_or_else(|_| self.0.blocking_read()).state)
    }

    /// Tries first, because tokio panics at a blocking call in an async test, even if the lock is free.
    fn blocking_write(&self) -> RwLockWriteGuard<'_, SharedValue<S>> {
        self.0.try_write().unwrap_or_else(|_| self.0.blocking_write())
    }
}

impl<S: State> StateMachine for TypedMachine<S> {
    fn apply(&mut self, commands: &[Command<'_>]) -> Vec<Response> {
        self.apply_or_stop(commands).unwrap_or_else(|why| panic!("{why}"))
    }

    fn apply_or_stop(&mut self, commands: &[Command<'_>]) -> Result<Vec<Response>, String> {
        let mut value = self.blocking_write();
        let apply = |Command { id, bytes }: &Command<'_>| {
            // Its writer could read the command, so a node that skipped it would differ from the others.
            let (command, stamp) = encoding::decode_command::<S>(bytes).map_err(|why| {
                format!(
                    "this program cannot decode entry {} as a `{}`: {why}. Start a version that knows \
                     the command, and the node continues with this entry",
                    id.index,
                    type_name::<S::Command>()
                )
            })?;
            (value.is_torn, value.is_used) = (true, true);
            if !stamp.is_empty() {
                value.state.apply_stamp(stamp);
            }
            let answer = value.state.apply(command);
            value.is_torn = false;
            Ok(encoding::encode_answer::<S>(answer))
        };
        commands.iter().map(apply).collect()
    }

    fn snapshot(&self) -> impl FnOnce(&mut dyn Write) -> io::Result<()> + Send + 'static {
        let state = self.blocking_read(S::clone);
        move |out| out.write_all(&encoding::encode_state(state).map_err(io::Error::other)?)
    }

    fn restore(&mut self, state: &mut dyn Read) -> io::Result<()> {
        let mut bytes = Vec::new();
        state.read_to_end(&mut bytes)?;
        let state = encoding::decode_state(&bytes).map_err(io::Error::other)?;
        *self.blocking_write() = SharedValue { state, is_torn: false, is_used: true };
        Ok(())
    }

    fn typed_parts(&self) -> Option<TypedParts> {
        let is_used = self.0.try_read().map_or(true, |value| value.is_used);
        Some(TypedParts { level: S::LEVEL, value: self.0.clone(), is_used })
    }
}

impl<S> fmt::Debug for TypedMachine<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "TypedMachine<{}>", type_name::<S>())
    }
}
