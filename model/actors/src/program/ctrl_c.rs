//! Lets a check print its report after Ctrl-C, and then end by that signal.

use std::fs;
use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, LazyLock};
use std::thread;
use std::time::Duration;

use signal_hook::consts::SIGINT;
use signal_hook::{flag, low_level};

/// Within this time, a second signal may be the same one: `timeout` sends each signal twice.
const REPEATED_SIGNAL: Duration = Duration::from_millis(100);

static IS_PRESSED: LazyLock<Arc<AtomicBool>> = LazyLock::new(Arc::default);

/// From now on, the first Ctrl-C is only noted. A second one ends the process at once.
pub(crate) fn catch() -> io::Result<()> {
    // A shell script starts its background jobs so, to keep them running after Ctrl-C.
    if is_ignored() {
        return Ok(());
    }

    let ends_at_once = Arc::new(AtomicBool::new(false));
    flag::register(SIGINT, Arc::clone(&IS_PRESSED))?;
    flag::register_conditional_default(SIGINT, Arc::clone(&ends_at_once))?;

    // The main thread cannot do this, because it may be stuck in a write to a full pipe.
    thread::Builder::new().spawn(move || {
        while !is_pressed() {
            thread::sleep(REPEATED_SIGNAL);
        }

        thread::sleep(REPEATED_SIGNAL);
        ends_at_once.store(true, Ordering::Relaxed);
    })?;
    Ok(())
}

/// Whether the parent has made this process ignore SIGINT. Only Linux tells that without `unsafe`.
fn is_ignored() -> bool {
    // The file also has the program's name, which need not be UTF-8.
    let status = fs::read("/proc/self/status").unwrap_or_default();
    let status = String::from_utf8_lossy(&status);

    let digits = status.lines().find_map(|line| line.strip_prefix("SigIgn:"));
    let mask = digits.and_then(|digits| u128::from_str_radix(digits.trim(), 16).ok());

    // Signal 1 has the lowest bit.
    mask.is_some_and(|mask| mask & (1 << (SIGINT - 1)) != 0)
}

pub(crate) fn is_pressed() -> bool {
    IS_PRESSED.load(Ordering::Relaxed)
}

/// After Ctrl-C, ends the process by that signal. With an exit code, a shell's loop would go on.
pub(crate) fn end_if_pressed() {
    if is_pressed() {
        // This fails only for an unknown signal.
        let _ = low_level::emulate_default_handler(SIGINT);
    }
}
