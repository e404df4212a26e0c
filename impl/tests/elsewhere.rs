//! Shows the tests of this crate that `cargo test` finds in other packages.

#[test]
#[ignore = "in a package of their own: cargo test -p quorate-node-tests"]
fn the_tests_of_whole_clusters_and_their_network() {
    quorate_test_support::cargo::test("quorate-node-tests");
}

#[test]
#[ignore = "in a package of their own: cargo test -p quorate-stores"]
fn the_tests_with_sqlite_and_redb() {
    quorate_test_support::cargo::test("quorate-stores");
}

#[test]
#[ignore = "in a package of their own: cargo test -p quorate-system-tests"]
fn the_tests_of_the_testing_kit_the_tutorial_and_failing_disks() {
    quorate_test_support::cargo::test("quorate-system-tests");
}

#[test]
#[ignore = "in a package of their own: cargo test -p quorate-unit-tests"]
fn the_simulations_of_whole_nodes() {
    quorate_test_support::cargo::test("quorate-unit-tests");
}
