//! Merges states that behave alike, so that fewer have to be visited.

pub(crate) mod dead_messages;
pub(crate) mod delivery;
pub(crate) mod late_messages;
pub(crate) mod old_times;
pub(crate) mod symmetry;
pub(crate) mod unused;
pub(crate) mod watched;
