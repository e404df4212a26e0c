//! All tests of the checker in one program, with a file for each subject.
#![allow(clippy::unwrap_used, missing_docs)]

mod actor_names;
mod actor_records;
mod axioms;
mod bounds;
mod caches;
mod causes;
mod clocks;
mod combinations;
mod command_line;
mod common;
mod coverage;
mod documents;
mod enumeration;
mod everything;
mod explained;
mod explore;
mod failures;
mod fewer_guesses;
mod frozen;
mod generated;
mod guesses;
mod hidden_violation;
mod hosts;
mod idle_settings;
mod imports;
#[cfg(target_os = "linux")]
mod interruptions;
mod lab;
mod large;
mod ledger;
mod leeway;
mod library;
mod limits;
mod linearizability;
mod links;
mod losses;
mod math;
mod modes;
mod mutants;
mod old_numbers;
mod old_rules;
mod one_server;
mod own_cluster;
mod passes;
mod progress;
mod proof;
mod quotient;
mod real_runs;
mod record;
mod reductions;
mod released;
mod server;
mod slices;
mod sources;
mod state_counts;
mod stock_page;
mod tables;
mod verdicts;
mod violation;

// The programs of docs/check/your-rules.md. `.ci/outside` also builds them outside the workspace.
#[path = "../example/tests/invariant.rs"]
mod example_invariant;
#[path = "../example/tests/rule.rs"]
mod example_rule;
#[path = "../example/tests/stateright.rs"]
mod example_stateright;
