//! One key with its value and its end, in as little memory as possible.
//!
//! Keys are ordered by their *places*, which are hashes of their names. So a place can be the cursor of
//! `SCAN`: it is a number, and means the same at every node and after every change.

use std::sync::Arc;

use xxhash_rust::xxh3::xxh3_64;

use super::entry::ClusterMillis;
use super::hashes::Fields;
use super::string_value::{LONGEST_WHOLE, PAGE_BYTES, PagedString, StringValue, overwritten};

/// What a key and an end count beside their bytes. The numbers decide which writes are refused, so they
/// must be the same in all versions.
const KEY_OVERHEAD: u64 = 112;
const END_OVERHEAD: u64 = 112;

/// Where the parts of a record begin. Its head has the end, the version and the length of the key.
const END: usize = 0;
const VERSION: usize = END + 8;
const LENGTH: usize = VERSION + 8;
const KEY: usize = LENGTH + 4;
/// The end of a key that has none.
const NEVER: u64 = u64::MAX;
/// A longer value has an allocation of its own.
const SHORT: usize = 1 << 10;

/// A key, or a field of a hash. Clones share their memory.
#[derive(Clone)]
pub(super) enum KeyRecord {
    /// The head, the key and the value.
    Short(Arc<[u8]>),
    /// The content is shared, so a new end does not copy it.
    Long(Arc<LongRecord>),
}

#[derive(Clone)]
pub(super) struct LongRecord {
    /// The head and the key.
    bytes: Box<[u8]>,
    content: SharedContent,
}

#[derive(Clone)]
enum SharedContent {
    Text(Arc<[u8]>),
    Pages(PagedString),
    Hash(Fields),
}

/// What stays behind when a record moves. It has no head, so it may only be dropped.
impl Default for KeyRecord {
    fn default() -> KeyRecord {
        KeyRecord::Short(Arc::default())
    }
}

impl KeyRecord {
    /// A key that holds a string.
    pub(super) fn new(key: &[u8], value: &[u8], end: Option<ClusterMillis>) -> KeyRecord {
        match value.len() {
            ..=LONGEST_WHOLE => KeyRecord::whole(key, value, end),
            _ => KeyRecord::long(key, SharedContent::Pages(value.into()), end),
        }
    }

    /// A field of a hash. No command edits a part of its value, so it has no pages.
    pub(super) fn field(name: &[u8], value: &[u8]) -> KeyRecord {
        KeyRecord::whole(name, value, None)
    }

    fn whole(key: &[u8], value: &[u8], end: Option<ClusterMillis>) -> KeyRecord {
        match value.len() {
            ..=SHORT => KeyRecord::Short(packed(key, value, end)),
            _ => KeyRecord::long(key, SharedContent::Text(value.into()), end),
        }
    }

    /// A key that holds `old`, with `bytes` from `offset` on. Zeros fill a gap before them.
    pub(super) fn edited(
        key: &[u8],
        old: StringValue<'_>,
        offset: usize,
        bytes: &[u8],
        end: Option<ClusterMillis>,
    ) -> KeyRecord {
        let mut pages = match old {
            StringValue::Whole(old) if old.len().max(offset + bytes.len()) <= PAGE_BYTES => {
                return KeyRecord::new(key, &overwritten(old, offset, bytes), end);
            }
            StringValue::Whole(old) => PagedString::from(old),
            StringValue::Paged { string, .. } => string.clone(),
        };

        pages.write(offset, bytes);
        KeyRecord::long(key, SharedContent::Pages(pages), end)
    }

    pub(super) fn hash(key: &[u8], fields: Fields, end: Option<ClusterMillis>) -> KeyRecord {
        KeyRecord::long(key, SharedContent::Hash(fields), end)
    }

    fn long(key: &[u8], content: SharedContent, end: Option<ClusterMillis>) -> KeyRecord {
        KeyRecord::Long(Arc::new(LongRecord { bytes: packed(key, &[], end)[..].into(), content }))
    }

    pub(super) fn with_key(&self, key: &[u8]) -> KeyRecord {
        match self {
            KeyRecord::Short(bytes) => KeyRecord::new(key, &bytes[key_end(bytes)..], self.end()),
            KeyRecord::Long(long) => KeyRecord::long(key, long.content.clone(), self.end()),
        }
    }

    pub(super) fn with_end(&self, end: Option<ClusterMillis>) -> KeyRecord {
        self.clone().with_number(END, end_bytes(end))
    }

    pub(super) fn with_version(self, version: u64) -> KeyRecord {
        self.with_number(VERSION, version.to_le_bytes())
    }

    fn with_number(mut self, at: usize, number: [u8; 8]) -> KeyRecord {
        let bytes = match &mut self {
            KeyRecord::Short(bytes) => Arc::make_mut(bytes),
            KeyRecord::Long(long) => &mut Arc::make_mut(long).bytes[..],
        };
        bytes[at..at + 8].copy_from_slice(&number);
        self
    }

    pub(super) fn key(&self) -> &[u8] {
        &self.bytes()[KEY..key_end(self.bytes())]
    }

    /// The string. It is empty if the key holds a hash.
    pub(super) fn value(&self) -> StringValue<'_> {
        match self {
            KeyRecord::Short(bytes) => StringValue::Whole(&bytes[key_end(bytes)..]),
            KeyRecord::Long(long) => match &long.content {
                SharedContent::Text(value) => StringValue::Whole(value),
                SharedContent::Pages(pages) => pages.value(),
                SharedContent::Hash(_) => StringValue::EMPTY,
            },
        }
    }

    /// The value of a [field](KeyRecord::field).
    pub(super) fn field_value(&self) -> &[u8] {
        self.value().whole().expect("a field has no pages")
    }

    pub(super) fn fields(&self) -> Option<&Fields> {
        match self {
            KeyRecord::Long(long) => match &long.content {
                SharedContent::Hash(fields) => Some(fields),
                SharedContent::Text(_) | SharedContent::Pages(_) => None,
            },
            KeyRecord::Short(_) => None,
        }
    }

    pub(super) fn fields_mut(&mut self) -> Option<&mut Fields> {
        let KeyRecord::Long(long) = self else { return None };
        match &mut Arc::make_mut(long).content {
            SharedContent::Hash(fields) => Some(fields),
            SharedContent::Text(_) | SharedContent::Pages(_) => None,
        }
    }

    /// The reply of `TYPE`.
    pub(super) fn kind(&self) -> &'static str {
        if self.fields().is_some() { "hash" } else { "string" }
    }

    pub(super) fn end(&self) -> Option<ClusterMillis> {
        match self.number(END) {
            NEVER => None,
            end => Some(end),
        }
    }

    /// For a key, the generation that wrote it last. For a field, its position in the hash.
    pub(super) fn version(&self) -> u64 {
        self.number(VERSION)
    }

    pub(super) fn place(&self) -> u64 {
        place(self.key())
    }

    /// The bytes of the string, or the memory that all fields count as.
    pub(super) fn content_bytes(&self) -> usize {
        self.fields().map_or_else(|| self.value().len(), |fields| fields.bytes() as usize)
    }

    pub(super) fn weight(&self) -> u64 {
        weight(self.key(), self.content_bytes(), self.end().is_some())
    }

    fn number(&self, at: usize) -> u64 {
        u64::from_le_bytes(*self.bytes()[at..].first_chunk().expect("a record has a head"))
    }

    fn bytes(&self) -> &[u8] {
        match self {
            KeyRecord::Short(bytes) => bytes,
            KeyRecord::Long(long) => &long.bytes,
        }
    }
}

/// The number of places. JavaScript's numbers hold each of them exactly.
pub(super) const PLACES: u64 = 1 << PLACE_BITS;
pub(super) const PLACE_BITS: u32 = 48;

/// The place of a key. It is the same in all versions.
pub(super) fn place(key: &[u8]) -> u64 {
    xxh3_64(key) % PLACES
}

fn packed(key: &[u8], value: &[u8], end: Option<ClusterMillis>) -> Arc<[u8]> {
    let length = u32::try_from(key.len()).expect("a request is shorter than 4 GiB");
    let key_end = KEY + key.len();

    // A vector would be allocated and copied a second time.
    let mut packed: Arc<[u8]> = std::iter::repeat_n(0, key_end + value.len()).collect();
    let bytes = Arc::make_mut(&mut packed);
    bytes[END..VERSION].copy_from_slice(&end_bytes(end));
    bytes[LENGTH..KEY].copy_from_slice(&length.to_le_bytes());
    bytes[KEY..key_end].copy_from_slice(key);
    bytes[key_end..].copy_from_slice(value);
    packed
}

fn end_bytes(end: Option<ClusterMillis>) -> [u8; 8] {
    end.map_or(NEVER, |end| end.min(NEVER - 1)).to_le_bytes()
}

fn key_end(bytes: &[u8]) -> usize {
    let length = bytes[LENGTH..].first_chunk().expect("a record has a head");
    KEY + u32::from_le_bytes(*length) as usize
}

/// The memory that a key with a value of this length counts as.
pub(super) fn weight(key: &[u8], value: usize, has_end: bool) -> u64 {
    let end = if has_end { END_OVERHEAD + key.len() as u64 } else { 0 };
    KEY_OVERHEAD + (key.len() + value) as u64 + end
}
