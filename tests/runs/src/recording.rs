//! Decides when `just record` replaces a run in `tests/traces`.

use quorate_lab::simulation::{Setup, SimulationTrace, run};

/// Whether `just record` is running, and the saved run of this name no longer breaks its claim.
#[must_use]
pub fn is_to_be_recorded(name: &str, setup: &Setup) -> bool {
    let path = format!("{}/../traces/{name}.trace", env!("CARGO_MANIFEST_DIR"));
    let saved = || SimulationTrace::parse(&std::fs::read_to_string(&path).ok()?).ok();
    std::env::var_os("QUORATE_BLESS").is_some()
        && saved().is_none_or(|(of, trace)| of != *setup || run(setup, &trace).is_ok())
}
