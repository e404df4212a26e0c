//! The options of `check` for large checks: memory, a checkpoint, and several processes.

use std::path::{Path, PathBuf};
use std::time::Duration;

use quorate_checker::search::resources::{MOST_WORKERS, Resources, SearchError};
use quorate_checker::state_space::slice::Slice;

use super::Usage;

/// The checker cannot start with less.
const LEAST_MEMORY: u64 = 64 << 20;

#[derive(clap::Args)]
#[group(skip)]
#[command(next_help_heading = "Large checks")]
pub(super) struct ResourceArguments {
    /// Keep each process below this much memory, such as 512MiB or 8GiB, and use the disk for the
    /// rest (default: three quarters of the available memory)
    #[arg(long, value_name = "SIZE", value_parser = size)]
    pub(super) memory: Option<u64>,
    /// Save the search in this directory before each depth. The same command continues from there
    #[arg(long, value_name = "DIRECTORY", conflicts_with_all = ["simulate", "stateright"])]
    pub(super) checkpoint: Option<PathBuf>,
    /// Share the search between this many processes on this machine
    #[arg(long, value_name = "N", value_parser = number_of_processes, conflicts_with_all = ALONE)]
    pub(super) processes: Option<usize>,
    /// Share the search between the machines in this file, with one HOST:PORT on each line. Their
    /// network must be trusted: nothing is encrypted or authenticated
    #[arg(long, value_name = "FILE", requires = "index", conflicts_with = "processes", conflicts_with_all = ALONE)]
    pub(super) hosts: Option<PathBuf>,
    /// With --hosts: the position of this machine in the file, from 0
    #[arg(long, value_name = "I", requires = "hosts", conflicts_with = "processes")]
    pub(super) index: Option<usize>,
    /// End as INCOMPLETE if another process is unreachable or silent for this long
    /// [default: 60]
    #[arg(long, value_name = "SECONDS", value_parser = timeout)]
    pub(super) worker_timeout: Option<Duration>,
    /// The number of a process that --processes has started
    #[arg(long, hide = true, requires = "processes")]
    pub(super) child: Option<usize>,
}

/// The options that only a single process has.
const ALONE: [&str; 5] = ["simulate", "stateright", "record", "all", "deep"];

pub(super) fn size(text: &str) -> Result<u64, String> {
    let bytes = quorate_checker::search::usable_memory::parse_size(text);
    bytes.filter(|bytes| *bytes >= LEAST_MEMORY).ok_or_else(|| {
        format!(
            "give a size with its unit, such as 512MiB or 8GiB, of at least {}MiB",
            LEAST_MEMORY >> 20
        )
    })
}

fn number_of_processes(text: &str) -> Result<usize, String> {
    let number = text.parse().ok().filter(|number| (1..=MOST_WORKERS).contains(number));
    number.ok_or_else(|| format!("give a whole number from 1 to {MOST_WORKERS}"))
}

fn timeout(text: &str) -> Result<Duration, String> {
    let seconds = text.parse().ok().filter(|seconds| (1..=86_400).contains(seconds));
    seconds.map(Duration::from_secs).ok_or_else(|| "give a whole number from 1 to 86400".to_owned())
}

impl ResourceArguments {
    pub(super) fn is_shared(&self) -> bool {
        self.processes.is_some_and(|count| count > 1) || self.hosts.is_some()
    }

    /// Whether some option needs the project's own search, because Stateright's lacks it.
    pub(super) fn need_own_search(&self) -> bool {
        self.is_shared() || self.checkpoint.is_some()
    }

    /// Whether each of these slices has a directory of its own in the checkpoint. A single slice has
    /// none, unless a check of several slices has made it.
    pub(super) fn has_subdirectories(&self, slices: &[Slice]) -> Result<bool, Usage> {
        let Some(root) = &self.checkpoint else { return Ok(false) };
        if let [slice] = slices {
            return Ok(root.join(slice.name).is_dir());
        }

        if root.join(format!("worker-{}", self.index.unwrap_or(0))).exists() {
            let advice = "name that slice alone, or choose another directory";
            return Err(Usage(format!(
                "{} is the checkpoint of a single check: {advice}",
                root.display()
            )));
        }
        Ok(true)
    }

    pub(super) fn validate_worker_timeout(&self) -> Result<(), Usage> {
        if self.worker_timeout.is_some() && self.processes.is_none() && self.hosts.is_none() {
            let why = "--worker-timeout has no effect without --processes or --hosts: leave it out";
            return Err(Usage(why.to_owned()));
        }
        Ok(())
    }

    /// Refuses a file that the children of `--processes` could not read again.
    pub(super) fn validate_shared_file(&self, file: Option<&Path>) -> Result<(), Usage> {
        let Some(file) = file else { return Ok(()) };

        let is_stream = file.starts_with("/dev/fd")
            || file.starts_with("/dev/stdin")
            || (file.exists() && !file.is_file());
        if is_stream && self.processes.is_some_and(|count| count > 1) {
            let file = file.display();
            return Err(Usage(format!("each process reads {file}: save it as a plain file")));
        }
        Ok(())
    }

    /// Refuses what Stateright's search of an actor model would ignore.
    pub(super) fn validate_for_slices(&self, slices: &[Slice]) -> Result<(), Usage> {
        let needs_own_search = self.need_own_search();
        if needs_own_search && slices.is_empty() {
            return Err(Usage("the table of cut links has no checkpoint: name a slice".to_owned()));
        }

        match slices.iter().find(|slice| slice.actors && needs_own_search) {
            None => Ok(()),
            Some(Slice { name, .. }) => Err(Usage(format!(
                "Stateright searches {name}, in one process and without a checkpoint: leave out \
                 --checkpoint, --processes and --hosts"
            ))),
        }
    }

    /// The requested number of threads, or this process's share of the cores.
    pub(super) fn threads(&self, asked: Option<usize>) -> usize {
        asked.unwrap_or_else(|| (super::threads(None) / self.processes.unwrap_or(1)).max(1))
    }

    /// Runs `search` with these resources. The other processes run meanwhile.
    pub(super) fn with<T>(&self, search: impl FnOnce(Resources) -> T) -> Result<T, SearchError> {
        let memory = self.memory;
        let checkpoint = self.checkpoint.clone();
        let resources = Resources { memory, checkpoint, ..Resources::default() };
        if !self.is_shared() {
            return Ok(search(resources));
        }

        #[cfg(feature = "distributed")]
        return super::workers::with(self, resources, search);
        #[cfg(not(feature = "distributed"))]
        Err(SearchError::Refused(
            "this program was built without --processes and --hosts: build it with `--features distributed`"
                .to_owned(),
        ))
    }
}

/// The exit code for a search that could not start.
pub(super) fn not_started(error: SearchError) -> Result<u8, Usage> {
    refuse(Some(&error))?;
    say_folded!("INCOMPLETE: {error}");
    Ok(super::INCOMPLETE)
}

/// A checkpoint or a worker of another check is a mistake in the arguments.
pub(super) fn refuse(error: Option<&SearchError>) -> Result<(), Usage> {
    match error {
        Some(SearchError::Refused(why)) => Err(Usage(why.clone())),
        _ => Ok(()),
    }
}

/// Says where a search has continued.
pub(super) fn print_continued(name: &str, continued: Option<(usize, f64)>) {
    if let Some((depth, seconds)) = continued {
        say_folded!("{name} continued from its checkpoint at depth {depth}, after {seconds:.1} s.");
    }
}
