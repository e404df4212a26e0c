//! Reads and replaces the small text files beside the log: the identity, and what a node knows of its
//! peers.

use std::io;
use std::path::Path;

use quorate_spec::NodeId;

use crate::disk::device::{DiskFile, DiskFolder};
use crate::disk::directory::Directory;
use crate::disk::error::OpenError;
use crate::disk::identity::DirectoryIdentity;
use crate::peers::Register;
use crate::peers::files::{ADDRESSES, HISTORY, REGISTER, SETTINGS, SavedTexts};

/// The text in a file, or `None` if the file does not exist.
pub(super) fn text_of(root: &impl DiskFolder, name: &str) -> Result<Option<String>, OpenError> {
    let read = || {
        let file = root.open(name)?;
        let mut bytes = vec![0; file.length()?.min(LONGEST) as usize];
        file.read_at(0, &mut bytes)?;
        // Bytes that are no text fail the checksum.
        io::Result::Ok(String::from_utf8_lossy(&bytes).into_owned())
    };
    match read() {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        text => text.map(Some).map_err(OpenError::io("read", &root.path(name))),
    }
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
    // The last process may have been killed before the name of a new file was durable.
    root.sync_names().map_err(OpenError::io("sync", &root.path("")))?;
    let missing = || OpenError::damaged(&root.path(REGISTER), "it is missing");
    let texts = SavedTexts {
        register: text_of(root, REGISTER)?.ok_or_else(missing)?,
        addresses: text_of(root, ADDRESSES)?,
        history: text_of(root, HISTORY)?,
        settings: text_of(root, SETTINGS)?,
    };
    let folder = root.clone();
    let save = move |name: &str, text: &str| Ok(replace(&folder, name, text)?);
    Register::open((own.node, own.incarnation), texts, Box::new(save))
        .map_err(|name| OpenError::damaged(&root.path(name), "the content is invalid"))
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
    replace(&root, REGISTER, &text).map(|()| true)
}
