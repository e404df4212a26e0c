//! Fuzzes the server's reader of backups. It must not panic, and may accept only what the writer writes.
#![no_main]

#[path = "../../server/src/store/backup.rs"]
#[allow(dead_code, reason = "the server uses the rest")]
mod backup;

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| backup::check_any_bytes(bytes));
