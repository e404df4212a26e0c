//! The tests of the actor model's searches, reports, pages and programs, and the searches of its families.

mod any_network;
mod causes;
mod ctrl_c;
mod engines;
mod failover;
mod families;
mod family_searches;
mod pages;
mod program;
mod repairs;
mod reports;
mod saved_runs;
mod search;
mod sentences;
mod settings;
mod small_states;
mod symbolic;
mod users;
mod verdicts;
mod vetted;
mod walks;

use std::sync::LazyLock;

use quorate_test_support::cargo::actors_program;

/// Cargo builds both programs together.
static PROGRAMS: LazyLock<[String; 2]> = LazyLock::new(|| {
    let actors = actors_program();
    let phantom = actors.with_file_name(format!("phantom-leader{}", std::env::consts::EXE_SUFFIX));
    [actors, phantom].map(|it| it.display().to_string())
});

fn actors_path() -> &'static str {
    &PROGRAMS[0]
}

fn phantom_path() -> &'static str {
    &PROGRAMS[1]
}

/// Whether a user has added a record to `PROPERTIES`, which must turn no test red.
fn has_users_record() -> bool {
    quorate_actors::PROPERTIES.iter().any(|it| !it.is_claimed())
}
