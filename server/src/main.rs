//! A replicated key-value server for Redis clients, and the commands to operate it.
//!
//! - One log entry holds all commands that the clients of a node sent at once (`serve/gathering.rs`). So
//!   pipelines and busy nodes need few rounds of replication.
//! - A script runs in a process of its own at the client's node, and the log gets its effects
//!   (`store/effects.rs`).
//! - The leader stamps its time and its limit of memory on every entry. So all nodes agree on which keys
//!   exist, and on which writes are refused (`time.rs`, `store/entry.rs`).
//! - Only `quorate init` founds a cluster. So nodes that start without their volumes serve nothing.
//! - An operator needs to reach one node. It passes requests on to the leader.
//! - A node that stops hands leadership over first, to the follower that lacks least of the log.
//! - Recovery makes a backup, never a node. A new cluster starts from it, and no rule about votes is bent.

mod admin;
mod advice;
mod commands;
mod data_flag;
mod dev;
mod files;
mod logging;
mod node;
mod operator;
mod resp;
mod script;
mod secrets;
mod serve;
mod settings;
mod store;
mod time;

use std::ffi::OsString;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::path::PathBuf;
use std::pin::pin;
use std::process::ExitCode;
use std::time::Duration;

use clap::{CommandFactory, FromArgMatches, Parser, Subcommand};
use tokio::runtime::Runtime;
use tokio::signal::unix::{SignalKind, signal};
use tracing::level_filters::LevelFilter;

use crate::logging::LogFormat;
use crate::node::KeyValueServer;
use crate::operator::ClosedOutput;
use crate::serve::init_wait::WAITS_FOR_INIT;
use crate::serve::options::ServeOptions;
use crate::settings::WrongSetting;

/// What a command reports when it fails: what happened, and what to do next.
type CommandError = Box<dyn std::error::Error + Send + Sync>;

const EXIT_CODES: &str = "Exit codes: 0 success, or a node was asked to stop. 1 the command or the node failed. \
                          2 a flag, a variable or the configuration file is wrong. 101 a bug.";

/// A replicated key-value server for Redis clients, and the commands to operate it.
#[derive(Parser, Debug)]
#[command(version, name = "quorate", after_help = EXIT_CODES)]
struct CommandLine {
    /// The least important log lines to print: error, warn, info or debug. By default, `serve` prints
    /// info, and the other commands warnings
    #[arg(long, global = true, value_name = "LEVEL")]
    log: Option<LevelFilter>,
    /// The form of log lines
    #[arg(long, global = true, default_value = "text", ignore_case = true, value_name = "FORMAT")]
    log_format: LogFormat,
    /// A TOML file whose keys are flags, such as max-memory = "8GiB". A variable such as
    /// QUORATE_MAX_MEMORY overrides the file, and a flag overrides both
    #[arg(long, global = true, value_name = "FILE")]
    config: Option<PathBuf>,
    #[command(subcommand)]
    command: ServerCommand,
}

#[derive(Subcommand, Debug)]
enum ServerCommand {
    /// Runs one node until SIGTERM. A leader then hands over first, so no client waits for an election timeout
    Serve(Box<ServeOptions>),
    /// Runs three nodes in this process, for a first look
    Dev(dev::DevOptions),
    /// Founds a new, empty cluster, once. Never run it for a cluster whose data is missing
    Init(operator::InitCommand),
    /// Shows all nodes: who leads, and how far each one is
    Status(operator::StatusCommand),
    /// Changes the members of the cluster
    Members(operator::MembersCommand),
    /// Hands leadership over to another node
    Transfer(operator::TransferCommand),
    /// Succeeds only if the other nodes can serve without this one. Run it before each planned stop
    MayStop(operator::MayStop),
    /// Has one node take a snapshot now, so that it can free the disk space of its log
    Snapshot(operator::SnapshotCommand),
    /// Saves all keys to a file, while the cluster works
    Backup(operator::Backup),
    /// Loads a backup into a cluster without keys
    Restore(operator::Restore),
    /// Saves the data of one stopped node, after a majority of the nodes was lost for good
    Recover(operator::Recover),
    /// Makes a stopped node forget an id that another server took by mistake. Never use it for a lost disk
    Forget(operator::Forget),
    /// Lifts the verdict that a node runs on an old copy of its directory. If it is true, writes can be lost
    Readmit(operator::Readmit),
    /// Accepts the keys of all nodes that have other keys after a restart than before it. The earlier keys are lost
    AcceptReplay(operator::AcceptReplay),
}

fn main() -> ExitCode {
    let arguments: Vec<_> = std::env::args_os().collect();
    // Only a node starts this command, so the help does not list it.
    if arguments.get(1).is_some_and(|command| command == script::worker::COMMAND) {
        return script::worker::serve().map_or(ExitCode::FAILURE, |()| ExitCode::SUCCESS);
    }

    let line = parse(arguments).unwrap_or_else(|error| error.exit());
    serve::memory::share_arenas();
    serve::memory::keep_freed_memory();
    start_logging(&line);
    run_to_the_end(line.command)
}

/// The command line with its variables and its file.
fn parse(arguments: Vec<OsString>) -> Result<CommandLine, clap::Error> {
    let definition = settings::paths::resolve_all(CommandLine::command(), data_flag::check_typed);
    let line = CommandLine::from_arg_matches(&settings::parse(&definition, arguments)?)?;

    if let ServerCommand::Serve(options) = &line.command {
        options.check().map_err(|error| settings::refusal(&error))?;
    }
    Ok(line)
}

fn start_logging(line: &CommandLine) {
    let usual = match line.command {
        ServerCommand::Serve(_) => LevelFilter::INFO,
        _ => LevelFilter::WARN,
    };
    logging::start(line.log.unwrap_or(usual), line.log_format);

    // An operator's command may share a node's settings, but a person reads its error.
    if !matches!(line.command, ServerCommand::Serve(_) | ServerCommand::Dev(_)) {
        logging::fail_in_text();
    }

    // The operator may have forgotten that `QUORATE_CONFIG` is set in this shell.
    if let ServerCommand::Serve(_) = line.command
        && let Ok(Some(file)) = settings::config_file(line.config.as_ref())
    {
        tracing::info!(file = %file.display(), "the node takes settings from a file");
    }

    // Under `2>&1`, a warning or a line of progress would become part of the backup.
    match &line.command {
        ServerCommand::Backup(backup) if files::gets_errors(&backup.file) => logging::mute(),
        ServerCommand::Recover(recover) if files::gets_errors(&recover.file) => logging::mute(),
        _ => {}
    }
}

/// Runs the command, and waits for its last log lines.
fn run_to_the_end(command: ServerCommand) -> ExitCode {
    let runtime = runtime_for(&command).expect("the system has threads");
    // The message of a panic is in the log's queue too, so the panic has to wait.
    let outcome = catch_unwind(AssertUnwindSafe(|| runtime.block_on(run(command))));
    let outcome = outcome.map(ignore_closed_output);
    if let Ok(Err(error)) = &outcome {
        logging::end_with(&format!("error: {error}"));
    }

    // A thread may still wait for a name server.
    runtime.shutdown_timeout(Duration::from_secs(1));
    logging::finish();

    match outcome {
        Ok(Ok(())) => ExitCode::SUCCESS,
        Ok(Err(error)) if error.is::<WrongSetting>() => ExitCode::from(2),
        Ok(Err(_)) => ExitCode::FAILURE,
        Err(panic) => resume_unwind(panic),
    }
}

fn ignore_closed_output(outcome: Result<(), CommandError>) -> Result<(), CommandError> {
    match outcome {
        Err(error) if error.is::<ClosedOutput>() => Ok(()),
        outcome => outcome,
    }
}

/// A node's tasks get half of the cores, because its log and its state machine have threads of their own.
/// Fewer threads also wake each other less often.
fn runtime_for(command: &ServerCommand) -> std::io::Result<Runtime> {
    let mut builder = tokio::runtime::Builder::new_multi_thread();
    let is_node = matches!(command, ServerCommand::Serve(_));
    if is_node && std::env::var_os("TOKIO_WORKER_THREADS").is_none() {
        let cores = std::thread::available_parallelism().map_or(1, usize::from);
        builder.worker_threads(cores.div_ceil(2));
    }
    builder.enable_all().build()
}

async fn run(command: ServerCommand) -> Result<(), CommandError> {
    match command {
        ServerCommand::Serve(options) => serve_until_stopped(&options).await,
        ServerCommand::Dev(options) => dev::run(options).await,
        ServerCommand::Init(init) => init.run().await,
        ServerCommand::Status(status) => status.run().await,
        ServerCommand::Members(members) => members.run().await,
        ServerCommand::Transfer(transfer) => transfer.run().await,
        ServerCommand::MayStop(question) => question.run().await,
        ServerCommand::Snapshot(snapshot) => snapshot.run().await,
        ServerCommand::AcceptReplay(accept) => accept.run().await,
        ServerCommand::Backup(backup) => backup.run().await,
        ServerCommand::Restore(restore) => restore.run().await,
        ServerCommand::Recover(recover) => recover.run().await,
        ServerCommand::Forget(forget) => forget.run(),
        ServerCommand::Readmit(readmit) => readmit.run().await,
    }
}

/// Runs a node until the process is asked to stop, or the node fails.
async fn serve_until_stopped(options: &ServeOptions) -> Result<(), CommandError> {
    warn_of_unknown_variables();
    let mut hangup = signal(SignalKind::hangup())?;
    let mut stop = pin!(stop_signal());

    // A start may be interrupted at any moment.
    let mut server = tokio::select! {
        biased;
        stopped = &mut stop => return stopped,
        started = KeyValueServer::start(options) => started?,
    };
    if server.waits_for_init() {
        tracing::warn!(data = %options.data.display(), "{WAITS_FOR_INIT}");
    }

    loop {
        tokio::select! {
            stopped = &mut stop => break stopped?,
            reason = server.stopped() => return Err(reason),
            _ = hangup.recv() => server.reload(options),
        }
    }

    server.hand_over().await;
    Ok(server.stop().await?)
}

fn warn_of_unknown_variables() {
    for variable in settings::unknown_variables(&CommandLine::command()) {
        tracing::warn!(variable, "no flag belongs to this variable: check its spelling");
    }
}

/// Waits until the process is asked to stop.
async fn stop_signal() -> Result<(), CommandError> {
    let mut terminate = signal(SignalKind::terminate())?;
    let mut interrupt = signal(SignalKind::interrupt())?;
    tokio::select! {
        _ = terminate.recv() => {}
        _ = interrupt.recv() => {}
    }
    Ok(())
}
