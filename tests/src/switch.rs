//! One address for several servers in turn. To a page, that looks like a program that stops and starts again.

use std::io;
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::{Arc, Mutex};
use std::thread;

/// The address of each switch of this process.
static SWITCHES: Mutex<Vec<SocketAddr>> = Mutex::new(Vec::new());

/// Whether this line of a browser's console is about a request to a switch that got no reply.
#[cfg(unix)]
pub(crate) fn is_broken_by_a_switch(complaint: &str) -> bool {
    let switches = SWITCHES.lock().expect("no thread panics with this lock");
    complaint.contains("Failed to load resource: net::ERR_")
        && switches.iter().any(|address| complaint.starts_with(&format!("http://{address}/")))
}

/// Passes each connection on to the present server.
pub struct Switch {
    /// The address for the browser.
    pub address: SocketAddr,
    server: Arc<Mutex<Option<SocketAddr>>>,
}

impl Switch {
    /// Begins with this server.
    ///
    /// # Panics
    /// If no port is free.
    #[must_use]
    pub fn to(first: SocketAddr) -> Switch {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a port is free");
        let address = listener.local_addr().expect("the listener has an address");
        let server = Arc::new(Mutex::new(Some(first)));
        SWITCHES.lock().expect("no thread panics with this lock").push(address);

        let present = Arc::clone(&server);
        thread::spawn(move || {
            for browser in listener.incoming().flatten() {
                let present = Arc::clone(&present);
                thread::spawn(move || pass_on(&browser, &present));
            }
        });
        Switch { address, server }
    }

    /// Without a server, each request fails.
    pub fn set(&self, server: Option<SocketAddr>) {
        *self.server.lock().expect("no thread panics with this lock") = server;
    }
}

fn pass_on(mut browser: &TcpStream, present: &Mutex<Option<SocketAddr>>) -> io::Result<()> {
    // A browser connects before it has a request.
    browser.peek(&mut [0])?;
    let Some(server) = *present.lock().expect("no thread panics with this lock") else {
        return Ok(());
    };

    let mut server = TcpStream::connect(server)?;
    let mut requests = browser.try_clone()?;
    let mut to_server = server.try_clone()?;
    thread::spawn(move || io::copy(&mut requests, &mut to_server));

    // The browser must also notice a server that has reset its connection.
    let copied = io::copy(&mut server, &mut browser);
    browser.shutdown(Shutdown::Both).and(copied.map(drop))
}
