//! The command line of `quorate-model`.

/// Prints a line. If the output is closed, as in `list | head`, the process ends quietly.
macro_rules! say {
    ($($text:tt)*) => { crate::cli::text::print_line(format_args!($($text)*)) };
}

/// Prints a paragraph, folded to the width of the terminal.
macro_rules! say_folded {
    ($($text:tt)*) => { say!("{}", crate::cli::text::folded(&format!($($text)*))) };
}

mod catalogue_run;
mod check;
mod claims;
mod cluster;
mod conclusion;
mod coverage;
mod deep;
mod explore;
mod input;
mod interruption;
mod lab;
mod leases;
mod links;
mod list;
mod math;
mod mutants;
mod one_server;
mod proof;
mod question;
mod record;
mod resources;
mod rows;
mod shell;
mod show;
mod slice_runs;
mod text;
mod traces;
mod violation;
#[cfg(feature = "distributed")]
mod workers;

use std::fmt;
use std::fs::OpenOptions;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use clap::error::ErrorKind;
use clap::{Parser, Subcommand};
use quorate_checker::slices;
use quorate_checker::state_space::slice::Slice;
use quorate_spec::property::Claim;
use quorate_testbed::rules::mutants::{self as catalogue, Mutation};
use quorate_testbed::server::narrate::counted;
use serde::Serialize;

use interruption::OnInterrupt;
use text::{folded, grouped, spinner, table};

// A higher exit code is more serious, so `max` combines two of them.

/// Every result is the expected one.
const AS_DECLARED: u8 = 0;
/// The arguments are invalid, and nothing ran.
const USAGE: u8 = 2;
/// A check was interrupted, hit a limit, or has a warning or a doubt. So it is no pass.
const INCOMPLETE: u8 = 3;
/// An unexpected result: a violated claim, another number of states, or a surviving mutant.
const VIOLATED: u8 = 12;

const EXIT_CODES: &str = "Exit codes:
  0    all that was asked for was checked, with the expected result
  2    the arguments are wrong, and nothing ran
  3    no pass: a check was interrupted, hit a limit, or has a warning or a doubt
  12   a result is unexpected, --strict has met a warning, or CLAIMS.md is out of date
  130  Ctrl-C stopped explore or lab
  141  the program that read the output has ended";

/// How the printed commands start this program: the way that the user has started it.
static PROGRAM: Invocation = Invocation;

struct Invocation;

impl fmt::Display for Invocation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if std::env::var_os("CARGO_PKG_NAME").is_some_and(|name| name == "quorate-model") {
            return f.write_str("cargo run --release -p quorate-model --");
        }

        let path = std::env::args_os().next().and_then(|path| path.into_string().ok());
        let is_plain = |c: char| c.is_alphanumeric() || "/\\:._-".contains(c);
        f.write_str(
            path.as_deref().filter(|it| it.chars().all(is_plain)).unwrap_or("quorate-model"),
        )
    }
}

const SHELL: &str = "`quorate-model completions SHELL` prints completions for your shell, and \
    `quorate-model man` a man page.";

#[derive(Parser)]
#[command(name = "quorate-model", version, about = "Checks the Raft specification exhaustively")]
#[command(after_help = format!("{EXIT_CODES}\n\n{SHELL}"), max_term_width = 100)]
struct Arguments {
    #[command(subcommand)]
    command: ModelCommand,
}

#[derive(Subcommand)]
enum ModelCommand {
    /// Check your own cluster, the named slices, or a selection of slices that covers every claim
    #[command(after_help = EXIT_CODES)]
    Check(check::Arguments),
    /// List all slices, one-server checks, patterns of cut links, claims and mutants
    List(list::Arguments),
    /// Break one rule after the other, and show which claim catches it
    #[command(after_help = EXIT_CODES)]
    Mutants(mutants::Arguments),
    /// Explain the named claims; without a name, run all checks and write CLAIMS.md
    #[command(after_help = EXIT_CODES)]
    Claims(claims::Arguments),
    /// For contributors: run the checks, and write their counts, results and counterexamples
    #[command(after_help = EXIT_CODES)]
    Record(record::Arguments),
    /// Show which features are checked together, with a node's settings
    #[command(after_help = EXIT_CODES)]
    Coverage(coverage::Arguments),
    /// Re-check the proof without bounds, or show what is no longer true without a guard
    #[command(after_help = EXIT_CODES)]
    Proof(proof::Arguments),
    /// Explore your own cluster, a slice or a mutant's counterexample in a browser
    #[command(after_help = EXIT_CODES)]
    Explore(explore::Arguments),
    /// Control clusters in a browser: cut links, crash servers, and compare rules side by side
    #[command(after_help = EXIT_CODES)]
    Lab(lab::Arguments),
    /// Calculate dangerous network splits, election timeouts and commit latency
    #[command(after_help = EXIT_CODES)]
    Math(math::Arguments),
    /// Print shell completions
    #[command(hide = true)]
    Completions(shell::Arguments),
    /// Print the man page
    #[command(hide = true)]
    Man,
}

/// An invalid command line, with a message in one line that says what to do.
pub(crate) struct Usage(pub(crate) String);

/// Runs the command, and returns the exit code.
pub(crate) fn run() -> ExitCode {
    let command = match Arguments::try_parse() {
        Ok(arguments) => arguments.command,
        Err(error) => return refuse(&error),
    };

    match &command {
        ModelCommand::Check(_) => interruption::watch(OnInterrupt::AwaitVerdict),
        ModelCommand::Mutants(_)
        | ModelCommand::Claims(_)
        | ModelCommand::Record(_)
        | ModelCommand::Coverage(_)
        | ModelCommand::Proof(_) => {
            interruption::watch(OnInterrupt::Exit);
        }
        _ => {}
    }

    let result = match command {
        ModelCommand::Check(arguments) => check::run(arguments),
        ModelCommand::List(arguments) => list::run(&arguments),
        ModelCommand::Mutants(arguments) => mutants::run(&arguments),
        ModelCommand::Claims(arguments) => claims::run(&arguments),
        ModelCommand::Record(arguments) => record::run(&arguments),
        ModelCommand::Coverage(arguments) => coverage::run(&arguments),
        ModelCommand::Proof(arguments) => proof::run(&arguments),
        ModelCommand::Explore(arguments) => explore::run(&arguments),
        ModelCommand::Lab(arguments) => lab::run(&arguments),
        ModelCommand::Math(arguments) => math::run(&arguments),
        ModelCommand::Completions(arguments) => shell::completions(&arguments),
        ModelCommand::Man => shell::man(),
    };

    match result {
        Ok(code) => ExitCode::from(code),
        Err(usage) => usage.exit(),
    }
}

impl Usage {
    fn exit(self) -> ExitCode {
        eprintln!("quorate-model: {}", self.0);
        ExitCode::from(USAGE)
    }
}

/// Prints why a command line is invalid, in one line. Help and version are printed unchanged.
fn refuse(error: &clap::Error) -> ExitCode {
    match error.kind() {
        ErrorKind::DisplayHelp | ErrorKind::DisplayVersion => {
            say!("{}", error.to_string().trim_end());
            ExitCode::from(AS_DECLARED)
        }
        ErrorKind::MissingSubcommand | ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand => {
            let commands =
                "check, list, mutants, claims, record, coverage, proof, explore, lab or math";
            Usage(format!("a command is missing. Choose {commands}; --help explains them")).exit()
        }
        _ => Usage(format!("{}; --help says more", in_one_line(error))).exit(),
    }
}

/// Clap's message, without the usage that follows it.
fn in_one_line(error: &clap::Error) -> String {
    let text = error.to_string();
    let lines: Vec<&str> = text
        .lines()
        .map(str::trim)
        .take_while(|line| !line.starts_with("Usage:") && !line.starts_with("For more"))
        // Every argument that is not an option is a name here. Clap's tip to quote the argument
        // would not help.
        .filter(|line| !line.is_empty() && !line.starts_with("tip: to pass"))
        .collect();

    let line = lines.join("; ").replace(":; ", ": ");
    line.strip_prefix("error: ").unwrap_or(&line).to_owned()
}

/// The requested number of threads, or one for each core.
fn threads(asked: Option<usize>) -> usize {
    asked.unwrap_or_else(|| std::thread::available_parallelism().map_or(1, usize::from))
}

/// The maximum number of threads. More would only use up the memory.
const MOST_THREADS: usize = 512;

/// Parses a number of threads.
fn number_of_threads(text: &str) -> Result<usize, String> {
    let number = text.parse().ok().filter(|number| (1..=MOST_THREADS).contains(number));
    number.ok_or_else(|| format!("give a whole number from 1 to {MOST_THREADS}"))
}

/// Checks before the run whether the report can be written. If the path is `-`, the report gets standard
/// output for itself.
fn writable(path: &Option<PathBuf>) -> Result<(), Usage> {
    let Some(path) = path else { return Ok(()) };
    if is_standard_output(path) {
        let twice = "standard output takes one document: name a file for --json or --export";
        return if text::reserve_output() { Ok(()) } else { Err(Usage(twice.to_owned())) };
    }

    let existed = path.exists();
    let opened = OpenOptions::new().create(true).append(true).open(path);
    opened.map(|_| ()).map_err(|error| cannot_write(path, &error))?;
    if !existed {
        // Remove the file again, so that an interrupted run leaves no empty report.
        let _ = std::fs::remove_file(path);
    }
    Ok(())
}

/// A report that says which release has made it.
#[derive(Serialize)]
struct OfRelease<Report> {
    release: &'static str,
    #[serde(flatten)]
    report: Report,
}

fn write_report(path: &Option<PathBuf>, report: &impl Serialize) -> Result<(), Usage> {
    let Some(path) = path else { return Ok(()) };
    let named = OfRelease { release: env!("CARGO_PKG_VERSION"), report };
    let text = serde_json::to_string_pretty(&named).expect("a report contains only string keys");
    write_document(path, &text)
}

/// Writes the text and a line end.
fn write_document(path: &Path, text: &str) -> Result<(), Usage> {
    if is_standard_output(path) {
        text::print_document(text);
        return Ok(());
    }
    std::fs::write(path, format!("{text}\n")).map_err(|error| cannot_write(path, &error))
}

fn is_standard_output(path: &Path) -> bool {
    path.as_os_str() == "-"
}

fn cannot_write(path: &Path, error: &std::io::Error) -> Usage {
    Usage(format!("cannot write {}: {error}; choose another file", path.display()))
}

fn slice_named(name: &str) -> Result<Slice, Usage> {
    let known: Vec<&str> = slices::all().iter().map(|slice| slice.name).collect();
    slices::named(name).ok_or_else(|| unknown("slice", name, &known))
}

fn mutation_named(name: &str) -> Result<Mutation, Usage> {
    if let Some(advice) = catalogue::setting_of_actor_bug(name) {
        return Err(Usage(advice.to_owned()));
    }
    let own = Mutation::ALL.iter().map(|mutation| mutation.name());
    let known = Vec::from_iter(own.chain(catalogue::ACTOR_BUGS.map(|(bug, _)| bug)));
    Mutation::named(name).ok_or_else(|| unknown("mutant", name, &known))
}

/// A property of the actor model is checked with the claim that it is part of.
fn claim_named(name: &str) -> Result<Claim, Usage> {
    let claim = catalogue::claim_named(name).or_else(|| catalogue::claim_of_actor_property(name));
    claim.ok_or_else(|| unknown("claim", name, &Claim::ALL.map(Claim::name)))
}

/// The error for an unknown name, with the most similar known name if there is one.
fn unknown(what: &str, name: &str, known: &[&str]) -> Usage {
    let hint = suggestion(name, known);
    Usage(format!("no {what} is named {name}: {hint}`quorate-model list` shows all"))
}

/// Asks whether the most similar known name was meant, if there is one.
fn suggestion(name: &str, known: &[&str]) -> String {
    let length = name.chars().count();
    let distance = |other: &str| strsim::levenshtein(&name.to_lowercase(), &other.to_lowercase());
    let near = known.iter().min_by_key(|other| distance(other));

    // Two names are similar if at most a third of the longer one differs.
    let near = near.filter(|near| 3 * distance(near) <= length.max(near.chars().count()));
    near.map_or(String::new(), |near| format!("did you mean {near}? "))
}
