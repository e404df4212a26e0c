//! The format of a logged command. The data for its session comes after the command, and the very
//! last byte is the kind. So the command can be read in place.

use quorate_spec::Index;

use super::pieces::Piece;
use super::{CommandName, SessionId};
use crate::machine::level::ClusterLevel;
use crate::peers::founding::FoundingId;
use crate::storage::record::Payload;

/// The meaning of a log entry.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum LoggedRequest<'a> {
    /// Apply this command, even if it was applied before.
    Plain(&'a [u8]),
    /// Apply this command, unless one with the same name was applied before.
    Named(CommandName, &'a [u8]),
    /// Open a session.
    Open,
    /// Close this session.
    Close(SessionId),
    /// Store this piece of a long entry. The last piece completes the entry.
    Piece(Piece<'a>),
    /// Raise the cluster's level to at least this one.
    Rise(ClusterLevel),
    /// Begin with this typed value, unless the state machine has begun.
    FirstState(&'a [u8]),
    /// Take a step of the comparison of the replicas.
    Comparison(&'a [u8]),
    /// Take this founding id, unless the cluster has one.
    Founding(FoundingId),
}

const PLAIN: u8 = 0;
const NAMED: u8 = 1;
const OPEN: u8 = 2;
const CLOSE: u8 = 3;
const PIECE: u8 = 4;
const LAST_PIECE: u8 = 5;
const RISE: u8 = 6;
const COMPARISON: u8 = 7;
const FOUNDING: u8 = 8;

/// Ends a first state. Its last byte is the kind [`OPEN`], so earlier releases take the entry for a malformed one, and
/// skip it. It therefore needs no level, which a transport without letters could not raise.
const FIRST_STATE: &[u8] = b"QFIRST 1\x02";

/// The bytes after a command of a session: three numbers and the kind.
pub(super) const NAMED_TRAILER: usize = 3 * 8 + 1;
/// The bytes after a piece: two numbers and the kind.
const PIECE_TRAILER: usize = 2 * 8 + 1;

/// Encodes a command without a session.
pub(crate) fn plain(command: Vec<u8>) -> Payload {
    with_trailer(command, &[], PLAIN)
}

/// Encodes a command of a session.
pub(crate) fn named(name: CommandName, command: &[u8]) -> Payload {
    let mut bytes = Vec::with_capacity(command.len() + NAMED_TRAILER);
    bytes.extend_from_slice(command);
    into_named(name, bytes)
}

/// Like [`named`], with one copy less.
pub(crate) fn into_named(name: CommandName, command: Vec<u8>) -> Payload {
    let CommandName { session, serial, open_from } = name;
    with_trailer(command, &[session.0, serial, open_from], NAMED)
}

/// Encodes the request to open a session.
pub(crate) fn open() -> Payload {
    with_trailer(Vec::new(), &[], OPEN)
}

/// Encodes the request to close a session.
pub(crate) fn close(session: SessionId) -> Payload {
    with_trailer(Vec::new(), &[session.0], CLOSE)
}

/// Encodes a piece of a long entry.
pub(crate) fn piece(piece: Piece<'_>) -> Payload {
    let Piece { first, offset, is_last, bytes } = piece;
    let first = first.unwrap_or(Index::ZERO);
    let kind = if is_last { LAST_PIECE } else { PIECE };
    with_trailer(bytes.to_vec(), &[first.0, offset], kind)
}

/// Encodes the request to raise the level.
pub(crate) fn rise(level: ClusterLevel) -> Payload {
    with_trailer(Vec::new(), &[level.to_number()], RISE)
}

/// Encodes the first state of a typed value.
pub(crate) fn first_state(state: &[u8]) -> Payload {
    [state, FIRST_STATE].concat().into()
}

/// Encodes an entry of the comparison. It needs the library's level 2 or 3.
pub(crate) fn comparison(entry: &[u8]) -> Payload {
    with_trailer(entry.to_vec(), &[], COMPARISON)
}

/// Encodes the id that a cluster should adopt. It needs the library's level 3.
pub(crate) fn founding(id: FoundingId) -> Payload {
    with_trailer(Vec::new(), &[id.0.get()], FOUNDING)
}

/// The bytes that [`comparison`] has encoded. `None` for any other entry.
pub(crate) fn comparison_in(entry: &[u8]) -> Option<&[u8]> {
    entry.strip_suffix(&[COMPARISON])
}

/// The place in an entry at which a command ends. `None` if no command ends in this entry.
pub(crate) fn command_end(entry: &[u8]) -> Option<usize> {
    // The last piece of a long entry ends like that entry, before its own trailer.
    let whole = match *entry.last()? {
        LAST_PIECE => &entry[..entry.len().checked_sub(PIECE_TRAILER)?],
        _ => entry,
    };
    match *whole.last()? {
        PLAIN => Some(whole.len() - 1),
        NAMED => whole.len().checked_sub(NAMED_TRAILER),
        _ => None,
    }
}

fn with_trailer(mut command: Vec<u8>, numbers: &[u64], kind: u8) -> Payload {
    command.reserve_exact(numbers.len() * 8 + 1);
    for number in numbers {
        command.extend_from_slice(&number.to_le_bytes());
    }
    command.push(kind);
    command.into()
}

/// The length of the command in the bytes of an entry.
pub(crate) fn command_length(bytes: &[u8]) -> usize {
    match read(bytes) {
        Some(LoggedRequest::Plain(command) | LoggedRequest::Named(_, command)) => command.len(),
        Some(LoggedRequest::Piece(piece)) => piece.bytes.len(),
        Some(LoggedRequest::FirstState(state)) => state.len(),
        Some(LoggedRequest::Open | LoggedRequest::Close(_) | LoggedRequest::Rise(_)) => 0,
        Some(LoggedRequest::Comparison(_) | LoggedRequest::Founding(_)) => 0,
        None => bytes.len(),
    }
}

/// Whether this version knows the kind of the entry. For the last piece of a long entry, this is the
/// kind of the long entry. Only later versions write unknown kinds.
pub(crate) fn is_known(entry: &[u8]) -> bool {
    let long = match read(entry) {
        Some(LoggedRequest::Piece(piece)) if piece.is_last => piece.bytes,
        _ => entry,
    };
    long.last().is_none_or(|kind| *kind <= FOUNDING)
}

/// Decodes an entry. Returns `None` if the entry is malformed or of an unknown kind.
pub(crate) fn read(bytes: &[u8]) -> Option<LoggedRequest<'_>> {
    let (kind, rest) = bytes.split_last()?;
    match *kind {
        PLAIN => Some(LoggedRequest::Plain(rest)),
        NAMED => {
            let (rest, open_from) = number(rest)?;
            let (rest, serial) = number(rest)?;
            let (command, session) = number(rest)?;
            let name = CommandName { session: SessionId(session), serial, open_from };
            Some(LoggedRequest::Named(name, command))
        }
        OPEN if rest.is_empty() => Some(LoggedRequest::Open),
        OPEN => bytes.strip_suffix(FIRST_STATE).map(LoggedRequest::FirstState),
        CLOSE => Some(LoggedRequest::Close(SessionId(only_number(rest)?))),
        PIECE | LAST_PIECE => {
            let (rest, offset) = number(rest)?;
            let (bytes, first) = number(rest)?;
            // No entry has the index 0, so 0 means `None`.
            let first = if first == 0 { None } else { Some(Index(first)) };
            let is_last = *kind == LAST_PIECE;
            Some(LoggedRequest::Piece(Piece { first, offset, is_last, bytes }))
        }
        RISE => Some(LoggedRequest::Rise(ClusterLevel::from_number(only_number(rest)?))),
        COMPARISON => Some(LoggedRequest::Comparison(rest)),
        FOUNDING => FoundingId::from_number(only_number(rest)?).map(LoggedRequest::Founding),
        _ => None,
    }
}

/// The number that these bytes are, if they are nothing else.
fn only_number(bytes: &[u8]) -> Option<u64> {
    Some(u64::from_le_bytes(bytes.try_into().ok()?))
}

/// Splits off the last number.
fn number(bytes: &[u8]) -> Option<(&[u8], u64)> {
    let (rest, last) = bytes.split_last_chunk::<8>()?;
    Some((rest, u64::from_le_bytes(*last)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_request_survives_encoding() {
        let name = CommandName { session: SessionId(7), serial: u64::MAX, open_from: 3 };
        assert_eq!(read(&plain(b"go".to_vec())), Some(LoggedRequest::Plain(b"go")));
        assert_eq!(read(&named(name, b"go")), Some(LoggedRequest::Named(name, b"go")));
        assert_eq!(read(&open()), Some(LoggedRequest::Open));
        assert_eq!(read(&close(SessionId(9))), Some(LoggedRequest::Close(SessionId(9))));
        for (first, is_last) in [(None, false), (Some(Index(7)), false), (Some(Index(7)), true)] {
            let part = Piece { first, offset: 8, is_last, bytes: b"go" };
            assert_eq!(read(&piece(part)), Some(LoggedRequest::Piece(part)));
        }
    }

    #[test]
    fn the_bytes_of_a_first_state_never_change() {
        let entry = first_state(b"value");
        assert_eq!(*entry, *b"valueQFIRST 1\x02");
        assert_eq!(read(&entry), Some(LoggedRequest::FirstState(b"value")));
        assert_eq!(read(&first_state(b"")), Some(LoggedRequest::FirstState(b"")));
        assert_eq!(command_end(&entry), None, "it gets no stamp");
    }

    #[test]
    fn the_bytes_of_a_founding_id_never_change() {
        let id = FoundingId::of_old_cluster(5);
        assert_eq!(*founding(id), *b"\x05\0\0\0\0\0\0\0\x08");
        assert_eq!(read(&founding(id)), Some(LoggedRequest::Founding(id)));
    }

    #[test]
    fn malformed_requests_are_rejected() {
        for bytes in [
            &b""[..],
            b"x\x02",
            b"1234567\x03",
            b"123456789\x03",
            b"12345678\x01",
            b"123456789\x06",
            b"\x09",
        ] {
            assert_eq!(read(bytes), None, "{bytes:?}");
        }
    }
}
