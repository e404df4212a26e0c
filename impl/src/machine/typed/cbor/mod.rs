//! The two forms of CBOR (RFC 8949) in which typed values are stored.
//!
//! Many types, such as IP addresses, have a compact form and a readable one. serde buffers the value of a type with
//! `tag`, `untagged` or `flatten`, and then always asks for the readable form. ciborium has only the compact one, so
//! this folder has a writer and a reader for the other.

pub(super) mod error_text;
mod filler;
pub(crate) mod items;
pub(super) mod reader;
pub(super) mod writer;

use std::cell::{Cell, RefCell};
use std::io::{self, Read, Write};

use ciborium::de::Error;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Deserializer, Serialize};

use crate::runtime::background::pause;

/// The levels of lists and maps that a value can have. ciborium's decoder has the same limit.
pub(super) const DEEPEST: usize = 256;
pub(super) const TOO_DEEP: &str = "the value is nested more than 256 deep";
const TOO_SHORT: &str = "the bytes end too early";
/// An error or a warning names at most so many fields.
pub(super) const MOST_NAMES: usize = 32;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum CborForm {
    /// Each type chooses its shortest form.
    Compact,
    /// Each type is stored as it would be in JSON, but a key can have any type.
    Readable,
}

/// A value, and what its bytes had beside it.
pub(super) struct Decoded<T> {
    pub(super) value: T,
    /// The number of bytes that were read.
    pub(super) length: usize,
    /// The paths of stored fields that the type lacks. Only the compact form has any, and serde hides some.
    /// A path has the keys of maps, so no message may quote it.
    pub(super) unknown_fields: Vec<String>,
}

impl CborForm {
    /// Appends the value to `out`.
    pub(super) fn write<T: Serialize>(
        self,
        value: &T,
        out: &mut Vec<u8>,
        progress: &DecodeProgress<'_>,
    ) -> Result<(), String> {
        let mut out = Reporting { inner: out, progress };
        match self {
            CborForm::Readable => writer::emit(value, &mut out, DEEPEST),
            CborForm::Compact => ciborium::into_writer(value, out).map_err(|error| match error {
                ciborium::ser::Error::Value(why) => error_text::of_encoder(&why),
                ciborium::ser::Error::Io(error) => error.to_string(),
            }),
        }
    }

    /// Decodes the value with which the bytes begin.
    pub(super) fn read<T: DeserializeOwned>(
        self,
        bytes: &[u8],
        progress: &DecodeProgress<'_>,
    ) -> Result<Decoded<T>, String> {
        if self == CborForm::Readable {
            return self.read_untracked(bytes, progress);
        }

        // serde_ignored refuses most keys that are no strings. A value with such keys gets the readable form.
        let (Tracked { value, unknown_fields }, length) = read_compact(bytes, progress)?;
        Ok(Decoded { value, length, unknown_fields })
    }

    /// Like [`CborForm::read`], but looks for no unknown fields.
    pub(super) fn read_untracked<T: DeserializeOwned>(
        self,
        bytes: &[u8],
        progress: &DecodeProgress<'_>,
    ) -> Result<Decoded<T>, String> {
        let (value, length) = match self {
            CborForm::Compact => read_compact(bytes, progress)?,
            CborForm::Readable => reader::read(bytes, None, progress)?,
        };
        Ok(Decoded { value, length, unknown_fields: Vec::new() })
    }
}

/// Whether the bytes begin with the compact form of the value. Every node calls this for every command, so it
/// allocates nothing.
pub(super) fn begins_with_compact(
    bytes: &[u8],
    value: &impl Serialize,
    progress: &DecodeProgress<'_>,
) -> bool {
    ciborium::into_writer(value, Expecting(Reporting { inner: bytes, progress })).is_ok()
}

/// A writer that fails unless it gets exactly the next of these bytes.
struct Expecting<'a, 'b>(Reporting<'a, 'b, &'a [u8]>);

impl Write for Expecting<'_, '_> {
    #[inline]
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.progress.step();
        self.0.inner = self.0.inner.strip_prefix(bytes).ok_or(io::ErrorKind::InvalidData)?;
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

fn read_compact<T: DeserializeOwned>(
    bytes: &[u8],
    progress: &DecodeProgress<'_>,
) -> Result<(T, usize), String> {
    // Some types, such as URLs, need their whole text in this buffer. ciborium adds up to 3 bytes.
    let mut short = [0; 512];
    let mut long;
    let scratch = if bytes.len() + 4 <= short.len() {
        &mut short[..]
    } else {
        long = vec![0; items::longest_string(bytes, progress) + 4];
        &mut long[..]
    };

    let mut rest = Reporting { inner: bytes, progress };
    match ciborium::de::from_reader_with_buffer(&mut rest, scratch) {
        Ok(value) => Ok((value, bytes.len() - rest.inner.len())),
        Err(Error::Semantic(_, why)) => Err(error_text::of_decoder(&why, bytes)),
        Err(Error::Syntax(at)) => Err(format!("byte {at} is no CBOR")),
        Err(Error::Io(_)) => Err(TOO_SHORT.to_owned()),
        Err(Error::RecursionLimitExceeded) => Err(TOO_DEEP.to_owned()),
    }
}

/// A value, and the stored fields that its type has skipped.
struct Tracked<T> {
    value: T,
    unknown_fields: Vec<String>,
}

impl<'de, T: Deserialize<'de>> Deserialize<'de> for Tracked<T> {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        let mut unknown_fields: Vec<String> = Vec::new();
        let value = serde_ignored::deserialize(from, |path| {
            let path = path.to_string();
            // Each item of a collection would repeat the field.
            let is_new = unknown_fields.iter().all(|it| last_step(it) != last_step(&path));
            if is_new && unknown_fields.len() < MOST_NAMES {
                // serde_ignored writes `?` for an option, a variant or a newtype.
                unknown_fields.push(path.replace("?.", ""));
            }
        })?;
        Ok(Tracked { value, unknown_fields })
    }
}

/// The field with which a path ends.
pub(super) fn last_step(path: &str) -> &str {
    path.rsplit('.').next().unwrap_or(path)
}

/// Shows a node that the work on a snapshot goes on. The node counts each call of the snapshot's reader as
/// progress, also a call for no bytes.
#[derive(Default)]
pub(crate) struct DecodeProgress<'a> {
    snapshot: Option<RefCell<&'a mut dyn Read>>,
    pauses: bool,
    steps: Cell<u32>,
}

impl<'a> DecodeProgress<'a> {
    const STEPS_PER_CALL: u32 = 32;

    pub(super) fn of(snapshot: &'a mut dyn Read) -> Self {
        DecodeProgress { snapshot: Some(RefCell::new(snapshot)), ..DecodeProgress::default() }
    }

    /// For work that leaves most of its processor to the clients.
    pub(super) fn pausing() -> Self {
        DecodeProgress { pauses: true, ..DecodeProgress::default() }
    }

    #[inline]
    pub(super) fn step(&self) {
        if self.snapshot.is_none() && !self.pauses {
            return;
        }

        self.steps.set((self.steps.get() + 1) % Self::STEPS_PER_CALL);
        match &self.snapshot {
            _ if self.steps.get() != 0 => {}
            // All bytes were read before.
            Some(snapshot) => drop(snapshot.borrow_mut().read(&mut [])),
            None => pause(),
        }
    }
}

/// Counts each read or write as a step.
struct Reporting<'a, 'b, T> {
    inner: T,
    progress: &'a DecodeProgress<'b>,
}

impl Read for Reporting<'_, '_, &[u8]> {
    #[inline]
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        self.progress.step();
        self.inner.read(into)
    }

    #[inline]
    fn read_exact(&mut self, into: &mut [u8]) -> io::Result<()> {
        self.progress.step();
        self.inner.read_exact(into)
    }
}

impl Write for Reporting<'_, '_, &mut Vec<u8>> {
    #[inline]
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.write_all(bytes).map(|()| bytes.len())
    }

    #[inline]
    fn write_all(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.progress.step();
        self.inner.write_all(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl writer::TokenSink for Reporting<'_, '_, &mut Vec<u8>> {
    fn scalar(&mut self, head: &[u8], body: &[u8]) {
        self.progress.step();
        self.inner.extend_from_slice(head);
        self.inner.extend_from_slice(body);
    }

    fn open(&mut self, collection: writer::Collection) {
        self.inner.push(if collection.is_map { items::OPEN_MAP } else { items::OPEN_LIST });
    }

    fn close(&mut self) {
        self.inner.push(items::CLOSE);
    }
}
