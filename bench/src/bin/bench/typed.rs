//! Compares typed writes with untyped proposals. Two clusters take turns, so that a change in the machine's load
//! hits both alike.

use std::collections::VecDeque;
use std::path::Path;
use std::time::Duration;

use quorate::{Replica, State, TypedMachine};
use quorate_bench::cluster::{Cluster, RING};
use quorate_bench::load::{COMMAND, LoadClient};
use quorate_bench::median;
use serde::{Deserialize, Serialize};

use crate::load::{Kind, measure};
use crate::{Failure, leased};

const TASKS: [usize; 2] = [64, 1_000];

/// How often each cluster is measured, and for what part of a measurement's length.
const TURNS: usize = 5;
const PART: u32 = 4;

/// Keeps the last commands, like the untyped machine.
#[derive(Clone, Default, Serialize, Deserialize)]
struct TypedRing(VecDeque<String>);

impl State for TypedRing {
    type Command = String;
    type Answer = ();

    fn apply(&mut self, text: String) {
        self.0.truncate(RING - 1);
        self.0.push_front(text);
    }
}

#[derive(Clone)]
struct TypedWriter(Replica<TypedRing>);

impl LoadClient for TypedWriter {
    async fn perform(&self) -> Result<(), Failure> {
        Ok(self.0.write(str::from_utf8(COMMAND)?.to_owned()).await?)
    }
}

/// One line of the results. The rates and their ratio are medians of the turns.
#[derive(Serialize)]
pub(crate) struct TypedCost {
    tasks: usize,
    typed_per_second: f64,
    untyped_per_second: f64,
    ratio: f64,
    entries_per_write: f64,
}

pub(crate) async fn cost(folder: &Path, span: Duration) -> Result<Vec<TypedCost>, Failure> {
    let untyped = Cluster::open(&folder.join("untyped"), leased).await?;
    let typed =
        Cluster::open_with::<TypedMachine<TypedRing>>(&folder.join("typed"), leased).await?;
    let span = span / PART;

    let mut lines = Vec::new();
    for tasks in TASKS {
        let leader = typed.handle(typed.leader().await?)?;
        let writer = TypedWriter(Replica::of(&leader).ok_or("the machine has another type")?);
        let first = leader.vitals().now().last;

        let mut writes = 0;
        let mut turns = Vec::new();
        for _ in 0..TURNS {
            let with = quorate_bench::load::measure(writer.clone(), tasks, span, || 0).await?;
            let without =
                measure(&untyped, untyped.leader().await?, Kind::Proposal, tasks, span).await?;
            writes += with.took.len();
            turns.push((with.rate, without.rate));
        }

        lines.push(TypedCost {
            tasks,
            typed_per_second: median(turns.iter().map(|(typed, _)| *typed).collect()),
            untyped_per_second: median(turns.iter().map(|(_, untyped)| *untyped).collect()),
            ratio: median(turns.iter().map(|(typed, untyped)| typed / untyped).collect()),
            entries_per_write: (leader.vitals().now().last.0 - first.0) as f64 / writes as f64,
        });
    }

    untyped.close().await;
    typed.close().await;
    Ok(lines)
}

pub(crate) fn print(lines: &[TypedCost]) {
    println!("typed writes beside proposals without a session (medians of {TURNS} turns):");
    println!("  tasks  typed a second  untyped a second  ratio  entries per typed write");
    for it in lines {
        println!(
            "{:>7} {:>15.0} {:>17.0} {:>6.2} {:>24.4}",
            it.tasks, it.typed_per_second, it.untyped_per_second, it.ratio, it.entries_per_write
        );
    }
}
