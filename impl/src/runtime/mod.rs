//! What every other part uses: time, random numbers, limits, advice, and the threads of a process.

pub(crate) mod advice;
pub(crate) mod background;
pub mod clock;
pub(crate) mod host;
pub(crate) mod limits;
pub(crate) mod lock;
pub(crate) mod members;
pub(crate) mod random;
pub(crate) mod safeguards;
pub(crate) mod stopped;
pub(crate) mod task;
