//! Hands a long answer to the session that waits for it in this process.
//!
//! The replicated table keeps only short answers for a retry. But every node computes every answer, so the node that
//! has opened a session can keep that session's long answers, until their commands are dropped.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Arc, Mutex, Weak};

use quorate_spec::EntryId;

use super::{CommandName, SessionId};
use crate::machine::Response;
use crate::runtime::lock::lock;

/// The client's side of a session.
pub(crate) trait AnswerKeeper: Send + Sync {
    /// Keeps the answer if the command with this number is still open.
    fn keep(&self, serial: u64, entry: EntryId, response: &Response);
}

/// The sessions that this node has opened, and that still exist.
#[derive(Default)]
pub(crate) struct LongAnswers(Mutex<BTreeMap<SessionId, Weak<dyn AnswerKeeper>>>);

/// The session gets its long answers until this value is dropped.
pub(crate) struct AnswerSubscription {
    answers: Arc<LongAnswers>,
    session: SessionId,
}

impl LongAnswers {
    pub(crate) fn subscribe(
        self: &Arc<Self>,
        session: SessionId,
        keeper: Weak<dyn AnswerKeeper>,
    ) -> AnswerSubscription {
        lock(&self.0).insert(session, keeper);
        AnswerSubscription { answers: Arc::clone(self), session }
    }

    pub(super) fn offer(&self, name: CommandName, entry: EntryId, response: &Response) {
        let keeper = lock(&self.0).get(&name.session).and_then(Weak::upgrade);
        if let Some(keeper) = keeper {
            keeper.keep(name.serial, entry, response);
        }
    }
}

impl Drop for AnswerSubscription {
    fn drop(&mut self) {
        lock(&self.answers.0).remove(&self.session);
    }
}

impl fmt::Debug for LongAnswers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("LongAnswers").finish_non_exhaustive()
    }
}
