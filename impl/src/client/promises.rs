//! Asks a leader's peers for their promises not to vote, unless a handshake has named them.
//! `peers/promise/confirmed.rs` has the rules.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use quorate_spec::{NodeId, Params};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};
use tracing::warn;

use super::member_change::MemberError;
use super::membership::Errand;
use super::shared::SharedParts;
use crate::peers::promise::confirmed::{ConfirmedPromises, PromiseAnswer, PromiseQuestion};
use crate::runtime::clock::Clock;
use crate::runtime::lock::{PlainLock, lock};

/// Release 16 does not know the question, and answers with an error.
type Reply = Result<PromiseAnswer, MemberError>;

/// Starts the task of a node with leases. The task ends with the node.
pub(crate) fn start(
    node: &Arc<SharedParts>,
    confirmed: Arc<PlainLock<ConfirmedPromises>>,
    params: &Params,
    clock: Arc<dyn Clock>,
) {
    if node.forwarder.is_none() {
        warn!(
            "the transport carries no letters, so no peer can confirm its election timeout, and lease \
             reads ask a quorum. Let the transport carry letters"
        );
        return;
    }

    let asker = PromiseAsker {
        node: Arc::clone(node),
        confirmed,
        clock,
        pause: Duration::from_nanos(params.heartbeat_interval.0),
        election_timeout: Duration::from_nanos(params.election_timeout.0),
    };
    node.spawn_until_stopped("asking for promises", asker, |asker| Box::pin(asker.run()));
}

impl SharedParts {
    /// The answer to a leader's question. The view has a new term before a vote in that term leaves.
    pub(super) fn name_promise(&self) -> Vec<u8> {
        let term = self.view.borrow().term;
        let reply: Reply = Ok(PromiseAnswer { promise: self.promise, term });
        postcard::to_vec(&reply).expect("all lengths are known")
    }
}

#[derive(Clone)]
struct PromiseAsker {
    node: Arc<SharedParts>,
    confirmed: Arc<PlainLock<ConfirmedPromises>>,
    clock: Arc<dyn Clock>,
    pause: Duration,
    election_timeout: Duration,
}

impl PromiseAsker {
    /// Asks once in each heartbeat interval. It waits for no answer, because a letter may be lost.
    async fn run(&self) {
        let mut questions: JoinSet<(NodeId, Option<String>)> = JoinSet::new();
        let mut logged = BTreeSet::new();

        loop {
            sleep(self.pause).await;
            while let Some(asked) = questions.try_join_next() {
                if let Ok((peer, Some(reason))) = asked
                    && logged.insert((peer, reason.clone()))
                {
                    warn!(%peer, reason, "this peer supports no lease, so lease reads may have to ask a quorum");
                }
            }

            let members = self.node.members.ids();
            logged.retain(|(id, _)| members.contains(id));
            lock(&self.confirmed).keep_only(|id| members.contains(&id));

            let view = *self.node.view.borrow();
            if view.leader != Some(self.node.id) {
                continue;
            }
            let question = PromiseQuestion { asked_at: self.clock.now(), term: view.term };
            for peer in members.into_iter().filter(|id| self.must_ask(*id)) {
                let asker = self.clone();
                questions.spawn(async move { (peer, asker.ask(peer, question).await) });
            }
        }
    }

    fn must_ask(&self, id: NodeId) -> bool {
        id != self.node.id && self.node.book.as_ref().is_none_or(|book| !book.is_introduced(id))
    }

    /// Returns why the peer supports no lease, if it does not.
    async fn ask(&self, peer: NodeId, question: PromiseQuestion) -> Option<String> {
        let errand = self.node.forwarder.as_ref()?.send_errand(peer, Errand::Promise.to_bytes());
        let Ok(Ok(bytes)) = timeout(self.election_timeout, errand).await else {
            return self.explain_silence(peer, question).await;
        };
        let Ok(Ok(answer)) = postcard::from_bytes::<Reply>(&bytes) else {
            return Some("its release cannot name its election timeout. Upgrade it".to_owned());
        };

        let mut confirmed = lock(&self.confirmed);
        confirmed.answered(peer, question, answer);
        if confirmed.is_long_enough(answer.promise) {
            None
        } else if answer.promise.0 == 0 {
            Some("it runs without leases. Give it this node's `Params`".to_owned())
        } else {
            Some(format!(
                "it has an election timeout of {:?}, and this node of {:?}. Give both the same `Params`",
                Duration::from_nanos(answer.promise.0),
                self.election_timeout
            ))
        }
    }

    /// One lost letter is no problem. And the built-in transport reports an absent peer itself.
    async fn explain_silence(&self, peer: NodeId, question: PromiseQuestion) -> Option<String> {
        sleep(self.election_timeout).await;
        let has_answered = lock(&self.confirmed).latest(peer) >= Some(question.asked_at);
        if has_answered || self.node.book.is_some() {
            return None;
        }
        Some(
            "it answers no letters. Check that it runs, and that the transport carries them"
                .to_owned(),
        )
    }
}
