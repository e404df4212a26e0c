//! Reads the command line.

use std::error::Error;
use std::path::PathBuf;
use std::thread;
use std::time::Instant;

use quorate_actors::results::page::{DEFAULT_ADDRESS, Reserved, reserve};
use quorate_actors::search::{DEFAULT_SEED, slow_conditions};
use quorate_actors::{
    BUGS, Bug, DEEP, REFINES, RaftModel, SCENARIOS, Scenario, WALKS, every_change, families,
    model_for, symbolic_defaults, symbolic_families,
};
use quorate_spec::Term;

use crate::files;
use crate::help::{ALIASES, EVERY_CHANGE, properties, unknown};
use crate::options::OPTIONS;

pub(crate) struct Request {
    /// The scenarios that the user has named.
    named: Vec<Scenario>,
    pub(crate) bounds: Bounds,
    pub(crate) address: Option<String>,
    pub(crate) allows_remote: bool,
    pub(crate) export: Option<PathBuf>,
    pub(crate) trace: Option<PathBuf>,
    /// The names and options on the command line, without the values that follow options.
    pub(crate) words: Vec<String>,
    pub(crate) bug: Bug,
    pub(crate) property: Option<&'static str>,
    pub(crate) seed: Option<u64>,
    pub(crate) time_limit: Option<Instant>,
    pub(crate) memory: Option<u64>,
    pub(crate) threads: usize,
    pub(crate) deep: bool,
    pub(crate) explore: bool,
    pub(crate) json: bool,
    pub(crate) verbose: bool,
    pub(crate) coverage: bool,
}

/// The bounds that replace those of each scenario.
#[derive(Default)]
pub(crate) struct Bounds {
    pub(crate) terms: Option<usize>,
    pub(crate) in_flight: Option<usize>,
    /// `Some(None)` allows any number.
    pub(crate) crashes: Option<Option<u8>>,
    pub(crate) steps: Option<usize>,
    pub(crate) skips_monitor: bool,
}

impl Request {
    pub(crate) fn parse(words: &[String]) -> Result<Request, String> {
        let mut request = Request {
            named: Vec::new(),
            bounds: Bounds::default(),
            address: None,
            allows_remote: false,
            export: None,
            trace: None,
            words: Vec::new(),
            bug: Bug::None,
            property: None,
            seed: None,
            time_limit: None,
            memory: None,
            threads: thread::available_parallelism().map_or(1, usize::from),
            deep: false,
            explore: false,
            json: false,
            verbose: false,
            coverage: false,
        };

        let mut words = words.iter().map(String::as_str);
        while let Some(word) = words.next() {
            request.words.push(word.to_owned());
            match word {
                "explore" => request.explore = true,
                _ if word.starts_with('-') => request.set(word, &mut words)?,
                _ => request.add_name(word)?,
            }
        }

        files::check_combination(&request)?;
        if request.deep {
            request.deepen()?;
        }
        request.check_combination()?;
        request.check_any_network()?;
        if request.explore {
            request.check_explore()?;
        }
        Ok(request)
    }

    /// The scenarios to search, with the user's bounds.
    pub(crate) fn scenarios(&self) -> Vec<Scenario> {
        let scenarios = match self.scenario_for_the_bug() {
            _ if !self.named.is_empty() => self.named.clone(),
            _ if self.deep => DEEP.to_vec(),
            Some(scenario) => vec![scenario],
            None if self.why_not_symbolic().is_some() => [&SCENARIOS[..], &WALKS].concat(),
            None => [&SCENARIOS[..], &symbolic_defaults(), &WALKS].concat(),
        };
        scenarios.into_iter().map(|scenario| self.bounds.applied_to(scenario)).collect()
    }

    /// A scenario that catches the planted bug.
    fn scenario_for_the_bug(&self) -> Option<Scenario> {
        // A scenario that shows a bug's harm also has its wrong step.
        let harm = self.property.filter(|name| *name != REFINES);
        let (_, name, _) = BUGS.iter().find(|(bug, _, broken)| {
            *bug == self.bug && harm.is_none_or(|wanted| broken.contains(&wanted))
        })?;
        Scenario::named(name)
    }

    /// Why this is the default check without its symbolic searches, if it is.
    pub(crate) fn why_not_symbolic(&self) -> Option<&'static str> {
        if !self.named.is_empty() || self.deep || self.scenario_for_the_bug().is_some() {
            None
        } else if self.coverage {
            Some("they count no steps")
        } else if self.bug != Bug::None {
            Some("a planted bug can keep them from ending")
        } else if !slow_conditions(&self.model(symbolic_defaults()[0])).is_empty() {
            Some(
                "your own or edited condition could read their endless messages. If it reads none, add it to YOUR_OWN in search/symbolic/reads.rs",
            )
        } else {
            None
        }
    }

    /// The model that a search of this scenario takes.
    pub(crate) fn model(&self, scenario: Scenario) -> RaftModel {
        model_for(scenario, self.bug, self.property)
    }

    /// The scenario that `explore` shows from its start. `remove` has all that the model is about.
    pub(crate) fn scenario_to_open(&self) -> Scenario {
        let known = if self.deep { DEEP } else { &SCENARIOS };
        let default = *known.iter().find(|it| it.name == "remove").expect("the scenario exists");
        self.bounds.applied_to(self.named.first().copied().unwrap_or(default))
    }

    pub(crate) fn seed(&self) -> u64 {
        self.seed.unwrap_or(DEFAULT_SEED)
    }

    /// Whether `explore` serves a scenario from its start, without a search.
    pub(crate) fn only_opens(&self) -> bool {
        self.explore && self.bug == Bug::None && self.property.is_none()
    }

    pub(crate) fn reserve_address(&self) -> Result<Reserved, Box<dyn Error>> {
        reserve(self.address.as_deref().unwrap_or(DEFAULT_ADDRESS), self.allows_remote)
    }

    /// Whether the check has all scenarios of `--deep`.
    pub(crate) fn is_whole_deep_check(&self) -> bool {
        self.deep && self.named.is_empty()
    }

    /// Replaces each named scenario by that scenario of `--deep`.
    fn deepen(&mut self) -> Result<(), String> {
        if self.bounds.in_flight.is_some() {
            return Err("--deep has 2 messages in flight. Leave out --deep or --in-flight.".into());
        }

        for scenario in &mut self.named {
            let name = scenario.name;
            let Some(deep) = DEEP.iter().find(|it| it.name == name) else {
                return Err(format!("--deep leaves out `{name}`. Run it without --deep."));
            };
            *scenario = *deep;
        }
        Ok(())
    }

    fn add_name(&mut self, word: &str) -> Result<(), String> {
        // A user's property may have the name of an alias, because `--help` lists none.
        let is_property = properties().contains(&word);
        let alias = ALIASES.iter().find(|(alias, _)| *alias == word && !is_property);
        let name = alias.map_or(word, |(_, name)| name);

        let bug = BUGS.iter().map(|(bug, ..)| *bug).find(|bug| format!("{bug:?}") == name);
        let property = properties().into_iter().find(|property| *property == name);

        // A user's property may be older than a family with its name.
        let family = scenarios_of_family(name).filter(|_| !is_property);
        let scenarios = Scenario::named(name).map(|it| vec![it]).or(family);

        match (scenarios, bug, property) {
            (Some(mut scenarios), ..) => {
                // The states of a second search would count twice.
                scenarios.retain(|it| !self.named.contains(it));
                self.named.extend(scenarios);
            }
            (_, Some(bug), _) if self.bug == Bug::None => self.bug = bug,
            (.., Some(_)) if self.property.is_none() => self.property = property,
            (None, None, None) => return Err(unknown(word)),
            _ => return Err("Name at most one bug and one property.".into()),
        }
        Ok(())
    }

    /// The value follows an equals sign, or is the next word.
    fn set<'a>(
        &mut self,
        word: &'a str,
        rest: &mut impl Iterator<Item = &'a str>,
    ) -> Result<(), String> {
        let (name, attached) =
            word.split_once('=').map_or((word, None), |(name, value)| (name, Some(value)));
        let flag =
            OPTIONS.iter().find(|it| it.names.contains(&name)).ok_or_else(|| unknown(name))?;

        let value = match (flag.value, attached) {
            (None, Some(_)) => return Err(format!("{name} takes no value.")),
            (Some(_), None) => rest.next(),
            _ => attached,
        };
        (flag.set)(self, value.unwrap_or_default()).map_err(|need| format!("{name} needs {need}."))
    }

    fn check_combination(&self) -> Result<(), &'static str> {
        let is_misplaced = if self.explore { self.json } else { self.address.is_some() };
        if is_misplaced {
            return Err("--address needs `explore`, and --json works only without it.");
        }

        if self.allows_remote && !self.explore {
            return Err("--allow-remote needs `explore`.");
        }

        if self.bounds.skips_monitor && self.property == Some(REFINES) {
            return Err("Refines needs the monitor. Leave out Refines or --no-refines.");
        }

        let scenarios = self.scenarios();
        if self.bounds.steps.is_some() && !scenarios.iter().any(Scenario::is_sampled) {
            return Err("--steps is for random walks, such as walk3. A search visits every state.");
        }

        if self.seed.is_some() && !scenarios.iter().any(Scenario::is_sampled) {
            return Err("--seed is for random walks, such as walk3. A search visits every state.");
        }

        if self.coverage && scenarios.iter().any(Scenario::is_symbolic) {
            return Err(
                "The symbolic search counts no steps. Leave out --coverage, or name another scenario.",
            );
        }

        // Stateright keeps a whole run for each open state, so deep searches use up the memory in seconds.
        if scenarios.iter().any(|it| !it.is_sampled() && it.max_term > Term(10)) {
            return Err("A search takes at most 10 terms. For more, name a walk, such as race3.");
        }
        Ok(())
    }

    /// Refuses what a named scenario on any network would ignore, or could not judge.
    fn check_any_network(&self) -> Result<(), String> {
        for scenario in self.named.iter().filter(|it| it.is_any_network) {
            let name = scenario.name;
            if self.bounds.in_flight.is_some() && scenario.message_bound().is_none() {
                return Err(format!("`{name}` has no bound on messages. Leave out --in-flight."));
            }

            let slow = slow_conditions(&self.model(*scenario));
            if let Some(condition) = slow.first().filter(|_| !self.only_opens()) {
                return Err(format!(
                    "{condition} is your own or edited condition, and could read the endless messages of \
                     `{name}`. If it reads none, add it to YOUR_OWN in search/symbolic/reads.rs."
                ));
            }
        }
        Ok(())
    }

    /// Refuses what a page would ignore.
    fn check_explore(&self) -> Result<(), String> {
        if self.verbose || self.coverage {
            return Err("-v and --coverage add to a report. Leave them out, or `explore`.".into());
        }
        if !self.only_opens() {
            return Ok(());
        }

        if let [first, second, ..] = self.named[..] {
            return Err(format!(
                "`explore` opens one scenario, but you have named `{}` and `{}`. Name only one, or add a \
                 bug or a property to search for.",
                first.name, second.name
            ));
        }

        let has_limit = self.time_limit.is_some() || self.memory.is_some();
        if has_limit || self.seed.is_some() || self.bounds.steps.is_some() {
            return Err("--time-limit, --memory, --seed and --steps need a search. Add a bug or a property, \
                 or leave them out."
                .into());
        }
        Ok(())
    }
}

/// The scenarios of this family, or of `every-change`.
fn scenarios_of_family(name: &str) -> Option<Vec<Scenario>> {
    if name == EVERY_CHANGE {
        return Some(every_change().collect());
    }
    let mut all = families().chain(symbolic_families());
    all.find(|(family, _)| *family == name).map(|(_, scenarios)| scenarios.to_vec())
}

impl Bounds {
    fn applied_to(&self, usual: Scenario) -> Scenario {
        let mut scenario = Scenario {
            max_term: self.terms.map_or(usual.max_term, |terms| Term(terms as u64)),
            in_flight: usual.message_bound().and(self.in_flight).unwrap_or(usual.in_flight),
            crashes: self.crashes.unwrap_or(usual.crashes),
            is_monitored: !self.skips_monitor,
            ..usual
        };
        if usual.is_sampled() {
            scenario.steps = self.steps.unwrap_or(usual.steps);
        }

        // Other bounds may leave no room for a witness, and that is no fault of the protocol.
        let numbers = |it: &Scenario| (it.max_term, it.in_flight, it.crashes, it.steps);
        if numbers(&scenario) != numbers(&usual) {
            scenario.witnesses = &[];
        }
        scenario
    }
}
