//! Connects a thread that reads or writes bytes to the body of an HTTP message, without holding all of them.

use std::io::{self, Read, Write};
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use axum::body::{Body, Bytes};
use hyper::body::Frame;
use tokio::runtime::Handle;
use tokio::sync::mpsc;

/// How long the other side may take no byte, or send none.
pub(crate) const STALL: Duration = Duration::from_secs(30);
/// The most bytes of one piece.
const PIECE: usize = 64 << 10;

/// A body with the bytes that `write` writes, on a thread of its own. An error breaks the body off.
pub(crate) fn body(write: impl FnOnce(&mut dyn Write) -> io::Result<()> + Send + 'static) -> Body {
    let (sender, pieces) = mpsc::channel(4);
    let mut writer = BodyWriter { pieces: sender, runtime: Handle::current() };
    tokio::task::spawn_blocking(move || {
        if let Err(error) = write(&mut writer) {
            // If there is no room for the error, the body ends early, which its checksum shows.
            let _ = writer.pieces.try_send(Err(error));
        }
    });
    Body::new(PieceBody(pieces))
}

struct BodyWriter {
    pieces: mpsc::Sender<io::Result<Bytes>>,
    runtime: Handle,
}

impl Write for BodyWriter {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let piece = &bytes[..bytes.len().min(PIECE)];
        let send = self.pieces.send_timeout(Ok(Bytes::copy_from_slice(piece)), STALL);
        match self.runtime.block_on(send) {
            Ok(()) => Ok(piece.len()),
            Err(_) => Err(io::ErrorKind::BrokenPipe.into()),
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

struct PieceBody(mpsc::Receiver<io::Result<Bytes>>);

impl hyper::body::Body for PieceBody {
    type Data = Bytes;
    type Error = io::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<io::Result<Frame<Bytes>>>> {
        self.0.poll_recv(context).map_ok(Frame::data)
    }
}

/// Reads the pieces of a channel, on a thread that may wait. The end of the channel is the end of the bytes.
pub(super) struct PieceReader {
    pub(super) pieces: mpsc::Receiver<Bytes>,
    pub(super) rest: Bytes,
}

impl Read for PieceReader {
    fn read(&mut self, to: &mut [u8]) -> io::Result<usize> {
        while self.rest.is_empty() {
            let Some(piece) = self.pieces.blocking_recv() else { return Ok(0) };
            self.rest = piece;
        }
        let taken = self.rest.split_to(to.len().min(self.rest.len()));
        to[..taken.len()].copy_from_slice(&taken);
        Ok(taken.len())
    }
}
