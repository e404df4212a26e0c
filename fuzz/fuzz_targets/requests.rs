//! Fuzzes the server's reader of Redis requests. It must not panic, and must read the same requests however
//! the bytes are cut on their way.
#![no_main]

#[path = "../../server/src/resp/request.rs"]
#[allow(dead_code, reason = "the server uses the rest")]
mod request;

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| request::check_any_bytes(bytes));
