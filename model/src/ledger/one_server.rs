//! Says in the ledger what the one-server checks add, and what they rest on.

use quorate_checker::one_server::{self, CLAIMS};
use quorate_checker::state_space::progress::Benign;
use quorate_spec::property::Claim;

/// The part of `CLAIMS.md`. `docs/audit/one-server.md` has the details.
pub(super) fn section() -> String {
    let checks = one_server::first().len();
    let claims = CLAIMS.iter().count();
    format!(
        "
The {checks} checks of [one server](docs/audit/one-server.md) give it every kind of input, within bounds, among up to seven voters.
They judge Refines and the other claims about one server, {claims} in all. The safety of a whole cluster follows from that only by the proof.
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
