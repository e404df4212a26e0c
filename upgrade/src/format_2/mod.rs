//! Reads a directory of format 2, as release 1 wrote it, and changes nothing in it.
//!
//! ```text
//! identity   the owner, as text                 log/      the files of the engine fjall
//! mark       the last durable group of writes   states/   snapshots, one file each
//! register   the peers that the node has met
//! ```
//!
//! The engine has one keyspace. The key `[0]` holds the head of the log, `[1, index]` the manifest of a
//! snapshot, and `[2, index]` an entry. Damage is refused wherever release 1 refused it.

mod engine_files;
mod values;

use std::fs::{self, File};
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::thread;

use fjall::{Database, Keyspace, KeyspaceCreateOptions};
use quorate::disk::DirectoryIdentity;
use quorate::storage::Record;
use quorate_spec::{Entries, Index, NodeId};
use xxhash_rust::xxh3::{Xxh3, xxh3_64, xxh3_64_with_seed};

pub(crate) use self::values::Cursor;
use self::values::{Manifest, OldHead};
use crate::error::UpgradeError;

const HEAD: &[u8] = &[0];
const MANIFESTS: u8 = 1;
const ENTRIES: u8 = 2;

/// A snapshot's file has a checksum after each chunk of this length.
const CHUNK: u64 = 1 << 20;
const CHECKSUM_BYTES: u64 = 8;

const SECTOR_BYTES: usize = 512;

pub(crate) struct OldDirectory {
    pub(crate) identity: DirectoryIdentity,
    pub(crate) head: OldHead,
    states: PathBuf,
    values: Keyspace,
    _database: Database,
}

impl OldDirectory {
    /// The engine changes the files that it opens, so it gets a copy in `scratch`.
    pub(crate) fn open(directory: &Path, scratch: &Path) -> Result<OldDirectory, UpgradeError> {
        for name in ["mark", "register", "log"] {
            if !directory.join(name).exists() {
                return Err(UpgradeError::damaged(name, "it is missing"));
            }
        }

        let identity = parse_identity(&checked_text(directory, "identity")?);
        let identity =
            identity.ok_or_else(|| UpgradeError::damaged("identity", "a line is invalid"))?;

        let seed = identity.incarnation;
        let register = checked_text(directory, "register")?;
        if !register.starts_with(&format!("quorate register of {seed:016x}\n")) {
            return Err(UpgradeError::damaged("register", "it belongs to another directory"));
        }

        let marked = durable_group(&read(&directory.join("mark"))?, seed);
        let marked =
            marked.ok_or_else(|| UpgradeError::damaged("mark", "both copies are invalid"))?;

        let log = directory.join("log");
        copy_folder(&log, scratch).map_err(UpgradeError::io("copy", &log))?;
        engine_files::check(scratch, seed)?;
        let (database, values) = open_engine(scratch)?;

        let head = values.get(HEAD).map_err(damaged_log)?.and_then(|it| OldHead::read(&it, seed));
        let head = head.ok_or_else(|| damaged_log("its head is missing or invalid"))?;
        if head.group < marked {
            let what = format!(
                "it ends with group {} of writes, but group {marked} was durable",
                head.group
            );
            return Err(damaged_log(what));
        }

        let states = directory.join("states");
        Ok(OldDirectory { identity, head, states, values, _database: database })
    }

    /// The bytes of the snapshot that the log begins with, if there is one.
    pub(crate) fn snapshot(&self) -> Result<Option<Vec<u8>>, UpgradeError> {
        let last = self.head.base.last;
        let seed = self.identity.incarnation;
        if last.index == Index::ZERO {
            return Ok(None);
        }

        let manifest = self.values.get(key(MANIFESTS, last.index)).map_err(damaged_log)?;
        let manifest =
            manifest.and_then(|it| Manifest::read(&it, seed)).filter(|it| it.last == last);
        let manifest = manifest.ok_or_else(|| damaged_log("it does not name its snapshot"))?;

        let path = self.states.join(format!("{:020}-{}", last.index.0, last.term.0));
        match read_snapshot(&path, seed, &manifest) {
            Ok(bytes) => Ok(Some(bytes)),
            Err(error) => Err(match error.kind() {
                io::ErrorKind::InvalidData | io::ErrorKind::NotFound => {
                    UpgradeError::damaged("states", error)
                }
                _ => UpgradeError::io("read", &path)(error),
            }),
        }
    }

    /// The entries after the snapshot. Each is checked against the one before it.
    pub(crate) fn entries(&self) -> impl Iterator<Item = Result<(Record, Entries), UpgradeError>> {
        let mut before = self.head.base.last;
        let seed = self.identity.incarnation;
        let keys = key(ENTRIES, before.index.next())..=key(ENTRIES, Index(u64::MAX));
        self.values.range(keys).map(move |pair| {
            let entry = values::entry(&pair.value().map_err(damaged_log)?, seed, before);
            let next = before.index.next();
            let entry =
                entry.ok_or_else(|| damaged_log(format!("entry {next} is missing or invalid")))?;
            before = entry.0.id;
            Ok(entry)
        })
    }
}

/// The engine may panic over damaged files, so it opens them on a thread of its own.
fn open_engine(folder: &Path) -> Result<(Database, Keyspace), UpgradeError> {
    let open = || {
        let database = Database::builder(folder).worker_threads(1).open()?;
        let values = database.keyspace("quorate", KeyspaceCreateOptions::default)?;
        Ok((database, values))
    };
    match thread::scope(|scope| scope.spawn(open).join()) {
        Ok(Err(fjall::Error::Io(error))) => Err(UpgradeError::io("open", folder)(error)),
        Ok(opened) => opened.map_err(damaged_log),
        Err(_) => Err(damaged_log("the engine cannot read it")),
    }
}

fn read_snapshot(path: &Path, seed: u64, manifest: &Manifest) -> io::Result<Vec<u8>> {
    let invalid = || io::Error::new(io::ErrorKind::InvalidData, "a checksum does not match");
    let mut file = File::open(path)?;
    let mut bytes = Vec::new();
    let mut whole = Xxh3::with_seed(seed);

    for number in 0..manifest.length.div_ceil(CHUNK) {
        let mut chunk = Vec::new();
        file.by_ref().take(CHUNK + CHECKSUM_BYTES).read_to_end(&mut chunk)?;
        let (chunk, checksum) = chunk.split_last_chunk().ok_or_else(invalid)?;
        if xxh3_64_with_seed(chunk, seed.wrapping_add(number)).to_le_bytes() != *checksum {
            return Err(invalid());
        }

        whole.update(checksum);
        bytes.extend_from_slice(chunk);
    }

    if whole.digest() != manifest.checksum {
        return Err(invalid());
    }
    Ok(bytes)
}

/// The text of a file, without the last line, which must be its checksum.
fn checked_text(directory: &Path, name: &'static str) -> Result<String, UpgradeError> {
    let text = String::from_utf8_lossy(&read(&directory.join(name))?).into_owned();
    match text.rsplit_once("checksum ") {
        Some((body, found)) if found == format!("{:016x}\n", xxh3_64(body.as_bytes())) => {
            Ok(body.to_owned())
        }
        _ => Err(UpgradeError::damaged(name, "its checksum does not match")),
    }
}

fn parse_identity(text: &str) -> Option<DirectoryIdentity> {
    let mut lines = text.lines().skip(1);
    let mut field =
        |name, radix| u64::from_str_radix(lines.next()?.strip_prefix(name)?, radix).ok();
    let cluster = field("cluster ", 16)?;
    let node = NodeId(field("node ", 10)?);
    let incarnation = field("incarnation ", 16)?;
    Some(DirectoryIdentity { cluster, node, incarnation })
}

/// The last group that is known to have been durable. The file has two copies, one in each sector.
fn durable_group(bytes: &[u8], seed: u64) -> Option<u64> {
    let copy = |sector: &[u8]| {
        let [group, checksum] = Cursor(sector).numbers()?;
        (xxh3_64_with_seed(&group.to_le_bytes(), seed) == checksum).then_some(group)
    };
    bytes.chunks(SECTOR_BYTES).take(2).filter_map(copy).max()
}

fn key(kind: u8, index: Index) -> [u8; 9] {
    let mut key = [kind; 9];
    key[1..].copy_from_slice(&index.0.to_be_bytes());
    key
}

fn copy_folder(from: &Path, to: &Path) -> io::Result<()> {
    fs::create_dir(to)?;
    for file in fs::read_dir(from)? {
        let file = file?;
        let from = file.path();
        let to = to.join(file.file_name());
        if from.is_dir() {
            copy_folder(&from, &to)?;
        } else {
            fs::copy(from, to)?;
        }
    }
    Ok(())
}

fn read(path: &Path) -> Result<Vec<u8>, UpgradeError> {
    fs::read(path).map_err(UpgradeError::io("read", path))
}

fn damaged_log(what: impl ToString) -> UpgradeError {
    UpgradeError::damaged("log", what)
}
