//! Records what the page shows about a run. Times are in microseconds from the start of the scene.

use std::collections::BTreeMap;

use quorate_spec::property::ClaimSet;
use quorate_testbed::rules::spec_functions::SpecFunction;
use serde::{Serialize, Serializer};

use super::view::ServerView;

/// The record of a lane.
#[derive(Clone, Default, Serialize, Debug)]
pub struct LaneRecord {
    /// The lane's title.
    pub title: String,
    /// A sentence about the lane, if the scene has one.
    pub about: String,
    /// The lane's switches, as in a URL.
    pub switches: String,
    /// The lane's rules in words.
    pub rules: Vec<String>,
    /// The states of each server, in order.
    pub tracks: Vec<Vec<ServerView>>,
    /// All messages, in the order of sending.
    pub messages: Vec<MessageRecord>,
    /// The events in words.
    pub notes: Vec<Note>,
    /// The leaders, with the period of each.
    pub leaders: Vec<Reign>,
    /// The elections.
    pub elections: Vec<ServerEvent>,
    /// The commands that were acknowledged to clients as committed.
    pub commits: Vec<CommitRecord>,
    /// The commands that were committed although another one was committed at the same index.
    pub contradicted: Vec<ServerEvent>,
    /// The commands that were sent while no server led.
    pub refused: Vec<i64>,
    /// The requests for votes and pre-votes that failed because the sender's log was behind.
    pub behind: Vec<ServerEvent>,
    /// The reads.
    pub reads: Vec<ReadRecord>,
    /// The periods without a leader.
    pub leaderless: Vec<(i64, i64)>,
    /// The violated claims, each at the first violation.
    pub claims: Vec<BrokenClaim>,
    /// The totals at the end.
    pub counts: LaneTotals,
    /// Why events of the script had no effect here, by their numbers. The story tells it.
    #[serde(skip)]
    pub without_effect: BTreeMap<usize, String>,
}

/// A message.
#[derive(Clone, Serialize, Debug)]
pub struct MessageRecord {
    /// The sender.
    pub from: u64,
    /// The receiver.
    pub to: u64,
    /// When the message was sent.
    pub sent: i64,
    /// When the message arrives, unless it is lost.
    pub due: i64,
    /// When the message arrived, or was lost.
    pub until: i64,
    /// Whether the message was lost.
    pub lost: bool,
    /// The kind of message, in a word.
    pub kind: &'static str,
    /// The message's content.
    pub text: String,
}

/// An event in words.
#[derive(Clone, Serialize, PartialEq, Eq, Debug)]
pub struct Note {
    /// The time of the event.
    pub at: i64,
    /// The server, if the event concerns only one.
    pub server: Option<u64>,
    /// How the page presents the note.
    pub tone: Tone,
    /// The text, one or two sentences.
    pub text: String,
    /// The function of the specification that decided the event.
    #[serde(skip_serializing_if = "Option::is_none", serialize_with = "key")]
    pub why: Option<SpecFunction>,
}

/// The key by which the page finds the function's source text.
fn key<S: Serializer>(place: &Option<SpecFunction>, serializer: S) -> Result<S::Ok, S::Error> {
    place.map(|place| place.key()).serialize(serializer)
}

/// How the page presents a note.
#[derive(Clone, Copy, Serialize, PartialEq, Eq, PartialOrd, Ord, Debug)]
#[serde(rename_all = "lowercase")]
pub enum Tone {
    /// A detail.
    Quiet,
    /// An ordinary event.
    Event,
    /// A success.
    Good,
    /// A problem.
    Bad,
}

/// The period in which a server leads.
#[derive(Clone, Serialize, Debug)]
pub struct Reign {
    /// The server.
    pub server: u64,
    /// The leader's term.
    pub term: u64,
    /// The beginning of the period.
    pub from: i64,
    /// The end of the period.
    pub until: i64,
    /// The higher term that deposed the leader, if there was one.
    pub deposed_by: Option<u64>,
}

/// An event at a server.
#[derive(Clone, Serialize, Debug)]
pub struct ServerEvent {
    /// The time of the event.
    pub at: i64,
    /// The server.
    pub server: u64,
    /// The server's term.
    pub term: u64,
}

/// A write that was acknowledged to its client.
#[derive(Clone, Serialize, Debug)]
pub struct CommitRecord {
    /// When the client got the answer.
    pub at: i64,
    /// The server.
    pub server: u64,
    /// The server's term.
    pub term: u64,
    /// How long the client waited, in microseconds.
    pub took: u64,
}

/// A read and its result.
#[derive(Clone, Serialize, Debug)]
pub struct ReadRecord {
    /// When the client sent the read.
    pub at: i64,
    /// The server that received the read.
    pub server: u64,
    /// When the server answered, or the read failed.
    pub answered: Option<i64>,
    /// The value that the client received. `None` if it received none.
    pub value: Option<u64>,
    /// The last committed value when the client sent the read.
    pub newest: u64,
    /// Whether the value was older than that.
    pub stale: bool,
}

/// A violated claim.
#[derive(Clone, Serialize, Debug)]
pub struct BrokenClaim {
    /// When the claim became false.
    pub at: i64,
    /// The claim's name.
    pub claim: &'static str,
    /// The claim in a sentence.
    pub sentence: &'static str,
    /// The step that broke the claim, in a run with numbered steps. 0 is the start.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub step: Option<usize>,
}

/// The totals of a lane.
#[derive(Clone, Copy, Default, Serialize, PartialEq, Eq, Debug)]
pub struct LaneTotals {
    /// The number of new terms.
    pub terms: u64,
    /// The number of elections.
    pub elections: u64,
    /// How often another server became leader.
    pub changes: u64,
    /// The time without a leader, in microseconds.
    pub leaderless: u64,
    /// The longest time between two commits, in microseconds.
    pub longest_wait: u64,
    /// The number of acknowledged commands.
    pub commits: u64,
    /// How many of these commands contradict another committed command.
    pub contradicted: u64,
    /// The number of reads with a current answer.
    pub fresh: u64,
    /// The number of reads with a stale answer.
    pub stale: u64,
    /// The number of reads without an answer.
    pub unanswered: u64,
    /// The number of violated claims.
    pub broken: u64,
}

/// A note is left out if the same text was noted less than this many microseconds before.
const REPEAT_AFTER: i64 = 400_000;

/// Collects the record while a lane runs.
pub(crate) struct LaneRecorder {
    /// The true time at which the scene starts.
    pub(crate) start: u64,
    pub(crate) record: LaneRecord,
    seen: ClaimSet,
}

impl LaneRecorder {
    pub(crate) fn new(start: u64, servers: usize, title: String, about: String) -> LaneRecorder {
        let tracks = vec![Vec::new(); servers];
        let record = LaneRecord { title, about, tracks, ..LaneRecord::default() };
        LaneRecorder { start, record, seen: ClaimSet::NONE }
    }

    /// Converts a moment of true time into the page's time.
    pub(crate) fn time(&self, now: u64) -> i64 {
        now.cast_signed() - self.start.cast_signed()
    }

    /// Records a server's state if it has changed.
    pub(crate) fn record_state(&mut self, server: usize, view: ServerView) {
        let track = &mut self.record.tracks[server];
        match track.last_mut() {
            Some(last) if last.same(&view) => {}
            // Of the states up to the scene's start, the page shows only the last one.
            Some(last) if view.at <= 0 || last.at == view.at => *last = view,
            _ => track.push(view),
        }
    }

    pub(crate) fn note(&mut self, note: Note) {
        let newest_first = self.record.notes.iter().rev();
        let mut recent = newest_first.take_while(|other| note.at - other.at < REPEAT_AFTER);
        let is_repeat = recent.any(|other| other.text == note.text);
        if note.at >= 0 && !is_repeat {
            self.record.notes.push(note);
        }
    }

    /// Records violated claims. Each claim is reported once.
    pub(crate) fn record_broken(&mut self, now: u64, broken: ClaimSet) {
        let seen = self.seen;
        for claim in broken.iter().filter(|claim| !seen.contains(*claim)) {
            let at = self.time(now);
            let sentence = claim.entry().sentence;
            self.record.claims.push(BrokenClaim { at, claim: claim.name(), sentence, step: None });
        }
        self.seen = self.seen.union(broken);
    }

    pub(crate) fn elected(&mut self, now: u64, server: u64, term: u64) {
        let from = self.time(now);
        let reign = Reign { server, term, from, until: i64::MAX, deposed_by: None };
        self.record.leaders.push(reign);
    }

    /// Records that a server stopped leading, and the higher term that caused this, if there was
    /// one.
    pub(crate) fn stopped_leading(&mut self, now: u64, server: u64, deposed_by: Option<u64>) {
        let until = self.time(now);
        let open = |reign: &&mut Reign| reign.server == server && reign.until == i64::MAX;
        if let Some(reign) = self.record.leaders.iter_mut().rev().find(open) {
            reign.until = until;
            reign.deposed_by = deposed_by;
        }
    }

    /// Completes the record of a run that ends now.
    pub(crate) fn finish(mut self, now: u64) -> LaneRecord {
        let end = self.time(now);
        let record = &mut self.record;

        // The warm-up has negative times, and the page does not show it.
        for first in record.tracks.iter_mut().filter_map(|track| track.first_mut()) {
            first.at = 0;
        }
        record.messages.retain(|message| message.until > 0);
        record.leaders.retain(|reign| reign.until > 0);
        for reign in &mut record.leaders {
            reign.from = reign.from.max(0);
            reign.until = reign.until.min(end);
        }
        record.elections.retain(|election| election.at >= 0);

        // Of one moment, the page shows the last note of a server: the most important one.
        record.notes.sort_by_key(|note| (note.at, note.tone));

        record.leaderless = gaps(&record.leaders, end);
        record.counts = counts(record, end);
        self.record
    }
}

/// The periods without a leader.
fn gaps(leaders: &[Reign], end: i64) -> Vec<(i64, i64)> {
    let mut reigns: Vec<_> = leaders.iter().map(|reign| (reign.from, reign.until)).collect();
    reigns.sort_unstable();

    let mut gaps = Vec::new();
    let mut led_until = 0;
    for (from, until) in reigns.into_iter().chain([(end, end)]) {
        if from > led_until {
            gaps.push((led_until, from));
        }
        led_until = led_until.max(until);
    }
    gaps
}

fn counts(record: &LaneRecord, end: i64) -> LaneTotals {
    let first_states = record.tracks.iter().filter_map(|track| track.first());
    let first_term = first_states.map(|view| view.term).max().unwrap_or(0);
    let last_term = record.tracks.iter().flatten().map(|view| view.term).max().unwrap_or(0);
    let reads = &record.reads;

    LaneTotals {
        terms: last_term - first_term,
        elections: record.elections.len() as u64,
        changes: record.leaders.iter().filter(|reign| reign.from > 0).count() as u64,
        leaderless: record.leaderless.iter().map(|(from, to)| (to - from).unsigned_abs()).sum(),
        longest_wait: longest_wait(&record.commits, end),
        commits: record.commits.len() as u64,
        contradicted: record.contradicted.len() as u64,
        fresh: reads.iter().filter(|read| read.value.is_some() && !read.stale).count() as u64,
        stale: reads.iter().filter(|read| read.stale).count() as u64,
        unanswered: reads.iter().filter(|read| read.value.is_none()).count() as u64,
        broken: record.claims.len() as u64,
    }
}

/// The longest time without a commit, including the times before the first and after the last.
fn longest_wait(commits: &[CommitRecord], end: i64) -> u64 {
    let times = commits.iter().map(|commit| commit.at).chain([end]);
    let mut previous = 0;
    let waits = times.map(|at| at - std::mem::replace(&mut previous, at));
    waits.max().unwrap_or(0).unsigned_abs()
}
