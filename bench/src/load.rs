//! Clients that each perform one operation after the other, and their measurements.

use std::time::{Duration, Instant};

use crate::latencies::Latencies;
use crate::{Failure, kernel, machine};

/// The command of a write.
pub const COMMAND: &[u8] = &[7; 256];

/// After this many operations that never waited, a client yields to others.
const TURN: u64 = 64;

/// A client of the leader, with the operation that it repeats.
pub trait LoadClient: Clone + Send + Sync + 'static {
    /// Performs the operation once, and waits for the response.
    fn perform(&self) -> impl Future<Output = Result<(), Failure>> + Send;

    fn never_waits(&self) -> bool {
        false
    }
}

/// The result of one measurement.
pub struct Load {
    /// Operations per second.
    pub rate: f64,
    pub took: Latencies,
    /// Processor time per operation, over all nodes and clients.
    pub processor: Duration,
    /// Syncs of the leader's log per operation.
    pub syncs: f64,
    /// Context switches per operation, over all nodes and clients.
    pub context_switches: f64,
}

/// Lets this many copies of the client work for this long. `syncs` counts the syncs of the leader's log.
pub async fn measure(
    client: impl LoadClient,
    copies: usize,
    span: Duration,
    syncs: impl Fn() -> u64,
) -> Result<Load, Failure> {
    let synced = syncs();
    let used_before = machine::processor_time();
    let switches = || kernel::context_switches(std::process::id());
    let switched = switches();
    let begun = Instant::now();

    let running: Vec<_> =
        (0..copies).map(|_| tokio::spawn(repeat(client.clone(), begun + span))).collect();
    let mut took = Latencies::new();
    for client in running {
        took.merge(&client.await??);
    }

    let elapsed = begun.elapsed();
    let used = machine::processor_time().saturating_sub(used_before);
    let count = took.len().max(1) as f64;
    Ok(Load {
        rate: took.len() as f64 / elapsed.as_secs_f64(),
        took,
        processor: used.div_f64(count),
        syncs: (syncs() - synced) as f64 / count,
        context_switches: switches().saturating_sub(switched) as f64 / count,
    })
}

async fn repeat(client: impl LoadClient, until: Instant) -> Result<Latencies, Failure> {
    let mut took = Latencies::new();
    let mut before = Instant::now();
    while before < until {
        client.perform().await?;
        let now = Instant::now();
        took.add(now - before);
        before = now;
        if client.never_waits() && took.len().is_multiple_of(TURN) {
            tokio::task::yield_now().await;
            // The time spent yielding does not count as part of an operation.
            before = Instant::now();
        }
    }
    Ok(took)
}
