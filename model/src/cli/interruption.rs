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

/// What a command needs after an interruption.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Patience {
    /// Its checks stop by themselves, and it reports how far they got.
    UntilVerdict,
    /// The process ends at once, so that it records no partial result.
    None,
}

/// Watches on a thread of its own. If that fails, a signal ends the process without a verdict.
pub(super) fn watch(patience: Patience) {
    let signalled = Arc::new(AtomicBool::new(false));
    let (seen, most) = (Arc::clone(&signalled), usable_memory().map(|bytes| bytes / 20 * 19));
    let watcher = thread::Builder::new().stack_size(256 << 10).spawn(move || {
        let mut since: Option<Instant> = None;
        let reason = loop {
            thread::sleep(POLL);
            let (is_signalled, is_full) =
                (seen.swap(false, Relaxed), most.is_some() && resident_memory() > most);
            let reason = if is_signalled { SIGNAL } else { "memory" };
            // Without a pause, the second signal may be the same one: `timeout` and `cargo run` repeat it.
            let waited = |least| since.is_some_and(|since| since.elapsed() > least);
            if (is_signalled || is_full) && patience == Patience::None
                || is_signalled && waited(Duration::from_secs(1))
                || waited(GRACE)
            {
                break interrupted().unwrap_or(reason);
            }
            if is_signalled || is_full {
                interrupt(reason);
                since.get_or_insert_with(Instant::now);
            }
        };
        say!("\nINCOMPLETE: {}", words(reason));
        process::exit(i32::from(INCOMPLETE));
    });
    for signal in [SIGINT, SIGTERM].into_iter().filter(|_| watcher.is_ok()) {
        drop(flag::register(signal, Arc::clone(&signalled)));
    }
    // Under `ulimit`, an allocation can fail before the memory is full. Rust then says so, and aborts.
    if address_limit_under(Path::new("/")).is_some() {
        let always = Arc::new(AtomicBool::new(true));
        drop(flag::register_conditional_shutdown(SIGABRT, i32::from(INCOMPLETE), always));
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
