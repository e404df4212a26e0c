//! Complete nodes with a disk and TCP: which starts are refused, and which failures the nodes
//! survive.

mod addresses;
mod away;
#[path = "../common/members.rs"]
mod changes;
mod founding;
mod full;
mod ghosts;
mod interrupted;
#[path = "../common/journal.rs"]
mod journal;
mod members;
mod refusals;
mod released;
mod rig;
mod rot;
mod salvage;
mod sites;
mod snapshots;
mod stuck;
mod timeouts;
#[cfg(target_os = "linux")]
mod volumes;
mod wiped;

use quorate_test_support::patience;
