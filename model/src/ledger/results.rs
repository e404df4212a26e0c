//! Stores the results of slices in a file. `model/results.json` covers `check --all`, and
//! `model/deep.json` covers the deep slices. Each result contains the hashes of
//! the specification and of the model that it applies to.

use std::path::Path;

use quorate_checker::search::check::SliceResult;
use quorate_checker::slices;
use quorate_checker::state_space::slice::Slice;
use quorate_testbed::rules::witness::Witness;
use serde::{Deserialize, Serialize};

use crate::ledger::machine;

/// The hash of the specification in this program. It covers the code without its comments and formatting.
pub const SPECIFICATION: &str = env!("QUORATE_SPEC_HASH");

/// The same for the model: its states, reductions and searches, and the claims that it judges.
pub const MODEL: &str = env!("QUORATE_MODEL_HASH");

/// The recorded results, one for each slice.
#[derive(Clone, Serialize, Deserialize, Default, Debug, PartialEq)]
pub struct ResultFile {
    /// The results, in the order of the catalogue.
    pub results: Vec<RecordedResult>,
}

/// All recorded results.
#[derive(Clone, Default, Debug)]
pub struct Record {
    /// The results of `check --all`.
    pub results: ResultFile,
    /// The results of the deep slices.
    pub deep: ResultFile,
}

impl Record {
    /// The files of the repository, as they were when this program was built.
    #[must_use]
    pub fn built_in() -> Record {
        let read = |text| serde_json::from_str(text).expect("this program writes the files");
        let results = include_str!("../../results.json");
        let deep = include_str!("../../deep.json");
        Record { results: read(results), deep: read(deep) }
    }

    /// Whether the specification or the model has changed since all regular slices were recorded.
    #[must_use]
    pub fn is_of_other_code(&self) -> bool {
        self.results.results.iter().any(|it| it.specification != SPECIFICATION || it.model != MODEL)
    }
}

/// The recorded result of a slice.
#[derive(Clone, Serialize, Deserialize, Debug, PartialEq)]
pub struct RecordedResult {
    /// The slice's name.
    pub slice: String,
    /// The slice's bounds at that time.
    pub bounds: String,
    /// The verdict.
    pub verdict: String,
    /// The claims that the run settled.
    pub claims: Vec<String>,
    /// The witnesses that the run reached.
    #[serde(default)]
    pub witnesses: Vec<String>,
    /// The number of unique states.
    pub unique: u64,
    /// The number of generated states, including duplicates.
    pub generated: u64,
    /// The expected number of fingerprint collisions.
    #[serde(serialize_with = "rounded")]
    pub collisions: f64,
    /// The duration in seconds.
    #[serde(serialize_with = "rounded")]
    pub seconds: f64,
    /// The hash of the specification.
    pub specification: String,
    /// The hash of the model. Empty in results of release 4 and before.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub model: String,
    /// The date of the run.
    pub date: String,
    /// The machine of the run.
    pub machine: String,
}

/// serde_json may read the last digit of an `f64` differently, so each recording would change old lines.
fn rounded<S: serde::Serializer>(number: &f64, to: S) -> Result<S::Ok, S::Error> {
    to.serialize_f32(*number as f32)
}

impl RecordedResult {
    /// The result of this run, with this machine and today's date.
    #[must_use]
    pub fn of(run: &SliceResult) -> RecordedResult {
        RecordedResult {
            slice: run.slice.name.to_owned(),
            bounds: run.slice.bounds(),
            verdict: run.verdict().to_string(),
            claims: run.settled().iter().map(|claim| claim.name().to_owned()).collect(),
            witnesses: run.coverage.witnesses().iter().map(|it| format!("{it:?}")).collect(),
            unique: run.unique,
            generated: run.generated,
            collisions: run.collision_estimate(),
            seconds: run.seconds,
            specification: SPECIFICATION.to_owned(),
            model: MODEL.to_owned(),
            date: machine::today(),
            machine: machine::name(),
        }
    }

    /// Whether the result applies to the current specification and the slice's current bounds.
    #[must_use]
    pub fn is_of(&self, slice: &Slice) -> bool {
        self.slice == slice.name
            && self.bounds == slice.bounds()
            && self.specification == SPECIFICATION
    }

    /// Whether the result also applies to the current model.
    #[must_use]
    pub fn is_present(&self, slice: &Slice) -> bool {
        self.is_of(slice) && self.model == MODEL
    }

    /// Whether the run reached this witness.
    #[must_use]
    pub fn reached(&self, witness: Witness) -> bool {
        self.witnesses.contains(&format!("{witness:?}"))
    }

    /// Whether another run of the same code found the same. Times and dates may differ.
    #[must_use]
    pub fn agrees_with(&self, other: &RecordedResult) -> bool {
        self.slice == other.slice
            && self.bounds == other.bounds
            && self.verdict == other.verdict
            && self.claims == other.claims
            && self.witnesses == other.witnesses
            && self.unique == other.unique
            && self.specification == other.specification
            && self.model == other.model
    }
}

impl ResultFile {
    /// The results of these runs.
    #[must_use]
    pub fn of_runs(runs: &[SliceResult]) -> ResultFile {
        let mut record = ResultFile::default();
        runs.iter().for_each(|run| record.take(RecordedResult::of(run)));
        record
    }

    /// The first slice of `fresh` whose result is missing here, or differs.
    #[must_use]
    pub fn outdated<'a>(&self, fresh: &'a ResultFile) -> Option<&'a str> {
        let known =
            |found: &RecordedResult| self.of(&found.slice).is_some_and(|it| it.agrees_with(found));
        fresh.results.iter().find(|found| !known(found)).map(|found| &*found.slice)
    }

    /// Reads the record. A missing file is an empty record.
    ///
    /// # Errors
    /// If the file cannot be read, or is not a record.
    pub fn load(path: &Path) -> Result<ResultFile, String> {
        match std::fs::read_to_string(path) {
            Ok(text) => serde_json::from_str(&text).map_err(|error| error.to_string()),
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(ResultFile::default()),
            Err(error) => Err(error.to_string()),
        }
    }

    /// Writes the record, with a line for each slice. Saving after each slice means that an
    /// interrupted run loses no finished result.
    ///
    /// # Errors
    /// If the file cannot be written.
    pub fn save(&self, path: &Path) -> std::io::Result<()> {
        std::fs::write(path, self.text())
    }

    /// The text of the file.
    #[must_use]
    pub fn text(&self) -> String {
        let line = |found| serde_json::to_string(found).expect("the keys of a result are strings");
        let lines: Vec<String> = self.results.iter().map(line).collect();
        format!("{{\"results\": [\n{}\n]}}\n", lines.join(",\n"))
    }

    /// The result of this slice, if there is one.
    #[must_use]
    pub fn of(&self, slice: &str) -> Option<&RecordedResult> {
        self.results.iter().find(|found| found.slice == slice)
    }

    /// Adds a result, and replaces an older one of the same slice. Drops results of slices that
    /// `check --deep` does not run.
    pub fn take(&mut self, found: RecordedResult) {
        self.results.retain(|other| other.slice != found.slice);
        self.results.push(found);

        let recorded = [slices::regular(), slices::larger()].concat();
        let names: Vec<&str> = recorded.iter().map(|slice| slice.name).collect();
        let place = |found: &RecordedResult| names.iter().position(|name| *name == found.slice);
        self.results.retain(|found| place(found).is_some());
        self.results.sort_by_key(place);
    }
}
