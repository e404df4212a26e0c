//! The state of the store as bytes.

use std::io::{self, BufReader, BufWriter, Read, Write};
use std::sync::Arc;

use super::data::{Data, Value};
use super::operation::UnixMillis;

/// The first bytes of a snapshot: its format.
const FORMAT: &[u8; 8] = b"qrt-kv 1";
/// In a snapshot, the end of a key that has none.
const NEVER: UnixMillis = UnixMillis::MAX;

/// Writes the format, the addresses of the nodes, the number of keys, and each key: the lengths of
/// the key and of its value, its end, and both texts.
pub(super) fn write(data: &Data, out: &mut dyn Write) -> io::Result<()> {
    let mut out = BufWriter::new(out);
    out.write_all(FORMAT)?;
    let nodes = postcard::to_allocvec(&*data.nodes).map_err(invalid)?;
    out.write_all(&length(&nodes)?)?;
    out.write_all(&nodes)?;
    out.write_all(&(data.len() as u64).to_le_bytes())?;
    for (key, value) in &data.keys {
        out.write_all(&length(key)?)?;
        out.write_all(&length(&value.bytes)?)?;
        out.write_all(&value.end.unwrap_or(NEVER).to_le_bytes())?;
        out.write_all(key)?;
        out.write_all(&value.bytes)?;
    }
    out.flush()
}

/// Reads what `write` wrote.
pub(super) fn read(from: &mut dyn Read) -> io::Result<Data> {
    let mut from = BufReader::new(from);
    if number(&mut from)? != *FORMAT {
        return Err(invalid("this is no state of a key-value server, or one of a newer version"));
    }
    let nodes = u32::from_le_bytes(number(&mut from)?);
    let nodes = postcard::from_bytes(&text(&mut from, nodes)?).map_err(invalid)?;
    let mut data = Data::default();
    data.nodes = Arc::new(nodes);
    for _ in 0..u64::from_le_bytes(number(&mut from)?) {
        let lengths = [number(&mut from)?, number(&mut from)?].map(u32::from_le_bytes);
        let end = u64::from_le_bytes(number(&mut from)?);
        let [key, bytes] = [text(&mut from, lengths[0])?, text(&mut from, lengths[1])?];
        data.put(&key, Value { bytes: bytes.into(), end: (end != NEVER).then_some(end) });
    }
    Ok(data)
}

fn length(bytes: &[u8]) -> io::Result<[u8; 4]> {
    Ok(u32::try_from(bytes.len()).map_err(invalid)?.to_le_bytes())
}

fn number<const N: usize>(from: &mut impl Read) -> io::Result<[u8; N]> {
    let mut bytes = [0; N];
    from.read_exact(&mut bytes)?;
    Ok(bytes)
}

/// Reads so many bytes. Memory grows with the bytes, not with the length that the file claims.
fn text(from: &mut impl Read, length: u32) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    match from.take(length.into()).read_to_end(&mut bytes)? {
        read if read == length as usize => Ok(bytes),
        _ => Err(io::ErrorKind::UnexpectedEof.into()),
    }
}

pub(super) fn invalid(error: impl Into<Box<dyn std::error::Error + Send + Sync>>) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, error)
}
