//! Tests of the storages: all storages of this crate against the conformance suite, storages with a
//! flaw, and failures of a real directory.

mod broken;
mod child;
mod conforming;
mod copies;
mod damage;
mod failing;
mod interrupted;
mod killed;
mod opening;
#[cfg(target_os = "linux")]
#[path = "../common/skip.rs"]
mod skip;
mod torn;
