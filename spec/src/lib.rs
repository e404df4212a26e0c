//! The executable specification of Raft: pure functions that decide every step of the protocol.
//!
//! The model checker explores these functions, and production runs them. There is no second
//! version.
//!
//! ```text
//!              Input                                Effects, in this order
//!   Tick ──────────────┐                          ┌──▶ persist   one atomic, numbered write
//!   Receive(message) ──┤                          ├──▶ publish   what readers may see
//!   Persisted(write) ──┤                          ├──▶ send      replies, through the Gate
//!   Propose ───────────┼──▶ Protocol::step(node) ─┼──▶ install   restore this snapshot
//!   ChangeMembers ─────┤      pure, total,        ├──▶ commit    apply up to this entry
//!   Read ──────────────┤      deterministic       ├──▶ proposed  the ids of the new entries
//!   TransferLeadership ┤                          └──▶ reads     the index to serve each read at
//!   Campaign ──────────┤
//!   Committed ─────────┤
//!   Snapshot… ─────────┘
//!
//!   peer has room ──────▶ Protocol::poll_transmit(node) ──▶ the next request, through the Gate
//! ```
//!
//! The *driver* is the code around a [`Node`]: the production implementation, or a model. It passes
//! inputs in and performs the effects. The [`Gate`] holds back messages until the writes that they
//! depend on are durable.
//!
//! The functions use no clock, no randomness and no I/O, and never see a user's data. The driver
//! passes the time and a random number with each step ([`Moment`]). A term and an index identify an
//! entry ([`EntryId`]).
//!
//! * [`Protocol`]: the entry points.
//! * [`Input`], [`Body`]: each input, and each message.
//! * [`transition`]: the steps, one file for each part of the protocol.
//! * [`rules`]: every rule that safety depends on, one function each.
//! * [`property`]: the claims that the checker tests, as functions.
//!
//! # Writing a driver
//!
//! A driver owns the disk, the network and the clock. It must do three things that are easy to miss:
//!
//! - Requests pass through the [`Gate`], as replies do.
//! - When a write is durable, both the gate and the node need to hear of it.
//! - After every step, and at [`Protocol::next_deadline`], it asks for requests to all
//!   [`Protocol::recipients`].
//!
//! This program runs as it stands (`cargo run -p quorate-spec --example driver`):
//!
//! ```
#![doc = include_str!("../examples/driver.rs")]
//! ```

#![no_std]
#![deny(clippy::float_arithmetic, clippy::disallowed_types, clippy::disallowed_methods)]
#![deny(missing_docs)]
#![warn(clippy::wildcard_enum_match_arm)]

extern crate alloc;
#[cfg(test)]
extern crate std;

#[cfg(feature = "checker")]
mod checker;
pub mod configuration;
pub mod durable;
pub mod effects;
mod gate;
pub mod log;
pub mod message;
pub mod monitor;
mod node;
mod params;
mod pledge;
pub mod property;
mod protocol;
mod read_view;
mod refusal;
pub mod role;
pub mod rules;
pub mod small;
pub mod transition;
pub mod types;
#[doc(hidden)]
pub mod watermark;
#[cfg(feature = "serde")]
mod wire;

#[cfg(feature = "checker")]
pub use checker::renumber::{Numbers, Renumber};
#[cfg(feature = "checker")]
pub use checker::symmetry::Rename;
pub use configuration::{Configuration, Target};
pub use durable::{Durable, HardState};
pub use effects::{Effects, Fatal, Input, Outgoing, Persist, Proposed, ReadAnswer};
pub use gate::Gate;
pub use log::{Entries, Log, Snapshot};
pub use message::{AppendOutcome, Body, Envelope, Kind, Message, Stamp};
pub use node::{Forward, Node, PendingWrite};
pub use params::{Lease, Params, ParamsError};
pub use protocol::Protocol;
pub use read_view::ReadView;
pub use refusal::Refusal;
pub use role::{Role, RoleName};
pub use rules::{Rules, Sound};
pub use transition::{Limit, Room};
pub use types::{Duration, EntryId, Index, Instant, Moment, NodeId, Term, Token, WriteId};
