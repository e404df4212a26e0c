//! Turns the arguments of `check` into what will be checked. Each option and name is obeyed or refused.

use std::time::Duration;

use quorate_checker::links::pattern::{PATTERNS, Pattern};
use quorate_checker::one_server::{self as servers, OneServerCheck};
use quorate_checker::slices;
use quorate_checker::state_space::slice::{Declared, Slice};
use quorate_spec::property::{Claim, ClaimSet};
use quorate_testbed::rules::mutants::Mutation;

use super::Arguments;
use crate::cli::cluster::DescribedCluster;
use crate::cli::one_server::{self, OneServerQuestion};
use crate::cli::show::is_scenario;
use crate::cli::{Usage, claim_named, links, mutation_named, unknown};

const NAME_SOMETHING: &str = "name slices, or describe a cluster as in --voters 3";

/// What to check. In the checker, `search/check.rs` runs the slices, and `cluster/exhaustive.rs` searches a
/// user's cluster.
#[derive(Default)]
pub(super) struct Plan {
    pub(super) mutation: Option<Mutation>,
    pub(super) claim: Option<Claim>,
    /// A user's cluster for the project's own search, or for random runs.
    pub(super) cluster: Option<DescribedCluster>,
    /// Slices of the catalogue, or a user's cluster for Stateright.
    pub(super) slices: Vec<Slice>,
    /// The settings of a user's cluster for Stateright.
    pub(super) for_stateright: Option<DescribedCluster>,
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
        resources.validate_worker_timeout()?;
        resources.validate_shared_file(cluster.file.as_deref())?;
        if arguments.names.iter().any(|name| one_server::is_named(name)) {
            validate_for_one_server(arguments)?;
        }

        let plan = Plan {
            mutation: arguments.mutant.as_deref().map(mutation_named).transpose()?,
            claim: arguments.claim.as_deref().map(claim_named).transpose()?,
            time_limit: cluster.time_limit.map(Duration::from_secs),
            ..Plan::default()
        };
        if cluster.is_given() {
            plan.with_cluster(arguments)
        } else if arguments.names.is_empty() {
            plan.with_default_checks(arguments)
        } else {
            plan.with_named_checks(arguments)
        }
    }

    /// What the one-server checks are asked.
    pub(super) fn question(&self) -> OneServerQuestion {
        let time_limit = self.time_limit.map(|limit| limit.as_secs());
        OneServerQuestion { mutation: self.mutation, claim: self.claim, time_limit }
    }

    /// Adds the user's own cluster.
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

        // Stateright searches this cluster, in the same way as a slice of the catalogue.
        arguments.cluster.validate_for_stateright()?;
        arguments.resources.validate_for_slices(&[slice])?;
        cluster.print_notes();

        let disruption = cluster.disruption(self.mutation).and_then(|it| it.slice().ok());
        Ok(Plan {
            slices: vec![slice],
            for_stateright: Some(cluster),
            disruption,
            time_limit: Some(arguments.cluster.time()),
            ..self
        })
    }

    /// Adds the checks that run if the user names none.
    fn with_default_checks(mut self, arguments: &Arguments) -> Result<Plan, Usage> {
        if self.mutation.is_some() || self.claim.is_some() {
            return Err(nothing_to_check(self.mutation));
        }

        self.slices = default_slices(arguments);
        if arguments.resources.is_shared() {
            return Err(nothing_to_share());
        }

        // A record has only deep slices.
        if arguments.record.is_some() {
            return Ok(self);
        }

        // The patterns with five servers would take a third of a first check.
        let wants_all = arguments.all || arguments.deep;
        self.patterns = PATTERNS.iter().filter(|it| wants_all || it.servers == 3).collect();

        self.servers = if wants_all { servers::all() } else { servers::first() };

        Ok(Plan { is_whole: true, ..self })
    }

    /// Adds the patterns of cut links, the one-server checks and the slices that the user has named.
    fn with_named_checks(mut self, arguments: &Arguments) -> Result<Plan, Usage> {
        let (patterns, mut names) = links::choose(&arguments.names)?;
        self.patterns = patterns;
        for name in names.extract_if(.., |name| one_server::is_named(name)) {
            self.question().validated()?;
            self.servers.extend(one_server::named(&name)?);
        }
        if !self.patterns.is_empty() {
            validate_for_links(arguments)?;
        }

        // The remaining names are those of slices.
        if !names.is_empty() {
            self.slices = named_slices(&names, self.claim)?;
            validate_for_record(&self.slices, arguments)?;
            if let Some(claim) = self.claim {
                narrow_to_claim(&mut self.slices, claim, arguments);
            }
        }

        if arguments.resources.is_shared() && !self.patterns.is_empty() {
            return Err(nothing_to_share());
        }
        arguments.resources.validate_for_slices(&self.slices)?;
        self.validate_options_have_effect(arguments)?;
        Ok(self)
    }

    /// Refuses the options that none of the named checks uses.
    fn validate_options_have_effect(&self, arguments: &Arguments) -> Result<(), Usage> {
        if arguments.deep && self.slices.iter().all(|slice| !slice.deep) {
            let why = "--deep has no effect, because none of the named checks is a deep slice";
            return Err(Usage(format!("{why}: leave out --deep, or the names")));
        }

        let has_only_links = self.slices.is_empty() && self.servers.is_empty();
        let options = [
            ("--stateright", arguments.stateright),
            ("--memory", arguments.resources.memory.is_some()),
            ("--export", arguments.export.is_some()),
        ];
        match options.iter().find(|(_, given)| *given && has_only_links) {
            Some((option, _)) => {
                Err(Usage(format!("{option} has no effect on cut links: leave it out")))
            }
            None => Ok(()),
        }
    }
}

fn nothing_to_check(mutation: Option<Mutation>) -> Usage {
    let advice = match mutation.map(Mutation::name) {
        Some(name) => format!(". `quorate-model mutants {name}` runs the slice that catches it"),
        None => String::new(),
    };
    Usage(format!("--mutant and --claim need something to check: {NAME_SOMETHING}{advice}"))
}

fn nothing_to_share() -> Usage {
    Usage(format!("--processes and --hosts need something to share: {NAME_SOMETHING}"))
}

/// Refuses the options that a one-server check would ignore.
fn validate_for_one_server(arguments: &Arguments) -> Result<(), Usage> {
    let Arguments { cluster, resources, .. } = arguments;
    one_server::refuse(&[
        (&cluster.first_given(), cluster.is_given()),
        ("--stateright", arguments.stateright),
        ("--deep", arguments.deep),
        (one_server::SCENARIO, arguments.export.as_deref().is_some_and(is_scenario)),
        ("--memory", resources.memory.is_some()),
        ("--checkpoint", resources.checkpoint.is_some()),
        ("--processes and --hosts", resources.processes.is_some() || resources.is_shared()),
    ])
}

/// Refuses the options that the named patterns of cut links would ignore.
fn validate_for_links(arguments: &Arguments) -> Result<(), Usage> {
    let options = [
        ("--mutant", arguments.mutant.is_some()),
        ("--claim", arguments.claim.is_some()),
        ("--record", arguments.record.is_some()),
    ];
    let Some((option, _)) = options.iter().find(|(_, given)| *given) else { return Ok(()) };
    Err(Usage(format!("{option} applies to slices, not to cut links: leave one of them out")))
}

fn validate_for_record(slices: &[Slice], arguments: &Arguments) -> Result<(), Usage> {
    if arguments.record.is_some() && slices.iter().any(|slice| !slice.deep) {
        let advice = "name only those that `quorate-model list` shows under DEEP SLICES, or none";
        return Err(Usage(format!("--record checks only deep slices: {advice}")));
    }
    Ok(())
}

fn default_slices(arguments: &Arguments) -> Vec<Slice> {
    if arguments.deep {
        [slices::regular(), slices::larger()].concat()
    } else if arguments.all {
        slices::regular()
    } else {
        slices::first()
    }
}

/// The slices of these names. With a claim, each name must have a slice that checks it.
fn named_slices(names: &[String], claim: Option<Claim>) -> Result<Vec<Slice>, Usage> {
    let known: Vec<&str> = slices::all().iter().map(|slice| slice.name).collect();
    let mut chosen = Vec::new();
    for name in names {
        let mut family = slices::family(name);
        if family.is_empty() {
            return Err(unknown("slice", name, &known));
        }

        if let Some(claim) = claim {
            family.retain(|slice| slice.claims.contains(claim));
            if family.is_empty() {
                let advice = format!("`quorate-model claims {claim}` shows where it is");
                return Err(Usage(format!("{claim} is not checked in {name}; {advice}")));
            }
        }
        chosen.extend(family);
    }
    Ok(chosen)
}

/// Drops the other claims of these slices.
fn narrow_to_claim(chosen: &mut [Slice], claim: Claim, arguments: &Arguments) {
    for slice in chosen {
        slice.claims = ClaimSet::of(&[claim]);

        // A mutant has states of its own, and a search ends when its only claim has failed.
        if arguments.mutant.is_some() || slice.declared != Declared::Exhausted {
            slice.pinned = None;
        }

        // The search no longer looks for the expected violation of another claim.
        if matches!(slice.declared, Declared::Violated(other) if other != claim) {
            slice.declared = Declared::Exhausted;
        }
    }
}
