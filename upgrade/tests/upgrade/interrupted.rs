//! Kills the command before each of its operations on files, and runs it again.

use std::os::unix::process::ExitStatusExt;
use std::path::Path;
use std::process::Command;

use quorate::NodeId;
use quorate::disk::OpenError;

use crate::rig::{command, files, recorded_after_upgrade, unpack, upgrade};
use crate::sample::{Outcome, describe_node};

#[tokio::test]
async fn a_kill_before_any_operation_loses_nothing() -> Outcome {
    let tools = tempfile::tempdir()?;
    let library = tools.path().join("interrupt.so");
    let source = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/upgrade/interrupt.c");
    let mut compile = Command::new("cc");
    assert!(compile.args(["-shared", "-fPIC", "-o"]).args([&library, &source]).status()?.success());
    let all = recorded_after_upgrade();
    let expected = &all[..all.find("== node 2").ok_or("the sample has three nodes")?];

    // How many kills left a directory for the old program, for neither, and for the new one.
    let (mut old, mut neither, mut new) = (0, 0, 0);
    for operation in 1.. {
        let folder = unpack("format-2");
        let directory = folder.path().join("1");
        let before = files(&directory);
        let mut killed = command(&directory);
        let output =
            killed.env("LD_PRELOAD", &library).env("KILL_AT", operation.to_string()).output()?;
        if output.status.success() {
            break;
        }
        assert_eq!(output.status.signal(), Some(9), "{operation}: {output:?}");

        match describe_node(&directory, NodeId(1)).await {
            Ok(found) => {
                assert_eq!(found, expected, "{operation}");
                new += 1;
            }
            Err(error) => {
                let refusal = error.downcast_ref();
                assert!(
                    matches!(refusal, Some(OpenError::OtherFormat { found: 2, .. })),
                    "{operation}: {error}"
                );
                // The old program starts only with its mark, and then needs all its files.
                if directory.join("mark").exists() {
                    let mut after = files(&directory);
                    after.retain(|path, _| !path.starts_with(directory.join("upgrade.part")));
                    assert_eq!(after, before, "{operation}");
                    old += 1;
                } else {
                    neither += 1;
                }
            }
        }
        upgrade(&directory);
        assert_eq!(describe_node(&directory, NodeId(1)).await?, expected, "{operation}");
        assert_eq!(directory.read_dir()?.count(), 5, "{operation}: an old file is left");
    }
    println!("{old} kills before the exchange, {neither} during it, {new} after it");
    assert!(old >= 50 && neither >= 10 && new >= 10, "{old}, {neither}, {new}");
    Ok(())
}
