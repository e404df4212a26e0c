//! What callers hold: the handle to a node, and sessions that apply each command once.

pub(crate) mod abandoned;
mod barrier;
pub(crate) mod comparing;
mod copies;
mod detached;
mod direct_write;
pub(crate) mod export;
pub(crate) mod handle;
mod leading;
mod long_commands;
pub(crate) mod member_change;
pub(crate) mod membership;
mod newcomers;
mod piece_pace;
pub(crate) mod preferred;
pub(crate) mod promises;
mod quorum_check;
pub(crate) mod raise_level;
pub(crate) mod replica;
mod retry;
mod route;
pub(crate) mod session;
pub(crate) mod session_pool;
pub(crate) mod shared;
mod snapshot_requests;
pub(crate) mod typed_first_state;
