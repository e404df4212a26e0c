//! A page of another site cannot reach the lab or the Explorer by a name that resolves to this machine.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::process::{Command, Stdio};

/// The status that the program answers to a request for each of these hosts.
fn statuses(arguments: &[&str], hosts: &[&str]) -> Vec<String> {
    let mut command = Command::new(env!("CARGO_BIN_EXE_quorate-model"));
    command.args(arguments).args(["--address", "127.0.0.1:0"]).stdout(Stdio::piped());
    let mut program = command.spawn().unwrap();
    let mut lines = BufReader::new(program.stdout.take().unwrap()).lines().map(Result::unwrap);
    let link = lines.find(|line| line.contains("http://")).expect("the program prints its link");
    let address = link.split("http://").nth(1).unwrap().split('/').next().unwrap();
    let ask = |host: &&str| {
        let connect = |_| {
            std::thread::sleep(std::time::Duration::from_millis(50));
            TcpStream::connect(address).ok()
        };
        let mut stream = (0..2_400).find_map(connect)?;
        write!(stream, "GET / HTTP/1.1\r\nhost: {host}\r\nConnection: close\r\n\r\n").ok()?;
        let mut status = [0; 12];
        stream.read_exact(&mut status).ok()?;
        Some(String::from_utf8_lossy(&status[9..]).into_owned())
    };
    let statuses = hosts.iter().filter_map(ask).collect();
    program.kill().unwrap();
    program.wait().unwrap();
    statuses
}

#[test]
fn only_a_loopback_host_is_served_unless_remote_access_was_asked_for() {
    let local = ["localhost:3000", "LOCALHOST", "127.0.0.1:1", "[::1]:3000", "[::1]"];
    let others = ["page.test", "page.test:3000", "localhost.page.test", "127.0.0.1.page.test"];
    for command in [&["lab"][..], &["explore", "single"]] {
        assert_eq!(statuses(command, &local), ["200"; 5], "{command:?}");
        assert_eq!(statuses(command, &others), ["403"; 4], "{command:?}");
        assert_eq!(statuses(&[command, &["--allow-remote"]].concat(), &others), ["200"; 4]);
    }
}
