//! The HTML above a state: the planted bug, the verdict on this state, the diagram and the bounds.

use stateright::Expectation;

use super::browsing::{Choice, Place};
use super::{Page, Position};
use crate::Bug;
use crate::results::commands::command_for_harm;
use crate::results::diagram::diagram_of_steps;
use crate::results::labels::background;
use crate::results::rejections::broken_rules;
use crate::results::story::words;
use crate::results::{DEFAULT_SEED, Steps};

/// Hides the parts of Stateright's page that would mislead. Its two lists of properties by state say
/// "Safety holds" in every state off its own counterexample, broken or not. Its search replays the
/// path to each state, and so takes many times as long as the terminal's.
const HIDDEN: &str = "nav button, nav .heading-with-controls label, nav h3, \
    nav h3 + ul + h3 + ul, label:has([data-bind*=isCompleteState])";

/// Without a run, Stateright's counts and its list of properties describe no search.
const HIDDEN_WITHOUT_RUN: &str =
    "nav .heading-with-controls, nav .heading-with-controls + ul, nav h3 + ul";

const INVITATION: &str = "Click an action on the left to take a step. The page checks only the \
    states that you visit. To check more, run the command without <code>explore</code>.";

type Choices = [(Place, Option<Choice>)];

pub(super) fn picture(page: &Page, path: &Choices) -> String {
    let last = &*path[path.len() - 1].0.position;
    let mut run = Vec::new();
    let mut steps = Vec::new();
    for (place, choice) in path {
        if let Some(Choice::Take(step)) = choice {
            run.push((place.position.cluster(), step.action()));
            steps.push(step.clone());
        }
    }
    run.push((last.cluster(), None));

    let broken = broken_property(page, last);
    let mut verdict = match broken {
        Some(name) => {
            let story = escaped(&(page.story)(name, &run));
            format!("<b style='color: #ff8787'>{} is broken.</b> {story}", escaped(name))
        }
        None if page.run.is_none() && steps.is_empty() => INVITATION.to_owned(),
        None => unharmed(page, &run),
    };

    if let Some(text) = background(&page.scenario, page.bug, &last.cluster()) {
        verdict += &format!("<br>{text}");
    }
    if broken.is_some_and(|name| words(name, &run).may_be_harmless) {
        let command = command_for_harm(&page.scenario, page.bug, DEFAULT_SEED, false);
        verdict += &format!("<br>To look for harm, run <code>{command}</code>");
    }

    let mut html = style(page, path);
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
        text += "Stateright's counts and its property on the left cover only the run that the link \
                 opens.<br>";
    }

    let bounds = escaped(&page.scenario.to_string());
    text + &format!("The page offers only the actions within the bounds of the scenario {bounds}")
}

/// A property that this state breaks, if possible the one of the served run.
fn broken_property(page: &Page, position: &dyn Position) -> Option<&'static str> {
    let mut broken = Vec::new();
    for (expectation, name) in position.properties() {
        if expectation == Expectation::Always && !position.satisfies(name) {
            broken.push(name);
        }
    }

    match page.run {
        Some((served, _)) if broken.contains(&served) => Some(served),
        _ => broken.first().copied(),
    }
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

fn style(page: &Page, path: &Choices) -> String {
    let mut hidden = HIDDEN.to_owned();
    if page.run.is_none() {
        hidden += &format!(", {HIDDEN_WITHOUT_RUN}");
    }

    // The list of actions gets the numbers of the story. Its first two rows are no steps.
    let mut unnumbered = ".path-list li:nth-child(-n+2)".to_owned();
    if let Some(index) = path.iter().position(|(_, choice)| *choice == Some(Choice::Unfold)) {
        unnumbered += &format!(", .path-list li:nth-child({})", index + 3);
    }

    format!(
        "<style>{hidden} {{ display: none }} \
         .path-list {{ counter-reset: step }} \
         .path-list li {{ counter-increment: step }} \
         .path-list li::marker {{ content: counter(step) '. ' }} \
         :is({unnumbered}) {{ counter-increment: none }} \
         :is({unnumbered})::marker {{ content: '' }}</style>"
    )
}
