//! Describes a failing run for the output of a test.

use quorate_testbed::server::narrate::counted;

use super::{ClusterState, Setup, SimulationTrace, replay, run};

/// How many of the last sentences [`tell`] includes.
const LAST: usize = 40;

/// Describes the last steps of a run up to the first finding, and how to replay the run. `describe`
/// puts the final state into words.
#[must_use]
pub fn tell(
    setup: &Setup,
    trace: &SimulationTrace,
    describe: impl FnOnce(ClusterState) -> String,
) -> String {
    let file = trace.file(setup);
    let found = run(setup, trace).err().map_or(String::new(), |failure| failure.found.to_string());
    let story = match replay(&file) {
        Ok(mut scenes) => {
            let skipped = scenes.len().saturating_sub(LAST);
            let numbered = scenes.iter().enumerate().skip(skipped);
            let lines: String = numbered
                .map(|(number, (sentence, _))| format!("{number:>5}  {sentence}\n"))
                .collect();
            lines + "\n" + &scenes.pop().map(|(_, last)| describe(last)).unwrap_or_default()
        }
        Err(error) => error.to_string(),
    };

    format!(
        "{found}\n\n{setup}, {}, the last {LAST} sentences:\n\n{story}\n\
         To replay it, save the following as tests/traces/<name>.trace and run\n\
         `cargo test -p quorate-tests --test repository traces -- --nocapture`:\n\n{file}",
        counted(trace.0.len(), "step"),
    )
}
