//! How much memory the process may use, and how much of it is for data and for clients.

use std::os::unix::process::CommandExt;
use std::process::Command;

use rustix::process::{Resource, getrlimit};

use crate::secrets::BadValue;

const GIB: u64 = 1 << 30;

/// The default of `--max-memory`. A snapshot or a backup may keep a second version of the data, and the
/// node's queues need room too.
pub(crate) fn for_data(allowed: u64) -> u64 {
    (allowed.saturating_sub(GIB) / 2).max(allowed / 8)
}

/// The memory for the requests and replies of all clients. It always holds one longest request or reply.
/// Unread messages may take as much again.
pub(crate) fn for_clients(allowed: u64) -> usize {
    (allowed / 8).clamp(GIB / 8, 2 * GIB) as usize
}

/// The least of the machine's memory, the limits of the process, and those of its control groups.
pub(crate) fn allowed() -> u64 {
    quorate_memory::allowed_memory().unwrap_or(u64::MAX)
}

/// Under `ulimit -v`, starts the program again with few arenas. glibc reserves 64 MiB of addresses for the
/// arena of each thread, so idle threads would use the limit up. Returns if that is needless or impossible.
pub(crate) fn share_arenas() {
    const SETTING: &str = "MALLOC_ARENA_MAX";
    if cfg!(target_env = "gnu")
        && getrlimit(Resource::As).current.is_some()
        && std::env::var_os(SETTING).is_none()
        && let Ok(program) = std::env::current_exe()
    {
        let _ = Command::new(program).args(std::env::args_os().skip(1)).env(SETTING, "2").exec();
    }
}

/// Has glibc keep 16 MiB of freed memory in each arena. It would otherwise return the copies of a long request to
/// the system, and fault their pages in again for the next one. Its limit is twice the largest block that was
/// freed so far: see `M_MMAP_THRESHOLD` in mallopt(3).
pub(crate) fn keep_freed_memory() {
    std::hint::black_box(Vec::<u8>::with_capacity(8 << 20));
}

/// The memory that the process uses, or 0 if the system does not tell.
pub(super) fn resident() -> u64 {
    quorate_memory::resident_memory().unwrap_or(0)
}

/// Reads a size such as `512MiB`, `1.5GB`, `512Mi` or `1000000`. The units of Redis's `maxmemory` mean what they
/// mean there: `k`, `m` and `g` count in thousands, and `kb`, `mb` and `gb` in 1,024.
pub(super) fn size(text: &str) -> Result<u64, BadValue> {
    let lower = text.trim().to_ascii_lowercase();
    let unit_start = lower.find(|it: char| !it.is_ascii_digit() && it != '.');
    let (number, unit) = lower.split_at(unit_start.unwrap_or(lower.len()));

    match bytes_per(unit.trim()).and_then(|factor| multiply(number, factor)) {
        Some(0) => Ok(u64::MAX),
        Some(bytes) => Ok(bytes),
        None => Err(BadValue("write a size, for example 512MiB or 8GiB")),
    }
}

fn bytes_per(unit: &str) -> Option<u64> {
    match unit {
        "" | "b" => Some(1),
        "k" => Some(1_000),
        "m" => Some(1_000_000),
        "g" => Some(1_000_000_000),
        "t" => Some(1_000_000_000_000),
        "kb" | "ki" | "kib" => Some(1 << 10),
        "mb" | "mi" | "mib" => Some(1 << 20),
        "gb" | "gi" | "gib" => Some(GIB),
        "tb" | "ti" | "tib" => Some(GIB << 10),
        _ => None,
    }
}

/// The product of a decimal number and a factor, rounded up.
fn multiply(number: &str, factor: u64) -> Option<u64> {
    let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
    // A fraction of a byte is a mistake, and must not become 0, which is no limit.
    if factor == 1 && !fraction.is_empty() {
        return None;
    }

    let digits: u128 = format!("{whole}{fraction}").parse().ok()?;
    let scale = 10_u128.checked_pow(fraction.len().try_into().ok()?)?;
    u64::try_from(digits.checked_mul(factor.into())?.div_ceil(scale)).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sizes_have_units() {
        let sizes = ["12", "2 MiB", "1gb", "3k", "0", "1.5g", "512Mi", "1.5", "x", ""]
            .map(|text| size(text).ok());
        let valid = [12, 2 << 20, GIB, 3_000, u64::MAX, 1_500_000_000, 512 << 20].map(Some);
        assert_eq!(sizes[..], [&valid[..], &[None; 3]].concat());
    }
}
