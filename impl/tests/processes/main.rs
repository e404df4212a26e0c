//! Real nodes, each a process with a disk and TCP, which serve clients and are killed.

mod clients;
mod killed;
#[path = "../common/ports.rs"]
mod ports;

use quorate_test_support::patience;
