//! What Linux tells the benchmarks about the servers' processes.

use std::collections::BTreeMap;
use std::fs::{read_dir, read_to_string};
use std::path::PathBuf;
use std::time::Duration;

/// Linux counts the time of a whole process in these units.
const TICK: Duration = Duration::from_millis(10);

/// The process and its children.
pub(crate) fn family(parent: u32) -> Vec<u32> {
    let all = read_dir("/proc").into_iter().flatten().flatten();
    let all = all.filter_map(|entry| entry.file_name().to_str()?.parse().ok());
    let children = all.filter(|process| status(*process, "PPid:") == Some(parent.into()));
    [parent].into_iter().chain(children).collect()
}

/// A number from the status of a process.
pub(crate) fn status(process: u32, name: &str) -> Option<u64> {
    let text = read_to_string(format!("/proc/{process}/status")).ok()?;
    text.lines().find_map(|line| line.strip_prefix(name))?.split_whitespace().next()?.parse().ok()
}

/// The user and system time so far, to a [`TICK`]. It includes the threads and children that have ended.
pub(crate) fn processor_time(processes: &[u32]) -> Duration {
    let ticks = |process: &u32| -> u32 {
        let text = read_to_string(format!("/proc/{process}/stat")).unwrap_or_default();
        text.split(' ').skip(13).take(4).filter_map(|number| number.parse::<u32>().ok()).sum()
    };
    TICK * processes.iter().map(ticks).sum()
}

/// The processor time of each living thread, in nanoseconds.
pub(crate) struct ThreadTimes(BTreeMap<PathBuf, u64>);

impl ThreadTimes {
    /// Waits until the processes are idle, so the times include the work that follows a reply.
    pub(crate) fn when_idle(processes: &[u32]) -> ThreadTimes {
        wait_until_idle(processes);

        let time = |thread: PathBuf| {
            let text = read_to_string(thread.join("schedstat")).ok()?;
            Some((thread, text.split(' ').next()?.parse().ok()?))
        };
        let times: BTreeMap<PathBuf, u64> = threads(processes).filter_map(time).collect();
        assert!(!times.is_empty(), "this benchmark needs Linux with /proc/PID/schedstat");
        ThreadTimes(times)
    }

    /// The processor time between two readings. It leaves out a thread that has ended meanwhile.
    pub(crate) fn since(&self, before: &ThreadTimes) -> Duration {
        let spent = |(thread, time): (&PathBuf, &u64)| {
            time.saturating_sub(before.0.get(thread).copied().unwrap_or(0))
        };
        Duration::from_nanos(self.0.iter().map(spent).sum())
    }
}

/// Waits until no thread runs or waits for the disk. One look might fall between two threads' shares of the work.
pub(crate) fn wait_until_idle(processes: &[u32]) {
    let is_busy = |thread: PathBuf| {
        let text = read_to_string(thread.join("stat")).unwrap_or_default();
        text.rsplit_once(") ").is_some_and(|(_, state)| state.starts_with(['R', 'D']))
    };

    let mut idle_looks = 0;
    while idle_looks < 2 {
        std::thread::sleep(Duration::from_millis(1));
        idle_looks = if threads(processes).any(is_busy) { 0 } else { idle_looks + 1 };
    }
}

fn threads(processes: &[u32]) -> impl Iterator<Item = PathBuf> {
    let folders = processes.iter().filter_map(|id| read_dir(format!("/proc/{id}/task")).ok());
    folders.flatten().flatten().map(|thread| thread.path())
}
