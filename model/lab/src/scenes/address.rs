//! Writes a run as the query of a URL, and reads it back:
//! `scene=pre-vote&seed=7&script=600.isolate.2_2600.heal`.
//!
//! A missing part has the value of the scene. No character needs an escape in a URL.

use std::fmt::Write;

use quorate_testbed::server::narrate::joined;

use super::lane::Lane;
use super::scene::SCENES;
use super::script::ScriptEvent;
use super::setup::{LONGEST, SceneSetup};

/// Why a query does not describe a run, and what to do.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum QueryError {
    /// There is no scene with this name.
    #[error("There is no scene {0:?}. The scenes are {known}.", known = known())]
    UnknownScene(String),
    /// A part of the query is unknown.
    #[error("The link says {0:?}, which means nothing here. Was it cut off, or typed by hand?")]
    UnknownPart(String),
    /// A value is not a number, or is out of range.
    #[error("The link says {name}={value:?}; {name} is a whole number from {least} to {most}.")]
    NotANumber {
        /// The name of the part.
        name: &'static str,
        /// The text in the query.
        value: String,
        /// The smallest allowed value.
        least: u64,
        /// The largest allowed value.
        most: u64,
    },
    /// The round trips are invalid.
    #[error(
        "The link says trips={0:?}; it needs a time from 0 to {LONGEST_TRIP} ms for each server, \
         with points between them."
    )]
    BadTrips(String),
    /// A lane is invalid.
    #[error("The link's lane {0:?} cannot be run: {1}.")]
    BadLane(String, String),
    /// The number of lanes is not supported.
    #[error("The link has {0} lanes; one to three can be shown.")]
    Lanes(usize),
    /// An event of the script is invalid.
    #[error("The link's event {0:?} cannot be done: {1}.")]
    BadEvent(String, String),
    /// An event comes after the end of every possible run.
    #[error("The link's event {0:?} is later than {LONGEST} ms, when every run has ended.")]
    TooLate(String),
    /// The script has too many events.
    #[error("The link's script has more than {MOST_EVENTS} events.")]
    TooManyEvents,
    /// The query is too long.
    #[error("The link is longer than {LONGEST_QUERY} characters. Was something pasted into it?")]
    TooLong,
}

/// The maximum round trip to a server, in milliseconds.
const LONGEST_TRIP: u64 = 1_000;
/// The maximum number of events in a script.
const MOST_EVENTS: usize = 200;
/// The maximum length of a query.
const LONGEST_QUERY: usize = 8_000;

fn known() -> String {
    joined(SCENES.iter().map(|scene| scene.id), ", ")
}

/// A number of the setup: its name in a query, its field, and its smallest and largest value.
type Number = (&'static str, fn(&mut SceneSetup) -> &mut u64, u64, u64);
const NUMBERS: [Number; 11] = [
    ("seed", |setup| &mut setup.seed, 0, 999_999),
    ("servers", |setup| &mut setup.servers, 1, 7),
    ("voters", |setup| &mut setup.voters, 1, 7),
    ("end", |setup| &mut setup.end, 100, LONGEST),
    ("election", |setup| &mut setup.election, 100, 5_000),
    ("window", |setup| &mut setup.window, 1, 5_000),
    ("heartbeat", |setup| &mut setup.heartbeat, 10, 1_000),
    ("latency", |setup| &mut setup.latency, 1, 500),
    ("writes", |setup| &mut setup.writes, 0, 10_000),
    ("reads", |setup| &mut setup.reads, 0, 10_000),
    ("reader", |setup| &mut setup.reader, 0, 6),
];
/// The shortest interval between two writes or reads, in milliseconds.
const SHORTEST_INTERVAL: u64 = 20;

impl SceneSetup {
    /// Parses the query of a URL.
    ///
    /// # Errors
    /// A sentence about what is wrong with the query, for the person who followed the link.
    pub fn parse(query: &str) -> Result<SceneSetup, QueryError> {
        if query.len() > LONGEST_QUERY {
            return Err(QueryError::TooLong);
        }

        let mut parts = Vec::new();
        for part in query.split('&').filter(|part| !part.is_empty()) {
            parts.push(part.split_once('=').ok_or_else(|| QueryError::UnknownPart(part.into()))?);
        }

        let id = parts.iter().find(|(name, _)| *name == "scene").map_or(SCENES[0].id, |(_, id)| id);
        let scene = SCENES.iter().find(|scene| scene.id == id);
        let scene = scene.ok_or_else(|| QueryError::UnknownScene(id.to_owned()))?;
        let mut setup = SceneSetup::of(scene);

        // Parse the events last, because they need the number of servers.
        let mut script = None;
        for (name, value) in parts {
            match name {
                "scene" => {}
                "lanes" => setup.lanes = lanes(value)?,
                "trips" => setup.trips = trips(value)?,
                "script" => script = Some(value),
                _ => setup.take_number(name, value)?,
            }
        }

        setup.voters = setup.voters.min(setup.servers);
        setup.reader = setup.reader.min(setup.servers - 1);
        if let Some(last) = setup.trips.last().copied() {
            setup.trips.resize(setup.servers as usize, last);
        }

        if let Some(script) = script {
            setup.script = events(script, setup.servers as usize)?;
        } else if setup.servers < setup.scene.servers {
            // Parsing again refuses a scene whose own script names a server that is now missing.
            setup.script = events(setup.scene.script, setup.servers as usize)?;
        }
        Ok(setup)
    }

    fn take_number(&mut self, name: &str, value: &str) -> Result<(), QueryError> {
        let known = NUMBERS.iter().find(|(known, ..)| *known == name);
        let Some((name, field, least, most)) = known else {
            return Err(QueryError::UnknownPart(format!("{name}={value}")));
        };

        // An interval of 0 turns the client off.
        let is_interval = matches!(*name, "writes" | "reads");
        let number = value.parse().ok().filter(|number| (*least..=*most).contains(number));
        let number =
            number.filter(|number| !is_interval || *number == 0 || *number >= SHORTEST_INTERVAL);
        let Some(number) = number else {
            let least = if is_interval { SHORTEST_INTERVAL } else { *least };
            return Err(QueryError::NotANumber {
                name,
                value: value.to_owned(),
                least,
                most: *most,
            });
        };

        *field(self) = number;
        Ok(())
    }

    /// The shortest query that describes this run.
    #[must_use]
    pub fn address(&self) -> String {
        let mut text = format!("scene={}&seed={}", self.scene.id, self.seed);
        // The accessors in `NUMBERS` need mutable setups.
        let mut mine = self.clone();
        let mut usual = SceneSetup::of(self.scene);

        // The first number is the seed, which is already written. Writing into a String cannot fail.
        for (name, field, ..) in NUMBERS.iter().skip(1) {
            let value = *field(&mut mine);
            if value != *field(&mut usual) {
                let _ = write!(text, "&{name}={value}");
            }
        }

        if self.lanes != usual.lanes {
            let _ = write!(text, "&lanes={}", joined(&self.lanes, "_"));
        }
        if self.trips != usual.trips {
            let _ = write!(text, "&trips={}", joined(&self.trips, "."));
        }

        let _ = write!(text, "&script={}", joined(&self.script, "_"));
        text
    }
}

fn trips(text: &str) -> Result<Vec<u64>, QueryError> {
    let trip = |word: &str| word.parse().ok().filter(|trip| *trip <= LONGEST_TRIP);
    let trips: Option<Vec<u64>> = text.split('.').map(trip).collect();
    trips.ok_or_else(|| QueryError::BadTrips(text.to_owned()))
}

fn lanes(text: &str) -> Result<Vec<Lane>, QueryError> {
    let lane =
        |text: &str| Lane::parse(text).map_err(|why| QueryError::BadLane(text.to_owned(), why));
    let lanes = text.split('_').map(lane).collect::<Result<Vec<_>, _>>()?;
    if (1..=3).contains(&lanes.len()) { Ok(lanes) } else { Err(QueryError::Lanes(lanes.len())) }
}

/// The events, sorted by time.
pub(super) fn events(text: &str, servers: usize) -> Result<Vec<ScriptEvent>, QueryError> {
    let mut events = Vec::new();
    for word in text.split('_').filter(|word| !word.is_empty()) {
        let event = ScriptEvent::parse(word, servers);
        let event = event.map_err(|why| QueryError::BadEvent(word.to_owned(), why))?;
        if event.at > LONGEST {
            return Err(QueryError::TooLate(word.to_owned()));
        }
        events.push(event);
        if events.len() > MOST_EVENTS {
            return Err(QueryError::TooManyEvents);
        }
    }

    events.sort_by_key(|event| event.at);
    Ok(events)
}
