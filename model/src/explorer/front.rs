//! Relays each browser request to Stateright's server over a new connection, which closes after the
//! reply.
//!
//! Stateright's server (tiny_http 0.12) uses a thread for each connection, for as long as the
//! browser keeps it open. If several connections open at once, the last one can be left without a
//! thread, and the page waits for a minute. A connection that closes after each reply frees its
//! thread for the next one.

use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::thread;
use std::time::{Duration, Instant};

use super::address::{OTHER_HOST, is_local_host};

/// The maximum size of a request with its headers, in bytes, and the maximum time to receive it.
const LONGEST: u64 = 64 << 10;
const PATIENCE: Duration = Duration::from_secs(10);

/// Relays requests to `inner` until the process ends. `inner` may start listening later. Unless
/// `remote` is set, a request must name this machine as its host.
pub(super) fn relay(front: &TcpListener, inner: SocketAddr, remote: bool) {
    // If a browser disconnects or sends an invalid request, its connection is simply closed.
    for browser in front.incoming().flatten() {
        thread::spawn(move || pass_on(&browser, inner, remote));
    }
}

fn pass_on(mut browser: &TcpStream, inner: SocketAddr, remote: bool) -> io::Result<()> {
    browser.set_read_timeout(Some(PATIENCE))?;
    let request = head(browser)?;
    let headers = request.lines().filter_map(|line| line.split_once(':'));
    let mut hosts = headers.filter(|(name, _)| name.eq_ignore_ascii_case("host"));
    if !remote && !hosts.all(|(_, host)| is_local_host(host)) {
        let headers = format!("Content-Type: text/plain\r\nContent-Length: {}", OTHER_HOST.len());
        return write!(browser, "HTTP/1.1 403 Forbidden\r\n{headers}\r\n\r\n{OTHER_HOST}");
    }
    let mut server = connect(inner)?;
    server.write_all(request.as_bytes())?;
    io::copy(&mut server, &mut browser)?;
    Ok(())
}

/// Reads the request without its body, because the page sends none. Asks the server to close the
/// connection afterwards.
fn head(browser: &TcpStream) -> io::Result<String> {
    let mut lines = BufReader::new(browser.take(LONGEST)).lines();
    let mut request = format!("{}\r\n", lines.next().ok_or(io::ErrorKind::UnexpectedEof)??);
    loop {
        let line = lines.next().ok_or(io::ErrorKind::UnexpectedEof)??;
        let name = line.split(':').next().unwrap_or_default().to_ascii_lowercase();
        match &*name {
            "" => break,
            "connection" | "content-length" | "expect" | "transfer-encoding" => {}
            _ => request.extend([&line, "\r\n"]),
        }
    }
    Ok(request + "Connection: close\r\n\r\n")
}

/// Connects to Stateright's server, which starts listening only after it has checked its model.
fn connect(inner: SocketAddr) -> io::Result<TcpStream> {
    let start = Instant::now();
    loop {
        match TcpStream::connect(inner) {
            Err(_) if start.elapsed() < PATIENCE => thread::sleep(Duration::from_millis(20)),
            connected => return connected,
        }
    }
}
