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
use super::routes::{Route, Routes};
use super::walk::Walk;

/// The maximum size of a request with its headers, in bytes, and the maximum time to receive it.
const MOST_REQUEST_BYTES: u64 = 64 << 10;
const TIMEOUT: Duration = Duration::from_secs(10);

/// Answers requests until the process ends. Unless `remote` is set, a request must name this machine as
/// its host.
pub(super) fn relay<W: Walk>(front: &TcpListener, routes: &Routes<W>, remote: bool) {
    thread::scope(|scope| {
        // If a browser disconnects or sends an invalid request, its connection is simply closed.
        for browser in front.incoming().flatten() {
            scope.spawn(move || answer(&browser, routes, remote));
        }
    });
}

fn answer<W: Walk>(mut browser: &TcpStream, routes: &Routes<W>, remote: bool) -> io::Result<()> {
    browser.set_read_timeout(Some(TIMEOUT))?;
    let request = head(browser)?;

    let headers = request.lines().filter_map(|line| line.split_once(':'));
    let mut hosts = headers.filter(|(name, _)| name.eq_ignore_ascii_case("host"));
    if !remote && !hosts.all(|(_, host)| is_local_host(host)) {
        return respond(browser, "403 Forbidden", "text/plain", OTHER_HOST);
    }

    let mut words = request.splitn(3, ' ');
    let method = words.next().unwrap_or_default();
    let path = words.next().unwrap_or_default();
    let rest = words.next().unwrap_or_default();

    match routes.of(path) {
        Route::File(kind, content) => respond(browser, "200 OK", kind, content),
        Route::Json(text) => respond(browser, "200 OK", "application/json", &text),
        Route::Redirect(to) => {
            respond(browser, &format!("302 Found\r\nLocation: {to}"), "text/plain", "")
        }
        Route::NotFound => respond(browser, "404 Not Found", "text/plain", ""),
        Route::Relay(server, path) => {
            let mut server = connect(server)?;
            server.write_all(format!("{method} /{path} {rest}").as_bytes())?;
            io::copy(&mut server, &mut browser).map(|_| ())
        }
        Route::Edit(server, path, kind, edit) => {
            let mut server = connect(server)?;
            let mut reply = String::new();
            write!(server, "GET /{path} HTTP/1.0\r\n\r\n")?;
            server.read_to_string(&mut reply)?;
            let (_, file) = reply.split_once("\r\n\r\n").ok_or(io::ErrorKind::UnexpectedEof)?;
            respond(browser, "200 OK", kind, &edit(file))
        }
    }
}

fn respond(mut browser: &TcpStream, status: &str, kind: &str, body: &str) -> io::Result<()> {
    let headers = format!(
        "Content-Type: {kind}; charset=utf-8\r\nContent-Length: {}\r\nCache-Control: no-store",
        body.len()
    );
    browser.write_all(
        format!("HTTP/1.1 {status}\r\n{headers}\r\nConnection: close\r\n\r\n{body}").as_bytes(),
    )
}

/// Reads the request without its body, because the page sends none. Asks the server to close the
/// connection afterwards.
fn head(browser: &TcpStream) -> io::Result<String> {
    let mut lines = BufReader::new(browser.take(MOST_REQUEST_BYTES)).lines();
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
            Err(_) if start.elapsed() < TIMEOUT => thread::sleep(Duration::from_millis(20)),
            connected => return connected,
        }
    }
}
