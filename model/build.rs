//! Tells the program the hashes of the specification and of the models that it was built with, so that a
//! recorded result can say whether it still applies.

mod source_hash;

use std::path::{Path, PathBuf};

fn main() {
    let spec = folder("spec", "../spec/src");
    println!("cargo::rustc-env=QUORATE_SPEC_SOURCES={}", spec.display());
    let mut sources = source_hash::read("spec", &spec);
    sources.extend(source_hash::read("checker", &folder("checker", "checker/src")));
    sources.extend(source_hash::read("testbed", &folder("testbed", "testbed/src")));
    let [specification, model] = source_hash::hashes(&sources);
    println!("cargo::rustc-env=QUORATE_SPEC_HASH={specification}");
    println!("cargo::rustc-env=QUORATE_MODEL_HASH={model}");
    println!("cargo::rustc-env=QUORATE_CLAIMS_HASH={}", source_hash::hash_of_claims(&sources));

    sources.extend(source_hash::read("actors", &folder("actors", "actors/core/src")));
    sources.extend(source_hash::read("actors/symbolic", &folder("symbolic", "symbolic/src")));
    println!("cargo::rustc-env=QUORATE_ACTORS_HASH={}", source_hash::hash_of_actors(&sources));
}

/// The sources of another crate. `sources` has a link to them, which `cargo package` replaces with a copy.
fn folder(name: &str, in_repository: &str) -> PathBuf {
    let copy = Path::new("sources").join(name);
    let is_packaged = copy.symlink_metadata().is_ok_and(|it| it.is_dir());
    let folder = if is_packaged { copy } else { in_repository.into() };
    println!("cargo::rerun-if-changed={}", folder.display());
    folder
}
