//! The command `quorate-model explore`.

use std::path::{Path, PathBuf};

use quorate_checker::ClusterCheck;
use quorate_checker::cluster::disruption::preface;
use quorate_checker::links::pattern::Pattern;
use quorate_checker::links::run::check as check_pattern;
use quorate_checker::links::story::stories;
use quorate_checker::links::table::columns;
use quorate_checker::search::resources::Resources;
use quorate_checker::state_space::model::SliceModel;
use quorate_lab::simulation::{SimulationTrace, run_as_in};
use quorate_model::explorer::{
    ActorWalk, Imported, ImportedRoute, Page, SavedWalk, SliceWalk, TraceWalk, ViolationStory,
    choose, import, import_link,
};
use quorate_spec::property::Claim;
use quorate_testbed::rules::guards::Guards;
use quorate_testbed::rules::quorums::QuorumSizes;

use super::cluster::{ClusterArguments, SearchMeans};
use super::one_server::{self, OneServerQuestion};
use super::question::{Question, searched};
use super::show::{
    Destination, ONLY_COUNTEREXAMPLES, answer, finish, introduce, is_itf, is_scenario,
    nothing_to_export, write,
};
use super::traces::ClaimRoute;
use super::{AS_DECLARED, Usage, claim_named, counted, input, links, mutation_named, slice_named};

const DEFAULT_ADDRESS: &str = "127.0.0.1:3000";

/// A page that opens at the start waits for no larger search.
const DISRUPTION_STATES: usize = 200_000;

#[derive(clap::Args)]
pub(super) struct Arguments {
    /// The slice to explore, a one-server check, or a pattern of cut links such as `links/one-link`.
    /// With --actors and no slice, the slice `actors`
    slice: Option<String>,
    /// Break a rule on purpose, find the shortest counterexample, and open it
    #[arg(long, value_name = "NAME")]
    mutant: Option<String>,
    /// Find the shortest trace of the slice that violates this claim, and open it. Without --mutant,
    /// the current rules of the specification apply
    #[arg(long, value_name = "NAME", conflicts_with = "trace")]
    claim: Option<String>,
    /// Open the run with these steps instead of searching for one; `check` prints them
    #[arg(long, value_name = "N,N,…", value_delimiter = ',', conflicts_with = "trace")]
    steps: Option<Vec<usize>>,
    /// With a pattern of cut links: the column of the table that `check links` prints, such as PS
    #[arg(long, value_name = "COLUMN", requires = "slice", conflicts_with_all = ["mutant", "actors", "steps", "trace"])]
    with: Option<String>,
    /// Open a file: an export, a scenario, or a run that a failing test has saved. Or explain the
    /// file of a node that `--verify` has stopped
    #[arg(long, value_name = "FILE")]
    trace: Option<PathBuf>,
    /// Open a link that an Explorer has made, with the model that the link names. Put it in single quotes
    #[arg(long, value_name = "LINK", conflicts_with_all = ["trace", "claim", "steps", "with"])]
    link: Option<String>,
    /// Write the path to the violation to a file instead of opening it: a regression scenario if
    /// the name ends in .scenario, ITF if it ends in .itf.json, or else JSON. `-` is standard output
    #[arg(long, value_name = "FILE", conflicts_with = "address")]
    export: Option<PathBuf>,
    /// Open Stateright's own page, with each claim as a property and "Run to completion"
    #[arg(long, conflicts_with = "export")]
    stateright: bool,
    /// The address to listen on; port 0 selects any free port
    #[arg(long, value_name = "IP:PORT", default_value = DEFAULT_ADDRESS)]
    address: String,
    /// Allow an address that other machines can reach; they can then read and control the Explorer
    #[arg(long, conflicts_with = "export")]
    allow_remote: bool,
    /// Keep the search of your own cluster below this much memory, such as 512MiB or 8GiB (default:
    /// three quarters of the available memory)
    #[arg(long, value_name = "SIZE", value_parser = super::resources::size)]
    memory: Option<u64>,
    #[command(flatten)]
    cluster: ClusterArguments,
}

impl Arguments {
    /// Whether an option was given that only a search has.
    fn steers_search(&self) -> bool {
        self.cluster.steers_search() || self.memory.is_some()
    }
}

pub(super) fn run(arguments: &Arguments) -> Result<u8, Usage> {
    super::writable(&arguments.export)?;
    if let Some(file) = &arguments.trace {
        return open_file(file, arguments);
    }
    if let Some(link) = &arguments.link {
        return open_link(link, arguments);
    }

    let claim = arguments.claim.as_deref().map(claim_named).transpose()?;
    let mutation = arguments.mutant.as_deref().map(mutation_named).transpose()?;
    let cluster = &arguments.cluster;
    let steps = arguments.steps.as_deref();
    let limited = cluster.has_limits() || cluster.time_limit.is_some();
    if arguments.steers_search() && steps.is_some() {
        let why =
            "--steps names the run, so nothing is searched: leave out the limits and --threads";
        return Err(Usage(why.to_owned()));
    }

    if let Some(name) = arguments.slice.as_deref().filter(|name| one_server::is_named(name)) {
        let question = OneServerQuestion { mutation, claim, time_limit: cluster.time_limit };
        return open_one_server(question, name, arguments);
    }

    if (cluster.describes() || limited) && arguments.with.is_none() {
        return open_cluster(
            Question { slice: None, mutation, claim, steps, ..Question::default() },
            arguments,
        );
    }

    if cluster.threads.is_some() || arguments.memory.is_some() {
        let why = "--threads and --memory apply to the search of your own cluster: leave them out";
        return Err(Usage(why.to_owned()));
    }

    if arguments.slice.is_none() && (claim.is_some() || steps.is_some()) {
        let advice = "name a SLICE, or describe a cluster as in --voters 3";
        return Err(Usage(format!("--claim and --steps need something to explore: {advice}")));
    }

    let (patterns, _) = links::choose(arguments.slice.as_slice())?;
    if !patterns.is_empty() || arguments.with.is_some() {
        if cluster.describes() || limited {
            return Err(Usage(
                "a pattern of cut links has its own bounds: leave out the others".to_owned(),
            ));
        }
        return open_links(&patterns, claim, arguments.with.as_deref(), &destination(arguments)?);
    }

    let slice = arguments.slice.as_deref().map(slice_named).transpose()?;
    let to = destination(arguments)?;
    let counterexample = (mutation.is_some() || claim.is_some()) && !cluster.wants_actors();
    if to.export.is_some_and(is_scenario) && !counterexample {
        return Err(Usage(ONLY_COUNTEREXAMPLES.to_owned()));
    }

    // Only the direct model has scenarios.
    let direct = to.export.is_some_and(is_scenario) && steps.is_none();
    let actors = cluster.wants_actors() || slice.is_some_and(|slice| slice.actors && !direct);
    answer(&Question { slice, mutation, claim, steps, ..Question::default() }, actors, &to)
}

fn open_one_server(
    question: OneServerQuestion,
    name: &str,
    arguments: &Arguments,
) -> Result<u8, Usage> {
    let Arguments { cluster, steps, .. } = arguments;
    one_server::refuse(&[
        ("the settings and limits", cluster.describes() || cluster.has_limits()),
        ("--threads", cluster.threads.is_some()),
        ("--memory", arguments.memory.is_some()),
        ("--actors", cluster.wants_actors()),
        ("--with", arguments.with.is_some()),
        (one_server::SCENARIO, arguments.export.as_deref().is_some_and(is_scenario)),
    ])?;

    let route: Option<Vec<u64>> =
        steps.as_ref().map(|steps| steps.iter().map(|step| *step as u64).collect());
    open_run(question, name, route.as_deref(), &destination(arguments)?)
}

/// Opens a user's cluster. If the arguments suggest a violation, this searches for it first.
fn open_cluster(mut question: Question<'_>, arguments: &Arguments) -> Result<u8, Usage> {
    let given = &arguments.cluster;
    let Question { mutation, claim, steps, .. } = &question;
    let name = arguments.slice.as_deref();
    let mut cluster = given.cluster(name, claim.filter(|_| steps.is_none()))?;
    if *claim == Some(Claim::NonDisruption) && cluster.slice(*mutation)?.established.is_none() {
        // The steps belong to the search for a disruption.
        cluster = given.cluster(name, *claim)?;
    }

    let slice = cluster.slice(*mutation)?;
    let to = destination(arguments)?;
    let suspects_violation =
        mutation.is_some() || cluster.names_claims() || slice.quorums != QuorumSizes::MAJORITIES;
    let searches = suspects_violation || arguments.steers_search() || to.export.is_some();
    question.slice = Some(slice);
    if slice.actors {
        given.validate_for_stateright()?;
    }

    if question.steps.is_some() || !searches {
        cluster.print_notes();
        if question.steps.is_none()
            && let Some(second) = cluster.disruption(question.mutation)
        {
            print_disruption(second);
        }
        return answer(&question, slice.actors, &to);
    }

    let means = SearchMeans {
        threads: super::threads(given.threads),
        resources: Resources { memory: arguments.memory, ..Resources::default() },
        trusts_guesses: false,
    };
    let outcome = given.search(&cluster, question.mutation, means)?;
    introduce(question.mutation);
    say_folded!("{outcome}\n");
    let Some(found) = outcome.violation().and_then(|it| ClaimRoute::found(it, question.mutation))
    else {
        if let Some(file) = to.export {
            return Err(nothing_to_export(file));
        }
        say!("\nThere is no violation to show, so the Explorer opens at the start.");
        let actors = ActorWalk::of(&slice, question.mutation).filter(|_| slice.actors);
        return match actors {
            Some(walk) => finish(vec![walk], &[], "The start", &to),
            None => finish(vec![SliceWalk::of(slice, question.mutation)], &[], "The start", &to),
        };
    };

    let question = Question {
        slice: Some(found.slice),
        claim: Some(found.claim),
        steps: Some(found.route),
        ..question
    };
    answer(&question, slice.actors, &Destination { is_printed: true, ..to })
}

/// Searches for a disruption, and prints the verdict. The pages of the cluster do not show that claim.
fn print_disruption(second: ClusterCheck) {
    let Ok(outcome) = searched(|| second.max_states(DISRUPTION_STATES).run()) else { return };
    say_folded!("{}\n{}", preface(outcome.details().0), outcome.verdict());
    if let Some(found) = outcome.violation().and_then(|it| ClaimRoute::found(it, None)) {
        say!("This command opens that run:\n{found}");
    }
    say!("The pages below show the other claims.\n");
}

/// Opens a run of a one-server check.
fn open_run(
    question: OneServerQuestion,
    name: &str,
    steps: Option<&[u64]>,
    to: &Destination,
) -> Result<u8, Usage> {
    let question = question.validated()?;
    let walk = match steps {
        Some(route) => to.replay(|release| question.follow(name, route, release))?.1,
        None => question.find(name)?,
    };

    to.print_trace(question.mutation, &walk.narration());
    let actions = walk.actions();
    finish(vec![walk], &actions, "The last step", to)
}

fn destination(arguments: &Arguments) -> Result<Destination<'_>, Usage> {
    let export = arguments.export.as_deref();
    // An export listens nowhere, so the default port may be in use.
    let address = if export.is_some() { "127.0.0.1:0" } else { &arguments.address };
    let at = choose(address, arguments.allow_remote).map_err(|error| Usage(error.to_string()))?;
    let page = if arguments.stateright { Page::Stateright } else { Page::Quorate };
    Ok(Destination {
        at,
        export,
        remote: arguments.allow_remote,
        page,
        link: None,
        is_printed: false,
    })
}

/// Opens the run that makes a cell of the table of cut links not live, or not stable.
fn open_links(
    patterns: &[&'static Pattern],
    claim: Option<Claim>,
    with: Option<&str>,
    to: &Destination,
) -> Result<u8, Usage> {
    let columns = columns();
    let is_asked = |name: &String| with.is_some_and(|it| it.eq_ignore_ascii_case(name));
    let (&[pattern], Some(column)) = (patterns, columns.iter().position(is_asked)) else {
        let columns = columns.join(", ");
        return Err(Usage(format!(
            "name one pattern such as links/one-link, and --with one of {columns}"
        )));
    };

    let cell = searched(|| check_pattern(pattern, column, Guards::sound()));
    let name = format!("links/{}", pattern.name);
    let mut stories = stories(&cell, Guards::sound()).into_iter();
    let Some(story) = stories.find(|story| claim.is_none_or(|claim| claim == story.claim)) else {
        let what = claim.map_or("every claim", Claim::name);
        return Err(Usage(format!(
            "{what} holds in {name} with {}, so there is no trace to show",
            cell.election
        )));
    };

    say_folded!("{}\n", story.text);
    let model = SliceModel::new(pattern.slice(cell.election), Guards::sound());
    let walk = TraceWalk::of_story(&name, &model, &story);
    let walk = walk.opened_from(&format!("{name} {} {}", columns[column], story.claim));
    let actions: Vec<usize> = (1..=walk.last()).collect();
    finish(vec![walk], &actions, "The last step", to)
}

/// Refuses the arguments that describe a run, because this file or link has its own.
fn refuse_description(source: &str, arguments: &Arguments) -> Result<(), Usage> {
    let others = [
        (arguments.slice.is_some(), "the slice"),
        (arguments.mutant.is_some(), "--mutant"),
        (arguments.cluster.wants_actors(), "--actors"),
        (arguments.cluster.describes() || arguments.steers_search(), "the settings and limits"),
    ];
    let others: Vec<_> = others.iter().filter(|(given, _)| *given).map(|(_, what)| *what).collect();
    if !others.is_empty() {
        let others = others.join(" and ");
        return Err(Usage(format!("{source} already says what to run: leave out {others}")));
    }
    Ok(())
}

fn open_link(link: &str, arguments: &Arguments) -> Result<u8, Usage> {
    refuse_description("the link", arguments)?;
    let refused = |why| Usage(format!("the link cannot be opened: {why}"));
    let (run, page) = import_link(link).map_err(refused)?;

    let to = destination(arguments)?;
    let page = if arguments.stateright { Page::Stateright } else { page };
    open_imported("the link", "link", "", run, &Destination { page, ..to })
}

fn open_file(file: &Path, arguments: &Arguments) -> Result<u8, Usage> {
    refuse_description("the trace file", arguments)?;

    let shown = file.display();
    // Read the file first, because serving may change the working directory.
    let text = input::text_of(file)?;
    if let Some(story) = ViolationStory::of_file(&text) {
        let story = story.map_err(|error| Usage(format!("{shown}: {error}")))?;
        if arguments.stateright || arguments.allow_remote || arguments.address != DEFAULT_ADDRESS {
            let advice = "leave out --stateright, --address and --allow-remote";
            return Err(Usage(format!("{shown} is a node's step, which has no page: {advice}")));
        }
        return explain(&story, arguments.export.as_deref());
    }

    let name = file.file_name().unwrap_or(file.as_os_str()).to_string_lossy();
    open_text(&shown.to_string(), &name, &text, &destination(arguments)?)
}

/// Opens the text of the file at the path `shown`.
fn open_text(shown: &str, name: &str, text: &str, to: &Destination) -> Result<u8, Usage> {
    let run = import(text).map_err(|why| Usage(format!("{shown}: {why}")))?;
    open_imported(shown, name, text, run, to)
}

/// Opens the run that was imported from this text.
fn open_imported(
    shown: &str,
    name: &str,
    text: &str,
    run: Imported,
    to: &Destination,
) -> Result<u8, Usage> {
    let refused = |why| Usage(format!("{shown}: {why}"));
    match run {
        Imported::Route(ImportedRoute {
            slice,
            mutation,
            claim,
            expected,
            actors,
            route,
            release,
            remark,
        }) => {
            if let Some(remark) = remark {
                say_folded!("{remark}");
            }
            let question = Question {
                slice: Some(*slice),
                mutation,
                claim,
                expected,
                steps: Some(&route),
                release,
            };
            answer(&question, actors, to)
        }
        Imported::Saved(run) => {
            let (_, walk) =
                to.replay(|release| SavedWalk::of(name, text, &run, release).map_err(refused))?;
            to.print_trace(None, &walk.narration());
            let actions = walk.actions();
            finish(vec![walk], &actions, "The last step", to)
        }
        Imported::Within { name, source, link } => {
            open_source(shown, &name, &source, &Destination { link: Some(&link), ..*to })
        }
        Imported::Other => open_trace(shown, name, text, to),
    }
}

/// Opens the run from which an export was made: a cell of the table of cut links, a run of a one-server
/// check, or the text of a file.
fn open_source(shown: &str, name: &str, source: &str, to: &Destination) -> Result<u8, Usage> {
    match source.split(' ').collect::<Vec<_>>()[..] {
        [pattern, with, claim] if pattern.starts_with("links/") => {
            let (patterns, _) = links::choose(&[pattern.to_owned()])?;
            open_links(&patterns, Some(claim_named(claim)?), Some(with), to)
        }
        [check, mutant, claim, steps] if one_server::is_named(check) => {
            let mutation = if mutant == "-" { None } else { Some(mutation_named(mutant)?) };
            let claim = if claim == "-" { None } else { Some(claim_named(claim)?) };
            let steps: Vec<u64> = steps.split(',').map_while(|it| it.parse().ok()).collect();
            let question = OneServerQuestion { mutation, claim, time_limit: None };
            open_run(question, check, Some(&steps), to)
        }
        _ => open_text(shown, name, source, to),
    }
}

/// Opens the trace of a simulation.
fn open_trace(shown: &str, name: &str, text: &str, to: &Destination) -> Result<u8, Usage> {
    let refused = |error: &dyn std::error::Error| Usage(format!("{shown}: {error}"));
    let (release, walk) = to
        .replay(|release| TraceWalk::as_in(name, text, release).map_err(|error| refused(&error)))?;
    let (setup, trace) = SimulationTrace::parse(text).map_err(|error| refused(&error))?;
    if text.lines().map(str::trim).all(|line| line.is_empty() || line.starts_with('#')) {
        return Err(Usage(format!(
            "{shown} is empty: choose a trace file, such as one in tests/traces"
        )));
    }

    say!("trace {name}: {setup}, {}", counted(walk.last(), "step"));
    match run_as_in(&setup, &trace, release) {
        Ok(_) => say!("No claim is false in this trace.\n"),
        Err(failure) => say!("False at the end: {}\n", failure.found),
    }

    let actions: Vec<usize> = (1..=walk.last()).collect();
    finish(vec![walk], &actions, "The last step", to)
}

/// Prints a node's failed step, and exports everything that its file contains.
fn explain(story: &ViolationStory, export: Option<&Path>) -> Result<u8, Usage> {
    if export.is_some_and(is_scenario) {
        return Err(Usage(ONLY_COUNTEREXAMPLES.to_owned()));
    }
    if export.is_some_and(is_itf) {
        let why = "ITF needs a whole cluster, and this file has one node: export it as plain .json";
        return Err(Usage(why.to_owned()));
    }

    super::violation::print(story);
    export.map_or(Ok(AS_DECLARED), |file| write(file, &story.export()))
}
