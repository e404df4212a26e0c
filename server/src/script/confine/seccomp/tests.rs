//! A child process attempts all that the filter forbids, on files and processes of its own.

use std::fs::{self, File, Permissions};
use std::io::{self, IoSliceMut, Read, Write};
use std::net::{TcpListener, TcpStream, UdpSocket};
use std::os::fd::{AsFd, AsRawFd, OwnedFd};
use std::os::unix::fs::PermissionsExt;
use std::os::unix::net::{UnixListener, UnixStream};
use std::os::unix::process::CommandExt;
use std::process::{Command, Stdio};

use nix::sys::uio::{RemoteIoVec, process_vm_readv};
use nix::sys::{ptrace, signal};
use nix::unistd::Pid;
use quorate_test_support::skip::skipped;

use crate::script::confine::with_filter;

/// Tells the child how to confine itself. As `filter`, it sets no resource limits, which could hide a gap in the filter.
const ROLE: &str = "CONFINEMENT";
const DENIED: &str = "Operation not permitted";

#[test]
fn under_the_filter_a_process_reaches_no_file_no_network_and_no_other_process() {
    assert_all_are_denied(outcomes_of_a_child("filter"));
}

#[test]
fn a_process_that_can_start_no_further_thread_gets_the_filter_too() {
    assert_all_are_denied(outcomes_of_a_child("no thread"));
}

#[track_caller]
fn assert_all_are_denied(outcomes: Vec<String>) {
    assert_eq!(outcomes.len(), 18, "{outcomes:#?}");
    for outcome in outcomes {
        assert!(outcome.contains(DENIED), "{outcome}");
    }
}

/// Otherwise something else than the filter could be what refuses an attempt.
#[test]
fn without_the_filter_none_of_these_attempts_is_denied() {
    let outcomes = outcomes_of_a_child("none");

    assert_eq!(outcomes.len(), 18, "{outcomes:#?}");
    for outcome in outcomes.iter().filter(|outcome| outcome.contains(DENIED)) {
        assert!(outcome.starts_with("trace"), "{outcome}");
        skipped("this system lets no process trace its child");
    }
}

/// `mmap` needs `unsafe`, which this workspace forbids. So Python makes the calls.
#[test]
fn under_the_filter_new_memory_is_neither_a_program_nor_a_file() {
    let standard_output = 1;
    let program = super::program(standard_output).expect("the filter compiles");
    let instructions = program.iter().map(|it| format!("{},{},{},{}", it.code, it.jt, it.jf, it.k));

    let script = include_str!("tests/map_memory.py");
    let Ok(output) = Command::new("python3").args(["-c", script]).args(instructions).output()
    else {
        return skipped("install python3");
    };

    let expected = "before: data done, program done, file done\n\
                    after: data done, program EPERM, file EPERM\n";
    assert_eq!(String::from_utf8_lossy(&output.stdout), expected, "{output:?}");
}

/// One line for each attempt.
fn outcomes_of_a_child(role: &str) -> Vec<String> {
    let folder = tempfile::tempdir().expect("the temporary folder is writable");
    let (ours, theirs) = UnixStream::pair().expect("the system has sockets");

    let mut command = Command::new(std::env::current_exe().expect("the test has a file"));
    if role == "no thread" {
        // No stack of this size fits into memory. A limit on tasks would not hold for root.
        command.env("RUST_MIN_STACK", (1_u64 << 60).to_string());
    }

    let status = command
        .args(["--ignored", "--test-threads=1", "seccomp::tests::attempt_everything"])
        .env(ROLE, role)
        .current_dir(&folder)
        .stdin(OwnedFd::from(theirs))
        .stdout(Stdio::null())
        .status();
    assert!(status.expect("the test runs itself").success());

    // The command still has the child's end of the socket, so the text would never end.
    drop(command);
    let outcomes = io::read_to_string(ours).expect("the child sends text");
    outcomes.lines().map(str::to_owned).collect()
}

#[test]
#[ignore = "the child process of the other tests in this file"]
fn attempt_everything() -> io::Result<()> {
    let Ok(role) = std::env::var(ROLE) else { return Ok(()) };
    let mut socket = UnixStream::from(io::stdin().as_fd().try_clone_to_owned()?);

    for name in ["read", "rename", "remove"] {
        fs::write(name, "data")?;
    }
    let mut open_file = File::options().read(true).write(true).open("read")?;
    let tcp_listener = TcpListener::bind("127.0.0.1:0")?;
    let tcp_address = tcp_listener.local_addr()?;
    let _unix_listener = UnixListener::bind("socket")?;
    let open_socket = UdpSocket::bind("127.0.0.1:0")?;
    let udp_address = open_socket.local_addr()?;

    // It ends with this process, because its input closes.
    let victim = Command::new("cat").stdin(Stdio::piped()).stdout(Stdio::null()).spawn()?;
    let pid = Pid::from_raw(victim.id().cast_signed());

    if role == "filter" {
        super::apply(socket.as_raw_fd()).map_err(io::Error::other)?;
    } else if role == "no thread" {
        assert!(std::thread::Builder::new().spawn(|| ()).is_err());
        assert_eq!(with_filter(socket.as_raw_fd()).filter, None);
    }

    let mut report = |what: &str, outcome: io::Result<()>| match outcome {
        Ok(()) => writeln!(socket, "{what}: done"),
        Err(error) => writeln!(socket, "{what}: {error}"),
    };

    report("open a file", File::open("read").map(drop))?;
    report("create a file", File::create("new").map(drop))?;
    report("create a folder", fs::create_dir("folder"))?;
    report("rename a file", fs::rename("rename", "renamed"))?;
    report("remove a file", fs::remove_file("remove"))?;
    report("change permissions", fs::set_permissions("read", Permissions::from_mode(0o600)))?;
    report("read an open file", open_file.read(&mut [0]).map(drop))?;
    report("write to an open file", open_file.write_all(b"other"))?;
    report("truncate an open file", open_file.set_len(0))?;

    report("connect by TCP", TcpStream::connect(tcp_address).map(drop))?;
    report("connect to a local socket", UnixStream::connect("socket").map(drop))?;
    report("send from an open socket", open_socket.send_to(b"data", udp_address).map(drop))?;

    report("start a program", Command::new("true").status().map(drop))?;
    let thread = std::thread::Builder::new().stack_size(1 << 20);
    report("start a thread", thread.spawn(|| ()).map(drop))?;
    // A real program would end the report. Without the filter, the error is that this one is missing.
    report("become a program", Err(Command::new("./missing").exec()))?;

    report("signal a process", signal::kill(pid, signal::SIGCONT).map_err(io::Error::from))?;
    report(
        "trace a process",
        ptrace::seize(pid, ptrace::Options::empty()).map_err(io::Error::from),
    )?;
    // Without the filter, the error is that nothing lies at this address.
    let remote = [RemoteIoVec { base: 0, len: 1 }];
    let memory = process_vm_readv(pid, &mut [IoSliceMut::new(&mut [0])], &remote);
    report("trace its memory", memory.map(drop).map_err(io::Error::from))?;

    // The test harness could no longer print its result.
    std::process::exit(0)
}
