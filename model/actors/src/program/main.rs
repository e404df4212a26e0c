//! The command line: checks the scenarios, or serves a run in Stateright's Explorer.

mod explorer;
mod report;
mod search;

use std::error::Error;
use std::io::{Write, stdout};
use std::process::ExitCode;

use quorate_actors::{BUGS, Bug, SCENARIOS, Scenario, model};

use search::search;

const USAGE: &str = "\
Usage: quorate-actors [SCENARIO]... [BUG] [PROPERTY] [--json]
       quorate-actors explore [SCENARIO]... [BUG] [PROPERTY] [--address HOST:PORT]

Checks every property in every scenario, and stops at the first counterexample.
With a PROPERTY, it stops only at that property's counterexample or example.
With a BUG, the default scenario is one that catches it.
`explore` serves the run in Stateright's Explorer, if the search finds one.
Exit codes: 0 passed, 1 a violation or a missing witness, 2 an error,
3 stopped at the example of a witness.";

struct Request {
    scenarios: Vec<Scenario>,
    bug: Bug,
    property: Option<&'static str>,
    explore: bool,
    address: String,
    json: bool,
}

fn main() -> ExitCode {
    let words = Vec::from_iter(std::env::args_os().skip(1).map(|it| it.display().to_string()));
    match run(&words) {
        Ok(code) => code,
        Err(error) => {
            eprintln!("{error}");
            ExitCode::from(2)
        }
    }
}

fn run(words: &[String]) -> Result<ExitCode, Box<dyn Error>> {
    if words.iter().any(|word| word == "--help" || word == "-h") {
        writeln!(stdout(), "{}", help())?;
        return Ok(ExitCode::SUCCESS);
    }
    let request = parse(words).map_err(|error| format!("{error}\n\n{}", help()))?;
    let listener = request.explore.then(|| explorer::reserve(&request.address)).transpose()?;
    let mut outcomes = Vec::new();
    for scenario in &request.scenarios {
        outcomes.push(search(*scenario, request.bug, request.property));
        if outcomes.iter().any(|outcome| outcome.run.is_some()) {
            break;
        }
    }
    let failures = report::failures(&outcomes, request.property);
    let found = outcomes.iter().find_map(|it| Some((it.scenario, it.run.as_ref()?)));
    if let Some((listener, (scenario, run))) = listener.zip(found) {
        explorer::serve(model(scenario, request.bug), run, listener)?;
    } else if request.json {
        writeln!(stdout(), "{:#}", report::json(&outcomes, &failures, request.bug))?;
    } else {
        report::print(&mut stdout(), &outcomes, &failures, request.bug)?;
    }
    if !failures.is_empty() {
        return Ok(ExitCode::FAILURE);
    }
    Ok(if found.is_none() { ExitCode::SUCCESS } else { ExitCode::from(3) })
}

fn parse(words: &[String]) -> Result<Request, String> {
    let (mut scenarios, mut bugs, mut properties) = (Vec::new(), Vec::new(), Vec::new());
    let (mut explore, mut json, mut address) = (false, false, None);
    let mut words = words.iter();
    while let Some(word) = words.next() {
        if word == "explore" {
            explore = true;
        } else if word == "--json" {
            json = true;
        } else if word == "--address" {
            address = Some(words.next().ok_or("--address needs HOST:PORT.")?.clone());
        } else if let Some(value) = word.strip_prefix("--address=") {
            address = Some(value.to_owned());
        } else if let Some(scenario) = Scenario::named(word) {
            scenarios.push(scenario);
        } else if let Some(row) = BUGS.iter().find(|(bug, ..)| format!("{bug:?}") == *word) {
            bugs.push(row);
        } else if let Some(name) = property_names().find(|name| name == word) {
            properties.push(name);
        } else {
            return Err(format!("{word:?} is not a scenario, a bug, a property or an option."));
        }
    }
    if bugs.len() > 1 || properties.len() > 1 {
        return Err("Name at most one bug and one property.".into());
    }
    if (explore && json) || (!explore && address.is_some()) {
        return Err("--address needs `explore`, and --json works only without it.".into());
    }
    if explore && bugs.is_empty() && properties.is_empty() {
        return Err("`explore` needs a bug or a property, as in `explore NoPreVote`.".into());
    }
    if scenarios.is_empty() {
        let shows_bug = bugs.first().and_then(|(_, name, _)| Scenario::named(name));
        scenarios = shows_bug.map_or(SCENARIOS.to_vec(), |scenario| vec![scenario]);
    }
    let bug = bugs.first().map_or(Bug::None, |(bug, ..)| *bug);
    let address = address.unwrap_or_else(|| "127.0.0.1:3000".into());
    Ok(Request { scenarios, bug, property: properties.pop(), explore, address, json })
}

fn help() -> String {
    let lines = |names: Vec<String>| Vec::from_iter(names.chunks(4).map(|it| it.join(" ")));
    let [scenarios, bugs, properties] = [
        SCENARIOS.iter().map(|scenario| scenario.name.to_owned()).collect(),
        BUGS.iter().map(|(bug, ..)| format!("{bug:?}")).collect(),
        property_names().map(str::to_owned).collect(),
    ]
    .map(|names| lines(names).join("\n  "));
    format!("{USAGE}\n\nScenarios:\n  {scenarios}\nBugs:\n  {bugs}\nProperties:\n  {properties}")
}

fn property_names() -> impl Iterator<Item = &'static str> {
    model(SCENARIOS[0], Bug::None).properties.into_iter().map(|property| property.name)
}
