//! The state of the store as bytes. `backup.rs` describes the parts.
//!
//! ```text
//!  until an entry has had a time   "qrt-kv 1"   addresses   keys
//!  afterwards                      "qrt-kv 2"   addresses   keys   time   time of day
//!                                  0, or 1 and a restore: its id, the time of its last keys, its keys
//! ```

use std::io::{self, BufReader, BufWriter, Read, Write};
use std::sync::Arc;

use super::backup::{self, invalid, number, read_keys, read_text, write_keys, write_text};
use super::data::{Data, StagedRestore};
use super::keys::Keys;
use super::record::KeyRecord;

const TIMED: [u8; 8] = *b"qrt-kv 2";

impl Data {
    /// Writes a backup. It has the same form at every level.
    pub(crate) fn write_backup(&self, out: impl Write) -> io::Result<()> {
        backup::write(&self.addresses()?, self.len(), self.all(), out)
    }

    fn addresses(&self) -> io::Result<Vec<u8>> {
        postcard::to_allocvec(&*self.nodes).map_err(invalid)
    }
}

pub(super) fn write(data: &Data, out: &mut dyn Write) -> io::Result<()> {
    let (mut out, is_timed) = (BufWriter::new(out), data.time() > 0);
    out.write_all(if is_timed { &TIMED } else { &backup::FORMAT })?;
    write_text(&data.addresses()?, &mut out)?;
    put_keys(&data.keys, &mut out)?;
    if is_timed {
        out.write_all([data.time(), data.wall].map(u64::to_le_bytes).as_flattened())?;
        out.write_all(&[u8::from(data.restore.is_some())])?;
        if let Some(StagedRestore { id, used, keys }) = &data.restore {
            out.write_all([*id, *used].map(u64::to_le_bytes).as_flattened())?;
            put_keys(keys, &mut out)?;
        }
    }
    out.flush()
}

/// Reads what `write` wrote.
pub(super) fn read(from: &mut dyn Read) -> io::Result<Data> {
    let from = &mut BufReader::new(from);
    let format = number(from)?;
    if format != TIMED && format != backup::FORMAT {
        return Err(invalid("this is no state of a key-value server, or one of a newer version"));
    }
    let nodes = Arc::new(postcard::from_bytes(&read_text(from)?).map_err(invalid)?);
    let mut data = Data { nodes, keys: take_keys(from)?, ..Data::default() };
    if format == TIMED {
        data.keys.advance(u64::from_le_bytes(number(from)?));
        data.wall = u64::from_le_bytes(number(from)?);
        if number(from)? != [0] {
            let [id, used] = [number(from)?, number(from)?].map(u64::from_le_bytes);
            data.restore = Some(StagedRestore { id, used, keys: take_keys(from)? });
        }
    }
    match from.read(&mut [0])? {
        0 => Ok(data),
        _ => Err(invalid("there are bytes after the state of the key-value server")),
    }
}

/// Includes the keys that have ended, because their memory decides which writes are refused.
fn put_keys(keys: &Keys, out: &mut impl Write) -> io::Result<()> {
    write_keys(keys.stored(), keys.iter().map(|it| (it.key(), it.value(), it.end())), out)
}

fn take_keys(from: &mut impl Read) -> io::Result<Keys> {
    let mut keys = Keys::default();
    read_keys(from, |(key, value, end)| {
        keys.put(KeyRecord::new(&key, &value, end));
        Ok(())
    })?;
    Ok(keys)
}
