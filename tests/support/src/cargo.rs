//! Runs Cargo from a test, for the programs and tests of another package.

use std::env;
use std::path::PathBuf;
use std::process::{Command, Stdio};

/// Builds the actor model's program, and returns its path. Cargo itself builds a program only for the
/// tests of its own package, so the file may be missing or stale.
///
/// # Panics
/// If the build fails.
#[must_use]
pub fn actors_program() -> PathBuf {
    // Plain `cargo test` builds the same, so this usually finds nothing to do.
    let mut build = cargo_test();
    build.args(["--test", "actor_model", "--no-run", "--message-format=json-render-diagnostics"]);
    let output = build.stderr(Stdio::inherit()).output().expect("cargo starts");
    assert!(output.status.success(), "quorate-actors does not build");
    let messages = serde_json::Deserializer::from_slice(&output.stdout).into_iter();
    let mut messages = messages.map(|it| it.expect("cargo prints JSON"));
    let program = messages.find(|it: &serde_json::Value| {
        it["target"]["name"] == "quorate-actors" && it["executable"].is_string()
    });
    program.expect("cargo names the program")["executable"].as_str().expect("a path").into()
}

/// Runs the tests of this package.
///
/// # Panics
/// If one of them fails.
pub fn test(package: &str) {
    let status = cargo_test().args(["--package", package]).status().expect("cargo starts");
    assert!(status.success(), "the tests of {package} fail");
}

/// `cargo test` for the workspace, with the profile and the folder of the present program.
fn cargo_test() -> Command {
    let mut cargo = Command::new(env!("CARGO"));
    cargo.args([
        "test",
        "--manifest-path",
        concat!(env!("CARGO_MANIFEST_DIR"), "/../../Cargo.toml"),
    ]);
    // A test beside this one may serve Stateright's page, which moves the process into a removed folder.
    cargo.current_dir(env!("CARGO_MANIFEST_DIR"));
    // A test is TARGET/PROFILE/build/PACKAGE/HASH/out/NAME.
    let this = env::current_exe().expect("the program has a path");
    if let Some(build) = this.ancestors().nth(4).filter(|it| it.ends_with("build"))
        && let Some(profile) = build.parent()
        && let Some(target) = profile.parent()
    {
        cargo.arg("--target-dir").arg(target);
        cargo.args(profile.ends_with("release").then_some("--release"));
    }
    // Cargo has set these for the present program. Build scripts that watch them would run again.
    for (name, _) in env::vars_os() {
        let prefixes = ["CARGO_PKG_", "CARGO_MANIFEST_", "OUT_DIR"];
        if prefixes.iter().any(|it| name.to_string_lossy().starts_with(it)) {
            cargo.env_remove(name);
        }
    }
    cargo
}
