//! Shows the tests of this crate that `cargo test` finds in other packages.

#[test]
#[ignore = "in a package of their own: cargo test -p quorate-model"]
fn the_tests_of_the_testbed() {
    quorate_test_support::cargo::test("quorate-model");
}
