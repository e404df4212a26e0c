//! Tests that a node stops when one of its storage threads panics.

use std::time::Duration;

use quorate_spec::{Configuration, EntryId, Index, NodeId, Term};
use tokio::time::timeout;

use super::log_writer::Job;
use super::{DiskOptions, DiskStorage};
use crate::driver::errors::StopReason;
use crate::memory::Network;
use crate::node::builder::Builder;
use crate::storage::record::MachineState;
use crate::storage::{Storage, StorageError};
use crate::testing::NoState;

/// The snapshot thread panics when it is asked to write the snapshot up to this entry.
pub(super) const PLANTED: Index = Index(0xDEAD);

async fn storage() -> (tempfile::TempDir, DiskStorage) {
    let folder = tempfile::tempdir().expect("a temporary directory can be created");
    let options = DiskOptions::new(7, NodeId(1), Configuration::of([NodeId(1)]));
    let path = folder.path().join("node");
    let builder = Builder::new(NodeId(1));
    builder.create_directory(&path, options.clone(), NoState).await.expect("the directory is new");
    let storage = DiskStorage::open(path, options).expect("the directory is closed");
    (folder, storage)
}

async fn stopped(storage: DiskStorage, harm: impl FnOnce()) -> StopReason {
    let wire = Network::new(7).attach(NodeId(1), 16);
    let node = Builder::new(NodeId(1)).start(storage, wire, NoState).expect("the node starts");
    harm();
    let reason = timeout(Duration::from_secs(20), node.handle().stopped()).await;
    reason.expect("the node stops when its storage panics")
}

#[tokio::test]
async fn a_panic_of_the_log_writer_stops_the_node() {
    let (_folder, storage) = storage().await;
    let jobs = storage.log.jobs.clone();
    let reason = stopped(storage, || drop(jobs.send(Job::Panic))).await;
    assert_eq!(reason, StopReason::Storage(StorageError::WriterGone));
}

#[tokio::test]
async fn a_panic_of_the_snapshot_writer_stops_the_node() {
    let (_folder, mut storage) = storage().await;
    let last = EntryId { term: Term(1), index: PLANTED };
    storage.keep(MachineState { last, bytes: b"state".as_slice().into() });
    let reason = stopped(storage, || ()).await;
    assert_eq!(reason, StopReason::Storage(StorageError::WriterGone));
}
