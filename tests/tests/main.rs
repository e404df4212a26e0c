//! Tests of saved runs, of the checker of histories, and of the repository's figures and folders.
#![allow(clippy::unwrap_used, missing_docs)]

mod figures;
mod folder_dependencies;
mod register;
mod replay;
mod scenarios;
mod shrinking;
mod traces;
