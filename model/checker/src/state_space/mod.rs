//! The Stateright model of a slice: its states, the actions that are possible in each, and the
//! claims that every state must satisfy.
//!
//! To follow one step, begin at `impl Model for SliceModel` in `model`. Then read:
//!
//! 1. `enabled`, which lists the actions of a state. `fates` adds what the network does in each.
//! 2. `outcomes`, which stores a server's reaction in the next state.
//! 3. `reduce`, which merges equivalent states.
//! 4. `verdicts` and `progress`, which judge the state.
//!
//! These files define the model, and Stateright runs them. Our own search runs `stepper`, which takes
//! the same steps faster by looking them up.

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
mod saved_text;
pub mod slice;
pub mod slots;
pub mod stakes;
pub mod state;
mod step_numbers;
pub mod stepper;
pub mod table;
pub mod verdicts;
mod witnessed;
