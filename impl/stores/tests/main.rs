//! Nodes with a durable state machine in SQLite or redb: crashes, exports, and the stores of releases.

mod adoption;
mod compared_stores;
mod durable;
mod exports;
mod first_state;
mod manual_steps;
mod own_transport;
mod plain_states;
mod restores;
mod sqlite;
mod sqlite_schemas;
mod store_owner;
mod text_store;
mod varying_snapshots;

#[path = "../../tests/common/members.rs"]
mod changes;
#[path = "../../tests/common/journal.rs"]
#[allow(dead_code, reason = "the library's other tests use the rest")]
mod journal;
#[path = "../../tests/common/ports.rs"]
mod ports;
#[path = "../../tests/open/rig.rs"]
#[allow(dead_code, reason = "the library's other tests use the rest")]
mod rig;

use quorate_test_support::patience;
