//! Keys of any kind in snapshots, backups and restores of level 2. A large hash has several parts, so that
//! each part fits into a log entry. The parts of a hash may arrive in any order.

use std::io::{self, Write};

use serde::{Deserialize, Serialize};
use serde_bytes::Bytes;

use super::backup::{invalid, write_text};
use super::data::DATABASES;
use super::entry::encode_about;
use super::hashes::Fields;
use super::keys::Keys;
use super::operation::Text;
use super::record::KeyRecord;

/// A part of a hash holds about so many bytes. Each part repeats the name, so it holds at least as many.
const PART_BYTES: usize = 32 << 10;

/// A key, or some fields of a hash. Its bytes are in postcard's format.
#[derive(Clone, Serialize, Deserialize, PartialEq, Eq, Debug)]
pub(crate) struct KeyPart<'a> {
    database: u8,
    #[serde(borrow)]
    key: Text<'a>,
    /// On the cluster's clock in a snapshot, and otherwise a time of day.
    pub(super) end: Option<u64>,
    /// Counts only in a snapshot.
    pub(super) version: u64,
    #[serde(borrow)]
    content: PartContent<'a>,
}

#[derive(Clone, Serialize, Deserialize, PartialEq, Eq, Debug)]
enum PartContent<'a> {
    String(#[serde(borrow)] Text<'a>),
    /// The position of the first field, and the names and values.
    Fields(u64, #[serde(borrow)] Vec<(Text<'a>, Text<'a>)>),
}

impl<'a> KeyPart<'a> {
    pub(crate) fn from_bytes(bytes: &'a [u8]) -> io::Result<KeyPart<'a>> {
        match postcard::take_from_bytes::<KeyPart<'_>>(bytes) {
            Ok((part, [])) if usize::from(part.database) < DATABASES => Ok(part),
            _ => Err(invalid("a key is damaged, or has the form of a newer version")),
        }
    }

    /// The lowest level whose nodes can read this part: see `level.rs`.
    pub(super) fn level(&self) -> u32 {
        match self.content {
            PartContent::String(_) | PartContent::Fields(..) => 2,
        }
    }

    /// Writes the parts of a key, each after its length.
    pub(super) fn write(
        database: u8,
        record: &KeyRecord,
        end: Option<u64>,
        version: u64,
        out: &mut dyn Write,
    ) -> io::Result<()> {
        let key = Bytes::new(record.key());
        let mut write = |content: PartContent<'_>, bytes: usize| {
            let part = KeyPart { database, key, end, version, content };
            write_text(&encode_about(key.len() + bytes, &part), out)
        };

        let Some(fields) = record.fields() else {
            let value = record.value().to_bytes();
            return write(PartContent::String(Bytes::new(&value)), value.len());
        };

        let most_bytes = PART_BYTES.max(key.len().min(16 << 20));
        let mut pairs = Vec::new();
        let mut first = 0;
        let mut bytes = 0;
        for (position, field) in (0..).zip(fields.in_order()) {
            // Two lengths take up to 8 bytes.
            let length = field.key().len() + field.field_value().len() + 8;
            if bytes > 0 && bytes + length > most_bytes {
                write(PartContent::Fields(first, std::mem::take(&mut pairs)), bytes)?;
                first = position;
                bytes = 0;
            }

            pairs.push((Bytes::new(field.key()), Bytes::new(field.field_value())));
            bytes += length;
        }
        write(PartContent::Fields(first, pairs), bytes)
    }

    /// Adds the part to its key.
    pub(super) fn load(&self, end: Option<u64>, version: u64, databases: &mut [Keys; DATABASES]) {
        let keys = &mut databases[usize::from(self.database) % DATABASES];
        let record = match &self.content {
            PartContent::String(value) => KeyRecord::new(self.key, value, end),
            PartContent::Fields(first, pairs) => {
                // The known fields leave their record. A write to a clone would copy a path of the trie.
                let mut fields = Fields::default();
                keys.swap_fields(self.key, &mut fields);
                for (offset, (name, value)) in (0..).zip(pairs) {
                    fields.set_at(first.saturating_add(offset), name, value);
                }
                KeyRecord::hash(self.key, fields, end)
            }
        };

        keys.load(record.with_version(version));
    }
}
