//! Finds the run that an address names, or says why this program cannot show it.

use super::address::{Address, Subject, encoded};
use super::browsing::RaftActors;
use super::trail::Trail;
use super::{Finding, Step};
use crate::{Bug, SCENARIOS, model};

const DAMAGED: &str = "This address is incomplete or damaged. Copy the whole address again.";
const OUTDATED: &str = "This address is outdated or damaged: the model does not have its steps. Open it \
    with the code that wrote it.";
const UNNAMED: &str = "This address has the form of release 17, so it may be cut, or belong to another \
    scenario. You see its steps in this program's model.";

/// What an address shows.
pub(super) struct Opened {
    pub(super) trail: Trail,
    /// How many steps of the trail lead to the shown state.
    pub(super) selected: usize,
    pub(super) warning: Option<&'static str>,
}

/// Why an address shows nothing.
pub(super) struct Refusal {
    pub(super) text: String,
    /// The command that the text announces.
    pub(super) command: Option<String>,
}

impl<T: Into<String>> From<T> for Refusal {
    fn from(text: T) -> Refusal {
        Refusal { text: text.into(), command: None }
    }
}

impl Opened {
    fn at_end(trail: Trail) -> Opened {
        Opened { selected: trail.steps.len(), trail, warning: None }
    }
}

/// `text` is the address after its `#`.
pub(super) fn open(model: &RaftActors, text: &str) -> Result<Opened, Refusal> {
    if text.is_empty() {
        return Ok(Opened::at_end(Trail::own(model)));
    }
    if let Some(name) = text.strip_prefix("/run/") {
        return search(model, goal_named(model, name)?);
    }
    if let Some(path) = text.strip_prefix("/steps/") {
        return open_unnamed(model, path).ok_or_else(|| {
            "This address is damaged, or belongs to another scenario, which it does not name."
                .into()
        });
    }

    let address = Address::parse(text).ok_or(DAMAGED)?;
    if address.subject != model.subject {
        return Err(foreign(&address, &model.subject));
    }

    let goal = address.goal.map(|name| goal_named(model, name)).transpose()?;
    let Some((numbers, selected)) = address.path else {
        return search(model, goal.ok_or(DAMAGED)?);
    };

    let mut trail = Trail::new(model, goal);
    for number in numbers {
        trail.take_number(model, number).ok_or(OUTDATED)?;
    }
    if trail.check() != address.check {
        return Err(OUTDATED.into());
    }
    Ok(Opened { trail, selected, warning: None })
}

fn goal_named(model: &RaftActors, name: &str) -> Result<usize, Refusal> {
    let number = model.page.goals.iter().position(|goal| encoded(goal.name) == name);
    number.ok_or_else(|| format!("This model has no property or witness {name:?}.").into())
}

fn search(model: &RaftActors, goal: usize) -> Result<Opened, Refusal> {
    let name = model.page.goals[goal].name;
    match model.finding(goal) {
        Finding::Run(steps) => {
            Ok(Opened::at_end(Trail::new(model, Some(goal)).along(model, steps)))
        }
        Finding::NoRun if model.page.scenario.is_sampled() => {
            Err(format!("The random walks have found no run to {name}. There may be one.").into())
        }
        Finding::NoRun => {
            Err(format!("There is no run to {name} within this scenario's bounds.").into())
        }
        Finding::GaveUp => Err(Refusal {
            text: format!(
                "The page's search gave up before it found a run to {name}. To search further, stop the \
                 program and run:"
            ),
            command: model.subject.command(Some(name)),
        }),
    }
}

fn foreign(address: &Address, served: &Subject) -> Refusal {
    let Some(theirs) = address.subject.arguments() else {
        return "This address belongs to a scenario that this program lacks. Use the program that wrote it."
            .into();
    };
    let ours = served.arguments().map_or("another scenario".into(), |it| format!("\"{it}\""));

    let names = model(SCENARIOS[0], Bug::None).properties.into_iter().map(|it| it.name);
    let mut goals = names.filter(|name| Some(&*encoded(name)) == address.goal);
    let goal = goals.next().filter(|_| address.subject.opens_by_its_goal());
    Refusal {
        text: format!(
            "This address belongs to \"{theirs}\", but the program serves {ours}. To open the address, \
             stop the program and run:"
        ),
        command: address.subject.command(goal),
    }
}

/// Opens an address of release 17, such as `0/3/2?offset=1`. Its first number is 0 for the page's own
/// run, and counts the goals from 1. The others count the actions in the model's own order.
fn open_unnamed(model: &RaftActors, text: &str) -> Option<Opened> {
    let (path, offset) = text.split_once("?offset=").unwrap_or((text, "0"));
    let numbers: Vec<usize> = path.split('/').map(|it| it.parse().ok()).collect::<Option<_>>()?;
    let goal = match numbers[0].checked_sub(1) {
        Some(goal) if goal >= model.page.goals.len() => return None,
        Some(goal) => Some(goal),
        None => model.own_goal(),
    };

    // Along a walk, 0 took the walk's next step, and 1 left the walk without a step.
    let mut walk: &[Step] = &[];
    if let Some(goal) = goal.filter(|_| model.page.scenario.is_sampled())
        && let Finding::Run(steps) = model.finding(goal)
    {
        walk = steps;
    }

    let mut trail = Trail::new(model, goal);
    for number in &numbers[1..] {
        match (walk.split_off_first(), number) {
            (Some(step), 0) => trail.take(model, step)?,
            (Some(_), 1) => walk = &[],
            (Some(_), _) => return None,
            (None, _) => {
                let step = trail.last().possible_steps().nth(*number)?;
                trail.take(model, &step)?;
            }
        }
    }

    let selected = trail.steps.len().saturating_sub(offset.parse().ok()?);
    Some(Opened { trail, selected, warning: Some(UNNAMED) })
}
