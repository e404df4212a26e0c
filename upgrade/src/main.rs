//! Converts a data directory of an earlier release of Quorate to the present format.
//!
//! `format_2` reads the old files, `convert` writes their content through the library's own storage,
//! and `directory` exchanges the files in an order that survives a crash.

mod convert;
mod directory;
mod error;
mod format_2;
mod sessions;

use std::io::{self, Write};
use std::path::PathBuf;
use std::process::ExitCode;

use clap::Parser;

use crate::directory::Upgraded;

/// Converts a data directory of an earlier release of Quorate to the present format.
///
/// Only the directories of release 1 need this.
///
/// Stop all nodes of the cluster, convert each directory, and start the new program. The command needs
/// free space for two copies of the directory. If it is interrupted, run it again.
#[derive(Parser)]
#[command(version)]
struct Arguments {
    /// The data directory of a stopped node
    directory: PathBuf,
    /// `SessionLimits::open_commands`, if your program set it. A snapshot's own value takes precedence
    #[arg(long, value_name = "COUNT", default_value_t = 64)]
    open_commands: u64,
    /// Print the result as JSON
    #[arg(long)]
    json: bool,
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> ExitCode {
    let Arguments { directory, open_commands, json } = Arguments::parse();
    let outcome = match directory::upgrade(&directory, open_commands).await {
        Ok(outcome) => outcome,
        Err(error) => {
            report(format_args!("error: {error}"));
            return ExitCode::FAILURE;
        }
    };

    let shown = directory.display();
    let Upgraded { format, converted } = outcome;
    let line = match (json, converted) {
        (true, _) => serde_json::json!({ "converted": converted, "format": format }).to_string(),
        (false, true) => format!("{shown} now has format {format}."),
        (false, false) => format!("{shown} already has format {format}."),
    };

    // The directory is converted, whether or not anybody reads this.
    let _ = writeln!(io::stdout(), "{line}");
    ExitCode::SUCCESS
}

/// Writes a line to stderr. A closed stderr must not interrupt the conversion.
fn report(line: std::fmt::Arguments<'_>) {
    let _ = writeln!(io::stderr(), "{line}");
}
