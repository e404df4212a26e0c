//! The lab in a browser: three rooms to learn, to audit, and to experiment.
//!
//! ```text
//!  quorate-lab: scenes ──▶ /run ─────────┐
//!  recorded counterexamples ──▶ stage ───┼──▶ files ──▶ web: a local server
//!  the ledger ──▶ audit ─────────────────┘        └──▶ a folder for any web host, where the scenes
//!                                                      run as WebAssembly
//! ```

mod audit;
mod files;
mod live;
mod stage;
mod web;

pub use files::{PageFile, files, save, save_pages};
pub use live::LiveCheck;
pub use stage::{Break, breaks, recorded};
pub use web::{Bound, bind};
