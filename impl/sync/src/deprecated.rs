//! The names of release 1. They stay for ever, and the documentation hides them.

pub use crate::{
    GroupWriter as Disk, KeepsPromises as Sound, Promises as Care, QueueState as Feed,
    SharedNumber as Shared,
};

#[deprecated = "use `Receiver`"]
pub type Taker<T, C = crate::KeepsPromises> = crate::Receiver<T, C>;
