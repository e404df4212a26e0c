//! Ends a check with a verdict after Ctrl-C, after SIGTERM, or before the system runs out of memory.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::{Duration, Instant};
use std::{process, thread};

use quorate_checker::search::interrupt::{SIGNAL, interrupt, interrupted};
use quorate_checker::search::progress::resident_memory;
use quorate_checker::search::usable_memory::{address_limit_under, usable_memory};
use signal_hook::consts::{SIGABRT, SIGINT, SIGTERM};
use signal_hook::flag;

use super::INCOMPLETE;

/// How often the signals and the memory are looked at.
const POLL: Duration = Duration::from_millis(20);

/// A check that needs longer to stop gets only the last line of its verdict.
const GRACE: Duration = Duration::from_secs(30);

/// Within this time, a second signal may be the same one: `timeout` and `cargo run` repeat it.
const REPEATED_SIGNAL: Duration = Duration::from_secs(1);

const WATCHER_STACK_BYTES: usize = 256 << 10;

/// What a command does after an interruption.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum OnInterrupt {
    /// Its checks stop by themselves, and it reports how far they got.
    AwaitVerdict,
    /// The process ends at once, so that it records no partial result.
    Exit,
}

/// Watches on a thread of its own. If that fails, a signal ends the process without a verdict.
pub(super) fn watch(on_interrupt: OnInterrupt) {
    let signalled = Arc::new(AtomicBool::new(false));
    let seen = Arc::clone(&signalled);
    let memory_limit = usable_memory().map(|bytes| bytes / 20 * 19); // 95 %
    let watcher = thread::Builder::new().stack_size(WATCHER_STACK_BYTES).spawn(move || {
        let reason = wait_for_exit(&seen, memory_limit, on_interrupt);
        say!("\nINCOMPLETE: {}", words(reason));
        process::exit(i32::from(INCOMPLETE));
    });

    if watcher.is_ok() {
        for signal in [SIGINT, SIGTERM] {
            drop(flag::register(signal, Arc::clone(&signalled)));
        }
    }

    // Under `ulimit`, an allocation can fail before the memory is full. Rust then says so, and aborts.
    if address_limit_under(Path::new("/")).is_some() {
        let always = Arc::new(AtomicBool::new(true));
        drop(flag::register_conditional_shutdown(SIGABRT, i32::from(INCOMPLETE), always));
    }
}

/// Asks the checks to stop at a signal or at the memory limit. Returns the reason once the process must end
/// without their verdict.
fn wait_for_exit(
    signalled: &AtomicBool,
    memory_limit: Option<u64>,
    on_interrupt: OnInterrupt,
) -> &'static str {
    let mut interrupted_at: Option<Instant> = None;
    loop {
        thread::sleep(POLL);
        let is_signalled = signalled.swap(false, Relaxed);
        let is_full = memory_limit.is_some() && resident_memory() > memory_limit;
        let must_stop = is_signalled || is_full;
        let reason = if is_signalled { SIGNAL } else { "memory" };

        let waited = interrupted_at.map_or(Duration::ZERO, |at| at.elapsed());
        let exits_at_once = must_stop && on_interrupt == OnInterrupt::Exit;
        let is_second_signal = is_signalled && waited > REPEATED_SIGNAL;
        if exits_at_once || is_second_signal || waited > GRACE {
            return interrupted().unwrap_or(reason);
        }

        if must_stop {
            interrupt(reason);
            interrupted_at.get_or_insert_with(Instant::now);
        }
    }
}

/// What has interrupted the checks, in a clause.
pub(super) fn cause() -> Option<&'static str> {
    interrupted().map(words)
}

fn words(reason: &str) -> &'static str {
    match reason {
        SIGNAL => "Ctrl-C or a signal stopped the check",
        _ => "the check stopped before the memory ran out",
    }
}
