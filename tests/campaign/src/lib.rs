//! The checks of the fault campaign, which is the program `campaign`.

pub mod locks;
pub mod messages;
pub mod register;
