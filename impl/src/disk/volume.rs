//! Knows the files that a file system, a storage appliance or a desktop puts into an otherwise empty volume.

const NAMES: [&str; 23] = [
    "lost+found",
    "aquota.user",
    "aquota.group",
    ".snap",
    ".snapshot",
    ".snapshots",
    "~snapshot",
    "#snapshot",
    ".zfs",
    ".etc",
    "@eaDir",
    "#recycle",
    ".trashcan",
    ".DS_Store",
    ".fseventsd",
    ".Spotlight-V100",
    ".TemporaryItems",
    ".DocumentRevisions-V100",
    "System Volume Information",
    "$RECYCLE.BIN",
    "desktop.ini",
    ".keep",
    ".gitkeep",
];

/// The first two are removed files that a process still has open.
const PREFIXES: [&str; 4] = [".nfs", ".fuse_hidden", ".Trash", "._"];

/// Whether a file of this name belongs to the volume, and not to another program.
pub(super) fn is_of_volume(name: &str) -> bool {
    NAMES.contains(&name) || PREFIXES.iter().any(|prefix| name.starts_with(prefix))
}
