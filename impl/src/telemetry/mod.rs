//! What operators see of a running node: metrics, its condition, and its traffic.

pub(crate) mod comparison;
pub(crate) mod health;
pub(crate) mod metrics;
pub(crate) mod observer;
pub(crate) mod obstacle;
pub(crate) mod stored_data;
pub(crate) mod syncs;
pub(crate) mod traffic;
pub(crate) mod vitals;
