//! Records the results of `quorate-model check --deep --record FILE`. Each result is saved as soon
//! as its slice is finished.

use std::io;
use std::path::Path;

use quorate_checker::search::check::SliceResult;
use quorate_checker::state_space::slice::Slice;
use quorate_model::ledger::results::{RecordedResult, ResultFile};

use super::{Usage, cannot_write, writable};

/// A record that grows with each expected result.
pub(super) struct DeepRecorder<'a> {
    path: &'a Path,
    record: ResultFile,
    /// The result of the last attempt to save the record.
    saved: io::Result<()>,
}

impl<'a> DeepRecorder<'a> {
    /// Reads the existing results.
    pub(super) fn open(path: &'a Path) -> Result<DeepRecorder<'a>, Usage> {
        writable(&Some(path.to_owned()))?;
        let record = ResultFile::load(path).map_err(|error| {
            Usage(format!("cannot read {}: {error}; choose another --record file", path.display()))
        })?;
        Ok(DeepRecorder { path, record, saved: Ok(()) })
    }

    /// The deep slices without a result. Prints how many of them already have one.
    pub(super) fn missing(&self, slices: &[Slice]) -> Vec<Slice> {
        let known = |slice: &Slice| self.record.results.iter().any(|found| found.is_present(slice));
        let deep: Vec<&Slice> = slices.iter().filter(|slice| slice.deep).collect();
        let missing: Vec<Slice> = deep.iter().filter(|slice| !known(slice)).map(|s| **s).collect();

        let path = self.path.display();
        say!("{} of {} slices are in {path} already", deep.len() - missing.len(), deep.len());
        missing
    }

    /// Saves a result. An unexpected result is only printed, not saved.
    pub(super) fn take(&mut self, run: &SliceResult) {
        if run.complaint().is_some() {
            return;
        }
        self.record.take(RecordedResult::of(run));
        self.saved = self.record.save(self.path);
    }

    /// Fails if the file lacks a result.
    pub(super) fn finish(self) -> Result<(), Usage> {
        self.saved.map_err(|error| cannot_write(self.path, &error))
    }
}
