//! Brings one entry to the leader.

use quorate_spec::{NodeId, ReadView, Term};
use tokio::sync::watch;

use crate::machine::Applied;
use crate::machine::errors::ProposeError;
use crate::machine::pending::Proposer;
use crate::storage::record::Payload;
use crate::transport::forward::Forwarder;

/// How many nodes a proposal is sent to, if each of them names another leader.
const ATTEMPTS: usize = 3;

/// What a proposal needs that outlives its client. Unlike a handle, it does not keep the node running.
#[derive(Clone)]
pub(super) struct Route {
    pub(super) id: NodeId,
    pub(super) proposer: Proposer,
    pub(super) forwarder: Option<Forwarder>,
    pub(super) view: watch::Receiver<ReadView>,
}

impl Route {
    pub(super) async fn send_to_leader(
        self,
        entry: Payload,
        only_in: Option<Term>,
    ) -> Result<Applied, ProposeError> {
        let forwarder = self.forwarder.as_ref();
        send_to_leader(self.id, &self.proposer, forwarder, &self.view, entry, only_in).await
    }
}

/// Proposes an entry on the node `id` or on its leader. A node that does not lead refuses the entry and names
/// the leader, which gets the entry next. Gives up after [`ATTEMPTS`] nodes.
///
/// This is no method of [`Route`], so that a handle need not clone its parts for each write.
pub(super) async fn send_to_leader(
    id: NodeId,
    proposer: &Proposer,
    forwarder: Option<&Forwarder>,
    view: &watch::Receiver<ReadView>,
    entry: Payload,
    only_in: Option<Term>,
) -> Result<Applied, ProposeError> {
    if let Some(term) = only_in {
        return proposer.propose_in(term, entry).await;
    }

    let mut leader = view.borrow().leader.unwrap_or(id);
    for _ in 0..ATTEMPTS {
        let outcome = match forwarder {
            Some(forwarder) if leader != id => {
                let _room = proposer.room_for(&entry)?;
                Box::pin(forwarder.send(leader, Payload::clone(&entry))).await
            }
            _ => proposer.propose(Payload::clone(&entry)).await,
        };

        let Err(ProposeError::NotLeader { leader: Some(named) }) = outcome else { return outcome };
        if forwarder.is_none() || named == leader {
            return outcome;
        }
        leader = named;
    }
    Err(ProposeError::NotLeader { leader: Some(leader) })
}
