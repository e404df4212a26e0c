//! The format of backups, which snapshots share. Numbers are little-endian.
//!
//! ```text
//!  "qrt-kv 1"   addresses   keys   crc32c of all before
//!  "qrt-kv 3"   addresses   keys   the number of further keys (8)   parts   crc32c of all before
//!  addresses    their length (4 bytes), and a map in postcard's format. In a backup, the length also covers
//!               its origin, which follows the map: see `admin/lineage.rs`. Every release skips these bytes
//!  keys         their number (8), and for each: two lengths (4 each), its end (8), the key, the value
//!  parts        for each: its length (4) and its bytes, as in `part.rs`. Then a length of 0
//! ```
//! `keys` are the strings of database 0. A backup has the second form only if there are other keys.
//! This file uses nothing else of the server, so that a fuzz target can include it.

use std::io::{self, Read, Write};

use crc32c::{Crc32cReader, Crc32cWriter};

/// The first bytes of a backup, without parts and with them.
pub(crate) const FORMAT: [u8; 8] = *b"qrt-kv 1";
pub(crate) const WITH_PARTS: [u8; 8] = *b"qrt-kv 3";
/// Ends the addresses of a backup whose keys differ from the other members' keys. Earlier releases skip it.
pub(crate) const DIFFERING: &[u8] = b"differing 1";
/// The end of a key that has none.
const NEVER: u64 = u64::MAX;
/// The most bytes of a key and its value. No request can hold more.
const LONGEST: u32 = 33 << 20;

/// A key, its value and its end.
pub(crate) type SavedKey<T> = (T, T, Option<u64>);

/// What a backup consists of.
pub(crate) enum BackupItem {
    Key(SavedKey<Vec<u8>>),
    Part(Vec<u8>),
}

/// What a whole backup has beside its items.
pub(crate) struct BackupFrame {
    pub(crate) keys: u64,
    pub(crate) addresses: Vec<u8>,
    pub(crate) checksum: u32,
}

/// Writes a backup of so many keys, and of `further` ones, whose parts `parts` writes.
pub(crate) fn write(
    addresses: &[u8],
    count: usize,
    keys: impl Iterator<Item = SavedKey<impl AsRef<[u8]>>>,
    further: u64,
    parts: impl FnOnce(&mut dyn Write) -> io::Result<()>,
    out: impl Write,
) -> io::Result<()> {
    let mut out = io::BufWriter::with_capacity(64 << 10, Crc32cWriter::new(out));
    out.write_all(if further == 0 { &FORMAT } else { &WITH_PARTS })?;
    write_text(addresses, &mut out)?;
    write_keys(count, keys, &mut out)?;

    if further > 0 {
        out.write_all(&further.to_le_bytes())?;
        parts(&mut out)?;
        write_text(&[], &mut out)?;
    }

    // The checksum covers only what has left the buffer.
    out.flush()?;
    let sum = out.get_ref().crc32c().to_le_bytes();
    out.write_all(&sum)?;
    out.flush()
}

/// Passes each item of a backup to `item`, and returns the number of keys. Damage shows only at the end, so
/// use no item before this function has returned.
pub(crate) fn read(
    backup: impl Read,
    item: impl FnMut(BackupItem) -> io::Result<()>,
) -> io::Result<u64> {
    read_with_frame(backup, item).map(|frame| frame.keys)
}

/// Like [`read`].
pub(crate) fn read_with_frame(
    backup: impl Read,
    item: impl FnMut(BackupItem) -> io::Result<()>,
) -> io::Result<BackupFrame> {
    match read_items(backup, item) {
        Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => Err(damaged()),
        outcome => outcome,
    }
}

fn read_items(
    backup: impl Read,
    mut item: impl FnMut(BackupItem) -> io::Result<()>,
) -> io::Result<BackupFrame> {
    let mut content = Crc32cReader::new(io::BufReader::with_capacity(64 << 10, backup));
    let format = number(&mut content)?;
    if format != FORMAT && format != WITH_PARTS {
        return Err(invalid("this is no backup of `quorate backup`, or one of a newer version"));
    }

    let addresses = read_text(&mut content)?;
    let mut count = read_keys(&mut content, |key| item(BackupItem::Key(key)))?;

    if format == WITH_PARTS {
        let further = u64::from_le_bytes(number(&mut content)?);
        if further == 0 {
            return Err(damaged());
        }
        count = count.checked_add(further).ok_or_else(damaged)?;
        read_parts(&mut content, |part| item(BackupItem::Part(part)))?;
    }

    let expected_sum = content.crc32c();
    let mut rest = content.into_inner();
    let stored_sum = u32::from_le_bytes(number(&mut rest)?);
    let is_whole = stored_sum == expected_sum && rest.read(&mut [0])? == 0;
    let frame = BackupFrame { keys: count, addresses, checksum: stored_sum };
    if is_whole { Ok(frame) } else { Err(damaged()) }
}

fn damaged() -> io::Error {
    invalid("the backup is incomplete or damaged: use another one")
}

pub(crate) fn write_keys(
    count: usize,
    keys: impl Iterator<Item = SavedKey<impl AsRef<[u8]>>>,
    out: &mut impl Write,
) -> io::Result<()> {
    out.write_all(&(count as u64).to_le_bytes())?;
    for (key, value, end) in keys {
        let key = key.as_ref();
        let value = value.as_ref();
        out.write_all(&length(key)?)?;
        out.write_all(&length(value)?)?;
        out.write_all(&end.unwrap_or(NEVER).to_le_bytes())?;
        out.write_all(key)?;
        out.write_all(value)?;
    }
    Ok(())
}

pub(crate) fn read_keys(
    from: &mut impl Read,
    mut key: impl FnMut(SavedKey<Vec<u8>>) -> io::Result<()>,
) -> io::Result<u64> {
    let count = u64::from_le_bytes(number(from)?);
    for _ in 0..count {
        let name_length = u32::from_le_bytes(number(from)?);
        let value_length = u32::from_le_bytes(number(from)?);
        let end = match u64::from_le_bytes(number(from)?) {
            NEVER => None,
            end => Some(end),
        };

        let name = bytes(from, name_length, LONGEST)?;
        let value = bytes(from, value_length, LONGEST - name_length)?;
        key((name, value, end))?;
    }
    Ok(count)
}

pub(crate) fn read_parts(
    from: &mut impl Read,
    mut part: impl FnMut(Vec<u8>) -> io::Result<()>,
) -> io::Result<()> {
    loop {
        match u32::from_le_bytes(number(from)?) {
            0 => return Ok(()),
            length => part(bytes(from, length, 2 * LONGEST)?)?,
        }
    }
}

pub(crate) fn write_text(text: &[u8], out: &mut (impl Write + ?Sized)) -> io::Result<()> {
    out.write_all(&length(text)?)?;
    out.write_all(text)
}

pub(crate) fn read_text(from: &mut impl Read) -> io::Result<Vec<u8>> {
    let length = u32::from_le_bytes(number(from)?);
    bytes(from, length, LONGEST)
}

fn length(bytes: &[u8]) -> io::Result<[u8; 4]> {
    Ok(u32::try_from(bytes.len()).map_err(invalid)?.to_le_bytes())
}

pub(crate) fn number<const N: usize>(from: &mut impl Read) -> io::Result<[u8; N]> {
    let mut bytes = [0; N];
    from.read_exact(&mut bytes)?;
    Ok(bytes)
}

fn bytes(from: &mut impl Read, length: u32, most: u32) -> io::Result<Vec<u8>> {
    if length > most {
        return Err(invalid(
            "the file is damaged: it claims a key that is longer than any request",
        ));
    }

    let mut bytes = vec![0; length as usize];
    from.read_exact(&mut bytes)?;
    Ok(bytes)
}

pub(crate) fn invalid(error: impl Into<Box<dyn std::error::Error + Send + Sync>>) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, error)
}

/// No bytes make the reader panic, and it accepts only what [`write()`] writes.
///
/// # Panics
/// If that is not so.
#[cfg(any(test, fuzzing))]
pub(crate) fn check_any_bytes(bytes: &[u8]) {
    // A fuzzer would not find the beginning and the checksum.
    let sealed = [FORMAT, WITH_PARTS].map(|format| {
        let content = [&format[..], bytes].concat();
        [&content[..], &crc32c::crc32c(&content).to_le_bytes()].concat()
    });
    for backup in [bytes, &sealed[0], &sealed[1]] {
        let (mut keys, mut parts) = (Vec::new(), Vec::new());
        let collect = |item| {
            match item {
                BackupItem::Key(key) => keys.push(key),
                BackupItem::Part(part) => parts.push(part),
            }
            Ok(())
        };
        let Ok(count) = read(backup, collect) else { continue };
        let addresses = read_text(&mut &backup[FORMAT.len()..]).expect("it was read before");
        let (saved, mut written) = (keys.iter().map(|it| (&it.0[..], &it.1[..], it.2)), Vec::new());
        let parts = |out: &mut dyn Write| parts.iter().try_for_each(|part| write_text(part, out));
        write(&addresses, keys.len(), saved, count - keys.len() as u64, parts, &mut written)
            .expect("a vector accepts all bytes");
        assert_eq!(written, backup);
    }
}
