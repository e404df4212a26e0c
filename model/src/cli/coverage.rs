//! The command `quorate-model coverage`.

use std::path::PathBuf;

use quorate_checker::search::combinations::{combinations, example};
use quorate_checker::search::interrupt::interrupted;
use quorate_checker::search::narrate;
use quorate_checker::slices;
use quorate_checker::state_space::feature::Feature;
use quorate_checker::state_space::model::SliceModel;
use quorate_checker::state_space::slice::Slice;
use quorate_model::ledger::matrix::{self, Matrix};
use quorate_testbed::rules::guards::Guards;

use super::text::sentences;
use super::{
    AS_DECLARED, INCOMPLETE, Usage, VIOLATED, spinner, table, threads, writable, write_report,
};

#[derive(clap::Args)]
pub(super) struct Arguments {
    /// Print a run in which these features are at work together, for example `window snapshots`. One
    /// word of a feature's name is enough
    features: Vec<String>,
    /// Write the slices of each pair and triple to this file as JSON; `-` is standard output
    #[arg(long, value_name = "FILE", conflicts_with = "features")]
    json: Option<PathBuf>,
}

pub(super) fn run(arguments: &Arguments) -> Result<u8, Usage> {
    if !arguments.features.is_empty() {
        let features = arguments.features.iter().map(|word| feature_named(word));
        return Ok(show_run(&features.collect::<Result<Vec<_>, _>>()?));
    }

    writable(&arguments.json)?;
    let bar = spinner().with_message("looking for runs that combine the features");
    let matrix = Matrix::find(threads(None));
    bar.finish_and_clear();
    write_report(&arguments.json, &matrix.report())?;

    let (header, rows) = matrix.table();
    let header: Vec<&str> = header.iter().map(String::as_str).collect();
    say_folded!("{}", matrix::LEGEND.replace('\n', " "));
    say!("\n{}\n", table(&header, &Vec::from_iter(1..header.len()), rows));
    say!("{}\n", sentences(matrix.triples().map(|it| [it.name(), it.slices.join(", ")])));
    say!("A feature is at work in a run if:");
    say!("{}\n", sentences(Feature::ALL.map(|it| [it.name(), it.at_work()].map(str::to_owned))));
    Ok(conclude(matrix.gaps(), "Every pair and every risky triple is checked."))
}

/// Prints which combinations these slices leave out. Unless they are `all`, only the pairs of a first
/// check count.
pub(super) fn conclude_slices(slices: &[Slice], all: bool, threads: usize) -> u8 {
    let mut required = combinations(slices, threads);
    if interrupted().is_some() {
        return INCOMPLETE;
    }

    required.retain(|it| all || it.is_for_first_check());
    let gaps = required.iter().filter(|it| it.slices.is_empty()).map(|it| it.name()).collect();
    let count = required.len();
    conclude(
        gaps,
        &format!("{count} combinations of features were at work under a node's settings."),
    )
}

fn conclude(gaps: Vec<String>, otherwise: &str) -> u8 {
    if gaps.is_empty() {
        say_folded!("{otherwise}");
        return AS_DECLARED;
    }
    say_folded!("No slice with a node's settings covers: {}", gaps.join("; "));
    VIOLATED
}

fn feature_named(word: &str) -> Result<Feature, Usage> {
    let word = word.to_lowercase();
    let is_meant =
        |it: &Feature| it.name() == word || it.name().split(' ').any(|part| part == word);
    Feature::ALL.into_iter().find(is_meant).ok_or_else(|| {
        let names = Feature::ALL.map(Feature::name).join(", ");
        Usage(format!("no feature is named {word}: choose from {names}"))
    })
}

fn show_run(features: &[Feature]) -> u8 {
    let fits = |slice: &Slice| !slice.actors && features.iter().all(|it| it.fits(slice));
    let mut candidates = slices::regular().into_iter().filter(|it| it.runs_a_node() && fits(it));
    let names = features.iter().map(|it| it.name()).collect::<Vec<_>>().join(" + ");
    let Some((slice, trace)) = candidates.find_map(|it| Some((it, example(it, features)?))) else {
        return conclude(vec![names], "");
    };

    let model = SliceModel::new(slice, Guards::sound());
    say_folded!(
        "A run of slice {} with {names}:\n{}",
        slice.name,
        narrate::steps(&model, &trace, 1)
    );
    if let Some(route) = trace.route(&model.numbered_initials(), |it| model.plain_steps(it)) {
        say!("\nSee it in a browser:\n{}", super::traces::command(slice.name, &route));
    }
    AS_DECLARED
}
