//! The relay refuses other machines, serves this one, and outlives a panic.

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::thread;

use quorate_relay::{ListenError, Route, Router, listen, permitted, relay};

struct Site;

impl Router for Site {
    fn route<'a>(&'a self, target: &'a str) -> Route<'a> {
        assert_ne!(target, "/panic");
        Route::Json(format!("{target:?}"))
    }
}

fn start(allow_remote: bool) -> SocketAddr {
    let listener = permitted("127.0.0.1:0", false).and_then(listen).expect("a port is free");
    let address = listener.local_addr().expect("the listener has an address");
    thread::spawn(move || relay(&listener, &Site, allow_remote));
    address
}

fn status(address: SocketAddr, target: &str, host: &str) -> String {
    let mut stream = TcpStream::connect(address).expect("the relay listens");
    write!(stream, "GET {target} HTTP/1.1\r\nHost: {host}\r\n\r\n").expect("the relay reads");

    let mut reply = String::new();
    stream.read_to_string(&mut reply).expect("the relay replies");
    reply.split(' ').nth(1).expect("a status").to_owned()
}

#[test]
fn an_address_away_from_loopback_needs_permission() {
    for text in ["0.0.0.0:3000", "[::]:3000", "192.0.2.1:3000"] {
        assert!(matches!(permitted(text, false), Err(ListenError::Remote(_))), "{text}");
        assert_eq!(permitted(text, true).ok(), text.parse().ok());
    }
}

#[test]
fn a_loopback_address_needs_no_permission() {
    for text in ["127.0.0.1:3000", "127.0.0.2:0", "[::1]:3000", "localhost:3000"] {
        assert!(permitted(text, false).is_ok_and(|it| it.ip().is_loopback()), "{text}");
    }
}

#[test]
fn a_foreign_host_needs_permission() {
    let (guarded, open) = (start(false), start(true));
    for host in ["page.test", "localhost.page.test:3000", "127.0.0.1.page.test"] {
        assert_eq!([status(guarded, "/", host), status(open, "/", host)], ["403", "200"], "{host}");
    }
}

#[test]
fn a_local_host_needs_no_permission() {
    let guarded = start(false);
    for host in ["localhost:3000", "LOCALHOST", "127.0.0.1:1", "[::1]:3000", "[::1]"] {
        assert_eq!(status(guarded, "/", host), "200", "{host}");
    }
}

#[test]
fn a_panic_gets_a_reply_and_the_relay_goes_on() {
    let address = start(false);
    assert_eq!(status(address, "/panic", "localhost"), "500");
    assert_eq!(status(address, "/", "localhost"), "200");
}
