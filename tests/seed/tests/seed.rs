//! What `QUORATE_SEED` does to a failing test. That test runs in a process of its own.

use std::env;
use std::process::Command;

use quorate_test_seed::{chosen_seed_or, with_chosen_seeds};

const COMMAND: &str = "cargo test -p quorate-test-seed --tests -- --exact sample";

/// Fails and shows its seeds, but only if [`output_with`] has started it.
#[test]
fn sample() {
    if env::var_os("SAMPLE_FAILS").is_some() {
        panic!("seeds: {} and {:?}", chosen_seed_or(40), with_chosen_seeds(0..2));
    }
}

fn output_with(seed: Option<&str>) -> String {
    let mut sample = Command::new(env::current_exe().expect("the program has a path"));
    sample.args(["--exact", "sample"]).env_clear();
    sample.env("SAMPLE_FAILS", "1").env("CARGO_PKG_NAME", env!("CARGO_PKG_NAME"));
    sample.envs(seed.map(|seed| ("QUORATE_SEED", seed)));

    let output = sample.output().expect("the program starts");
    assert!(!output.status.success());
    String::from_utf8(output.stdout).expect("the output is text")
}

#[test]
fn without_the_variable_a_test_keeps_its_usual_seeds() {
    let output = output_with(None);

    assert!(output.contains("seeds: 40 and [0, 1]\n"), "{output}");
    assert!(output.contains(&format!("To repeat this test: {COMMAND}\n")), "{output}");
}

#[test]
fn the_variable_chooses_other_seeds_and_a_failure_names_it() {
    let output = output_with(Some("7"));

    assert!(output.contains("seeds: 7 and [0, 1, 7, 4294967303]\n"), "{output}");
    assert!(output.contains(&format!("test: QUORATE_SEED=7 {COMMAND}\n")), "{output}");
}

#[test]
fn a_value_that_is_no_number_is_an_error() {
    for text in ["seven", "", "-1", "18446744073709551616"] {
        let output = output_with(Some(text));

        let error = format!("QUORATE_SEED is {text:?}. Set it to a number");
        assert!(output.contains(&error), "{output}");
    }
}
