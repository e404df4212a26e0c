//! Replays recorded counterexamples on the lab's stage: in one lane with the broken rule, and in the
//! other lane with the same actions under the correct rules.

use std::sync::LazyLock;

use quorate_checker::server::intern::Interned;
use quorate_checker::slices;
use quorate_checker::state_space::action::Action;
use quorate_checker::state_space::model::SliceModel;
use quorate_checker::state_space::state::State;
use quorate_lab::scenes::{
    BrokenClaim, CommitRecord, Conclusion, Cut, LaneRecord, MessageRecord, Note, Reign, SCENES,
    SceneRun, SceneSetup, ServerEvent, ServerView, Texts, Tone, apart, fingerprint, message,
};
use quorate_spec::small::Set;
use quorate_spec::{Envelope, NodeId, RoleName};
use quorate_testbed::rules::guards::Guards;
use quorate_testbed::rules::mutants::Mutation;
use quorate_testbed::rules::spec_functions::{SpecFunction, StateChange};
use quorate_testbed::server::narrate::{changes, sending};
use serde::Serialize;

use crate::explorer::{
    Decisions, Explanation, GUARDS_CHECKED, MutantView, Regression, SliceWalk, StepEvent,
    StepStory, Walk, capital, explain, instead,
};

/// The shortest counterexample of every mutant. `quorate-model mutants --record FILE` writes them.
const RECORDED: &str = include_str!("../../counterexamples.txt");

/// How long a step takes on the stage, and how long a message takes in it, in microseconds.
const STEP: i64 = 240_000;
const LATENCY: i64 = 90_000;

/// A mutant's shortest counterexample, as the page receives it.
#[derive(Serialize)]
pub struct Break {
    /// The run on the stage.
    #[serde(flatten)]
    pub run: SceneRun,
    /// The broken rule.
    pub broken: Rule,
    /// A hash of the recorded steps. A link can tell by it whether it still shows the same run.
    pub fingerprint: String,
}

/// A broken rule.
#[derive(Serialize)]
pub struct Rule {
    /// The mutant, with the claim that fails.
    #[serde(flatten)]
    pub mutant: MutantView,
    /// The correct rule, by its key in the sources.
    pub rule: String,
    /// What the mutant does instead.
    pub instead: String,
    /// The slice that shows it, and its bounds.
    pub slice: &'static str,
    /// The bounds of the slice.
    pub bounds: String,
}

static SCENARIOS: LazyLock<Vec<Regression>> = LazyLock::new(|| {
    let texts = RECORDED.split("\n\n").filter(|text| !text.trim().is_empty());
    texts.map(|text| Regression::parse(text).expect("a test reads every scenario")).collect()
});

/// The recorded counterexamples.
#[must_use]
pub fn recorded() -> &'static [Regression] {
    &SCENARIOS
}

/// The mutants that have a counterexample on the stage.
pub fn breaks() -> impl Iterator<Item = Mutation> {
    recorded().iter().filter_map(|scenario| scenario.mutation)
}

impl Break {
    /// Replays the counterexample of this mutant. `None` if it has none.
    #[must_use]
    pub fn of(mutation: Mutation) -> Option<Break> {
        let scenario = recorded().iter().find(|it| it.mutation == Some(mutation))?;
        let slice = slices::named(&scenario.slice)?;
        let model = SliceModel::new(slice, Guards::broken(mutation));
        let trace = scenario.violation(&model).ok()?;
        let actions = trace.actions();

        let walk = |mutation| SliceWalk::of(slice, mutation).starting_at(trace.initial.clone());
        let explained = explain(walk(Some(mutation)), &actions)?;
        let explained = explained.into_iter().find(|it| it.claim == scenario.claim.name())?;

        let taken = trace.steps.into_iter().map(Some).collect();
        let sound = walk(None);
        let followed = scenario.follow(sound.model(), &trace.initial);
        let lanes = vec![
            StageLane::record(
                &walk(Some(mutation)),
                "Rule broken",
                taken,
                Some((scenario, &explained)),
            ),
            StageLane::record(&sound, "Rule kept", followed, None),
        ];
        let ends = actions.len().max(1) as i64 * STEP + STEP;

        let broken = Rule {
            mutant: MutantView::of(mutation, mutation.killer()),
            rule: SpecFunction::of_guard(mutation.guard()).key(),
            instead: instead(mutation),
            slice: slice.name,
            bounds: slice.bounds_in_words(),
        };
        let mut run = staged(&broken, &explained, lanes, &trace.initial, ends);
        run.verdict.sentence.insert_str(0, &format!("{} ", culprit(scenario)));
        Some(Break { run, broken, fingerprint: fingerprint(scenario.to_string().as_bytes()) })
    }

    /// The JSON for the page.
    #[must_use]
    pub fn json(&self) -> String {
        serde_json::to_string(self).expect("the keys of a run are strings")
    }
}

/// Names the step that breaks the claim. A recorded counterexample ends with that step.
fn culprit(Regression { claim, steps, .. }: &Regression) -> String {
    match steps.len() {
        0 => format!("{claim} is false from the start."),
        last => format!("Step {last} breaks {claim}."),
    }
}

/// The lanes as a run that the page can play.
fn staged(
    rule: &Rule,
    explained: &Explanation,
    lanes: Vec<LaneRecord>,
    start: &State,
    ends: i64,
) -> SceneRun {
    let servers = start.servers.len() as u64;
    let own = SCENES.last().expect("there are scenes");
    let settings = SceneSetup { servers, end: (ends / 1_000) as u64, ..SceneSetup::of(own) };

    let ids =
        || (0..servers as usize).flat_map(|from| (0..servers as usize).map(move |to| (from, to)));
    let cut = |(from, to): &(usize, usize)| {
        !start.budget.is_open(NodeId(*from as u64), NodeId(*to as u64))
    };

    // The page shows the broken guard itself, so it needs no list of guards.
    let said =
        explained.sentences.iter().map(String::as_str).filter(|it| !it.starts_with(GUARDS_CHECKED));
    let said: Vec<&str> = said.collect();

    SceneRun {
        scene: Texts {
            id: "break".to_owned(),
            title: explained.title.clone(),
            question: rule.mutant.about.to_owned(),
            lead: format!(
                "The checker found these steps, the shortest that break this claim: {}",
                rule.mutant.says
            ),
            moral: format!("{}.", explained.title),
        },
        address: format!("break={}", rule.mutant.name),
        settings,
        script: Vec::new(),
        story: Vec::new(),
        cuts: ids().filter(cut).map(|(from, to)| Cut { from, to, at: 0, until: ends }).collect(),
        apart: apart(&lanes),
        lanes,
        ask: None,
        verdict: Conclusion { reached: true, sentence: said.join(" ") },
    }
}

/// A lane while it is recorded.
struct StageLane {
    record: LaneRecord,
    /// The messages that may still arrive, with their positions in the record.
    under_way: Vec<(Interned<Envelope>, usize)>,
    /// The servers that elected each server most recently.
    support: Vec<Set<NodeId>>,
}

impl StageLane {
    /// Records these steps. A step that is not possible becomes a note.
    fn record(
        walk: &SliceWalk,
        title: &str,
        steps: Vec<Option<(Action, State)>>,
        broken: Option<(&Regression, &Explanation)>,
    ) -> LaneRecord {
        let initial = walk.initial();
        let voters = |id: usize| initial.servers[id].node.log().configuration().voters.clone();
        let servers = initial.servers.len();
        let record = LaneRecord {
            title: title.to_owned(),
            tracks: vec![Vec::new(); servers],
            ..LaneRecord::default()
        };
        let support = (0..servers).map(voters).collect();
        let mut lane = StageLane { record, under_way: Vec::new(), support };

        for id in 0..servers {
            lane.show(walk, &initial, id, 0);
        }

        let ends = steps.len() as i64 * STEP + STEP;
        let mut before = initial;
        for (number, step) in steps.into_iter().enumerate() {
            let at = number as i64 * STEP;
            match step {
                Some((action, after)) => {
                    let (action, after) = walk.model().whole_step(&before, action, &after);
                    lane.step(walk, at, &before, action, &after);
                    before = after;
                }
                None => lane.note(at + LATENCY, Tone::Quiet, "This does not happen here."),
            }
        }

        if let Some((scenario, explained)) = broken {
            let at = ends - STEP + 2 * LATENCY;
            let claim = scenario.claim.name();
            let sentence = scenario.claim.entry().sentence;
            let step = Some(scenario.steps.len());
            lane.record.claims.push(BrokenClaim { at, claim, sentence, step });
            lane.note(at, Tone::Bad, &format!("{}. {}", explained.title, culprit(scenario)));
        }

        for (_, position) in &lane.under_way {
            let message = &mut lane.record.messages[*position];
            message.due = message.sent + 4 * ends;
            message.until = ends;
        }
        lane.finish(ends)
    }

    fn step(&mut self, walk: &SliceWalk, at: i64, before: &State, action: Action, after: &State) {
        let story = walk.tell(before, &action, after);
        let actor = story.events.first().and_then(StepEvent::actor);

        // The acting server changes first. The others change when its messages reach them.
        let first = at + LATENCY;
        let then = at + 2 * LATENCY;
        for (position, event) in story.events.iter().enumerate() {
            match event {
                StepEvent::Arrives(envelope) => self.arrives(*envelope, first),
                StepEvent::Passes(envelope) if position == 0 => {
                    self.send(*envelope, at, first, false)
                }
                StepEvent::Passes(envelope) => self.send(*envelope, first, then, false),
                StepEvent::IsLost(envelope) => {
                    self.send(*envelope, first, first + LATENCY / 2, true)
                }
                StepEvent::Leaves(envelope) => {
                    self.under_way.push((*envelope, self.record.messages.len()));
                    self.send(*envelope, first, first, false);
                }
                StepEvent::At(..) | StepEvent::Everywhere(_) => {}
            }
        }

        let rules = &walk.model().silent.protocol.rules;
        for election in Decisions::of(1, before, after, &story.events, rules).elections {
            self.support[election.leader.0 as usize] = election.voters();
        }

        for id in 0..after.servers.len() {
            let own = actor == Some(NodeId(id as u64));
            self.show(walk, after, id, if own { first } else { then });
        }

        let (tone, text) = described(at / STEP + 1, before, action, after);
        let server = actor.map(|id| id.0);
        let why = decided(&story, before, after);
        self.record.notes.push(Note { at: first, server, tone, text, why });
    }

    fn note(&mut self, at: i64, tone: Tone, text: &str) {
        self.record.notes.push(Note { at, server: None, tone, text: text.to_owned(), why: None });
    }

    fn send(&mut self, envelope: Interned<Envelope>, sent: i64, due: i64, lost: bool) {
        let (kind, _) = message(&envelope);
        let from = envelope.from.0;
        let to = envelope.to.0;
        let text = sending(&envelope);
        self.record.messages.push(MessageRecord {
            from,
            to,
            sent,
            due,
            until: due,
            lost,
            kind,
            text,
        });
    }

    /// A message arrives that was sent earlier. If a reduction has changed it since, the oldest one of
    /// its kind on the link is the right one.
    fn arrives(&mut self, envelope: Interned<Envelope>, at: i64) {
        let alike = |other: &Interned<Envelope>| {
            let kind = |it: &Interned<Envelope>| (it.from, it.to, it.message.body.kind());
            kind(other) == kind(&envelope)
        };
        let exact = self.under_way.iter().position(|(other, _)| *other == envelope);
        let found = exact.or_else(|| self.under_way.iter().position(|(other, _)| alike(other)));

        match found {
            Some(found) => {
                let message = &mut self.record.messages[self.under_way.remove(found).1];
                message.due = at;
                message.until = at;
            }
            // It arrives again, or it was under way from the beginning.
            None => self.send(envelope, at - LATENCY, at, false),
        }
    }

    fn show(&mut self, walk: &SliceWalk, state: &State, id: usize, at: i64) {
        let node = &state.servers[id].node;
        let support = if node.is_leader() {
            // A server in a later term no longer follows this leader.
            let term = |id: &NodeId| state.servers[id.0 as usize].node.current_term();
            let follows = self.support[id].iter().filter(|id| term(id) <= node.current_term());
            follows.map(|id| id.0).collect()
        } else {
            Vec::new()
        };
        let rules = &walk.model().silent.protocol.rules;
        let has = |id: NodeId| support.contains(&id.0);
        let decides = quorate_spec::Rules::is_quorum(rules, node.log().configuration(), &has);

        let lease = walk.leases(state).iter().any(|lease| lease.holder.0 as usize == id);
        let lease = lease.then_some(u64::from(u32::MAX));
        let plain = ServerView::of_node(node, node.log().configuration(), at);
        let view = ServerView { lease, support, decides, ..plain };

        let track = &mut self.record.tracks[id];
        if track.last().is_none_or(|last| !last.same(&view)) {
            track.push(view);
        }
    }

    /// Adds what the timeline shows: leaders, elections and commits.
    fn finish(mut self, ends: i64) -> LaneRecord {
        for (server, track) in self.record.tracks.iter().enumerate() {
            let server = server as u64;
            let untils = track.iter().skip(1).map(|view| view.at).chain([ends]);
            let mut last: Option<&ServerView> = None;
            for (view, until) in track.iter().zip(untils) {
                let at = view.at;
                let term = view.term;
                let same = last.is_some_and(|last| (last.role, last.term) == (view.role, term));
                let leads = view.role == "leader";

                if leads
                    && same
                    && let Some(reign) = self.record.leaders.last_mut()
                {
                    reign.until = until;
                } else if leads {
                    let reign = Reign { server, term, from: at, until, deposed_by: None };
                    self.record.leaders.push(reign);
                }

                if view.role == "candidate" && !same {
                    self.record.elections.push(ServerEvent { at, server, term });
                }
                if leads && same && last.is_some_and(|last| last.commit < view.commit) {
                    self.record.commits.push(CommitRecord { at, server, term, took: 0 });
                }
                last = Some(view);
            }
        }

        self.record.leaders.sort_by_key(|reign| reign.from);
        self.record.elections.sort_by_key(|election| election.at);
        self.record.commits.sort_by_key(|commit| commit.at);
        self.record
    }
}

/// The step with this number in words: what happened, and what it changed.
fn described(number: i64, before: &State, action: Action, after: &State) -> (Tone, String) {
    let pairs = || before.servers.iter().zip(&after.servers);
    let changed = pairs().flat_map(|(was, is)| changes(&was.node, &is.node));
    // The picture shows the logs.
    let changed = changed.filter(|clause| !clause.contains("'s log is now"));

    let what = match action {
        Action::Exchange(from, to, ..) => format!("n{to} hears from n{from}"),
        _ => action.to_string(),
    };
    let clauses = std::iter::once(what).chain(changed.take(3));
    let text: Vec<String> = clauses.map(|clause| sentence(&clause)).collect();

    // The result refers to steps by their numbers.
    let text = format!("Step {}: {}", number, text.join(" "));
    let elected = pairs().any(|(was, is)| is.node.is_leader() && !was.node.is_leader());
    (if elected { Tone::Good } else { Tone::Event }, text)
}

/// The function of the specification that decided a step: the one that changed a server's role, or else
/// the one that handled the first message or the action.
fn decided(story: &StepStory, before: &State, after: &State) -> Option<SpecFunction> {
    let roles = [
        (RoleName::Leader, StateChange::Elected),
        (RoleName::Candidate, StateChange::Candidate),
        (RoleName::Follower, StateChange::HigherTerm),
    ];
    let became = |role: RoleName| {
        let mut servers = before.servers.iter().zip(&after.servers);
        servers.any(|(was, is)| was.node.role().name() != role && is.node.role().name() == role)
    };
    let role = roles.into_iter().filter(|(role, _)| became(*role));
    let role = role.map(|(_, change)| SpecFunction::of_change(change));

    let message = story.events.iter().find_map(StepEvent::arriving);
    let message = message.map(|envelope| SpecFunction::of_message(envelope.message.body.kind()));

    let mut places = role.chain(message).chain(story.sources.first().copied());
    // The model's own functions decide nothing in production.
    places.find(|place| story.sources.contains(place) && place.file.starts_with("spec/"))
}

fn sentence(clause: &str) -> String {
    // The names of servers stay as they are.
    let is_name = matches!(clause.as_bytes(), [b'n', b'0'..=b'9', ..]);
    format!("{}.", if is_name { clause.to_owned() } else { capital(clause) })
}
