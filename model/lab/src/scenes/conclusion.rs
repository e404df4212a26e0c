//! Summarizes the result of a scene in a few sentences, if the run really shows it.

use quorate_testbed::server::narrate::{counted, joined};
use serde::Serialize;

use super::cluster::MS;
use super::record::{LaneRecord, LaneTotals, Reign};
use super::script::{Intervention, ScriptEvent};
use super::setup::SceneSetup;

/// The result of a run.
#[derive(Serialize, PartialEq, Eq, Debug)]
pub struct Conclusion {
    /// Whether the run shows what its scene is about.
    pub reached: bool,
    /// The result in sentences.
    pub sentence: String,
}

/// The result of a run with these lanes.
pub(crate) fn verdict(setup: &SceneSetup, lanes: &[LaneRecord]) -> Conclusion {
    let counts: Vec<LaneTotals> = lanes.iter().map(|lane| lane.counts).collect();
    let sentence = match (setup.scene.id, &counts[..]) {
        _ if !setup.keeps_the_scene() => None,
        ("prologue", [_]) => prologue(&lanes[0]),
        ("pre-vote", [_, _]) => pre_vote(setup, lanes),
        ("jitter", [narrow, wide]) => jitter(narrow, wide),
        ("latency", [_]) => latency(setup, &lanes[0]),
        ("snapshot", [blocking, background]) => snapshot(blocking, background),
        ("one-way", [off, on]) => one_way(off, on),
        ("phantom", [naive, bounded, index]) => phantom(naive, bounded, index),
        ("storm", [one_step, joint]) => storm(one_step, joint, stopped(&lanes[0])),
        _ => None,
    };
    match sentence {
        Some(sentence) => Conclusion { reached: true, sentence },
        None => Conclusion { reached: false, sentence: joined(lanes.iter().map(totals), " ") },
    }
}

/// A leader is elected, and a write is stored on a majority.
fn prologue(lane: &LaneRecord) -> Option<String> {
    let leader = lane.leaders.first()?;
    let commit = lane.commits.first()?;
    Some(format!(
        "Vote: a majority elected n{}. Replicate: the leader sent the write to the others. Commit: a \
         majority had stored it after {}, so it survives the loss of any one server.",
        leader.server,
        milliseconds(commit.took)
    ))
}

/// Votes split while all timers run out together.
fn jitter(narrow: &LaneTotals, wide: &LaneTotals) -> Option<String> {
    let shown = narrow.leaderless > wide.leaderless && narrow.elections > 2 * wide.elections;
    if !shown {
        return None;
    }

    let won = match wide.elections {
        1 => "the first candidate won".to_owned(),
        several => format!("the servers needed only {}", counted(several, "election")),
    };
    Some(format!(
        "In the narrow window, the servers called {} and kept splitting the votes: no leader for \
         {}. In the wide window, {won}: no leader for {}.",
        counted(narrow.elections, "election"),
        seconds(narrow.leaderless),
        seconds(wide.leaderless)
    ))
}

/// A write takes as long as the median server. Each server also writes to its disk.
fn latency(setup: &SceneSetup, lane: &LaneRecord) -> Option<String> {
    /// How far a write may differ from the median round trip.
    const TOLERANCE: u64 = 5 * MS;

    let [only] = &lane.leaders[..] else { return None };
    let leader = only.server as usize;
    let mut trips = Vec::new();
    for (id, trip) in setup.trips.iter().enumerate() {
        trips.push(if id == leader { 0 } else { trip + setup.trips[leader] });
    }
    trips.sort_unstable();
    let median = *trips.get(trips.len() / 2)?;

    let last = lane.commits.last()?.took;
    if lane.commits.iter().any(|commit| commit.took.abs_diff(median * MS) > TOLERANCE) {
        return None;
    }

    let slower = match trips.iter().filter(|trip| **trip > median).count() {
        0 => String::new(),
        1 => " The slower server gets the write later, and nobody waits for it.".to_owned(),
        many => {
            format!(" The {many} slower servers get the write later, and nobody waits for them.")
        }
    };
    Some(format!(
        "Each write took {}: the round trip to the third fastest server is {median} ms, and the \
         disks take 2 ms.{slower}",
        milliseconds(last)
    ))
}

/// A leader writes a snapshot: does it stay leader?
fn snapshot(blocking: &LaneTotals, background: &LaneTotals) -> Option<String> {
    let shown = blocking.changes > 0 && background.changes == 0 && background.leaderless == 0;
    if !shown {
        return None;
    }

    Some(format!(
        "The blocked leader sent no heartbeats, so the others replaced it. Clients waited {} for a \
         write. In the background, the snapshot took as long, and the longest wait was {}.",
        seconds(blocking.longest_wait),
        seconds(background.longest_wait)
    ))
}

fn milliseconds(micros: u64) -> String {
    format!("{} ms", (micros + MS / 2) / MS)
}

/// A separated server returns: does its higher term depose a working leader?
fn pre_vote(setup: &SceneSetup, lanes: &[LaneRecord]) -> Option<String> {
    let (id, left, back) = isolation(setup)?;
    let [naive, guarded] = lanes else { return None };
    let term = term_at(naive, id, back);
    let kept = term_at(guarded, id, back);

    // In both lanes, another server must lead throughout the isolation.
    let leads_meanwhile =
        |reign: &&Reign| reign.server != id && reign.from < left && reign.until > back;
    let deposed =
        naive.leaders.iter().filter(leads_meanwhile).find(|it| it.deposed_by.is_some())?;
    let leads = guarded.leaders.iter().filter(leads_meanwhile).find(|it| it.until >= end(setup))?;

    // If no other server called an election before the leader fell, this server's term deposed it.
    let is_cause = naive.elections.iter().all(|it| it.server == id || it.at > deposed.until);
    let noticed = guarded.counts.terms + guarded.counts.changes + guarded.counts.leaderless;
    if term == kept || !is_cause || noticed > 0 {
        return None;
    }

    let leader = deposed.server;
    let heard = deposed.deposed_by.unwrap_or(term);
    let went_on = if heard > term { format!(", went on to term {heard}") } else { String::new() };
    let lost = match guarded.counts.commits.saturating_sub(naive.counts.commits) {
        0 => String::new(),
        1 => ", and 1 fewer write was committed".to_owned(),
        lost => format!(", and {lost} fewer writes were committed"),
    };

    let won = naive.leaders.iter().any(|reign| reign.server == id);
    let behind = naive.behind.iter().any(|it| it.server == id && it.at > back);
    let vain = if behind && !won {
        let vain = format!(" n{id} itself could not win, because its log was behind.");
        let why = " With Pre-Vote, the others refused it for the same reason.";
        let also_behind = guarded.behind.iter().any(|it| it.server == id && it.at > back);
        if also_behind { vain + why } else { vain }
    } else {
        String::new()
    };

    let waited = if setup.writes > 0 && guarded.refused.is_empty() {
        ", so no write had to wait for a leader"
    } else {
        ""
    };
    Some(format!(
        "n{id} was alone for {}. Without Pre-Vote, n{id} came back with term {term}{went_on}. That \
         made n{leader} step down, although it was a healthy leader. No server led for \
         {}{lost}.{vain} With Pre-Vote, the term of n{id} stayed {kept}, and n{} kept leading{waited}.",
        span(back - left),
        seconds(naive.counts.leaderless),
        leads.server,
    ))
}

/// The server that was isolated first, when that happened, and when all links were healed.
fn isolation(setup: &SceneSetup) -> Option<(u64, i64, i64)> {
    let (left, id) = setup.script.iter().find_map(|event| match event.intervention {
        Intervention::Isolate(id) => Some((event.at, id as u64)),
        _ => None,
    })?;
    let healed =
        |event: &&ScriptEvent| event.intervention == Intervention::HealAll && event.at > left;
    let back = setup.script.iter().find(healed)?.at;
    let micros = |at: u64| at.cast_signed() * 1_000;
    Some((id, micros(left), micros(back)))
}

/// The term of a server at this time.
fn term_at(lane: &LaneRecord, server: u64, at: i64) -> u64 {
    let track = &lane.tracks[server as usize];
    track.iter().take_while(|view| view.at <= at).last().map_or(0, |view| view.term)
}

fn end(setup: &SceneSetup) -> i64 {
    setup.end.cast_signed() * 1_000
}

fn one_way(off: &LaneTotals, on: &LaneTotals) -> Option<String> {
    let shown = off.changes == 0 && on.changes > 0 && on.longest_wait < off.longest_wait;
    if !shown {
        return None;
    }

    Some(format!(
        "A leader that receives no replies blocks the cluster as long as it leads: no commit \
         for {}, and no end in sight. With check-quorum, the leader steps down and another \
         server takes over. The longest wait is then {}.",
        seconds(off.longest_wait),
        seconds(on.longest_wait)
    ))
}

fn phantom(naive: &LaneTotals, bounded: &LaneTotals, index: &LaneTotals) -> Option<String> {
    let shown = naive.stale > 0 && bounded.stale == 0 && index.stale == 0 && bounded.fresh > 0;
    if !shown {
        return None;
    }

    Some(format!(
        "With the naive lease, n0 answered {} after it had been replaced. The bounded lease \
         expired in time, and Read-Index asks a majority for every read. There n0 gave no \
         answer instead of an old one.",
        counted(naive.stale, "stale read")
    ))
}

/// How many servers have stopped because their leader contradicts a committed entry.
fn stopped(lane: &LaneRecord) -> usize {
    let last = lane.tracks.iter().filter_map(|track| track.last());
    last.filter(|view| view.stopped.is_some()).count()
}

fn storm(one_step: &LaneTotals, joint: &LaneTotals, stopped: usize) -> Option<String> {
    let shown = one_step.contradicted > 0 && joint.contradicted == 0 && joint.broken == 0;
    if !shown {
        return None;
    }

    Some(format!(
        "n1 and n2 never heard of the change. They still counted three members, so two were a \
         majority. In one step, the other side counted only the five, and had a majority too. The \
         two leaders acknowledged {} at an index where another write was already committed. {} \
         noticed that, and stopped for good, because nobody can tell which of the writes is right. \
         With joint consensus, the old leader also needed two of the three old members, so it \
         committed nothing more.",
        counted(one_step.contradicted, "write"),
        counted(stopped, "server")
    ))
}

/// The totals of a lane, for a run to which the scene's own conclusion does not apply.
fn totals(lane: &LaneRecord) -> String {
    let LaneTotals { terms, changes, leaderless, commits, stale, broken, .. } = lane.counts;
    let mut text = format!(
        "{}: {}, {}, {} without a leader, {}",
        lane.title,
        counted(terms, "new term"),
        counted(changes, "new leader"),
        seconds(leaderless),
        counted(commits, "write") + " committed",
    );

    if stale > 0 {
        text.push_str(&format!(", {}", counted(stale, "stale read")));
    }
    if broken > 0 {
        text.push_str(&format!(", {}", counted(broken, "broken safety claim")));
    }
    text + "."
}

/// Seconds, rounded as on the page.
fn seconds(micros: u64) -> String {
    let hundredths = (micros + 5_000) / 10_000;
    format!("{}.{:02} s", hundredths / 100, hundredths % 100)
}

/// A period in words if it is a round number.
fn span(micros: i64) -> String {
    match micros {
        1_000_000 => "one second".to_owned(),
        2_000_000 => "two seconds".to_owned(),
        micros => seconds(micros.unsigned_abs()),
    }
}
