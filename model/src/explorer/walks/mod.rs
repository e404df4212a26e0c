//! The things to explore: slices, the actor model and recorded runs.

pub(super) mod actors;
pub(super) mod one_server;
pub(super) mod recorded;
pub(super) mod replays;
pub(super) mod saved;
pub(super) mod slice;
pub(super) mod trace;
pub(super) mod walk;
