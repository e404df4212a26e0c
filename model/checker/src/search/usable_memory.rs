//! Finds out how much memory the process may have, under each kind of limit that Linux has.
//!
//! `quorate-actors` compiles this file too, so it uses only the standard library.

use std::fs::read_to_string;
use std::path::Path;

/// Where a version of control groups keeps its limits.
struct CgroupVersion {
    /// The controller in `/proc/self/cgroup`.
    controller: &'static str,
    folder: &'static str,
    limit_files: &'static [&'static str],
    /// The row of `memory.stat` that the kernel cannot reclaim.
    unreclaimable: &'static str,
}

const CGROUP_VERSIONS: [CgroupVersion; 2] = [
    CgroupVersion {
        controller: "",
        folder: "sys/fs/cgroup",
        limit_files: &["memory.max", "memory.high"],
        unreclaimable: "anon ",
    },
    CgroupVersion {
        controller: "memory",
        folder: "sys/fs/cgroup/memory",
        limit_files: &["memory.limit_in_bytes"],
        unreclaimable: "total_rss ",
    },
];

/// The value of `vm.overcommit_memory` under which the kernel enforces its commit limit.
const NEVER_OVERCOMMIT: u64 = 2;

/// The addresses that even a small check takes without using them.
const RESERVED: u64 = 256 << 20;

/// The bytes that the process has in memory. Only Linux reports them.
#[must_use]
pub fn resident_memory() -> Option<u64> {
    bytes("/proc/self/status", "VmRSS:")
}

/// The bytes of a size with its unit, such as `512MiB` or `8GB`.
#[must_use]
pub fn parse_size(text: &str) -> Option<u64> {
    let (number, unit) = text.split_at(text.find(char::is_alphabetic)?);
    let factor = match unit.to_lowercase().as_str() {
        "m" | "mib" => 2f64.powi(20),
        "g" | "gib" => 2f64.powi(30),
        "t" | "tib" => 2f64.powi(40),
        "mb" => 1e6,
        "gb" => 1e9,
        "tb" => 1e12,
        _ => return None,
    };

    let number: f64 = number.trim().parse().ok()?;
    Some((number * factor) as u64)
}

/// The most that the process could have in memory. Only Linux reports it.
#[must_use]
pub fn usable_memory() -> Option<u64> {
    usable_memory_under(Path::new("/"))
}

/// The same by the files of `proc` and `sys` in this folder.
#[must_use]
pub fn usable_memory_under(root: &Path) -> Option<u64> {
    let own = bytes(root.join("proc/self/status"), "VmRSS:")?;
    let machine = bytes(root.join("proc/meminfo"), "MemAvailable:")? + own;

    // These limits count addresses. An allocator and the threads' stacks reserve more than they touch.
    let touched = |limit: u64| (limit - RESERVED.min(limit / 2)) / 2;
    let addresses = address_limit_under(root).map(touched);
    let committed = left_to_commit(root).map(|left| own + left / 2);

    Some(groups(root, own).into_iter().chain(addresses).chain(committed).fold(machine, u64::min))
}

/// What is left of the kernel's commit limit, if the kernel enforces it.
fn left_to_commit(root: &Path) -> Option<u64> {
    if number(&root.join("proc/sys/vm/overcommit_memory"), "") != Some(NEVER_OVERCOMMIT) {
        return None;
    }
    let info = root.join("proc/meminfo");
    Some(bytes(&info, "CommitLimit:")?.saturating_sub(bytes(&info, "Committed_AS:")?))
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
    for CgroupVersion { controller, folder, limit_files, unreclaimable } in CGROUP_VERSIONS {
        let path = listed.lines().find_map(|line| {
            let (controllers, path) = line.split_once(':')?.1.split_once(':')?;
            controllers.split(',').any(|it| it == controller).then_some(path)
        });

        // A container may see its own group as the root, under another path.
        for group in Path::new(path.unwrap_or_default().trim_start_matches('/')).ancestors() {
            let group = root.join(folder).join(group);
            let used = number(&group.join("memory.stat"), unreclaimable).unwrap_or(0);
            let limits = limit_files.iter().filter_map(|file| number(&group.join(file), ""));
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

/// The size after `key` in a file of `/proc`.
pub(super) fn bytes(file: impl AsRef<Path>, key: &str) -> Option<u64> {
    let text = read_to_string(file).ok()?;
    let kib = text.lines().find_map(|line| line.strip_prefix(key)?.strip_suffix("kB"))?;
    kib.trim().parse().ok().map(|kib: u64| kib << 10)
}
