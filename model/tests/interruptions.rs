//! A check ends with a verdict after a signal, and under each kind of memory limit.

use std::path::Path;
use std::process::{Command, Output, Stdio};
use std::time::Duration;

use quorate_checker::search::usable_memory::usable_memory_under;
use serde_json::Value;

const PROGRAM: &str = env!("CARGO_BIN_EXE_quorate-model");

/// A cluster whose search does not end.
const HUGE: &str =
    "--voters 4 --terms 4 --crashes 2 --commands 3 --late-messages 2 --time-limit 600";

fn assert_incomplete(output: &Output, line: &str) -> Value {
    let text = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.code() == Some(3) && text.contains("INCOMPLETE"), "{line}: {output:?}");
    serde_json::from_slice(&output.stdout).expect(&text)
}

/// Whether the process handles SIGINT and SIGTERM.
fn has_handlers(process: u32) -> bool {
    let status = std::fs::read_to_string(format!("/proc/{process}/status")).unwrap();
    let mask = status.lines().find_map(|line| line.strip_prefix("SigCgt:")).unwrap();
    u64::from_str_radix(mask.trim(), 16).unwrap() & 0x4002 == 0x4002
}

#[test]
fn a_signal_ends_each_kind_of_check_as_incomplete() {
    let (stateright, random) =
        (format!("{HUGE} --stateright"), format!("{HUGE} --simulate --runs 1000000"));
    let lines = [HUGE, &stateright, &random, "actors", "--all", "one-server", "links"];
    for (line, signal) in lines.into_iter().zip(["-INT", "-TERM"].into_iter().cycle()) {
        let mut command = Command::new(PROGRAM);
        command.arg("check").args(line.split(' ')).args(["--json", "-"]);
        let child = command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
        while !has_handlers(child.id()) {
            std::thread::sleep(Duration::from_millis(10));
        }
        assert!(
            Command::new("kill")
                .args([signal, &child.id().to_string()])
                .status()
                .unwrap()
                .success()
        );
        let report = assert_incomplete(&child.wait_with_output().unwrap(), line);
        assert_eq!(report["interrupted"], "signal", "{line}");
    }
}

#[test]
fn a_check_ends_before_a_limit_of_addresses_stops_it() {
    for limit in ["-v 400000", "-d 250000"] {
        let script =
            format!(r#"ulimit {limit}; exec "$0" check {HUGE} --stateright --threads 1 --json -"#);
        let output = Command::new("sh").args(["-c", &script, PROGRAM]).output().unwrap();
        let report = assert_incomplete(&output, limit);
        assert!(
            report["slices"][0]["error"].is_string() || report["interrupted"] == "memory",
            "{report}"
        );
    }
}

#[test]
fn each_kind_of_limit_bounds_the_usable_memory() {
    const MIB: u64 = 1 << 20;
    let usable = |files: &[(&str, &str)]| {
        let root = tempfile::tempdir().unwrap();
        let info = "MemAvailable: 8388608 kB\nCommitLimit: 2097152 kB\nCommitted_AS: 1048576 kB";
        let always = [("proc/meminfo", info), ("proc/self/status", "VmRSS: 1024 kB")];
        for (path, text) in always.iter().chain(files) {
            let path = root.path().join(path);
            std::fs::create_dir_all(path.parent().unwrap()).unwrap();
            std::fs::write(path, text).unwrap();
        }
        usable_memory_under(Path::new(root.path())).unwrap() / MIB
    };
    let (unified, limit) = (("proc/self/cgroup", "0::/user.slice/job.scope"), "314572800\n");
    let parent = ("sys/fs/cgroup/user.slice/memory.max", limit);
    assert_eq!(
        usable(&[unified, ("sys/fs/cgroup/user.slice/job.scope/memory.max", "max\n")]),
        8193
    );
    assert_eq!(usable(&[unified, ("sys/fs/cgroup/user.slice/job.scope/memory.high", limit)]), 300);
    assert_eq!(usable(&[unified, parent]), 300);
    let neighbours = ("sys/fs/cgroup/user.slice/memory.stat", "anon 105906176\nfile 99999999");
    assert_eq!(usable(&[unified, parent, neighbours]), 200);
    let slurm = ("proc/self/cgroup", "5:cpu:/\n4:memory:/slurm/job_7/step_0");
    assert_eq!(
        usable(&[slurm, ("sys/fs/cgroup/memory/slurm/job_7/memory.limit_in_bytes", limit)]),
        300
    );
    assert_eq!(usable(&[slurm, ("sys/fs/cgroup/memory/memory.limit_in_bytes", limit)]), 300);
    let limits =
        "Max data size unlimited unlimited bytes\nMax address space 314572800 unlimited bytes";
    assert_eq!(usable(&[("proc/self/limits", limits)]), 75);
    assert_eq!(usable(&[("proc/sys/vm/overcommit_memory", "2\n")]), 513);
}
