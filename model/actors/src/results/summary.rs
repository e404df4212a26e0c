//! The answer of a check without a counterexample: where each property holds, and within which bounds.

use std::cmp::Reverse;

use super::bounds::{crashes_of, limits_of_behaviour};
use super::text::{count, grouped, wrapped};
use super::{Outcome, Verdict};
use crate::{STAKES, Scenario};

const WIDTH: usize = 80;

/// One paragraph on the properties, one on the searches and one on the walks. Only scenarios that came
/// to their end count.
pub(super) fn summary(outcomes: &[Outcome]) -> Vec<String> {
    let complete = outcomes.iter().filter(|it| it.is_complete());
    let (walks, searches): (Vec<&Outcome>, Vec<&Outcome>) =
        complete.partition(|it| it.scenario.is_sampled());

    let lines = STAKES.map(|(property, _)| answer(property, outcomes, &searches, &walks));
    let mut paragraphs = vec![lines.join("\n")];

    if !searches.is_empty() {
        paragraphs.push(bounds_of_searches(&searches));
    }
    if !walks.is_empty() {
        paragraphs.push(bounds_of_walks(&walks));
    }
    paragraphs
}

/// The line of one property.
fn answer(property: &str, all: &[Outcome], searches: &[&Outcome], walks: &[&Outcome]) -> String {
    let all = Vec::from_iter(all);
    let violated = with(&all, property, Verdict::Violated);
    let holding = with(searches, property, Verdict::Holds);
    let sampled = with(walks, property, Verdict::Sampled);

    let name = format!("{property:<19}");
    let line = if !violated.is_empty() {
        format!("{name}is VIOLATED in {}", names(&violated))
    } else if !holding.is_empty() {
        let start = format!("{name}holds in {} states: ", total(&holding));
        let room = WIDTH.saturating_sub(start.len());
        start + &places(&holding, searches, room)
    } else if !sampled.is_empty() {
        format!("{name}is only sampled, in {} steps: {}", total(&sampled), names(&sampled))
    } else if all.iter().all(|it| it.is_complete()) {
        format!("{name}was never at stake")
    } else {
        format!("{name}is unknown")
    };
    wrapped(&line, &" ".repeat(name.len()))
}

/// Names these searches. If that needs too much room, it names the other ones.
fn places(chosen: &[&Outcome], all: &[&Outcome], room: usize) -> String {
    let is_chosen = |it: &&Outcome| chosen.iter().any(|chosen| std::ptr::eq(*chosen, *it));
    let others = Vec::from_iter(all.iter().copied().filter(|it| !is_chosen(it)));

    if names(chosen).len() <= room || others.len() >= chosen.len() {
        names(chosen)
    } else if others.is_empty() {
        "all searches".to_owned()
    } else {
        format!("all but {}", names(&others))
    }
}

fn bounds_of_searches(searches: &[&Outcome]) -> String {
    let rows = [
        row("servers", searches, |it| it.servers.ids().count().to_string()),
        row("terms", searches, |it| it.max_term.0.to_string()),
        row("messages in flight", searches, |it| it.in_flight.to_string()),
        row("crashes", searches, crashes_of),
    ];
    let head = format!("The searches visit every state of {}, with at most:", names(searches));

    let is_limited = |it: &&Outcome| !limits_of_behaviour(&it.scenario).is_empty();
    let limited = Vec::from_iter(searches.iter().copied().filter(is_limited));
    let clocked = Vec::from_iter(searches.iter().copied().filter(|it| it.scenario.ticks > 0));

    let mut rest = "They have no snapshots or slow disks. ".to_owned();
    if !clocked.is_empty() {
        rest +=
            &format!("The clocks of {} stop early, which can limit the terms. ", names(&clocked));
    }
    if !limited.is_empty() {
        rest += &format!("Not every step may happen in {}. ", names(&limited));
    }
    rest += "-v prints all bounds.";

    format!("{}\n{}\n{}", wrapped(&head, ""), rows.join("\n"), wrapped(&rest, ""))
}

/// One bound: its usual value, and then each other value with its scenarios.
fn row(bound: &str, searches: &[&Outcome], value_of: fn(&Scenario) -> String) -> String {
    let mut groups: Vec<(String, Vec<&Outcome>)> = Vec::new();
    for search in searches {
        let value = value_of(&search.scenario);
        match groups.iter_mut().find(|(known, _)| *known == value) {
            Some((_, group)) => group.push(search),
            None => groups.push((value, vec![search])),
        }
    }
    groups.sort_by_key(|(_, group)| Reverse(group.len()));

    let mut values = vec![groups[0].0.clone()];
    for (value, group) in &groups[1..] {
        values.push(format!("{value} in {}", names(group)));
    }

    let name = format!("  {bound:<20}");
    wrapped(&format!("{name}{}", values.join("; ")), &" ".repeat(name.len()))
}

fn bounds_of_walks(walks: &[&Outcome]) -> String {
    let most =
        |value_of: fn(&Outcome) -> u64| walks.iter().map(|it| value_of(it)).fold(0, u64::max);
    let servers = count(most(|it| it.scenario.servers.ids().count() as u64), "server");
    let messages = count(most(|it| it.scenario.in_flight as u64), "message");
    let term = most(|it| it.highest_term.0);

    let text = format!(
        "Random walks sample {} steps, with up to {servers}, {messages} in flight, snapshots and \
         slow disks. They reach term {term}.",
        total(walks)
    );
    wrapped(&text, "")
}

fn with<'a>(outcomes: &[&'a Outcome], property: &str, verdict: Verdict) -> Vec<&'a Outcome> {
    outcomes.iter().copied().filter(|it| it.says(property, verdict)).collect()
}

fn names(outcomes: &[&Outcome]) -> String {
    Vec::from_iter(outcomes.iter().map(|it| it.scenario.name)).join(", ")
}

fn total(outcomes: &[&Outcome]) -> String {
    grouped(outcomes.iter().map(|it| it.states).sum())
}
