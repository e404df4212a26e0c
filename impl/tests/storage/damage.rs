//! Bit rot: if a bit flips anywhere in a directory, the directory is refused, or nothing has
//! changed.

use std::fs;
use std::path::{Path, PathBuf};

use proptest::prelude::*;
use proptest::test_runner::{RngSeed, TestRunner};
use quorate::disk::OpenError;
use quorate::storage::conformance::{self, Script, ScriptAction};
use quorate::storage::{Storage, StorageError};
use quorate_test_seed::chosen_seed_or;
use tokio::runtime::Runtime;

use crate::copies::Copies;
use crate::opening::{perform, written};

/// Every file in a directory, in a fixed order.
fn files(folder: &Path) -> Vec<PathBuf> {
    let listed = fs::read_dir(folder)
        .expect("the directory can be read")
        .map(|file| file.expect("the entry can be read").path());
    let mut paths: Vec<PathBuf> = listed.collect();
    paths.sort();
    paths
        .into_iter()
        .flat_map(|path| if path.is_dir() { files(&path) } else { vec![path] })
        .collect()
}

fn flip(path: &Path, at: usize, bit: u32) {
    let mut bytes = fs::read(path).expect("the file exists");
    bytes[at] ^= 1 << bit;
    fs::write(path, bytes).expect("the file can be written");
}

fn actions() -> Vec<ScriptAction> {
    vec![
        ScriptAction::Append(vec![300, 20, 4000, 7]),
        ScriptAction::Configure(3),
        ScriptAction::Keep(1),
        ScriptAction::Compact,
        ScriptAction::Overwrite(0, vec![100, 200]),
        ScriptAction::Append(vec![50; 3]),
        ScriptAction::Vote,
    ]
}

/// Opens the directory. It must be refused as damaged, or contain everything that was durable.
async fn opens_unchanged_or_is_refused(disk: &Copies, script: &Script, flipped: &str) {
    match disk.open() {
        Ok(storage) => {
            let expected = script.contents();
            assert_eq!(storage.recovered(), expected.durable, "after a flip in {flipped}");
            for record in expected.records.values() {
                let found = conformance::record(&storage, record.id).await;
                assert_eq!(found.as_ref(), Ok(&Some(record.clone())), "{flipped}");
            }
            let base = storage.recovered().log.base();
            let found = storage.state(base).expect("the log begins with a snapshot");
            // The bytes of a snapshot are checked when they are read.
            if let Ok(bytes) = found.bytes.to_vec() {
                let state = expected.states[&base.index].bytes.to_vec();
                assert_eq!(bytes, state.expect("it is in memory"), "{flipped}");
            }
        }
        Err(OpenError::Damaged { .. } | OpenError::OtherFormat { .. }) => {}
        Err(OpenError::OtherCluster { .. } | OpenError::OtherNode { .. }) => {
            panic!("after a flip in {flipped}, the directory seems to belong to another node")
        }
        Err(error) => panic!("a flip in {flipped}: {error}"),
    }
}

#[test]
fn prop_a_directory_with_a_flipped_bit_is_refused_or_unchanged() {
    let runtime = Runtime::new().expect("the runtime starts");
    let (original, script) = runtime.block_on(written(&actions()));
    let config = ProptestConfig {
        cases: 150,
        rng_seed: RngSeed::Fixed(chosen_seed_or(1)),
        failure_persistence: None,
        ..ProptestConfig::default()
    };
    let somewhere = any::<prop::sample::Index>;
    let checked =
        TestRunner::new(config).run(&(somewhere(), somewhere(), 0u32..8), |(file, at, bit)| {
            let disk = original.copy();
            let mut files = files(disk.path());
            files.retain(|path| fs::metadata(path).is_ok_and(|it| it.len() > 0));
            let path = file.get(&files);
            let at = at.index(fs::metadata(path).expect("the file exists").len() as usize);
            flip(path, at, bit);
            let flipped = format!("{} at {at}", path.display());
            runtime.block_on(opens_unchanged_or_is_refused(&disk, &script, &flipped));
            Ok(())
        });
    checked.unwrap_or_else(|error| panic!("{error}"));
}

#[tokio::test]
async fn a_read_reports_where_an_old_entry_has_rotted() {
    let disk = Copies::new();
    let mut storage = disk.open().expect("the directory is new");
    let mut script = Script::new(storage.recovered(), 1);
    perform(&mut storage, &mut script, &[ScriptAction::Append(vec![60_000; 20])]).await;
    perform(&mut storage, &mut script, &[ScriptAction::Append(vec![60_000; 20])]).await;
    flip(&disk.segment(), 10 * 60_000, 3);
    // The directory is still open. A fetch detects the damage, and a node would stop.
    let mut failed = None;
    for id in script.contents().durable.log.ids() {
        failed = conformance::record(&storage, id).await.err().map(|error| (id, error));
        if failed.is_some() {
            break;
        }
    }
    let (missing, failed) = failed.expect("a read finds the damage");
    let what = format!("entry {}", missing.index);
    assert!(
        matches!(&failed, StorageError::Unreadable { what: it, .. } if *it == what),
        "{failed:?}"
    );
    storage.close().await;
    let refused = disk.open().err().expect("the damage is found").to_string();
    let expected = "group 2 at byte 4096 cannot be read, and group 3 comes after the damage; the log \
                    is intact up to entry 0 of term 0. A node that has lost acknowledged entries";
    assert!(refused.contains(expected), "{refused}");
}
