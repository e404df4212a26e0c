//! Writes to stderr on a thread of its own. A closed, full or slow stderr costs lines, and nothing else.

use std::io::{self, Write};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{LazyLock, OnceLock, mpsc};
use std::thread::ThreadId;
use std::time::{Duration, Instant};

use tracing::level_filters::LevelFilter;

/// The form of log lines.
#[derive(Clone, Copy, PartialEq, Eq, Debug, clap::ValueEnum)]
pub(crate) enum LogFormat {
    Text,
    // One object a line.
    Json,
}

/// The most lines that wait for stderr, and the most bytes of one.
const MOST_LINES: usize = 1_024;
const LONGEST_LINE: usize = 16 << 10;
/// How long the end of the program waits for stderr.
const FAREWELL: Duration = Duration::from_secs(2);

/// Whether the reason for a failure is a log line in JSON.
static FAILS_IN_JSON: AtomicBool = AtomicBool::new(false);
static IS_MUTED: AtomicBool = AtomicBool::new(false);
/// The only thread that may still log, once the program has failed.
static LAST_WRITER: OnceLock<ThreadId> = OnceLock::new();
static DROPPED: AtomicU64 = AtomicU64::new(0);
static UNWRITTEN: AtomicU64 = AtomicU64::new(0);
static LINES: LazyLock<mpsc::SyncSender<Vec<u8>>> = LazyLock::new(|| {
    let (sender, lines) = mpsc::sync_channel::<Vec<u8>>(MOST_LINES);
    std::thread::spawn(move || {
        for line in lines {
            if io::stderr().write_all(&line).is_err() {
                DROPPED.fetch_add(1, Ordering::Relaxed);
            }
            UNWRITTEN.fetch_sub(1, Ordering::Release);
        }
    });
    sender
});

/// Sends log lines and the messages of panics through the queue.
pub(crate) fn start(level: LevelFilter, format: LogFormat) {
    let lines = tracing_subscriber::fmt()
        .with_writer(|| LogQueue)
        .with_max_level(level)
        .with_ansi(false)
        .log_internal_errors(false);
    match format {
        LogFormat::Text => lines.init(),
        LogFormat::Json => lines.json().flatten_event(true).with_span_list(false).init(),
    }

    FAILS_IN_JSON.store(format == LogFormat::Json, Ordering::Relaxed);
    std::panic::set_hook(Box::new(|panic| fail(&panic.to_string())));
}

/// Writes the reason for a failure as plain text, whatever form the log lines have.
pub(crate) fn fail_in_text() {
    FAILS_IN_JSON.store(false, Ordering::Relaxed);
}

/// Drops all lines until the program fails.
pub(crate) fn mute() {
    IS_MUTED.store(true, Ordering::Relaxed);
}

/// Writes why the program ends. Other threads log no more, so the reason is the last line.
pub(crate) fn end_with(reason: &str) {
    LAST_WRITER.get_or_init(|| std::thread::current().id());
    fail(reason);
}

/// Writes why the program or one of its threads ends.
fn fail(reason: &str) {
    IS_MUTED.store(false, Ordering::Relaxed);
    if FAILS_IN_JSON.load(Ordering::Relaxed) {
        tracing::error!("{}", reason.trim_start_matches("error: "));
    } else {
        say(&format!("{reason}\n"));
    }
}

/// Writes this text to stderr soon, or drops it.
pub(crate) fn say(text: &str) {
    queue(text.as_bytes());
}

/// The number of lines that did not reach stderr.
pub(crate) fn dropped() -> u64 {
    DROPPED.load(Ordering::Relaxed)
}

/// Waits a little until all lines are written.
pub(crate) fn finish() {
    let began = Instant::now();
    while UNWRITTEN.load(Ordering::Acquire) > 0 && began.elapsed() < FAREWELL {
        std::thread::sleep(Duration::from_millis(1));
    }
}

fn queue(line: &[u8]) {
    if IS_MUTED.load(Ordering::Relaxed) {
        return;
    }

    let line = match line.get(..LONGEST_LINE) {
        Some(beginning) => [beginning, b"\n"].concat(),
        None => line.to_vec(),
    };

    UNWRITTEN.fetch_add(1, Ordering::Relaxed);
    if LINES.try_send(line).is_err() {
        UNWRITTEN.fetch_sub(1, Ordering::Relaxed);
        DROPPED.fetch_add(1, Ordering::Relaxed);
    }
}

/// The subscriber writes each line with one call.
struct LogQueue;

impl Write for LogQueue {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        let may_log = LAST_WRITER.get().is_none_or(|id| *id == std::thread::current().id());
        if may_log {
            queue(line);
        }
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
