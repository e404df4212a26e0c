//! Directories that the released commits wrote open whole: unchanged, or after `quorate-upgrade`.

#[cfg(target_os = "linux")]
mod interrupted;
mod old_program;
mod refusals;
mod released;
mod rig;
mod sample;

use quorate_test_support::patience;
