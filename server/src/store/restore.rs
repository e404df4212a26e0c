//! Keeps the keys of a restore aside, until one last entry makes all of them visible.

use serde::{Deserialize, Serialize};

use super::data::{DATABASES, Data};
use super::entry::ClusterMillis;
use super::keys::Keys;
use super::operation::{Text, UnixMillis};
use super::part::KeyPart;
use super::record::KeyRecord;

/// A restore that sends no keys for so many milliseconds was given up.
const PATIENCE: u64 = 120_000;

/// A step of a restore. Unless `overwrite` is set, the cluster must have no keys. It is part of the log's
/// format.
#[derive(Clone, Serialize, Deserialize, PartialEq, Eq, Debug)]
pub(crate) enum RestoreStep<'a> {
    /// Drops any other restore.
    Begin {
        overwrite: bool,
    },
    /// Keeps these strings of database 0 aside, with their values and ends.
    Keys(#[serde(borrow)] Vec<(Text<'a>, Text<'a>, Option<UnixMillis>)>),
    /// Sets all keys that were kept aside.
    Finish {
        overwrite: bool,
    },
    Abandon,
    /// Keeps any keys aside. Needs level 2.
    Parts(#[serde(borrow)] Vec<KeyPart<'a>>),
}

/// The keys of a restore that is not complete. No client sees them.
#[derive(Clone)]
pub(super) struct StagedRestore {
    pub(super) id: u64,
    /// When the last keys came.
    pub(super) used: ClusterMillis,
    pub(super) databases: [Keys; DATABASES],
}

impl StagedRestore {
    pub(super) fn new(id: u64, used: ClusterMillis) -> Box<StagedRestore> {
        Box::new(StagedRestore { id, used, databases: Default::default() })
    }

    pub(super) fn deadline(&self) -> ClusterMillis {
        self.used.saturating_add(PATIENCE)
    }
}

impl Data {
    /// Takes a step for an entry of this level. From level 4 on, the last step returns the number of restored keys.
    pub(super) fn restore(
        &mut self,
        id: u64,
        step: &RestoreStep<'_>,
        level: u32,
    ) -> Result<Option<usize>, String> {
        let needs_empty_cluster = matches!(
            step,
            RestoreStep::Begin { overwrite: false } | RestoreStep::Finish { overwrite: false }
        );
        if needs_empty_cluster && self.len() > 0 {
            let keys = super::count(self.len() as u64);
            return Err(format!(
                "ERR the cluster has {keys}: restore into an empty one, or use --overwrite"
            ));
        }

        if let RestoreStep::Begin { .. } = step {
            self.restore = Some(StagedRestore::new(id, self.time()));
            return Ok(None);
        }

        // The restore leaves the data here, and returns only after a step that adds keys.
        let own = self.restore.take_if(|restore| restore.id == id);
        let mut restore =
            own.ok_or("ERR another restore has begun, or this one paused for too long")?;
        match step {
            RestoreStep::Keys(keys) => {
                for (key, value, end) in keys {
                    let end = end.map(|end| self.cluster_time(end));
                    restore.databases[0].load(KeyRecord::new(key, value, end));
                }
            }
            RestoreStep::Parts(parts) => {
                for part in parts {
                    let end = part.end.map(|end| self.cluster_time(end));
                    part.load(end, 0, &mut restore.databases);
                }
            }
            RestoreStep::Finish { .. } => return Ok(self.finish_restore(*restore, level)),
            RestoreStep::Begin { .. } | RestoreStep::Abandon => return Ok(None),
        }

        restore.used = self.time();
        self.restore = Some(restore);
        Ok(None)
    }

    fn finish_restore(&mut self, restore: StagedRestore, level: u32) -> Option<usize> {
        let mut restored = 0;
        for (database, mut keys) in (0..).zip(restore.databases) {
            // A key that has ended must not replace a live one.
            if level >= 4 {
                keys.sweep(self.time(), usize::MAX);
            }
            restored += keys.stored();
            self.keys_mut(database).merge(keys);
        }
        if level >= 4 { Some(restored) } else { None }
    }
}
