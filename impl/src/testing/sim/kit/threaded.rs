//! Runs a user's state machine on a thread outside the runtime, as production does. The simulation waits for
//! each call, so a seed still repeats its run.

use std::io::{self, Read, Write};
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::{Arc, Mutex, Weak, mpsc};
use std::thread;

use crate::machine::durable::DurableState;
use crate::machine::{Command, Response, StateMachine};
use crate::runtime::lock::lock;

/// Writes the captured state of a machine.
type WriteState = Box<dyn FnOnce(&mut dyn Write) -> io::Result<()> + Send>;

/// A state machine with its thread.
pub(super) struct ThreadedMachine<M> {
    machine: Weak<Mutex<M>>,
    /// Keeps the machine until `drop` passes it to the thread.
    owner: Option<Arc<dyn Send + Sync>>,
    thread: CallThread,
}

impl<M: StateMachine> ThreadedMachine<M> {
    pub(super) fn new(machine: M) -> Self {
        let owner = Arc::new(Mutex::new(machine));
        ThreadedMachine {
            machine: Arc::downgrade(&owner),
            owner: Some(owner),
            thread: CallThread::start(),
        }
    }

    pub(super) fn call<T: Send + 'static>(
        &self,
        call: impl FnOnce(&mut M) -> T + Send + 'static,
    ) -> T {
        let machine = self.machine.upgrade().expect("only `drop` takes the machine");
        self.thread.call(move || call(&mut lock(&machine)))
    }

    /// `None` unless the machine is durable.
    pub(super) fn call_store<T: Send + 'static>(
        &self,
        call: impl FnOnce(&mut dyn DurableState) -> T + Send + 'static,
    ) -> Option<T> {
        self.call(|machine| machine.durable_state().map(call))
    }

    pub(super) fn apply(&self, commands: &[Command<'_>]) -> Vec<Response> {
        let copies: Vec<_> = commands.iter().map(|it| (it.id, it.bytes.to_vec())).collect();
        self.call(move |machine| {
            let commands = copies.iter().map(|(id, bytes)| Command { id: *id, bytes });
            machine.apply(&commands.collect::<Vec<_>>())
        })
    }

    /// Captures the state. The returned function gives its bytes.
    pub(super) fn snapshot(&self) -> impl FnOnce() -> io::Result<Vec<u8>> + use<M> {
        let write = self.call(|machine| Box::new(machine.snapshot()) as WriteState);
        let (thread, mut bytes) = (self.thread.clone(), Vec::new());
        move || thread.call(move || write(&mut bytes).map(|()| bytes))
    }

    pub(super) fn restore(&self, state: &mut dyn Read) -> io::Result<()> {
        let mut bytes = Vec::new();
        state.read_to_end(&mut bytes)?;
        self.call(move |machine| machine.restore(&mut &bytes[..]))
    }
}

impl<M> Drop for ThreadedMachine<M> {
    fn drop(&mut self) {
        let machine = self.owner.take();
        self.thread.call(move || drop(machine));
    }
}

/// A thread that ends with the last clone.
#[derive(Clone)]
struct CallThread(mpsc::Sender<Box<dyn FnOnce() + Send>>);

impl CallThread {
    fn start() -> CallThread {
        let (calls, queue) = mpsc::channel::<Box<dyn FnOnce() + Send>>();
        thread::spawn(move || queue.into_iter().for_each(|call| call()));
        CallThread(calls)
    }

    /// Waits for the result. A panic continues in the caller.
    fn call<T: Send + 'static>(&self, call: impl FnOnce() -> T + Send + 'static) -> T {
        let (answer, result) = mpsc::sync_channel(1);
        let call = move || drop(answer.send(catch_unwind(AssertUnwindSafe(call))));
        self.0.send(Box::new(call)).expect("the thread survives each panic");
        result.recv().expect("the thread answers").unwrap_or_else(|panic| resume_unwind(panic))
    }
}
