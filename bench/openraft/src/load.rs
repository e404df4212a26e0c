//! Loads a contender with the clients of Quorate's own benchmark.

use std::time::Duration;

use quorate_bench::kernel::CallCounter;
use quorate_bench::load::{self, COMMAND, LoadClient};
use serde::{Deserialize, Serialize};

use crate::Failure;
use crate::contender::{Contender, Operation};

/// What a cluster does in one round.
#[derive(Clone, Copy, Serialize, Deserialize)]
pub(crate) struct Task {
    pub(crate) operation: Operation,
    pub(crate) clients: usize,
    pub(crate) span: Duration,
    /// Such a round is slower than the others.
    pub(crate) counts_calls: bool,
}

/// The result of one round. Each cost is for one operation.
#[derive(Serialize, Deserialize)]
pub(crate) struct Round {
    pub(crate) per_second: f64,
    pub(crate) p50: Duration,
    pub(crate) p99: Duration,
    pub(crate) processor: Duration,
    pub(crate) leader_syncs: f64,
    pub(crate) context_switches: f64,
    pub(crate) system_calls: Option<f64>,
}

struct Repeating<C: Contender>(C::Client, Operation);

impl<C: Contender> Clone for Repeating<C> {
    fn clone(&self) -> Self {
        Repeating(self.0.clone(), self.1)
    }
}

impl<C: Contender + 'static> LoadClient for Repeating<C> {
    fn perform(&self) -> impl Future<Output = Result<(), Failure>> + Send {
        C::perform(&self.0, self.1, COMMAND)
    }
}

pub(crate) async fn measure<C: Contender + 'static>(
    cluster: &C,
    task: Task,
) -> Result<Round, Failure> {
    let client = Repeating::<C>(cluster.client(), task.operation);
    let counter = if task.counts_calls { CallCounter::start(&[std::process::id()]) } else { None };
    let load = load::measure(client, task.clients, task.span, || cluster.syncs()).await?;
    let calls = counter.and_then(CallCounter::finish);

    Ok(Round {
        per_second: load.rate,
        p50: load.took.at(0.50),
        p99: load.took.at(0.99),
        processor: load.processor,
        leader_syncs: load.syncs,
        context_switches: load.context_switches,
        system_calls: calls.map(|calls| calls as f64 / load.took.len() as f64),
    })
}
