//! The operations of this benchmark.

use std::time::Duration;

use quorate::{Handle, ReadLevel};
use quorate_bench::cluster::Cluster;
use quorate_bench::load::{self, COMMAND, Load, LoadClient};

use crate::Failure;

/// The operation that the clients repeat.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Kind {
    /// A command that is durable on a quorum, applied and answered.
    Proposal,
    /// A read under the leader's lease, without a network round trip.
    LeaseRead,
    /// A read that the leader first confirms with a quorum.
    ReadIndex,
}

impl Kind {
    pub(crate) fn name(self) -> &'static str {
        match self {
            Kind::Proposal => "proposals",
            Kind::LeaseRead => "lease reads",
            Kind::ReadIndex => "read-index reads",
        }
    }
}

#[derive(Clone)]
struct Repeating {
    leader: Handle,
    kind: Kind,
}

impl LoadClient for Repeating {
    async fn perform(&self) -> Result<(), Failure> {
        match self.kind {
            Kind::Proposal => drop(self.leader.propose(COMMAND).await?),
            Kind::LeaseRead => drop(self.leader.read(ReadLevel::Lease).await?),
            Kind::ReadIndex => drop(self.leader.read(ReadLevel::ReadIndex).await?),
        }
        Ok(())
    }

    fn never_waits(&self) -> bool {
        self.kind == Kind::LeaseRead
    }
}

/// One line of the results.
pub(crate) struct Measured {
    pub(crate) kind: Kind,
    pub(crate) clients: usize,
    /// Operations per second.
    pub(crate) rate: f64,
    pub(crate) p50: Duration,
    pub(crate) p99: Duration,
    /// CPU time per operation, over all nodes and clients.
    pub(crate) processor: Duration,
    /// Syncs of the leader's log per operation.
    pub(crate) syncs: f64,
    pub(crate) context_switches: f64,
}

/// Runs this many clients for this long.
pub(crate) async fn measure(
    cluster: &Cluster,
    leader: usize,
    kind: Kind,
    clients: usize,
    span: Duration,
) -> Result<Measured, Failure> {
    let client = Repeating { leader: cluster.handle(leader)?, kind };
    let Load { rate, took, processor, syncs, context_switches } =
        load::measure(client, clients, span, || cluster.syncs(leader)).await?;
    let p50 = took.at(0.50);
    let p99 = took.at(0.99);
    Ok(Measured { kind, clients, rate, p50, p99, processor, syncs, context_switches })
}
