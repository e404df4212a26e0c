//! The file `identity`, which names a directory's owner and format. It gets its name after everything
//! else in the directory is durable.

use std::path::Path;

use quorate_spec::{Configuration, NodeId};

use crate::disk::device::DiskFolder;
use crate::disk::error::OpenError;
use crate::disk::format::Format;
use crate::disk::{log_storage, small_files};
use crate::peers::Register;
use crate::peers::files::{REGISTER, sealed};
use crate::peers::founding::FoundingPlan;

/// The format of the directories that this version reads and writes: `docs/internals/log-format.md`.
pub(super) const FORMAT: u64 = 6;

pub(super) const IDENTITY: &str = "identity";

/// The name of the identity file while the directory is incomplete.
pub(super) const DRAFT: &str = "identity.new";

/// The owner of a directory. A new directory gets a new identity (thesis §3.8).
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct DirectoryIdentity {
    /// The cluster, as a number that its operator chose once.
    pub cluster: u64,
    /// The node.
    pub node: NodeId,
    /// A random number, not zero, that is drawn when the directory is created. It shows the peers
    /// whether a directory was lost and created again: see [`Register`](super::Register).
    pub incarnation: u64,
}

impl DirectoryIdentity {
    /// The identity of a complete directory. `None` if the directory is not complete.
    pub(crate) fn read(root: &impl DiskFolder) -> Result<Option<DirectoryIdentity>, OpenError> {
        let Some(text) = small_files::text_of(root, IDENTITY)? else { return Ok(None) };
        let path = root.path(IDENTITY);
        let directory = path.parent().unwrap_or(&path);
        parse(directory, &text).map(Some)
    }

    /// Begins a new directory.
    pub(crate) fn write_draft(&self, root: &impl DiskFolder) -> Result<(), OpenError> {
        small_files::write_synced(root, DRAFT, &print(self))
            .and_then(|()| root.sync_names())
            .map_err(OpenError::io("write", &root.path(DRAFT)))
    }

    /// Gives a new directory its log and its register, and then its identity.
    pub(crate) fn complete<D: DiskFolder>(
        &self,
        root: &D,
        log: &D,
        configuration: Configuration,
    ) -> Result<(), OpenError> {
        let plan = FoundingPlan::of(configuration.members());
        let register = Register::fresh(self.node, self.incarnation, plan);

        log_storage::create(log, Format { seed: self.incarnation }, configuration)?;
        small_files::replace(root, REGISTER, &register)?;
        finish(root)
    }
}

/// Gives the draft its name, which makes the directory complete.
pub(super) fn finish(root: &impl DiskFolder) -> Result<(), OpenError> {
    root.rename(DRAFT, IDENTITY)
        .and_then(|()| root.sync_names())
        .map_err(OpenError::io("write", &root.path(IDENTITY)))
}

pub(super) fn print(
    DirectoryIdentity { cluster, node, incarnation }: &DirectoryIdentity,
) -> String {
    sealed(format!(
        "quorate format {FORMAT}\ncluster {cluster:016x}\nnode {node}\nincarnation {incarnation:016x}\n"
    ))
}

fn parse(path: &Path, text: &str) -> Result<DirectoryIdentity, OpenError> {
    // Check the format first, because this version cannot read anything else in other formats.
    let format = text.lines().next().and_then(|line| line.strip_prefix("quorate format "));
    if let Some(found) = format.and_then(|format| format.parse().ok())
        && found != FORMAT
    {
        return Err(OpenError::OtherFormat { path: path.to_path_buf(), found, known: FORMAT });
    }

    // Printing the identity again checks the rest of the text, with its checksum.
    let identity = parse_fields(text).filter(|identity| print(identity) == text);
    identity.ok_or_else(|| OpenError::damaged(&path.join(IDENTITY), "the content is invalid"))
}

fn parse_fields(text: &str) -> Option<DirectoryIdentity> {
    let mut lines = text.lines().skip(1);
    let cluster = parse_hex(lines.next()?, "cluster ")?;
    let node = NodeId(lines.next()?.strip_prefix("node ")?.parse().ok()?);
    let incarnation = parse_hex(lines.next()?, "incarnation ")?;
    Some(DirectoryIdentity { cluster, node, incarnation })
}

fn parse_hex(line: &str, label: &str) -> Option<u64> {
    u64::from_str_radix(line.strip_prefix(label)?, 16).ok()
}
