//! Takes from the process for scripts all that it does not need. Scripts have no function for files, and Lua
//! counts its own memory. The limits here hold even if the interpreter has a bug.

use std::os::fd::RawFd;
use std::time::Duration;

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use serde::{Deserialize, Serialize};

use super::timer;

/// The memory of the whole worker: the interpreter's, and a request and a reply on their way.
const MOST_BYTES: u64 = 512 << 20;

/// What the system has refused.
#[derive(Serialize, Deserialize)]
pub(super) struct MissingConfinement {
    pub(super) limits: Vec<String>,
    /// Why the process has no seccomp filter, although it should have one.
    pub(super) filter: Option<String>,
}

/// Sets only the resource limits.
pub(super) fn without_filter() -> MissingConfinement {
    MissingConfinement { limits: limit_resources(), filter: None }
}

/// Sets the resource limits, and a seccomp filter for all threads. Of all open files, only `socket` stays usable.
/// Every other thread must have begun its work, because the start of a thread needs forbidden calls.
///
/// A system may kill the process for this.
pub(super) fn with_filter(socket: RawFd) -> MissingConfinement {
    let ask = move || {
        let limits = limit_resources();
        let filter = seccomp::apply(socket).err().map(|error| error.to_string());
        MissingConfinement { limits, filter }
    };

    // Some systems kill only the thread that asks. `join` then panics, so that the node does not wait.
    let missing = match std::thread::Builder::new().spawn(ask) {
        Ok(asking) => asking.join().expect("the thread does not panic"),
        // The user is at the limit on tasks.
        Err(_) => ask(),
    };

    // If the filter refuses one of the timer's calls, these panic now. The limit on time would end unseen.
    std::thread::sleep(Duration::from_nanos(1));
    timer::processor_time();

    missing
}

/// Returns the limits that the system refuses.
fn limit_resources() -> Vec<String> {
    let limits = [
        (Resource::Nofile, 0),
        (Resource::Fsize, 0),
        (Resource::Core, 0),
        (Resource::Nproc, 0),
        (Resource::Data, MOST_BYTES),
    ];

    let mut refused = Vec::new();
    for (resource, most) in limits {
        let most = Some(getrlimit(resource).current.map_or(most, |before| before.min(most)));
        if let Err(error) = setrlimit(resource, Rlimit { current: most, maximum: most }) {
            refused.push(format!("{resource:?}: {error}"));
        }
    }
    refused
}

/// Why no process of this program can get a filter, if that is so.
pub(super) const NO_FILTER: Option<&str> = seccomp::NO_FILTER;

// Another processor or C library makes other calls, which nobody has checked. `Cargo.toml` has the same condition.
#[cfg(all(
    target_os = "linux",
    target_arch = "x86_64",
    target_env = "gnu",
    target_pointer_width = "64"
))]
mod seccomp;

#[cfg(not(all(
    target_os = "linux",
    target_arch = "x86_64",
    target_env = "gnu",
    target_pointer_width = "64"
)))]
mod seccomp {
    const WHY: &str = "the server has a filter only for Linux on x86-64 with glibc";
    pub(super) const NO_FILTER: Option<&str> = Some(WHY);

    pub(super) fn apply(_socket: std::os::fd::RawFd) -> Result<(), &'static str> {
        Err(WHY)
    }
}
