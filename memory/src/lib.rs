//! Finds out how much memory the process may have, under each kind of limit that Linux has.
//!
//! A server plans with [`allowed_memory`], which is the same at every start. A search takes [`usable_memory`],
//! which leaves out what other processes have now. Both come from one list of limits.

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

/// The most that the process has had in memory.
#[must_use]
pub fn peak_memory() -> Option<u64> {
    bytes("/proc/self/status", "VmHWM:")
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

/// The lowest limit on the memory of the process. Only Linux reports it.
#[must_use]
pub fn allowed_memory() -> Option<u64> {
    allowed_memory_under(Path::new("/"))
}

fn allowed_memory_under(root: &Path) -> Option<u64> {
    limits(root, 0).iter().map(|it| it.whole).min()
}

/// The most that the process could have in memory, beside the other processes. Only Linux reports it.
#[must_use]
pub fn usable_memory() -> Option<u64> {
    usable_memory_under(Path::new("/"))
}

/// The same by the files of `proc` and `sys` in this folder.
#[must_use]
pub fn usable_memory_under(root: &Path) -> Option<u64> {
    let own = bytes(root.join("proc/self/status"), "VmRSS:")?;
    limits(root, own).iter().map(|it| it.usable).min()
}

/// One limit, in bytes.
struct MemoryLimit {
    whole: u64,
    /// The part that this process could fill.
    usable: u64,
}

/// All limits of a process that has `own` bytes in memory.
fn limits(root: &Path, own: u64) -> Vec<MemoryLimit> {
    let info = |key| bytes(root.join("proc/meminfo"), key);
    let machine = info("MemAvailable:").map(|available| MemoryLimit {
        whole: info("MemTotal:").unwrap_or(available),
        usable: available + own,
    });

    // These two count addresses. An allocator and the threads' stacks reserve more than they touch.
    let addresses = address_limit_under(root)
        .map(|whole| MemoryLimit { whole, usable: (whole - RESERVED.min(whole / 2)) / 2 });
    let is_enforced =
        number(&root.join("proc/sys/vm/overcommit_memory"), "") == Some(NEVER_OVERCOMMIT);
    let commits = info("CommitLimit:").zip(info("Committed_AS:")).filter(|_| is_enforced);
    let commits = commits
        .map(|(whole, taken)| MemoryLimit { whole, usable: own + whole.saturating_sub(taken) / 2 });

    groups(root, own).into_iter().chain(machine).chain(addresses).chain(commits).collect()
}

/// The lower one of `ulimit -v` and `ulimit -d`.
#[must_use]
pub fn address_limit_under(root: &Path) -> Option<u64> {
    let limits = root.join("proc/self/limits");
    ["Max address space", "Max data size"].into_iter().filter_map(|it| number(&limits, it)).min()
}

/// The limits of this process's control groups, and of their parents.
fn groups(root: &Path, own: u64) -> Vec<MemoryLimit> {
    let listed = read_to_string(root.join("proc/self/cgroup")).unwrap_or_default();
    let mut all = Vec::new();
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
            let others = used.saturating_sub(own);
            all.extend(
                limits.map(|whole| MemoryLimit { whole, usable: whole.saturating_sub(others) }),
            );
        }
    }
    all
}

/// The number after `key` in the first line that begins with it. `None` for a word such as `max`.
fn number(file: &Path, key: &str) -> Option<u64> {
    let text = read_to_string(file).ok()?;
    text.lines().find_map(|line| line.strip_prefix(key))?.split_whitespace().next()?.parse().ok()
}

/// The size after `key` in a file of `/proc`.
fn bytes(file: impl AsRef<Path>, key: &str) -> Option<u64> {
    let text = read_to_string(file).ok()?;
    let kib = text.lines().find_map(|line| line.strip_prefix(key)?.strip_suffix("kB"))?;
    kib.trim().parse().ok().map(|kib: u64| kib << 10)
}

#[cfg(test)]
mod tests {
    use super::*;

    const INFO: &str = "MemTotal: 8388608 kB\nMemAvailable: 4194304 kB\nCommitLimit: 3145728 kB\nCommitted_AS: 1 kB";
    const TWO_GIB: &str = "2147483648\n";

    #[test]
    fn the_lowest_limit_is_allowed_whatever_other_processes_have() -> std::io::Result<()> {
        let groups = "4:cpu,memory:/slurm/job\n0::/system.slice/quorate.service\n";
        for (file, text, gibibytes) in [
            ("sys/fs/cgroup/system.slice/quorate.service/memory.high", "max\n", 8),
            ("sys/fs/cgroup/system.slice/quorate.service/memory.high", TWO_GIB, 2),
            ("sys/fs/cgroup/system.slice/quorate.service/memory.max", TWO_GIB, 2),
            ("sys/fs/cgroup/system.slice/memory.high", TWO_GIB, 2),
            ("sys/fs/cgroup/user.slice/memory.max", TWO_GIB, 8),
            ("sys/fs/cgroup/memory/slurm/memory.limit_in_bytes", TWO_GIB, 2),
            ("proc/self/limits", "Max data size 2147483648 unlimited bytes", 2),
            ("proc/sys/vm/overcommit_memory", "0\n", 8),
            ("proc/sys/vm/overcommit_memory", "2\n", 3),
        ] {
            let root = tempfile::tempdir()?;
            let others = ("sys/fs/cgroup/system.slice/memory.stat", "anon 1073741824\n");
            for (path, text) in
                [("proc/meminfo", INFO), ("proc/self/cgroup", groups), others, (file, text)]
            {
                let path = root.path().join(path);
                path.parent().map(std::fs::create_dir_all).transpose()?;
                std::fs::write(path, text)?;
            }
            assert_eq!(allowed_memory_under(root.path()), Some(gibibytes << 30), "{file}: {text}");
        }
        Ok(())
    }
}
