//! The scripts that `EVALSHA` can name. They are replicated, so every node knows them.

use std::collections::VecDeque;
use std::sync::Arc;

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

struct CachedScript {
    digest: String,
    source: Box<[u8]>,
}

/// The scripts. A clone costs nothing and does not change any more.
#[derive(Clone, Default)]
pub(crate) struct ScriptCache {
    /// From the oldest on.
    recent: Arc<VecDeque<Arc<CachedScript>>>,
    /// What `SCRIPT LOAD` has stored at level 3, by digest. Only `SCRIPT FLUSH` removes it.
    pinned: RedBlackTreeMapSync<Vec<u8>, Box<[u8]>>,
    pinned_bytes: usize,
}

/// The SHA-1 digest in hexadecimal digits, which is the name of a script.
pub(crate) fn sha1(bytes: &[u8]) -> String {
    let digest = digest(&SHA1_FOR_LEGACY_USE_ONLY, bytes);
    let digits = digest.as_ref().iter().flat_map(|byte| [byte >> 4, byte & 15]);
    digits.filter_map(|digit| char::from_digit(digit.into(), 16)).collect()
}

impl ScriptCache {
    pub(crate) fn get(&self, digest: &[u8]) -> Option<&[u8]> {
        if let Some(source) = self.pinned.get(&digest.to_ascii_lowercase()) {
            return Some(source);
        }
        let found = self.recent.iter().find(|it| it.digest.as_bytes().eq_ignore_ascii_case(digest));
        found.map(|script| &script.source[..])
    }

    pub(crate) fn count(&self) -> usize {
        self.recent.len() + self.pinned.size()
    }

    /// The scripts that newer ones may push out.
    pub(super) fn sources(&self) -> impl Iterator<Item = &[u8]> {
        self.recent.iter().map(|script| &script.source[..])
    }

    pub(super) fn pinned(&self) -> Vec<&[u8]> {
        self.pinned.values().map(|source| &source[..]).collect()
    }

    pub(super) fn pin(&mut self, source: &[u8]) -> Result<(), &'static str> {
        let digest = sha1(source).into_bytes();
        if self.pinned.contains_key(&digest) {
            return Ok(());
        }

        let bytes = self.pinned_bytes + source.len();
        if self.pinned.size() >= MOST_PINNED || bytes > MOST_PINNED_BYTES {
            return Err(FULL);
        }

        Arc::make_mut(&mut self.recent).retain(|script| script.digest.as_bytes() != digest);
        self.pinned.insert_mut(digest, source.into());
        self.pinned_bytes = bytes;
        Ok(())
    }

    pub(super) fn load(&mut self, source: &[u8]) {
        let digest = sha1(source);
        if self.get(digest.as_bytes()).is_some() {
            return;
        }

        let mut bytes = source.len() + self.sources().map(<[u8]>::len).sum::<usize>();
        let scripts = Arc::make_mut(&mut self.recent);
        scripts.push_back(Arc::new(CachedScript { digest, source: source.into() }));

        while scripts.len() > MOST_SCRIPTS || bytes > MOST_BYTES {
            let Some(oldest) = scripts.pop_front() else { break };
            bytes -= oldest.source.len();
        }
    }
}
