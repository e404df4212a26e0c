//! Records what a server does in the replay of a run, so that the run's words need no guesses.
//!
//! A search records nothing, and no property reads a journal.

use std::hash::{Hash, Hasher};
use std::mem::{replace, take};
use std::sync::Arc;

use quorate_spec::{Effects, Input, Instant, NodeId};

use crate::monitor::Rejection;
use crate::server::Sent;
use crate::{Msg, Server};

/// What one server has done so far.
#[derive(Clone, Default, PartialEq, Eq)]
pub(crate) struct Journal {
    /// Oldest first.
    pub(crate) changes: Vec<Arc<Change>>,
    /// The end of the promise in force, before `forget.rs` has capped it.
    pub(crate) promised_until: Option<Instant>,
}

/// Hashes nothing, so that two runs that reach the same state give it the same fingerprint.
impl Hash for Journal {
    fn hash<H: Hasher>(&self, _: &mut H) {}
}

/// A part of a step, with at most one call of the protocol. A step can have several parts, because a
/// fast disk reports each write within the step.
#[derive(PartialEq, Eq)]
pub(crate) struct Change {
    pub(crate) trigger: Trigger,
    pub(crate) old: Server,
    /// The server afterwards, before it forgets anything.
    pub(crate) new: Server,
    pub(crate) effects: Effects,
    /// The messages that passed the gate.
    pub(crate) sent: Sent,
}

/// What has caused a change.
#[derive(PartialEq, Eq)]
pub(crate) enum Trigger {
    Input(Input),
    Request,
    Restart,
    /// A peer's snapshot has replaced the lost one.
    Repair,
    Clock,
    Panic,
}

/// Collects the changes of one step.
pub(crate) struct Recorder {
    /// The changes of earlier steps. They wait here, so that no copy of the server contains them.
    earlier: Vec<Arc<Change>>,
    changes: Vec<Arc<Change>>,
    /// The server after the latest change.
    latest: Server,
}

impl Recorder {
    pub(crate) fn begin(server: &mut Server) -> Recorder {
        let earlier = take(&mut server.past.journal.changes);
        Recorder { earlier, changes: Vec::new(), latest: server.clone() }
    }

    /// `sent` has all messages of the step so far.
    pub(crate) fn record(
        &mut self,
        server: &mut Server,
        trigger: Trigger,
        effects: Effects,
        sent: &[(NodeId, Msg)],
    ) {
        let promised_until = server.node.promised_until();
        if promised_until != self.latest.node.promised_until() {
            server.past.journal.promised_until = Some(promised_until);
        }

        let recorded: usize = self.changes.iter().map(|change| change.sent.len()).sum();
        let sent = sent[recorded..].to_vec();

        let old = replace(&mut self.latest, server.clone());
        self.changes.push(Arc::new(Change { trigger, old, new: server.clone(), effects, sent }));
    }

    pub(crate) fn finish(mut self, server: &mut Server) {
        if server.node.promised_until() <= server.now {
            server.past.journal.promised_until = None;
        }

        // A timer without an effect must leave the server equal, or Stateright takes it for a step.
        let has_output = |it: &Arc<Change>| !it.sent.is_empty() || !it.effects.reads.is_empty();
        let has_changed = self.changes.first().is_some_and(|first| first.old != *server);
        if has_changed || self.changes.iter().any(has_output) {
            self.earlier.append(&mut self.changes);
        }

        server.past.journal.changes = self.earlier;
    }
}

impl Journal {
    /// Keeps only the changes that the monitor has rejected.
    pub(crate) fn keep_rejected(&mut self) {
        self.changes.retain(|change| change.rejection().is_some());
    }
}

impl Change {
    /// The monitor's finding, if it has rejected this change.
    pub(crate) fn rejection(&self) -> Option<Rejection> {
        self.new.past.rejections.get(self.old.past.rejections.len()).copied()
    }
}
