//! Prepares the start of Stateright's own server, and asks that server.

use std::io::{self, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::path::Path;
use std::time::{Duration, Instant};
use std::{env, thread};

/// How long Stateright's server may take to listen.
const START: Duration = Duration::from_secs(10);

/// Moves to a folder without `ui`. Stateright would serve the files in `./ui` in place of its own page.
///
/// The folder exists already, so the process leaves nothing behind, however it ends.
///
/// # Errors
/// If the process can enter no such folder.
pub fn avoid_ui_folder() -> io::Result<()> {
    let ui = Path::new("ui");
    if !ui.exists() {
        return Ok(());
    }

    let here = env::current_dir()?;
    let temporary = env::temp_dir();
    for folder in here.ancestors().chain([temporary.as_path()]) {
        let has_entered = env::set_current_dir(folder).is_ok();
        if has_entered && !ui.exists() {
            return Ok(());
        }
    }
    Err(io::Error::other("no folder without `ui` can be entered"))
}

/// The body of the server's reply. The path has no slash at its beginning.
///
/// # Errors
/// If the server does not reply.
pub fn request(server: SocketAddr, method: &str, path: &str) -> io::Result<String> {
    let mut stream = connect(server)?;
    stream.write_all(format!("{method} /{path} HTTP/1.0\r\n\r\n").as_bytes())?;

    let mut reply = String::new();
    stream.read_to_string(&mut reply)?;
    let (_, body) = reply.split_once("\r\n\r\n").ok_or(io::ErrorKind::UnexpectedEof)?;
    Ok(body.to_owned())
}

/// Connects to Stateright's server, which starts listening only after it has checked its model.
pub(crate) fn connect(server: SocketAddr) -> io::Result<TcpStream> {
    let start = Instant::now();
    loop {
        match TcpStream::connect(server) {
            Err(_) if start.elapsed() < START => thread::sleep(Duration::from_millis(20)),
            connected => return connected,
        }
    }
}
