//! The run that a check of a user's cluster has found, and that ends in a violation.

use std::path::Path;
use std::{fmt, io};

use quorate_spec::property::Claim;

use super::prepared::{Broken, Prepared};
use super::saved::SavedRun;
use crate::search::shortest::Trace;
use crate::search::{actors, narrate};
use crate::state_space::model::SliceModel;
use crate::state_space::slice::Slice;

/// A run that ends with a false claim or invariant. It prints as numbered sentences.
pub struct FoundViolation {
    name: String,
    claim: Option<Claim>,
    text: String,
    steps: usize,
    /// `None` if the slice has actors, and their search has not found the run again.
    route: Option<Vec<usize>>,
    slice: Slice,
    pub(super) saved: SavedRun,
}

impl FoundViolation {
    pub(super) fn new(
        check: &Prepared,
        model: &SliceModel,
        broken: Broken,
        trace: Trace,
    ) -> FoundViolation {
        let (told, route) = match broken {
            Broken::Claim(claim) if model.slice.actors => {
                let of_actors = actors::run_to(model, claim);
                of_actors.map_or((None, None), |(trace, route)| (Some(trace), Some(route)))
            }
            _ => {
                let route = trace.route(&model.numbered_initials(), |it| model.plain_steps(it));
                (None, Some(route.expect("a trace consists of the model's steps")))
            }
        };
        let told = told.as_ref().unwrap_or(&trace);

        let (name, claim, text) = match broken {
            Broken::Claim(claim) => {
                let sentence = claim.entry().sentence;
                let steps = narrate::trace(model, told, claim);
                (claim.name().to_owned(), Some(claim), format!("{claim}: {sentence}\n{steps}"))
            }
            Broken::Invariant(at) => {
                let name = &check.invariants[at].name;
                (name.clone(), None, narrate::invariant(model, &trace, name))
            }
        };

        let steps = told.steps.len();
        let invariant = if claim.is_none() { Some(name.clone()) } else { None };
        let saved = SavedRun::of(check, &trace, invariant);
        FoundViolation { name, claim, text, steps, route, slice: check.slice, saved }
    }

    /// The same run with a line before it.
    pub(super) fn with_preface(self, preface: &str) -> FoundViolation {
        FoundViolation { text: format!("{preface}\n{}", self.text), ..self }
    }

    pub(super) fn title(&self) -> String {
        self.claim.map_or_else(|| format!("the invariant {:?}", self.name), |it| it.to_string())
    }

    /// The name of the false claim or invariant.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.name
    }

    /// The false claim. `None` if one of your invariants is false.
    #[must_use]
    pub fn claim(&self) -> Option<Claim> {
        self.claim
    }

    /// The number of steps in the run.
    #[must_use]
    pub fn steps(&self) -> usize {
        self.steps
    }

    /// Writes the run to a file that `quorate-model explore --trace FILE` opens. The file includes what
    /// your rules answered, so that program does not need them.
    ///
    /// # Errors
    /// If the file cannot be written.
    pub fn save(&self, path: impl AsRef<Path>) -> io::Result<()> {
        std::fs::write(path, self.saved.to_string())
    }

    /// The cluster of the run. After a second search, that is not the cluster of the check.
    #[doc(hidden)]
    #[must_use]
    pub fn slice(&self) -> Slice {
        self.slice
    }

    /// The run as the numbers of `explore --steps`.
    #[doc(hidden)]
    #[must_use]
    pub fn route(&self) -> Option<&[usize]> {
        self.route.as_deref()
    }
}

impl fmt::Display for FoundViolation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

impl fmt::Debug for FoundViolation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}
