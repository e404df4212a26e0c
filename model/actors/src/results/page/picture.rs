//! What the page says above a state: the step's outcome, the bug, the verdict, the diagram and the bounds.

use stateright::Expectation;

use super::trail::Trail;
use super::{Page, Position};
use crate::results::commands::command_for_harm;
use crate::results::diagram::diagram_of_steps;
use crate::results::labels::{background, in_flight};
use crate::results::rejections::broken_rules;
use crate::results::story::words;
use crate::results::{DEFAULT_SEED, Steps, line, news};
use crate::{Bug, servers_of};

const INVITATION: &str = "Click one of the next actions to take a step. The page checks only the \
    states that you visit. To check more, run the command without <code>explore</code>.";

/// What the trail's last step has done, as lines of plain text.
pub(super) fn outcome(page: &Page, trail: &Trail) -> Vec<String> {
    let [.., before, after] = &trail.places[..] else { return Vec::new() };
    let (before, after) = (before.position.cluster(), after.position.cluster());

    let mut lines = Vec::new();
    for (old, new) in servers_of(&before).zip(servers_of(&after)) {
        if old.now != new.now {
            lines.push(format!("{:?}'s clock shows {}", new.node.id(), new.now));
        }
    }
    if let [first, rest @ ..] = &news(&page.scenario, &before, &after)[..] {
        lines.extend(line(first, rest).lines().map(str::to_owned));
    }

    let earlier = in_flight(&before);
    lines.extend(in_flight(&after).into_iter().filter(|it| !earlier.contains(it)));
    lines
}

/// `width` is the room for the diagram, in pixels.
pub(super) fn picture(page: &Page, trail: &Trail, width: usize) -> String {
    let Trail { goal, places, steps, .. } = trail;
    let goal = *goal;
    let last = &*trail.last().position;
    let actions = steps.iter().map(|step| step.action()).chain([None]);
    let run = Vec::from_iter(places.iter().map(|it| it.position.cluster()).zip(actions));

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

    let bug = format!("<b>{}</b> {}", planted(page.bug), page.bug.about());
    let diagram = diagram_of_steps(&page.scenario, &run, steps, broken, width);
    format!(
        "<div id='story'>{bug}<br>{verdict}</div>{diagram}<div id='bounds'>{}</div>",
        limits(page)
    )
}

/// Each state shows the bounds, because they decide which actions it offers.
fn limits(page: &Page) -> String {
    let bounds = escaped(&page.scenario.to_string());
    format!("The page offers only the actions within the bounds of the scenario {bounds}")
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
