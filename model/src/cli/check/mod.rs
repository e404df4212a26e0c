//! The command `quorate-model check`: its arguments become a [`Plan`], the plan gives [`Results`], and
//! `print` shows them.

mod plan;
mod print;
mod results;

use std::path::PathBuf;

use self::plan::Plan;
use self::results::Results;
use super::cluster::ClusterArguments;
use super::resources::{self, ResourceArguments};
use super::{Usage, writable};

#[derive(clap::Args)]
pub(super) struct Arguments {
    /// The slices to check. A prefix such as `lease` selects all slices whose names begin with it, and
    /// `actors` selects the slices with actors.
    /// `one-server` checks one server against every kind of input, in clusters of up to seven.
    /// `links` checks the table of cut links, and `links/one-link` explains why one pattern is not
    /// live or stable. Default: slices that together check every claim, `one-server`, and the table
    /// for three servers. With the flags below, one slice is the start of your own cluster
    names: Vec<String>,
    /// Check all slices except the deep slices, all one-server checks, and the whole table of cut links
    #[arg(long, conflicts_with_all = ["names", "deep"])]
    all: bool,
    /// Check all slices, also the deep slices, which have larger bounds
    #[arg(long)]
    deep: bool,
    /// With --deep: check only deep slices, and add each result to this file as soon as it is available.
    /// Skip slices that already have a result there for the current specification and bounds
    #[arg(long, value_name = "FILE", requires = "deep")]
    record: Option<PathBuf>,
    /// Let Stateright search the slices or your cluster, as an independent check. It takes longer, and
    /// its traces need not be the shortest ones
    #[arg(long)]
    stateright: bool,
    /// Break one safety rule first, and see which claims fail
    #[arg(long, value_name = "NAME", conflicts_with = "record")]
    mutant: Option<String>,
    /// Search for a violation of this claim alone, in the named slices that check it, until one fails
    #[arg(long, value_name = "NAME", conflicts_with = "record")]
    claim: Option<String>,
    /// Write the report to this file as JSON; `-` is standard output
    #[arg(long, value_name = "FILE")]
    json: Option<PathBuf>,
    /// Exit with 12 instead of 3 at a warning, for example if something that you asked for never happened
    #[arg(long)]
    strict: bool,
    /// Accept a result with a doubt as a pass, and trust symmetry even after an edit of the code
    #[arg(long)]
    trust_guesses: bool,
    /// Also print the bounds of each slice, how the search went, and which claims were at stake
    #[arg(short, long)]
    verbose: bool,
    /// Write the trace of the first violation to this file, like `explore --export`
    #[arg(long, value_name = "FILE")]
    export: Option<PathBuf>,
    #[command(flatten)]
    resources: ResourceArguments,
    #[command(flatten)]
    cluster: ClusterArguments,
}

pub(super) fn run(mut arguments: Arguments) -> Result<u8, Usage> {
    if arguments.resources.child.is_some() {
        // Its parent writes the files.
        arguments.json = None;
        arguments.export = None;
    }
    writable(&arguments.json)?;
    writable(&arguments.export)?;

    let plan = Plan::of(&arguments)?;

    match Results::of(&plan, &arguments)? {
        Ok(results) => print::all(&plan, &results, &arguments),
        Err(error) => resources::not_started(error),
    }
}
