//! What users see of a node and of a cluster. No test depends on time: each one waits for a
//! condition. To show that something never happens, a test checks everything that left a node.

mod abandoned;
mod compaction;
mod durability;
mod elections;
mod evidence;
mod fetching;
mod lab;
mod leaders;
mod lease_clock;
mod leases;
mod led;
mod levels;
mod long_commands;
#[path = "../common/members.rs"]
mod members;
mod membership;
mod promises;
mod questions;
mod reads;
mod removal;
mod replication;
mod retries;
mod sending;
mod sessions;
mod silent_voters;
mod snapshots;
mod solo;
mod stale_reads;
mod stragglers;
mod transfers;
mod watched_storage;
mod watching;

use quorate_test_support::patience;
