//! The usual typed write: a short command, at the leader, in a session with room.
//!
//! Like any [detached](super::detached) request, it must free its number although nobody polls its caller. A task
//! for each write costs too much, so the outcome itself frees the number. Only a failed attempt gets a task.

use std::sync::{Arc, Weak};

use tokio::sync::oneshot;
use tokio::time::{Instant, timeout_at};

use super::detached::RequestTask;
use super::handle::Handle;
use super::session::Session;
use crate::machine::Applied;
use crate::machine::errors::ProposeError;
use crate::machine::pending::Recipient;
use crate::machine::sessions::pieces::PIECE;
use crate::machine::sessions::{command_length, into_named};
use crate::storage::record::Payload;

type WriteOutcome = Result<Applied, ProposeError>;

/// A write that is under way.
pub(super) struct DirectWrite {
    first_attempt: oneshot::Receiver<FirstAttempt>,
    deadline: Instant,
}

enum FirstAttempt {
    Applied(Applied),
    Repeated(RequestTask<WriteOutcome>),
}

/// All that a further attempt needs. It waits in the node, so it must not keep the node running.
struct SentCommand {
    number: OpenNumber,
    entry: Payload,
    deadline: Instant,
    node: Weak<Handle>,
    caller: oneshot::Sender<FirstAttempt>,
}

/// Frees a number of a session when it is dropped.
struct OpenNumber {
    session: Arc<Session>,
    serial: u64,
}

impl Drop for OpenNumber {
    fn drop(&mut self) {
        self.session.release(self.serial);
    }
}

/// Counts the outcome as unknown if the node drops the proposal.
struct AwaitedOutcome(Option<SentCommand>);

impl AwaitedOutcome {
    fn settle(&mut self, outcome: WriteOutcome) {
        if let Some(command) = self.0.take() {
            command.settle(outcome);
        }
    }
}

impl Drop for AwaitedOutcome {
    fn drop(&mut self) {
        self.settle(Err(ProposeError::OutcomeUnknown));
    }
}

impl DirectWrite {
    /// Queues the command for the driver, or gives it back if this is no usual write.
    pub(super) fn begin(
        node: &Arc<Handle>,
        command: Vec<u8>,
        deadline: Instant,
    ) -> Result<DirectWrite, Vec<u8>> {
        let leads = node.view().leader == Some(node.shared.id) && node.check_proposer(None).is_ok();
        if !leads || command.len() > PIECE / 2 {
            return Err(command);
        }
        let Some((session, name)) = node.shared.sessions.try_name() else { return Err(command) };

        let number = OpenNumber { session, serial: name.serial };
        let entry = into_named(name, command);
        let (caller, first_attempt) = oneshot::channel();
        let mut awaited = AwaitedOutcome(Some(SentCommand {
            number,
            entry: Payload::clone(&entry),
            deadline,
            node: Arc::downgrade(node),
            caller,
        }));

        let recipient = Recipient::Callback(Box::new(move |outcome| awaited.settle(outcome)));
        node.shared.proposer.enqueue(entry, None, None, recipient);
        Ok(DirectWrite { first_attempt, deadline })
    }

    pub(super) async fn outcome(self) -> WriteOutcome {
        let outcome = match timeout_at(self.deadline, self.first_attempt).await {
            Ok(Ok(FirstAttempt::Applied(applied))) => Some(Ok(applied)),
            Ok(Ok(FirstAttempt::Repeated(task))) => task.outcome().await,
            Ok(Err(_)) | Err(_) => None,
        };
        outcome.unwrap_or(Err(ProposeError::OutcomeUnknown))
    }
}

impl SentCommand {
    /// Passes the answer to the caller, or starts a task that repeats the command. Runs where the outcome
    /// arises, so it must not wait.
    fn settle(self, outcome: WriteOutcome) {
        let SentCommand { number, entry, deadline, node, caller } = self;
        let attempt = match outcome {
            Ok(applied) => {
                // The caller's next write may need the room of this number.
                drop(number);
                FirstAttempt::Applied(applied)
            }
            Err(error) => {
                let Some(node) = node.upgrade() else { return };
                if caller.is_closed() {
                    return;
                }

                let runtime = node.shared.runtime.clone();
                let task = runtime.spawn(repeat(node, number, entry, error, deadline));
                FirstAttempt::Repeated(RequestTask(task))
            }
        };

        // The caller may have stopped waiting.
        let _ = caller.send(attempt);
    }
}

/// Sends the command again under its number, after its first attempt has failed with this error.
async fn repeat(
    node: Arc<Handle>,
    number: OpenNumber,
    entry: Payload,
    error: ProposeError,
    deadline: Instant,
) -> WriteOutcome {
    if Instant::now() >= deadline {
        return Err(error);
    }

    let may_be_applied = !error.nothing_happened() && error != ProposeError::SessionExpired;
    let command = entry[..command_length(&entry)].to_vec();
    let numbered = number.session.resume(number.serial, command, usize::from(may_be_applied));

    match node.shared.sessions.settle(&node, &numbered, deadline).await {
        Some(outcome) => outcome,
        // The session has expired, and no attempt was applied.
        None => node.shared.sessions.propose(&node, numbered.command.clone(), deadline).await,
    }
}
