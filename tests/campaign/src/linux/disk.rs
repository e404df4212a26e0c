//! A node's disk: a file with an ext4 file system, mounted by way of a loop device.

use std::fs::{self, File};
use std::io::Write;
use std::path::{Path, PathBuf};

use super::tools::{Failure, run};

/// The file takes only as much room as was written.
const BYTES: u64 = 4 << 30;

/// `EXT4_IOC_SHUTDOWN` with `EXT4_GOING_FLAGS_NOLOGFLUSH`: from this moment nothing reaches the device. Rust
/// has no safe function for it.
const SHUT_DOWN: &str = "open(my $disk, '<', $ARGV[0]) or die \"$!\\n\"; my $flags = pack('L', 2); \
                         ioctl($disk, 0x8004587d, $flags) or die \"$!\\n\";";

pub(crate) struct Disk {
    image: PathBuf,
    mounted: PathBuf,
    is_frozen: bool,
}

impl Disk {
    /// A new, empty disk.
    pub(crate) fn new(folder: &Path, name: &str) -> Result<Disk, Failure> {
        let (image, mounted) = (folder.join(format!("{name}.ext4")), folder.join(name));
        File::create(&image)?.set_len(BYTES)?;
        fs::create_dir(&mounted)?;
        // A new file reads as zeroes, so nothing has to be written over.
        run(&format!(
            "mkfs.ext4 -q -m 0 -E lazy_itable_init=1,lazy_journal_init=1 {}",
            image.display()
        ))?;
        let disk = Disk { image, mounted, is_frozen: false };
        disk.mount()?;
        Ok(disk)
    }

    /// Where the node may write.
    pub(crate) fn path(&self) -> &Path {
        &self.mounted
    }

    fn mount(&self) -> Result<(), Failure> {
        let (image, mounted) = (self.image.display(), self.mounted.display());
        run(&format!("mount -o loop,discard {image} {mounted}")).map(drop)
    }

    /// Cuts the power: what was not synced is lost. The node must not run on after that.
    pub(crate) fn cut_power(&self) -> Result<(), Failure> {
        let shut_down = std::process::Command::new("perl")
            .args(["-e", SHUT_DOWN])
            .arg(&self.mounted)
            .output()?;
        if shut_down.status.success() {
            return Ok(());
        }
        let said = String::from_utf8_lossy(&shut_down.stderr);
        Err(format!("ext4 does not shut down: {}", said.trim()).into())
    }

    /// Mounts the disk again after the power was cut. No process may have it open.
    pub(crate) fn restore_power(&self) -> Result<(), Failure> {
        run(&format!("umount {}", self.mounted.display()))?;
        self.mount()
    }

    /// Fills the disk to the last block.
    pub(crate) fn fill(&self) -> Result<(), Failure> {
        let ballast = self.ballast();
        File::create(&ballast)?;
        let (mut end, mut piece) = (0, BYTES / 2);
        while piece >= 4096 {
            let place = format!("-o {end} -l {piece} {}", ballast.display());
            match run(&format!("fallocate {place}")) {
                Ok(_) => end += piece,
                Err(_) => piece /= 2,
            }
        }
        Ok(())
    }

    /// Gives the room back.
    pub(crate) fn free(&self) -> Result<(), Failure> {
        fs::remove_file(self.ballast()).map_err(Into::into)
    }

    fn ballast(&self) -> PathBuf {
        self.mounted.join("ballast")
    }

    /// Has every write and sync wait, or go on again.
    pub(crate) fn freeze(&mut self, is_frozen: bool) -> Result<(), Failure> {
        if self.is_frozen != is_frozen {
            let option = if is_frozen { "--freeze" } else { "--unfreeze" };
            run(&format!("fsfreeze {option} {}", self.mounted.display()))?;
            self.is_frozen = is_frozen;
        }
        Ok(())
    }
}

impl Drop for Disk {
    fn drop(&mut self) {
        let _ = self.freeze(false);
        let _ = run(&format!("umount {}", self.mounted.display()));
    }
}

/// Proves that a power cut loses what was not synced, and nothing else. Without that the campaign would test
/// less than it says.
pub(crate) fn prove_power_cuts(folder: &Path) -> Result<(), Failure> {
    let disk = Disk::new(folder, "proof")?;
    let (synced, unsynced) = (disk.path().join("synced"), disk.path().join("unsynced"));
    let mut file = File::create(&synced)?;
    file.write_all(b"synced")?;
    file.sync_all()?;
    File::open(disk.path())?.sync_all()?;
    file.write_all(b", and more")?;
    drop(file);
    fs::write(&unsynced, b"unsynced")?;
    disk.cut_power()?;
    disk.restore_power()?;
    if fs::read(&synced)? != b"synced" || unsynced.exists() {
        return Err(
            "a power cut does not lose exactly what was not synced: use a kernel whose ext4 \
                    knows EXT4_IOC_SHUTDOWN"
                .into(),
        );
    }
    drop(disk);
    fs::remove_file(folder.join("proof.ext4")).map_err(Into::into)
}
