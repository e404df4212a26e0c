//! `check --processes` and `--hosts` on loopback. `.ci/namespaces` runs them on separate networks.
#![cfg(target_os = "linux")]

use std::fs;
use std::net::TcpListener;
use std::path::Path;
use std::process::{Child, Command};

use serde_json::Value;
use tempfile::tempdir;

use super::program::{LONG, PROGRAM, another_build, ending, pinned, report, start, under_way};

fn signal_last_child(parent: &Child, signal: &str) {
    let children = fs::read_to_string(format!("/proc/{0}/task/{0}/children", parent.id())).unwrap();
    let kill = format!("kill -{signal} {}", children.split_whitespace().last().unwrap());
    assert!(Command::new("sh").args(["-c", &kill]).status().unwrap().success());
}

/// The report of a check that was killed once: a child if it has one, or else the only process.
fn after_a_kill(slice: &str, processes: usize) -> Value {
    let folder = tempdir().unwrap();
    let line = format!("{slice} --processes {processes} --checkpoint saved");
    let mut first = under_way(folder.path(), &line);
    if processes == 1 {
        first.kill().unwrap()
    } else {
        signal_last_child(&first, "KILL")
    }
    let (code, text) = ending(first);
    let is_incomplete =
        code == Some(3) && text.contains("INCOMPLETE") && text.contains("has ended");
    assert!(is_incomplete || processes == 1, "{text}");
    let rest = report(folder.path(), &line);
    assert!(rest["continued_from_depth"].as_u64() >= Some(3), "{rest}");
    assert_eq!(rest["states_by_worker"].as_array().unwrap().len(), processes);
    rest
}

#[test]
fn three_processes_give_the_pinned_count_after_a_kill() {
    assert_eq!(after_a_kill(LONG, 3)["unique_states"], pinned(LONG));
}

#[test]
fn one_two_and_three_processes_give_traces_of_one_length_after_a_kill() {
    let steps = |report: Value| report["claims"][0]["steps"].as_u64().unwrap();
    let slice = "lease-drift-e3-d2-past";
    let whole = steps(report(tempdir().unwrap().path(), slice));
    assert_eq!([1, 2, 3].map(|processes| steps(after_a_kill(slice, processes))), [whole; 3]);
}

#[test]
fn a_silent_worker_ends_the_check_as_incomplete() {
    let folder = tempdir().unwrap();
    let line = format!("{LONG} --processes 2 --checkpoint saved --worker-timeout 5");
    let first = under_way(folder.path(), &line);
    signal_last_child(&first, "STOP");
    let (code, text) = ending(first);
    assert!(
        code == Some(3) && text.contains("worker 1 at") && text.contains("was silent"),
        "{text}"
    );
}

/// Worker 1 waits to open its lock file, which is a pipe, until the test opens it too.
#[test]
fn a_slow_worker_is_not_silent() {
    let folder = tempdir().unwrap();
    let lock = folder.path().join("saved/worker-1/lock");
    fs::create_dir_all(lock.parent().unwrap()).unwrap();
    assert!(Command::new("mkfifo").arg(&lock).status().unwrap().success());
    let check =
        start(PROGRAM, folder.path(), "single --processes 2 --checkpoint saved --worker-timeout 5");
    std::thread::sleep(std::time::Duration::from_secs(8));
    let _open = fs::File::options().read(true).write(true).open(lock).unwrap();
    let (code, text) = ending(check);
    assert_eq!(code, Some(0), "{text}");
}

#[test]
fn processes_share_a_users_cluster() {
    let line = "--voters 4 --quorum 2 --processes 2";
    let (code, text) = ending(start(PROGRAM, tempdir().unwrap().path(), line));
    assert!(code == Some(12) && text.contains("ElectionSafety fails after 6 steps"), "{text}");
}

/// Writes a file with two free ports, on an address of loopback that no other test uses.
fn two_hosts(folder: &Path, address: &str) {
    let listeners = [(); 2].map(|()| TcpListener::bind((address, 0)).unwrap());
    let [a, b] = listeners.each_ref().map(|it| it.local_addr().unwrap());
    fs::write(
        folder.join("hosts"),
        format!("\u{feff}# Two machines\r\n{a}\r\n\r\n {b} # second\r\n"),
    )
    .unwrap();
}

#[test]
fn hosts_agree_and_refuse_another_build_or_slice() {
    let folder = tempdir().unwrap();
    let (this, other) = (Path::new(PROGRAM), another_build(folder.path()));
    let states = quorate_testbed::server::narrate::grouped(pinned("node-late"));
    for (program, slice, expected, why) in [
        (this, "node-late", 0, &*states),
        (this, "node-read", 2, "other bounds"),
        (&other, "node-late", 2, "another build"),
    ] {
        two_hosts(folder.path(), "127.42.0.1");
        let second = start(program, folder.path(), &format!("{slice} --hosts hosts --index 1"));
        let first = start(this, folder.path(), "node-late --hosts hosts --index 0");
        for (code, text) in [ending(first), ending(second)] {
            assert!(code == Some(expected) && text.contains(why), "{text}");
        }
    }
}

#[test]
fn a_missing_host_and_a_wrong_file_are_named() {
    let folder = tempdir().unwrap();
    let run = |index| {
        let line = format!("single --hosts hosts --index {index} --worker-timeout 1");
        ending(start(PROGRAM, folder.path(), &line))
    };
    two_hosts(folder.path(), "127.42.0.2");
    for (index, expected, why) in
        [(0, 3, "worker 1 at"), (1, 3, "worker 0 at"), (2, 2, "no position 2")]
    {
        let (code, text) = run(index);
        assert!(code == Some(expected) && text.contains(why), "{text}");
    }
    for (hosts, why) in [("", "0 addresses"), ("a:1\nb", "line 2"), ("a:1\na:1", "twice")] {
        fs::write(folder.path().join("hosts"), hosts).unwrap();
        let (code, text) = run(0);
        assert!(code == Some(2) && text.contains(why), "{text}");
    }
}
