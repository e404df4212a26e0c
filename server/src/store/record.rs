//! One key with its value and its end, in as little memory as possible.

use std::borrow::Borrow;
use std::cmp::Ordering;
use std::sync::Arc;

use super::entry::ClusterMillis;

/// What a key and an end count beside their bytes. The numbers decide which writes are refused, so they
/// must be the same in all versions.
const KEY_OVERHEAD: u64 = 112;
const END_OVERHEAD: u64 = 112;

/// The bytes before the key: the end, and the length of the key.
const HEAD: usize = 8 + 4;
/// The end of a key that has none.
const NEVER: u64 = u64::MAX;
/// A longer value has an allocation of its own.
const SHORT: usize = 1 << 10;

/// Records are ordered and compared by their keys.
#[derive(Clone)]
pub(super) enum KeyRecord {
    /// The head, the key and the value.
    Short(Box<[u8]>),
    /// The value is shared, so a new end does not copy it.
    Long(Box<LongRecord>),
}

#[derive(Clone)]
pub(super) struct LongRecord {
    /// The head and the key.
    bytes: Box<[u8]>,
    value: Arc<[u8]>,
}

impl KeyRecord {
    pub(super) fn new(key: &[u8], value: &[u8], end: Option<ClusterMillis>) -> KeyRecord {
        let length = u32::try_from(key.len()).expect("a request is shorter than 4 GiB");
        let bytes =
            |value: &[u8]| [&number(end)[..], &length.to_le_bytes(), key, value].concat().into();
        match value.len() {
            ..=SHORT => KeyRecord::Short(bytes(value)),
            _ => KeyRecord::Long(Box::new(LongRecord { bytes: bytes(&[]), value: value.into() })),
        }
    }

    pub(super) fn with_end(&self, end: Option<ClusterMillis>) -> KeyRecord {
        let mut changed = self.clone();
        let bytes = match &mut changed {
            KeyRecord::Short(bytes) => bytes,
            KeyRecord::Long(long) => &mut long.bytes,
        };
        bytes[..8].copy_from_slice(&number(end));
        changed
    }

    pub(super) fn key(&self) -> &[u8] {
        match self {
            KeyRecord::Short(bytes) => &bytes[HEAD..key_end(bytes)],
            KeyRecord::Long(long) => &long.bytes[HEAD..],
        }
    }

    pub(super) fn value(&self) -> &[u8] {
        match self {
            KeyRecord::Short(bytes) => &bytes[key_end(bytes)..],
            KeyRecord::Long(long) => &long.value,
        }
    }

    pub(super) fn end(&self) -> Option<ClusterMillis> {
        let bytes = match self {
            KeyRecord::Short(bytes) => bytes,
            KeyRecord::Long(long) => &long.bytes,
        };
        bytes.first_chunk().map(|end| u64::from_le_bytes(*end)).filter(|end| *end != NEVER)
    }

    pub(super) fn weight(&self) -> u64 {
        weight(self.key(), self.value().len(), self.end().is_some())
    }
}

fn number(end: Option<ClusterMillis>) -> [u8; 8] {
    end.map_or(NEVER, |end| end.min(NEVER - 1)).to_le_bytes()
}

fn key_end(bytes: &[u8]) -> usize {
    HEAD + u32::from_le_bytes([bytes[8], bytes[9], bytes[10], bytes[11]]) as usize
}

/// The memory that a key with a value of this length counts as.
pub(super) fn weight(key: &[u8], value: usize, has_end: bool) -> u64 {
    let end = if has_end { END_OVERHEAD + key.len() as u64 } else { 0 };
    KEY_OVERHEAD + (key.len() + value) as u64 + end
}

impl Borrow<[u8]> for KeyRecord {
    fn borrow(&self) -> &[u8] {
        self.key()
    }
}

impl Ord for KeyRecord {
    fn cmp(&self, other: &KeyRecord) -> Ordering {
        self.key().cmp(other.key())
    }
}

impl PartialOrd for KeyRecord {
    fn partial_cmp(&self, other: &KeyRecord) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for KeyRecord {
    fn eq(&self, other: &KeyRecord) -> bool {
        self.key() == other.key()
    }
}

impl Eq for KeyRecord {}
