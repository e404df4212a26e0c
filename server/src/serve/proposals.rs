//! Writes and reads for clients, and repeats what a change of leader interrupts.

use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use quorate::{Handle, ProposeError, ReadLevel, Session};
use thiserror::Error;
use tokio::time::{Instant, sleep};

use crate::resp::{RespReplies, RespVersion};
use crate::store::Store;
use crate::store::operation::{Batch, StoreOperation};

/// Executes operations on the cluster.
pub(crate) struct Proposals {
    pub(crate) node: Handle,
    pub(crate) store: Store,
    /// How linearizable reads are served.
    pub(crate) reads: ReadLevel,
    /// Sessions that no command uses at the moment. In a session, a command can be sent again
    /// safely.
    idle: Mutex<Vec<Session>>,
}

/// How long a client waits while there is no leader.
const PATIENCE: Duration = Duration::from_secs(10);
/// The pause before a command is sent again.
const PAUSE: Duration = Duration::from_millis(5);

/// Why there is no answer. The first word is the code that the client sees.
#[derive(Clone, PartialEq, Eq, Debug, Error)]
pub(crate) enum Unanswered {
    #[error("TRYAGAIN nothing was changed: {0}")]
    Refused(String),
    #[error("UNKNOWN the command may or may not have been applied: {0}")]
    Unknown(String),
}

impl Proposals {
    pub(crate) fn new(node: Handle, store: Store, reads: ReadLevel) -> Proposals {
        Proposals { node, store, reads, idle: Mutex::default() }
    }

    /// Executes the operations together, in their order, and returns the replies.
    pub(crate) async fn execute(
        &self,
        operations: Vec<StoreOperation<'_>>,
        protocol: RespVersion,
        level: ReadLevel,
    ) -> Result<Vec<u8>, Unanswered> {
        if operations.iter().all(StoreOperation::is_read) {
            self.read(level).await?;
            let mut replies = RespReplies::new(protocol);
            self.store.read(&operations, &mut replies);
            return Ok(replies.bytes);
        }
        let batch = Batch { protocol, operations };
        self.propose(postcard::to_allocvec(&batch).expect("an operation is plain data")).await
    }

    /// Waits until the store shows every write that was acknowledged before this call.
    pub(crate) async fn read(&self, level: ReadLevel) -> Result<(), Unanswered> {
        let end = Instant::now() + PATIENCE;
        loop {
            let error = match tokio::time::timeout_at(end, self.node.read(level)).await {
                Ok(Ok(_)) => return Ok(()),
                Ok(Err(error)) => error.to_string(),
                Err(_) => "there is no leader".to_owned(),
            };
            if Instant::now() >= end {
                return Err(Unanswered::Refused(error));
            }
            sleep(PAUSE).await;
        }
    }

    async fn propose(&self, command: Vec<u8>) -> Result<Vec<u8>, Unanswered> {
        let end = Instant::now() + PATIENCE;
        loop {
            let session = self.session(end).await?;
            let (outcome, attempts) = {
                let numbered = session.number(command.as_slice());
                let mut attempts = 1;
                loop {
                    match numbered.send(&self.node).await {
                        Err(error) if error.is_worth_retrying() && Instant::now() < end => {
                            sleep(PAUSE).await;
                        }
                        outcome => break (outcome, attempts),
                    }
                    attempts += 1;
                }
            };
            match outcome {
                // Nothing happened: this session has not been used for long.
                Err(ProposeError::SessionExpired) if attempts == 1 => continue,
                Err(ProposeError::SessionExpired) => {}
                _ => self.idle().push(session),
            }
            return match outcome {
                Ok(applied) => Ok(applied.response),
                Err(error) if error.nothing_happened() => {
                    Err(Unanswered::Refused(error.to_string()))
                }
                Err(error) => Err(Unanswered::Unknown(error.to_string())),
            };
        }
    }

    /// An idle session, or a new one.
    async fn session(&self, end: Instant) -> Result<Session, Unanswered> {
        let idle = self.idle().pop();
        if let Some(session) = idle {
            return Ok(session);
        }
        loop {
            match self.node.open_session().await {
                Ok(session) => return Ok(session),
                Err(error) if error.is_worth_retrying() && Instant::now() < end => {
                    sleep(PAUSE).await;
                }
                // A session that nobody uses changes no data.
                Err(error) => return Err(Unanswered::Refused(error.to_string())),
            }
        }
    }

    fn idle(&self) -> std::sync::MutexGuard<'_, Vec<Session>> {
        self.idle.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
