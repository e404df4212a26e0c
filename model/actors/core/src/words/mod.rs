//! Puts a scenario, a state, a step and a violation into words. These read the private state of a server.

#![allow(missing_docs, reason = "only `quorate-actors` calls these")]

pub mod bounds;
mod change;
mod deeds;
mod facts;
pub mod labels;
pub mod news;
pub mod rejections;
pub mod story;
pub mod text;
