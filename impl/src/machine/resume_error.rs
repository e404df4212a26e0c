//! Why a state machine cannot continue with its node's log.

use std::io;

use thiserror::Error;

/// The kind decides which advice the operator gets.
#[derive(Debug, Error)]
pub(crate) enum ResumeError {
    /// The store has another owner. The text has the remedy.
    #[error("{0}")]
    WrongStore(String),
    /// The snapshot is intact, but does not fit the program's type. The text has the remedy.
    #[error("{0}")]
    OtherType(String),
    #[error("{0}")]
    Failed(String),
}

impl From<String> for ResumeError {
    fn from(why: String) -> ResumeError {
        ResumeError::Failed(why)
    }
}

/// A typed value passes its refusal through [`StateMachine::restore`](super::StateMachine::restore).
impl From<io::Error> for ResumeError {
    fn from(error: io::Error) -> ResumeError {
        error.downcast().unwrap_or_else(|other| ResumeError::Failed(other.to_string()))
    }
}
