//! The command `quorate-model math quorum`.

use std::path::PathBuf;

use clap::value_parser;
use quorate_lab::math::binomial::choose;
use quorate_lab::math::quorum::{MOST, Side, Splits, VoterChange, majority};
use quorate_testbed::server::narrate::names;
use serde::Serialize;

use super::percent;
use crate::cli::{AS_DECLARED, Usage, grouped, table, writable, write_report};

/// The changes of the number of voters in the table.
const CHANGES: [(u64, u64); 6] = [(1, 2), (3, 4), (3, 5), (5, 3), (4, 6), (5, 7)];

#[derive(clap::Args)]
pub(super) struct Arguments {
    /// The number of servers (default: a table for 1 to 12)
    #[arg(long, value_name = "N", value_parser = value_parser!(u64).range(1..=MOST))]
    nodes: Option<u64>,
    /// The size of a quorum (default: the majority, and one less)
    #[arg(long, value_name = "Q", requires = "nodes", value_parser = value_parser!(u64).range(1..=MOST))]
    quorum: Option<u64>,
    /// Print every dangerous split
    #[arg(long, requires = "quorum")]
    list: bool,
    /// Write the results to this file as JSON; `-` is standard output
    #[arg(long, value_name = "FILE")]
    json: Option<PathBuf>,
}

/// The content of the `--json` file.
#[derive(Serialize, Default)]
struct QuorumReport {
    splits: Vec<Splits>,
    /// The servers of both sides for each dangerous split, if one cluster was requested.
    dangerous: Vec<[Vec<u64>; 2]>,
    changes: Vec<VoterChange>,
}

pub(super) fn run(arguments: &Arguments) -> Result<u8, Usage> {
    writable(&arguments.json)?;
    let report = match (arguments.nodes, arguments.quorum) {
        (Some(servers), Some(quorum)) => print_cluster(servers, quorum, arguments.list)?,
        (Some(servers), None) => print_sizes(&[servers]),
        (None, _) => print_all(),
    };
    write_report(&arguments.json, &report)?;
    Ok(AS_DECLARED)
}

/// A single cluster and quorum: its splits by the sizes of the two sides.
fn print_cluster(servers: u64, quorum: u64, list: bool) -> Result<QuorumReport, Usage> {
    if quorum > servers {
        return Err(Usage(format!(
            "{servers} servers cannot form a quorum of {quorum}: lower --quorum"
        )));
    }
    let splits = Splits::of(servers, quorum);
    let ways = Splits::ways(servers, quorum);

    let rows = (1..servers).map(|size| {
        let dangerous = ways.iter().any(|(side, _)| u64::from(side.count_ones()) == size);
        let both = if dangerous { "yes" } else { "no" }.to_owned();
        [format!("{size} | {}", servers - size), grouped(choose(servers, size)), both]
    });
    if servers > 1 {
        say!("{}\n", table(&["sides", "ways", "both have a quorum"], &[1], rows));
    }

    if list {
        for (one, other) in &ways {
            say!(" {} | {}", names(members(*one), " "), names(members(*other), " "));
        }
        say!("");
    }

    say!("{}", sentence(&splits));
    let sides = |(one, other): &(Side, Side)| [members(*one), members(*other)];
    let dangerous = ways.iter().map(sides).collect();
    Ok(QuorumReport { splits: vec![splits], dangerous, ..QuorumReport::default() })
}

fn sentence(splits: &Splits) -> String {
    let Splits { servers, quorum, majority: is_majority, splits, dangerous, probability } = splits;
    let Some(probability) = probability else {
        return "A single server cannot be split.".to_owned();
    };

    let asked = if *is_majority { ", by the protocol's own rule" } else { "" };
    match dangerous {
        0 => format!(
            "None of {splits} splits of {servers} servers gives both sides a quorum of {quorum}{asked}."
        ),
        _ => format!(
            "{dangerous} of {splits} splits of {servers} servers are dangerous ({}): both sides have a \
             quorum of {quorum}.\nWith a majority of {}, no split is dangerous.",
            percent(*probability),
            majority(*servers)
        ),
    }
}

/// Clusters of these sizes, with a majority quorum and with one server less.
fn print_sizes(sizes: &[u64]) -> QuorumReport {
    let header = ["servers", "splits", "majority", "dangerous", "one less", "dangerous", ""];
    let mut rows = Vec::new();
    let mut found = Vec::new();
    for servers in sizes {
        let sound = Splits::of(*servers, majority(*servers));
        let mut row = vec![
            servers.to_string(),
            grouped(sound.splits as u64),
            sound.quorum.to_string(),
            grouped(sound.dangerous as u64),
        ];
        let smaller_quorum = sound.quorum - 1;
        found.push(sound);

        if smaller_quorum > 0 {
            let less = Splits::of(*servers, smaller_quorum);
            let share = less.probability.map_or(String::new(), percent);
            row.extend([less.quorum.to_string(), grouped(less.dangerous as u64), share]);
            found.push(less);
        } else {
            row.resize(header.len(), String::new());
        }
        rows.push(row);
    }

    let rows = table(&header, &[0, 1, 2, 3, 4, 5, 6], rows);
    say!(
        "{rows}\n\n dangerous: both sides of the split have a quorum. Every split is equally likely."
    );
    QuorumReport { splits: found, ..QuorumReport::default() }
}

/// The table for all sizes, and the table for changes of the voters.
fn print_all() -> QuorumReport {
    let sizes: Vec<u64> = (1..=MOST).collect();
    let report = print_sizes(&sizes);

    let changes: Vec<VoterChange> = CHANGES.map(|(old, new)| VoterChange::of(old, new)).into();
    let header = ["voters", "splits", "without joint consensus", "", "with joint consensus"];
    let rows =
        changes.iter().map(|&VoterChange { old, new, splits, without_joint, with_joint }| {
            let voters = format!("{old} → {new}");
            let share = without_joint as f64 / splits as f64;
            [
                voters,
                splits.to_string(),
                without_joint.to_string(),
                percent(share),
                with_joint.to_string(),
            ]
        });

    let rows = table(&header, &[1, 2, 3, 4], rows);
    say!(
        "\nSplits in which two majorities have no common voter while the voters change:\n\n{rows}"
    );
    QuorumReport { changes, ..report }
}

fn members(side: Side) -> Vec<u64> {
    (0..MOST).filter(|id| side & (1 << id) != 0).collect()
}
