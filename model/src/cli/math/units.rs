//! Parses and prints times with a unit. A tick is a nanosecond here.

use quorate_spec::Duration;

/// The longest allowed time.
const LONGEST: std::time::Duration = std::time::Duration::from_secs(10);

/// A unit of time: its name and its length in ticks.
#[derive(Clone, Copy)]
pub(super) struct TimeUnit {
    pub(super) name: &'static str,
    ticks: f64,
}

const UNITS: [TimeUnit; 4] = [
    TimeUnit { name: "ns", ticks: 1.0 },
    TimeUnit { name: "us", ticks: 1e3 },
    TimeUnit { name: "ms", ticks: 1e6 },
    TimeUnit { name: "s", ticks: 1e9 },
];

impl TimeUnit {
    /// The largest unit that is not longer than this time.
    pub(super) fn of(time: Duration) -> TimeUnit {
        let fits = |unit: &&TimeUnit| time.0 as f64 >= unit.ticks;
        *UNITS.iter().rev().find(fits).unwrap_or(&UNITS[0])
    }

    /// Converts ticks into this unit.
    pub(super) fn count(self, ticks: f64) -> f64 {
        ticks / self.ticks
    }
}

/// Parses a time with its unit, such as `2ms`.
pub(super) fn time(text: &str) -> Result<Duration, String> {
    let time = humantime::parse_duration(text).ok().filter(|time| *time <= LONGEST);
    let ticks = time.and_then(|time| time.as_nanos().try_into().ok());
    ticks
        .map(Duration)
        .ok_or_else(|| "give a time with its unit, such as 2ms, of at most 10s".to_owned())
}

/// Prints a time so that it can be parsed again.
pub(super) fn shown(time: Duration) -> String {
    humantime::format_duration(std::time::Duration::from_nanos(time.0)).to_string()
}
