//! Visits every state of a one-server check, breadth first.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

use foldhash::HashSet;
use quorate_spec::property::ClaimSet;
use quorate_testbed::rules::guards::Guards;

use super::bounds::OneServerCheck;
use super::choices::Choices;
use super::inputs::Generator;
use super::judge::{CLAIMS, Finding, Judge};
use super::random;
use super::run::OneServerRun;
use super::state::{Model, State};
use super::witness::Witnesses;
use crate::search::interrupt::interrupted;
use crate::server::fingerprint::Fingerprint;

/// What a search looks for, and when it gives up.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// The search ends when one of these claims fails.
    pub claims: ClaimSet,
    /// The search is incomplete after this time.
    pub time: Duration,
    /// The search is incomplete after this many steps.
    pub steps: u64,
}

impl Default for Limits {
    fn default() -> Limits {
        Limits { claims: CLAIMS, time: Duration::MAX, steps: u64::MAX }
    }
}

impl Limits {
    pub(super) fn fails(&self, findings: &[Finding]) -> bool {
        findings.iter().any(|finding| self.claims.contains(finding.claim))
    }
}

/// The result of a one-server check.
pub struct OneServerResult {
    /// The check.
    pub check: OneServerCheck,
    /// The number of distinct states. Random runs count a state each time that they enter it.
    pub states: u64,
    /// The number of steps that were judged.
    pub steps: u64,
    /// The duration in seconds.
    pub seconds: f64,
    /// Whether a limit has ended the check.
    pub is_incomplete: bool,
    /// The run that breaks a claim. After an exhaustive search, no shorter run does.
    pub violation: Option<OneServerRun>,
    pub(super) witnesses: Witnesses,
}

impl OneServerResult {
    /// The verdict in one word.
    #[must_use]
    pub fn verdict(&self) -> &'static str {
        match (&self.violation, self.is_incomplete) {
            (Some(_), _) => "VIOLATED",
            (None, true) => "INCOMPLETE",
            (None, false) if self.check.runs > 0 => "SIMULATED",
            (None, false) => "EXHAUSTED",
        }
    }

    /// What the server has done in this check.
    #[must_use]
    pub fn happened(&self) -> Vec<&'static str> {
        self.witnesses.names(true)
    }

    /// What the server has done in none of the exhaustive checks among these.
    #[must_use]
    pub fn never_happened(results: &[OneServerResult]) -> Vec<&'static str> {
        Self::witnesses_of(results).names(false)
    }

    /// The inputs and messages that the server has got in none of the exhaustive checks among these.
    #[must_use]
    pub fn never_given(results: &[OneServerResult]) -> Vec<String> {
        Self::witnesses_of(results).never_given()
    }

    fn witnesses_of(results: &[OneServerResult]) -> Witnesses {
        let mut all = Witnesses::default();
        for result in results.iter().filter(|it| it.check.runs == 0) {
            all.add(result.witnesses);
        }
        all
    }

    /// Whether there are far more states than are pinned. Under a broken rule, there may be no end to them.
    #[must_use]
    pub fn has_outgrown(&self) -> bool {
        self.check.pinned > 0 && self.states > 10 * self.check.pinned + 10_000
    }

    /// Notes whether a limit is reached.
    pub(super) fn gives_up(&mut self, limits: &Limits, begun: Instant) -> bool {
        let is_late = self.steps >= limits.steps || begun.elapsed() >= limits.time;
        self.is_incomplete = is_late || self.has_outgrown() || interrupted().is_some();
        self.is_incomplete
    }
}

/// Runs the check under these rules.
///
/// # Panics
/// If a run that the search has found cannot be repeated.
#[must_use]
pub fn check(check: OneServerCheck, rules: &Guards, limits: &Limits) -> OneServerResult {
    let begun = Instant::now();
    let mut result = OneServerResult {
        check,
        states: 0,
        steps: 0,
        seconds: 0.0,
        is_incomplete: false,
        violation: None,
        witnesses: Witnesses::default(),
    };

    let route = if check.runs > 0 {
        random::simulate(rules, limits, &mut result)
    } else {
        let clusters = check.clusters.all().into_iter();
        let models: Vec<_> = clusters.map(|members| Model::new(check, rules, members)).collect();
        let search = Search {
            models: &models,
            limits,
            result: &mut result,
            seen: HashSet::default(),
            queue: VecDeque::new(),
            links: Vec::new(),
        };
        search.run().err()
    };

    result.violation = route.map(|route| {
        OneServerRun::follow(check, rules, limits.claims, &route).expect("the search took this run")
    });
    result.seconds = begun.elapsed().as_secs_f64();
    result
}

/// The numbers of a run: its cluster, its beginning, and each step.
type Route = Vec<u64>;

struct Search<'a> {
    /// One model for each cluster. They share the search, so that the shortest run comes first.
    models: &'a [Model],
    limits: &'a Limits,
    result: &'a mut OneServerResult,
    seen: HashSet<(usize, Fingerprint)>,
    /// The states to expand, each with its model and its place in `links`.
    queue: VecDeque<(State, usize, usize)>,
    /// The routes to all known states, as a tree.
    links: Vec<RouteLink>,
}

/// The end of a route.
struct RouteLink {
    /// The route's last number.
    number: u64,
    /// The place in `links` of the route without that number.
    parent: Option<usize>,
}

impl Search<'_> {
    /// Returns the route to the first violation as an error.
    fn run(mut self) -> Result<(), Route> {
        let begun = Instant::now();
        for cluster in 0..self.models.len() {
            if self.result.gives_up(self.limits, begun) {
                return Ok(());
            }
            self.begin(cluster)?;
        }

        while let Some((state, cluster, link)) = self.queue.pop_front() {
            if self.result.gives_up(self.limits, begun) {
                break;
            }
            self.expand(&state, cluster, link)?;
        }
        Ok(())
    }

    /// Queues every state in which the search of this cluster can begin.
    fn begin(&mut self, cluster: usize) -> Result<(), Route> {
        let model = &self.models[cluster];
        let root = self.links.len();
        self.links.push(RouteLink { number: cluster as u64, parent: None });

        let mut choose = Choices::numbered(0);
        loop {
            let mut fails = false;
            let first = model.begin(&mut choose, |state, action| {
                let outcome = Judge::new(model, state).take(&action);
                self.result.steps += 1;
                self.result.witnesses.add(outcome.witnesses);
                fails = self.limits.fails(&outcome.findings);
                if fails {
                    return None;
                }
                Some(outcome.next.unwrap_or_else(|| state.clone()))
            });
            if fails {
                return Err(self.route(root, choose.number()));
            }
            if let Some(first) = first {
                self.admit(first, cluster, root, choose.number())?;
            }

            if !choose.advance() {
                return Ok(());
            }
        }
    }

    /// Judges every action in this state, and queues the new states.
    fn expand(&mut self, state: &State, cluster: usize, link: usize) -> Result<(), Route> {
        let model = &self.models[cluster];
        let generator = Generator::new(model, state);
        let mut judge = Judge::new(model, state);

        let mut choose = Choices::numbered(0);
        loop {
            if let Some((action, goes_on)) = generator.action(&mut choose) {
                let outcome = judge.take(&action);
                self.result.steps += 1;
                self.result.witnesses.add(outcome.witnesses);
                if self.limits.fails(&outcome.findings) {
                    return Err(self.route(link, choose.number()));
                }

                if goes_on
                    && let Some(next) = outcome.next
                    && model.is_within_bounds(&next)
                {
                    self.admit(next, cluster, link, choose.number())?;
                }
            }

            if !choose.advance() {
                return Ok(());
            }
        }
    }

    /// Judges and queues a state, unless it is known. The choice `number` leads to it from `link`.
    fn admit(
        &mut self,
        state: State,
        cluster: usize,
        link: usize,
        number: u64,
    ) -> Result<(), Route> {
        let model = &self.models[cluster];
        if !self.seen.insert((cluster, model.fingerprint(&state))) {
            return Ok(());
        }

        self.result.states += 1;
        if self.limits.fails(&model.at_rest(&state)) {
            return Err(self.route(link, number));
        }

        self.queue.push_back((state, cluster, self.links.len()));
        self.links.push(RouteLink { number, parent: Some(link) });
        Ok(())
    }

    fn route(&self, link: usize, last: u64) -> Route {
        let links = std::iter::successors(Some(link), |at| self.links[*at].parent);
        let mut route = vec![last];
        route.extend(links.map(|at| self.links[at].number));
        route.reverse();
        route
    }
}
