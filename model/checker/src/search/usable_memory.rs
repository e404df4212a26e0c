//! Finds out how much memory the process may have, under each kind of limit that Linux has.

use std::fs::read_to_string;
use std::path::Path;

use super::progress::bytes;

/// For each version of control groups: the controller in `/proc/self/cgroup`, the folder of the groups, the
/// files with limits, and the row of `memory.stat` that the kernel cannot reclaim.
const GROUPS: [(&str, &str, &[&str], &str); 2] = [
    ("", "sys/fs/cgroup", &["memory.max", "memory.high"], "anon "),
    ("memory", "sys/fs/cgroup/memory", &["memory.limit_in_bytes"], "total_rss "),
];

/// The addresses that even a small check takes without using them.
const RESERVED: u64 = 256 << 20;

/// The most that the process could have in memory. Only Linux reports it.
#[must_use]
pub fn usable_memory() -> Option<u64> {
    usable_memory_under(Path::new("/"))
}

/// The same by the files of `proc` and `sys` in this folder.
#[must_use]
pub fn usable_memory_under(root: &Path) -> Option<u64> {
    let (info, own) = (root.join("proc/meminfo"), bytes(root.join("proc/self/status"), "VmRSS:")?);
    let machine = bytes(&info, "MemAvailable:")? + own;
    let is_strict = number(&root.join("proc/sys/vm/overcommit_memory"), "") == Some(2);
    let uncommitted =
        || Some(bytes(&info, "CommitLimit:")?.saturating_sub(bytes(&info, "Committed_AS:")?));
    // These limits count addresses. An allocator and the threads' stacks reserve more than they touch.
    let touched = |limit: u64| (limit - RESERVED.min(limit / 2)) / 2;
    let addresses = address_limit_under(root).map(touched);
    let committed = is_strict.then(uncommitted).flatten().map(|left| own + left / 2);
    Some(groups(root, own).into_iter().chain(addresses).chain(committed).fold(machine, u64::min))
}

/// The lower one of `ulimit -v` and `ulimit -d`.
#[must_use]
pub fn address_limit_under(root: &Path) -> Option<u64> {
    let limits = root.join("proc/self/limits");
    ["Max address space", "Max data size"].into_iter().filter_map(|it| number(&limits, it)).min()
}

/// What the other processes leave of each limit of this process's control groups, and of their parents.
fn groups(root: &Path, own: u64) -> Vec<u64> {
    let listed = read_to_string(root.join("proc/self/cgroup")).unwrap_or_default();
    let mut left = Vec::new();
    for (controller, folder, files, unreclaimable) in GROUPS {
        let path = listed.lines().find_map(|line| {
            let (controllers, path) = line.split_once(':')?.1.split_once(':')?;
            controllers.split(',').any(|it| it == controller).then_some(path)
        });
        // A container may see its own group as the root, under another path.
        for group in Path::new(path.unwrap_or_default().trim_start_matches('/')).ancestors() {
            let group = root.join(folder).join(group);
            let used = number(&group.join("memory.stat"), unreclaimable).unwrap_or(0);
            let limits = files.iter().filter_map(|file| number(&group.join(file), ""));
            left.extend(limits.map(|limit| limit.saturating_sub(used.saturating_sub(own))));
        }
    }
    left
}

/// The number after `key` in the first line that begins with it. `None` for a word such as `max`.
fn number(file: &Path, key: &str) -> Option<u64> {
    let text = read_to_string(file).ok()?;
    text.lines().find_map(|line| line.strip_prefix(key))?.split_whitespace().next()?.parse().ok()
}
