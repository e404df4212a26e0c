//! The tests of the specification, one file for each subject. They form one program, so that the
//! protocol is compiled only once.
#![allow(clippy::unwrap_used, missing_docs)]

mod abstractions;
mod added;
mod check_quorum;
mod claims;
mod common;
mod commuting_laws;
mod diagram;
mod durability;
mod elections;
mod findings;
mod forwarded_reads;
mod laws;
mod leases;
mod log_laws;
mod lost_snapshot;
mod margin;
mod membership;
mod params;
mod pipeline;
mod pre_vote;
mod quorum_table;
mod reads;
mod refuted;
mod removed_learners;
mod renumber;
mod replaced_rules;
mod replication;
mod small_laws;
mod snapshots;
mod step_laws;
mod successor;
mod transfer;
mod values;
mod watermarks;
