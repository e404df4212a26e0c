//! The command line, and the course of a campaign from its namespaces to its exit code.

mod client;
mod cluster;
mod connection;
mod disk;
mod fault;
mod locker;
mod members;
mod network;
mod pulse;
mod renewer;
mod report;
mod resize;
mod roster;
mod rot;
mod run;
mod silent;
mod subscriber;
mod tools;

use std::fs;
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::{Command, ExitCode, Stdio};
use std::sync::atomic::Ordering::Relaxed;

use clap::{Parser, Subcommand, ValueEnum, value_parser};

use self::cluster::Programs;
use self::fault::Fault;
use self::report::Report;
use self::tools::Failure;

/// The exit code where the campaign found something that may never happen.
const FAILED: u8 = 12;
/// The exit code where the campaign did not come to its end.
const INCOMPLETE: u8 = 3;
/// The exit code after Ctrl-C.
const INTERRUPTED: u8 = 130;

/// Real nodes under faults, and a check of everything that clients saw
#[derive(Parser)]
#[command(name = "campaign", args_conflicts_with_subcommands = true)]
struct Arguments {
    #[command(subcommand)]
    role: Option<Role>,
    #[command(flatten)]
    options: Options,
}

/// What this program is when the campaign itself starts it.
#[derive(Subcommand)]
enum Role {
    #[command(hide = true)]
    Silent(silent::Arguments),
}

#[derive(clap::Args)]
struct Options {
    /// How long faults go on at least; each one happens once in any case
    #[arg(long, value_name = "N", default_value_t = 120)]
    seconds: u64,
    /// How many faults happen at least
    #[arg(long, value_name = "N", default_value_t = 0)]
    rounds: usize,
    /// How long a client waits at least between two operations. A longer pause leaves the processors to other work
    #[arg(long, value_name = "MILLISECONDS", default_value_t = 1, value_parser = value_parser!(u64).range(..=1_000))]
    pause: u64,
    /// How many nodes there are
    #[arg(long, value_name = "N", default_value_t = 3, value_parser = nodes)]
    nodes: usize,
    /// Repeats the faults of the run that printed this seed
    #[arg(long, value_name = "N")]
    seed: Option<u64>,
    /// Only these faults
    #[arg(long, value_name = "FAULT", value_delimiter = ',')]
    only: Vec<Fault>,
    /// Write the figures to this file
    #[arg(long, value_name = "FILE")]
    json: Option<PathBuf>,
    /// The server to test. By default, the `quorate` beside this program
    #[arg(long, value_name = "FILE")]
    program: Option<PathBuf>,
    /// Another server, such as an earlier release. It runs on the machines with even numbers
    #[arg(long, value_name = "FILE")]
    beside: Option<PathBuf>,
    /// Keep the logs and the disks of the nodes
    #[arg(long)]
    keep: bool,
    /// The campaign has its namespaces
    #[arg(long, hide = true)]
    inside: bool,
}

impl Options {
    fn programs(&self) -> Result<Programs, Failure> {
        let find = |program: &PathBuf| {
            let name = program.display();
            program.canonicalize().map_err(|_| {
                format!(
                    "there is no {name}: check the path, or run `cargo build -p quorate-server`"
                )
            })
        };
        let built = std::env::current_exe()?.with_file_name("quorate");
        let tested = find(self.program.as_ref().unwrap_or(&built))?;
        Ok(Programs { tested, other: self.beside.as_ref().map(find).transpose()? })
    }

    fn faults(&self) -> Vec<Fault> {
        if self.only.is_empty() { Fault::value_variants().to_vec() } else { self.only.clone() }
    }
}

/// How many nodes a cluster may have.
fn nodes(text: &str) -> Result<usize, &'static str> {
    text.parse().ok().filter(|nodes| [3, 5].contains(nodes)).ok_or("3 or 5")
}

/// Does what the arguments say.
pub(crate) fn main() -> ExitCode {
    let Arguments { role, options } = Arguments::parse();
    let done = match role {
        Some(Role::Silent(arguments)) => {
            silent::run(arguments);
            Ok(0)
        }
        None if options.inside => campaign(&options),
        None => Err(enter_namespaces()),
    };
    match done {
        Ok(code) => ExitCode::from(code),
        Err(failure) => {
            eprintln!("error: {failure}");
            ExitCode::from(INCOMPLETE)
        }
    }
}

/// Starts this program once more, in namespaces that vanish with it. Returns only if that is impossible.
fn enter_namespaces() -> Failure {
    let namespaces = ["--mount", "--pid", "--fork", "--kill-child", "--mount-proc"];
    let start = || -> Result<!, Failure> {
        tools::look_for_tools()?;
        let program = std::env::current_exe()?;
        let tried =
            Command::new("unshare").args(namespaces).arg("true").stderr(Stdio::piped()).output()?;
        if !tried.status.success() {
            let said = String::from_utf8_lossy(&tried.stderr);
            return Err(format!(
                "this machine makes no namespaces ({}). Run the campaign as root, and not in a container \
                 without privileges: sudo {}",
                said.trim(),
                program.display()
            )
            .into());
        }
        let mut command = Command::new("unshare");
        command.args(namespaces).arg(program).args(std::env::args_os().skip(1)).arg("--inside");
        Err(command.exec().into())
    };
    let Err(failure) = start();
    failure
}

/// Runs the campaign and returns the exit code.
fn campaign(options: &Options) -> Result<u8, Failure> {
    ctrlc::set_handler(|| run::INTERRUPTED.store(true, Relaxed))?;
    if let Some(path) = &options.json {
        // Found out now, and not after the campaign.
        fs::write(path, "").map_err(|error| format!("cannot write {}: {error}", path.display()))?;
    }
    let seed = options.seed.unwrap_or_else(now);
    let mut folder = tempfile::Builder::new().prefix("quorate-campaign-").tempdir()?;
    println!("{} nodes, --seed {seed}, logs in {}", options.nodes, folder.path().display());
    disk::prove_power_cuts(folder.path())?;
    let seen = run::run(options, seed, folder.path())?;
    let report = Report::new(options, seed, seen, folder.path())?;
    report.print();
    if let Some(path) = &options.json {
        fs::write(path, format!("{:#}\n", report.json()))?;
    }
    let code = report.exit_code();
    if options.keep || ![0, INTERRUPTED].contains(&code) {
        folder.disable_cleanup(true);
        println!("The logs and the disks of the nodes are in {}", folder.path().display());
    }
    if code != 0 {
        println!("The same faults again: --seed {seed}");
    }
    Ok(code)
}

/// A number that is different in each run.
fn now() -> u64 {
    let since = std::time::UNIX_EPOCH.elapsed().unwrap_or_default();
    since.as_secs() % 1_000_000
}
