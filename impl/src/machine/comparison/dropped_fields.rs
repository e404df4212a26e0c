//! Remembers which fields a typed value has lost to a newer program, so that the comparison ignores them.
//!
//! Until the cluster's level rises, an older program may restore a snapshot of a program that has removed a field.
//! Its value then lacks data that its peers have. So the snapshot names those fields, and so does each snapshot that
//! descends from it.

use std::collections::BTreeMap;
use std::io::{self, Read, Write};

use serde::{Deserialize, Serialize};

use super::{read_section, write_section};
use crate::machine::level::ClusterLevel;

/// Begins the fields in a snapshot. Its last byte is the version.
const FORMAT: [u8; 8] = *b"QDROPPD1";

/// Each path, with the level of the program that has dropped it.
#[derive(Clone, PartialEq, Eq, Hash, Default, Debug, Serialize, Deserialize)]
pub(crate) struct DroppedFields(BTreeMap<String, u32>);

impl DroppedFields {
    /// Adds the [`DROPPED_FIELDS`](crate::State::DROPPED_FIELDS) of a program with this level.
    pub(crate) fn add(&mut self, paths: &[&str], level: u32) {
        self.0.extend(paths.iter().map(|path| ((*path).to_owned(), level)));
    }

    /// The fields that a member may still have at this level of the cluster.
    pub(crate) fn at(&self, level: ClusterLevel) -> DroppedFields {
        let mut fields = self.0.clone();
        fields.retain(|_, dropped_at| level.has_evidence() && *dropped_at > level.machine);
        DroppedFields(fields)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn paths(&self) -> Vec<&str> {
        self.0.keys().map(String::as_str).collect()
    }

    pub(crate) fn write(&self, out: &mut dyn Write) -> io::Result<()> {
        write_section(FORMAT, self, out)
    }

    /// Also returns the rest of the snapshot.
    pub(crate) fn read(from: impl Read) -> io::Result<(DroppedFields, impl Read)> {
        read_section(FORMAT, from)
    }
}
