//! Directories that the released commits wrote open whole: unchanged, or after `quorate-upgrade`.

#[path = "../../../tests/interface/facts.rs"]
mod facts;
mod interface;
#[cfg(target_os = "linux")]
mod interrupted;
mod old_program;
#[path = "../../../impl/tests/common/patience.rs"]
mod patience;
mod refusals;
mod released;
mod rig;
mod sample;
