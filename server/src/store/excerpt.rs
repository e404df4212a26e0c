//! Copies a few small keys, some fields of large hashes, and the clocks, for the process that runs scripts.

use std::io;

use serde::{Deserialize, Serialize};

use super::backup::read_text;
use super::data::Data;
use super::entry::ClusterMillis;
use super::hashes::Fields;
use super::operation::UnixMillis;
use super::part::KeyPart;
use super::record::KeyRecord;

/// To copy a heavier key costs more than a few round trips to that process.
const HEAVIEST_KEY: u64 = 4 << 10;

/// Some keys of the data. Only two processes of one program exchange it, so its format may change.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct DataExcerpt {
    time: ClusterMillis,
    wall: UnixMillis,
    #[serde(with = "serde_bytes")]
    parts: Vec<u8>,
}

impl DataExcerpt {
    /// The clocks of the data, and no keys.
    pub(crate) fn new(data: &Data) -> DataExcerpt {
        DataExcerpt { time: data.time(), wall: data.wall, parts: Vec::new() }
    }

    /// Adds the key if it exists. Of a large hash, it adds one field, so that the key exists in the copy too.
    /// Returns false if the key is too large even so.
    pub(crate) fn add(&mut self, data: &Data, database: u8, key: &[u8]) -> bool {
        let Some(record) = data.keys(database).get(key) else { return true };
        match large_hash(record).and_then(Fields::any_name) {
            Some(name) => self.add_field(data, database, key, name),
            None => self.add_light(database, record),
        }
    }

    /// Whether [`DataExcerpt::add`] leaves out fields of this key.
    pub(crate) fn lacks_fields(data: &Data, database: u8, key: &[u8]) -> bool {
        data.keys(database).get(key).and_then(large_hash).is_some()
    }

    /// Adds a field of a hash. Returns false if it does not exist, or is too large.
    pub(crate) fn add_field(&mut self, data: &Data, database: u8, key: &[u8], name: &[u8]) -> bool {
        let Some(record) = data.keys(database).get(key) else { return false };
        let Some(part) = record.fields().and_then(|it| it.only(name)) else { return false };
        self.add_light(database, &KeyRecord::hash(key, part, record.end()))
    }

    fn add_light(&mut self, database: u8, record: &KeyRecord) -> bool {
        record.weight() <= HEAVIEST_KEY
            && KeyPart::write(database, record, record.end(), 0, &mut self.parts).is_ok()
    }

    pub(crate) fn bytes(&self) -> usize {
        self.parts.len()
    }

    /// Data that has only these keys.
    pub(crate) fn to_data(&self) -> io::Result<Data> {
        let mut data = Data::default();
        data.advance(self.time);
        data.wall = self.wall;

        let mut parts = &self.parts[..];
        while !parts.is_empty() {
            let bytes = read_text(&mut parts)?;
            let part = KeyPart::from_bytes(&bytes)?;
            part.load(part.end, part.version, &mut data.databases);
        }
        Ok(data)
    }
}

fn large_hash(record: &KeyRecord) -> Option<&Fields> {
    record.fields().filter(|_| record.weight() > HEAVIEST_KEY)
}
