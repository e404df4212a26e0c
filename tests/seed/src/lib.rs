//! Chooses the seeds of the property tests.
//!
//! Each test has a usual seed, so `cargo test` tries the same inputs every time. `QUORATE_SEED`
//! chooses other inputs.
//!
//! Each function prints the command that repeats the running test. The test harness shows that line
//! if the test fails, so call it in the test's own thread.

use std::env;

/// The value of `QUORATE_SEED`, or else the usual seed.
///
/// # Panics
/// If `QUORATE_SEED` is not a number.
#[must_use]
pub fn chosen_seed_or(usual: u64) -> u64 {
    chosen_seed().unwrap_or(usual)
}

/// The usual seeds, followed by as many others if `QUORATE_SEED` is set.
///
/// This is for a test that also demands enough events of some kind. Its usual seeds always meet
/// that demand, so the test cannot fail because other inputs lack a rare event.
///
/// # Panics
/// If `QUORATE_SEED` is not a number.
#[must_use]
pub fn with_chosen_seeds(usual: impl IntoIterator<Item = u64>) -> Vec<u64> {
    let mut seeds = Vec::from_iter(usual);

    if let Some(chosen) = chosen_seed() {
        // The position goes into the high bits, so that consecutive values share no seed.
        let positions = 0..seeds.len() as u64;
        seeds.extend(positions.map(|position| chosen.wrapping_add(position << 32)));
    }
    seeds
}

/// The value of `QUORATE_SEED`, if it is set.
///
/// # Panics
/// If it is not a number.
#[must_use]
pub fn chosen_seed() -> Option<u64> {
    let chosen = env::var_os("QUORATE_SEED").map(|text| {
        let number = text.to_str().and_then(|text| text.parse().ok());
        number.unwrap_or_else(|| {
            panic!("QUORATE_SEED is {text:?}. Set it to a number from 0 to 2^64 - 1, or unset it.")
        })
    });

    println!("To repeat this test: {}", command(chosen));
    chosen
}

/// The command that runs only the present test, with this value of `QUORATE_SEED`.
fn command(chosen: Option<u64>) -> String {
    let variable = chosen.map_or(String::new(), |seed| format!("QUORATE_SEED={seed} "));

    // The package is unknown if the test program was started without Cargo.
    let package = env::var("CARGO_PKG_NAME");
    let packages = package.map_or("--workspace".to_owned(), |name| format!("-p {name}"));

    // The test harness names each thread after its test.
    let thread = std::thread::current();
    let test = thread.name().expect("a test reads its seed in its own thread");

    format!("{variable}cargo test {packages} --tests -- --exact {test}")
}
