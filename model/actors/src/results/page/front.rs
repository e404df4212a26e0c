//! Stands between the browser and Stateright's server. It adds a script and a style sheet to Stateright's
//! page, and answers that script's own requests.

use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::thread;
use std::time::{Duration, SystemTime};

use serde_json::{Value, json};

use super::Goal;
use super::browsing::RaftActors;

/// The most bytes in a request with its headers, and the longest time to receive them.
const MOST_REQUEST_BYTES: u64 = 64 << 10;
const TIMEOUT: Duration = Duration::from_secs(10);

/// With this call, Stateright's script would open the first address itself.
const FIRST_VIEW: &str = "window.onhashchange();";

pub(super) struct Front {
    model: RaftActors,
    stateright: SocketAddr,
    /// Differs after each start of the program. An open page then knows that its states are outdated.
    instance: String,
}

impl Front {
    pub(super) fn new(model: RaftActors, stateright: SocketAddr) -> Front {
        let started = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
        Front { model, stateright, instance: started.as_nanos().to_string() }
    }

    /// Answers requests until the process ends.
    pub(super) fn serve(&self, listener: &TcpListener) {
        thread::scope(|scope| {
            // If a browser disconnects or sends an invalid request, its connection is simply closed.
            for browser in listener.incoming().flatten() {
                scope.spawn(move || self.answer(&browser));
            }
        });
    }

    fn answer(&self, mut browser: &TcpStream) -> io::Result<()> {
        let path = requested_path(browser)?;
        let (status, kind, body) = match self.content(&path)? {
            Some((kind, body)) => ("200 OK", kind, body),
            None => (
                "404 Not Found",
                "text/plain",
                "There is no such page. The Explorer is at /.".into(),
            ),
        };

        let length = body.len();
        let answer = format!(
            "HTTP/1.1 {status}\r\nContent-Type: {kind}; charset=utf-8\r\nContent-Length: {length}\r\n\
             Cache-Control: no-store\r\nConnection: close\r\n\r\n{body}"
        );
        browser.write_all(answer.as_bytes())
    }

    /// The type and the text at this path, if there are any.
    fn content(&self, path: &str) -> io::Result<Option<(&'static str, String)>> {
        if let Some(json) = self.own_answer(path) {
            return Ok(Some(("application/json", json.to_string())));
        }

        let Some(text) = request(self.stateright, "GET", path)? else { return Ok(None) };
        Ok(Some(match path {
            "/" => ("text/html", text),
            "/app.css" => ("text/css", text + include_str!("page.css")),
            "/app.js" => {
                ("text/javascript", text.replace(FIRST_VIEW, "") + include_str!("page.js"))
            }
            _ if path.ends_with(".js") => ("text/javascript", text),
            _ => ("application/json", text),
        }))
    }

    fn own_answer(&self, path: &str) -> Option<Value> {
        let page = &self.model.page;
        if path == "/.page" {
            let row = |Goal { name, is_witness, is_listed, .. }: &Goal| json!({ "name": name, "is_witness": is_witness, "is_listed": is_listed });
            return Some(json!({
                "instance": self.instance,
                "path": self.model.path_from(0),
                "shows": page.run.as_ref().map(|(name, _)| name),
                "goals": Vec::from_iter(page.goals.iter().map(row)),
            }));
        }

        let goal = path.strip_prefix("/.run/")?.parse().ok().filter(|it| *it < page.goals.len())?;
        Some(json!({ "instance": self.instance, "path": self.model.path_to(goal) }))
    }
}

/// Reads a request, and returns its path without the query.
fn requested_path(browser: &TcpStream) -> io::Result<String> {
    browser.set_read_timeout(Some(TIMEOUT))?;
    let mut lines = BufReader::new(browser.take(MOST_REQUEST_BYTES)).lines();
    let first = lines.next().ok_or(io::ErrorKind::UnexpectedEof)??;
    while lines.next().transpose()?.is_some_and(|header| !header.is_empty()) {}

    let path = first.split([' ', '?']).nth(1).ok_or(io::ErrorKind::InvalidData)?;
    Ok(path.to_owned())
}

/// The body of the answer of Stateright's server. `None` if it has nothing at this path.
pub(super) fn request(server: SocketAddr, method: &str, path: &str) -> io::Result<Option<String>> {
    let mut stream = TcpStream::connect(server)?;
    stream.write_all(format!("{method} {path} HTTP/1.0\r\n\r\n").as_bytes())?;

    let mut answer = String::new();
    stream.read_to_string(&mut answer)?;
    let (head, body) = answer.split_once("\r\n\r\n").ok_or(io::ErrorKind::UnexpectedEof)?;
    Ok((head.split(' ').nth(1) == Some("200")).then(|| body.to_owned()))
}
