//! Measures the cost of durable writes: entries of 256 bytes in groups of 1, 16, 64 and 256, with
//! one sync for each group. For comparison, it overwrites and syncs a plain file in two ways: 256 bytes
//! on the calling thread, and as many bytes as the group has on a thread of its own. A node must never
//! wait for its disk, so its log needs such a thread too.
//!
//! ```text
//! cargo run --release -p quorate-bench --bin append -- [FOLDER] [--growing] [--json]
//! ```
//!
//! The logs are compacted as often as a node does it by default, so they reuse their files. `--growing`
//! measures logs that are never compacted.
//!
//! Also measures how long it takes to open a log of 1 GiB, and writes while a snapshot of
//! 256 MiB is being written.
//!
//! The benchmark writes up to 3 GiB into a new folder inside FOLDER (default: the current one)
//! and removes that folder. Exit code 0 means success; 1 means that the disk failed.

use std::error::Error;
use std::fs::File;
use std::io::{Seek, SeekFrom, Write as _};
use std::path::{Path, PathBuf};
use std::sync::{Arc, mpsc};
use std::thread;
use std::time::{Duration, Instant};

use quorate::Limits;
use quorate::disk::DiskOptions;
use quorate::disk::DiskStorage;
use quorate::spec::durable::{LogWrite, SnapshotWrite, Write};
use quorate::spec::{
    Configuration, Entries, EntryId, Index, NodeId, Persist, Snapshot, Term, WriteId,
};
use quorate::storage::{Content, MachineState, Record, Storage, WriteProgress};
use quorate_bench::median;
use tokio::sync::watch;

const LENGTH: usize = 256;
const GROUPS: [u64; 4] = [1, 16, 64, 256];

/// How long each group size is measured in one round.
const SPAN: Duration = Duration::from_millis(100);

/// The number of rounds. Each round measures every group size, and the result is the median,
/// because the speed of a shared disk changes from second to second.
const ROUNDS: usize = 21;

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn Error>> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let json = arguments.iter().any(|argument| argument == "--json");
    let growing = arguments.iter().any(|argument| argument == "--growing");
    let folder = arguments.iter().find(|argument| !argument.starts_with("--"));
    let folder = folder.map_or_else(|| PathBuf::from("."), PathBuf::from);
    let folder = tempfile::Builder::new().prefix("append-").tempdir_in(folder)?;

    let mut plain = Plain::create(folder.path())?;
    let mut logs = Vec::new();
    for group in GROUPS {
        let mut log = Log::open(&folder.path().join(group.to_string()))?;
        log.compacts = !growing;
        while log.compacts && log.last.0 < 4 * Limits::default().entries_per_snapshot {
            log.append(1024).await?;
        }
        logs.push(log);
    }

    eprintln!("this takes about {} s", (SPAN * (ROUNDS * (1 + 2 * GROUPS.len())) as u32).as_secs());
    let (sync, lines) = measure_groups(&mut plain, &mut logs).await?;
    let opening = Opening::measured(folder.path(), logs).await?;
    let beside = Beside::measured(&folder.path().join("state")).await?;

    if json {
        print_json(sync, &lines, &opening, &beside);
    } else {
        print_table(sync, &lines, &opening, &beside);
    }
    Ok(())
}

/// The figures of one group size.
struct GroupRates {
    group: u64,
    /// The log's commits per second.
    rate: f64,
    /// That rate, relative to the plain syncs of the same round.
    of_sync: f64,
    /// The rate of the plain file on its own thread, relative to the same syncs.
    limit: f64,
}

/// Returns the plain syncs per second and the figures of each group size, as medians of all rounds.
async fn measure_groups(
    plain: &mut Plain,
    logs: &mut [Log],
) -> Result<(f64, Vec<GroupRates>), Box<dyn Error>> {
    let mut syncs = Vec::new();
    let mut samples = GROUPS.map(|_| Vec::new());
    for _ in 0..ROUNDS {
        let sync = rate(|| Ok(plain.write(1)?))?;
        syncs.push(sync);
        for (at, group) in GROUPS.into_iter().enumerate() {
            let limit = plain.rate_on_a_thread(group)? / sync;
            let rate = logs[at].rate(group).await?;
            samples[at].push(GroupRates { group, rate, of_sync: rate / sync, limit });
        }
    }

    let lines = GROUPS.into_iter().zip(samples).map(|(group, rounds)| GroupRates {
        group,
        rate: median(rounds.iter().map(|round| round.rate).collect()),
        of_sync: median(rounds.iter().map(|round| round.of_sync).collect()),
        limit: median(rounds.iter().map(|round| round.limit).collect()),
    });
    Ok((median(syncs), lines.collect()))
}

fn print_json(sync: f64, lines: &[GroupRates], opening: &Opening, beside: &Beside) {
    let lines = lines.iter().map(|line| {
        serde_json::json!({
            "entries": line.group,
            "commits_per_second": line.rate,
            "of_fdatasync": line.of_sync,
            "plain_thread_of_fdatasync": line.limit,
        })
    });
    let lines: Vec<_> = lines.collect();

    let beside = serde_json::json!({
        "seconds": beside.took.as_secs_f64(),
        "commits": beside.commits,
        "longest_commit_seconds": beside.longest.as_secs_f64(),
        "owner_seconds": beside.owner.as_secs_f64(),
    });

    let all = serde_json::json!({
        "fdatasync_per_second": sync,
        "groups": lines,
        "opening_seconds_per_gib": opening.per_gib(),
        "beside_a_state_of_256_mib": beside,
    });
    println!("{all}");
}

fn print_table(sync: f64, lines: &[GroupRates], opening: &Opening, beside: &Beside) {
    println!("fdatasync of {LENGTH} bytes, in place    {sync:>9.0}/s");
    println!("entries per group  commits/s     entries/s    of fdatasync      a plain thread");
    for &GroupRates { group, rate, of_sync, limit } in lines {
        let entries = rate * group as f64;
        println!("{group:>15} {rate:>12.0} {entries:>13.0} {of_sync:>15.2} {limit:>19.2}");
    }

    println!(
        "opening a log of {} MiB took {:.2} s: {:.2} s for a GiB",
        opening.bytes >> 20,
        opening.took.as_secs_f64(),
        opening.per_gib()
    );
    println!(
        "a snapshot of 256 MiB took {:.1} s; meanwhile {} writes of one entry finished, the \
         slowest in {:.0} ms; the caller was blocked for {:.0} \u{b5}s at most",
        beside.took.as_secs_f64(),
        beside.commits,
        beside.longest.as_secs_f64() * 1e3,
        beside.owner.as_secs_f64() * 1e6,
    );
}

/// A file that is written and synced without growing.
struct Plain {
    file: File,
    count: u64,
}

/// The length of that file. It has room for many of the longest groups.
const PLAIN_LENGTH: usize = 4 << 20;

impl Plain {
    fn create(folder: &Path) -> std::io::Result<Plain> {
        let mut file = File::create(folder.join("plain"))?;
        file.write_all(&vec![0; PLAIN_LENGTH])?;
        file.sync_all()?;
        Ok(Plain { file, count: 0 })
    }

    /// Writes and syncs as many bytes as `group` entries have.
    fn write(&mut self, group: u64) -> std::io::Result<()> {
        let bytes = vec![self.count as u8; LENGTH * group as usize];
        self.file.seek(SeekFrom::Start(self.count * bytes.len() as u64 % PLAIN_LENGTH as u64))?;
        self.file.write_all(&bytes)?;
        self.count += 1;
        self.file.sync_data()
    }

    /// How many such writes another thread completes per second, if this thread waits for each.
    fn rate_on_a_thread(&mut self, group: u64) -> Result<f64, Box<dyn Error>> {
        let (ask, requests) = mpsc::channel();
        let (report, reports) = mpsc::channel();
        thread::scope(|scope| {
            scope.spawn(move || requests.iter().all(|()| report.send(self.write(group)).is_ok()));
            rate(move || {
                ask.send(())?;
                Ok(reports.recv()??)
            })
        })
    }
}

/// How many times per second the work is done.
fn rate(mut work: impl FnMut() -> Result<(), Box<dyn Error>>) -> Result<f64, Box<dyn Error>> {
    let begun = Instant::now();
    let mut count = 0;
    while begun.elapsed() < SPAN {
        work()?;
        count += 1;
    }
    Ok(f64::from(count) / begun.elapsed().as_secs_f64())
}

/// This many entries make a log of about 1 GiB.
const LONG_LOG_ENTRIES: u64 = 3_500_000;

/// The time to open a log, which reads and checks every record.
struct Opening {
    bytes: u64,
    took: Duration,
}

impl Opening {
    /// Closes all logs. Then writes a long one, and opens it again.
    async fn measured(folder: &Path, logs: Vec<Log>) -> Result<Opening, Box<dyn Error>> {
        let path = folder.join("long");
        let mut long = Log::open(&path)?;
        while long.last.0 < LONG_LOG_ENTRIES {
            long.append(4096).await?;
        }
        for log in logs.into_iter().chain([long]) {
            log.storage.close().await;
        }

        let mut bytes = 0;
        for file in std::fs::read_dir(path.join("log"))? {
            bytes += file?.metadata()?.len();
        }

        let begun = Instant::now();
        let log = Log::open(&path)?;
        let took = begun.elapsed();
        log.storage.close().await;
        Ok(Opening { bytes, took })
    }

    fn per_gib(&self) -> f64 {
        self.took.as_secs_f64() * (1 << 30) as f64 / self.bytes as f64
    }
}

/// The cost of writes while a large snapshot is being written.
struct Beside {
    took: Duration,
    commits: u64,
    longest: Duration,
    /// The longest time that a call to the storage took. It would delay the owner of a node.
    owner: Duration,
}

impl Beside {
    async fn measured(path: &Path) -> Result<Beside, Box<dyn Error>> {
        let mut log = Log::open(path)?;
        log.append(1).await?;
        let last = EntryId { term: Term(0), index: Index(1) };
        let state =
            MachineState { last, bytes: (0..32_u64 << 20).flat_map(u64::to_le_bytes).collect() };

        let begun = Instant::now();
        log.storage.keep(state);
        let mut owner = begun.elapsed();
        let mut longest = Duration::ZERO;
        let mut commits = 0;
        while log.progress.borrow().kept < last.index {
            let before = Instant::now();
            owner = owner.max(log.submit(1));
            log.written().await?;
            longest = longest.max(before.elapsed());
            commits += 1;
        }

        let took = begun.elapsed();
        log.storage.close().await;
        Ok(Beside { took, commits, longest, owner })
    }
}

/// A storage and the position at the end of its log.
struct Log {
    storage: DiskStorage,
    progress: watch::Receiver<WriteProgress>,
    id: WriteId,
    last: Index,
    content: Content,
    compacts: bool,
    /// The last entries of the latest snapshot, and of the one that the log begins with.
    taken: Index,
    base: Index,
}

impl Log {
    fn open(path: &Path) -> Result<Log, Box<dyn Error>> {
        let options = DiskOptions::new(1, NodeId(1), Configuration::of([NodeId(1)]));
        let storage = DiskStorage::open(path, options)?;
        let content = Content::Command(Arc::from([7; LENGTH]));
        let progress = storage.progress();
        Ok(Log {
            storage,
            progress,
            id: WriteId::NONE,
            last: Index::ZERO,
            content,
            compacts: false,
            taken: Index::ZERO,
            base: Index::ZERO,
        })
    }

    /// How many writes of `group` entries become durable per second, one after another.
    async fn rate(&mut self, group: u64) -> Result<f64, Box<dyn Error>> {
        let begun = Instant::now();
        let before = self.id.0;
        while begun.elapsed() < SPAN {
            self.append(group).await?;
        }
        Ok((self.id.0 - before) as f64 / begun.elapsed().as_secs_f64())
    }

    async fn append(&mut self, count: u64) -> Result<(), Box<dyn Error>> {
        if self.compacts {
            self.compact();
        }
        self.submit(count);
        self.written().await
    }

    /// Takes a snapshot when one is due, and compacts the log when the snapshot is durable.
    fn compact(&mut self) {
        let entry = |index| EntryId { term: Term(0), index };
        if self.last.0 - self.taken.0 >= Limits::default().entries_per_snapshot {
            self.taken = self.last;
            self.storage.keep(MachineState { last: entry(self.taken), bytes: [7].into() });
        }

        let kept = self.progress.borrow().kept;
        if kept > self.base {
            self.base = kept;
            self.id = self.id.next();
            let snapshot = Snapshot::new(entry(kept), Configuration::of([NodeId(1)]));
            let write =
                Write { snapshot: Some(SnapshotWrite::Compact(snapshot)), ..Write::default() };
            self.storage.submit(Persist { id: self.id, write }, Vec::new());
        }
    }

    /// Submits a write and returns how long the call took.
    fn submit(&mut self, count: u64) -> Duration {
        self.id = self.id.next();
        let id = self.id;
        let keep = self.last;
        let entries = Entries::of_term(keep, Term(0), count);
        let record = |id: EntryId| Record { id, content: self.content.clone() };
        let records = entries.ids(keep).map(record).collect();
        self.last = entries.last_index(keep);
        let log = Some(LogWrite { keep, entries });

        let before = Instant::now();
        self.storage.submit(Persist { id, write: Write { log, ..Write::default() } }, records);
        before.elapsed()
    }

    async fn written(&mut self) -> Result<(), Box<dyn Error>> {
        let id = self.id;
        let written = self.progress.wait_for(|it| it.persisted >= id || it.failed.is_some());
        match written.await?.failed.clone() {
            Some(failed) => Err(failed.into()),
            None => Ok(()),
        }
    }
}
