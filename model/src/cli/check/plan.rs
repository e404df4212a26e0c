//! Turns the arguments of `check` into what will be checked. No option is ignored in silence. An option
//! without effect gets a note if a release has accepted it, and is refused otherwise.

use std::time::Duration;

use quorate_checker::links::pattern::{PATTERNS, Pattern};
use quorate_checker::one_server::OneServerCheck;
use quorate_checker::slices;
use quorate_checker::state_space::slice::{Declared, Slice};
use quorate_spec::property::{Claim, ClaimSet};
use quorate_testbed::rules::mutants::Mutation;

use super::Arguments;
use crate::cli::cluster::DescribedCluster;
use crate::cli::one_server::{self, OneServerQuestion};
use crate::cli::show::is_scenario;
use crate::cli::{Usage, claim_named, links, mutation_named, note, unknown};

const NAME_SOMETHING: &str = "name slices, or describe a cluster as in --voters 3";

/// What to check.
#[derive(Default)]
pub(super) struct Plan {
    pub(super) mutation: Option<Mutation>,
    pub(super) claim: Option<Claim>,
    /// A user's cluster for the project's own search, or for random runs.
    pub(super) cluster: Option<DescribedCluster>,
    /// Slices of the catalogue, or a user's cluster for Stateright.
    pub(super) slices: Vec<Slice>,
    /// The second search of a user's cluster for Stateright.
    pub(super) disruption: Option<Slice>,
    pub(super) servers: Vec<OneServerCheck>,
    pub(super) patterns: Vec<&'static Pattern>,
    /// The time for each slice, for each one-server check, and for all patterns together.
    pub(super) time_limit: Option<Duration>,
    /// Whether these are the default checks, which together must cover everything.
    pub(super) is_whole: bool,
}

impl Plan {
    pub(super) fn of(arguments: &Arguments) -> Result<Plan, Usage> {
        let Arguments { cluster, resources, .. } = arguments;
        resources.can_share(cluster.file.as_deref())?;
        if arguments.names.iter().any(|name| one_server::is_named(name)) {
            fit_one_server(arguments)?;
        }
        let plan = Plan {
            mutation: arguments.mutant.as_deref().map(mutation_named).transpose()?,
            claim: arguments.claim.as_deref().map(claim_named).transpose()?,
            time_limit: cluster.time_limit.map(Duration::from_secs),
            ..Plan::default()
        };
        match cluster.describes() || cluster.wants_actors() || cluster.has_limits() {
            true => plan.with_cluster(arguments),
            false => plan.with_catalogue(arguments),
        }
    }

    /// What the one-server checks are asked.
    pub(super) fn question(&self) -> OneServerQuestion {
        let time_limit = self.time_limit.map(|limit| limit.as_secs());
        OneServerQuestion { mutation: self.mutation, claim: self.claim, time_limit }
    }

    fn with_cluster(self, arguments: &Arguments) -> Result<Plan, Usage> {
        if arguments.all || arguments.deep || arguments.names.len() > 1 {
            let advice = "name at most one slice, and leave out --all and --deep";
            let given = arguments.cluster.first_given();
            return Err(Usage(format!(
                "settings and limits apply to one cluster: {advice}, or {given}"
            )));
        }
        let name = arguments.names.first().map(String::as_str);
        let cluster = arguments.cluster.cluster(name, self.claim)?;
        let slice = cluster.slice(self.mutation)?;
        if !slice.actors && !arguments.stateright {
            return Ok(Plan { cluster: Some(cluster), ..self });
        }
        arguments.cluster.fit_stateright()?;
        arguments.resources.fit(&[slice])?;
        cluster.print_notes();
        let disruption = cluster.disruption(self.mutation).and_then(|it| it.slice().ok());
        Ok(Plan {
            slices: vec![slice],
            disruption,
            time_limit: Some(arguments.cluster.time()),
            ..self
        })
    }

    fn with_catalogue(mut self, arguments: &Arguments) -> Result<Plan, Usage> {
        let (all, more) = (arguments.names.is_empty(), arguments.all || arguments.deep);
        if all && (self.mutation.is_some() || self.claim.is_some()) {
            let caught = self.mutation.map_or(String::new(), |mutation| {
                format!(
                    ". `quorate-model mutants {}` runs the slice that catches it",
                    mutation.name()
                )
            });
            return Err(Usage(format!(
                "--mutant and --claim need something to check: {NAME_SOMETHING}{caught}"
            )));
        }
        let (named, mut names) = links::choose(&arguments.names)?;
        // The patterns with five servers would take a third of a first check.
        let by_default = PATTERNS.iter().filter(|it| more || it.servers == 3);
        self.patterns = if all { by_default.collect() } else { named };
        // Stateright cannot run the one-server checks, and a record has only deep slices.
        if all && !arguments.stateright && arguments.record.is_none() {
            use quorate_checker::one_server::{all, first};
            self.servers = if more { all() } else { first() };
        }
        for name in names.extract_if(.., |name| one_server::is_named(name)) {
            self.question().validated()?;
            self.servers.extend(one_server::named(&name)?);
        }
        if !all && !self.patterns.is_empty() {
            fit_links(arguments)?;
        }
        if all || !names.is_empty() {
            self.slices = narrow(choose(&names, arguments)?, self.claim, arguments)?;
        }
        if arguments.resources.is_shared() && !self.patterns.is_empty() {
            return Err(Usage(format!(
                "--processes and --hosts need something to share: {NAME_SOMETHING}"
            )));
        }
        if !all {
            arguments.resources.fit(&self.slices)?;
            self.note_unused(arguments);
        }
        if arguments.record.is_some() {
            self.patterns.clear();
        }
        Ok(Plan { is_whole: all && arguments.record.is_none(), ..self })
    }

    /// Names the options that none of the named checks uses.
    fn note_unused(&self, arguments: &Arguments) {
        if arguments.deep && self.slices.iter().all(|slice| !slice.deep) {
            note("--deep has no effect, because none of the named checks is a deep slice.");
        }
        if self.slices.is_empty() && self.servers.is_empty() {
            let options = [
                ("--stateright", arguments.stateright),
                ("--memory", arguments.resources.memory.is_some()),
                ("--export", arguments.export.is_some()),
            ];
            for (option, _) in options.iter().filter(|(_, given)| *given) {
                note(&format!("{option} has no effect on cut links."));
            }
        }
    }
}

fn fit_one_server(arguments: &Arguments) -> Result<(), Usage> {
    let Arguments { cluster, resources, .. } = arguments;
    one_server::refuse(&[
        (
            &cluster.first_given(),
            cluster.describes() || cluster.wants_actors() || cluster.has_limits(),
        ),
        ("--stateright", arguments.stateright),
        ("--deep", arguments.deep),
        (one_server::SCENARIO, arguments.export.as_deref().is_some_and(is_scenario)),
        ("--memory", resources.memory.is_some()),
        ("--checkpoint", resources.checkpoint.is_some()),
        ("--processes and --hosts", resources.processes.is_some() || resources.is_shared()),
    ])
}

/// Refuses the options that the named patterns of cut links would ignore.
fn fit_links(arguments: &Arguments) -> Result<(), Usage> {
    let options = [
        ("--mutant", arguments.mutant.is_some()),
        ("--claim", arguments.claim.is_some()),
        ("--record", arguments.record.is_some()),
    ];
    options.iter().find(|(_, given)| *given).map_or(Ok(()), |(option, _)| {
        Err(Usage(format!("{option} applies to slices, not to cut links: leave one of them out")))
    })
}

fn choose(names: &[String], arguments: &Arguments) -> Result<Vec<Slice>, Usage> {
    if names.is_empty() {
        return Ok(match (arguments.deep, arguments.all) {
            (true, _) => [slices::regular(), slices::larger()].concat(),
            (false, true) => slices::regular(),
            (false, false) => slices::first(),
        });
    }
    let known: Vec<&str> = slices::all().iter().map(|slice| slice.name).collect();
    let mut chosen = Vec::new();
    for name in names {
        let family = slices::family(name);
        if family.is_empty() {
            return Err(unknown("slice", name, &known));
        }
        chosen.extend(family);
    }
    Ok(chosen)
}

/// Keeps what `--claim` asks for.
fn narrow(
    mut chosen: Vec<Slice>,
    claim: Option<Claim>,
    arguments: &Arguments,
) -> Result<Vec<Slice>, Usage> {
    if arguments.record.is_some() && chosen.iter().all(|slice| !slice.deep) {
        let advice = "name one of those that `quorate-model list` shows under DEEP SLICES, or none";
        return Err(Usage(format!("--record checks only deep slices: {advice}")));
    }
    let Some(claim) = claim else { return Ok(chosen) };
    chosen.retain(|slice| slice.claims.contains(claim));
    if chosen.is_empty() {
        let (names, advice) = (
            arguments.names.join(", "),
            format!("`quorate-model claims {claim}` shows where it is"),
        );
        return Err(Usage(format!("{claim} is not checked in {names}; {advice}")));
    }
    let alone = |slice: Slice| {
        let other = matches!(slice.declared, Declared::Violated(it) if it != claim);
        let declared = if other { Declared::Exhausted } else { slice.declared };
        // A mutant has states of its own, and a search ends when its only claim has failed.
        let pinned = slice
            .pinned
            .filter(|_| arguments.mutant.is_none() && slice.declared == Declared::Exhausted);
        Slice { claims: ClaimSet::of(&[claim]), declared, pinned, ..slice }
    };
    Ok(chosen.into_iter().map(alone).collect())
}
