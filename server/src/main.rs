//! A replicated key-value server for Redis clients, and the commands to operate it.
//!
//! - One log entry holds all commands that a client sent at once. The state machine executes them in their
//!   order, so a pipeline costs one round of replication.
//! - The log decides when a key ends: the leader writes the moment into it. So all nodes agree on which
//!   keys exist (`serve/expiry.rs`).
//! - An operator needs to reach one node. It writes the addresses of new members to the log, and passes
//!   other requests on to the leader.
//! - A node that stops hands leadership over first, to the follower that lacks least of the log.
//! - Recovery makes a backup, never a node. A new cluster starts from it, and no rule about votes is bent.

mod admin;
mod dev;
mod operator;
mod resp;
mod serve;
mod store;
mod time;

use std::process::ExitCode;

use clap::{Parser, Subcommand};
use tokio::signal::unix::{SignalKind, signal};
use tracing::level_filters::LevelFilter;

use crate::serve::KeyValueServer;

/// What a command reports when it fails: what happened, and what to do next.
type CommandError = Box<dyn std::error::Error + Send + Sync>;

/// A replicated key-value server for Redis clients, and the commands to operate it.
#[derive(Parser, Debug)]
#[command(version, name = "quorate")]
struct CommandLine {
    /// The least important log lines to print: error, warn, info or debug. By default, `serve` prints
    /// info, and the other commands warnings
    #[arg(long, global = true, value_name = "LEVEL")]
    log: Option<LevelFilter>,
    #[command(subcommand)]
    command: ServerCommand,
}

#[derive(Subcommand, Debug)]
enum ServerCommand {
    /// Runs one node until SIGTERM. A leader then hands over first, so that clients notice nothing
    Serve(serve::options::ServeOptions),
    /// Runs three nodes in this process, for a first look
    Dev(dev::DevOptions),
    /// Shows all nodes: who leads, and how far each one is
    Status(operator::StatusCommand),
    /// Changes the members of the cluster
    Members(operator::MembersCommand),
    /// Hands leadership over to another node
    Transfer(operator::TransferCommand),
    /// Saves all keys to a file, while the cluster works
    Backup(operator::Backup),
    /// Loads a backup into a cluster without keys
    Restore(operator::Restore),
    /// Saves the data of one stopped node, after a majority of the nodes was lost for good
    Recover(operator::Recover),
}

fn main() -> ExitCode {
    let CommandLine { log, command } = CommandLine::parse();
    let usual = match command {
        ServerCommand::Serve(_) => LevelFilter::INFO,
        _ => LevelFilter::WARN,
    };
    let log = log.unwrap_or(usual);
    tracing_subscriber::fmt().with_writer(std::io::stderr).with_max_level(log).init();
    let runtime = tokio::runtime::Runtime::new().expect("the system has threads");
    match runtime.block_on(run(command)) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("error: {error}");
            ExitCode::FAILURE
        }
    }
}

async fn run(command: ServerCommand) -> Result<(), CommandError> {
    match command {
        ServerCommand::Serve(options) => {
            let server = KeyValueServer::start(&options).await?;
            tokio::select! {
                stopped = stop_signal() => stopped?,
                reason = server.stopped() => return Err(reason.into()),
            }
            server.hand_over().await;
            server.stop().await;
            Ok(())
        }
        ServerCommand::Dev(options) => dev::run(options).await,
        ServerCommand::Status(status) => status.run().await,
        ServerCommand::Members(members) => members.run().await,
        ServerCommand::Transfer(transfer) => transfer.run().await,
        ServerCommand::Backup(backup) => backup.run().await,
        ServerCommand::Restore(restore) => restore.run().await,
        ServerCommand::Recover(recover) => recover.run().await,
    }
}

/// Waits until the process is asked to stop.
async fn stop_signal() -> Result<(), CommandError> {
    let (mut terminate, mut interrupt) =
        (signal(SignalKind::terminate())?, signal(SignalKind::interrupt())?);
    tokio::select! {
        _ = terminate.recv() => {}
        _ = interrupt.recv() => {}
    }
    Ok(())
}
