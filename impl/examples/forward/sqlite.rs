//! Runs the example `sqlite` from the package `quorate-stores`, which has its database.

fn main() -> std::process::ExitCode {
    quorate_test_support::cargo::forward("quorate-stores", "sqlite")
}
