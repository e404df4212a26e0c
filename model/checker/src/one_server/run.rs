//! Repeats a run of a one-server check from its numbers, and tells it in sentences.

use quorate_spec::property::{Claim, ClaimSet};
use quorate_spec::{
    AppendOutcome, Body, Duration, Effects, Envelope, Gate, Input, Params, Stamp, WriteId,
};
use quorate_testbed::rules::guards::Guards;
use quorate_testbed::server::narrate::{self, counted};
use quorate_testbed::server::{PRESENT, Server};

use super::bounds::{AGES, OneServerCheck};
use super::choices::Choices;
use super::inputs::{Action, Generator};
use super::judge::{Finding, Judge};
use super::members::ME;
use super::random;
use super::state::{Model, NOW, State, forever};

/// The position of the first step in a route, after the cluster and the beginning.
pub(super) const FIRST_STEP: usize = 2;

/// A run of the one server. It ends with the first step that breaks a claim, if there is one.
#[derive(Clone)]
pub struct OneServerRun {
    /// The numbers that repeat the run: its cluster, its beginning, and each further step.
    pub route: Vec<u64>,
    /// The server at its start and after each step, each with a sentence.
    pub steps: Vec<(String, Server)>,
    /// The claims that the last step breaks. Refines comes last, because the others say more.
    pub findings: Vec<Finding>,
    /// The bounds of the run. A random run has its own.
    pub bounds: String,
}

impl OneServerRun {
    /// Repeats the run with these numbers, until one of the claims fails.
    ///
    /// # Errors
    /// The position of the first number that stands for no step.
    pub fn follow(
        check: OneServerCheck,
        rules: &Guards,
        claims: ClaimSet,
        route: &[u64],
    ) -> Result<OneServerRun, usize> {
        let cluster = *route.first().ok_or(0_usize)?;
        let model = if check.runs > 0 {
            random::model(check, rules, cluster)
        } else {
            let members = check.clusters.all().into_iter().nth(cluster as usize);
            Model::new(check, rules, members.ok_or(0_usize)?)
        };

        let mut run = OneServerRun {
            route: route.iter().copied().take(FIRST_STEP).collect(),
            steps: Vec::new(),
            findings: Vec::new(),
            bounds: OneServerCheck { runs: 0, ..model.check }.bounds(),
        };
        run.push(describe_beginning(&model.started()), &model.started());

        let mut choose = Choices::numbered(*route.get(1).ok_or(1_usize)?);
        let first =
            model.begin(&mut choose, |state, action| run.take(&model, state, &action, claims));
        let mut state = first.filter(|first| run.holds_at_rest(&model, first, claims));

        for (at, number) in route.iter().enumerate().skip(FIRST_STEP) {
            if !run.findings.is_empty() {
                break;
            }
            let before = state.ok_or(at)?;
            let mut choose = Choices::numbered(*number);
            let (action, goes_on) =
                Generator::new(&model, &before).action(&mut choose).ok_or(at)?;
            run.route.push(choose.number());

            state = run.take(&model, &before, &action, claims);
            state = state.filter(|it| goes_on && model.is_within_bounds(it));
            state = state.filter(|it| run.holds_at_rest(&model, it, claims));
        }
        Ok(run)
    }

    /// What fails of this claim: the claim itself, or only a duty.
    #[must_use]
    pub fn failure(&self, claim: Claim) -> String {
        let is_false = self.findings.iter().any(|it| it.claim == claim && it.duty.is_none());
        if is_false { claim.to_string() } else { format!("a duty of {claim}") }
    }

    /// Returns the next state, unless the step breaks a claim or stops the server.
    fn take(
        &mut self,
        model: &Model,
        state: &State,
        action: &Action,
        claims: ClaimSet,
    ) -> Option<State> {
        let outcome = Judge::new(model, state).take(action);
        let next = outcome.next.unwrap_or_else(|| state.clone());

        let mut clauses = vec![describe_action(state, action)];
        clauses.extend(narrate::changes(&state.node, &next.node));
        clauses.extend(describe_effects(action, &outcome.effects));
        self.push(clauses.join("; "), &next);

        let holds = self.keep_findings(outcome.findings, claims);
        if !holds || outcome.effects.fatal.is_some() {
            return None;
        }
        Some(next)
    }

    /// Whether the server does its duties in this state.
    fn holds_at_rest(&mut self, model: &Model, state: &State, claims: ClaimSet) -> bool {
        self.keep_findings(model.at_rest(state), claims)
    }

    /// Keeps the findings about these claims. Returns whether there are none.
    fn keep_findings(&mut self, mut findings: Vec<Finding>, claims: ClaimSet) -> bool {
        findings.retain(|finding| claims.contains(finding.claim));

        // Within a claim, duties come last. A later finding stays only if it adds a sentence.
        findings
            .sort_by_key(|finding| (finding.claim, finding.duty.is_some(), finding.why.is_empty()));
        findings.dedup_by(|later, first| {
            later.claim == first.claim && (later.why.is_empty() || later.why == first.why)
        });

        self.findings = findings;
        self.findings.is_empty()
    }

    fn push(&mut self, sentence: String, State { node, disk }: &State) {
        let mut node = node.clone();
        let disk = disk.clone();
        node.rebase(&forever(&Params::new(Duration(0), Duration(0))), NOW, PRESENT);
        self.steps.push((sentence, Server { node, gate: Gate::default(), disk, last_vote: None }));
    }
}

fn describe_beginning(State { node, .. }: &State) -> String {
    let term = node.current_term();
    let log = narrate::log(node.log());
    let members = narrate::configuration(node.log().configuration());
    format!("n{ME} starts in term {term}, with the log {log} and the members {members}")
}

fn describe_action(state: &State, action: &Action) -> String {
    let pending = state.disk.pending.len();
    match action {
        Action::Step(Input::Tick) => format!("n{ME} checks its timers"),
        Action::Step(Input::Read(token)) => format!("a client asks for the read {token}"),
        Action::Step(input @ Input::Receive(envelope)) => {
            let mut text = narrate::input(input) + &describe_stamp(envelope);
            if envelope.to != ME {
                text += &format!(", meant for n{}", envelope.to);
            }
            text
        }
        Action::Step(input) => narrate::input(input),
        Action::Report(0) => "the disk repeats its last report".to_owned(),
        Action::Report(writes) => {
            format!("the disk reports {writes} of {}", counted(pending, "pending write"))
        }
        Action::Poll(peer, room) => {
            let snapshot = if room.snapshot { " or a snapshot" } else { "" };
            let entries = if room.entries == 1 { "entry" } else { "entries" };
            format!(
                "the driver asks for a request to n{peer}, with room for {} {entries}{snapshot}",
                room.entries
            )
        }
        Action::Broadcast => "the driver asks for a request to each peer".to_owned(),
        Action::Crash(_) if pending == 0 => format!("n{ME} crashes and restarts"),
        Action::Crash(kept) => {
            format!(
                "n{ME} crashes, and restarts with {kept} of {}",
                counted(pending, "pending write")
            )
        }
        Action::Timeout => format!("a long time passes, and n{ME} checks its timers"),
        Action::Wait(AGES) => "a long time passes".to_owned(),
        Action::Wait(1) => "a tick passes".to_owned(),
        Action::Wait(ticks) => format!("{ticks} ticks pass"),
    }
}

/// Which request a reply to the leader answers.
fn describe_stamp(envelope: &Envelope) -> String {
    let Stamp { round, sent } = envelope.message.stamp;
    let Body::AppendEntriesReply(outcome) = envelope.message.body else { return String::new() };
    if outcome == AppendOutcome::Stale {
        return String::new();
    }

    let mut text = String::new();
    if round > 0 {
        text += &format!(", for round {round} of reads");
    }
    if let Some(sent) = sent {
        text += &format!(", {} after the request", counted(NOW.0 - sent.0, "tick"));
    }
    text
}

fn describe_effects(action: &Action, effects: &Effects) -> Vec<String> {
    let sent = effects.send.iter().map(|sent| {
        let waits = if sent.needs == WriteId::NONE { "" } else { ", once its write is durable" };
        narrate::sending(&Envelope { from: ME, to: sent.to, message: sent.message.clone() }) + waits
    });
    let reads = effects.reads.iter().map(|read| match read.outcome {
        Ok(index) => format!("n{ME} serves the read {} at {index}", read.token),
        Err(_) => format!("n{ME} fails the read {}", read.token),
    });

    let is_request = !matches!(action, Action::Step(Input::Receive(_)) | Action::Report(_));
    let refused = effects.refused.first().filter(|_| is_request);
    let refused = refused.map(|refusal| format!("n{ME} refuses: {refusal}"));
    let stops = effects.fatal.map(|_| format!("n{ME} stops"));
    sent.chain(reads).chain(refused).chain(stops).collect()
}
