//! The command converts what a crash left, refuses damage, and changes nothing when it refuses.

use std::fs::{self, File};
use std::path::Path;

use quorate::NodeId;

use crate::rig::{command, files, recorded_after_upgrade, unpack, upgrade};
use crate::sample::{Outcome, describe_node};

const SNAPSHOT: &str = "states/00000000000000000048-1";

fn edit(path: &Path, change: impl FnOnce(&mut Vec<u8>)) {
    let mut bytes = fs::read(path).expect("the file exists");
    change(&mut bytes);
    fs::write(path, bytes).expect("the file is writable");
}

#[track_caller]
fn assert_refused(directory: &Path, reason: &str) {
    let before = files(directory);
    let output = command(directory).output().expect("the command starts");
    let said = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.code() == Some(1) && said.contains(reason), "{reason}: {output:?}");
    assert_eq!(files(directory), before);
}

#[test]
fn a_flipped_bit_in_any_file_is_refused() {
    let folder = unpack("format-2");
    let directory = folder.path().join("1");
    let lists = ["log/keyspaces/1/current", "log/keyspaces/1/v0", "log/keyspaces/0/v2"];
    for file in ["identity", "register", SNAPSHOT, "log/0.jnl"].into_iter().chain(lists) {
        let part = file.split('/').next().expect("a name");
        // The end of the journal looks like a torn write, and only the mark shows that it is none.
        for place in [|length: usize| length / 2, |length| length - 9] {
            let flip = || {
                edit(&directory.join(file), |bytes| {
                    let at = place(bytes.len());
                    bytes[at] ^= 1;
                })
            };
            flip();
            assert_refused(&directory, &format!("`{part}` is damaged"));
            flip();
        }
    }
}

#[test]
fn damage_before_a_later_group_is_refused_even_with_an_outdated_mark() {
    let folder = unpack("format-2");
    let directory = folder.path().join("1");
    let first_group = xxhash_rust::xxh3::xxh3_64_with_seed(&[0; 8], 0x2565_287f_99c3_acdf);
    edit(&directory.join("mark"), |it| *it = [0, first_group].map(u64::to_le_bytes).concat());
    edit(&directory.join("log/0.jnl"), |bytes| bytes[600_000] ^= 1);
    assert_refused(&directory, "of a journal is invalid");
}

#[test]
fn a_missing_file_is_refused() -> Outcome {
    let folder = unpack("format-2");
    let (directory, aside) = (folder.path().join("1"), folder.path().join("aside"));
    for file in ["mark", "register", "log", "log/0.jnl", SNAPSHOT] {
        fs::rename(directory.join(file), &aside)?;
        assert_refused(&directory, "is damaged");
        fs::rename(&aside, directory.join(file))?;
    }
    Ok(())
}

#[test]
fn a_running_node_a_foreign_folder_and_an_unknown_format_are_refused() -> Outcome {
    let folder = unpack("format-2");
    assert_refused(folder.path(), "is not a data directory");
    let lock = File::open(folder.path().join("1/lock"))?;
    lock.lock()?;
    assert_refused(&folder.path().join("1"), "stop that node first");
    fs::write(folder.path().join("2/identity"), "quorate format 99\n")?;
    assert_refused(&folder.path().join("2"), "has format 99");
    // The same directory where the key-value server keeps it.
    fs::rename(folder.path().join("2"), folder.path().join("node"))?;
    assert_refused(folder.path(), "has format 99");
    Ok(())
}

#[tokio::test]
async fn a_torn_write_is_cut_off() -> Outcome {
    let folder = unpack("format-2");
    let directory = folder.path().join("1");
    // A crash kept the start and the end of a batch, but not its middle.
    edit(&directory.join("log/0.jnl"), |bytes| {
        let torn = [&bytes[..20], &[0; 512], &bytes[bytes.len() - 20..]].concat();
        bytes.extend(torn);
    });
    upgrade(&directory);
    assert!(recorded_after_upgrade().starts_with(&describe_node(&directory, NodeId(1)).await?));
    Ok(())
}
