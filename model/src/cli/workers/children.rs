//! Starts the other processes of `--processes`.
//!
//! Each child runs the same command. It prints the address on which it listens, and reads all addresses
//! from its standard input. So no port is chosen before it is bound.

use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::TcpListener;
use std::process::{Child, Command, Stdio};
use std::thread::{self, JoinHandle};

/// The running children, each with the thread that collects its error output.
#[derive(Default)]
pub(super) struct Children(Vec<(Child, JoinHandle<String>)>);

impl Children {
    /// Starts all workers but the first one. Returns the addresses of all.
    pub(super) fn start(&mut self, count: usize, own: &TcpListener) -> io::Result<Vec<String>> {
        let mut addresses = vec![own.local_addr()?.to_string()];
        for index in 1..count {
            let mut arguments = std::env::args_os().skip(1);
            let mut child = Command::new(std::env::current_exe()?)
                .args(arguments.next())
                .arg(format!("--child={index}"))
                .args(arguments)
                .stdin(Stdio::piped())
                .stdout(Stdio::piped())
                .stderr(Stdio::piped())
                .spawn()?;

            let (output, mut errors) =
                child.stdout.take().zip(child.stderr.take()).expect("both are piped");
            let collect = move || {
                let mut text = String::new();
                errors.read_to_string(&mut text).map(|_| text).unwrap_or_default()
            };
            self.0.push((child, thread::spawn(collect)));

            let mut output = BufReader::new(output);
            let mut address = String::new();
            if output.read_line(&mut address)? == 0 {
                return Err(io::Error::other(format!("worker {index} has ended")));
            }
            addresses.push(address.trim().to_owned());
            thread::spawn(move || io::copy(&mut output, &mut io::sink()));
        }

        for mut input in self.0.iter_mut().filter_map(|(child, _)| child.stdin.take()) {
            writeln!(input, "{}", addresses.join(" "))?;
        }
        Ok(addresses)
    }
}

/// The parent reports the result, so its children have nothing left to do. It repeats their panics.
impl Drop for Children {
    fn drop(&mut self) {
        for (index, (mut child, errors)) in (1..).zip(self.0.drain(..)) {
            drop(child.kill().and_then(|()| child.wait()));
            if let Some(text) = errors.join().ok().filter(|text| text.contains(" panicked at ")) {
                eprintln!("worker {index}: {text}");
            }
        }
    }
}

/// In a child: returns the addresses of all workers.
pub(super) fn meet_parent(own: &TcpListener) -> io::Result<Vec<String>> {
    writeln!(io::stdout(), "{}", own.local_addr()?)?;
    let line = io::stdin().lines().next().ok_or(io::ErrorKind::UnexpectedEof)??;
    Ok(line.split(' ').map(str::to_owned).collect())
}
