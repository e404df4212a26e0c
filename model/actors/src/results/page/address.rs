//! Writes and reads the part of a page's address after the `#`.
//!
//! ```text
//! scenario=lease&bug=LongLease&terms=2&in-flight=1&crashes=0&goal=NoStaleRead&steps=3.0.2&step=2&check=5f0c19ab
//! ```
//!
//! `steps` has the number of each chosen action, and `step` selects a state on that path. An address
//! without `steps` asks for a search for its goal. `check` comes last, so that a cut address lacks it.
//! It is a hash of the actions themselves, so it also fails if their numbers mean other actions now.

use quorate_spec::Term;
use quorate_testbed::server::narrate::joined;
use xxhash_rust::xxh3::xxh3_64;

use super::PHANTOM;
use crate::results::DEFAULT_SEED;
use crate::results::commands::{PROGRAM, Program, arguments, quoted};
use crate::{BUGS, Bug, Scenario};

const CHECK_DIGITS: usize = 8;

/// The scenario, the bounds and the bug that an address belongs to.
#[derive(Clone, PartialEq)]
pub(super) struct Subject {
    scenario: String,
    bug: Bug,
    terms: u64,
    in_flight: Option<usize>,
    crashes: Option<u8>,
}

/// An address that is whole. Its steps may still be impossible.
pub(super) struct Address<'a> {
    pub(super) subject: Subject,
    /// As [`encoded`] writes it.
    pub(super) goal: Option<&'a str>,
    /// The numbers of the actions, and how many of them lead to the selected state.
    pub(super) path: Option<(Vec<usize>, usize)>,
    pub(super) check: &'a str,
}

impl Address<'_> {
    /// `None` if the text is cut or damaged.
    pub(super) fn parse(text: &str) -> Option<Address<'_>> {
        let (fields, check) = text.rsplit_once("&check=")?;
        if check.len() != CHECK_DIGITS || !check.bytes().all(|it| it.is_ascii_hexdigit()) {
            return None;
        }

        let field = |name: &str| {
            fields.split('&').find_map(|field| field.strip_prefix(name)?.strip_prefix('='))
        };
        let mut bugs = BUGS.iter().map(|(bug, ..)| *bug);
        let subject = Subject {
            scenario: field("scenario")?.to_owned(),
            bug: match field("bug") {
                Some(name) => bugs.find(|bug| format!("{bug:?}") == name)?,
                None => Bug::None,
            },
            terms: field("terms")?.parse().ok()?,
            in_flight: match field("in-flight")? {
                "any" => None,
                most => Some(most.parse().ok()?),
            },
            crashes: match field("crashes")? {
                "any" => None,
                most => Some(most.parse().ok()?),
            },
        };

        let path = match field("steps") {
            Some(steps) => {
                let numbers = steps.split_terminator('.').map(|it| it.parse().ok());
                let numbers: Vec<usize> = numbers.collect::<Option<_>>()?;
                let selected = field("step")?.parse().ok().filter(|it| *it <= numbers.len())?;
                Some((numbers, selected))
            }
            None => None,
        };
        Some(Address { subject, goal: field("goal"), path, check })
    }
}

impl Subject {
    pub(super) fn of(scenario: &Scenario, bug: Bug) -> Subject {
        let Scenario { name, max_term, crashes, .. } = *scenario;
        let in_flight = scenario.message_bound();
        Subject { scenario: encoded(name), bug, terms: max_term.0, in_flight, crashes }
    }

    /// The address of a state on a path. `check` comes from [`check_of`].
    pub(super) fn state(
        &self,
        goal: Option<&str>,
        numbers: &[usize],
        selected: usize,
        check: &str,
    ) -> String {
        let steps = joined(numbers, ".");
        format!("#{}&steps={steps}&step={selected}&check={check}", self.fields(goal))
    }

    /// The address that searches for a run to this goal.
    pub(super) fn search(&self, goal: &str) -> String {
        format!("#{}&check={}", self.fields(Some(goal)), check_of([]))
    }

    fn fields(&self, goal: Option<&str>) -> String {
        let mut fields = vec![format!("scenario={}", self.scenario)];
        if self.bug != Bug::None {
            fields.push(format!("bug={:?}", self.bug));
        }
        fields.push(format!("terms={}", self.terms));
        fields.push(
            self.in_flight.map_or("in-flight=any".into(), |most| format!("in-flight={most}")),
        );
        fields.push(self.crashes.map_or("crashes=any".into(), |most| format!("crashes={most}")));
        fields.extend(goal.map(|name| format!("goal={}", encoded(name))));
        fields.join("&")
    }

    /// The words that name the subject on the command line. `None` for an unknown scenario, because an
    /// address can come from anybody, and its text must not reach a command.
    pub(super) fn arguments(&self) -> Option<String> {
        if self.scenario == PHANTOM {
            return Some(format!("{PHANTOM}{}", self.bug_as_word()));
        }
        Some(arguments(&self.known_scenario()?, self.bug, DEFAULT_SEED))
    }

    /// The command that serves the subject, after a search for the goal if there is one.
    pub(super) fn command(&self, goal: Option<&str>) -> Option<String> {
        if self.scenario == PHANTOM {
            let program = Program::Phantom;
            return Some(format!("{program} explore{}", self.bug_as_word()));
        }
        let goal = goal.map_or(String::new(), |name| format!(" {}", quoted(name)));
        Some(format!("{PROGRAM} explore {}{goal}", self.arguments()?))
    }

    /// Whether `explore` should search for the goal of an address. Without a bug it needs no search, and
    /// with one the goal ends its search early. But walks with another seed may miss that goal.
    pub(super) fn opens_by_its_goal(&self) -> bool {
        self.bug != Bug::None && self.known_scenario().is_some_and(|it| !it.is_sampled())
    }

    fn known_scenario(&self) -> Option<Scenario> {
        let Subject { terms, in_flight, crashes, .. } = *self;
        let usual = Scenario::named(&self.scenario)?;
        let in_flight = usual.message_bound().and(in_flight).unwrap_or(usual.in_flight);
        Some(Scenario { max_term: Term(terms), in_flight, crashes, ..usual })
    }

    fn bug_as_word(&self) -> String {
        if self.bug == Bug::None { String::new() } else { format!(" {:?}", self.bug) }
    }
}

/// The check of a path whose actions have these keys.
pub(super) fn check_of<'a>(keys: impl IntoIterator<Item = &'a str>) -> String {
    let hash = xxh3_64(joined(keys, "\n").as_bytes());
    format!("{:0CHECK_DIGITS$x}", hash as u32)
}

/// A name in characters that no browser changes. A user's property may have a name such as "commit<last".
pub(super) fn encoded(name: &str) -> String {
    let encode = |byte: u8| {
        if byte.is_ascii_alphanumeric() || b"-_.".contains(&byte) {
            char::from(byte).to_string()
        } else {
            format!("%{byte:02X}")
        }
    };
    name.bytes().map(encode).collect()
}
