//! Says which check a checkpoint or a worker belongs to.

use std::io::Read;
use std::sync::OnceLock;

use quorate_spec::property::ClaimSet;
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::Xxh3;

use super::Search;
use super::spool::disk_error;
use crate::search::resources::SearchError;
use crate::state_space::model::SliceModel;
use crate::state_space::slice::{Declared, Slice};

/// Everything on which the states and verdicts of a search depend.
#[derive(Clone, PartialEq, Serialize, Deserialize)]
pub(super) struct Identity {
    build: String,
    workers: usize,
    bounds: String,
    /// All fields of the slice. `bounds` is for people, and leaves some out.
    slice: String,
    rules: String,
    claims: String,
}

/// A hash of the running program. It covers the specification, the model and the compiler's choices.
///
/// # Errors
/// If the program's file cannot be read.
pub fn build_hash() -> Result<String, SearchError> {
    static HASH: OnceLock<Result<String, SearchError>> = OnceLock::new();
    HASH.get_or_init(|| hash_program().map_err(|error| disk_error("this program".as_ref(), &error)))
        .clone()
}

fn hash_program() -> std::io::Result<String> {
    let mut hash = Xxh3::new();
    let mut buffer = vec![0; 1 << 16];
    let mut file = std::fs::File::open(std::env::current_exe()?)?;
    while let read @ 1.. = file.read(&mut buffer)? {
        hash.update(&buffer[..read]);
    }
    Ok(format!("{:016x}", hash.digest()))
}

impl Identity {
    pub(super) fn of(
        search: &Search,
        model: &SliceModel,
        workers: usize,
    ) -> Result<Identity, SearchError> {
        let slice = Slice { name: "", about: "", pinned: None, deep: false, ..model.slice };
        let mutation = model.machine.protocol.rules.mutation();

        // A search that rejects states checks every claim of its slice.
        let checked = if search.rejects.is_some() { slice.claims } else { search.wanted };
        let claims = (checked, search.fatal);

        let nameless = Slice { claims: ClaimSet::NONE, declared: Declared::Exhausted, ..slice };
        Ok(Identity {
            build: build_hash()?,
            workers,
            bounds: slice.bounds(),
            slice: format!("{nameless:?}"),
            rules: mutation
                .map_or("no mutant".to_owned(), |it| format!("the mutant {}", it.name())),
            claims: format!("{claims:?}"),
        })
    }

    /// How the other identity differs from this one, as the end of a sentence.
    pub(super) fn difference(&self, other: &Identity) -> Option<String> {
        Some(if other.build != self.build {
            "another build of this program, whose specification or model may differ".to_owned()
        } else if other.bounds != self.bounds || other.slice != self.slice {
            format!("other bounds ({})", other.bounds)
        } else if other.rules != self.rules {
            other.rules.clone()
        } else if other.claims != self.claims {
            "other claims".to_owned()
        } else if other.workers != self.workers {
            format!("another number of processes ({})", other.workers)
        } else {
            return None;
        })
    }
}
