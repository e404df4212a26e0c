//! The arguments with which `check` and `explore` take a user's cluster, and the search of that cluster.

pub(super) mod file;
mod flags;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use indicatif::ProgressBar;
use quorate_checker::search::resources::Resources;
use quorate_checker::slices::{self, custom::ClusterSettings};
use quorate_checker::state_space::slice::Slice;
use quorate_checker::{CheckOutcome, ClusterCheck, SettingError};
use quorate_model::ledger::results::Record;
use quorate_model::ledger::vetted::{CLAIMS, are_vetted};
use quorate_spec::property::Claim;
use quorate_testbed::rules::mutants::{Mutation, claim_of_actor_property};

use self::flags::SettingFlags;
use super::{Usage, folded, number_of_threads, slice_named, spinner};

/// Without a time limit, a cluster that is too large would never get its answer.
const DEFAULT_SECONDS: u64 = 60;

const DEFAULT_RUNS: u64 = 10_000;

/// A flag, and a setting of the file or the slice that would keep the flag from taking effect.
const OVERRULED: [(&str, &str); 3] =
    [("quorum", "election-quorum"), ("quorum", "commit-quorum"), ("only", "skip")];

#[derive(clap::Args)]
#[group(skip)]
#[command(next_help_heading = "Limits and simulation")]
pub(super) struct ClusterArguments {
    /// Read the cluster from this TOML file; flags override it. `list NAME --toml` prints a start
    #[arg(long, value_name = "FILE", help_heading = None::<&str>)]
    pub(super) file: Option<PathBuf>,
    /// The number of checker threads (default: one for each core)
    #[arg(long, value_name = "N", value_parser = number_of_threads)]
    pub(super) threads: Option<usize>,
    /// Stop after this many seconds; the result is then INCOMPLETE (default: 60 for your own cluster,
    /// unless it has a checkpoint or several processes)
    #[arg(long, value_name = "SECONDS", value_parser = seconds)]
    pub(super) time_limit: Option<u64>,
    /// Stop at the first depth with more states than this
    #[arg(long, value_name = "N", value_parser = positive)]
    max_states: Option<u64>,
    /// Check only runs of up to this many steps (default with --simulate: 100)
    #[arg(long, value_name = "N", value_parser = positive)]
    max_steps: Option<u64>,
    /// Make random runs instead of visiting every state, and shorten a run that fails
    #[arg(long)]
    pub(super) simulate: bool,
    /// The number of random runs (default: 10000)
    #[arg(long, value_name = "N", value_parser = positive, requires = "simulate")]
    runs: Option<u64>,
    /// The seed of the random runs (default: 0)
    #[arg(long, value_name = "N", requires = "simulate")]
    seed: Option<u64>,
    #[command(flatten)]
    settings: SettingFlags,
}

fn seconds(text: &str) -> Result<u64, String> {
    text.parse().map_err(|_| "give a whole number of seconds".to_owned())
}

fn positive(text: &str) -> Result<u64, String> {
    let number = text.parse().ok().filter(|number| *number > 0);
    number.ok_or_else(|| "give a whole number, 1 or more".to_owned())
}

/// How the command lets a search run.
pub(super) struct SearchMeans {
    pub(super) threads: usize,
    pub(super) resources: Resources,
    /// Whether symmetry needs no confirmation, even if the code was edited.
    pub(super) trusts_guesses: bool,
}

/// A user's cluster.
pub(super) struct DescribedCluster {
    settings: ClusterSettings,
    /// What precedes the name of a setting in an error: its file and line, or the dashes of a flag.
    origins: BTreeMap<&'static str, String>,
}

impl ClusterArguments {
    /// Whether some argument makes this the check of a user's cluster.
    pub(super) fn is_given(&self) -> bool {
        self.describes() || self.wants_actors() || self.has_limits()
    }

    /// Whether a file or a flag describes a cluster. `--actors` alone chooses a model of a slice.
    pub(super) fn describes(&self) -> bool {
        self.file.is_some() || self.settings.0.iter().any(|it| *it != ("actors", "true".to_owned()))
    }

    pub(super) fn wants_actors(&self) -> bool {
        self.settings.get("actors") == Some("true")
    }

    /// Whether there is an option that only the project's own search of a single cluster has.
    pub(super) fn has_limits(&self) -> bool {
        self.simulate || self.max_states.or(self.max_steps).is_some()
    }

    /// The first of the settings and limits that was given, as its flag.
    pub(super) fn first_given(&self) -> String {
        if let Some((name, value)) = self.settings.0.first() {
            return if value == "false" { format!("--no-{name}") } else { format!("--{name}") };
        }

        let options = [
            ("file", self.file.is_some()),
            ("simulate", self.simulate),
            ("max-states", self.max_states.is_some()),
            ("max-steps", self.max_steps.is_some()),
        ];
        let first = options.into_iter().find(|(_, given)| *given).map(|(name, _)| name);
        format!("--{}", first.unwrap_or_default())
    }

    /// Whether an option was given that only a search has.
    pub(super) fn steers_search(&self) -> bool {
        self.has_limits() || self.time_limit.is_some() || self.threads.is_some()
    }

    pub(super) fn time(&self) -> Duration {
        Duration::from_secs(self.time_limit.unwrap_or(DEFAULT_SECONDS))
    }

    /// The cluster of the named slice or of the file, changed by the flags. It checks only `claim`, if
    /// there is one.
    pub(super) fn cluster(
        &self,
        name: Option<&str>,
        claim: Option<Claim>,
    ) -> Result<DescribedCluster, Usage> {
        let settings = match name {
            Some(name) => self.settings_of_slice(name)?,
            None => ClusterSettings::default(),
        };
        let mut cluster = DescribedCluster { settings, origins: BTreeMap::new() };

        // Each step overrides the settings of the steps before it.
        if let Some(path) = &self.file {
            cluster.apply_file(path)?;
        }
        cluster.apply_flags(&self.settings, claim)?;
        if let Some(claim) = claim {
            cluster.apply_claim(claim, &self.settings)?;
        }
        Ok(cluster)
    }

    /// The settings of the slice from which a user's cluster starts.
    fn settings_of_slice(&self, name: &str) -> Result<ClusterSettings, Usage> {
        if self.file.is_some() {
            return Err(Usage(format!("the file already says what to check: leave out {name}")));
        }

        let is_family = slices::named(name).is_none() && !slices::family(name).is_empty();
        if name.starts_with("links") || is_family {
            return Err(Usage(format!(
                "settings and limits apply to one slice, and {name} is not one: leave out {}, or choose from `quorate-model list`",
                self.first_given()
            )));
        }

        Ok(ClusterSettings::of_slice(&slice_named(name)?))
    }

    /// Refuses the options that Stateright's search would ignore.
    pub(super) fn validate_for_stateright(&self) -> Result<(), Usage> {
        let why = "Stateright's search has only --time-limit and --memory: leave out --simulate, \
                   --max-states and --max-steps, or search without --actors and --stateright";
        if self.has_limits() { Err(Usage(why.to_owned())) } else { Ok(()) }
    }

    /// Searches or simulates the cluster, and shows the progress meanwhile.
    pub(super) fn search(
        &self,
        cluster: &DescribedCluster,
        mutation: Option<Mutation>,
        means: SearchMeans,
    ) -> Result<CheckOutcome, Usage> {
        let (check, bar) = self.equip(cluster.check(mutation), means);
        let outcome = if self.simulate {
            check.simulate(self.runs.unwrap_or(DEFAULT_RUNS), self.seed.unwrap_or(0))
        } else {
            check.run()
        };

        bar.finish_and_clear();
        outcome.map_err(|error| cluster.refuse(&error))
    }

    /// The check with these means and the limits, and the line that shows its progress.
    pub(super) fn equip(
        &self,
        check: ClusterCheck,
        SearchMeans { threads, resources, trusts_guesses }: SearchMeans,
    ) -> (ClusterCheck, ProgressBar) {
        let is_long = resources.checkpoint.is_some() || resources.workers.is_some();
        let has_changed = !are_vetted(CLAIMS) || Record::built_in().is_of_other_code();
        let is_edited = has_changed && !trusts_guesses;
        let check = check.threads(threads).resources(resources).edited(is_edited);
        let mut check = self.with_limits(check, is_long);

        let bar = spinner();
        if !bar.is_hidden() {
            let bar = bar.clone();
            check = check.on_progress(move |progress| bar.set_message(progress.to_string()));
        }
        (check, bar)
    }

    /// Adds the limits to a check. A long check has no default time limit.
    fn with_limits(&self, mut check: ClusterCheck, is_long: bool) -> ClusterCheck {
        if self.time_limit.is_some() || !is_long {
            check = check.time_limit(self.time());
        }
        if let Some(states) = self.max_states {
            check = check.max_states(usize::try_from(states).unwrap_or(usize::MAX));
        }
        if let Some(steps) = self.max_steps {
            check = check.max_steps(usize::try_from(steps).unwrap_or(usize::MAX));
        }
        check
    }
}

impl DescribedCluster {
    fn apply_file(&mut self, path: &Path) -> Result<(), Usage> {
        for file::FileSetting { name, value, line } in file::read(path)? {
            self.set(name, &value, format!("{}, line {line}: ", path.display()))?;
        }
        Ok(())
    }

    fn apply_flags(&mut self, flags: &SettingFlags, claim: Option<Claim>) -> Result<(), Usage> {
        for (flag, overruled) in OVERRULED {
            // `--claim` sets `only` too.
            if flags.get(flag).is_some() || (flag == "only" && claim.is_some()) {
                self.settings.remove(overruled);
            }
        }

        for (name, value) in &flags.0 {
            self.set(name, value, "--".to_owned())?;
        }
        Ok(())
    }

    /// Makes this claim the only one to check.
    fn apply_claim(&mut self, claim: Claim, flags: &SettingFlags) -> Result<(), Usage> {
        if flags.get("only").is_some_and(|list| !lists_nothing_but(list, claim)) {
            let why = format!("--only has no effect, because --claim checks {claim} alone");
            return Err(Usage(format!("{why}: leave one of them out")));
        }
        self.set("only", claim.name(), "--claim, or --".to_owned())
    }

    fn set(&mut self, name: &'static str, value: &str, origin: String) -> Result<(), Usage> {
        self.origins.insert(name, origin);
        self.settings.set(name, value).map_err(|error| self.refuse(&error))
    }

    /// The slice, if it can be checked under these rules.
    pub(super) fn slice(&self, mutation: Option<Mutation>) -> Result<Slice, Usage> {
        self.check(mutation).slice().map_err(|error| self.refuse(&error))
    }

    /// The check of this cluster, without limits.
    pub(super) fn check(&self, mutation: Option<Mutation>) -> ClusterCheck {
        ClusterCheck::of(self.settings.clone(), mutation)
    }

    /// Prints the notes about the settings. The outcome of a search prints them itself.
    pub(super) fn print_notes(&self) {
        // Standard output may belong to a document.
        for note in self.check(None).notes() {
            eprintln!("{}", folded(&format!("Note: {note}")));
        }
    }

    /// The search for a disruption, if the cluster needs one beside that of its slice.
    pub(super) fn disruption(&self, mutation: Option<Mutation>) -> Option<ClusterCheck> {
        self.check(mutation).disruption()
    }

    /// Whether the user has chosen the claims.
    pub(super) fn names_claims(&self) -> bool {
        self.settings.get("only").is_some()
    }

    fn refuse(&self, error: &SettingError) -> Usage {
        Usage(format!("{}{error}", self.origins.get(error.setting()).map_or("", String::as_str)))
    }
}

/// Whether a list with commas has only this claim, under its own name or under the actor model's.
fn lists_nothing_but(list: &str, claim: Claim) -> bool {
    list.split(',').map(str::trim).all(|name| {
        name.eq_ignore_ascii_case(claim.name()) || claim_of_actor_property(name) == Some(claim)
    })
}
