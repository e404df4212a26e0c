//! Measures how long clients wait for their next write when the leader dies.
//!
//! ```text
//! cargo run --release -p quorate-bench --bin failover
//! ```
//!
//! Three nodes run in one process with the default timeouts, and with disks and a network in memory. The
//! leader is killed fifty times. Each time, a client at another node writes again and again until it has an
//! answer.

use std::error::Error;
use std::time::{Duration, Instant};

use quorate::clock::span;
use quorate::{Cluster, NodeId, Params};
use quorate_bench::cluster::Ring;

const ROUNDS: usize = 50;

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let params = Params::new(span(Duration::from_secs(1)), span(Duration::from_millis(100)));
    let mut cluster = Cluster::new(3, params, 1, |_| Ring::default());
    cluster.start_all()?;

    let mut waits = Vec::new();
    for round in 1..=ROUNDS {
        let mut leader = None;
        for node in cluster.handles() {
            leader = node.watch().wait_for(|view| view.leader.is_some()).await?.leader;
        }
        let leader = leader.ok_or("no node runs")?;

        let mut others = [1, 2, 3].map(NodeId).into_iter().filter(|id| *id != leader);
        let client = others.next_back().and_then(|id| cluster.handle(id)).ok_or("the node runs")?;
        let client = client.clone();
        let session = client.open_session().await?;

        cluster.kill(leader).await;
        let killed = Instant::now();
        session.propose(&client, "write").await?;
        waits.push(killed.elapsed());

        cluster.start(leader)?;
        eprint!("\r{round} of {ROUNDS} leaders killed");
    }
    eprintln!();
    cluster.stop_all().await;

    waits.sort_unstable();
    let at = |percent: usize| waits[(waits.len() - 1) * percent / 100].as_secs_f64();
    println!("from the death of a leader to the next acknowledged write, in {ROUNDS} rounds:");
    println!("shortest {:.2} s, median {:.2} s, longest {:.2} s", at(0), at(50), at(100));
    Ok(())
}
