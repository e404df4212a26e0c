//! Applies what a script did. No script runs here, so none can stop a node or make replicas differ.
//!
//! A script runs once, at the client's node, on a copy of the data. The log gets each operation that it
//! called, with a digest of the reply that it saw. Every node executes these operations again. If all replies
//! are the same, the script would have done the same at this place of the log, and its writes take effect.
//! Otherwise nothing changes, and the client's node runs the script on newer data.
//!
//! A node whose scripts keep losing *reserves* their keys. Other writes to these keys are then deferred.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_128;

use super::data::Data;
use super::entry::ClusterMillis;
use super::execution::{BatchRun, StoreResult};
use super::operation::StoreOperation;
use super::record::{PLACES, place};
use crate::resp::{LONGEST_REPLY, RespVersion};

pub(crate) const OUT_OF_MEMORY: &str = "OOM command not allowed when used memory > 'maxmemory'.";
/// The errors after which a node tries again. Clients see them only if it runs out of patience.
pub(crate) const CONFLICT: &str =
    "TRYAGAIN nothing was changed: the keys of the script kept changing while it ran";
pub(crate) const DEFERRED: &str = "TRYAGAIN nothing was changed: scripts keep these keys busy";

/// How long a reservation lasts if its node does not use it, in milliseconds.
const RESERVED: u64 = 2_000;
const MOST_RESERVATIONS: usize = 16;
/// A reservation of more keys covers all.
const MOST_PLACES: usize = 4_096;

/// An operation that a script called. It is part of the log's format.
#[derive(Serialize, Deserialize, PartialEq, Eq, Debug)]
pub(crate) struct ScriptCall<'a> {
    pub(crate) database: u8,
    pub(crate) protocol: RespVersion,
    #[serde(borrow)]
    pub(crate) operation: StoreOperation<'a>,
    /// The digest of the reply.
    pub(crate) seen: [u8; 16],
}

impl<'a> ScriptCall<'a> {
    pub(super) fn located(&self) -> (u8, &StoreOperation<'a>) {
        (self.database, &self.operation)
    }
}

/// Keys that only entries of the holder may change. It is part of the format of snapshots.
#[derive(Clone, Serialize, Deserialize, Debug)]
pub(super) struct KeyReservation {
    pub(super) holder: u64,
    pub(super) until: ClusterMillis,
    /// The places of the keys in order, whatever their databases. `None` stands for all keys. From level 3
    /// on, a [`whole`] database has a place too.
    places: Option<Vec<u64>>,
}

impl Data {
    /// Executes a call of a script. `run.replies` then holds only its reply, whose digest is returned.
    pub(crate) fn call(
        &mut self,
        limit: u64,
        operation: &StoreOperation<'_>,
        run: &mut BatchRun<'_>,
    ) -> StoreResult<[u8; 16]> {
        run.replies.bytes.clear();
        run.value_bytes = 0;
        if !self.execute_within(limit, operation, run) {
            return Err(OUT_OF_MEMORY);
        }

        // The reply of `PUBLISH` differs from node to node.
        let agreed = if operation.is_publish() { &[][..] } else { &run.replies.bytes };
        let digest = xxh3_128(agreed);
        run.spend(agreed.len() as u64 + 1)?;
        Ok(digest.to_le_bytes())
    }

    /// Begins or ends the calls of a script with this time.
    pub(crate) fn set_script_time(&mut self, time: Option<ClusterMillis>) {
        if time.is_some() {
            self.generation += 1;
        }
        for keys in &mut self.databases {
            keys.script_time = time;
        }
    }

    /// The data after the calls of an entry of level 2, if each gets the reply that the script saw.
    pub(super) fn after_calls(
        &self,
        time: ClusterMillis,
        calls: &[ScriptCall<'_>],
        limit: u64,
    ) -> StoreResult<Data> {
        let mut room = |length| length <= LONGEST_REPLY;
        let mut run = BatchRun::new(RespVersion::Resp2, 0, time, &mut room);
        run.level = 2;

        let mut data = self.clone();
        data.set_script_time(Some(time));
        for call in calls {
            run.database = call.database;
            run.replies.protocol = call.protocol;
            if data.call(limit, &call.operation, &mut run)? != call.seen {
                return Err(CONFLICT);
            }
        }
        data.set_script_time(None);

        Ok(data)
    }

    pub(super) fn reserve(&mut self, holder: u64, mut places: Option<Vec<u64>>) -> StoreResult {
        if let Some(places) = &mut places {
            places.sort_unstable();
            places.dedup();
        }
        places.take_if(|places| places.len() > MOST_PLACES);

        let is_full = self.reservations.len() >= MOST_RESERVATIONS;
        if is_full || self.reservations.iter().any(|other| other.covers(places.as_deref())) {
            return Err(DEFERRED);
        }

        self.reservations.push(KeyReservation { holder, until: self.time() + RESERVED, places });
        Ok(())
    }

    /// Whether one of the operations has to wait for a reservation that still holds at `now`.
    pub(crate) fn defers<'a, 'b: 'a>(
        &self,
        operations: impl IntoIterator<Item = (u8, &'a StoreOperation<'b>)>,
        now: ClusterMillis,
    ) -> bool {
        let holding = || self.reservations.iter().filter(|it| now <= it.until);
        if holding().next().is_none() {
            return false;
        }

        let mut writes = operations.into_iter().filter(|(_, operation)| !operation.is_read());
        writes.any(|(database, write)| {
            let places = written_places(database, write);
            holding().any(|reservation| reservation.covers(places.as_deref()))
        })
    }

    /// Whether a reservation that still holds at `now` may cover one of these places.
    pub(crate) fn is_reserved(&self, places: Option<&[u64]>, now: ClusterMillis) -> bool {
        let mut holding = self.reservations.iter().filter(|it| now <= it.until);
        holding.any(|it| it.covers(places) || it.has_whole_database())
    }
}

/// The places of the keys that a write in this database may change, and of their databases. `None` stands for all.
fn written_places(database: u8, write: &StoreOperation<'_>) -> Option<Vec<u64>> {
    let target = match write {
        StoreOperation::Reserve { places, .. } => return places.clone(),
        StoreOperation::Copy { database: Some(target), .. } => *target,
        _ => database,
    };

    let keys = write.keys()?;
    if keys.is_empty() {
        return Some(Vec::new());
    }
    Some(keys.iter().map(|key| place(key)).chain([whole(database), whole(target)]).collect())
}

/// The place that stands for all keys of a database. No key has it.
fn whole(database: u8) -> u64 {
    PLACES + u64::from(database)
}

impl KeyReservation {
    /// Whether the reservation covers one of these places. `None` stands for all.
    fn covers(&self, places: Option<&[u64]>) -> bool {
        let Some(places) = places else { return true };
        places.iter().any(|place| self.has(*place))
    }

    fn has(&self, place: u64) -> bool {
        self.places.as_ref().is_none_or(|own| own.binary_search(&place).is_ok())
    }

    fn has_whole_database(&self) -> bool {
        self.places.iter().flatten().any(|own| *own >= PLACES)
    }
}

/// What a reservation has to cover, for these operations in their databases.
pub(crate) fn places_of<'a, 'b: 'a>(
    operations: impl IntoIterator<Item = (u8, &'a StoreOperation<'b>)>,
) -> Option<Vec<u64>> {
    let mut places = BTreeSet::new();
    let mut databases = BTreeSet::new();
    for (database, operation) in operations {
        match operation.keys() {
            None if *operation == StoreOperation::Flush { all: true } => return None,
            None => {
                databases.insert(whole(database));
                places.insert(whole(database));
            }
            Some(keys) if keys.is_empty() => {}
            Some(keys) => {
                databases.insert(whole(database));
                places.extend(keys.iter().map(|key| place(key)));
            }
        }
    }

    // Places cover their keys in all databases, so they are needless beside whole databases.
    if places.is_superset(&databases) || places.len() > MOST_PLACES {
        return Some(databases.into_iter().collect());
    }
    Some(places.into_iter().collect())
}
