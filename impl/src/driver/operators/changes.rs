//! Answers operators who wait for a membership change.

use quorate_spec::{Duration, Instant, Node, NodeId, Params, Refusal, Target, Term};
use tokio::sync::oneshot;
use tracing::{Span, info, info_span, warn};

use crate::driver::errors::ChangeError;
use crate::driver::operators::roll_call::names;

/// The channel to a waiting operator.
pub(crate) type ChangeAnswer = oneshot::Sender<Result<(), ChangeError>>;

/// The membership change that an operator waits for, at most one at a time.
#[derive(Debug, Default)]
pub(crate) struct Changes {
    waiting: Option<PendingChange>,
}

#[derive(Debug)]
struct PendingChange {
    term: Term,
    target: Target,
    answer: ChangeAnswer,
    span: Span,
    /// Whether the log has a warning about this change.
    has_warned: bool,
}

impl Changes {
    /// Records the outcome of a request for new members: the node refused it, or began the change.
    /// A new change replaces the previous one, which will not complete.
    pub(crate) fn asked(
        &mut self,
        node: &Node,
        target: Target,
        refused: Option<Refusal>,
        answer: ChangeAnswer,
    ) {
        if let Some(refusal) = refused {
            info!(?target, %refusal, "a membership change was refused");
            // The operator may have stopped waiting, here and below.
            let _ = answer.send(Err(ChangeError::Refused(refusal)));
            return;
        }

        let term = node.current_term();
        let Target { voters, learners } = &target;
        let span = info_span!("change_members", term = term.0, ?voters, ?learners);
        span.in_scope(|| info!(from = ?node.log().configuration(), "the membership change begins"));

        let change = PendingChange { term, target, answer, span, has_warned: false };
        if let Some(replaced) = self.waiting.replace(change) {
            replaced.span.in_scope(|| info!("another membership change has replaced this one"));
            let _ = replaced.answer.send(Err(ChangeError::Replaced));
        }
    }

    /// Warns once if the change has no quorum that answers. The leader steps down after a whole election timeout
    /// of silence, so the warning comes after half of it.
    pub(crate) fn warn_of_silence(&mut self, node: &Node, params: &Params, now: Instant) {
        let Some(change) = self.waiting.as_mut().filter(|it| !it.has_warned) else { return };
        let Some(leadership) = node.leadership() else { return };

        let is_silent = |id: NodeId| {
            let contact = leadership.peers.get(&id).and_then(|peer| peer.last_contact);
            let patience = Duration(params.election_timeout.0 / 2);
            id != node.id() && contact.is_none_or(|at| now >= at.after(patience))
        };

        let configuration = node.log().configuration();
        if configuration.is_joint() && !configuration.is_quorum(|id| !is_silent(id)) {
            let silent = names(configuration.all_voters().filter(|id| is_silent(*id)));
            warn!(
                parent: &change.span, silent,
                "the change of the members needs voters that do not answer, so all writes wait: start them"
            );
            change.has_warned = true;
        }
    }

    /// Checks after each step whether the change is complete. If the node has lost leadership, it
    /// cannot know the outcome.
    pub(crate) fn answer_if_ended(&mut self, node: &Node) {
        let Some(PendingChange { term, target, .. }) = &self.waiting else { return };
        let outcome = if node.settled_members().as_ref() == Some(target) {
            Ok(())
        } else if node.is_leader() && node.current_term() == *term {
            return;
        } else {
            Err(ChangeError::OutcomeUnknown)
        };

        if let Some(PendingChange { answer, span, .. }) = self.waiting.take() {
            span.in_scope(|| info!(?outcome, "the membership change has ended"));
            let _ = answer.send(outcome);
        }
    }
}
