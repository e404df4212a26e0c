//! Relays each browser request to Stateright's server over a new connection, which closes after the
//! reply.
//!
//! Stateright's server (tiny_http 0.12) uses a thread for each connection, for as long as the
//! browser keeps it open. If several connections open at once, the last one can be left without a
//! thread, and the page waits for a minute. A connection that closes after each reply frees its
//! thread for the next one.

use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::thread;
use std::time::Duration;

use crate::address::{OTHER_HOST, is_local_host};
use crate::upstream::{connect, request};

/// The maximum size of a request with its headers, in bytes, and the maximum time to receive it.
const MOST_REQUEST_BYTES: u64 = 64 << 10;
const TIMEOUT: Duration = Duration::from_secs(10);

const NO_PAGE: &str = "There is no such page. The Explorer is at /.";
const PANIC: &str = "The program has failed at this request. Its terminal says why.";

/// The answer to a request. Paths have no slash at their beginning.
pub enum Route<'a> {
    /// The type and the content of a file.
    File(&'static str, &'static str),
    /// The text of a JSON value.
    Json(String),
    /// Sends the browser to this URL.
    Redirect(String),
    /// There is no such page.
    NotFound,
    /// The reply of this server for this path.
    Relay(SocketAddr, &'a str),
    /// A file of this server, with its type and a change.
    Edit(SocketAddr, &'a str, &'static str, Box<dyn Fn(&str) -> String + 'a>),
}

/// Decides what answers each request.
pub trait Router: Sync {
    /// `target` is the request's path with its query, such as `/app.js?v=1`.
    fn route<'a>(&'a self, target: &'a str) -> Route<'a>;
}

/// Answers requests until the process ends. Unless `remote` is set, a request must name this machine as
/// its host.
pub fn relay(front: &TcpListener, router: &dyn Router, remote: bool) {
    thread::scope(|scope| {
        // If a browser disconnects or sends an invalid request, its connection is simply closed.
        for browser in front.incoming().flatten() {
            scope.spawn(move || {
                // To a page, a connection that closes without a reply is a stopped program.
                catch_unwind(AssertUnwindSafe(|| answer(&browser, router, remote))).unwrap_or_else(
                    |_| respond(&browser, "500 Internal Server Error", "text/plain", PANIC),
                )
            });
        }
    });
}

fn answer(mut browser: &TcpStream, router: &dyn Router, remote: bool) -> io::Result<()> {
    browser.set_read_timeout(Some(TIMEOUT))?;
    let head = head(browser)?;

    let headers = head.lines().filter_map(|line| line.split_once(':'));
    let mut hosts = headers.filter(|(name, _)| name.eq_ignore_ascii_case("host"));
    if !remote && !hosts.all(|(_, host)| is_local_host(host)) {
        return respond(browser, "403 Forbidden", "text/plain", OTHER_HOST);
    }

    let mut words = head.splitn(3, ' ');
    let method = words.next().unwrap_or_default();
    let target = words.next().unwrap_or_default();
    let rest = words.next().unwrap_or_default();

    match router.route(target) {
        Route::File(kind, content) => respond(browser, "200 OK", kind, content),
        Route::Json(text) => respond(browser, "200 OK", "application/json", &text),
        Route::Redirect(to) => {
            respond(browser, &format!("302 Found\r\nLocation: {to}"), "text/plain", "")
        }
        Route::NotFound => respond(browser, "404 Not Found", "text/plain", NO_PAGE),
        Route::Relay(server, path) => {
            let mut server = connect(server)?;
            server.write_all(format!("{method} /{path} {rest}").as_bytes())?;
            io::copy(&mut server, &mut browser).map(|_| ())
        }
        Route::Edit(server, path, kind, edit) => {
            respond(browser, "200 OK", kind, &edit(&request(server, "GET", path)?))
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
