//! Snapshots, backups and restores over HTTP.
//!
//! A restore passes the keys through the log in slices, and every node keeps them aside. One last entry makes
//! all of them visible, once the checksum of the backup has proved right.

use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use axum::Json;
use axum::body::{Body, Bytes};
use axum::extract::{RawQuery, State};
use http_body_util::BodyExt;
use serde_bytes::Bytes as Text;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};
use tokio::task::{JoinSet, spawn_blocking};
use tokio::time::timeout;

use super::lineage::{BackupOrigin, BackupSummary};
use super::report::{AcceptedReplays, Restored, SnapshotTaken};
use super::stream::{self, PieceReader, STALL};
use super::{Admin, Refused};
use crate::serve::metrics::DiskUse;
use crate::serve::proposals::{Caller, Proposals, Unanswered};
use crate::store::backup::{self, BackupItem};
use crate::store::operation::StoreOperation;
use crate::store::part::KeyPart;
use crate::store::restore::RestoreStep;

/// The most backups and restores at a time. Each may keep a version of all data in memory.
pub(crate) const MOST_TRANSFERS: usize = 4;
/// The bytes of a slice. A longer entry would need several rounds of replication.
const SLICE_BYTES: usize = 60 << 10;
/// So many slices are on their way at a time. More would keep the entries of clients waiting.
const SLICES: usize = 8;
/// How long a step waits for a leader, or for the state machine.
const PATIENCE: Duration = Duration::from_secs(60);

type KeySlice = Vec<BackupItem>;

/// Takes a snapshot at this node, so that it can compact its log.
pub(super) async fn snapshot(
    State(admin): State<Arc<Admin>>,
) -> Result<Json<SnapshotTaken>, Refused> {
    let last = admin.node.snapshot().await.map_err(Refused::unavailable)?;
    Ok(Json(SnapshotTaken { id: admin.node.id().0, snapshot: last.0 }))
}

/// Accepts the keys of the members whose replay contradicts their log.
pub(super) async fn accept_replay(
    State(admin): State<Arc<Admin>>,
) -> Result<Json<AcceptedReplays>, Refused> {
    let accepted = admin.node.comparison().contradicted.iter().map(|id| id.0).collect();
    if !admin.node.accept_replay().await.map_err(Refused::unavailable)? {
        return Err(Refused::conflict(
            "nothing was accepted, because this node knows of no member whose keys have changed in a restart",
        ));
    }
    Ok(Json(AcceptedReplays { accepted }))
}

/// Sends a backup of all keys. It contains every write that was acknowledged before the request. With the query
/// `differing`, a node whose state differs sends its own keys.
pub(super) async fn backup(
    State(admin): State<Arc<Admin>>,
    RawQuery(query): RawQuery,
) -> Result<Body, Refused> {
    let turn = admin.transfer_turn()?;
    let wants_own_keys = query.as_deref() == Some("differing");
    if wants_own_keys && !admin.node.state_differs() {
        return Err(Refused::conflict("this node's keys do not differ: take an ordinary backup"));
    }
    if !wants_own_keys {
        admin.proposals.catch_up(&Caller::server()).await.map_err(Refused::unavailable)?;
    }

    let data = admin.proposals.store.now();
    let node = &admin.node;
    let origin =
        BackupOrigin::new(node.founding(), node.id(), &node.directories(), node.view().term, &data);
    let side = if wants_own_keys { backup::DIFFERING } else { b"" };
    Ok(stream::body(move |out| {
        let _turn = turn;
        data.write_backup_from(&[&origin.to_bytes(), side].concat(), out)
    }))
}

/// Sets all keys of a backup, or none. Unless the query is `overwrite`, the cluster must have no keys.
pub(super) async fn restore(
    State(admin): State<Arc<Admin>>,
    RawQuery(query): RawQuery,
    mut body: Body,
) -> Result<Json<Restored>, Refused> {
    let (sender, pieces) = mpsc::channel(4);
    // Reads to the end even after a refusal, because the operator's tool sends before it listens.
    let receive = async move {
        while let Ok(Some(Ok(frame))) = timeout(STALL, body.frame()).await {
            let _ = sender.send(frame.into_data().unwrap_or_default()).await;
        }
    };

    let reader = PieceReader { pieces, rest: Bytes::new() };
    let overwrite = query.as_deref() == Some("overwrite");
    let ((), keys) = tokio::join!(receive, load(&admin, reader, overwrite));
    Ok(Json(Restored { keys: keys? }))
}

/// Returns the number of keys that were restored.
async fn load(admin: &Admin, backup: PieceReader, overwrite: bool) -> Result<u64, Refused> {
    let _turn = admin.transfer_turn()?;
    let proposals = &admin.proposals;

    // Before level 4, a key that has expired in the backup would remove a live key of its name.
    let level = proposals.learn_level(&Caller::server()).await.map_err(Refused::unavailable)?;
    if overwrite && level < 4 {
        return Err(not_restored(
            "--overwrite needs all members to be upgraded. Start, upgrade or remove the others",
        ));
    }

    let id = proposals.store.waiting().unique();
    let mut open = OpenRestore(Some((Arc::clone(proposals), id)));

    step(proposals, id, RestoreStep::Begin { overwrite }).await?;
    let summary = stage_all(proposals, id, backup).await?;
    let restored = step(proposals, id, RestoreStep::Finish { overwrite }).await?;
    let keys = restored.unwrap_or(summary.keys);

    open.0 = None;
    let lineage = Arc::clone(&admin.lineage);
    // The keys are restored, even if this node's disk hangs.
    let _ = timeout(super::PATIENCE, spawn_blocking(move || lineage.note_restore(summary))).await;
    Ok(keys)
}

/// Has every node keep all keys of the backup aside.
async fn stage_all(
    proposals: &Arc<Proposals>,
    id: u64,
    backup: PieceReader,
) -> Result<BackupSummary, Refused> {
    let (sender, mut slices) = mpsc::channel(1);
    let reading = spawn_blocking(move || cut(backup, &sender));

    let mut sent = JoinSet::new();
    while let Some(slice) = slices.recv().await {
        // A slice with a long value goes alone.
        let is_long = slice.last().is_some_and(|item| length(item) > 4 * SLICE_BYTES);
        settle(&mut sent, if is_long { 0 } else { SLICES - 1 }).await?;

        let proposals = Arc::clone(proposals);
        sent.spawn(async move { stage(&proposals, id, &slice).await });
    }
    settle(&mut sent, 0).await?;

    let summary = reading.await.map_err(io::Error::other).flatten();
    summary.map_err(not_restored)
}

/// Has every node keep the items aside.
async fn stage(proposals: &Proposals, id: u64, slice: &[BackupItem]) -> Result<(), Refused> {
    let mut keys = Vec::new();
    let mut parts = Vec::new();
    for item in slice {
        match item {
            BackupItem::Key((key, value, end)) => {
                keys.push((Text::new(key), Text::new(value), *end))
            }
            BackupItem::Part(bytes) => {
                parts.push(KeyPart::from_bytes(bytes).map_err(not_restored)?)
            }
        }
    }

    if !keys.is_empty() {
        step(proposals, id, RestoreStep::Keys(keys)).await?;
    }
    if !parts.is_empty() {
        step(proposals, id, RestoreStep::Parts(parts)).await?;
    }
    Ok(())
}

/// The bytes of an item in the log.
fn length(item: &BackupItem) -> usize {
    match item {
        // Two lengths and an end take up to 20 bytes.
        BackupItem::Key((key, value, _)) => key.len() + value.len() + 20,
        BackupItem::Part(bytes) => bytes.len(),
    }
}

/// Cuts the keys of a backup into slices.
fn cut(backup: PieceReader, slices: &mpsc::Sender<KeySlice>) -> io::Result<BackupSummary> {
    let send =
        |slice| slices.blocking_send(slice).map_err(|_| io::Error::other("the restore has ended"));

    let mut slice = Vec::new();
    let mut bytes = 0;
    let frame = backup::read_with_frame(backup, |item| {
        let length = length(&item);
        if bytes + length > SLICE_BYTES && bytes > 0 {
            send(std::mem::take(&mut slice))?;
            bytes = 0;
        }
        slice.push(item);
        bytes += length;
        Ok(())
    })?;

    send(slice)?;
    Ok(BackupSummary::of(&frame))
}

/// Waits until at most so many slices are on their way.
async fn settle(sent: &mut JoinSet<Result<(), Refused>>, most: usize) -> Result<(), Refused> {
    while sent.len() > most
        && let Some(outcome) = sent.join_next().await
    {
        outcome.map_err(Refused::unavailable)??;
    }
    Ok(())
}

/// Returns the number of keys that the step has restored, if the store counts them.
async fn step(
    proposals: &Proposals,
    id: u64,
    step: RestoreStep<'_>,
) -> Result<Option<u64>, Refused> {
    let is_last = matches!(step, RestoreStep::Finish { .. });
    let caller = Caller { patience: PATIENCE, ..Caller::server() };

    match proposals.log(vec![StoreOperation::Restore { id, step }], &caller).await {
        Ok(reply) if reply.starts_with(b"+") => Ok(None),
        Ok(reply) if reply.starts_with(b":") => {
            Ok(String::from_utf8_lossy(&reply[1..]).trim_end().parse().ok())
        }
        Ok(reply) if reply.starts_with(b"-OOM") => {
            Err(not_restored("the keys do not fit into --max-memory"))
        }
        Ok(reply) => {
            let error = String::from_utf8_lossy(&reply);
            Err(not_restored(error.trim_start_matches("-ERR ").trim_end()))
        }
        Err(Unanswered::Unknown(_)) if is_last => Err(Refused::unavailable(
            "either all keys or none were restored: look at `quorate status`",
        )),
        Err(_) => Err(Refused::unavailable("nothing was restored: look at `quorate status`")),
    }
}

fn not_restored(why: impl std::fmt::Display) -> Refused {
    Refused::conflict(format!("nothing was restored: {why}"))
}

/// Frees the keys of a restore that does not finish. If this fails too, they expire.
struct OpenRestore(Option<(Arc<Proposals>, u64)>);

impl Drop for OpenRestore {
    fn drop(&mut self) {
        if let Some((proposals, id)) = self.0.take() {
            tokio::spawn(async move { step(&proposals, id, RestoreStep::Abandon).await.is_ok() });
        }
    }
}

impl Admin {
    fn transfer_turn(&self) -> Result<OwnedSemaphorePermit, Refused> {
        let busy = format!(
            "this node serves {MOST_TRANSFERS} backups and restores already: try again later"
        );
        Arc::clone(&self.transfers).try_acquire_owned().map_err(|_| Refused::unavailable(busy))
    }
}

/// `None` if the disk does not answer within a second. It is asked only once at a time.
pub(super) async fn disk_use(directory: &Path) -> Option<DiskUse> {
    static TURN: Semaphore = Semaphore::const_new(1);
    let directory = directory.to_owned();

    let ask = async {
        let turn = TURN.acquire().await.ok()?;
        let look = move || {
            // The thread keeps the turn, even after the timeout.
            let _turn = turn;
            let disk = rustix::fs::statvfs(&directory).ok()?;
            let free = disk.f_bavail.saturating_mul(disk.f_frsize);
            Some(DiskUse { used: bytes_in(&directory), free })
        };
        spawn_blocking(look).await.ok()?
    };

    timeout(Duration::from_secs(1), ask).await.ok()?
}

/// The bytes of all files in a directory.
pub(super) fn bytes_in(directory: &Path) -> u64 {
    let Ok(files) = std::fs::read_dir(directory) else { return 0 };
    files
        .flatten()
        .map(|file| match file.metadata() {
            Ok(it) if it.is_dir() => bytes_in(&file.path()),
            Ok(it) => it.len(),
            // The file has just been removed.
            Err(_) => 0,
        })
        .sum()
}
