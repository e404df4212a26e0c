//! Flips bits in the files of snapshots, and deletes them.

use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::os::unix::fs::FileExt;
use std::path::Path;

use super::cluster::Cluster;
use super::members::Operated;
use super::tools::Failure;

/// A node answers this only when it has a whole snapshot.
const SNAPSHOT: &str = "snapshot";

impl Cluster {
    /// First harms the snapshots of all nodes while they run, and restarts all after their next snapshot. Then
    /// harms each node in turn while it is down, once in each way.
    pub(crate) fn rot(&mut self) -> Operated {
        let nodes = 1..=self.size();
        for node in nodes.clone() {
            if let Err(said) = self.insist(node, SNAPSHOT, None)? {
                return Ok(Err(said));
            }
            self.harm_snapshot(node, node.is_multiple_of(2))?;
            if let Err(said) = self.insist(node, SNAPSHOT, None)? {
                return Ok(Err(said));
            }
        }
        nodes.clone().try_for_each(|node| self.kill(node))?;
        nodes.clone().try_for_each(|node| self.run(node))?;
        for (node, deletes) in nodes.flat_map(|node| [(node, false), (node, true)]) {
            self.kill(node)?;
            self.harm_snapshot(node, deletes)?;
            self.run(node)?;
            if let Err(said) = self.insist(node, SNAPSHOT, None)? {
                return Ok(Err(said));
            }
        }
        Ok(Ok(()))
    }

    /// Deletes all files, or flips bits in each chunk.
    fn harm_snapshot(&self, node: usize, deletes: bool) -> Result<(), Failure> {
        let mut harmed = 0;
        for file in fs::read_dir(self.data(node).join("node/states"))? {
            let file = file?;
            let done = match file.file_name().to_string_lossy() {
                // A running node has this file open.
                name if name.ends_with(".part") => continue,
                _ if deletes => fs::remove_file(file.path()),
                name if name.len() > 64 => flip_bits(&file.path()),
                _ => continue,
            };
            match done {
                // The node has just removed an obsolete file.
                Err(error) if error.kind() == ErrorKind::NotFound => {}
                done => harmed += done.map(|()| 1)?,
            }
        }
        if harmed == 0 {
            Err(format!("node {node} has no snapshot to harm").into())
        } else {
            Ok(())
        }
    }
}

/// Adds one to a byte. Unlike a plain flip, a second call does not undo the first.
fn flip_bits(path: &Path) -> io::Result<()> {
    let file = File::options().read(true).write(true).open(path)?;
    let (mut byte, at) = ([0_u8], file.metadata()?.len() / 2);
    file.read_exact_at(&mut byte, at)?;
    file.write_all_at(&[byte[0].wrapping_add(1)], at)?;
    file.sync_data()
}
