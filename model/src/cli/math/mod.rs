//! The command `quorate-model math`.

mod jitter;
mod latency;
mod plots;
mod quorum;
mod units;

use clap::Subcommand;
use quorate_lab::math::estimate::Estimate;

use super::{Usage, spinner};

#[derive(clap::Args)]
pub(super) struct Arguments {
    #[command(subcommand)]
    what: MathCommand,
}

#[derive(Subcommand)]
enum MathCommand {
    /// Show which network splits give both sides a quorum
    Quorum(quorum::Arguments),
    /// Show how often votes split, and how long an election takes, by the window of election
    /// timeouts
    Jitter(jitter::Arguments),
    /// Show how long a commit takes with slow servers
    Latency(latency::Arguments),
    /// Write the figures of docs/internals/math.md
    Plots(plots::Arguments),
}

pub(super) fn run(arguments: &Arguments) -> Result<u8, Usage> {
    match &arguments.what {
        MathCommand::Quorum(arguments) => quorum::run(arguments),
        MathCommand::Jitter(arguments) => jitter::run(arguments),
        MathCommand::Latency(arguments) => latency::run(arguments),
        MathCommand::Plots(arguments) => plots::run(arguments),
    }
}

/// The default seed.
const SEED: u64 = 1;

/// Processes all items in order, with a progress line on a terminal.
fn map_with_progress<T, R>(what: &str, all: &[T], mut process: impl FnMut(&T) -> R) -> Vec<R> {
    let bar = spinner();
    let mut results = Vec::new();
    for (number, item) in (1..).zip(all) {
        bar.set_message(format!("{what} {number}/{}", all.len()));
        results.push(process(item));
    }
    results
}

fn percent(share: f64) -> String {
    format!("{:.1} %", share * 100.0)
}

/// An estimated share with its confidence interval.
fn percents(share: Estimate) -> [String; 2] {
    let Estimate { value, low, high } = share.times(100.0);
    [format!("{value:.1} %"), format!("{low:.1} to {high:.1}")]
}
