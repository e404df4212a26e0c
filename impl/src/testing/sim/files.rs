//! A simulated file system. Until it is synced, a power loss may lose any sector of a write and any
//! new name, and may spoil each whole page that a write touches. It counts its operations, and can lose its power at each of them.
//!
//! Each [`DiskPromise`] is one that the log expects of a disk. A file system can break one of them.

pub(super) mod at_rest;

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard};

use super::dice::Dice;
use crate::disk::device::{DiskFile, DiskFolder};
use crate::runtime::lock::lock;
use crate::storage::space::DiskUsage;

/// Why a write fails on a full disk.
pub(super) const FULL: &str = "no space left";

/// So small that a segment has several pages.
const PAGE: usize = 256;
const SECTOR: usize = PAGE / 2;

/// What the log expects of a disk.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum DiskPromise {
    /// A sync makes the written bytes durable.
    SyncsBytes,
    /// Syncing a folder makes its names durable.
    SyncsNames,
    /// A failed sync is reported.
    ReportsFailure,
    /// A power loss changes no bytes outside of the pages of a write.
    TearsOnlyWrites,
    /// What can be read from a settled file is durable.
    SettlesWhatCanBeRead,
}

impl DiskPromise {
    pub(super) const ALL: [DiskPromise; 5] = [
        DiskPromise::SyncsBytes,
        DiskPromise::SyncsNames,
        DiskPromise::ReportsFailure,
        DiskPromise::TearsOnlyWrites,
        DiskPromise::SettlesWhatCanBeRead,
    ];
}

/// What goes wrong with the next operations.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum DiskFault {
    /// The next sync fails, and drops what was written.
    Sync,
    /// No file can grow until the fault is removed.
    Full,
    /// Only the part of the disk is left that is reserved for the log.
    Reserved,
    /// The disk is full whenever a file is created whose name begins like this.
    NoRoomFor(&'static str),
}

/// The disk of one server. Clones share the same disk.
#[derive(Clone)]
pub(super) struct Files(Arc<Mutex<FileSystem>>);

#[derive(Clone)]
struct FileSystem {
    files: BTreeMap<u64, FileContent>,
    names: BTreeMap<String, u64>,
    durable_names: BTreeMap<String, u64>,
    /// Changes of names that no sync has made durable.
    renamed: Vec<NameChange>,
    /// Incremented by every crash. An operation of an earlier life fails.
    life: u64,
    operations: u64,
    /// The power is lost in this operation.
    crash_at: Option<u64>,
    /// The files in which each read finds a flipped bit.
    misread: BTreeSet<u64>,
    fault: Option<DiskFault>,
    size: Option<u64>,
    broken: Option<DiskPromise>,
    dice: Dice,
}

#[derive(Clone, Default)]
struct FileContent {
    current: Vec<u8>,
    durable: Vec<u8>,
    /// Writes that no sync has made durable.
    dirty: Vec<(usize, Vec<u8>)>,
}

/// A change of names. The file loses its old name and gets the new one.
#[derive(Clone)]
struct NameChange {
    folder: &'static str,
    old: Option<String>,
    new: Option<(String, u64)>,
}

impl Files {
    pub(super) fn new(dice: Dice, broken: Option<DiskPromise>) -> Files {
        let state = FileSystem {
            files: BTreeMap::new(),
            names: BTreeMap::new(),
            durable_names: BTreeMap::new(),
            renamed: Vec::new(),
            life: 0,
            operations: 0,
            crash_at: None,
            misread: BTreeSet::new(),
            fault: None,
            size: None,
            broken,
            dice,
        };
        Files(Arc::new(Mutex::new(state)))
    }

    /// A folder, for the present life of the server.
    pub(super) fn folder(&self, name: &'static str) -> SimFolder {
        SimFolder { files: self.clone(), name, life: self.lock().life }
    }

    /// The number of operations so far.
    pub(super) fn operations(&self) -> u64 {
        self.lock().operations
    }

    /// Loses the power in the operation with this number.
    pub(super) fn crash_at(&self, operation: Option<u64>) {
        self.lock().crash_at = operation;
    }

    pub(super) fn set_fault(&self, fault: Option<DiskFault>) {
        self.lock().fault = fault;
    }

    /// Loses everything that is not durable, except some sectors and names by chance.
    pub(super) fn lose_power(&self) {
        self.lock().lose_power();
    }

    /// Ends the process that uses the disk. The operating system keeps what was written.
    pub(super) fn kill(&self) {
        self.lock().life += 1;
    }

    /// Flips one bit of a file that is not empty.
    pub(super) fn rot(&self) {
        let state = &mut *self.lock();
        let mut files: Vec<&mut FileContent> = state.files.values_mut().collect();
        files.retain(|file| !file.durable.is_empty());
        let which = state.dice.below(files.len() as u64) as usize;
        let file = &mut files[which];
        let at = state.dice.below(file.durable.len() as u64) as usize;
        file.durable[at] ^= 1 << state.dice.below(8);
        file.current.clone_from(&file.durable);
    }

    /// Flips a bit in each read of exactly these files.
    pub(super) fn misread(&self, is: impl Fn(&str) -> bool) {
        let state = &mut *self.lock();
        state.misread =
            state.names.iter().filter(|(name, _)| is(name)).map(|(_, file)| *file).collect();
    }

    /// Reads without flipped bits.
    pub(super) fn faithfully<T>(&self, read: impl FnOnce() -> T) -> T {
        let misread = std::mem::take(&mut self.lock().misread);
        let result = read();
        self.lock().misread = misread;
        result
    }

    fn lock(&self) -> MutexGuard<'_, FileSystem> {
        lock(&self.0)
    }

    /// Performs an operation of this life.
    fn perform<T>(
        &self,
        life: u64,
        operation: impl FnOnce(&mut FileSystem) -> io::Result<T>,
    ) -> io::Result<T> {
        let mut state = self.lock();
        if state.life != life {
            return Err(io::Error::other("the power is off"));
        }
        state.operations += 1;
        let done = operation(&mut state);
        if state.crash_at == Some(state.operations) {
            state.lose_power();
            return Err(io::Error::other("the power is off"));
        }
        done
    }
}

impl FileSystem {
    fn lose_power(&mut self) {
        self.life += 1;
        self.crash_at = None;
        // Often everything is lost or nothing, and otherwise any part of it.
        let survives = self.dice.one_of(&[0, 50, 50, 90, 100]);
        let spoils = self.dice.one_of(&[0, 0, 30]);
        for content in self.files.values_mut() {
            for (at, bytes) in std::mem::take(&mut content.dirty) {
                content.tear(at, &bytes, survives, &mut self.dice);
                for page in (at / PAGE..(at + bytes.len()).div_ceil(PAGE)).map(|it| it * PAGE) {
                    if self.dice.chance(spoils) {
                        put(&mut content.durable, page, &[self.dice.one_of(&[0, 0xff]); PAGE]);
                    }
                }
                if self.broken == Some(DiskPromise::TearsOnlyWrites) {
                    let before = (at / PAGE * PAGE).min(content.durable.len());
                    content.durable[before.saturating_sub(SECTOR)..before].fill(0xff);
                }
            }
            content.current.clone_from(&content.durable);
        }
        for renamed in std::mem::take(&mut self.renamed) {
            if self.dice.chance(survives) {
                self.rename_durably(renamed);
            }
        }
        self.names = self.durable_names.clone();
        self.files.retain(|file, _| self.names.values().any(|named| named == file));
    }

    fn rename_durably(&mut self, NameChange { old, new, .. }: NameChange) {
        old.map(|old| self.durable_names.remove(&old));
        self.durable_names.extend(new);
    }

    fn rename(&mut self, renamed: NameChange) {
        renamed.old.as_ref().map(|old| self.names.remove(old));
        self.names.extend(renamed.new.clone());
        self.renamed.push(renamed);
    }

    fn find(&self, name: &str) -> io::Result<u64> {
        self.names.get(name).copied().ok_or_else(|| io::ErrorKind::NotFound.into())
    }

    fn content(&mut self, file: u64) -> &mut FileContent {
        self.files.entry(file).or_default()
    }

    fn sync(&mut self, file: u64) -> io::Result<()> {
        let fails = self.fault == Some(DiskFault::Sync);
        if fails {
            self.fault = None;
        }
        let (broken, mut dice) = (self.broken, self.dice.clone());
        let content = self.content(file);
        if fails {
            // What is in memory looks as if it were written.
            for (at, bytes) in std::mem::take(&mut content.dirty) {
                content.tear(at, &bytes, 50, &mut dice);
            }
            self.dice = dice;
            return match broken {
                Some(DiskPromise::ReportsFailure) => Ok(()),
                _ => Err(io::Error::other("the sync failed")),
            };
        }
        if broken != Some(DiskPromise::SyncsBytes) {
            for (at, bytes) in std::mem::take(&mut content.dirty) {
                put(&mut content.durable, at, &bytes);
            }
        }
        Ok(())
    }
}

impl FileContent {
    /// Makes each sector of a write durable with this probability.
    fn tear(&mut self, at: usize, bytes: &[u8], percent: u64, dice: &mut Dice) {
        let mut from = 0;
        while from < bytes.len() {
            let to = ((at + from) / SECTOR * SECTOR + SECTOR - at).min(bytes.len());
            if dice.chance(percent) {
                put(&mut self.durable, at + from, &bytes[from..to]);
            }
            from = to;
        }
    }
}

fn put(file: &mut Vec<u8>, at: usize, bytes: &[u8]) {
    file.resize(file.len().max(at), 0);
    let (old, new) = bytes.split_at(bytes.len().min(file.len() - at));
    file[at..at + old.len()].copy_from_slice(old);
    file.extend_from_slice(new);
}

/// A folder of a simulated disk, during one life of its server.
#[derive(Clone)]
pub(super) struct SimFolder {
    files: Files,
    name: &'static str,
    life: u64,
}

pub(super) struct SimFile {
    files: Files,
    life: u64,
    file: u64,
}

impl SimFolder {
    fn perform<T>(
        &self,
        operation: impl FnOnce(&mut FileSystem) -> io::Result<T>,
    ) -> io::Result<T> {
        self.files.perform(self.life, operation)
    }

    fn whole(&self, name: &str) -> String {
        format!("{}/{name}", self.name)
    }

    fn file(&self, file: u64) -> SimFile {
        SimFile { files: self.files.clone(), life: self.life, file }
    }
}

impl DiskFolder for SimFolder {
    type File = SimFile;

    /// So small that most runs have several segments.
    const SEGMENT: u32 = 2 << 10;

    const PAGE: usize = PAGE;

    /// So small that most snapshots have several chunks.
    const CHUNK: usize = 512;

    fn create(&self, name: &str) -> io::Result<SimFile> {
        let file = self.perform(|state| {
            let has_no_room =
                matches!(state.fault, Some(DiskFault::NoRoomFor(it)) if name.starts_with(it));
            if has_no_room || state.fault == Some(DiskFault::Full) {
                return Err(io::Error::new(io::ErrorKind::StorageFull, FULL));
            }
            let file = state.operations;
            state.content(file);
            state.rename(NameChange {
                folder: self.name,
                old: None,
                new: Some((self.whole(name), file)),
            });
            Ok(file)
        });
        file.map(|file| self.file(file))
    }

    fn open(&self, name: &str) -> io::Result<SimFile> {
        let file = self.perform(|state| state.find(&self.whole(name)));
        file.map(|file| self.file(file))
    }

    fn list(&self) -> io::Result<Vec<String>> {
        self.perform(|state| {
            let names = state.names.keys().filter_map(|name| name.strip_prefix(self.name));
            Ok(names.filter_map(|name| Some(name.strip_prefix('/')?.to_owned())).collect())
        })
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        self.perform(|state| {
            let file = state.find(&self.whole(from))?;
            let (old, new) = (Some(self.whole(from)), Some((self.whole(to), file)));
            state.rename(NameChange { folder: self.name, old, new });
            Ok(())
        })
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        self.perform(|state| {
            state.find(&self.whole(name))?;
            let old = Some(self.whole(name));
            state.rename(NameChange { folder: self.name, old, new: None });
            Ok(())
        })
    }

    /// The file loses its second half, even if a power loss brings its name back.
    fn free(&self, removed: SimFile) {
        let _ = self.perform(|state| {
            let FileContent { current, durable, .. } = state.content(removed.file);
            durable.truncate(durable.len() / 2);
            current.clone_from(durable);
            Ok(())
        });
    }

    fn sync_names(&self) -> io::Result<()> {
        self.perform(|state| {
            if state.broken != Some(DiskPromise::SyncsNames) {
                let all = std::mem::take(&mut state.renamed).into_iter();
                let (here, elsewhere) = all.partition(|renamed| renamed.folder == self.name);
                state.renamed = elsewhere;
                Vec::into_iter(here).for_each(|renamed| state.rename_durably(renamed));
            }
            Ok(())
        })
    }

    fn has_room_for_snapshot(&self, written: u64) -> bool {
        (self.files.lock().fault != Some(DiskFault::Reserved) || written < 1024)
            && self.usage().is_none_or(|usage| usage.has_room_for_snapshot(written))
    }

    fn usage(&self) -> Option<DiskUsage> {
        self.files.lock().usage()
    }

    fn path(&self, name: &str) -> PathBuf {
        self.whole(name).into()
    }
}

impl DiskFile for SimFile {
    fn length(&self) -> io::Result<u64> {
        self.files.perform(self.life, |state| Ok(state.content(self.file).current.len() as u64))
    }

    fn read_at(&self, at: u64, into: &mut [u8]) -> io::Result<usize> {
        self.files.perform(self.life, |state| {
            let bytes = state.content(self.file).current.get(at as usize..).unwrap_or_default();
            let count = bytes.len().min(into.len());
            into[..count].copy_from_slice(&bytes[..count]);
            if count > 0 && state.misread.contains(&self.file) {
                into[0] ^= 1;
            }
            Ok(count)
        })
    }

    fn write_at(&self, at: u64, bytes: &[u8]) -> io::Result<()> {
        self.files.perform(self.life, |state| {
            let is_full = state.fault == Some(DiskFault::Full);
            let free = if is_full { 0 } else { state.usage().map_or(u64::MAX, |it| it.free) };
            let content = state.content(self.file);
            let room = content.current.len().saturating_sub(at as usize);
            if free < bytes.len().saturating_sub(room) as u64 {
                return Err(io::Error::new(io::ErrorKind::StorageFull, FULL));
            }
            put(&mut content.current, at as usize, bytes);
            content.dirty.push((at as usize, bytes.to_vec()));
            Ok(())
        })
    }

    fn sync(&self) -> io::Result<()> {
        self.files.perform(self.life, |state| state.sync(self.file))
    }

    fn settle(&self) -> io::Result<()> {
        self.files.perform(self.life, |state| {
            if state.broken != Some(DiskPromise::SettlesWhatCanBeRead) {
                state.sync(self.file)?;
                let content = state.content(self.file);
                content.current.clone_from(&content.durable);
            }
            Ok(())
        })
    }
}
