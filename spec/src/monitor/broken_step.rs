//! What a [`Monitor`] keeps of a step that breaks a claim. It has no commands, keys or values: the
//! protocol never sees them.

use alloc::boxed::Box;
use alloc::string::{String, ToString};
use core::fmt;

use super::Monitor;
use crate::durable::Durable;
use crate::effects::{Effects, Input, Outgoing};
use crate::node::Node;
use crate::params::Params;
use crate::property::refines::Broken;
use crate::property::{Claim, ClaimSet};
use crate::types::{Instant, Moment};

/// A step that breaks a claim, with everything that is needed to check it again.
#[derive(Clone, PartialEq, Eq, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct BrokenStep {
    /// The server's own finding, in words.
    found: String,
    observed: Observation,
    monitor: Monitor,
}

/// What the server did.
#[derive(Clone, PartialEq, Eq, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[non_exhaustive]
pub enum Observation {
    /// It started from its disk.
    Start {
        /// The time on its clock.
        now: Instant,
    },
    /// It took a step.
    Step {
        /// The time on its clock, and the random number.
        moment: Moment,
        /// The input.
        input: Input,
        /// The server afterwards.
        after: Node,
        /// The effects. None of them was performed.
        effects: Box<Effects>,
    },
    /// It was asked for its next request.
    Poll {
        /// The time on its clock.
        now: Instant,
        /// The server afterwards.
        after: Node,
        /// The request. It was not sent.
        request: Option<Outgoing>,
    },
}

/// What a check has found.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct StepFinding {
    /// The claims that are broken.
    pub claims: ClaimSet,
    /// The first guard of the proof that does not hold, if Refines is among the claims.
    pub guard: Option<Broken>,
}

impl BrokenStep {
    /// The first line of a file with a step. Lines that begin with `#` are comments, and the rest is the
    /// step in CBOR, in hexadecimal digits. A new field of any of its types needs `serde(default)`.
    pub const FILE_HEADER: &str = "quorate-violation 2";

    pub(super) fn new(monitor: Monitor, observed: Observation, finding: StepFinding) -> BrokenStep {
        BrokenStep { found: finding.to_string(), observed, monitor }
    }

    /// Checks the step again. For a violation from a file, the claims may be empty: the file was
    /// edited, or another version wrote it.
    #[must_use]
    pub fn finding(&self) -> StepFinding {
        match &self.observed {
            Observation::Start { now } => self.monitor.check_start(*now),
            Observation::Step { moment, input, after, effects } => {
                self.monitor.check_step(moment.now, input, after, effects)
            }
            Observation::Poll { now, after, request } => {
                self.monitor.check_poll(*now, after, request.as_ref())
            }
        }
    }

    /// What the server did.
    #[must_use]
    pub fn observed(&self) -> &Observation {
        &self.observed
    }

    /// The server before the step. For a start, the server that has started.
    #[must_use]
    pub fn before(&self) -> &Node {
        &self.monitor.node
    }

    /// What the server's disk had reported durable.
    #[must_use]
    pub fn disk(&self) -> &Durable {
        &self.monitor.reported
    }

    /// The server's parameters.
    #[must_use]
    pub fn params(&self) -> Params {
        self.monitor.params
    }

    /// The last inputs before the step, oldest first, each with the time on the server's clock.
    pub fn recent(&self) -> impl Iterator<Item = &(Instant, Input)> {
        self.monitor.recent.iter()
    }
}

impl fmt::Display for BrokenStep {
    /// Writes the server's own finding.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.found)
    }
}

impl core::error::Error for BrokenStep {}

impl StepFinding {
    pub(super) const NONE: StepFinding = StepFinding::of(ClaimSet::NONE);

    pub(crate) const fn of(claims: ClaimSet) -> StepFinding {
        StepFinding { claims, guard: None }
    }

    /// Adds the verdict of a check against the abstract machine.
    pub(crate) fn refine(&mut self, verdict: Result<(), Broken>) {
        self.claims.require(Claim::Refines, verdict.is_ok());
        self.guard = self.guard.or(verdict.err());
    }
}

impl fmt::Display for StepFinding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the step breaks")?;
        for (i, claim) in self.claims.iter().enumerate() {
            write!(f, "{} {claim}", if i == 0 { "" } else { "," })?;
        }
        if self.claims.is_empty() {
            f.write_str(" no claim")?;
        }

        self.guard.map_or(Ok(()), |guard| write!(f, " (guard `{guard}`)"))
    }
}
