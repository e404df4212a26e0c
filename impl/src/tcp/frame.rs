//! Divides a stream of bytes into frames.
//!
//! ```text
//!  0    2         3      4              8                12
//!  "Qf" version   kind   length (LE)    crc32c (LE)      body, `length` bytes
//! ```
//! The checksum covers the first eight bytes and the body. TCP's own checksum has only 16 bits and
//! ends at every proxy. Without TLS, this one keeps damaged bytes out of the log.

use tokio::io::{AsyncRead, AsyncReadExt};
use tokio::time::{Duration, Instant, timeout_at};

use super::fault::Fault;
use super::frame_budget::FrameReservation;
use super::wire_error::WireError;

/// The length of the header, which precedes the body.
pub(crate) const HEADER: usize = 12;
const MAGIC: [u8; 2] = *b"Qf";

/// The kind of a frame.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum FrameKind {
    /// A packet of the protocol: see [`codec`](super::codec).
    Packet = 1,
    /// Shows that the sender is still there. Pings keep a quiet connection open.
    Ping = 2,
    /// Shows that the receiver is still there. It sends one in every ping interval.
    Pong = 3,
    /// Offers a snapshot: see [`snapshot`](super::snapshot).
    Offer = 4,
    /// The names of the snapshot's next chunks.
    Names = 5,
    /// A part of a chunk.
    Part = 6,
    /// The message to which the snapshot belongs.
    Finish = 7,
    /// Confirms that the whole snapshot has arrived.
    Done = 8,
    /// Refuses a snapshot, with the reason.
    Declined = 9,
    /// A message outside the protocol.
    Letter = 10,
    /// Answers with the chunks that are missing.
    Missing = 11,
    /// The sender's settings, and the addresses that it knows.
    Introduction = 12,
}

impl FrameKind {
    const ALL: [FrameKind; 12] = [
        FrameKind::Packet,
        FrameKind::Ping,
        FrameKind::Pong,
        FrameKind::Offer,
        FrameKind::Names,
        FrameKind::Part,
        FrameKind::Finish,
        FrameKind::Done,
        FrameKind::Declined,
        FrameKind::Letter,
        FrameKind::Missing,
        FrameKind::Introduction,
    ];

    fn of(byte: u8) -> Result<FrameKind, WireError> {
        FrameKind::ALL.into_iter().find(|kind| *kind as u8 == byte).ok_or(WireError::Kind(byte))
    }
}

/// Appends a frame to the buffer. The function `body` appends the frame's body. If that fails, or
/// if the body is longer than `limit`, the buffer stays unchanged.
pub(crate) fn append(
    buffer: &mut Vec<u8>,
    version: u8,
    kind: FrameKind,
    limit: usize,
    body: impl FnOnce(&mut Vec<u8>) -> Result<(), WireError>,
) -> Result<(), WireError> {
    let start = buffer.len();
    buffer.extend_from_slice(&[0; HEADER]);
    let written = body(buffer).and_then(|()| length_within(buffer.len() - start - HEADER, limit));
    let length = written.inspect_err(|_| buffer.truncate(start))?;

    let (header, body) = buffer[start..].split_at_mut(HEADER);
    header[..2].copy_from_slice(&MAGIC);
    header[2] = version;
    header[3] = kind as u8;
    header[4..8].copy_from_slice(&length.to_le_bytes());
    let checksum = checksum(&header[..8], body);
    header[8..].copy_from_slice(&checksum.to_le_bytes());
    Ok(())
}

/// The length as it is sent, unless it exceeds the limit.
pub(super) fn length_within(length: usize, limit: usize) -> Result<u32, WireError> {
    match u32::try_from(length) {
        Ok(sent) if length <= limit => Ok(sent),
        _ => Err(WireError::TooLong { length, limit }),
    }
}

/// A frame without a body.
pub(crate) fn bare(version: u8, kind: FrameKind) -> Vec<u8> {
    let mut buffer = Vec::with_capacity(HEADER);
    // Cannot fail, because an empty body is never too long.
    let _ = append(&mut buffer, version, kind, 0, |_| Ok(()));
    buffer
}

fn checksum(head: &[u8], body: &[u8]) -> u32 {
    crc32c::crc32c_append(crc32c::crc32c(head), body)
}

/// The header of a frame.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct FrameHeader {
    kind: FrameKind,
    length: usize,
    checksum: u32,
}

impl FrameHeader {
    /// Decodes a header. Refuses a length above `limit`.
    pub(crate) fn read(
        bytes: &[u8; HEADER],
        version: u8,
        limit: usize,
    ) -> Result<FrameHeader, WireError> {
        let [m, n, got, kind, a, b, c, d, e, f, g, h] = *bytes;
        if [m, n] != MAGIC {
            return Err(WireError::Magic);
        }
        if got != version {
            return Err(WireError::Version { got, agreed: version });
        }

        let kind = FrameKind::of(kind)?;
        let length = usize::try_from(u32::from_le_bytes([a, b, c, d])).unwrap_or(usize::MAX);
        if length > limit {
            return Err(WireError::TooLong { length, limit });
        }
        Ok(FrameHeader { kind, length, checksum: u32::from_le_bytes([e, f, g, h]) })
    }

    /// The length of the body, if the body is so long that it needs a share of the room.
    pub(crate) fn long(&self) -> Option<usize> {
        if self.length > KEPT { Some(self.length) } else { None }
    }

    fn check(&self, head: &[u8], body: &[u8]) -> Result<(), WireError> {
        if checksum(head, body) == self.checksum { Ok(()) } else { Err(WireError::Checksum) }
    }
}

/// Decodes bytes that are exactly one frame. Returns its kind and its body.
pub(crate) fn only(
    bytes: &[u8],
    version: u8,
    limit: usize,
) -> Result<(FrameKind, &[u8]), WireError> {
    let (head, body) = bytes.split_first_chunk::<HEADER>().ok_or(WireError::Malformed)?;
    let header = FrameHeader::read(head, version, limit)?;
    if body.len() != header.length {
        return Err(WireError::Malformed);
    }
    header.check(&head[..8], body)?;
    Ok((header.kind, body))
}

/// Reads frames from a stream. The buffer grows with the bytes that arrive, never with the length
/// that a header claims.
pub(crate) struct FrameReader<R> {
    stream: R,
    version: u8,
    limit: usize,
    /// How long the stream may be silent. `None` means forever.
    patience: Option<Duration>,
    /// The received bytes. Those before `start` were already returned.
    buffer: Vec<u8>,
    start: usize,
    /// The share of the room that the current long frame uses.
    share: Option<FrameReservation>,
}

/// How many bytes are read at once, and how many at most beyond the end of a frame.
const STRIDE: usize = 64 << 10;
/// The buffer gives memory beyond this size back after the frame that needed it. A longer frame
/// needs a share of the room. A full request with the default limits does not, because a peer's
/// heartbeats wait behind it.
pub(crate) const KEPT: usize = (1 << 20) + (64 << 10);
/// The lowest rate at which a longer frame may arrive, in bytes per second. Otherwise a few very
/// slow frames could occupy all of the room.
const SLOWEST: f64 = 262_144.0;

impl<R: AsyncRead + Unpin> FrameReader<R> {
    pub(crate) fn new(
        stream: R,
        version: u8,
        limit: usize,
        patience: Option<Duration>,
    ) -> FrameReader<R> {
        FrameReader { stream, version, limit, patience, buffer: Vec::new(), start: 0, share: None }
    }

    /// The version that both nodes have agreed on.
    pub(crate) fn version(&self) -> u8 {
        self.version
    }

    /// The stream, for writing.
    pub(crate) fn stream(&mut self) -> &mut R {
        &mut self.stream
    }

    /// Returns the next frame, of any length up to the limit. Dropping the future loses none of the
    /// received bytes.
    pub(crate) async fn next(&mut self) -> Result<(FrameKind, &[u8]), Fault> {
        let header = self.header().await?;
        self.rest(header, None).await
    }

    /// Returns the header of the next frame. The header stays the next one until
    /// [`rest`](Self::rest) has returned its frame.
    pub(crate) async fn header(&mut self) -> Result<FrameHeader, Fault> {
        self.release_last_frame();
        self.fill(HEADER, None).await?;
        let head: &[u8; HEADER] =
            self.buffer[self.start..].first_chunk().expect("`fill` has read a whole header");
        Ok(FrameHeader::read(head, self.version, self.limit)?)
    }

    /// Reads the rest of the frame with this header. If the frame has a share of the room, it must
    /// arrive at the lowest rate or faster.
    pub(crate) async fn rest(
        &mut self,
        header: FrameHeader,
        share: Option<FrameReservation>,
    ) -> Result<(FrameKind, &[u8]), Fault> {
        let began = if share.is_some() { Some(Instant::now()) } else { None };
        self.share = share;
        self.fill(HEADER + header.length, began).await?;

        let from = self.start;
        self.start += HEADER + header.length;
        let (head, body) = self.buffer[from..self.start].split_at(HEADER);
        header.check(&head[..8], body)?;
        Ok((header.kind, body))
    }

    /// Frees what the previous frame needed: first its memory, and only then its share.
    fn release_last_frame(&mut self) {
        if self.share.is_some() {
            self.buffer.drain(..self.start);
            self.start = 0;
            self.buffer.shrink_to(STRIDE);
            self.share = None;
        }
    }

    /// Reads until there are `wanted` bytes that were not returned yet. If `began` is set, the
    /// bytes must arrive at the lowest rate or faster since then.
    async fn fill(&mut self, wanted: usize, began: Option<Instant>) -> Result<(), Fault> {
        if self.buffer.len() - self.start >= wanted {
            return Ok(());
        }

        self.buffer.drain(..self.start);
        self.start = 0;
        let needs_little = wanted <= STRIDE && self.buffer.len() <= STRIDE;
        if needs_little && self.buffer.capacity() > KEPT {
            self.buffer.shrink_to(STRIDE);
        }

        while self.buffer.len() < wanted {
            self.read_more(wanted + STRIDE, began).await?;
        }
        Ok(())
    }

    /// Reads from the stream once. The buffer then has at most `most` bytes.
    async fn read_more(&mut self, most: usize, began: Option<Instant>) -> Result<(), Fault> {
        self.grow(most);
        let until = self.until(began);

        let room = (most - self.buffer.len()) as u64;
        let mut stream = (&mut self.stream).take(room);
        let read = stream.read_buf(&mut self.buffer);
        let read = match until {
            Some(until) => timeout_at(until, read).await.map_err(|_| Fault::Silent)?,
            None => read.await,
        };

        match read.map_err(Fault::of_io)? {
            0 => Err(Fault::Closed),
            _ => Ok(()),
        }
    }

    /// Makes room for more bytes. The buffer doubles each time, but never exceeds `most`.
    fn grow(&mut self, most: usize) {
        let length = self.buffer.len();
        let capacity = self.buffer.capacity();
        if capacity < most && capacity - length < STRIDE / 2 {
            let capacity = (2 * capacity).clamp(length + STRIDE / 2, most);
            self.buffer.reserve_exact(capacity.max(length + 1) - length);
        }
    }

    /// The time by which more bytes must arrive.
    fn until(&self, began: Option<Instant>) -> Option<Instant> {
        let patience = self.patience?;
        let quiet = Instant::now() + patience;
        let Some(began) = began else { return Some(quiet) };

        let earned = Duration::from_secs_f64(self.buffer.len() as f64 / SLOWEST);
        Some(quiet.min(began + patience + earned))
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncWriteExt, DuplexStream, duplex};
    use tokio::time::timeout;

    use super::*;
    use crate::tcp::frame_budget::{FrameBudget, LongFrame};

    fn frame(kind: FrameKind, body: &[u8]) -> Vec<u8> {
        let mut buffer = Vec::new();
        let put = |buffer: &mut Vec<u8>| {
            buffer.extend_from_slice(body);
            Ok(())
        };
        append(&mut buffer, 1, kind, 100, put).expect("the body is short");
        buffer
    }

    #[tokio::test]
    async fn frames_survive_any_split_of_the_stream() {
        let bytes = [
            frame(FrameKind::Ping, b""),
            frame(FrameKind::Part, b"abc"),
            frame(FrameKind::Pong, b""),
        ];
        let bytes = bytes.concat();
        for cut in 0..bytes.len() {
            let (head, tail) = bytes.split_at(cut);
            let mut reader = FrameReader::new(head.chain(tail), 1, 100, None);
            assert_eq!(reader.next().await, Ok((FrameKind::Ping, b"".as_slice())));
            assert_eq!(reader.next().await, Ok((FrameKind::Part, b"abc".as_slice())));
            assert_eq!(reader.next().await, Ok((FrameKind::Pong, b"".as_slice())));
            assert_eq!(reader.next().await, Err(Fault::Closed));
        }
    }

    /// A whole frame with a body of `length` bytes, followed by `tail` bytes of further frames.
    fn long(length: usize, tail: usize) -> Vec<u8> {
        let mut bytes = Vec::new();
        let put = |buffer: &mut Vec<u8>| {
            buffer.resize(buffer.len() + length, 7);
            Ok(())
        };
        append(&mut bytes, 1, FrameKind::Part, length, put).expect("the body is short");
        bytes.extend_from_slice(&bare(1, FrameKind::Ping).repeat(tail / HEADER + 1)[..tail]);
        bytes
    }

    const PATIENCE: Duration = Duration::from_secs(3);

    /// A reader for these bytes. The stream then stays open and silent until the writer is dropped.
    async fn reader(bytes: &[u8]) -> (FrameReader<DuplexStream>, DuplexStream) {
        let (reader, mut writer) = duplex(bytes.len().max(64));
        writer.write_all(bytes).await.expect("the pipe has room for all bytes");
        (FrameReader::new(reader, 1, 5 * KEPT, Some(PATIENCE)), writer)
    }

    /// Reads the next frame, with its share of the room. Returns the length of its body.
    async fn next(
        reader: &mut FrameReader<DuplexStream>,
        room: &FrameBudget,
    ) -> Result<usize, Fault> {
        let header = reader.header().await?;
        let share = match header.long() {
            Some(length) => Some(room.share(length, LongFrame::Packet).await?),
            None => None,
        };
        reader.rest(header, share).await.map(|(_, body)| body.len())
    }

    #[tokio::test(start_paused = true)]
    async fn a_long_frame_reserves_memory_and_releases_it() {
        let room = FrameBudget::new(5 * KEPT);
        let whole = long(3 * KEPT, 0);
        let (mut first, _first) = reader(&whole).await;
        assert_eq!(next(&mut first, &room).await, Ok(3 * KEPT));
        assert_eq!(room.left(), 2 * KEPT);
        let (mut second, _second) = reader(&whole).await;
        let wait = timeout(Duration::from_secs(60), next(&mut second, &room)).await;
        assert!(wait.is_err(), "there is no room for both");
        let (mut short, _short) = reader(&long(KEPT, 0)).await;
        assert_eq!(next(&mut short, &room).await, Ok(KEPT), "it needs no room");
        assert_eq!(next(&mut first, &room).await, Err(Fault::Silent), "its frame is done");
        assert_eq!(next(&mut second, &room).await, Ok(3 * KEPT));
        drop(second);
        assert_eq!(room.left(), 5 * KEPT);
    }

    #[tokio::test(start_paused = true)]
    async fn the_buffer_of_a_long_frame_is_freed_before_its_reservation() {
        let room = FrameBudget::new(5 * KEPT);
        for tail in [0, HEADER, STRIDE, 2 * KEPT] {
            let (mut frames, _writer) = reader(&long(3 * KEPT, tail)).await;
            assert_eq!(next(&mut frames, &room).await, Ok(3 * KEPT));
            let held = frames.buffer.capacity();
            assert!(held <= HEADER + 3 * KEPT + STRIDE, "{held} bytes are held, and counted");
            let _ = timeout(PATIENCE / 2, next(&mut frames, &room)).await;
            let (held, left) = (frames.buffer.capacity(), room.left());
            assert!(held <= 2 * STRIDE, "{held} bytes are held after it");
            assert_eq!(left, 5 * KEPT);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_long_frame_that_arrives_too_slowly_loses_its_reservation() {
        let room = FrameBudget::new(5 * KEPT);
        for (rate, comes) in [(KEPT / 2, true), (KEPT / 8, false)] {
            let (mut frames, mut writer) = reader(&[]).await;
            let dribble = tokio::spawn(async move {
                // The stream is never silent for long.
                for bytes in long(5 * KEPT, 0).chunks(rate) {
                    if writer.write_all(bytes).await.is_err() {
                        return;
                    }
                    tokio::time::sleep(Duration::from_secs(1)).await;
                }
            });
            let began = Instant::now();
            let read = next(&mut frames, &room).await;
            assert_eq!(read.is_ok(), comes, "{read:?}");
            if !comes {
                // The reader gives up long before the whole frame could arrive at the lowest rate.
                assert!(began.elapsed() < 3 * PATIENCE, "{:?}", began.elapsed());
            }
            drop(frames);
            assert_eq!(room.left(), 5 * KEPT);
            dribble.await.expect("the writer does not panic");
        }
    }

    #[test]
    fn a_flipped_bit_in_a_frame_is_always_detected() {
        let whole = frame(FrameKind::Part, b"abc");
        assert!(only(&whole, 1, 100).is_ok());
        for bit in 0..8 * whole.len() {
            let mut damaged = whole.clone();
            damaged[bit / 8] ^= 1 << (bit % 8);
            assert!(only(&damaged, 1, 100).is_err(), "bit {bit}");
        }
    }

    #[test]
    fn each_damage_to_a_frame_has_its_own_error() {
        let whole = frame(FrameKind::Part, b"abc");
        let with = |at: usize, byte: u8| {
            let mut bytes = whole.clone();
            bytes[at] = byte;
            only(&bytes, 1, 100).expect_err("the frame is damaged")
        };
        assert_eq!(with(0, b'H'), WireError::Magic);
        assert_eq!(with(2, 7), WireError::Version { got: 7, agreed: 1 });
        assert_eq!(with(3, 99), WireError::Kind(99));
        assert_eq!(with(4, 101), WireError::TooLong { length: 101, limit: 100 });
        assert_eq!(with(12, b'x'), WireError::Checksum);
        assert_eq!(only(&whole[..14], 1, 100), Err(WireError::Malformed));
    }

    #[test]
    fn a_body_over_the_limit_leaves_the_buffer_unchanged() {
        let mut buffer = b"before".to_vec();
        let put = |buffer: &mut Vec<u8>| {
            buffer.extend_from_slice(&[0; 101]);
            Ok(())
        };
        let refused = append(&mut buffer, 1, FrameKind::Part, 100, put);
        assert_eq!(refused, Err(WireError::TooLong { length: 101, limit: 100 }));
        assert_eq!(buffer, b"before");
    }
}
