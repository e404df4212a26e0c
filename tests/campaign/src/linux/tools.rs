//! Runs the system's tools: `ip`, `mount` and the like.

use std::env;
use std::os::unix::process::CommandExt;
use std::process::{Command, Stdio};

/// Why the campaign cannot go on, and what to do.
pub(crate) type Failure = Box<dyn std::error::Error + Send + Sync>;

/// Each tool that the campaign calls, and the Debian package that has it.
const TOOLS: [(&str, &str); 12] = [
    ("ip", "iproute2"),
    ("tc", "iproute2"),
    ("unshare", "util-linux"),
    ("nsenter", "util-linux"),
    ("fsfreeze", "util-linux"),
    ("fallocate", "util-linux"),
    ("mount", "mount"),
    ("umount", "mount"),
    ("mkfs.ext4", "e2fsprogs"),
    ("perl", "perl-base"),
    ("sh", "dash"),
    ("faketime", "faketime"),
];

/// Names the tools that are missing, and how to install them.
pub(crate) fn look_for_tools() -> Result<(), Failure> {
    let path = env::var_os("PATH").unwrap_or_default();
    let is_here = |tool: &str| env::split_paths(&path).any(|folder| folder.join(tool).is_file());
    let missing: Vec<_> = TOOLS.into_iter().filter(|(tool, _)| !is_here(tool)).collect();
    if missing.is_empty() {
        return Ok(());
    }
    let tools: Vec<&str> = missing.iter().map(|(tool, _)| *tool).collect();
    let mut packages: Vec<&str> = missing.iter().map(|(_, package)| *package).collect();
    packages.dedup();
    let (tools, packages) = (tools.join(", "), packages.join(" "));
    Err(format!("these tools are missing: {tools}. Install them: apt-get install {packages}")
        .into())
}

/// Runs a command, given as words with single blanks between them, and returns what it printed.
pub(crate) fn run(line: &str) -> Result<String, Failure> {
    let mut words = line.split(' ');
    let program = words.next().unwrap_or_default();
    let done = Command::new(program).args(words).stdin(Stdio::null()).process_group(0).output();
    let done = done.map_err(|error| format!("`{program}` does not start: {error}"))?;
    if done.status.success() {
        return Ok(String::from_utf8_lossy(&done.stdout).trim().to_owned());
    }
    let said = String::from_utf8_lossy(&done.stderr);
    Err(format!("`{line}` failed ({}): {}", done.status, said.trim()).into())
}
