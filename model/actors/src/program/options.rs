//! The table of options. The parser, `--help` and the advice for a misspelt word all read it.

use std::ops::RangeInclusive;
use std::time::{Duration, Instant};

use quorate_actors::results::grouped;
use quorate_actors::search::{parse_size, usable_memory};

use crate::files;
use crate::request::Request;

/// One option of the command line.
pub(crate) struct Flag {
    pub(crate) names: &'static [&'static str],
    /// What `--help` calls its value. `None` if the option takes no value.
    pub(crate) value: Option<&'static str>,
    pub(crate) about: &'static str,
    /// The error says which value the option needs.
    pub(crate) set: fn(&mut Request, &str) -> Result<(), String>,
}

pub(crate) const OPTIONS: &[Flag] = &[
    Flag {
        names: &["--deep"],
        value: None,
        about: "searches default scenarios with two messages in flight",
        set: |request, _| store(&mut request.deep, true),
    },
    Flag {
        names: &["--terms"],
        value: Some("N"),
        about: "the last term",
        set: |request, text| store(&mut request.bounds.terms, number(text, 1..=1_000_000)?),
    },
    Flag {
        names: &["--in-flight"],
        value: Some("N"),
        about: "how many messages the network, or each link, may hold",
        set: |request, text| store(&mut request.bounds.in_flight, number(text, 1..=1_000)?),
    },
    Flag {
        names: &["--crashes"],
        value: Some("N"),
        about: "how many crashes there may be, or `any`",
        set: |request, text| store(&mut request.bounds.crashes, Some(crashes(text)?)),
    },
    Flag {
        names: &["--steps"],
        value: Some("N"),
        about: "how many steps each walk takes",
        set: |request, text| store(&mut request.bounds.steps, number(text, 1..=4_000_000_000)?),
    },
    Flag {
        names: &["--seed"],
        value: Some("N"),
        about: "draws other walks",
        set: |request, text| store(&mut request.seed, seed(text)?),
    },
    Flag {
        names: &["--time-limit"],
        value: Some("SECONDS"),
        about: "ends the whole check early. There is none by default",
        set: |request, text| store(&mut request.time_limit, time_limit(text)?),
    },
    Flag {
        names: &["--memory"],
        value: Some("SIZE"),
        about: "ends it at this size. The default is 3/4 of what is free",
        set: |request, text| store(&mut request.memory, memory(text)?),
    },
    Flag {
        names: &["--threads"],
        value: Some("N"),
        about: "limits the whole check. The default is one for each core",
        set: |request, text| store(&mut request.threads, number(text, 1..=1_024)?),
    },
    Flag {
        names: &["--no-refines"],
        value: None,
        about: "searches without the monitor, and so only for harm",
        set: |request, _| store(&mut request.bounds.skips_monitor, true),
    },
    Flag {
        names: &["-v", "--verbose"],
        value: None,
        about: "adds all bounds, and a table of all verdicts",
        set: |request, _| store(&mut request.verbose, true),
    },
    Flag {
        names: &["--coverage"],
        value: None,
        about: "adds how often each timer and message changed a server",
        set: |request, _| store(&mut request.coverage, true),
    },
    Flag {
        names: &["--json"],
        value: None,
        about: "prints the result for programs",
        set: |request, _| store(&mut request.json, true),
    },
    Flag {
        names: &["--export"],
        value: Some("FILE"),
        about: "saves the run of a violation or a witness as JSON",
        set: |request, text| store(&mut request.export, files::to_save(text)?),
    },
    Flag {
        names: &["--trace"],
        value: Some("FILE"),
        about: "replays a saved run, instead of a search",
        set: |request, text| store(&mut request.trace, files::to_open(text)?),
    },
    Flag {
        names: &["--address"],
        value: Some("HOST:PORT"),
        about: "where `explore` listens",
        set: |request, text| store(&mut request.address, address(text)?),
    },
    Flag {
        names: &["--allow-remote"],
        value: None,
        about: "lets other machines use that page, without a password",
        set: |request, _| store(&mut request.allows_remote, true),
    },
];

fn store<T>(field: &mut T, value: impl Into<T>) -> Result<(), String> {
    *field = value.into();
    Ok(())
}

/// The text may have commas between its thousands, like the program's own numbers.
fn number(text: &str, range: RangeInclusive<usize>) -> Result<usize, String> {
    // "1,2" is no 12.
    let is_grouped = |number| grouped(number) == text.replace('_', ",");
    let is_plain = !text.contains([',', '_']);

    match text.replace([',', '_'], "").parse() {
        Ok(number) if range.contains(&number) && (is_plain || is_grouped(number)) => Ok(number),
        _ => Err(format!("a whole number from {} to {}", range.start(), grouped(*range.end()))),
    }
}

fn crashes(text: &str) -> Result<Option<u8>, &'static str> {
    match text.parse() {
        _ if text == "any" => Ok(None),
        Ok(most @ 0..=100) => Ok(Some(most)),
        _ => Err("a whole number from 0 to 100, or `any`"),
    }
}

fn seed(text: &str) -> Result<u64, &'static str> {
    text.parse().map_err(|_| "a whole number, such as 7")
}

fn time_limit(text: &str) -> Result<Instant, &'static str> {
    let seconds = text.parse().ok().filter(|seconds| *seconds > 0.0);
    let limit = seconds.and_then(|seconds| Duration::try_from_secs_f64(seconds).ok());
    let end = limit.and_then(|limit| Instant::now().checked_add(limit));
    end.ok_or("a number of seconds above 0, such as 60")
}

/// A limit near all that the process can have would come too late for a report.
fn memory(text: &str) -> Result<u64, &'static str> {
    let size = parse_size(text).filter(|bytes| *bytes >= 1 << 20);
    let size = size.ok_or("a size with its unit, such as 512MiB or 8GiB")?;

    let usable = usable_memory().ok_or("Linux, which reports the memory of a process")?;
    Ok(size.min(usable / 10 * 9))
}

fn address(text: &str) -> Result<String, &'static str> {
    if text.is_empty() { Err("HOST:PORT") } else { Ok(text.to_owned()) }
}
