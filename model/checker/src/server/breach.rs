//! Compares what a server does with what a duty expects, and keeps each difference.

use std::fmt::Debug;
use std::panic::Location;

use quorate_spec::property::Claim;
use quorate_spec::{Instant, NodeId};

/// A neglected duty.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Breach {
    /// The claim that the duty is part of.
    pub claim: Claim,
    /// What the server does wrong, as the rest of a sentence that begins with its name.
    pub does: &'static str,
    /// The comparison in the source of the duty.
    pub place: &'static Location<'static>,
    /// What was compared.
    pub subject: &'static str,
    /// The value that the duty demands.
    pub expected: String,
    /// The server's value.
    pub actual: String,
}

impl Breach {
    /// The breach of this server, in sentences.
    #[must_use]
    pub fn sentences(&self, server: NodeId) -> String {
        let Breach { does, place, subject, expected, actual, .. } = self;
        let file = place.file();
        let line = place.line();
        format!(
            "n{server} neglects a duty: it {does}. Expected {subject}: {expected}. Actual: {actual}. \
             If you meant this behaviour, change the duty at {file}:{line}."
        )
    }
}

/// The duties that a server has neglected.
pub(crate) struct Breaches {
    pub(crate) found: Vec<Breach>,
    now: Instant,
}

impl Breaches {
    /// `now` is the time on the server's clock.
    pub(crate) fn at(now: Instant) -> Breaches {
        Breaches { found: Vec::new(), now }
    }

    /// Begins to check a duty. `does` is what the server does if a comparison fails.
    pub(crate) fn duty(&mut self, claim: Claim, does: &'static str) -> Duty<'_> {
        Duty { breaches: self, claim, does, holds: true }
    }
}

/// One duty. Each comparison takes the server's value first. Only the first difference is kept.
pub(crate) struct Duty<'a> {
    breaches: &'a mut Breaches,
    claim: Claim,
    does: &'static str,
    holds: bool,
}

impl Duty<'_> {
    #[track_caller]
    pub(crate) fn equal<T: PartialEq + Debug>(
        &mut self,
        subject: &'static str,
        actual: T,
        expected: T,
    ) {
        if actual != expected {
            self.fail(subject, &actual, "", &expected);
        }
    }

    #[track_caller]
    pub(crate) fn at_least<T: Ord + Debug>(&mut self, subject: &'static str, actual: T, least: T) {
        if actual < least {
            self.fail(subject, &actual, "at least ", &least);
        }
    }

    #[track_caller]
    pub(crate) fn at_most<T: Ord + Debug>(&mut self, subject: &'static str, actual: T, most: T) {
        if actual > most {
            self.fail(subject, &actual, "at most ", &most);
        }
    }

    /// Compares two sequences.
    #[track_caller]
    pub(crate) fn same<T: PartialEq + Debug>(
        &mut self,
        subject: &'static str,
        actual: impl IntoIterator<Item = T>,
        expected: impl IntoIterator<Item = T>,
    ) {
        self.equal(subject, Vec::from_iter(actual), Vec::from_iter(expected));
    }

    #[track_caller]
    pub(crate) fn one_of<T: PartialEq + Debug>(
        &mut self,
        subject: &'static str,
        actual: T,
        allowed: &[T],
    ) {
        if !allowed.contains(&actual) {
            self.fail(subject, &actual, "one of ", &allowed);
        }
    }

    /// For a duty that allows many values. `expected` describes them.
    #[track_caller]
    pub(crate) fn fits(
        &mut self,
        subject: &'static str,
        actual: impl Debug,
        expected: &str,
        fits: bool,
    ) {
        if !fits {
            self.fail(subject, &actual, "", &format_args!("{expected}"));
        }
    }

    #[cold]
    #[track_caller]
    fn fail(
        &mut self,
        subject: &'static str,
        actual: &dyn Debug,
        relation: &str,
        expected: &dyn Debug,
    ) {
        let Duty { claim, does, .. } = *self;
        if self.holds {
            let actual = shown(actual, self.breaches.now);
            let expected = format!("{relation}{}", shown(expected, self.breaches.now));
            let place = Location::caller();
            self.breaches.found.push(Breach { claim, does, place, subject, expected, actual });
        }
        self.holds = false;
    }
}

/// The value with its instants relative to `now`, because a model's clock has an arbitrary origin.
fn shown(value: &dyn Debug, now: Instant) -> String {
    let text = format!("{value:?}");
    let mut parts = text.split('@');
    let mut shown = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let rest = part.trim_start_matches(|it: char| it.is_ascii_digit());
        shown += &match part[..part.len() - rest.len()].parse::<u64>() {
            Ok(u64::MAX) => format!("@never{rest}"),
            Ok(at) => format!("@now{:+}{rest}", i128::from(at) - i128::from(now.0)),
            Err(_) => format!("@{part}"),
        };
    }
    shown
}
