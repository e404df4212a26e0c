//! Reads and replaces the small text files beside the log: the identity, and what a node knows of its
//! peers.

use std::collections::BTreeMap;
use std::io;
use std::path::Path;
use std::sync::Arc;

use quorate_spec::NodeId;

use crate::disk::device::{DiskFile, DiskFolder};
use crate::disk::directory::Directory;
use crate::disk::error::OpenError;
use crate::disk::identity::{self, DirectoryIdentity, IDENTITY};
use crate::peers::Register;
use crate::peers::files::{ADDRESSES, EVIDENCE, FOUNDING, HISTORY, REGISTER, SETTINGS, SavedTexts};
use crate::runtime::lock::{PlainLock, lock};

/// The text in a file, or `None` if the file does not exist.
pub(super) fn text_of(root: &impl DiskFolder, name: &str) -> Result<Option<String>, OpenError> {
    match root.open(name).and_then(|file| read_bytes(&file)) {
        // Bytes that are no text fail the checksum.
        Ok(bytes) => Ok(Some(String::from_utf8_lossy_owned(bytes))),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(OpenError::io("read", &root.path(name))(error)),
    }
}

fn read_bytes(file: &impl DiskFile) -> io::Result<Vec<u8>> {
    let mut bytes = vec![0; file.length()?.min(LONGEST) as usize];
    file.read_at(0, &mut bytes)?;
    Ok(bytes)
}

/// No valid file has as many bytes.
const LONGEST: u64 = 16 << 20;

/// Replaces a file durably and atomically.
pub(super) fn replace(root: &impl DiskFolder, name: &str, text: &str) -> Result<(), OpenError> {
    let new = format!("{name}.new");
    write_synced(root, &new, text)
        .and_then(|()| root.rename(&new, name))
        .and_then(|()| root.sync_names())
        .map_err(OpenError::io("write", &root.path(name)))
}

pub(super) fn write_synced(root: &impl DiskFolder, name: &str, text: &str) -> io::Result<()> {
    let file = root.create_for_writing(name)?;
    file.write_at(0, text.as_bytes())?;
    file.sync()
}

/// Reads what the node knows of its peers. The register writes its changes to this folder.
pub(crate) fn open_register(
    root: &impl DiskFolder,
    own: &DirectoryIdentity,
) -> Result<Register, OpenError> {
    TextFiles::new(root.clone(), own).open_register(own)
}

/// The small files, with what each should contain. So a running node can repair them. Clones share the texts.
#[derive(Clone)]
pub(crate) struct TextFiles<D> {
    pub(super) root: D,
    /// Locked while a file is written or checked.
    texts: Arc<PlainLock<BTreeMap<String, String>>>,
}

impl<D: DiskFolder> TextFiles<D> {
    pub(crate) fn new(root: D, own: &DirectoryIdentity) -> TextFiles<D> {
        let texts = BTreeMap::from([(IDENTITY.to_owned(), identity::print(own))]);
        TextFiles { root, texts: Arc::new(PlainLock::new(texts)) }
    }

    /// See [`open_register`].
    pub(crate) fn open_register(&self, own: &DirectoryIdentity) -> Result<Register, OpenError> {
        let root = &self.root;
        // The last process may have been killed before the name of a new file was durable.
        root.sync_names().map_err(OpenError::io("sync", &root.path("")))?;

        let missing = || OpenError::damaged(&root.path(REGISTER), "it is missing");
        let texts = SavedTexts {
            register: self.read(REGISTER)?.ok_or_else(missing)?,
            founding: self.read(FOUNDING)?,
            addresses: self.read(ADDRESSES)?,
            history: self.read(HISTORY)?,
            evidence: self.read(EVIDENCE)?,
            settings: self.read(SETTINGS)?,
        };

        let files = self.clone();
        let save = move |name: &str, text: &str| Ok(files.save(name, text)?);
        Register::open(own.node, own.incarnation, texts, Box::new(save))
            .map_err(|name| OpenError::damaged(&root.path(name), "the content is invalid"))
    }

    fn read(&self, name: &str) -> Result<Option<String>, OpenError> {
        let text = text_of(&self.root, name)?;
        if let Some(text) = &text {
            lock(&self.texts).insert(name.to_owned(), text.clone());
        }
        Ok(text)
    }

    fn save(&self, name: &str, text: &str) -> Result<(), OpenError> {
        let mut texts = lock(&self.texts);
        // After an error, the file may have either text.
        texts.remove(name);
        replace(&self.root, name, text)?;
        texts.insert(name.to_owned(), text.to_owned());
        Ok(())
    }

    pub(super) fn names(&self) -> Vec<String> {
        lock(&self.texts).keys().cloned().collect()
    }

    /// Compares a file with its text, and returns its length.
    pub(super) fn check(&self, name: &str) -> io::Result<u64> {
        let texts = lock(&self.texts);
        let Some(text) = texts.get(name) else { return Ok(0) };

        let file = self.root.open(name)?;
        file.uncache()?;
        let bytes = read_bytes(&file)?;
        if String::from_utf8_lossy(&bytes) != *text {
            return Err(io::Error::new(io::ErrorKind::InvalidData, "its content has changed"));
        }
        Ok(bytes.len() as u64)
    }

    /// Whether somebody has put the directory of another node in the place of this one.
    pub(super) fn is_foreign(&self) -> bool {
        let Ok(Some(found)) = DirectoryIdentity::read(&self.root) else { return false };
        lock(&self.texts).get(IDENTITY) != Some(&identity::print(&found))
    }

    /// Writes a file again.
    pub(super) fn repair(&self, name: &str) -> Result<(), OpenError> {
        let texts = lock(&self.texts);
        let Some(text) = texts.get(name) else { return Ok(()) };
        replace(&self.root, name, text)
    }
}

/// Removes an id from the register of a node that is not running. The next directory that comes
/// with this id is then accepted as the first. Use this if another server took the id first, by
/// mistake or on purpose. **Never use it for a server that has lost its disk**, because that server
/// could vote twice. Returns whether the register had the id.
///
/// # Errors
/// [`OpenError`] says what is wrong with the directory, for example that a running node has it
/// open. Nothing has changed then.
pub fn forget(directory: impl AsRef<Path>, id: NodeId) -> Result<bool, OpenError> {
    let directory = Directory::found(directory.as_ref())?;
    let root = directory.root();
    let Some(text) = open_register(&root, &directory.identity)?.without(id) else {
        return Ok(false);
    };
    replace(&root, REGISTER, &text)?;
    Ok(true)
}
