//! Says in the ledger what the one-server checks add, and what they rest on.

use quorate_checker::one_server::{self, CLAIMS};
use quorate_checker::state_space::progress::Benign;
use quorate_spec::property::Claim;

/// The part of `CLAIMS.md`. `docs/one-server.md` has the details.
pub(super) fn section() -> String {
    let (checks, claims) = (one_server::first().len(), CLAIMS.iter().count());
    format!(
        "
### One server against every input

A slice is a chosen example. The {checks} checks of `quorate-model check one-server` search one real server and its disk against every message, timer,
disk report and crash. They judge Refines and the other claims about one server, {claims} in all. They add *duties*: which events move each timer, and that
each request gets its result or a true refusal. They also repeat steps with numbers across 2³² and near their limits, and with durations beyond 2³².

The result holds for **each server, in clusters of up to seven, within the bounds** that `list one-server` prints. Each check takes the inputs of one job, and only
random runs mix them all. Safety of a cluster follows only by the proof, under its assumptions Composition and Translation. [The other limits](docs/one-server.md) have a page.
"
    )
}

/// What the one-server checks say about a claim. Empty if they cannot break it.
pub(super) fn sentence(claim: Claim) -> String {
    let what = if Benign::CLAIMS.contains(claim) { "The claim's duties hold" } else { "It holds" };
    let scope =
        "for each server, in clusters of up to seven, within the bounds of `check one-server -v`";
    if CLAIMS.contains(claim) { format!("{what} {scope}.") } else { String::new() }
}
