//! What the tests and benchmarks of several crates share.

pub mod cargo;
pub mod manual;
pub mod median;
pub mod patience;
pub mod privileges;
pub mod random;
pub mod skip;
