//! Shows the tests of this crate that `cargo test` finds in another package.

use std::process::Command;

#[test]
#[ignore = "in a package of their own: cargo test -p quorate-spec-tests"]
fn the_tests_of_the_specification() {
    let status = Command::new(env!("CARGO")).args(["test", "-p", "quorate-spec-tests"]).status();
    assert!(status.expect("cargo starts").success());
}
