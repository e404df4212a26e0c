//! Measures Quorate and openraft in one run, in turns: with the same clients, disk and loopback.
//! README.md explains what is compared, and what is unfair.
//!
//! ```text
//! cargo run --release -- [FOLDER] [--seconds N] [--rounds N] [--clients N] [--only writes|reads] [--against PROGRAM] [--json]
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
mod other_build;
mod ours;
mod report;
mod theirs;
mod wal;

use std::path::PathBuf;
use std::str::FromStr;
use std::time::Duration;

use self::contender::Operation;
use self::load::Task;
use self::other_build::OtherBuild;
use self::ours::Ours;
use self::report::{Line, Report, Side};
use self::theirs::Theirs;
use quorate_bench::machine::Limit;
use quorate_bench::{Failure, machine};

const ALL: [u64; 3] = [1, 2, 3];
const CLIENTS: [usize; 4] = [1, 16, 64, 256];
const NAMES: [&str; 2] = ["quorate", "openraft 0.10.2"];

/// The command line arguments.
struct Arguments {
    folder: PathBuf,
    span: Duration,
    rounds: u64,
    operations: Vec<Operation>,
    clients: Vec<usize>,
    /// Other builds of the program `alone`.
    against: Vec<String>,
    json: bool,
}

#[tokio::main]
async fn main() -> Result<(), Failure> {
    let Arguments { folder, span, rounds, operations, clients, against, json } = arguments()?;
    let folder = tempfile::Builder::new().prefix("peers-").tempdir_in(folder)?;
    let before = Limit::measured(folder.path(), span)?;

    let ours = Ours::open(folder.path()).await?;
    let theirs = Theirs::open(folder.path()).await?;
    let mut others = Vec::new();
    for (number, program) in against.iter().enumerate() {
        others.push(OtherBuild::start(program, &folder.path().join(format!("other-{number}")))?);
    }

    let mut lines = Vec::new();
    for &operation in &operations {
        for &copies in &clients {
            let names = NAMES.into_iter().chain(against.iter().map(String::as_str));
            let mut sides: Vec<Side> = names.map(Side::new).collect();

            // A short last round counts the system calls.
            for round in 0..=rounds {
                let counts_calls = round == rounds;
                let span = if counts_calls { span / 4 } else { span };
                let task = Task { operation, clients: copies, span, counts_calls };

                sides[0].add(task, load::measure(&ours, task).await?);
                sides[1].add(task, load::measure(&theirs, task).await?);
                for (side, other) in sides[NAMES.len()..].iter_mut().zip(&mut others) {
                    side.add(task, other.measure(task)?);
                }
            }
            lines.push(Line { operation, clients: copies, sides });
            eprintln!("{} of {} lines", lines.len(), operations.len() * clients.len());
        }
    }

    ours.close().await;
    theirs.close().await?;
    others.into_iter().try_for_each(OtherBuild::close)?;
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
        operations: vec![Operation::Proposal, Operation::Read],
        clients: CLIENTS.into(),
        against: Vec::new(),
        json: false,
    };

    let mut arguments = std::env::args().skip(1);
    while let Some(argument) = arguments.next() {
        let mut value = || arguments.next().ok_or_else(|| format!("{argument} takes a value"));
        match argument.as_str() {
            "--json" => found.json = true,
            "--seconds" => found.span = Duration::try_from_secs_f64(positive(&value()?)?)?,
            "--rounds" => found.rounds = positive(&value()?)?,
            "--clients" => {
                found.clients = value()?.split(',').map(positive).collect::<Result<_, _>>()?;
            }
            "--only" => {
                let name = value()?;
                found.operations.retain(|it| report::name(*it) == name);
                found.operations.first().ok_or("--only takes `writes` or `reads`")?;
            }
            "--against" => found.against.push(value()?),
            option if option.starts_with('-') => {
                return Err(format!("there is no option {option}").into());
            }
            folder => found.folder = PathBuf::from(folder),
        }
    }
    Ok(found)
}

fn positive<N: FromStr + PartialOrd + Default>(text: &str) -> Result<N, String> {
    let number = text.parse().ok().filter(|number| *number > N::default());
    number.ok_or_else(|| format!("\"{text}\" is no positive number"))
}
