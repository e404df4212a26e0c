//! Times each command at one node beside one Valkey that syncs every write: `just commands [--json] [NAME...]`.
//!
//! `cases.txt` has the commands, and `operations.rs` a backup, a restart, a join and a restore. Each runs on a small
//! and on a large input. So the table also shows whether a cost grows faster than Valkey's.

mod cases;
#[path = "../../tests/server/client.rs"]
#[allow(dead_code, reason = "the tests use the rest")]
mod client;
#[path = "../../tests/server/cluster.rs"]
#[allow(dead_code, reason = "the tests use the rest")]
mod cluster;
#[path = "../filling/mod.rs"]
mod filling;
mod inputs;
mod operations;
#[path = "../processes/mod.rs"]
mod processes;
mod report;
mod turns;
#[path = "../../tests/server/valkey.rs"]
#[allow(dead_code, clippy::unwrap_used, reason = "this file belongs to the tests")]
mod valkey;

use std::process::ExitCode;

use clap::Parser;

use self::cases::CommandCase;
use self::report::{CaseRow, SizeCosts};
use self::turns::ServerPair;

#[derive(Parser)]
struct CommandOptions {
    /// Only the rows with one of these commands, inputs or operations, such as HGETALL, bytes or restart
    names: Vec<String>,
    /// Prints JSON
    #[arg(long)]
    json: bool,
    /// Cargo passes this
    #[arg(long, hide = true)]
    bench: bool,
}

fn main() -> ExitCode {
    let CommandOptions { names, json, .. } = CommandOptions::parse();
    let mut cases = cases::all();

    let is_known = |name: &str| {
        cases.iter().any(|case| case.has_name(name))
            || operations::NAMES.iter().any(|it| it.eq_ignore_ascii_case(name))
    };
    if let Some(unknown) = names.iter().find(|name| !is_known(name)) {
        eprintln!("error: no row has the name {unknown}. See server/benches/commands/cases.txt");
        return ExitCode::from(2);
    }
    if !valkey::is_installed() {
        return ExitCode::FAILURE;
    }

    cases.retain(|case| names.is_empty() || names.iter().any(|name| case.has_name(name)));
    let mut rows = Vec::new();
    for alike in cases.chunk_by(|one, other| one.input == other.input) {
        rows.extend(time_cases(alike));
    }

    let is_chosen = |operation: &str| {
        names.is_empty() || names.iter().any(|name| name.eq_ignore_ascii_case(operation))
    };
    if operations::NAMES.into_iter().any(is_chosen) {
        rows.extend(operations::time_all().into_iter().filter(|row| is_chosen(row.case)));
    }

    report::print(rows, json);
    ExitCode::SUCCESS
}

/// Times cases with the same input. Each size gets new servers.
fn time_cases(cases: &[CommandCase]) -> Vec<CaseRow> {
    let input = cases[0].input;
    let time_at = |size: u64| -> Vec<SizeCosts> {
        eprintln!("{size} {}: loading", input.name());
        let mut servers = ServerPair::start(input, size);

        let mut costs = Vec::new();
        for (number, case) in (1..).zip(cases) {
            eprintln!("{size} {}: {number} of {}: {}", input.name(), cases.len(), case.timed);
            costs.push(servers.time(case));
        }
        costs
    };
    let [small, large] = input.sizes().map(time_at);

    let row = |(case, (small, large)): (&CommandCase, (SizeCosts, SizeCosts))| CaseRow {
        case: case.timed,
        input: input.name(),
        sizes: [small, large],
    };
    cases.iter().zip(small.into_iter().zip(large)).map(row).collect()
}
