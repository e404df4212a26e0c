//! Writes the keys for the comparison of the replicas.
//!
//! Only what clients can read counts. Versions, positions and counters may depend on the snapshots that a node has loaded.

use std::io::{self, Write};

use super::data::Data;
use super::part::KeyPart;

/// Keys come in the order of their places, which depends only on their names.
pub(super) fn write(data: &Data, out: &mut dyn Write) -> io::Result<()> {
    for (database, keys) in (0..).zip(&data.databases) {
        for record in keys.items.iter().filter(|record| keys.is_visible(record)) {
            KeyPart::write(database, record, record.end(), 0, out)?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::store::hashes::Fields;
    use crate::store::record::KeyRecord;
    use crate::store::snapshot;

    fn string(key: &str, value: &str) -> KeyRecord {
        KeyRecord::new(key.as_bytes(), value.as_bytes(), None)
    }

    fn hash(positions: [u64; 2]) -> KeyRecord {
        let mut fields = Fields::default();
        fields.set_at(positions[0], b"f", b"1");
        fields.set_at(positions[1], b"g", b"2");
        KeyRecord::hash(b"h", fields, None)
    }

    fn data(database: usize, records: impl IntoIterator<Item = KeyRecord>) -> Data {
        let mut data = Data { generation: 1, ..Data::default() };
        records.into_iter().for_each(|record| data.databases[database].load(record));
        data
    }

    fn digest(data: &Data) -> Vec<u8> {
        let mut bytes = Vec::new();
        write(data, &mut bytes).expect("a vector accepts all bytes");
        bytes
    }

    #[test]
    fn each_difference_that_a_client_can_read_counts() {
        let states = [
            data(0, [string("a", "1"), string("b", "2")]),
            data(0, [string("a", "2"), string("b", "1")]),
            data(0, [string("a", "11"), string("b", "2")]),
            data(0, [string("a", "1").with_end(Some(9)), string("b", "2")]),
            data(1, [string("a", "1"), string("b", "2")]),
            data(0, [hash([0, 1])]),
            data(0, [hash([1, 0])]),
        ];
        let digests: std::collections::BTreeSet<_> = states.iter().map(digest).collect();
        assert_eq!(digests.len(), states.len());
    }

    #[test]
    fn the_history_of_a_node_does_not_count() -> io::Result<()> {
        let long = "x".repeat(3 << 20);
        let keys =
            || (0..500).map(|it| string(&format!("key {it}"), "1")).chain([string("long", &long)]);
        let plain = data(0, keys().chain([hash([0, 1])]));

        let ended = string("ended", "1").with_end(Some(5));
        let mut other =
            data(0, keys().rev().map(|it| it.with_version(7)).chain([hash([4, 9]), ended]));
        other.advance(6);
        assert!(digest(&other) == digest(&plain));

        let mut saved = Vec::new();
        snapshot::write(&other, &mut saved)?;
        assert!(digest(&snapshot::read(&mut &saved[..])?) == digest(&plain));
        Ok(())
    }

    /// Nodes of all releases with one level compare the hashes of these bytes.
    #[test]
    fn the_bytes_never_change() {
        let string = string("a", "1").with_end(Some(9));
        assert_eq!(digest(&data(2, [string])), b"\x09\0\0\0\x02\x01a\x01\x09\0\0\x011");
        let fields = b"\x10\0\0\0\0\x01h\0\0\x01\0\x02\x01f\x011\x01g\x012";
        assert_eq!(digest(&data(0, [hash([0, 1])])), fields);
    }
}
