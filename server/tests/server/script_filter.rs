//! The seccomp filter of a real process for scripts, and systems that refuse that filter.
#![cfg(all(
    target_os = "linux",
    target_arch = "x86_64",
    target_env = "gnu",
    target_pointer_width = "64"
))]

use std::collections::BTreeSet;
use std::fs;
use std::os::unix::fs::{PermissionsExt, chown};
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use nix::sys::signal::{SIGCONT, SIGKILL, SIGSTOP, kill};
use nix::unistd::Pid;
use rustix::process::{Resource, Rlimit, getrlimit, prlimit};
use seccompiler::{BpfProgram, SeccompAction, SeccompFilter, TargetArch};

use crate::client::Client;
use crate::cluster::{Cluster, QUORATE, eventually};

const WARNING: &str = "scripts run without a seccomp filter";
const REFUSAL: &str = "this node runs no scripts, because it cannot confine them";
const FLAG: &str = "--allow-unconfined-scripts";
const NOBODY: u32 = 65_534;

/// A field of the status of a process or a thread.
fn status(id: impl std::fmt::Display, name: &str) -> Option<String> {
    let text = fs::read_to_string(format!("/proc/{id}/status")).ok()?;
    Some(text.lines().find_map(|line| line.strip_prefix(name))?.trim().to_owned())
}

fn numbers_in(folder: &str) -> Vec<i32> {
    let entries = fs::read_dir(folder).unwrap().flatten();
    entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok()).collect()
}

/// The only child of the node.
fn worker(cluster: &Cluster) -> Pid {
    let node = Some(cluster.process_id(1).to_string());
    let child = numbers_in("/proc").into_iter().find(|id| status(id, "PPid:") == node);
    Pid::from_raw(child.expect("the node has a process for scripts"))
}

/// The test itself may run under filters, as in a container.
fn has_own_filter(cluster: &Cluster, thread: i32) -> bool {
    let filters = |id: i32| status(id, "Seccomp_filters:").unwrap().parse::<u32>().unwrap();
    filters(thread) > filters(cluster.process_id(1).cast_signed())
}

/// Kills the process for scripts, and waits until its socket is closed.
fn end(worker: Pid) {
    kill(worker, SIGKILL).unwrap();
    eventually("the process ends", || {
        let has_ended =
            status(worker, "State:")?.starts_with('Z') && status(worker, "Threads:")? == "1";
        has_ended.then_some(())
    });
}

fn assert_both_threads_are_filtered(cluster: &Cluster, worker: Pid) {
    // The thread that has set the filter may still be listed.
    let threads = eventually("two threads are left", || {
        Some(numbers_in(&format!("/proc/{worker}/task"))).filter(|threads| threads.len() == 2)
    });
    assert!(threads.into_iter().all(|thread| has_own_filter(cluster, thread)));
}

fn first_scripts_work(mut cluster: Cluster) {
    /// Also ends the load if the test fails.
    struct Load<'a>(&'a AtomicBool);
    impl Drop for Load<'_> {
        fn drop(&mut self) {
            self.0.store(true, Relaxed);
        }
    }

    cluster.start_all();
    let mut client = Client::new(cluster.port(1));
    let is_over = AtomicBool::new(false);

    std::thread::scope(|scope| {
        let _load = Load(&is_over);
        for _ in 0..2 {
            scope.spawn(|| {
                while !is_over.load(Relaxed) {
                    std::hint::spin_loop()
                }
            });
        }

        for number in 0..200 {
            // A new script gets no forecast, which would hide a failure of the process.
            let reply = client.eval_patiently(&format!("return {number}"), "0");
            assert_eq!(reply, format!(":{number}\r\n"));

            let worker = worker(&cluster);
            assert_both_threads_are_filtered(&cluster, worker);
            end(worker);
        }
    });
    assert!(!cluster.log(1).contains(WARNING));
}

#[test]
fn the_first_script_of_each_new_process_works_under_the_filter() {
    first_scripts_work(Cluster::plan_founding("first", &[1]));
}

/// Root is exempt from the limit on processes. For any other user, the test above is this test.
#[test]
fn the_first_script_works_for_a_user_other_than_root() {
    let mut cluster = Cluster::plan_founding("nobody", &[1]);

    if rustix::process::geteuid().is_root() {
        // That user may not reach the folder of the build.
        let program = cluster.folder.path().join("quorate");
        let copied = std::process::Command::new("cp").arg(QUORATE).arg(&program).status();
        assert!(copied.unwrap().success());
        fs::set_permissions(&program, fs::Permissions::from_mode(0o755)).unwrap();
        chown(cluster.folder.path(), Some(NOBODY), Some(NOBODY)).unwrap();

        cluster.use_program(1, &program);
        let user = format!("--reuid={NOBODY} --regid={NOBODY} --clear-groups");
        cluster.set_shell(1, &format!("set -- setpriv {user} \"$@\""));
    }

    first_scripts_work(cluster);
}

fn assert_limits_hold(client: &mut Client) {
    for (script, limit) in [
        ("while true do end", "more than 1 s of processor time"),
        ("local s = 'x' while true do s = s .. s end", "more than 64 MiB of memory"),
        ("return string.find(('a'):rep(5e5), ('a?'):rep(5e5))", "exhausted the stack"),
    ] {
        let reply = client.eval_patiently(script, "0");
        assert!(reply.contains(limit), "{script}: {reply}");
        assert_eq!(client.eval_patiently("return 1", "0"), ":1\r\n");
    }
}

#[test]
fn the_limits_hold_under_the_filter_even_after_the_process_was_stopped() {
    let cluster = Cluster::found("stopped", &[1]);
    let mut client = Client::new(cluster.port(1));
    client.eval_patiently("return 1", "0");

    let worker = worker(&cluster);
    assert_both_threads_are_filtered(&cluster, worker);
    kill(worker, SIGSTOP).unwrap();
    eventually("the process stops", || status(worker, "State:").filter(|it| it.starts_with('T')));
    kill(worker, SIGCONT).unwrap();

    assert_limits_hold(&mut client);
    assert!(!cluster.log(1).contains(WARNING));
}

/// Kills the next child of the node, and returns it.
fn kill_next_child(node: u32, mut seen: BTreeSet<i32>) -> Pid {
    let began = std::time::Instant::now();
    loop {
        let mut new = numbers_in("/proc").into_iter().filter(|id| seen.insert(*id));
        if let Some(child) = new.find(|id| status(id, "PPid:") == Some(node.to_string())) {
            kill(Pid::from_raw(child), SIGKILL).unwrap();
            return Pid::from_raw(child);
        }
        assert!(began.elapsed().as_secs() < 120, "the node starts no process");
    }
}

#[test]
fn a_process_that_is_killed_as_it_starts_has_a_confined_successor() {
    for flags in [&[][..], &[FLAG]] {
        let mut cluster = Cluster::plan_founding("killed", &[1]);
        cluster.add_arguments(1, flags);
        cluster.start_all();
        let mut client = Client::new(cluster.port(1));

        let mut number = 0;
        eventually("a kill comes before the filter", || {
            number += 1;
            let node = cluster.process_id(1);
            let seen = numbers_in("/proc").into_iter().collect();
            let killer = std::thread::spawn(move || kill_next_child(node, seen));
            let reply = client.eval_patiently(&format!("return {number}"), "0");
            let killed = killer.join().unwrap();

            // After a later kill, the script fails, or its process has no successor yet.
            let successor = (reply == format!(":{number}\r\n")).then(|| worker(&cluster));
            let successor = successor.filter(|it| *it != killed)?;
            assert_both_threads_are_filtered(&cluster, successor);
            Some(())
        });
        assert!(!cluster.log(1).contains(WARNING) && !cluster.log(1).contains(REFUSAL));
    }
}

/// Runs a node whose calls of `seccomp` meet this action.
fn scripts_need_the_flag(action: SeccompAction) {
    let rules = [(libc::SYS_seccomp, Vec::new())].into();
    let outer = SeccompFilter::new(rules, SeccompAction::Allow, action, TargetArch::x86_64);
    let outer: BpfProgram = outer.unwrap().try_into().unwrap();

    // Only this thread and its children get the outer filter.
    let test = std::thread::spawn(move || {
        seccompiler::apply_filter(&outer).unwrap();
        let mut cluster = Cluster::found("outer", &[1]);
        let mut client = Client::new(cluster.port(1));

        for _ in 0..2 {
            let reply = client.eval_patiently("return redis.call('incr', 'n')", "0");
            assert!(reply.starts_with(&format!("-ERR {REFUSAL}")), "{reply}");
            assert!(reply.contains("`seccomp`") && reply.contains(FLAG), "{reply}");
        }
        assert_eq!(client.insist("INCR n"), ":1\r\n");
        cluster.stop(1);

        cluster.add_arguments(1, &[FLAG]);
        cluster.start_all();
        let mut client = Client::new(cluster.port(1));
        assert_eq!(client.eval_patiently("return redis.call('incr', 'n')", "0"), ":2\r\n");
        assert!(!has_own_filter(&cluster, worker(&cluster).as_raw()));
        // Each limit ends a process, so several ask for a filter.
        assert_limits_hold(&mut client);

        cluster.stop(1);
        assert_eq!([REFUSAL, WARNING].map(|it| cluster.log(1).matches(it).count()), [1, 1]);
    });
    test.join().unwrap();
}

#[test]
fn scripts_need_the_flag_where_the_system_kills_the_process_that_asks_for_a_filter() {
    scripts_need_the_flag(SeccompAction::KillProcess);
}

#[test]
fn scripts_need_the_flag_where_the_system_kills_only_the_thread_that_asks() {
    scripts_need_the_flag(SeccompAction::KillThread);
}

#[test]
fn scripts_need_the_flag_where_the_system_has_no_seccomp() {
    scripts_need_the_flag(SeccompAction::Errno(libc::ENOSYS.cast_unsigned()));
}

/// Each process ends as it starts, because it inherits a limit that leaves it no stack.
#[test]
fn scripts_work_again_once_their_processes_can_start() {
    let cluster = Cluster::found("again", &[1]);
    let mut client = Client::new(cluster.port(1));
    let node = rustix::process::Pid::from_raw(cluster.process_id(1).cast_signed());

    let usual = getrlimit(Resource::Stack);
    prlimit(node, Resource::Stack, Rlimit { current: Some(4 << 10), ..usual }).unwrap();
    let reply = client.eval_patiently("return 1", "0");
    assert!(reply.starts_with("-ERR"), "{reply}");

    prlimit(node, Resource::Stack, usual).unwrap();
    assert_eq!(client.eval_patiently("return 1", "0"), ":1\r\n");
    assert_both_threads_are_filtered(&cluster, worker(&cluster));
}
