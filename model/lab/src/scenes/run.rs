//! Runs all lanes of a setup, and returns everything that the page shows.

use quorate_testbed::rules::released::first_replay;
use serde::Serialize;

use super::address::QueryError;
use super::cluster::LaneCluster;
use super::conclusion::{Conclusion, verdict};
use super::network::links;
use super::record::{LaneRecord, Tone};
use super::scene::{QuizTemplate, QuizTime, Texts};
use super::setup::SceneSetup;
use super::story::{StoryLine, story};

/// A completed run, as the page receives it.
#[derive(Serialize, Debug)]
pub struct SceneRun {
    /// The texts of the scene.
    pub scene: Texts,
    /// The query that reproduces this run, without the fingerprint.
    pub address: String,
    /// The settings that a person can change.
    pub settings: SceneSetup,
    /// The script's events, in order of time.
    pub script: Vec<ScriptLine>,
    /// What the script's events did. It follows from the rest, so the fingerprint leaves it out, and
    /// its words can change without outdating a link.
    #[serde(skip)]
    pub story: Vec<StoryLine>,
    /// The cut links, with the period of each cut.
    pub cuts: Vec<Cut>,
    /// The lanes.
    pub lanes: Vec<LaneRecord>,
    /// When the lanes begin to differ, if they do.
    pub apart: Option<i64>,
    /// The question that stops the scene.
    pub ask: Option<Quiz>,
    /// The result of the scene.
    pub verdict: Conclusion,
}

/// An event of the script.
#[derive(Serialize, Debug)]
pub struct ScriptLine {
    /// The time of the event, in milliseconds.
    pub at: u64,
    /// The event as in a URL.
    pub word: String,
    /// The event in words.
    pub text: String,
}

/// A link that is cut in one direction. Times are in microseconds. A cut that is never healed lasts
/// `until` the end of the run, and includes that moment.
#[derive(Serialize, Debug)]
#[allow(missing_docs, reason = "plain")]
pub struct Cut {
    pub from: usize,
    pub to: usize,
    pub at: i64,
    pub until: i64,
}

/// A question that stops the scene just before its climax.
#[derive(Clone, Serialize, PartialEq, Eq, Debug)]
pub struct Quiz {
    /// When the scene stops, in microseconds.
    pub at: i64,
    /// The server that the question is about.
    pub server: u64,
    /// The question.
    pub text: String,
    /// The possible answers.
    pub answers: Vec<String>,
    /// The position of the right answer.
    pub right: usize,
}

/// The JSON of the run that a link describes. If the link has the fingerprint of an earlier release's run,
/// that run is replayed, and the JSON has a `note`.
///
/// # Errors
/// What is wrong with the query.
pub fn answer(query: &str) -> Result<String, QueryError> {
    let (saved, settings): (Vec<_>, Vec<_>) =
        query.split('&').partition(|it| it.starts_with("run="));
    let setup = SceneSetup::parse(&settings.join("&"))?;
    let Some(wanted) = saved.last().and_then(|part| part.strip_prefix("run=")) else {
        return Ok(run(&setup).json());
    };

    let found = first_replay(|release| {
        let replayed = run(&SceneSetup { release, ..setup.clone() });
        let is_wanted = fingerprint(replayed.text().as_bytes()) == wanted;
        if is_wanted { Some(replayed.json()) } else { None }
    });
    Ok(match found {
        Some((Some(release), json)) => {
            format!("{{\"note\":{},{}", serde_json::Value::from(release.note()), &json[1..])
        }
        Some((None, json)) => json,
        None => run(&setup).json(),
    })
}

/// Runs all lanes.
#[must_use]
pub fn run(setup: &SceneSetup) -> SceneRun {
    let lanes: Vec<LaneRecord> =
        (0..setup.lanes.len()).map(|position| LaneCluster::run(setup, position)).collect();
    let script = setup.script.iter().map(|event| ScriptLine {
        at: event.at,
        word: event.to_string(),
        text: event.intervention.words(),
    });
    let verdict = verdict(setup, &lanes);
    let ask = match &setup.scene.ask {
        Some(template) if verdict.reached && is_original(setup) => question(template, &lanes[0]),
        _ => None,
    };

    SceneRun {
        scene: setup.scene.texts(),
        address: setup.address(),
        settings: setup.clone(),
        script: script.collect(),
        story: story(setup, &lanes),
        cuts: cuts(setup),
        apart: apart(&lanes),
        ask,
        verdict,
        lanes,
    }
}

/// Whether the settings are the scene's own, apart from the seed and the release.
fn is_original(setup: &SceneSetup) -> bool {
    *setup == SceneSetup { seed: setup.seed, release: setup.release, ..SceneSetup::of(setup.scene) }
}

/// When something happens for the first time that does not happen in every lane.
#[must_use]
pub fn apart(lanes: &[LaneRecord]) -> Option<i64> {
    let (first, others) = lanes.split_first()?;
    others.iter().filter_map(|other| first_difference(first, other)).min()
}

/// The time of the first note in which two lanes differ.
fn first_difference(one: &LaneRecord, other: &LaneRecord) -> Option<i64> {
    let same = shown_notes(one).zip(shown_notes(other)).take_while(|(a, b)| a == b).count();
    let differing = [one, other].into_iter().filter_map(|lane| shown_notes(lane).nth(same));
    differing.map(|(at, _)| at).min()
}

/// The times and texts of the notes that the page shows.
fn shown_notes(lane: &LaneRecord) -> impl Iterator<Item = (i64, &str)> {
    let shown = lane.notes.iter().filter(|note| note.tone != Tone::Quiet);
    shown.map(|note| (note.at, note.text.as_str()))
}

fn question(ask: &QuizTemplate, lane: &LaneRecord) -> Option<Quiz> {
    let at = match ask.when {
        QuizTime::At(at) => at.cast_signed() * 1_000,
        QuizTime::NewLeader => lane.leaders.iter().find(|reign| reign.from > 0)?.from,
    };
    let track = &lane.tracks[ask.server as usize];
    let term = track.iter().take_while(|view| view.at <= at).last()?.term;
    Some(Quiz {
        at,
        server: ask.server,
        text: ask.text.replace("{term}", &term.to_string()),
        answers: ask.answers.iter().map(|answer| (*answer).to_owned()).collect(),
        right: ask.right,
    })
}

impl SceneRun {
    /// The JSON for the page, with a fingerprint that depends on every byte of the run. A link with
    /// a fingerprint can therefore tell whether it still shows the same run.
    #[must_use]
    pub fn json(&self) -> String {
        let text = self.text();
        let fingerprint = fingerprint(text.as_bytes());
        let story = serde_json::to_string(&self.story).expect("the keys of a story are strings");
        format!("{{\"fingerprint\":\"{fingerprint}\",\"story\":{story},{}", &text[1..])
    }

    fn text(&self) -> String {
        serde_json::to_string(self).expect("the keys of a run are strings")
    }
}

/// A hash that is the same on every machine (FNV-1a).
#[must_use]
pub fn fingerprint(bytes: &[u8]) -> String {
    const OFFSET_BASIS: u64 = 0xCBF2_9CE4_8422_2325;
    const PRIME: u64 = 0x0100_0000_01B3;

    let mut hash = OFFSET_BASIS;
    for byte in bytes {
        hash = (hash ^ u64::from(*byte)).wrapping_mul(PRIME);
    }
    format!("{hash:016x}")
}

/// The periods in which each link is cut. They depend only on the script.
fn cuts(setup: &SceneSetup) -> Vec<Cut> {
    let mut cuts: Vec<Cut> = Vec::new();
    let servers = setup.servers as usize;
    let end = setup.end.cast_signed() * 1_000;
    for event in setup.script.iter().filter(|event| event.at <= setup.end) {
        let at = event.at.cast_signed() * 1_000;
        for (from, to) in links(servers) {
            // A cut that is not healed yet lasts until the end.
            let same = |cut: &Cut| (cut.from, cut.to, cut.until) == (from, to, end);
            let open = cuts.iter().position(same);
            match (event.intervention.cuts(from, to), open) {
                (Some(true), None) => cuts.push(Cut { from, to, at, until: end }),
                (Some(false), Some(open)) => cuts[open].until = at.min(end - 1),
                _ => {}
            }
        }
    }
    cuts
}
