//! The scripts that `EVALSHA` can name. They are replicated, so every node knows them.

use ring::digest::{SHA1_FOR_LEGACY_USE_ONLY, digest};
use rpds::RedBlackTreeMapSync;

/// Beyond these limits, the oldest scripts go. They must be the same in all versions.
const MOST_SCRIPTS: usize = 1_000;
const MOST_BYTES: usize = 16 << 20;
/// Beyond these limits, `SCRIPT LOAD` fails.
const MOST_PINNED: usize = 10_000;
const MOST_PINNED_BYTES: usize = 64 << 20;
const FULL: &str =
    "ERR too many scripts are loaded: the limits are 10,000 scripts and 64 MiB. Use SCRIPT FLUSH";

/// The name of a script, in lower case.
type ScriptDigest = [u8; 40];

/// The scripts. A clone costs nothing and does not change any more.
#[derive(Clone, Default)]
pub(crate) struct ScriptCache {
    /// The scripts that newer ones may push out, each with the number of its arrival.
    recent: RedBlackTreeMapSync<ScriptDigest, (u64, Box<[u8]>)>,
    /// Their digests by those numbers.
    arrivals: RedBlackTreeMapSync<u64, ScriptDigest>,
    recent_bytes: usize,
    /// What `SCRIPT LOAD` has stored at level 3. Only `SCRIPT FLUSH` removes it.
    pinned: RedBlackTreeMapSync<ScriptDigest, Box<[u8]>>,
    pinned_bytes: usize,
}

/// The SHA-1 digest in hexadecimal digits, which is the name of a script.
pub(crate) fn sha1(bytes: &[u8]) -> String {
    let digest = digest(&SHA1_FOR_LEGACY_USE_ONLY, bytes);
    let digits = digest.as_ref().iter().flat_map(|byte| [byte >> 4, byte & 15]);
    digits.filter_map(|digit| char::from_digit(digit.into(), 16)).collect()
}

fn name_of(source: &[u8]) -> ScriptDigest {
    sha1(source).into_bytes().try_into().expect("SHA-1 has 40 hexadecimal digits")
}

impl ScriptCache {
    pub(crate) fn get(&self, digest: &[u8]) -> Option<&[u8]> {
        let mut digest = ScriptDigest::try_from(digest).ok()?;
        digest.make_ascii_lowercase();

        let recent = || self.recent.get(&digest).map(|(_, source)| source);
        self.pinned.get(&digest).or_else(recent).map(|source| &source[..])
    }

    pub(crate) fn count(&self) -> usize {
        self.recent.size() + self.pinned.size()
    }

    /// The scripts that newer ones may push out, from the oldest on.
    pub(super) fn sources(&self) -> impl Iterator<Item = &[u8]> {
        self.arrivals.values().filter_map(|digest| self.get(digest))
    }

    pub(super) fn pinned(&self) -> Vec<&[u8]> {
        self.pinned.values().map(|source| &source[..]).collect()
    }

    pub(super) fn pin(&mut self, source: &[u8]) -> Result<(), &'static str> {
        let digest = name_of(source);
        if self.pinned.contains_key(&digest) {
            return Ok(());
        }

        let bytes = self.pinned_bytes + source.len();
        if self.pinned.size() >= MOST_PINNED || bytes > MOST_PINNED_BYTES {
            return Err(FULL);
        }

        self.remove_recent(digest);
        self.pinned.insert_mut(digest, source.into());
        self.pinned_bytes = bytes;
        Ok(())
    }

    pub(super) fn load(&mut self, source: &[u8]) {
        let digest = name_of(source);
        if self.get(&digest).is_some() {
            return;
        }

        let arrival = self.arrivals.last().map_or(0, |(last, _)| last + 1);
        self.arrivals.insert_mut(arrival, digest);
        self.recent.insert_mut(digest, (arrival, source.into()));
        self.recent_bytes += source.len();

        while self.recent.size() > MOST_SCRIPTS || self.recent_bytes > MOST_BYTES {
            let Some((_, &oldest)) = self.arrivals.first() else { break };
            self.remove_recent(oldest);
        }
    }

    fn remove_recent(&mut self, digest: ScriptDigest) {
        let Some((arrival, source)) = self.recent.get(&digest) else { return };
        self.recent_bytes -= source.len();
        self.arrivals.remove_mut(arrival);
        self.recent.remove_mut(&digest);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_oldest_script_goes_first_and_a_pinned_one_takes_no_place() {
        let sources: Vec<Vec<u8>> = (0..MOST_SCRIPTS + 2).map(|it| it.to_string().into()).collect();
        let mut cache = ScriptCache::default();
        cache.load(&sources[0]);
        cache.load(&sources[1]);
        assert_eq!(cache.pin(&sources[1]), Ok(()));
        sources.iter().for_each(|source| cache.load(source));

        assert!(cache.sources().eq(sources[2..].iter().map(Vec::as_slice)));
        assert_eq!(cache.recent_bytes, cache.sources().map(<[u8]>::len).sum::<usize>());
        assert_eq!(cache.get(&name_of(b"0")), None);
        assert_eq!(cache.get(&name_of(b"1").to_ascii_uppercase()), Some(&b"1"[..]));
    }
}
