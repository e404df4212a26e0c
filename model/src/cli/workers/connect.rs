//! Connects each pair of workers, and refuses a worker of another build.
//!
//! timely could connect them too, but it would wait forever, and accept any program.

use std::io::{self, Read, Write};
use std::net::{TcpListener, TcpStream, ToSocketAddrs};
use std::thread::sleep;
use std::time::{Duration, Instant};

use quorate_checker::search::breadth_first::build_hash;
use quorate_checker::search::resources::SearchError;

const MAGIC: &str = "quorate-worker";

/// The length of a greeting.
const GREETING: usize = 64;

const PAUSE: Duration = Duration::from_millis(20);

/// A caller that says nothing for this long is no worker.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(5);

/// What a worker says first.
struct Greeting {
    build: String,
    index: usize,
    count: usize,
}

/// A connection to each other worker. A worker dials those before it, and waits for those after it.
pub(super) fn all(
    listener: &TcpListener,
    addresses: &[String],
    index: usize,
    timeout: Duration,
) -> Result<Vec<Option<TcpStream>>, SearchError> {
    let own = Greeting { build: build_hash()?, index, count: addresses.len() };
    let deadline = Instant::now() + timeout;
    let mut sockets: Vec<Option<TcpStream>> = addresses.iter().map(|_| None).collect();

    while let Some(missing) = (0..own.count).find(|it| *it != index && sockets[*it].is_none()) {
        let dials = missing < index;
        let attempt = if dials {
            dial(&addresses[missing]).and_then(|it| own.exchange(it, timeout))
        } else {
            accept(listener).and_then(|it| own.exchange(it, HANDSHAKE_TIMEOUT))
        };

        match attempt {
            Ok((theirs, socket)) => {
                let is_due = if dials { theirs.index == missing } else { theirs.index > index };
                own.accepts(&theirs, is_due && is_vacant(&sockets, theirs.index))?;
                sockets[theirs.index] = Some(socket);
            }
            Err(_) if Instant::now() < deadline => sleep(PAUSE),
            Err(error) => {
                let why = if dials { format!(" ({error})") } else { String::new() };
                return Err(SearchError::Worker(format!(
                    "worker {missing} at {} has not joined within {} s{why}: start it with --index {missing}",
                    addresses[missing],
                    timeout.as_secs()
                )));
            }
        }
    }
    Ok(sockets)
}

/// Whether a worker with this index exists, and has no open connection.
fn is_vacant(sockets: &[Option<TcpStream>], index: usize) -> bool {
    sockets.get(index).is_some_and(|socket| socket.as_ref().is_none_or(has_ended))
}

/// Whether the worker has closed this connection. It may then join again.
fn has_ended(socket: &TcpStream) -> bool {
    let peeked = socket.set_nonblocking(true).and_then(|()| socket.peek(&mut [0]));
    match peeked {
        Ok(bytes) => bytes == 0,
        Err(error) => error.kind() != io::ErrorKind::WouldBlock,
    }
}

fn dial(address: &str) -> io::Result<TcpStream> {
    let mut result = Err(io::Error::other("the name has no address"));
    for address in address.to_socket_addrs()? {
        result = result.or_else(|_| TcpStream::connect_timeout(&address, HANDSHAKE_TIMEOUT));
    }
    result
}

fn accept(listener: &TcpListener) -> io::Result<TcpStream> {
    listener.set_nonblocking(true)?;
    Ok(listener.accept()?.0)
}

impl Greeting {
    fn exchange(&self, mut socket: TcpStream, wait: Duration) -> io::Result<(Greeting, TcpStream)> {
        socket.set_nonblocking(false)?;
        socket.set_nodelay(true)?;
        socket.set_read_timeout(Some(wait))?;

        let text = format!("{MAGIC} {} {} {}", self.build, self.index, self.count);
        socket.write_all(format!("{text:GREETING$}").as_bytes())?;

        let mut bytes = [0; GREETING];
        socket.read_exact(&mut bytes)?;
        let theirs =
            Greeting::parse(&bytes).ok_or_else(|| io::Error::other("another program answers"))?;
        Ok((theirs, socket))
    }

    fn parse(bytes: &[u8]) -> Option<Greeting> {
        let mut words = str::from_utf8(bytes).ok()?.strip_prefix(MAGIC)?.split_whitespace();
        let build = words.next()?.to_owned();
        Some(Greeting {
            build,
            index: words.next()?.parse().ok()?,
            count: words.next()?.parse().ok()?,
        })
    }

    fn accepts(&self, theirs: &Greeting, is_expected: bool) -> Result<(), SearchError> {
        let why = if theirs.build != self.build {
            "runs another build: copy one program file to all machines"
        } else if theirs.count != self.count || !is_expected {
            "has another list of hosts, or a taken index: give all the same file, and each its own --index"
        } else {
            return Ok(());
        };
        Err(SearchError::Refused(format!("worker {} {why}", theirs.index)))
    }
}
