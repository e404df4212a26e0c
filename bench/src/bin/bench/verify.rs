//! Measures what `Builder::verify` costs. Two clusters take turns, so that a change in the machine's load
//! hits both alike.

use std::path::Path;
use std::time::Duration;

use crate::load::{Kind, Measured, measure};
use crate::{Failure, leased, quartiles};
use quorate_bench::cluster::Cluster;

pub(crate) const CLIENTS: usize = 64;

/// How often each cluster is measured, and for what part of a measurement's length.
pub(crate) const TURNS: u32 = 24;
const PART: u32 = 4;

/// The writes of a verifying cluster, relative to a cluster that does not verify.
pub(crate) struct VerifyCost {
    /// Writes a second: the lower quartile, the median and the upper quartile of the turns.
    pub(crate) rate: [f64; 3],
    /// CPU time for a write, likewise.
    pub(crate) processor: [f64; 3],
}

pub(crate) async fn cost(folder: &Path, span: Duration) -> Result<VerifyCost, Failure> {
    let plain = Cluster::open(&folder.join("without-verify"), leased).await?;
    let verifying =
        Cluster::open(&folder.join("with-verify"), |id| leased(id).verify(folder)).await?;

    let mut rates = Vec::new();
    let mut processor_times = Vec::new();
    for turn in 0..TURNS {
        let with;
        let without;
        if turn.is_multiple_of(2) {
            without = measure_turn(&plain, span).await?;
            with = measure_turn(&verifying, span).await?;
        } else {
            with = measure_turn(&verifying, span).await?;
            without = measure_turn(&plain, span).await?;
        }
        rates.push(with.rate / without.rate);
        processor_times.push(with.processor.as_secs_f64() / without.processor.as_secs_f64());
    }

    plain.close().await;
    verifying.close().await;
    Ok(VerifyCost { rate: quartiles(rates), processor: quartiles(processor_times) })
}

async fn measure_turn(cluster: &Cluster, span: Duration) -> Result<Measured, Failure> {
    measure(cluster, cluster.leader().await?, Kind::Proposal, CLIENTS, span / PART).await
}
