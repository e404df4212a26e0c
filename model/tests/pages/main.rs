//! Starts the program as a user does, and opens its pages in a browser.

#![cfg(unix)]
#![allow(missing_docs)]

mod commands;
mod links;

use std::io::{BufRead, BufReader};
use std::net::TcpStream;
use std::process::{Child, Command, Stdio};
use std::thread;
use std::time::{Duration, Instant};

use quorate_test_support::manual;
use quorate_tests::{PATIENCE, Page};

const PROGRAM: &str = env!("CARGO_BIN_EXE_quorate-model");

/// The program while it serves a page. Dropping this ends it.
struct Running {
    child: Child,
    /// The link that the program has printed.
    link: String,
}

impl Running {
    /// Runs the program with these arguments, as a shell reads them, on any free port.
    fn start(arguments: &str) -> Running {
        let mut shell = Command::new("sh");
        shell.args(["-c", &format!("exec \"$0\" {arguments} --address 127.0.0.1:0"), PROGRAM]);
        let child = shell.current_dir(manual::root()).stdout(Stdio::piped()).spawn();
        let mut running = Running { child: child.expect("a shell starts"), link: String::new() };

        let output = BufReader::new(running.child.stdout.as_mut().expect("a pipe"));
        let lines = output.lines().map(|line| line.expect("the output is text"));
        let printed = lines.take_while(|line| line != "Press Ctrl-C to stop.").last();
        let link = printed.and_then(|line| Some(line[line.find("http://")?..].to_owned()));
        running.link = link.unwrap_or_else(|| panic!("`{arguments}` prints no link"));

        // The Explorer listens only after it has printed its link.
        let address = running.origin().trim_start_matches("http://").trim_end_matches('/');
        let start = Instant::now();
        while TcpStream::connect(address).is_err() {
            assert!(start.elapsed() < PATIENCE, "`{arguments}` does not listen");
            thread::sleep(Duration::from_millis(20));
        }
        running
    }

    /// The link without its hash.
    fn origin(&self) -> &str {
        self.link.split('#').next().unwrap_or_default()
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        // The program may have ended by itself.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// Asserts that neither the page nor the browser's console reports a fault. Then leaves the page, so
/// that its program can end.
async fn leave_without_complaint(page: &Page, what: &str) {
    page.says_nothing().await;
    page.go("about:blank").await;
    assert_eq!(page.complaints().await, Vec::<String>::new(), "{what}");
}
