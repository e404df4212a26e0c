//! How much memory the process may have.

pub use quorate_memory::{address_limit_under, parse_size, usable_memory, usable_memory_under};
