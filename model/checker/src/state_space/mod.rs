//! The Stateright model of a slice: its states, the actions that are possible in each, and the
//! claims that every state must satisfy.

pub mod action;
mod cache;
mod enabled;
mod initial;
#[cfg(test)]
mod linearizability;
pub mod model;
mod outcomes;
pub mod progress;
pub(crate) mod properties;
pub(crate) mod reduce;
pub mod render;
pub mod slice;
pub mod state;
pub(crate) mod stepper;
mod table;
mod verdicts;
mod witnessed;
