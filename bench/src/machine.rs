//! Measures the machine: its disk, CPU time, memory and load. All but the disk need Linux and are 0
//! elsewhere.

use std::fs::{self, File};
use std::io::{Read, Seek, SeekFrom, Write};
use std::net::{TcpListener, TcpStream};
use std::path::Path;
use std::thread;
use std::time::{Duration, Instant};

use crate::Failure;

const FILE_BYTES: usize = 1 << 20;
const WRITE_BYTES: usize = 256;
const REPLY_BYTES: usize = 64;

/// What the machine can do at best, without any protocol.
#[derive(Clone, Copy)]
pub struct Limit {
    /// How many writes of 256 bytes the disk can sync per second, in a file that does not grow.
    pub syncs: f64,
    /// The median time of a commit: 256 bytes go to another thread over TCP, both threads write and
    /// sync them at the same time, and the other one answers.
    pub commit: Duration,
}

impl Limit {
    /// Measures for this long.
    pub fn measured(folder: &Path, span: Duration) -> Result<Limit, Failure> {
        let mut file = Plain::create(&folder.join("plain"))?;
        let begun = Instant::now();
        while begun.elapsed() < span / 2 {
            file.write()?;
        }
        let syncs = file.count as f64 / begun.elapsed().as_secs_f64();
        Ok(Limit { syncs, commit: commit(folder, file, span / 2)? })
    }
}

/// A file that is written and synced without growing.
pub struct Plain {
    file: File,
    count: u64,
}

impl Plain {
    /// Creates the file, full of zeros.
    pub fn create(path: &Path) -> Result<Plain, Failure> {
        let mut file = File::create(path)?;
        file.write_all(&vec![0; FILE_BYTES])?;
        file.sync_all()?;
        Ok(Plain { file, count: 0 })
    }

    /// Writes 256 bytes, and syncs them.
    pub fn write(&mut self) -> Result<(), Failure> {
        self.file.seek(SeekFrom::Start(self.count * WRITE_BYTES as u64 % FILE_BYTES as u64))?;
        self.file.write_all(&[self.count as u8; WRITE_BYTES])?;
        self.count += 1;
        Ok(self.file.sync_data()?)
    }
}

fn commit(folder: &Path, mut file: Plain, span: Duration) -> Result<Duration, Failure> {
    let listener = TcpListener::bind("127.0.0.1:0")?;
    let mut leader = TcpStream::connect(listener.local_addr()?)?;
    let (mut follower, _) = listener.accept()?;
    leader.set_nodelay(true)?;
    follower.set_nodelay(true)?;

    let mut copy = Plain::create(&folder.join("copy"))?;
    let other = thread::spawn(move || {
        // Ends when the leader hangs up.
        while follower.read_exact(&mut [0; WRITE_BYTES]).is_ok() {
            copy.write()?;
            follower.write_all(&[0; REPLY_BYTES])?;
        }
        Ok::<_, Failure>(())
    });

    let begun = Instant::now();
    let mut took = Vec::new();
    while begun.elapsed() < span {
        let before = Instant::now();
        leader.write_all(&[0; WRITE_BYTES])?;
        file.write()?;
        leader.read_exact(&mut [0; REPLY_BYTES])?;
        took.push(before.elapsed());
    }

    drop(leader);
    other.join().map_err(|_| "the other thread panicked")??;
    took.sort_unstable();
    Ok(took.get(took.len() / 2).copied().unwrap_or_default())
}

/// The CPU time of this process, in steps of 10 ms.
pub fn processor_time() -> Duration {
    let stat = fs::read_to_string("/proc/self/stat").unwrap_or_default();
    // The name may contain spaces. `utime` and `stime` are the 12th and 13th field after it.
    let after_name = stat.rsplit(')').next().unwrap_or_default();
    let fields = after_name.split_whitespace().skip(11).take(2);
    let ticks: u64 = fields.filter_map(|it| it.parse::<u64>().ok()).sum();
    Duration::from_millis(ticks * 10)
}

/// The peak memory of this process in bytes.
pub fn peak_memory() -> u64 {
    peak_memory_of("self")
}

/// The peak memory of the process with this number.
pub fn peak_memory_of(process: &str) -> u64 {
    let status = fs::read_to_string(format!("/proc/{process}/status")).unwrap_or_default();
    let line = status.lines().find_map(|line| line.strip_prefix("VmHWM:"));
    let kibibytes = line.and_then(|line| line.split_whitespace().next()?.parse::<u64>().ok());
    kibibytes.unwrap_or(0) << 10
}

/// The load average of the last minute, which includes this process.
pub fn load() -> f64 {
    let load = fs::read_to_string("/proc/loadavg").unwrap_or_default();
    load.split_whitespace().next().and_then(|it| it.parse().ok()).unwrap_or(0.0)
}
