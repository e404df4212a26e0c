//! The identity that a node shows to other nodes.

use std::fmt;
use std::num::NonZeroU16;

use quorate_spec::NodeId;
use ring::rand::{SecureRandom, SystemRandom};
use thiserror::Error;
use xxhash_rust::xxh3::xxh3_64;

use crate::disk::DirectoryId;

/// What a node tells the others about itself.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Identity {
    /// The node's cluster.
    pub cluster: ClusterId,
    /// The node's id in the cluster. It is never used again for another node.
    pub id: NodeId,
    /// The current life of the node.
    pub incarnation: Incarnation,
    /// The node's directory, which stays the same in all its lives. `None` for a node without one,
    /// as in tests.
    pub directory: Option<DirectoryId>,
    /// A fingerprint of the list of founders with which the node was first started. `None` for a
    /// node that joined.
    pub founders: Option<NonZeroU16>,
}

/// The name of a cluster, which keeps the nodes of different clusters apart. If the nodes of two
/// clusters can reach each other, the clusters need different names. Add a random part to be sure,
/// as in `shop-4f1c09`.
///
/// The name must be a valid DNS label, because certificates contain it: see [`certificate_name`].
///
/// [`certificate_name`]: super::tls::certificate_name
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct ClusterId(String);

/// This cannot be the name of a cluster. The error leaves the text out, which may be a misplaced secret.
#[derive(Clone, PartialEq, Eq, Debug, Error)]
#[error(
    "the name of a cluster must have 1 to 63 letters a-z, digits and hyphens, \
     with no hyphen at either end"
)]
#[non_exhaustive]
pub struct BadClusterId;

impl ClusterId {
    /// The maximum length of a name in bytes.
    pub(crate) const MOST: usize = 63;

    /// Checks the name.
    ///
    /// # Errors
    /// The name is not a DNS label in lower case.
    pub fn new(name: impl Into<String>) -> Result<ClusterId, BadClusterId> {
        let name = name.into();
        let inside = |c: u8| matches!(c, b'a'..=b'z' | b'0'..=b'9' | b'-');
        let fits = (1..=ClusterId::MOST).contains(&name.len())
            && name.bytes().all(inside)
            && !name.starts_with('-')
            && !name.ends_with('-');
        if fits { Ok(ClusterId(name)) } else { Err(BadClusterId) }
    }

    /// The hash of the name, for places that have only room for a number.
    #[must_use]
    pub fn number(&self) -> u64 {
        xxh3_64(self.0.as_bytes())
    }

    /// The name.
    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl fmt::Display for ClusterId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// One life of a node, from a start to the next stop: a new random number at each start. So a
/// restart can be told from two processes with the same id, whose numbers alternate.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct Incarnation(pub u64);

impl Incarnation {
    /// Draws a new number from the system's random numbers.
    ///
    /// # Errors
    /// The system has no random numbers.
    pub fn draw() -> Result<Incarnation, NoRandomness> {
        let mut bytes = [0; 8];
        SystemRandom::new().fill(&mut bytes).map_err(|_| NoRandomness)?;
        Ok(Incarnation(u64::from_le_bytes(bytes)))
    }
}

impl fmt::Display for Incarnation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}", self.0)
    }
}

/// The system has no random numbers.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Error)]
#[error(
    "the system has no random numbers, and a node needs one at each start: check the random device"
)]
pub struct NoRandomness;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cluster_name_must_be_a_dns_label() {
        for good in ["a", "shop-4f1c09", &"x".repeat(63)] {
            assert_eq!(ClusterId::new(good).map(|id| id.as_str().to_owned()), Ok(good.to_owned()));
        }
        for bad in ["", "-a", "a-", "Shop", "a.b", "a b", "ü", &"x".repeat(64)] {
            assert_eq!(ClusterId::new(bad), Err(BadClusterId));
        }
    }

    #[test]
    fn every_start_draws_a_new_incarnation() {
        assert_ne!(Incarnation::draw(), Incarnation::draw());
    }
}
