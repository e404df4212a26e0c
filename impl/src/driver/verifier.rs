//! Checks each step of the node against the proof before its effects leave, and saves the first step
//! that fails. The checks themselves are in [`quorate_spec::monitor`].

use std::fmt;
use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};

use prometheus_client::metrics::counter::Counter;
use quorate_spec::monitor::{BrokenStep, Monitor};
use quorate_spec::{Effects, Input, Instant, Moment, Node, Outgoing, Params};
use tracing::error;

use crate::driver::errors::StopReason;
use crate::storage::Storage;
use crate::telemetry::metrics::Metrics;

/// How many files one node writes into its folder. A supervisor may restart a broken node for ever.
const MOST_FILES: u32 = 16;

/// Whether a node verifies its steps.
#[derive(Clone, Debug, Default)]
pub(crate) enum Verify {
    #[default]
    Off,
    /// A step that fails is saved in this folder.
    Into(PathBuf),
    /// A step that fails is only logged. For simulations, whose seed repeats the step.
    #[cfg(any(test, feature = "testing"))]
    WithoutFile,
}

/// Why a node with [`Builder::verify`](crate::Builder::verify) has stopped: one of its steps breaks a
/// claim. No effect of that step has left the node.
#[derive(Clone, Debug)]
pub struct VerifyError {
    step: Box<BrokenStep>,
    file: Option<PathBuf>,
}

impl VerifyError {
    /// The step, with the node before and after it.
    #[must_use]
    pub fn step(&self) -> &BrokenStep {
        &self.step
    }

    /// The file with the step. `None` if it could not be written: the node's log has its content then.
    #[must_use]
    pub fn file(&self) -> Option<&Path> {
        self.file.as_deref()
    }
}

impl fmt::Display for VerifyError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "the node refused one of its own steps: {}. ", self.step)?;
        f.write_str("This is a bug in Quorate, or a fault of this machine. ")?;
        match &self.file {
            Some(file) => write!(
                f,
                "Run `quorate-model explore --trace {}`, and report it with that file",
                file.display()
            ),
            None => f.write_str("Report it with the node's log, which has the step"),
        }
    }
}

impl std::error::Error for VerifyError {}

/// Where the verifier leaves its error for the node's handles.
pub(crate) type SharedVerifyError = Arc<OnceLock<VerifyError>>;

/// The driver's checks. Without [`Builder::verify`](crate::Builder::verify), they do nothing.
pub(crate) struct Verifier {
    monitor: Option<Monitor>,
    verify: Verify,
    steps: Counter,
    pub(crate) error: SharedVerifyError,
}

impl Verifier {
    /// Checks the start of `node`. [`Verifier::started`] has the verdict.
    pub(crate) fn start(
        verify: Verify,
        params: Params,
        now: Instant,
        storage: &dyn Storage,
        node: &Node,
        metrics: &Metrics,
    ) -> Verifier {
        let steps = metrics.verified_steps.clone();
        let mut verifier = Verifier { monitor: None, verify, steps, error: Arc::default() };

        if !matches!(verifier.verify, Verify::Off) {
            let started = Monitor::start(params, now, storage.recovered(), node);
            match started {
                Ok(monitor) => verifier.monitor = Some(monitor),
                Err(step) => drop(verifier.fail(step)),
            }
        }
        verifier
    }

    /// Whether the node may run.
    pub(crate) fn started(&self) -> Result<(), StopReason> {
        if self.error.get().is_some() { Err(StopReason::Killed) } else { Ok(()) }
    }

    /// The copy of an input that [`Verifier::step`] needs.
    pub(crate) fn keep(&self, input: &Input) -> Option<Input> {
        self.monitor.as_ref().map(|_| input.clone())
    }

    /// Checks a step whose effects are not performed yet.
    pub(crate) fn step(
        &mut self,
        moment: Moment,
        kept: Option<Input>,
        after: &Node,
        effects: &Effects,
    ) -> Result<(), StopReason> {
        let Some((monitor, input)) = self.monitor.as_mut().zip(kept) else { return Ok(()) };
        monitor.step(moment, input, after, effects).map_err(|step| self.fail(step))?;
        self.steps.inc();
        Ok(())
    }

    /// Checks the protocol's answer to the question for its next request.
    pub(crate) fn poll(
        &mut self,
        now: Instant,
        after: &Node,
        request: Option<&Outgoing>,
    ) -> Result<(), StopReason> {
        let Some(monitor) = &mut self.monitor else { return Ok(()) };
        monitor.poll(now, after, request).map_err(|step| self.fail(step))
    }

    /// Saves and logs the step. This waits for the disk, but the node has nothing else left to do.
    fn fail(&self, step: Box<BrokenStep>) -> StopReason {
        let text = file_text(&step);
        let mut file = None;
        if let Verify::Into(folder) = &self.verify {
            match save(folder, step.before().id().0, &text) {
                Ok(path) => file = Some(path),
                Err(error) => error!(folder = %folder.display(), %error, "cannot save the step"),
            }
        }
        if file.is_none() {
            error!(step = text, "this step has failed its verification");
        }

        let error = self.error.get_or_init(|| VerifyError { step, file });
        error!("{error}");
        StopReason::Killed
    }
}

/// The content of the file: see [`BrokenStep::FILE_HEADER`]. It is not JSON, because linking serde_json
/// breaks type inference in programs that compare numbers.
fn file_text(step: &BrokenStep) -> String {
    let mut bytes = Vec::new();
    ciborium::into_writer(step, &mut bytes).expect("a vector takes every write");
    let lines: Vec<String> = bytes.chunks(48).map(hexadecimal).collect();
    let digits = lines.join("\n");

    let header = BrokenStep::FILE_HEADER;
    let id = step.before().id();
    format!(
        "{header}\n# Node {id}: {step}.\n# `quorate-model explore --trace FILE` explains it.\n{digits}\n"
    )
}

fn hexadecimal(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

/// Writes the first file that does not exist yet, or else replaces the last one.
fn save(folder: &Path, node: u64, text: &str) -> io::Result<PathBuf> {
    fs::create_dir_all(folder)?;
    let named = |number: u32| folder.join(format!("violation-{node}-{number}.trace"));
    let free = (1..MOST_FILES).map(named).find(|path| !path.exists());
    let path = free.unwrap_or_else(|| named(MOST_FILES));

    let mut file = File::create(&path)?;
    let written = file.write_all(text.as_bytes()).and_then(|()| file.sync_all());
    // Half a file would explain nothing.
    written.inspect_err(|_| drop(fs::remove_file(&path)))?;
    Ok(path)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_that_fails_again_and_again_keeps_its_first_files_and_its_last() -> io::Result<()> {
        let folder = tempfile::tempdir()?;
        for failure in 1..=40 {
            save(folder.path(), 7, &failure.to_string())?;
        }
        assert_eq!(fs::read_dir(folder.path())?.count(), 16);
        let read = |name: &str| fs::read_to_string(folder.path().join(name));
        assert_eq!(read("violation-7-1.trace")?, "1");
        assert_eq!(read("violation-7-16.trace")?, "40");
        Ok(())
    }
}
