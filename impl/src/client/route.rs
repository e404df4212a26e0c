//! Brings one entry to the leader.

use quorate_spec::Term;

use super::shared::SharedParts;
use crate::machine::Applied;
use crate::machine::errors::ProposeError;
use crate::storage::record::Payload;

/// How many nodes a proposal is sent to, if each of them names another leader.
const ATTEMPTS: usize = 3;

impl SharedParts {
    /// Proposes an entry on this node or on its leader. A node that does not lead refuses the entry and names
    /// the leader, which gets the entry next. Gives up after [`ATTEMPTS`] nodes.
    pub(super) async fn send_to_leader(
        &self,
        entry: Payload,
        only_in: Option<Term>,
    ) -> Result<Applied, ProposeError> {
        if let Some(term) = only_in {
            return self.proposer.propose_in(term, entry).await;
        }

        let mut leader = self.view.borrow().leader.unwrap_or(self.id);
        for _ in 0..ATTEMPTS {
            let outcome = match &self.forwarder {
                Some(forwarder) if leader != self.id => {
                    let _room = self.proposer.room_for(&entry)?;
                    Box::pin(forwarder.send(leader, Payload::clone(&entry))).await
                }
                _ => self.proposer.propose(Payload::clone(&entry)).await,
            };

            let Err(ProposeError::NotLeader { leader: Some(named) }) = outcome else {
                return outcome;
            };
            if self.forwarder.is_none() || named == leader {
                return outcome;
            }
            leader = named;
        }
        Err(ProposeError::NotLeader { leader: Some(leader) })
    }
}
