//! The state of the store as bytes. `backup.rs` describes the addresses, the keys and the parts.
//!
//! ```text
//!  until an entry has had a time   "qrt-kv 1"   addresses   keys
//!  until an entry of level 2       "qrt-kv 2"   addresses   keys   time   time of day
//!                                  0, or 1 and a restore: its id, the time of its last keys, its keys
//!  afterwards                      "qrt-kv 4"   addresses   parts   time   time of day
//!                                  0, or 1 and a restore: its id, the time of its last keys, its parts
//!                                  the length of the rest, and the rest in postcard's format
//!  with pinned scripts             "qrt-kv 5"   the same, each of these scripts like the rest, and the length 0
//! ```

use std::borrow::Cow;
use std::io::{self, BufReader, BufWriter, Read, Write};
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use serde_bytes::Bytes;

use super::backup::{
    self, SavedKey, invalid, number, read_keys, read_parts, read_text, write_keys, write_text,
};
use super::data::{DATABASES, Data};
use super::effects::KeyReservation;
use super::entry::encode;
use super::keys::Keys;
use super::operation::UnixMillis;
use super::part::KeyPart;
use super::record::KeyRecord;
use super::restore::StagedRestore;

const TIMED: [u8; 8] = *b"qrt-kv 2";
const GROUPED: [u8; 8] = *b"qrt-kv 4";
const PINNED: [u8; 8] = *b"qrt-kv 5";

/// What a snapshot of level 2 holds beside keys, clocks and addresses.
#[derive(Serialize, Deserialize)]
struct SnapshotRest<'a> {
    generation: u64,
    /// For each database, the generation of its last restore, and its removals.
    watched: [(u64, Vec<(u16, u64)>); DATABASES],
    #[serde(borrow)]
    scripts: Vec<&'a Bytes>,
    reservations: Vec<KeyReservation>,
}

impl Data {
    /// Writes a backup that names no origin.
    pub(crate) fn write_backup(&self, out: impl Write) -> io::Result<()> {
        self.write_backup_from(&[], out)
    }

    /// Writes a backup of all keys that have not ended. Their ends are times of day.
    pub(crate) fn write_backup_from(&self, origin: &[u8], out: impl Write) -> io::Result<()> {
        let first = &self.databases[0];
        let mut strings = first.sorted();
        strings.retain(|record| first.is_visible(record) && record.fields().is_none());

        let addresses = [&encode(&*self.nodes), origin].concat();
        let keys = strings.iter().map(|it| saved(it, self.wall_end(it)));
        let further = (self.len() - strings.len()) as u64;
        let parts = |out: &mut dyn Write| self.write_further_keys(out);
        backup::write(&addresses, strings.len(), keys, further, parts, out)
    }

    /// Writes the parts of a backup: all keys but the strings of database 0.
    fn write_further_keys(&self, out: &mut dyn Write) -> io::Result<()> {
        for (database, keys) in (0..).zip(&self.databases) {
            for record in keys.items.iter() {
                let is_further = database > 0 || record.fields().is_some();
                if is_further && keys.is_visible(record) {
                    KeyPart::write(database, record, self.wall_end(record), 0, out)?;
                }
            }
        }
        Ok(())
    }

    fn wall_end(&self, record: &KeyRecord) -> Option<UnixMillis> {
        record.end().map(|end| self.wall_time(end))
    }
}

fn saved(record: &KeyRecord, end: Option<u64>) -> SavedKey<Cow<'_, [u8]>> {
    (record.key().into(), record.value().to_bytes(), end)
}

pub(super) fn write(data: &Data, out: &mut dyn Write) -> io::Result<()> {
    let mut out = BufWriter::new(out);
    let format = match (data.generation, data.time()) {
        (0, 0) => backup::FORMAT,
        (0, _) => TIMED,
        _ => GROUPED,
    };
    let pinned: Vec<&Bytes> = data.scripts.pinned().into_iter().map(Bytes::new).collect();

    out.write_all(if pinned.is_empty() { &format } else { &PINNED })?;
    write_text(&encode(&*data.nodes), &mut out)?;
    put_keys(format, &data.databases, &mut out)?;

    if format != backup::FORMAT {
        put_clocks_and_restore(format, data, &mut out)?;
    }
    if format == GROUPED {
        put_rest(data, &mut out)?;
    }
    if !pinned.is_empty() {
        for source in &pinned {
            write_text(&encode(source), &mut out)?;
        }
        write_text(&[], &mut out)?;
    }

    out.flush()
}

/// Reads what `write` wrote.
pub(super) fn read(from: &mut dyn Read) -> io::Result<Data> {
    let from = &mut BufReader::new(from);
    let named = number(from)?;
    let format = if named == PINNED { GROUPED } else { named };
    if ![backup::FORMAT, TIMED, GROUPED].contains(&format) {
        return Err(invalid("this is no state of a key-value server, or one of a newer version"));
    }

    let nodes = Arc::new(decode(&read_text(from)?)?);
    let mut data = Data { nodes, ..Data::default() };
    take_keys(format, &mut data.databases, from)?;

    if format != backup::FORMAT {
        take_clocks_and_restore(format, &mut data, from)?;
    }
    if format == GROUPED {
        take_rest(&mut data, from)?;
    }
    if named == PINNED {
        read_parts(from, |bytes| {
            let source: &Bytes = decode(&bytes)?;
            data.scripts.pin(source).map_err(invalid)
        })?;
    }

    match from.read(&mut [0])? {
        0 => Ok(data),
        _ => Err(invalid("there are bytes after the state of the key-value server")),
    }
}

fn put_clocks_and_restore(format: [u8; 8], data: &Data, out: &mut impl Write) -> io::Result<()> {
    out.write_all(&data.time().to_le_bytes())?;
    out.write_all(&data.wall.to_le_bytes())?;

    out.write_all(&[u8::from(data.restore.is_some())])?;
    if let Some(restore) = &data.restore {
        out.write_all(&restore.id.to_le_bytes())?;
        out.write_all(&restore.used.to_le_bytes())?;
        put_keys(format, &restore.databases, out)?;
    }
    Ok(())
}

fn take_clocks_and_restore(
    format: [u8; 8],
    data: &mut Data,
    from: &mut impl Read,
) -> io::Result<()> {
    data.advance(u64::from_le_bytes(number(from)?));
    data.wall = u64::from_le_bytes(number(from)?);

    let has_restore = number(from)? != [0];
    if has_restore {
        let id = u64::from_le_bytes(number(from)?);
        let used = u64::from_le_bytes(number(from)?);
        let restore = data.restore.insert(StagedRestore::new(id, used));
        take_keys(format, &mut restore.databases, from)?;
    }
    Ok(())
}

fn put_rest(data: &Data, out: &mut impl Write) -> io::Result<()> {
    let watched = data.databases.each_ref().map(|keys| (keys.restored, keys.removed.used_slots()));

    let rest = SnapshotRest {
        generation: data.generation,
        watched,
        scripts: data.scripts.sources().map(Bytes::new).collect(),
        reservations: data.reservations.clone(),
    };
    write_text(&encode(&rest), out)
}

fn take_rest(data: &mut Data, from: &mut impl Read) -> io::Result<()> {
    let bytes = read_text(from)?;
    let rest: SnapshotRest<'_> = decode(&bytes)?;

    data.generation = rest.generation;
    data.reservations = rest.reservations;
    for source in rest.scripts {
        data.scripts.load(source);
    }
    for (keys, (restored, removed)) in data.databases.iter_mut().zip(rest.watched) {
        keys.restored = restored;
        for (slot, version) in removed {
            keys.removed.raise(slot.into(), version);
        }
    }
    Ok(())
}

fn decode<'a, T: Deserialize<'a>>(bytes: &'a [u8]) -> io::Result<T> {
    postcard::from_bytes(bytes).map_err(|_| invalid("the state of the key-value server is damaged"))
}

/// Includes the keys that have ended, because their memory decides which writes are refused.
fn put_keys(
    format: [u8; 8],
    databases: &[Keys; DATABASES],
    out: &mut impl Write,
) -> io::Result<()> {
    if format != GROUPED {
        let keys = databases[0].sorted().into_iter().map(|it| saved(it, it.end()));
        return write_keys(databases[0].stored(), keys, out);
    }

    for (database, keys) in (0..).zip(databases) {
        for record in keys.sorted() {
            KeyPart::write(database, record, record.end(), record.version(), out)?;
        }
    }
    write_text(&[], out)
}

fn take_keys(
    format: [u8; 8],
    databases: &mut [Keys; DATABASES],
    from: &mut impl Read,
) -> io::Result<()> {
    if format == GROUPED {
        return read_parts(from, |bytes| {
            let part = KeyPart::from_bytes(&bytes)?;
            part.load(part.end, part.version, databases);
            Ok(())
        });
    }

    read_keys(from, |(key, value, end)| {
        databases[0].load(KeyRecord::new(&key, &value, end));
        Ok(())
    })?;
    Ok(())
}
