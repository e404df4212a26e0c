//! Copies a few small keys and the clocks, for the process that runs scripts.

use std::io;

use serde::{Deserialize, Serialize};

use super::backup::read_text;
use super::data::Data;
use super::entry::ClusterMillis;
use super::operation::UnixMillis;
use super::part::KeyPart;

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

    /// Adds the key if it exists. Returns false if it is too large.
    pub(crate) fn add(&mut self, data: &Data, database: u8, key: &[u8]) -> bool {
        let Some(record) = data.keys(database).get(key) else { return true };
        if record.weight() > HEAVIEST_KEY {
            return false;
        }
        KeyPart::write(database, record, record.end(), 0, &mut self.parts).is_ok()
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
