//! Backups and restores over HTTP.

use std::io::{self, Write};
use std::path::Path;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use axum::Json;
use axum::body::{Body, Bytes};
use axum::extract::{RawQuery, State};
use hyper::body::Frame;
use tokio::sync::mpsc;

use super::report::Restored;
use super::{Admin, Refused};
use crate::resp::RespVersion;
use crate::store::operation::{Expiry, StoreOperation};
use crate::store::{backup, count};

/// A restore writes batches of about this size to the log.
const BATCH_BYTES: usize = 1 << 20;

/// Sends a backup of all keys. It contains every write that was acknowledged before the request.
pub(super) async fn backup(State(admin): State<Arc<Admin>>) -> Result<Body, Refused> {
    admin.proposals.read(admin.proposals.reads).await.map_err(Refused::unavailable)?;
    let data = admin.proposals.store.now();
    let (sender, pieces) = mpsc::channel(4);
    tokio::task::spawn_blocking(move || {
        let out = io::BufWriter::with_capacity(64 << 10, BackupWriter(sender.clone()));
        if let Err(error) = backup::write(&data, out) {
            // The operator's tool sees that the backup is incomplete.
            let _ = sender.blocking_send(Err(error));
        }
    });
    Ok(Body::new(BackupBody(pieces)))
}

/// Sets all keys of a backup. Unless the query is `overwrite`, the cluster must have no keys.
pub(super) async fn restore(
    State(admin): State<Arc<Admin>>,
    RawQuery(query): RawQuery,
    bytes: Bytes,
) -> Result<Json<Restored>, Refused> {
    let read = tokio::task::spawn_blocking(move || backup::read(&bytes)).await;
    let data = read.map_err(io::Error::other).flatten().map_err(Refused::conflict)?;
    admin.proposals.read(admin.proposals.reads).await.map_err(Refused::unavailable)?;
    let present = admin.proposals.store.now().len();
    if present > 0 && query.as_deref() != Some("overwrite") {
        return Err(Refused::conflict(format!(
            "the cluster has {}: restore into an empty one, or use --overwrite",
            count(present as u64)
        )));
    }
    let (mut batch, mut bytes) = (Vec::new(), 0);
    let mut all = data.all().peekable();
    while let Some((key, value, end)) = all.next() {
        bytes += key.len() + value.len();
        batch.push(StoreOperation::put(key, value, end.map_or(Expiry::Never, Expiry::At)));
        if bytes >= BATCH_BYTES || all.peek().is_none() {
            let batch = std::mem::take(&mut batch);
            let set =
                admin.proposals.execute(batch, RespVersion::Resp2, admin.proposals.reads).await;
            set.map_err(|error| {
                Refused::unavailable(format!("{error}. Some keys are restored: use --overwrite"))
            })?;
            bytes = 0;
        }
    }
    Ok(Json(Restored { keys: data.len() as u64 }))
}

/// The bytes of all files in a directory.
pub(super) fn bytes_in(directory: &Path) -> u64 {
    let files = std::fs::read_dir(directory).into_iter().flatten().flatten();
    files
        .map(|file| match file.metadata() {
            Ok(it) if it.is_dir() => bytes_in(&file.path()),
            Ok(it) => it.len(),
            // The file has just been removed.
            Err(_) => 0,
        })
        .sum()
}

/// Passes what a thread writes on to a connection.
struct BackupWriter(mpsc::Sender<io::Result<Bytes>>);

impl Write for BackupWriter {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let sent = self.0.blocking_send(Ok(Bytes::copy_from_slice(bytes)));
        sent.map(|()| bytes.len()).map_err(|_| io::ErrorKind::BrokenPipe.into())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// The other end of [`BackupWriter`].
struct BackupBody(mpsc::Receiver<io::Result<Bytes>>);

impl hyper::body::Body for BackupBody {
    type Data = Bytes;
    type Error = io::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<io::Result<Frame<Bytes>>>> {
        self.0.poll_recv(context).map(|piece| piece.map(|piece| piece.map(Frame::data)))
    }
}
