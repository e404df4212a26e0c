//! Serves the lab over HTTP on this machine. No state is kept between requests.

use std::io::{self, Write};
use std::net::SocketAddr;
use std::sync::LazyLock;
use std::thread;

use quorate_lab::scenes;
use quorate_relay::{OTHER_HOST, is_local_host};
use tiny_http::{Method, Request, Server, StatusCode};

use super::files::{JSON, PageFile, counterexample, files};
use super::live::{LiveCheck, check_again};

/// Allow only scripts and styles of this origin.
const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self'; \
                      img-src data:; base-uri 'none'; form-action 'none'";

/// The number of requests that are answered at the same time.
const WORKERS: usize = 3;

static FILES: LazyLock<Vec<PageFile>> = LazyLock::new(files);

/// An address on which the lab listens.
pub struct Bound {
    server: Server,
    /// Whether requests may name any host.
    remote: bool,
    check: LiveCheck,
}

/// Listens on the address.
///
/// # Errors
/// The operating system's message.
pub fn bind(at: SocketAddr) -> Result<Bound, String> {
    let server = Server::http(at).map_err(|error| error.to_string())?;
    Ok(Bound { server, remote: false, check: LiveCheck::default() })
}

impl Bound {
    /// Also answers requests whose `Host` is not this machine, if `remote` is set.
    #[must_use]
    pub fn allow_remote(self, remote: bool) -> Bound {
        Bound { remote, ..self }
    }

    /// Checks slices in this way when a person asks to run one again.
    #[must_use]
    pub fn checking(self, check: LiveCheck) -> Bound {
        Bound { check, ..self }
    }

    /// Answers requests until the process ends.
    pub fn serve(self) {
        // If a worker panics, the others continue.
        thread::scope(|scope| {
            for _ in 0..WORKERS {
                scope.spawn(|| {
                    self.server
                        .incoming_requests()
                        .for_each(|it| answer(it, self.remote, self.check))
                });
            }
        });
    }
}

fn answer(request: Request, remote: bool, check: LiveCheck) {
    let url = request.url().to_owned();
    let (path, query) = url.split_once('?').unwrap_or((&url, ""));
    let path = path.trim_start_matches('/');

    let mut hosts = request.headers().iter().filter(|header| header.field.equiv("Host"));
    let (status, kind, body) = if !remote && !hosts.all(|it| is_local_host(it.value.as_str())) {
        (403, PLAIN, OTHER_HOST.to_owned())
    } else if *request.method() != Method::Get {
        (405, PLAIN, "The lab accepts only GET requests.".to_owned())
    } else if (path == "run" || path.starts_with("check/")) && is_cross_site(&request) {
        (403, PLAIN, "Only the lab's own pages may start a run or a check.".to_owned())
    } else {
        content(path, query, check)
    };

    // The browser may have disconnected.
    let _ = respond(request, status, kind, &body);
}

/// Whether a page of another site caused the request. Such a page could keep this machine busy.
fn is_cross_site(request: &Request) -> bool {
    let site = request.headers().iter().find(|header| header.field.equiv("Sec-Fetch-Site"));
    site.is_some_and(|header| header.value.as_str() == "cross-site")
}

/// Answers the request, and closes the connection. If five connections open at once, tiny_http can
/// leave the last one without a thread until another one closes. A browser that keeps its
/// connections open would then wait for a minute.
fn respond(request: Request, status: u16, kind: &str, body: &str) -> io::Result<()> {
    let reason = StatusCode(status).default_reason_phrase();
    let mut writer = request.into_writer();
    write!(
        writer,
        "HTTP/1.1 {status} {reason}\r\nContent-Type: {kind}\r\nContent-Length: {}\r\n\
         Connection: close\r\nContent-Security-Policy: {POLICY}\r\n\
         X-Content-Type-Options: nosniff\r\nCache-Control: no-store\r\n\r\n{body}",
        body.len()
    )?;
    writer.flush()
}

const PLAIN: &str = "text/plain; charset=utf-8";

fn content(path: &str, query: &str, check: LiveCheck) -> (u16, &'static str, String) {
    let json = |result: Result<String, String>| match result {
        Ok(text) => (200, JSON, text),
        Err(why) => (400, PLAIN, why),
    };
    if path == "run" {
        return json(scenes::answer(query).map_err(|error| error.to_string()));
    }
    if let Some(slice) = path.strip_prefix("check/") {
        return json(check_again(slice, check));
    }

    let path = if path.is_empty() { "index.html" } else { path };
    let file = FILES.iter().find(|file| file.path == path).cloned();
    match file.or_else(|| counterexample(path)) {
        Some(file) => (200, file.kind, file.content),
        None => (404, PLAIN, format!("The page /{path} does not exist. The lab is at /.")),
    }
}
