//! Counts context switches and system calls. Unlike times, these counts hardly depend on the machine.

use std::fs;
use std::io::{Read, Write};
use std::process::{Child, Command, Stdio};

/// How often the living threads of this process have left a processor. 0 without Linux.
pub fn context_switches(process: u32) -> u64 {
    let threads = fs::read_dir(format!("/proc/{process}/task")).into_iter().flatten().flatten();
    let reports = threads.filter_map(|it| fs::read_to_string(it.path().join("status")).ok());
    reports.map(|report| report.lines().filter_map(switches_in).sum::<u64>()).sum()
}

/// One line has the voluntary switches, and one the others.
fn switches_in(line: &str) -> Option<u64> {
    line.split_once("voluntary_ctxt_switches:")?.1.trim().parse().ok()
}

/// Counts system calls with `perf`. Counting slows each call down, so take no time meanwhile.
pub struct CallCounter(Child);

impl CallCounter {
    /// `None` if `perf` is missing, or may not watch these processes.
    pub fn start(processes: &[u32]) -> Option<CallCounter> {
        let processes: Vec<String> = processes.iter().map(u32::to_string).collect();
        let mut perf = Command::new("perf")
            .args(["stat", "-x,", "-e", "raw_syscalls:sys_enter", "-p", &processes.join(",")])
            .args(["--", "cat"])
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .ok()?;

        // perf counts as long as `cat` runs, so the echo shows that the count has begun.
        let sent = perf.stdin.as_mut()?.write_all(b"\n");
        let echoed = perf.stdout.as_mut()?.read_exact(&mut [0]);
        if sent.and(echoed).is_err() {
            perf.wait().ok()?;
            return None;
        }
        Some(CallCounter(perf))
    }

    /// The calls since the start.
    pub fn finish(self) -> Option<u64> {
        let report = String::from_utf8(self.0.wait_with_output().ok()?.stderr).ok()?;
        report.lines().find_map(|line| line.split_once(',')?.0.parse().ok())
    }
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;

    #[test]
    fn each_sleep_is_a_context_switch() {
        let before = context_switches(std::process::id());
        (0..200).for_each(|_| std::thread::sleep(std::time::Duration::from_micros(100)));
        assert!(context_switches(std::process::id()) >= before + 100);
    }
}
