//! Complete nodes with a disk and TCP: which starts are refused, and which failures the nodes
//! survive.

mod addresses;
mod away;
#[path = "../common/members.rs"]
mod changes;
mod clients;
mod durable;
mod founding;
mod full;
mod ghosts;
mod interrupted;
mod killed;
mod members;
#[path = "../common/patience.rs"]
mod patience;
mod refusals;
mod rig;
mod salvage;
mod sites;
mod snapshots;
mod stuck;
mod timeouts;
mod wiped;
