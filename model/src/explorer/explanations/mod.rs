//! Explains why a claim is false.

pub(super) mod decisions;
pub(super) mod elections;
pub(super) mod explanation;
pub(super) mod guards;
pub(super) mod leases;
pub(super) mod reads;
pub(super) mod reasons;
pub(super) mod tally;
pub(super) mod timeline;
pub(super) mod title;
