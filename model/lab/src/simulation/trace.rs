//! Reads and writes a run as a text file, which can be replayed without random numbers.
//!
//! ```text
//! # What it shows.
//! scenario Faults
//! servers 5
//! mutant VotesForEveryone
//! finds VoteOncePerTerm
//! timeout 0 0 0
//! deliver 1 0 0
//! ```

use std::fmt;

use quorate_testbed::rules::mutants::{Mutation, claim_named};

use super::finding::Watch;
use super::property::{Scenario, Setup};
use super::step::{TraceStep, Verb};

/// The steps of a run.
#[derive(Clone, PartialEq, Eq)]
pub struct SimulationTrace(pub Vec<TraceStep>);

/// Why a text is not a trace file.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[error(
    "line {line}: this is no line of a trace. Those have a verb with three numbers, or scenario, \
     servers, mutant or finds with a known name, or a comment after #"
)]
pub struct TraceError {
    /// The number of the line that was not understood, counted from 1.
    pub line: usize,
}

impl SimulationTrace {
    /// The seed for all that follows the last step.
    pub(crate) fn last_draw(&self) -> u64 {
        self.0.last().map_or(0, |step| step.draw.into())
    }

    /// The text of the trace file.
    #[must_use]
    pub fn file(&self, setup: &Setup) -> String {
        let mut lines =
            vec![format!("scenario {:?}", setup.scenario), format!("servers {}", setup.servers)];
        lines.extend(setup.mutation.map(|mutation| format!("mutant {}", mutation.name())));
        if let Watch::Only(claim) = setup.watch {
            lines.push(format!("finds {claim}"));
        }
        lines.extend(self.0.iter().map(TraceStep::to_string));
        lines.join("\n") + "\n"
    }

    /// Parses the text of a trace file.
    ///
    /// # Errors
    /// The first line that was not understood.
    pub fn parse(text: &str) -> Result<(Setup, SimulationTrace), TraceError> {
        let mut setup = Setup::sound(5, Scenario::Faults);
        let mut steps = Vec::new();
        for (number, line) in text.lines().enumerate() {
            let words: Vec<_> = line.split_whitespace().collect();
            let comment = words.first().is_none_or(|word| word.starts_with('#'));
            if !comment {
                let read = read_line(&words, &mut setup, &mut steps);
                read.ok_or(TraceError { line: number + 1 })?;
            }
        }
        Ok((setup, SimulationTrace(steps)))
    }
}

/// Parses one line. `None` if it was not understood.
fn read_line(words: &[&str], setup: &mut Setup, steps: &mut Vec<TraceStep>) -> Option<()> {
    match words {
        ["scenario", name] => {
            let named = |scenario: &Scenario| format!("{scenario:?}") == *name;
            setup.scenario = Scenario::ALL.into_iter().find(named)?;
        }
        ["servers", count] => setup.servers = count.parse().ok().filter(|count| *count > 0)?,
        ["mutant", name] => setup.mutation = Some(Mutation::named(name)?),
        ["finds", name] => setup.watch = Watch::Only(claim_named(name)?),
        [word, who, size, draw] => steps.push(TraceStep {
            verb: Verb::ALL.iter().copied().find(|verb| verb.word() == *word)?,
            who: who.parse().ok()?,
            size: size.parse().ok()?,
            draw: draw.parse().ok()?,
        }),
        _ => return None,
    }
    Some(())
}

/// Prints the trace on one line. Proptest writes this text next to the seed of a failure.
impl fmt::Debug for SimulationTrace {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} steps: ", self.0.len())?;
        f.debug_list().entries(&self.0).finish()
    }
}
