//! Makes the lines of a run: its opening, and for each step the deeds and a broken rule.

use quorate_spec::Index;

use super::bounds::start_of;
use super::change::{changes_between, changes_of};
use super::deeds::deeds;
use super::facts::facts;
use super::labels::message;
use super::rejections::rule;
use crate::journal::Change;
use crate::{Group, Scenario, Server, State, servers_of};

/// Marks a step that the monitor has rejected.
pub const BREACH: &str = "BREAKS THIS RULE";

/// A step's own sentence, continued by its news. The facts of a rejected step begin a new line.
pub fn line(sentence: &str, news: &[String]) -> String {
    let mut line = sentence.to_owned();
    for item in news {
        line += if line.ends_with('.') { "\n" } else { ", and " };
        line += item;
    }
    line
}

/// What a step has changed at its server, in the order in which it happened. The first item names
/// the server.
///
/// It says nothing, unless the states come from a model [`with_monitor`](crate::with_monitor). The path
/// of a [`Run`](crate::search::Run) comes from such a model.
pub fn news(scenario: &Scenario, before: &State, after: &State) -> Vec<String> {
    let mut news: Vec<String> = Vec::new();
    let mut is_marked = false;

    let changes = changes_between(before, after);
    for (position, change) in changes.iter().enumerate() {
        let mut items = deeds(scenario, change);

        // A wrong state fails each later check of its step too.
        if !is_marked && let Some(breach) = breach(scenario, &changes, position) {
            items.extend(breach);
            is_marked = true;
        }

        if let Some(first) = items.first_mut() {
            match news.last() {
                None => *first = format!("{:?} {first}", change.id()),
                Some(last) if last.ends_with('.') => {
                    *first = format!("Then {:?} {first}", change.id())
                }
                Some(_) => {}
            }
        }
        news.extend(items);
    }
    news
}

/// The paragraphs on the first state of a run, and on a rule that was broken on the way there.
pub fn opening(scenario: &Scenario, first: &State) -> Vec<String> {
    let mut paragraphs = vec![format!("At first, {}.", start(scenario, first))];
    if scenario.duplicates {
        paragraphs.push("A received message stays in flight, and can arrive again.".to_owned());
    }
    if scenario.ticks > 0 && scenario.tick.0 > 1 {
        paragraphs.push(format!("A clock advances by {} at a time.", scenario.tick));
    }

    let rejected = servers_of(first).flat_map(changes_of).next();
    if let Some(change) = rejected
        && let Some(breach) = breach(scenario, &[change], 0)
    {
        let deed = match change.received() {
            Some(it) => format!("receives from {:?}: {}", it.from, message(&it.message)),
            None => "takes a step".into(),
        };
        let mut news = deeds(scenario, change);
        news.extend(breach);

        paragraphs.push(line(&format!("On the way there, {:?} {deed}", change.id()), &news));
    }
    paragraphs
}

/// A bug can spoil the election with which the scenario begins.
fn start(scenario: &Scenario, first: &State) -> String {
    let group_of = |holds: fn(&Server) -> bool| {
        Group::of(servers_of(first).filter(|it| holds(it)).map(|it| it.node.id()))
    };
    let leaders = group_of(|it| it.node.is_leader() && it.node.current_term().0 == 1);
    let committers = group_of(|it| it.node.commit_index() == Index(1));

    let members = Group::of(scenario.voters.ids().chain(scenario.learners.ids()));
    if !scenario.led || (leaders == Group::first(1) && committers == members) {
        return start_of(scenario);
    }
    format!("the leaders of t1 are {leaders:?}, and the servers with commit 1 are {committers:?}")
}

/// The rule that the change at this position of a step breaks, and its facts.
fn breach(scenario: &Scenario, step: &[&Change], position: usize) -> Option<[String; 2]> {
    let rule = rule(step[position].rejection()?);
    Some([format!("{BREACH}: {rule}"), facts(scenario, step, position)])
}
