//! Encodes and decodes packets.
//!
//! ```text
//!  length         of the head, 4 bytes
//!  head           the envelope in postcard's format, the number of records, and the id and the
//!                 shape of each record; the shape of a command contains its length
//!  commands       their bytes, one after the other
//!  snapshot       only from the public `encode`: the byte 1, and the whole snapshot
//! ```
//! Each side copies the commands only once: into the buffer that is written, and out of the buffer
//! that was read into the memory that the log shares. The contents of the head may take many times
//! its size in memory, so the head is short. Commands take as much memory as they do in the frame.

use std::io::Read;
use std::sync::Arc;

use quorate_spec::{AppendOutcome, Body, EntryId, Envelope, Index, Message, Stamp, Term};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::frame::{self, FrameKind};
use super::wire_error::WireError;
use crate::storage::record::{Content, Record};
use crate::transport::Packet;

/// The version of the frames of [`encode`] and [`decode`].
pub const VERSION: u8 = 3;
/// The oldest version of the protocol that this node accepts in a handshake.
pub(crate) const OLDEST_VERSION: u8 = 5;
/// The newest version of the protocol that this node speaks. A connection uses the newest one that both
/// nodes know.
pub(crate) const NEWEST_VERSION: u8 = 6;

/// The kind of a record, without its bytes.
#[derive(Clone, Copy, Serialize, Deserialize)]
enum ContentKind {
    NoOp,
    Configuration,
    Command(u32),
}

impl ContentKind {
    fn of(content: &Content) -> Result<ContentKind, WireError> {
        Ok(match content {
            Content::NoOp => ContentKind::NoOp,
            Content::Configuration => ContentKind::Configuration,
            Content::Command(payload) => ContentKind::Command(
                u32::try_from(payload.len()).map_err(|_| WireError::Malformed)?,
            ),
        })
    }
}

/// The maximum size of a head, in bytes. The ids of some hundred thousand entries fit into it.
pub const MAX_HEAD: usize = 1 << 20;

/// The minimum size of a record in the head: a term, an index and a shape.
const LEAST_RECORD: usize = 3;
const LENGTH: usize = 4;
/// Tells an empty snapshot from none.
const WHOLE_SNAPSHOT: u8 = 1;

/// Appends the packet as one frame. That includes the whole snapshot of a packet that has one, which may
/// be read from the disk: do not encode such a packet inside [`Transport::send`](crate::transport::Transport::send).
///
/// # Errors
/// [`WireError::TooLong`] if the body is longer than `limit`, or the head longer than [`MAX_HEAD`].
/// [`WireError::Malformed`] if the snapshot cannot be read. The buffer is then unchanged.
pub fn encode(packet: &Packet, limit: usize, buffer: &mut Vec<u8>) -> Result<(), WireError> {
    frame::append(buffer, VERSION, FrameKind::Packet, limit, |buffer| {
        put_packet(packet, buffer)?;

        let Some(state) = &packet.state else { return Ok(()) };
        let length = usize::try_from(state.len()).unwrap_or(usize::MAX);
        if length > limit {
            return Err(WireError::TooLong { length, limit });
        }
        buffer.push(WHOLE_SNAPSHOT);
        state.reader().read_to_end(buffer).map(drop).map_err(|_| WireError::Malformed)
    })
}

/// Like [`encode`], for a connection of this version. It leaves out the snapshot, which is sent in chunks.
pub(crate) fn encode_in(
    version: u8,
    packet: &Packet,
    limit: usize,
    buffer: &mut Vec<u8>,
) -> Result<(), WireError> {
    frame::append(buffer, version, FrameKind::Packet, limit, |buffer| put_packet(packet, buffer))
}

/// Decodes one whole frame. The packet takes the memory of its commands, and some dozens of bytes
/// for each byte of its head.
///
/// # Errors
/// The reason why no honest node sends these bytes.
pub fn decode(bytes: &[u8], limit: usize) -> Result<Packet, WireError> {
    match frame::only(bytes, VERSION, limit)? {
        (FrameKind::Packet, body) => take_packet(body, true),
        _ => Err(WireError::OutOfTurn),
    }
}

/// The most memory that one byte of a head may take. The id of a record has 3 bytes there, and an
/// empty configuration 5.
const EXPANDS: usize = 32;

/// Estimates the most memory that the packet with this body takes. This uses only the lengths, so
/// that room can be reserved before the packet is decoded.
pub(crate) fn weight(body: &[u8]) -> usize {
    let length = body.first_chunk().map_or(0, |length| u32::from_le_bytes(*length));
    let head = usize::try_from(length).unwrap_or(usize::MAX).min(body.len()).min(MAX_HEAD);
    body.len() + EXPANDS * head
}

/// Decodes the body of a packet's frame.
pub(crate) fn decode_body(body: &[u8]) -> Result<Packet, WireError> {
    take_packet(body, false)
}

fn take_packet(body: &[u8], accepts_snapshot: bool) -> Result<Packet, WireError> {
    let (length, rest) = body.split_first_chunk::<LENGTH>().ok_or(WireError::Malformed)?;
    let length = usize::try_from(u32::from_le_bytes(*length)).unwrap_or(usize::MAX);
    let (head, commands) = rest.split_at_checked(length).ok_or(WireError::Malformed)?;

    let (envelope, names) = take_envelope(head)?;
    let installs = envelope.message.body.snapshot().is_some();
    let (commands, state) = match commands {
        [WHOLE_SNAPSHOT, state @ ..] if installs && accepts_snapshot => {
            (&[][..], Some(state.to_vec().into()))
        }
        commands => (commands, None),
    };

    let records = take_records(names, commands)?;
    let packet = Packet { envelope, records, state };
    if !is_plausible(&packet.envelope.message) || !packet.is_complete() {
        return Err(WireError::Implausible);
    }
    Ok(packet)
}

/// Decodes the message of a snapshot, which is sent in chunks.
pub(crate) fn decode_install(body: &[u8]) -> Result<Envelope, WireError> {
    let (envelope, rest) = take_envelope(body)?;
    let installs = envelope.message.body.snapshot().is_some();
    match rest {
        [] if installs && is_plausible(&envelope.message) => Ok(envelope),
        [] => Err(WireError::Implausible),
        _ => Err(WireError::Malformed),
    }
}

fn put_packet(
    Packet { envelope, records, .. }: &Packet,
    to: &mut Vec<u8>,
) -> Result<(), WireError> {
    // The length of the head is filled in once it is known.
    let start = to.len();
    to.extend_from_slice(&[0; LENGTH]);
    put(envelope, to)?;
    put(&(records.len() as u64), to)?;
    for Record { id, content } in records {
        put(&(*id, ContentKind::of(content)?), to)?;
    }

    let length = frame::length_within(to.len() - start - LENGTH, MAX_HEAD)?;
    to[start..start + LENGTH].copy_from_slice(&length.to_le_bytes());

    for record in records {
        if let Content::Command(payload) = &record.content {
            to.extend_from_slice(payload);
        }
    }
    Ok(())
}

fn take_envelope(head: &[u8]) -> Result<(Envelope, &[u8]), WireError> {
    if head.len() > MAX_HEAD {
        return Err(WireError::TooLong { length: head.len(), limit: MAX_HEAD });
    }
    take(head)
}

/// Decodes the records. `names` is the rest of the head, and `commands` the rest of the body.
/// Nothing may be left of either.
fn take_records(names: &[u8], mut commands: &[u8]) -> Result<Vec<Record>, WireError> {
    let (count, mut names) = take::<u64>(names)?;
    let count = usize::try_from(count).map_err(|_| WireError::Malformed)?;
    // This check keeps a false count from reserving much memory.
    if count > names.len() / LEAST_RECORD {
        return Err(WireError::Malformed);
    }

    let mut records = Vec::with_capacity(count);
    for _ in 0..count {
        let ((id, shape), after) = take::<(EntryId, ContentKind)>(names)?;
        names = after;
        let content = match shape {
            ContentKind::NoOp => Content::NoOp,
            ContentKind::Configuration => Content::Configuration,
            ContentKind::Command(length) => {
                let length = usize::try_from(length).map_err(|_| WireError::Malformed)?;
                let (command, rest) =
                    commands.split_at_checked(length).ok_or(WireError::Malformed)?;
                commands = rest;
                Content::Command(Arc::from(command))
            }
        };
        records.push(Record { id, content });
    }

    if !names.is_empty() || !commands.is_empty() {
        return Err(WireError::Malformed);
    }
    Ok(records)
}

/// Whether an honest node can send this message. The specification refuses other messages as well.
/// Here they end the connection, so that impossibly large numbers never reach any arithmetic.
fn is_plausible(message: &Message) -> bool {
    let index = |index: &Index| *index < Index::LIMIT;
    let entry = |id: &EntryId| index(&id.index) && id.term <= message.term;

    let is_body_plausible = match &message.body {
        Body::PreVote { last, .. } | Body::RequestVote { last, .. } => entry(last),
        Body::PreVoteReply { asked_in, .. } | Body::RemovalInquiryReply { asked_in, .. } => {
            *asked_in < Term::LIMIT
        }
        Body::AppendEntries { prev, entries, leader_commit } => {
            index(leader_commit) && entries.is_well_formed(*prev, message.term)
        }
        Body::AppendEntriesReply(AppendOutcome::Accepted { match_index }) => index(match_index),
        Body::AppendEntriesReply(AppendOutcome::Conflict { prev_index, hint }) => {
            index(prev_index) && entry(hint)
        }
        Body::InstallSnapshot { snapshot } => snapshot.is_well_formed(message.term),
        // The form in which a copy travels has no room for a stamp.
        Body::SnapshotCopy(snapshot) => {
            message.stamp == Stamp::NONE && snapshot.is_well_formed(message.term)
        }
        Body::ReadIndexReply { index: at, .. } => index(at),
        Body::AppendEntriesReply(AppendOutcome::Stale)
        | Body::RequestVoteReply { .. }
        | Body::TimeoutNow
        | Body::ReadIndex { .. }
        | Body::RemovalInquiry => true,
        // Only the receiver's own driver makes this message.
        Body::SnapshotLost(_) => false,
    };
    is_body_plausible && message.term < Term::LIMIT
}

/// Appends a value in postcard's format.
pub(crate) fn put(value: &impl Serialize, to: &mut Vec<u8>) -> Result<(), WireError> {
    // Fails only for values whose length is unknown, and there are none here.
    postcard::serialize_with_flavor(value, to).map_err(|_| WireError::Malformed)
}

/// Decodes a value. Also returns the bytes after it.
pub(crate) fn take<T: DeserializeOwned>(bytes: &[u8]) -> Result<(T, &[u8]), WireError> {
    postcard::take_from_bytes(bytes).map_err(|_| WireError::Malformed)
}

#[cfg(test)]
mod tests {
    use quorate_spec::{Configuration, NodeId, Snapshot};

    use super::*;

    #[test]
    fn a_copy_of_a_snapshot_is_refused_if_it_has_a_stamp() {
        let last = EntryId { term: Term(1), index: Index(7) };
        let body = Body::SnapshotCopy(Snapshot::new(last, Configuration::of([NodeId(1)])));

        for (round, is_read) in [(0, true), (12, false)] {
            // The fields of an envelope, because a `Message` never writes this variant.
            let fields = (NodeId(1), NodeId(2), last.term, Stamp { round, ..Stamp::NONE }, &body);
            let mut bytes = Vec::new();
            put(&fields, &mut bytes).expect("all lengths are known");
            assert_eq!(decode_install(&bytes).is_ok(), is_read);
        }
    }
}
