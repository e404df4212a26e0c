//! The sessions that the typed writes of one node share. A further one is opened when all are full.

use std::collections::VecDeque;
use std::sync::Arc;

use tokio::time::{Instant, timeout_at};

use super::handle::Handle;
use super::retry::retry;
use super::session::{Numbered, Session};
use crate::machine::Applied;
use crate::machine::errors::ProposeError;
use crate::machine::sessions::CommandName;
use crate::machine::sessions::long_answers::LongAnswers;
use crate::runtime::limits::SessionLimits;
use crate::runtime::lock::{PlainLock, TaskTurn, lock};

/// With the default limits, so many full sessions fill the leader's queue.
const MOST_SESSIONS: usize = 16;
/// A node takes at most this part of the cluster's sessions, so that it evicts none.
const SHARE: usize = 64;

#[derive(Debug)]
pub(crate) struct SessionPool {
    pub(super) limits: SessionLimits,
    pub(super) long_answers: Arc<LongAnswers>,
    sessions: PlainLock<VecDeque<Arc<Session>>>,
    /// Lets one writer at a time open a session. Each writer is a task, so none is parked with this lock.
    opening: TaskTurn,
}

impl SessionPool {
    pub(crate) fn new(limits: SessionLimits, long_answers: Arc<LongAnswers>) -> SessionPool {
        SessionPool {
            limits,
            long_answers,
            sessions: PlainLock::default(),
            opening: TaskTurn::default(),
        }
    }

    /// Applies a command exactly once. An expired session is replaced.
    pub(super) async fn propose(
        &self,
        node: &Handle,
        mut command: Vec<u8>,
        deadline: Instant,
    ) -> Result<Applied, ProposeError> {
        loop {
            let session = match self.usable() {
                Some(session) => session,
                None => {
                    let opened = Box::pin(timeout_at(deadline, self.open(node))).await;
                    // Whatever has become of the session, the command was not sent.
                    opened.map_err(|_| ProposeError::Overloaded)??
                }
            };

            let numbered = session.number(command);
            match self.settle(node, &numbered, deadline).await {
                Some(outcome) => return outcome,
                None => command = numbered.command.clone(),
            }
        }
    }

    /// Sends the command until its outcome is known. `None` if its session has expired, and another one may take the command.
    pub(super) async fn settle(
        &self,
        node: &Handle,
        numbered: &Numbered<'_>,
        deadline: Instant,
    ) -> Option<Result<Applied, ProposeError>> {
        let outcome = numbered.settle(node, Some(deadline)).await;
        if outcome != Err(ProposeError::SessionExpired) {
            return Some(outcome);
        }

        lock(&self.sessions).retain(|other| other.id() != numbered.session.id());
        // A new session would not know whether an earlier attempt was applied.
        let may_be_applied = numbered.open_attempts() > 1;
        if may_be_applied { Some(outcome) } else { None }
    }

    /// The next number of a session that has room now.
    pub(super) fn try_name(&self) -> Option<(Arc<Session>, CommandName)> {
        let mut sessions = lock(&self.sessions);
        let mut places = sessions.iter().enumerate();
        let (place, name) =
            places.find_map(|(place, session)| Some((place, session.try_name()?)))?;

        sessions.rotate_left(place);
        Some((Arc::clone(sessions.front()?), name))
    }

    /// A session with room, or else the one with the shortest wait. `None` if a further one should be opened.
    fn usable(&self) -> Option<Arc<Session>> {
        let mut sessions = lock(&self.sessions);
        let most = (self.limits.sessions / SHARE).clamp(1, MOST_SESSIONS);

        match sessions.iter().position(|session| session.backlog() == 0) {
            // Full sessions go to the end, so that the next writes need not look at them.
            Some(place) => {
                sessions.rotate_left(place);
                sessions.front().cloned()
            }
            None if sessions.len() < most => None,
            None => sessions.iter().min_by_key(|session| session.backlog()).cloned(),
        }
    }

    async fn open(&self, node: &Handle) -> Result<Arc<Session>, ProposeError> {
        let _turn = self.opening.lock().await;
        if let Some(session) = self.usable() {
            return Ok(session);
        }

        let session = Arc::new(retry(node, None, || node.open_session()).await?);
        lock(&self.sessions).push_front(Arc::clone(&session));
        Ok(session)
    }
}
