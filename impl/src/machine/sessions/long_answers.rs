//! Hands a long answer to the session that waits for it in this process.
//!
//! The replicated table keeps only short answers for a retry. But every node computes every answer, so the node that
//! has opened a session can keep that session's long answers, until their commands are dropped.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Arc, Weak};

use quorate_spec::EntryId;
use quorate_sync::SessionWindow;

use super::{CommandName, SessionId};
use crate::machine::{Applied, Response};
use crate::runtime::lock::{PlainLock, lock};

/// The sessions that this node has opened, and that still exist.
#[derive(Default)]
pub(crate) struct LongAnswers(PlainLock<BTreeMap<SessionId, Weak<SessionWindow<Applied>>>>);

/// The session gets its long answers until this value is dropped.
pub(crate) struct AnswerSubscription {
    answers: Arc<LongAnswers>,
    session: SessionId,
}

impl LongAnswers {
    pub(crate) fn subscribe(
        self: &Arc<Self>,
        session: SessionId,
        window: &Arc<SessionWindow<Applied>>,
    ) -> AnswerSubscription {
        lock(&self.0).insert(session, Arc::downgrade(window));
        AnswerSubscription { answers: Arc::clone(self), session }
    }

    pub(super) fn offer(&self, name: CommandName, entry: EntryId, response: &Response) {
        let window = lock(&self.0).get(&name.session).and_then(Weak::upgrade);
        if let Some(window) = window {
            window.keep_answer(name.serial, || Applied { entry, response: response.clone() });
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
