//! The interface that every measured cluster implements, so that the same clients can measure all
//! of them.

use serde::{Deserialize, Serialize};

use crate::Failure;

/// An operation that a client can request.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) enum Operation {
    /// A command. The response arrives once a quorum has it on disk and the leader has applied it.
    Proposal,
    /// A linearizable read that does not depend on clocks: the leader asks a quorum first.
    Read,
}

/// A running cluster of three nodes.
pub(crate) trait Contender {
    /// A client of the leader.
    type Client: Clone + Send + Sync + 'static;

    fn client(&self) -> Self::Client;

    /// How often the leader has synced its log.
    fn syncs(&self) -> u64;

    /// Performs one operation and waits for the response.
    fn perform(
        client: &Self::Client,
        operation: Operation,
        command: &[u8],
    ) -> impl Future<Output = Result<(), Failure>> + Send;
}
