//! The Stateright model of a slice: its states, the actions that are possible in each, and the
//! claims that every state must satisfy.

pub mod action;
mod cache;
mod enabled;
mod fates;
pub mod feature;
mod initial;
pub mod model;
pub(crate) mod outcomes;
pub mod progress;
pub mod properties;
pub(crate) mod reduce;
pub mod render;
pub mod slice;
pub mod slots;
pub mod stakes;
pub mod state;
pub mod stepper;
pub mod table;
pub mod verdicts;
mod witnessed;
