//! Hashes the *form* of a typed value: which fields its structs have, and which kinds of items stand in them.
//!
//! A node has only a digest of the value that it held before its restart. A new field, `serde_bytes` or another time
//! zone changes the digest of an equal value, but the form too. Another number or text leaves the form as it is.

use std::collections::HashSet;

use xxhash_rust::xxh3::xxh3_64;

use super::cbor::items::{BYTES, FALSE, LIST, MAP, NEGATIVE, NULL, TEXT, TRUE, UNSIGNED, mix};
use super::cbor::writer::Collection;

/// How many features [`FormHasher`] recognises without its set.
const RECENT: usize = 251;
/// Stands for all widths of a float.
const FLOAT: u8 = 0xfb;

/// Collects the set of a value's features. How often a feature occurs does not count.
pub(super) struct FormHasher {
    features: HashSet<u64>,
    recent: [u64; RECENT],
    /// The innermost collection, and those around it.
    current: OpenCollection,
    outer: Vec<OpenCollection>,
    /// Whether the next item is a plain `str`. Under `flatten` and `tag`, serde passes names on in that way.
    is_name_next: bool,
}

#[derive(Clone, Copy, Default)]
struct OpenCollection {
    /// The hash of the nearest field's name.
    field: u64,
    /// The sum of the hashes of all its names so far.
    names: u64,
    is_struct: bool,
}

impl Default for FormHasher {
    fn default() -> FormHasher {
        FormHasher {
            features: HashSet::new(),
            recent: [0; RECENT],
            current: OpenCollection::default(),
            outer: Vec::new(),
            is_name_next: false,
        }
    }
}

impl FormHasher {
    pub(super) fn value(&mut self, type_name: &str) {
        self.is_name_next = type_name == "str";
    }

    pub(super) fn name(&mut self, name: &[u8]) {
        self.current.field = xxh3_64(name);
        self.current.names = self.current.names.wrapping_add(self.current.field);
    }

    /// An item that is no string of data. A text is the name of a field or of a variant.
    pub(super) fn scalar(&mut self, head: &[u8], body: &[u8]) {
        self.note(match (head[0] >> 5, head[0]) {
            (TEXT, _) => xxh3_64(body),
            (UNSIGNED | NEGATIVE, _) => UNSIGNED.into(),
            (_, FALSE | TRUE) => TRUE.into(),
            (_, NULL) => NULL.into(),
            _ => FLOAT.into(),
        });
    }

    pub(super) fn string(&mut self, head: &[u8], body: &[u8]) {
        if self.is_name_next {
            return self.name(body);
        }
        self.note(match (head[0] >> 5, time_zone(body)) {
            (TEXT, Some(zone)) => xxh3_64(zone),
            (TEXT, None) => TEXT.into(),
            _ => BYTES.into(),
        });
    }

    pub(super) fn open(&mut self, collection: Collection) {
        self.note(if collection.is_map { MAP } else { LIST }.into());
        self.outer.push(self.current);
        self.current.names = 0;
        self.current.is_struct = collection.is_map && collection.has_fields;
    }

    /// A struct that leaves a field out is a feature of its own.
    pub(super) fn close(&mut self) {
        let OpenCollection { names, is_struct, .. } = self.current;
        self.current = self.outer.pop().unwrap_or_default();
        if is_struct || names != 0 {
            self.note(names);
        }
    }

    pub(super) fn finish(&self) -> u64 {
        self.features.iter().fold(0, |sum, feature| sum.wrapping_add(*feature))
    }

    fn note(&mut self, kind: u64) {
        let feature = mix(self.current.field, kind);
        if std::mem::replace(&mut self.recent[feature as usize % RECENT], feature) != feature {
            self.features.insert(feature);
        }
    }
}

/// The offset in a time such as `2027-01-08T18:00:00.5+01:00`. A local time takes it from the machine.
fn time_zone(text: &[u8]) -> Option<&[u8]> {
    let (time, rest) = text.split_first_chunk::<19>()?;
    if [time[4], time[7], time[13], time[16]] != *b"--::" {
        return None;
    }

    let zone = &rest[rest.iter().position(|byte| !matches!(byte, b'.' | b'0'..=b'9'))?..];
    Some(&zone[..zone.len().min("+01:00".len())])
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use serde::Serialize;

    use crate::machine::typed::cbor::DecodeProgress;
    use crate::machine::typed::survey::TypeSurvey;

    fn form(value: impl Serialize) -> u64 {
        TypeSurvey::of(&value, &DecodeProgress::default()).form.finish()
    }

    #[derive(Serialize)]
    struct Account<T> {
        balance: T,
    }

    #[derive(Serialize)]
    struct Sparse {
        #[serde(skip_serializing_if = "String::is_empty")]
        note: String,
    }

    #[derive(Serialize)]
    struct Dense {
        note: String,
    }

    #[test]
    fn other_data_has_the_same_form() {
        assert_eq!(form(Account { balance: 990 }), form(Account { balance: -5 }));
        assert_eq!(form(Account { balance: 0.5 }), form(Account { balance: 0.1 }));
        assert_eq!(form(BTreeMap::from([(1, "Ann")])), form(BTreeMap::from([(3, "Bob"), (4, "")])));
        assert_eq!(form("2027-01-08T18:00:00+01:00"), form("2026-02-03T01:02:03.25+01:00"));
    }

    #[test]
    fn another_encoding_has_another_form() {
        let notes = || ["", "paid"].map(str::to_owned);
        assert_ne!(
            form(notes().map(|note| Sparse { note })),
            form(notes().map(|note| Dense { note }))
        );
        assert_ne!(form(Account { balance: 1 }), form(Account { balance: "1" }));
        assert_ne!(form(vec![1_u8]), form(ciborium::Value::Bytes(vec![1])));
        assert_ne!(form("2027-01-08T18:00:00+01:00"), form("2027-01-08T17:00:00Z"));
    }

    #[test]
    fn a_flattened_field_belongs_to_the_form_and_a_key_does_not() {
        #[derive(Serialize)]
        struct Flat<T> {
            limit: u8,
            #[serde(flatten)]
            rest: T,
        }

        let with_field = Flat { limit: 1, rest: Account { balance: 0 } };
        assert_ne!(form(Flat { limit: 1, rest: () }), form(with_field));
        let keyed = |key: &str| form(BTreeMap::from([(key.to_owned(), 1)]));
        assert_eq!(keyed("Ann"), keyed("Bob"));
    }

    /// Logs store this number, and an upgraded node compares it with its own.
    #[test]
    fn the_form_of_a_value_never_changes() {
        assert_eq!(
            form(Account { balance: (1, "a", None::<u8>, true, 0.5) }),
            16_054_371_962_565_028_775
        );
    }
}
