//! Defines the rules of a lane.

use std::fmt;

use quorate_spec::{Duration, Lease, Params, Protocol};
use quorate_testbed::rules::guards::Guards;
use quorate_testbed::rules::mutants::Mutation;

use super::cluster::MS;
use super::setup::SceneSetup;

/// How a leader answers reads.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum ReadMode {
    /// The leader asks a quorum whether it still leads (Read-Index).
    Index,
    /// From a lease that is safe under the allowed clock drift.
    BoundedLease,
    /// From a lease as long as the election timeout, as if all clocks agreed.
    NaiveLease,
}

/// The switches of a lane. The text form has a letter of `psq` for each protection that is on, `b` or
/// `n` for a lease, `w` for a narrow window of election timeouts, and `k` for blocking snapshots, or
/// `0` if there is none. A mutant follows after a hyphen.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Lane {
    pub(crate) pre_vote: bool,
    pub(crate) promise: bool,
    pub(crate) check_quorum: bool,
    pub(crate) reads: ReadMode,
    /// Whether the election timeouts are almost equal.
    pub(crate) narrow: bool,
    /// Whether a server does nothing else while it writes a snapshot.
    pub(crate) blocks: bool,
    pub(crate) mutation: Option<Mutation>,
}

/// The allowed error of a clock's rate for a bounded lease, in parts per million: from half to one
/// and a half times the true speed. Real clocks are much better. A small error would be invisible
/// on the page.
pub(crate) const DRIFT_PPM: u32 = 500_000;

impl Lane {
    /// Parses the text form of a [`Lane`].
    ///
    /// # Errors
    /// What is wrong with the text, as a clause.
    pub(crate) fn parse(text: &str) -> Result<Lane, String> {
        let (switches, mutant) = match text.split_once('-') {
            Some((switches, mutant)) => (switches, Some(mutant)),
            None => (text, None),
        };
        let known = |letter: char| "psqbnwk0".contains(letter);
        if switches.is_empty() || !switches.chars().all(known) {
            return Err(format!(
                "a lane is 0, or any of p (Pre-Vote), s (promise), q (check-quorum), w (narrow window), \
                 k (blocking snapshots), and b or n (a bounded or naive lease), and not {switches:?}"
            ));
        }

        let reads = match (switches.contains('b'), switches.contains('n')) {
            (true, true) => return Err("a lane has one lease at most: b or n".to_owned()),
            (true, false) => ReadMode::BoundedLease,
            (false, true) => ReadMode::NaiveLease,
            (false, false) => ReadMode::Index,
        };
        Ok(Lane {
            pre_vote: switches.contains('p'),
            promise: switches.contains('s'),
            check_quorum: switches.contains('q'),
            reads,
            narrow: switches.contains('w'),
            blocks: switches.contains('k'),
            mutation: mutant.map(parse_mutation).transpose()?,
        })
    }

    /// The lane's protocol: its rules and parameters.
    pub(crate) fn protocol(&self, setup: &SceneSetup) -> Protocol<Guards> {
        Protocol {
            rules: Guards::of(self.mutation).as_in(setup.release),
            params: self.params(setup),
        }
    }

    fn params(&self, setup: &SceneSetup) -> Params {
        let election_timeout = Duration(setup.election * MS);
        let heartbeat = Duration(setup.heartbeat * MS);
        let window = Duration(setup.window * MS);
        let lease = match self.reads {
            ReadMode::Index => None,
            ReadMode::BoundedLease => {
                Some(Lease::longest(election_timeout, DRIFT_PPM, Duration(0)))
            }
            ReadMode::NaiveLease => Some(Lease::longest(election_timeout, 0, Duration(0))),
        };

        Params {
            pre_vote: self.pre_vote,
            stickiness: self.promise,
            check_quorum: self.check_quorum,
            lease,
            election_jitter: if self.narrow { window } else { election_timeout },
            ..Params::new(election_timeout, heartbeat)
        }
    }

    /// A short text for each switch.
    pub(crate) fn switches(&self) -> Vec<String> {
        let election = match (self.pre_vote, self.promise) {
            (true, true) => "Pre-Vote, and no votes while a leader is heard",
            (true, false) => "Pre-Vote only",
            (false, true) => "No Pre-Vote, but no votes while a leader is heard",
            (false, false) => "No Pre-Vote",
        };

        let quorum = if self.check_quorum { "check-quorum on" } else { "check-quorum off" };

        let reads = match self.reads {
            ReadMode::Index => "each read asks a majority (Read-Index)",
            ReadMode::BoundedLease => "reads from a lease that tolerates clocks 50 % off",
            ReadMode::NaiveLease => "reads from a lease that trusts the clocks",
        };

        let mut words = vec![election, quorum, reads];
        if self.narrow {
            words.push("almost equal election timeouts");
        }
        if self.blocks {
            words.push("snapshots that block the server");
        }
        let broken = self.mutation.map(|it| format!("broken on purpose: {}", it.about()));
        words.into_iter().map(str::to_owned).chain(broken).collect()
    }

    /// A title for a lane that is not in the scene.
    pub(crate) fn title(&self) -> String {
        let election = match (self.pre_vote, self.promise) {
            (true, _) => "Pre-Vote",
            (false, true) => "Promise only",
            (false, false) => "Naive election",
        };
        let reads = match self.reads {
            ReadMode::Index => "",
            ReadMode::BoundedLease => ", bounded lease",
            ReadMode::NaiveLease => ", naive lease",
        };
        let broken =
            self.mutation.map_or(String::new(), |mutation| format!(", {}", mutation.name()));
        let quorum = if self.check_quorum { "" } else { ", no check-quorum" };
        let window = if self.narrow { ", narrow window" } else { "" };
        let snapshots = if self.blocks { ", blocking snapshots" } else { "" };
        format!("{election}{quorum}{reads}{window}{snapshots}{broken}")
    }
}

fn parse_mutation(name: &str) -> Result<Mutation, String> {
    Mutation::named(name).ok_or_else(|| match name {
        "NoPreVote" => "NoPreVote is a switch here, and no mutant: leave out the p".to_owned(),
        _ => format!("no mutant is named {name:?}: `quorate-model list` shows all"),
    })
}

impl fmt::Display for Lane {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let switches = [
            ('p', self.pre_vote),
            ('s', self.promise),
            ('q', self.check_quorum),
            ('b', self.reads == ReadMode::BoundedLease),
            ('n', self.reads == ReadMode::NaiveLease),
            ('w', self.narrow),
            ('k', self.blocks),
        ];
        let text: String =
            switches.iter().filter(|(_, on)| *on).map(|(letter, _)| letter).collect();

        f.write_str(if text.is_empty() { "0" } else { &text })?;
        self.mutation.map_or(Ok(()), |mutation| write!(f, "-{}", mutation.name()))
    }
}
