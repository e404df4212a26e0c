//! The format of backups, which snapshots share. Numbers are little-endian.
//!
//! ```text
//!  "qrt-kv 1"   addresses   keys   crc32c of all before
//!  addresses    their length (4 bytes), and a map in postcard's format
//!  keys         their number (8), and for each: two lengths (4 each), its end (8), the key, the value
//! ```
//! This file uses nothing else of the server, so that a fuzz target can include it.

use std::io::{self, Read, Write};

use crc32c::{Crc32cReader, Crc32cWriter};

/// The first bytes of a backup.
pub(crate) const FORMAT: [u8; 8] = *b"qrt-kv 1";
/// The end of a key that has none.
const NEVER: u64 = u64::MAX;
/// The most bytes of a key and its value. No request can hold more.
const LONGEST: u32 = 33 << 20;

/// A key, its value and its end.
pub(crate) type SavedKey<T> = (T, T, Option<u64>);

/// Writes a backup of so many keys.
pub(crate) fn write<'a>(
    addresses: &[u8],
    count: usize,
    keys: impl Iterator<Item = SavedKey<&'a [u8]>>,
    out: impl Write,
) -> io::Result<()> {
    let mut out = io::BufWriter::with_capacity(64 << 10, Crc32cWriter::new(out));
    out.write_all(&FORMAT)?;
    write_text(addresses, &mut out)?;
    write_keys(count, keys, &mut out)?;
    out.flush()?;
    let sum = out.get_ref().crc32c().to_le_bytes();
    out.write_all(&sum)?;
    out.flush()
}

/// Passes each key of a backup to `key`, and returns their number. Damage shows only at the end, so use no
/// key before this function has returned.
pub(crate) fn read(
    backup: impl Read,
    key: impl FnMut(SavedKey<Vec<u8>>) -> io::Result<()>,
) -> io::Result<u64> {
    let damaged = || invalid("the backup is incomplete or damaged: use another one");
    let whole = || {
        let mut content = Crc32cReader::new(io::BufReader::with_capacity(64 << 10, backup));
        if number(&mut content)? != FORMAT {
            return Err(invalid(
                "this is no backup of `quorate backup`, or one of a newer version",
            ));
        }
        read_text(&mut content)?;
        let count = read_keys(&mut content, key)?;
        let (expected, mut rest) = (content.crc32c(), content.into_inner());
        let is_whole =
            u32::from_le_bytes(number(&mut rest)?) == expected && rest.read(&mut [0])? == 0;
        is_whole.then_some(count).ok_or_else(damaged)
    };
    whole().map_err(
        |error| if error.kind() == io::ErrorKind::UnexpectedEof { damaged() } else { error },
    )
}

pub(crate) fn write_keys<'a>(
    count: usize,
    keys: impl Iterator<Item = SavedKey<&'a [u8]>>,
    out: &mut impl Write,
) -> io::Result<()> {
    out.write_all(&(count as u64).to_le_bytes())?;
    for (key, value, end) in keys {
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
        let [first, second] = [number(from)?, number(from)?].map(u32::from_le_bytes);
        let end = u64::from_le_bytes(number(from)?);
        let name = bytes(from, first, LONGEST)?;
        key((name, bytes(from, second, LONGEST - first)?, (end != NEVER).then_some(end)))?;
    }
    Ok(count)
}

pub(crate) fn write_text(text: &[u8], out: &mut impl Write) -> io::Result<()> {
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
    let content = [&FORMAT[..], bytes].concat();
    let sealed = [&content[..], &crc32c::crc32c(&content).to_le_bytes()].concat();
    for backup in [bytes, &sealed] {
        let mut keys = Vec::new();
        let collect = |key| {
            keys.push(key);
            Ok(())
        };
        let Ok(count) = read(backup, collect) else { continue };
        let addresses = read_text(&mut &backup[FORMAT.len()..]).expect("it was read before");
        let (keys, mut written) = (keys.iter().map(|it| (&it.0[..], &it.1[..], it.2)), Vec::new());
        write(&addresses, count as usize, keys, &mut written).expect("a vector accepts all bytes");
        assert_eq!(written, backup);
    }
}
