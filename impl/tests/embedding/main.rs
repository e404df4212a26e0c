//! What a program that embeds Quorate relies on: typed writes, the leader's task, shared sessions, and tools that
//! run its state machine as production does. Most tests run in tokio's paused time.

mod compared_upgrades;
mod comparison;
mod default_value;
mod dropped_data;
mod leading;
mod machines;
mod odd_copies;
mod parked;
mod readiness;
mod replays;
mod retries;
mod rig;
mod sessions;
mod snapshot_rests;
mod stamps;
mod suspicions;
mod typed;
mod typed_losses;
mod typed_orders;
mod upgrade_check;
mod upgrades;
mod uuid_keys;
mod waiting;

use quorate_test_support::patience;
