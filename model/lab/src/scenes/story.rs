//! Tells what the events of a script did in the lanes.

use quorate_testbed::server::narrate::joined;
use serde::Serialize;

use super::lane::{DRIFT_PPM, ReadMode};
use super::record::LaneRecord;
use super::script::{Intervention, ScriptEvent};
use super::setup::SceneSetup;

/// One action of a person. That is an event of the script, or two for both directions of a link.
#[derive(Serialize, Debug)]
pub struct StoryLine {
    /// The time, in milliseconds.
    pub at: u64,
    /// The events as in a URL.
    pub words: Vec<String>,
    /// What happened, in sentences.
    pub text: String,
}

/// The story of a run with these lanes.
pub(crate) fn story(setup: &SceneSetup, lanes: &[LaneRecord]) -> Vec<StoryLine> {
    let mut lines = Vec::new();
    let mut number = 0;

    while let Some(event) = setup.script.get(number) {
        let both = setup.script.get(number + 1).and_then(|next| both_directions(event, next));
        let numbers = number..number + if both.is_some() { 2 } else { 1 };
        number = numbers.end;

        let obstacle = |lane: &LaneRecord| {
            let obstacles = numbers.clone().map(|number| lane.without_effect.get(&number).cloned());
            obstacles.collect::<Option<Vec<_>>>()?.pop()
        };
        let text = both.unwrap_or_else(|| event.intervention.words());
        let text = with_obstacles(text, lanes, obstacle) + &drift_warning(setup, event);

        let words = setup.script[numbers].iter().map(ScriptEvent::to_string).collect();
        lines.push(StoryLine { at: event.at, words, text });
    }
    lines
}

/// One sentence for two events that cut or heal both directions of a link at once.
fn both_directions(first: &ScriptEvent, second: &ScriptEvent) -> Option<String> {
    use Intervention::{Cut, Heal};

    let (one, other, verb) = match (&first.intervention, &second.intervention) {
        (Cut(from, to), Cut(back, forth)) => ((from, to), (forth, back), "breaks"),
        (Heal(from, to), Heal(back, forth)) => ((from, to), (forth, back), "works again"),
        _ => return None,
    };
    let (from, to) = one;
    (first.at == second.at && one == other)
        .then(|| format!("The link between n{from} and n{to} {verb}, in both directions."))
}

/// The text of an action, and why the action has no effect in some or all lanes.
fn with_obstacles(
    text: String,
    lanes: &[LaneRecord],
    obstacle: impl Fn(&LaneRecord) -> Option<String>,
) -> String {
    let obstacles: Vec<_> = lanes.iter().map(obstacle).collect();
    if let Some(Some(why)) = obstacles.first()
        && obstacles.iter().all(Option::is_some)
    {
        return format!("Nothing happens: {why}.");
    }

    let exceptions = lanes.iter().zip(obstacles).filter_map(|(lane, why)| {
        Some(format!(" In “{}”, nothing happens: {}.", lane.title, why?))
    });
    text + &joined(exceptions, "")
}

/// A sentence if the event lets a clock drift further than a lane's bounded lease assumes.
fn drift_warning(setup: &SceneSetup, event: &ScriptEvent) -> String {
    let percent = u64::from(DRIFT_PPM / 10_000);
    let has_lease = setup.lanes.iter().any(|lane| lane.reads == ReadMode::BoundedLease);
    match event.intervention {
        Intervention::Rate(_, rate) if has_lease && rate.abs_diff(100) > percent => {
            format!(" A bounded lease is only safe from {} to {} %.", 100 - percent, 100 + percent)
        }
        _ => String::new(),
    }
}
