//! Knows whether the claims were vetted for the symmetry reduction, by a hash of their source.
//!
//! A vetted claim names no server, and treats all ids alike. So it is equally true in all states that differ only in
//! the names of the servers. An edit may end that, and no search with symmetry would notice. `just record` therefore
//! does not renew this trust.

/// The hash of the claims when they were last vetted. A test prints the present hash.
const VETTED: &str = "089523d00502";

/// The hash of the claims in this program.
pub const CLAIMS: &str = env!("QUORATE_CLAIMS_HASH");

/// Whether the claims with this hash are the vetted ones.
#[must_use]
pub fn are_vetted(claims: &str) -> bool {
    claims == VETTED
}
