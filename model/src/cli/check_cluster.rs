//! The command `quorate-model check` for a user's own cluster.

use std::time::Instant;

use quorate_checker::cluster::Ending;
use quorate_checker::search::resources::Resources;
use quorate_checker::state_space::progress::Benign;
use quorate_checker::state_space::slice::Slice;
use quorate_model::ledger::report::CheckReport;
use quorate_testbed::rules::mutants::Mutation;

use super::check::{Arguments, conclude};
use super::explore::export_route;
use super::resources;
use super::rows::Rows;
use super::slice_runs::SliceRuns;
use super::traces::{self, ClaimRoute};
use super::{
    AS_DECLARED, INCOMPLETE, Usage, VIOLATED, claim_named, mutation_named, threads, write_report,
};

pub(super) fn run(arguments: &Arguments) -> Result<u8, Usage> {
    if arguments.all || arguments.deep || arguments.names.len() > 1 {
        return Err(Usage(
            "settings and limits apply to one cluster: name at most one slice, and leave out --all and --deep"
                .to_owned(),
        ));
    }
    let claim = arguments.claim.as_deref().map(claim_named).transpose()?;
    let mutation = arguments.mutant.as_deref().map(mutation_named).transpose()?;
    let cluster = arguments.cluster.cluster(arguments.names.first().map(String::as_str), claim)?;
    let slice = cluster.slice(mutation)?;
    if slice.actors || arguments.stateright {
        return by_stateright(slice, mutation, arguments);
    }
    let threads = arguments.resources.threads(arguments.cluster.threads);
    let search =
        |resources| arguments.cluster.search_with(&cluster, mutation, (threads, resources));
    let outcome = match arguments.resources.with(search) {
        Ok(outcome) => outcome?,
        Err(error) => return resources::not_started(error),
    };
    resources::refuse(outcome.error())?;
    resources::tell_continued("The check", outcome.continued());
    if let Some(mutation) = mutation {
        say_folded!("{}: {}", mutation.name(), mutation.about());
    }
    say_folded!("{outcome}");
    let found = outcome
        .violation()
        .and_then(|it| Some(ClaimRoute { slice, mutation, claim: it.claim()?, route: it.route() }));
    if let Some(found) = &found {
        if Benign::CLAIMS.contains(found.claim) {
            say!("This claim is about progress. --skip progress checks safety alone.");
        }
        say!("\nSee it in a browser:\n{found}");
    }
    let report = CheckReport { cluster: Some((&outcome).into()), ..CheckReport::default() };
    write_report(&arguments.json, &report)?;
    export_route(arguments.export.as_deref(), found)?;
    Ok(match outcome.details().1 {
        Ending::Violated => VIOLATED,
        Ending::Limit(_) => INCOMPLETE,
        Ending::Exhausted | Ending::Bounded | Ending::Simulated => AS_DECLARED,
    })
}

fn by_stateright(
    slice: Slice,
    mutation: Option<Mutation>,
    arguments: &Arguments,
) -> Result<u8, Usage> {
    arguments.cluster.fit_stateright()?;
    arguments.resources.fit(&[slice])?;
    let (rows, begun) = (Rows::new(&[slice], true), Instant::now());
    let runs = SliceRuns {
        mutation,
        stateright: true,
        time_limit: Some(arguments.cluster.time()),
        resources: Resources { memory: arguments.resources.memory, ..Resources::default() },
        ..SliceRuns::on(threads(arguments.cluster.threads))
    };
    let checked = runs.check(&[slice], |run| rows.print(run));
    let took = begun.elapsed();
    traces::print(&checked[0], mutation);
    let report = CheckReport { slices: vec![(&checked[0]).into()], ..CheckReport::default() };
    write_report(&arguments.json, &report)?;
    export_route(arguments.export.as_deref(), ClaimRoute::first(&checked, mutation))?;
    Ok(conclude(&checked, mutation, took))
}
