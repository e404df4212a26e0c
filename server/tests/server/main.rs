//! Tests of the server and of the operator's commands, on real processes.
#![allow(clippy::unwrap_used, missing_docs)]

mod access;
mod client;
mod cluster;
mod connections;
mod damage;
mod differential;
mod every_command;
#[path = "../../../tests/interface/facts.rs"]
mod facts;
mod ghosts;
mod healing;
mod interface;
mod keyspace;
mod kubernetes;
mod libraries;
mod limits;
mod links;
mod load;
mod members;
mod memory;
mod messages;
mod operating;
mod operations;
mod page;
mod released;
mod requests;
mod scripts;
mod sentinel;
mod service;
mod time;
mod tools;
mod tutorial;
mod verify;
mod versions;
