//! Directories that the released commits wrote open whole: unchanged, or after `quorate-upgrade`.

mod interface;
#[cfg(target_os = "linux")]
mod interrupted;
mod old_program;
mod refusals;
mod released;
mod rig;
mod sample;

use quorate_test_support::facts;
use quorate_test_support::patience;
