//! Nodes that communicate over TCP. No test depends on time: each one waits for a condition.

mod certificates;
mod conformance;
mod directories;
mod failover;
mod far;
#[path = "../common/journal.rs"]
mod journal;
mod letters;
mod nodes;
mod pem;
mod proxy;
mod revocation;
mod rig;
#[path = "../common/tcp.rs"]
mod settings;
mod snapshots;
mod strangers;
mod tcp;
mod tls;

use quorate_test_support::patience;
