//! The public interface: a builder that checks a cluster with a user's invariants and rules.
//!
//! Nothing here shows how a search stores or shares its states, so the search is free to change.

mod actors;
mod advice;
mod answers;
pub mod disruption;
mod doubt;
mod events;
mod exhaustive;
mod intersection;
mod invariant;
mod limits;
mod numbering;
mod old_deadlines;
mod outcome;
mod prepared;
mod probe;
mod recheck;
mod remedy;
pub mod review;
pub mod saved;
mod scope;
mod sequel;
mod simulation;
mod violation;
mod warnings;
mod weights;

use std::fmt;
use std::sync::Arc;
use std::time::{Duration, Instant};

use quorate_spec::Rules;
use quorate_spec::property::Claim;
use quorate_testbed::rules::mutants::Mutation;
use quorate_testbed::rules::own::SharedRules;
use quorate_testbed::server::narrate::joined;

pub use self::actors::ClusterActors;
pub use self::invariant::ModelState;
use self::invariant::OwnInvariant;
use self::limits::SearchLimits;
pub use self::outcome::{CheckOutcome, Ending};
use self::prepared::Prepared;
pub use self::violation::FoundViolation;
use crate::search::progress::SearchProgress;
use crate::search::resources::Resources;
use crate::slices::custom::{ClusterSettings, SettingError};
use crate::state_space::slice::Slice;

/// A cluster to check, with your own invariants and rules.
///
/// The default is a new cluster of three voters with a node's settings, up to term 2. Any message may
/// be lost, and any timer may fire at any moment. The check covers every [`Claim`] that the cluster
/// could break. A wrong setting is reported when the check starts.
#[derive(Clone, Default)]
#[must_use = "a check does nothing until it runs"]
pub struct ClusterCheck {
    settings: ClusterSettings,
    /// The first setting that does not exist.
    unknown: Option<SettingError>,
    invariants: Vec<OwnInvariant>,
    rules: Option<SharedRules>,
    mutation: Option<Mutation>,
    limits: SearchLimits,
    trusts_guesses: bool,
    /// Whether the claims or the rules may differ from those that are known to ignore the names of servers.
    is_edited: bool,
}

impl ClusterCheck {
    /// The default cluster.
    pub fn new() -> ClusterCheck {
        ClusterCheck::default()
    }

    /// Sets any setting by the name of its flag, such as `set("transfers", 1)` or
    /// `set("pre-vote", false)`. `quorate-model list --toml` shows all settings.
    pub fn set(mut self, name: &str, value: impl fmt::Display) -> ClusterCheck {
        let error = self.settings.set(name, &value.to_string()).err();
        self.unknown = self.unknown.or(error);
        self
    }

    /// Sets the number of voters at the start. Their ids begin at 0. A cluster has up to 7 servers.
    pub fn voters(self, voters: usize) -> ClusterCheck {
        self.set("voters", voters)
    }

    /// Sets the last term.
    pub fn terms(self, terms: u64) -> ClusterCheck {
        self.set("terms", terms)
    }

    /// Sets how many crashes may happen.
    pub fn crashes(self, crashes: usize) -> ClusterCheck {
        self.set("crashes", crashes)
    }

    /// Sets how many commands clients propose.
    pub fn commands(self, commands: usize) -> ClusterCheck {
        self.set("commands", commands)
    }

    /// Sets how many reads clients request.
    pub fn reads(self, reads: usize) -> ClusterCheck {
        self.set("reads", reads)
    }

    /// Adds a change of members, to these voters.
    pub fn change(mut self, voters: impl IntoIterator<Item = u64>) -> ClusterCheck {
        self.settings.push("change", &joined(voters, ","));
        self
    }

    /// Gives leaders the longest lease that is safe, on clocks that drift.
    pub fn lease(self) -> ClusterCheck {
        self.set("lease", true)
    }

    /// Starts with server 0 as the leader of term 1. This skips the first election, and saves states.
    pub fn led(self) -> ClusterCheck {
        self.set("led", true)
    }

    /// Checks only these claims, and your invariants.
    pub fn only(self, claims: impl IntoIterator<Item = Claim>) -> ClusterCheck {
        let claims = joined(claims, ",");
        self.set("only", if claims.is_empty() { "none" } else { &claims })
    }

    /// Does not check this claim.
    pub fn skip(mut self, claim: Claim) -> ClusterCheck {
        self.settings.push("skip", claim.name());
        self
    }

    /// Adds an invariant, which must hold in every state. A check has up to 16 invariants.
    ///
    /// This switches all reductions off, because they change what the invariant would see. One message
    /// may then be delayed by default, so that each message is under way in some state.
    pub fn invariant(
        mut self,
        name: impl Into<String>,
        holds: impl Fn(&ModelState<'_>) -> bool + Send + Sync + 'static,
    ) -> ClusterCheck {
        self.invariants.push(OwnInvariant { name: name.into(), holds: Arc::new(holds) });
        self
    }

    /// Lets every server follow these rules. This switches all reductions off.
    ///
    /// A rule must depend only on its arguments, because the checker caches results. It may compare
    /// instants, but must not depend on their origin: the model moves that origin after each step.
    pub fn rules(mut self, rules: impl Rules + Send + Sync + 'static) -> ClusterCheck {
        self.rules = Some(Arc::new(rules));
        self
    }

    /// Lets [`CheckOutcome::holds`] and the assertions accept a result with a doubt: see
    /// [`CheckOutcome::reduction_may_hide_violation`].
    pub fn trust_guesses(mut self) -> ClusterCheck {
        self.trusts_guesses = true;
        self
    }

    /// Stops after this time. By default there is no limit.
    pub fn time_limit(mut self, limit: Duration) -> ClusterCheck {
        self.limits.time = Some(limit);
        self
    }

    /// Keeps the process below this many bytes. The search moves fingerprints to the temporary
    /// directory, and stops if the rest does not fit. The default is three quarters of the available
    /// memory. Only Linux reports memory; on other systems, the limit bounds only the tables.
    pub fn memory_limit(mut self, bytes: u64) -> ClusterCheck {
        self.limits.resources.memory = Some(bytes);
        self
    }

    /// Stops at the first depth with more than this many states. Unlike the limits of time and
    /// memory, this one gives the same result on every machine.
    pub fn max_states(mut self, states: usize) -> ClusterCheck {
        self.limits.states = Some(states);
        self
    }

    /// Checks only runs of up to this many steps. The default for a simulation is 100.
    pub fn max_steps(mut self, steps: usize) -> ClusterCheck {
        self.limits.steps = Some(steps);
        self
    }

    /// Sets the number of threads, from 1 to 512. The default is one for each core.
    pub fn threads(mut self, threads: usize) -> ClusterCheck {
        self.limits.threads = Some(threads.clamp(1, 512));
        self
    }

    /// Calls `report` about four times a second while the check runs. By default, a check writes its
    /// progress to standard error every ten seconds.
    pub fn on_progress(
        mut self,
        report: impl Fn(&SearchProgress) + Send + Sync + 'static,
    ) -> ClusterCheck {
        self.limits.report = Some(Arc::new(report));
        self
    }

    /// Visits every state within the limits, and stops at the shortest run to a violation. After a
    /// pass, it searches again with fewer guesses about what no server will use again: see
    /// [`CheckOutcome::reduction_may_hide_violation`].
    ///
    /// # Errors
    /// If a setting is wrong.
    ///
    /// # Panics
    /// If one of your invariants or rules panics.
    pub fn run(&self) -> Result<CheckOutcome, SettingError> {
        Ok(self.run_searches(&self.prepare()?, &ClusterCheck::search))
    }

    fn search(&self, check: &Prepared) -> CheckOutcome {
        exhaustive::search(check, &self.limits.watch(Instant::now()))
    }

    /// Makes this many random runs, and shortens the first one that ends in a violation. The same
    /// seed gives the same result, with any number of threads.
    ///
    /// # Errors
    /// If a setting is wrong.
    ///
    /// # Panics
    /// If one of your invariants or rules panics.
    pub fn simulate(&self, runs: u64, seed: u64) -> Result<CheckOutcome, SettingError> {
        if runs == 0 {
            return Err(SettingError::new("runs", "0 runs check nothing: give 1 or more"));
        }
        Ok(self.run_searches(&self.prepare()?, &|it, check| {
            simulation::simulate(check, &it.limits.watch(Instant::now()), runs, seed)
        }))
    }

    /// The cluster as Stateright actors, for Stateright's own checker and Explorer. The limits of this
    /// builder do not apply to them. Stateright shows stored states, so the reductions that rename servers
    /// and forget votes are off by default.
    ///
    /// # Errors
    /// If a setting is wrong, or names a feature that the actors lack.
    pub fn actor_model(&self) -> Result<ClusterActors, SettingError> {
        let mut check = self.clone().set("actors", true);
        for reduction in ["symmetry", "forget-votes"] {
            if check.settings.get(reduction).is_none() {
                check.settings.put(reduction, false);
            }
        }

        if check.names_disruption() {
            return Err(SettingError::new(
                "only",
                "actors do not check NonDisruption: call `run` instead",
            ));
        }

        // No search with fewer guesses can follow Stateright's, so a user's code sees the real rounds of reads.
        let mut prepared = check.prepare()?;
        prepared.slice.renumbers = !prepared.has_own_code();
        Ok(ClusterActors::new(prepared))
    }

    /// Sets the memory, the checkpoint and the workers. A checkpoint cannot tell one closure from
    /// another, so this is not for checks with a user's invariants or rules.
    #[doc(hidden)]
    pub fn resources(mut self, resources: Resources) -> ClusterCheck {
        self.limits.resources = resources;
        self
    }

    /// Says whether the code has changed since its results were recorded. A pass of changed code is
    /// searched again without symmetry, and with fewer guesses.
    #[doc(hidden)]
    pub fn edited(mut self, is_edited: bool) -> ClusterCheck {
        self.is_edited = is_edited;
        self
    }

    /// The slice that a check would search.
    #[doc(hidden)]
    pub fn slice(&self) -> Result<Slice, SettingError> {
        Ok(self.prepare()?.slice)
    }

    /// The notes about the settings.
    #[doc(hidden)]
    #[must_use]
    pub fn notes(&self) -> Vec<&'static str> {
        self.prepare().map(|it| it.notes).unwrap_or_default()
    }

    /// A check of these settings, with one rule broken if there is a mutant.
    #[doc(hidden)]
    pub fn of(settings: ClusterSettings, mutation: Option<Mutation>) -> ClusterCheck {
        ClusterCheck { settings, mutation, ..ClusterCheck::default() }
    }
}

impl fmt::Debug for ClusterCheck {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "ClusterCheck({})", self.settings.arguments())
    }
}
