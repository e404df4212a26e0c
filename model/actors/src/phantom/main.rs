//! The phantom leader: a deposed leader answers a read under its lease, and a client gets a stale value.
//!
//! This second model adds Stateright's own client to the actors. Stateright's `LinearizabilityTester`
//! judges what the client sees.

mod view;

use std::error::Error;
use std::io::{self, Write, stderr, stdout};
use std::process::ExitCode;
use std::sync::Arc;

use quorate_actors::results::page::{
    DEFAULT_ADDRESS, Finding, Goal, MOST_STATES, Page, Position, Reserved, Step, reserve,
};
use quorate_actors::results::{Program, Steps, grouped, line, news, opening, wrapped};
use quorate_actors::{BUGS, Bug, model, with_monitor};
use stateright::{Expectation, Model, Path};

use quorate_actors_core::register::{
    self, FIRST_VALUE, LINEARIZABLE, READ_ANSWERED, RegisterAction, RegisterModel, register,
    scenario,
};
use view::{Register, cluster, step, story};

const USAGE: &str = "\
Usage: phantom-leader [BUG]
       phantom-leader explore [BUG] [--address HOST:PORT] [--allow-remote]

A client writes through one server. Once that has succeeded, it reads from
another, which answers under its lease. Try the bug LongLease.
`explore` serves the run in Stateright's Explorer, or else lets you choose each step.
Without a BUG, it searches nothing.
--allow-remote lets other machines use that page, without a password.
Exit codes: 0 every history is linearizable, 1 one is not, 2 an error.";

/// The command line.
struct Request {
    bug: Bug,
    /// Where to serve the Explorer, if at all.
    address: Option<String>,
    allows_remote: bool,
}

/// A run whose history is not linearizable.
struct Violation {
    reads_from_n0: bool,
    run: Box<Steps>,
    steps: Vec<Step>,
}

fn main() -> ExitCode {
    let words = Vec::from_iter(std::env::args_os().skip(1).map(|it| it.display().to_string()));
    run(&words).unwrap_or_else(|error| {
        // `eprintln!` would panic if stderr is closed.
        let _ = writeln!(stderr(), "{error}");
        ExitCode::from(2)
    })
}

fn run(words: &[String]) -> Result<ExitCode, Box<dyn Error>> {
    if words.iter().any(|word| word == "--help" || word == "-h") {
        writeln!(stdout(), "{USAGE}")?;
        return Ok(ExitCode::SUCCESS);
    }

    let Request { bug, address, allows_remote } =
        parse(words).map_err(|error| format!("{error}\n\n{USAGE}"))?;
    let listener = address.map(|it| reserve(&it, allows_remote)).transpose()?;
    let only_opens = listener.is_some() && bug == Bug::None;

    let violation = if only_opens { None } else { search_both(bug)? };
    match (&violation, listener) {
        (Some(violation), Some(listener)) => serve_run(bug, violation, listener)?,
        (Some(violation), None) => print_run(bug, violation)?,
        (None, Some(listener)) => {
            page(bug, true).serve("Choose each step of the servers and the client:", listener)?;
        }
        (None, None) => {}
    }
    Ok(if violation.is_some() { ExitCode::FAILURE } else { ExitCode::SUCCESS })
}

fn parse(words: &[String]) -> Result<Request, String> {
    let mut bug = None;
    let mut explores = false;
    let mut address = None;
    let mut allows_remote = false;

    let mut words = words.iter().map(String::as_str);
    while let Some(word) = words.next() {
        if word == "explore" {
            explores = true;
        } else if word == "--allow-remote" {
            allows_remote = true;
        } else if word == "--address" {
            address = Some(words.next().ok_or("--address needs HOST:PORT.")?);
        } else if let Some(value) = word.strip_prefix("--address=") {
            address = Some(value);
        } else if bug.replace(bug_named(word)?).is_some() {
            return Err("Name at most one bug.".into());
        }
    }

    if explores {
        address = address.or(Some(DEFAULT_ADDRESS));
    } else if address.is_some() {
        return Err("--address needs `explore`.".into());
    } else if allows_remote {
        return Err("--allow-remote needs `explore`.".into());
    }
    Ok(Request {
        bug: bug.unwrap_or(Bug::None),
        address: address.map(str::to_owned),
        allows_remote,
    })
}

fn bug_named(name: &str) -> Result<Bug, String> {
    let mut bugs = BUGS.iter().map(|(bug, ..)| *bug);
    bugs.find(|bug| format!("{bug:?}") == name)
        .ok_or_else(|| format!("{name:?} is not a bug. `quorate-actors --help` lists them."))
}

/// Lets the client read from the old leader, and then from the new one.
fn search_both(bug: Bug) -> io::Result<Option<Violation>> {
    match search(bug, true)? {
        Some(violation) => Ok(Some(violation)),
        None => search(bug, false),
    }
}

/// Prints what it searches, and the result if every history is linearizable.
fn search(bug: Bug, reads_from_n0: bool) -> io::Result<Option<Violation>> {
    let writer = if reads_from_n0 { "n1" } else { "n0" };
    let reader = if reads_from_n0 { "n0" } else { "n1" };
    writeln!(
        stdout(),
        "The value is {FIRST_VALUE:?}. A client writes through {writer}, and then reads from {reader}."
    )?;
    let _ = writeln!(stderr(), "Searching. Without a bug, this takes up to a minute.");

    let found = register::search(register(model(scenario(), bug), reads_from_n0), usize::MAX);
    let Some(actions) = found.runs.get(LINEARIZABLE) else {
        let states = grouped(found.states);
        let answers = if found.runs.contains_key(READ_ANSWERED) { "can" } else { "cannot" };
        writeln!(
            stdout(),
            "  Linearizable in all {states} states. {reader} {answers} answer the read."
        )?;
        return Ok(None);
    };

    let (run, steps) = shown_run(bug, reads_from_n0, actions);
    Ok(Some(Violation { reads_from_n0, run, steps }))
}

/// The states and the steps of these actions, as they are printed and drawn.
fn shown_run(bug: Bug, reads_from_n0: bool, actions: &[RegisterAction]) -> (Box<Steps>, Vec<Step>) {
    let replay = replay(bug, reads_from_n0);
    let path = Path::from_actions(&replay, replay.init_states().remove(0), actions);
    let path = path.expect("the model has taken these steps");

    let mut run = Vec::new();
    let mut steps = Vec::new();
    for (state, action) in path.into_vec() {
        let step = action.and_then(|action| step(&state, action));
        run.push((cluster(&state), step.as_ref().and_then(Step::action)));
        steps.extend(step);
    }
    (run.into(), steps)
}

/// The model in which runs are shown.
fn replay(bug: Bug, reads_from_n0: bool) -> RegisterModel {
    register(with_monitor(&model(scenario(), bug)), reads_from_n0)
}

fn print_run(bug: Bug, violation: &Violation) -> io::Result<()> {
    let Violation { run, steps, .. } = violation;
    let mut out = stdout();

    for paragraph in opening(&scenario(), &run[0].0) {
        writeln!(out, "{}", wrapped(&format!("     {paragraph}"), "     "))?;
    }
    for (index, step) in steps.iter().enumerate() {
        let news = news(&scenario(), &run[index].0, &run[index + 1].0);
        let line = format!("{:>3}. {}", index + 1, line(&step.sentence(), &news));
        writeln!(out, "{}", wrapped(&line, "     "))?;
    }

    if bug != Bug::None {
        let planted = format!("The servers have the planted bug {bug:?}. {}", bug.about());
        writeln!(out, "\n{}", wrapped(&planted, ""))?;
    }
    writeln!(out, "\n{}", wrapped(&story(LINEARIZABLE, run), ""))?;
    if bug != Bug::None {
        let program = Program::Phantom;
        writeln!(out, "\nTo see it in a browser:\n{program} explore {bug:?}")?;
    }
    writeln!(out, "\nFailed: Stateright's LinearizabilityTester rejects this history.")
}

fn serve_run(bug: Bug, violation: &Violation, listener: Reserved) -> io::Result<()> {
    let run = Some((LINEARIZABLE, violation.steps.clone()));
    let page = Page { run, ..page(bug, violation.reads_from_n0) };

    let story = wrapped(&story(LINEARIZABLE, &violation.run), "");
    page.serve(&format!("{story}\nThis run violates {LINEARIZABLE}:"), listener)
}

fn page(bug: Bug, reads_from_n0: bool) -> Page {
    let start = Arc::new(Register::start(replay(bug, reads_from_n0)));
    let goal = |(expectation, name)| Goal {
        name,
        is_witness: expectation == Expectation::Sometimes,
        is_listed: expectation == Expectation::Sometimes || bug != Bug::None,
        start: start.clone(),
        search: Box::new(move || find(bug, reads_from_n0, name)),
    };
    let goals = start.properties().into_iter().map(goal).collect();
    Page { scenario: scenario(), bug, start, run: None, story, goals }
}

/// A shortest run that decides this property or witness.
fn find(bug: Bug, reads_from_n0: bool, name: &'static str) -> Finding {
    let mut searched = register(model(scenario(), bug), reads_from_n0);
    searched.properties.retain(|it| it.name == name);

    let found = register::search(searched, MOST_STATES);
    match found.runs.get(name) {
        Some(actions) => Finding::Run(shown_run(bug, reads_from_n0, actions).1),
        None if found.visits < MOST_STATES => Finding::NoRun,
        None => Finding::GaveUp,
    }
}
