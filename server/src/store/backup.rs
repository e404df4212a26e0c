//! A backup: the state of the store as in a snapshot, with a checksum at the end.

use std::io::{self, Read, Write};

use crc32c::{Crc32cReader, Crc32cWriter};

use super::data::Data;
use super::snapshot::{self, invalid};

/// The length of the checksum.
const SUM: u64 = 4;

/// Writes a backup.
pub(crate) fn write(data: &Data, out: impl Write) -> io::Result<()> {
    let mut out = Crc32cWriter::new(out);
    snapshot::write(data, &mut out)?;
    let sum = out.crc32c().to_le_bytes();
    out.write_all(&sum)?;
    out.flush()
}

/// Checks whether a backup of this length is complete and undamaged.
pub(crate) fn check(backup: impl Read, length: u64) -> io::Result<()> {
    let mut content = Crc32cReader::new(backup.take(length.saturating_sub(SUM)));
    io::copy(&mut content, &mut io::sink())?;
    let (expected, mut sum) = (content.crc32c(), [0; SUM as usize]);
    let mut rest = content.into_inner().into_inner();
    match rest.read_exact(&mut sum) {
        Ok(()) if u32::from_le_bytes(sum) == expected => Ok(()),
        _ => Err(invalid("the backup is incomplete or damaged: use another one")),
    }
}

/// Reads a backup, if it is complete and undamaged.
pub(crate) fn read(mut backup: &[u8]) -> io::Result<Data> {
    check(backup, backup.len() as u64)?;
    snapshot::read(&mut backup)
}
