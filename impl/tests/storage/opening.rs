//! Which directories can be opened, and what the errors say about the others.

use std::collections::BTreeSet;
use std::fs;
use std::path::PathBuf;

use quorate::disk::DiskOptions;
use quorate::disk::{DiskStorage, OpenError};
use quorate::storage::conformance::{self, Script, ScriptAction};
use quorate::storage::{Lookup, Storage};
use quorate_spec::{Durable, NodeId};

use crate::copies::{CLUSTER, Copies, configuration, options};

/// Performs the actions, and waits until they are durable.
pub(crate) async fn perform(
    storage: &mut DiskStorage,
    script: &mut Script,
    actions: &[ScriptAction],
) {
    for action in actions {
        script.perform(action, storage);
    }
    let (last, mut progress) = (script.last(), storage.progress());
    let reported = progress.wait_for(|it| it.persisted >= last || it.failed.is_some()).await;
    assert_eq!(reported.expect("the writer exists").failed, None);
}

/// A closed directory with these writes.
pub(crate) async fn written(actions: &[ScriptAction]) -> (Copies, Script) {
    let disk = Copies::new();
    let mut storage = disk.open().expect("the directory is new");
    let mut script = Script::new(storage.recovered(), 1);
    perform(&mut storage, &mut script, actions).await;
    storage.close().await;
    (disk, script)
}

fn refusal(disk: &Copies, options: DiskOptions) -> String {
    let refused = DiskStorage::open(disk.path(), options).err().expect("the directory is refused");
    // The path differs in each run, so it is replaced.
    refused.to_string().replace(&disk.path().display().to_string(), "DIR")
}

#[tokio::test]
async fn a_directory_keeps_its_first_configuration() {
    let (disk, _) = written(&[]).await;
    let other = DiskOptions { configuration: Default::default(), ..options() };
    let storage = DiskStorage::open(disk.path(), other)
        .expect("an existing directory ignores the configuration");
    assert_eq!(storage.recovered(), Durable::genesis(configuration()));
    assert_eq!((storage.identity().cluster, storage.identity().node), (CLUSTER, NodeId(1)));
}

#[tokio::test]
async fn a_directory_can_be_open_only_once_at_a_time() {
    let disk = Copies::new();
    let storage = disk.open().expect("the directory is new");
    assert!(matches!(disk.open(), Err(OpenError::InUse(_))));
    storage.close().await;
    disk.open().expect("the directory is closed").close().await;
}

#[tokio::test]
async fn a_directory_of_another_node_or_cluster_is_refused_with_advice() {
    let (disk, _) = written(&[ScriptAction::Append(vec![1])]).await;
    let other_cluster = DiskOptions { cluster: 7, ..options() };
    assert_eq!(
        refusal(&disk, other_cluster),
        "DIR belongs to cluster 000000000000c105, not to 0000000000000007: check the path, and use \
         the cluster of this node's first start. Keep the directory"
    );
    let other_node = DiskOptions { node: NodeId(2), ..options() };
    assert_eq!(
        refusal(&disk, other_node),
        "DIR belongs to node 1, not to node 2: check the id, the path and the mount. Keep the \
         directory for node 1. A node that has never stored a write can take a new directory on the \
         same volume. If its whole cluster has stored none, give each founder a new directory, because \
         the others may remember the wrong id"
    );
}

#[tokio::test]
async fn a_directory_with_foreign_files_is_refused_unchanged() {
    let disk = Copies::new();
    fs::write(disk.path().join("photo.png"), "").expect("the file can be written");
    assert!(
        refusal(&disk, options())
            .contains("not a data directory of Quorate: it contains \"photo.png\"")
    );
    assert_eq!(fs::read_dir(disk.path()).expect("the directory can be read").count(), 1);
}

#[tokio::test]
async fn a_newer_format_is_refused_with_advice() {
    let (disk, _) = written(&[]).await;
    let identity = disk.path().join("identity");
    let text = fs::read_to_string(&identity).expect("the file is UTF-8");
    fs::write(&identity, text.replace("format 6", "format 9")).expect("the file can be written");
    assert_eq!(
        refusal(&disk, options()),
        "DIR has format 9, but this program reads format 6: start the newer program again"
    );
}

#[tokio::test]
async fn a_missing_file_is_named_in_the_error() {
    for part in ["log", "log/mark", "log/0000000001", "register", "states", "identity"] {
        let (disk, _) =
            written(&[ScriptAction::Append(vec![1]), ScriptAction::Keep(0), ScriptAction::Compact])
                .await;
        let path = disk.path().join(part);
        if path.is_dir() { fs::remove_dir_all(path) } else { fs::remove_file(path) }
            .expect("the file existed");
        let said = refusal(&disk, options());
        assert!(said.contains(part), "of {part}: {said}");
    }
}

#[tokio::test]
async fn a_log_without_its_first_segment_is_not_called_intact() {
    let (disk, _) = written(&[ScriptAction::Append(vec![60_000; 300])]).await;
    let mut storage = disk.open().expect("the directory is whole");
    let mut script = Script::new(storage.recovered(), 1);
    perform(&mut storage, &mut script, &[ScriptAction::Vote]).await;
    storage.close().await;
    fs::remove_file(disk.segment()).expect("the file existed");
    let said = refusal(&disk, options());
    assert!(said.contains("the entries from 1 to 300 are missing. A node"), "{said}");
}

#[tokio::test]
async fn an_older_format_is_refused_with_advice() {
    let disk = Copies::new();
    for (format, advice) in [(1, "run the older program"), (2, "convert it with `quorate-upgrade")]
    {
        let identity = format!("quorate format {format}\n");
        fs::write(disk.path().join("identity"), identity).expect("the file can be written");
        let said = refusal(&disk, options());
        let expected =
            format!("DIR has format {format}, but this program reads format 6: {advice}");
        assert!(said.contains(&expected), "{said}");
    }
}

#[tokio::test]
async fn a_new_log_with_a_flipped_bit_is_refused_unchanged() {
    let (disk, _) = written(&[]).await;
    let path = disk.segment();
    let mut log = fs::read(&path).expect("the file exists");
    log[100] ^= 1;
    fs::write(&path, &log).expect("the file can be written");
    for _ in 0..2 {
        let said = refusal(&disk, options());
        assert!(
            said.contains("group 1 at byte 0 cannot be read, and group 1 was durable"),
            "{said}"
        );
        assert!(fs::read(&path).expect("the file exists") == log, "the refusal changed the log");
    }
    log[100] ^= 1;
    fs::write(&path, &log).expect("the file can be written");
    disk.open().expect("the log is intact").close().await;
}

#[tokio::test]
async fn a_reopened_directory_has_everything_that_was_written() {
    let actions = [
        ScriptAction::Append(vec![3, 70_00, 0]),
        ScriptAction::Configure(4),
        ScriptAction::Keep(1),
        ScriptAction::Compact,
        ScriptAction::Overwrite(1, vec![9, 9]),
        ScriptAction::Vote,
    ];
    let (disk, script) = written(&actions).await;
    let storage = disk.open().expect("the directory was closed");
    let expected = script.contents();
    assert_eq!(storage.recovered(), expected.durable);
    for record in expected.records.values() {
        let found = conformance::record(&storage, record.id).await;
        assert_eq!(found.as_ref(), Ok(&Some(record.clone())));
    }
    for state in expected.states.values() {
        assert_eq!(storage.state(state.last).as_ref(), Some(state));
    }
    storage.close().await;
}

#[tokio::test]
async fn opening_a_directory_loads_the_end_of_the_log() {
    let (disk, script) = written(&[ScriptAction::Append(vec![100; 10])]).await;
    let ids: Vec<_> = script.contents().durable.log.ids().collect();
    for (recent_bytes, count) in [(options().recent_bytes, 3), (64 << 20, 10), (0, 0)] {
        let options = DiskOptions { recent_bytes, ..options() };
        let storage = DiskStorage::open(disk.path(), options).expect("the directory was closed");
        let first = ids.iter().position(|id| storage.read(*id) != Lookup::Away);
        assert_eq!(ids.len() - first.unwrap_or(ids.len()), count, "with {recent_bytes} bytes");
        storage.close().await;
    }
}

/// The files of a directory's chunks.
fn chunks(disk: &Copies) -> Vec<PathBuf> {
    let files = fs::read_dir(disk.path().join("states")).expect("the directory exists");
    let files = files.map(|file| file.expect("the directory can be read").path());
    files.filter(|file| file.file_name().is_some_and(|name| name.len() > 64)).collect()
}

#[tokio::test]
async fn a_missing_chunk_is_refused_and_a_damaged_one_cannot_be_read() {
    let actions = [ScriptAction::Append(vec![1; 30]), ScriptAction::Keep(0), ScriptAction::Compact];
    let (disk, script) = written(&actions).await;
    let base = script.contents().durable.log.base();
    let chunk = chunks(&disk).pop().expect("the snapshot has a chunk");
    let name = chunk.file_name().and_then(|name| name.to_str()).expect("the name is a hash");
    let mut bytes = fs::read(&chunk).expect("the file exists");
    bytes[7] ^= 1;
    fs::write(&chunk, &bytes).expect("the file can be written");
    let storage = disk.open().expect("the snapshot is read later");
    let state = storage.state(base).expect("the log begins with a snapshot");
    let said = state.bytes.to_vec().expect_err("the chunk is damaged").to_string();
    assert!(said.contains(&format!("chunk {name} of the snapshot is damaged")), "{said}");
    storage.close().await;
    fs::remove_file(&chunk).expect("the file exists");
    let said = refusal(&disk, options());
    assert!(said.contains(&format!("its chunk {name} is missing")), "{said}");
}

#[tokio::test]
async fn snapshots_share_chunks_and_obsolete_chunks_are_removed() {
    let disk = Copies::new();
    let mut storage = disk.open().expect("the directory is new");
    let mut script = Script::new(storage.recovered(), 1);
    let mut all = BTreeSet::new();
    for _ in 0..20 {
        let actions =
            [ScriptAction::Append(vec![1; 5]), ScriptAction::Keep(0), ScriptAction::Compact];
        perform(&mut storage, &mut script, &actions).await;
        all.extend(chunks(&disk));
    }
    let (last, left) = (script.contents().durable.log.base(), chunks(&disk).len());
    let state = storage.state(last).expect("the log begins with a snapshot");
    assert!(state.bytes.to_vec().is_ok(), "no chunk is removed that is needed");
    // Each snapshot has at most five chunks.
    assert!(left <= 10 && all.len() > 20, "{left} of {} chunks are left", all.len());
    storage.close().await;
}
