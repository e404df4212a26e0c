//! Names the machine and the date of a measurement.

use quorate_testbed::server::narrate::counted;
use std::time::SystemTime;

/// Today's date in UTC, for example `2026-01-31`.
#[must_use]
pub(super) fn today() -> String {
    let now = humantime::format_rfc3339_seconds(SystemTime::now()).to_string();
    now.chars().take_while(|c| *c != 'T').collect()
}

/// The number of cores and the processor's model, or its architecture if the model is unknown.
#[must_use]
pub(super) fn name() -> String {
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    let cpuinfo = std::fs::read_to_string("/proc/cpuinfo").unwrap_or_default();
    let model = cpuinfo.lines().find_map(|line| line.strip_prefix("model name")?.split_once(": "));
    let model = model.map_or(std::env::consts::ARCH, |(_, model)| model.trim());
    format!("{} of {model}", counted(cores, "core"))
}
