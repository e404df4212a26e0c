//! Defines your state machine: the part of a node that applies the replicated commands.

pub(crate) mod apply;
mod batch_pace;
pub(crate) mod checkpoint;
pub(crate) mod comparison;
pub(crate) mod descent;
pub(crate) mod durable;
pub(crate) mod errors;
pub(crate) mod export;
pub(crate) mod first_state;
pub(crate) mod level;
pub(crate) mod outcomes;
pub(crate) mod pending;
pub(crate) mod replaced_state;
pub(crate) mod resume_error;
pub(crate) mod schedule;
pub(crate) mod sessions;
pub(crate) mod snapshots;
mod thread;
pub(crate) mod typed;

use std::io::{self, Read, Write};

use quorate_spec::EntryId;

use self::durable::DurableState;
use self::typed::TypedParts;

/// A committed command, passed to the state machine.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Command<'a> {
    /// The log entry of the command. It is the same on every node and greater than that of every
    /// earlier command.
    pub id: EntryId,
    /// The bytes that a client proposed, and then the leader's [stamp](crate::Builder::stamp), if any.
    pub bytes: &'a [u8],
}

/// The state machine's answer to a command. Its bytes are sent to the client's node. A session also
/// stores them, for a client that repeats the command.
pub type Response = Vec<u8>;

/// The outcome of a committed command.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Applied {
    /// The command's log entry. If a session had already applied the command, this is the entry of
    /// the repetition.
    pub entry: EntryId,
    /// The state machine's answer.
    pub response: Response,
}

/// The replicated state machine. Every node gives its own copy the same commands in the same order.
/// So the machine must be deterministic: it must not depend on clocks, random numbers or the
/// iteration order of a `HashMap`.
///
/// Reads do not use this trait. Share the machine's state through a handle of your own, such as an
/// `Arc<RwLock<_>>`. Before each read, await [`Handle::read`](crate::Handle::read), then read the
/// shared state. So a read never waits behind queued commands.
pub trait StateMachine: Send + 'static {
    /// Applies committed commands. Returns one response for each command, in the same order.
    /// Batches differ from node to node, so the result must not depend on where a batch ends.
    ///
    /// A machine gets each command once. When a node restarts, its new machine is restored from the
    /// latest snapshot and gets the later commands again. This method may take its time: it runs on
    /// a thread of its own, and the node continues meanwhile.
    fn apply(&mut self, commands: &[Command<'_>]) -> Vec<Response>;

    /// Captures the current state for a snapshot. This call must be fast, whatever the size of the
    /// state: clone a persistent map, for example, or open a snapshot of a database. The returned
    /// function writes the captured state on another thread, while this machine applies more
    /// commands.
    ///
    /// If writing fails, this snapshot is abandoned. The node takes another one later. During an
    /// [export](crate::Handle::export), two captured states may be written at the same time.
    fn snapshot(&self) -> impl FnOnce(&mut dyn Write) -> io::Result<()> + Send + 'static;

    /// Replaces the whole state by a snapshot, which any node of the cluster may have written. The
    /// node calls this after a restart, and when it has fallen behind and the leader sends its
    /// snapshot. This method may take its time. At a start, [`TcpNode::open`](crate::TcpNode::open) runs
    /// it on its own thread, and returns afterwards.
    ///
    /// # Errors
    /// The snapshot is invalid. The node then stops, so that no command is applied to a partial
    /// state.
    fn restore(&mut self, state: &mut dyn Read) -> io::Result<()>;

    /// Captures the current state for the comparison of the replicas, as fast as [`snapshot`](Self::snapshot) does.
    /// The returned function writes the state on another thread, and the node hashes those bytes. The default is
    /// `None`: the replicas are then not compared, unless a durable machine has
    /// [canonical snapshots](DurableState::has_canonical_snapshots). Always return `Some`, or always `None`.
    ///
    /// **Equal states must give equal bytes**, on every node with the same [level](crate::Builder::level), whether it
    /// has restored a snapshot or not. So sort a `HashMap`, and leave out the layout of a database. A node whose bytes
    /// differ [refuses reads and writes](crate::Handle::state_differs). If your snapshots meet this rule, return
    /// `Some(self.snapshot())`.
    ///
    /// Founders compare their first states in the same way. Without a digest, their snapshots need equal bytes.
    fn digest(&self) -> Option<impl FnOnce(&mut dyn Write) -> io::Result<()> + Send + 'static> {
        None::<fn(&mut dyn Write) -> io::Result<()>>
    }

    /// Whether the machine holds no data, and so equals each other machine that says so. The default is `false`.
    ///
    /// A new node stores its machine's snapshot as the first state, and compares that state with the other
    /// founders'. It skips both for a blank machine, and for a snapshot without bytes. A durable machine is never asked.
    fn is_blank(&self) -> bool {
        false
    }

    /// The machine's store, if its data survives a restart. The node then continues from the store's last
    /// commit, and asks for a snapshot only to found a cluster, for a peer, or for an export. The default is
    /// `None`. Always give the same answer.
    fn durable_state(&mut self) -> Option<&mut dyn DurableState> {
        None
    }

    /// Whether `apply` relies on the leader's [stamp](crate::Builder::stamp), for example for its time. A node whose
    /// builder has no stamp then refuses to start. The default is false.
    fn needs_stamp(&self) -> bool {
        false
    }

    /// Like `apply`, but the typed machine can stop its node with a reason.
    #[doc(hidden)]
    fn apply_or_stop(&mut self, commands: &[Command<'_>]) -> Result<Vec<Response>, String> {
        Ok(self.apply(commands))
    }

    /// The level and the value of the typed machine.
    #[doc(hidden)]
    fn typed_parts(&self) -> Option<TypedParts> {
        None
    }
}
