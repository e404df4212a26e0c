//! A connection that reports its failure instead of returning it.
//!
//! timely's threads panic at any error of a connection. So here a failed call records a sentence, and
//! never returns. The search ends with that sentence, and the threads end with the process.

use std::io::{self, ErrorKind, Read, Write};
use std::net::{Shutdown, TcpStream};
use std::sync::{Arc, OnceLock};
use std::thread;

use timely::communication::allocator::zero_copy::stream::Stream;

/// The first failure of any connection of a worker.
pub(super) type Failure = Arc<OnceLock<String>>;

pub(super) struct Link {
    pub(super) socket: TcpStream,
    /// The other worker, as a message names it.
    pub(super) peer: String,
    pub(super) failure: Failure,
}

impl Link {
    fn unless_failed<T>(
        &mut self,
        mut call: impl FnMut(&mut TcpStream) -> io::Result<T>,
    ) -> io::Result<T> {
        let kind = loop {
            match call(&mut self.socket).map_err(|error| error.kind()) {
                Ok(value) => return Ok(value),
                Err(ErrorKind::Interrupted) => {}
                Err(kind) => break kind,
            }
        };

        let what = match kind {
            ErrorKind::WouldBlock | ErrorKind::TimedOut => {
                "was silent for longer than --worker-timeout"
            }
            _ => "has ended, or closed its connection",
        };
        self.failure.get_or_init(|| format!("{} {what}", self.peer));
        loop {
            thread::park();
        }
    }
}

impl Read for Link {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.unless_failed(|socket| match socket.read(buffer)? {
            0 => Err(ErrorKind::UnexpectedEof.into()),
            read => Ok(read),
        })
    }
}

impl Write for Link {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.unless_failed(|socket| socket.write(bytes))
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Stream for Link {
    fn try_clone(&self) -> io::Result<Link> {
        let peer = self.peer.clone();
        let failure = self.failure.clone();
        Ok(Link { socket: self.socket.try_clone()?, peer, failure })
    }

    fn set_nonblocking(&self, nonblocking: bool) -> io::Result<()> {
        self.socket.set_nonblocking(nonblocking)
    }

    /// The other worker may have ended first.
    fn shutdown(&self, how: Shutdown) -> io::Result<()> {
        self.socket.shutdown(how).or(Ok(()))
    }
}
