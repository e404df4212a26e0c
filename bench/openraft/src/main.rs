//! Measures Quorate and openraft in one run, in turns: with the same clients, disk and loopback.
//! README.md explains what is compared, and what is unfair.
//!
//! ```text
//! cargo run --release -- [FOLDER] [--seconds N] [--rounds N] [--json]
//! ```
//!
//! The operations are commands of 256 bytes, and reads that ask a quorum. 1, 16, 64 and 256 clients
//! send them to the leader. For each line of the table, every cluster is measured in `--rounds`
//! rounds (default 3) of `--seconds` (default 2).
//!
//! The program writes some hundred MiB to a new folder inside FOLDER (default: the current one),
//! and removes it at the end. The exit code is 0, or 1 if the disk, the network or a node failed.

mod connections;
mod contender;
mod link;
mod load;
mod ours;
mod report;
mod theirs;
mod wal;

use std::path::PathBuf;
use std::time::Duration;

use self::contender::Operation;
use self::ours::Ours;
use self::report::{Line, Report, Side};
use self::theirs::Theirs;
use quorate_bench::machine::Limit;
use quorate_bench::{Failure, cluster, machine};

const ALL: [u64; 3] = [1, 2, 3];
const CLIENTS: [usize; 4] = [1, 16, 64, 256];
const NAMES: [&str; 2] = ["quorate", "openraft 0.10.2"];

/// The command line arguments.
struct Arguments {
    folder: PathBuf,
    span: Duration,
    rounds: u64,
    json: bool,
}

#[tokio::main]
async fn main() -> Result<(), Failure> {
    let Arguments { folder, span, rounds, json } = arguments()?;
    let folder = tempfile::Builder::new().prefix("peers-").tempdir_in(folder)?;
    let before = Limit::measured(folder.path(), span)?;
    let ours = Ours::open(folder.path()).await?;
    let theirs = Theirs::open(folder.path()).await?;

    let mut lines = Vec::new();
    for operation in [Operation::Proposal, Operation::Read] {
        for clients in CLIENTS {
            let mut sides = NAMES.map(|name| Side { name, rounds: Vec::new() });
            for _ in 0..rounds {
                let [first, second] = &mut sides;
                first.rounds.push(load::measure(&ours, operation, clients, span).await?);
                second.rounds.push(load::measure(&theirs, operation, clients, span).await?);
            }
            lines.push(Line { operation, clients, sides: sides.into() });
            eprintln!("{} of 8 lines", lines.len());
        }
    }

    ours.close().await;
    theirs.close().await?;
    let after = Limit::measured(folder.path(), span)?;
    let load = machine::load();
    let peak = machine::peak_memory();
    Report { lines, limits: [before, after], load, peak }.print(json);
    Ok(())
}

fn arguments() -> Result<Arguments, Failure> {
    let mut found = Arguments {
        folder: PathBuf::from("."),
        span: Duration::from_secs(2),
        rounds: 3,
        json: false,
    };

    let mut arguments = std::env::args().skip(1);
    while let Some(argument) = arguments.next() {
        let mut number = || {
            let number = arguments.next().and_then(|number| number.parse::<u64>().ok());
            number.filter(|it| *it > 0).ok_or_else(|| format!("{argument} takes a number"))
        };
        match argument.as_str() {
            "--json" => found.json = true,
            "--seconds" => found.span = Duration::from_secs(number()?),
            "--rounds" => found.rounds = number()?,
            option if option.starts_with('-') => {
                return Err(format!("there is no option {option}").into());
            }
            folder => found.folder = PathBuf::from(folder),
        }
    }
    Ok(found)
}
