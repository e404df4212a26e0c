//! The HTML above a state: the planted bug, the verdict on this state, the diagram and the bounds.

use stateright::Expectation;

use super::browsing::{Choice, Place, RaftActors};
use super::{MOST_STATES, Page, Position};
use crate::Bug;
use crate::results::commands::command_for_harm;
use crate::results::diagram::diagram_of_steps;
use crate::results::labels::background;
use crate::results::rejections::broken_rules;
use crate::results::story::words;
use crate::results::{DEFAULT_SEED, Steps, grouped};

const INVITATION: &str = "Click an action on the left to take a step. The page checks only the \
    states that you visit. To check more, run the command without <code>explore</code>.";

type Choices = [(Place, Option<Choice>)];

pub(super) fn picture(model: &RaftActors, path: &Choices) -> String {
    let page = &*model.page;
    let Place { position: last, start, .. } = &path[path.len() - 1].0;
    let last = &**last;
    let mut run = Vec::new();
    let mut steps = Vec::new();
    for (place, choice) in path {
        if let Some(Choice::Take(step)) = choice {
            run.push((place.position.cluster(), step.action()));
            steps.push(step.clone());
        }
    }
    run.push((last.cluster(), None));

    // The Explorer draws all first states at once, and that must not start their searches.
    let goal = match start.checked_sub(1) {
        Some(number) => Some(page.goals[number].name),
        None => model.run_from(0).map(|(name, _)| name),
    };
    let broken = broken_property(goal, last);
    let mut verdict = match broken {
        Some(name) => {
            let story = escaped(&(page.story)(name, &run));
            format!("<b style='color: #ff8787'>{} is broken.</b> {story}", escaped(name))
        }
        None if goal.is_none() && steps.is_empty() => INVITATION.to_owned(),
        None => unharmed(page, &run),
    };

    if let Some(witness) = goal.filter(|name| shows_witness(last, name)) {
        let story = escaped(&(page.story)(witness, &run));
        let title = format!("<b style='color: #8ce99a'>This state shows {}.</b>", escaped(witness));
        verdict = match broken {
            Some(_) => format!("{title} {story}<br>{verdict}"),
            None => format!("{title} {story}"),
        };
    }

    if let Some(text) = background(&page.scenario, page.bug, &last.cluster()) {
        verdict += &format!("<br>{text}");
    }
    if broken.is_some_and(|name| words(name, &run).may_be_harmless) {
        let command = command_for_harm(&page.scenario, page.bug, DEFAULT_SEED, false);
        verdict += &format!("<br>To look for harm, run <code>{command}</code>");
    }

    let mut html = style(path);
    html += &format!(
        "<div id='story' style='font: 14px/1.35 sans-serif; margin: 4px 8px'><b>{}</b> {}<br>\
         {verdict}</div>",
        planted(page.bug),
        page.bug.about()
    );
    html += &diagram_of_steps(&page.scenario, &run, &steps, broken);
    html += &format!("<div style='font: 12px sans-serif; margin: 4px 8px'>{}</div>", limits(page));
    html
}

/// Each state shows the bounds, because they decide which actions it offers.
fn limits(page: &Page) -> String {
    let mut text = String::new();
    if page.run.is_some() {
        text += "Stateright's counts and its property on the left cover only the run that the \
                 program's link opens.<br>";
    }

    let most = grouped(MOST_STATES);
    text += &format!("The page's search for another run gives up after {most} states.<br>");

    let bounds = escaped(&page.scenario.to_string());
    text + &format!("The page offers only the actions within the bounds of the scenario {bounds}")
}

fn shows_witness(position: &dyn Position, name: &'static str) -> bool {
    position.properties().contains(&(Expectation::Sometimes, name)) && position.satisfies(name)
}

/// A property that this state breaks, if possible the goal of its run.
fn broken_property(goal: Option<&'static str>, position: &dyn Position) -> Option<&'static str> {
    let mut broken = Vec::new();
    for (expectation, name) in position.properties() {
        if expectation == Expectation::Always && !position.satisfies(name) {
            broken.push(name);
        }
    }

    goal.filter(|name| broken.contains(name)).or(broken.first().copied())
}

/// A user's property may have a name such as "commit<last".
fn escaped(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;")
}

fn planted(bug: Bug) -> String {
    match bug {
        Bug::None => "No bug is planted on the command line.".into(),
        bug => format!("Planted bug: {bug:?}."),
    }
}

/// The page may list only some properties, while the monitor marks the steps of every run.
fn unharmed(page: &Page, run: &Steps) -> String {
    let mut text = "This state keeps the properties that are listed below the diagram.".to_owned();
    if let Some(rules) = broken_rules(run) {
        text += &format!(" But {rules}");
    }
    if page.run.is_none() {
        text += " The page checks only the states that you visit.";
    }
    text
}

/// "Show all possible actions" is no step, so it gets no number in the list of actions.
fn style(path: &Choices) -> String {
    let unfolded = path.iter().position(|(_, choice)| *choice == Some(Choice::Unfold));
    let Some(index) = unfolded else { return String::new() };

    // Two rows stand before the first step.
    let row = format!(".path-list li:nth-child({})", index + 3);
    format!("<style>{row} {{ counter-increment: none }} {row}::marker {{ content: '' }}</style>")
}
