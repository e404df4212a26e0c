//! Serves one client: reads its requests, executes those that came together in one batch, and
//! replies in their order.

use std::io;
use std::sync::Arc;

use quorate::ReadLevel;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::sync::watch;

use super::commands;
use super::proposals::Proposals;
use crate::resp::{self, RespReplies};
use crate::store::operation::StoreOperation;
use crate::time;

/// Operations of one client are written to the log in batches of about this size. A longer entry
/// would need several rounds of replication.
const BATCH_BYTES: usize = 48 << 10;
/// The buffer for requests grows by this much.
const READ_BYTES: usize = 16 << 10;

/// A client, and what it has chosen for its connection.
pub(super) struct Connection {
    pub(super) id: u64,
    pub(super) proposals: Arc<Proposals>,
    pub(super) replies: RespReplies,
    pub(super) level: ReadLevel,
    /// The requests since `MULTI`.
    pub(super) transaction: Option<Transaction>,
    pub(super) is_over: bool,
}

/// The requests between `MULTI` and `EXEC`.
#[derive(Default)]
pub(super) struct Transaction {
    requests: Vec<u8>,
    is_wrong: bool,
}

/// Operations that wait for the end of their batch.
#[derive(Default)]
struct PendingBatch<'a> {
    operations: Vec<StoreOperation<'a>>,
    bytes: usize,
}

impl Connection {
    pub(super) fn new(id: u64, proposals: Arc<Proposals>) -> Connection {
        let level = proposals.reads;
        let (replies, transaction, is_over) = (RespReplies::default(), None, false);
        Connection { id, proposals, replies, level, transaction, is_over }
    }

    /// Serves the client until it leaves, or until the server stops. A stopping server still answers
    /// the requests that it has read.
    pub(super) async fn serve(
        mut self,
        mut client: TcpStream,
        mut stopping: watch::Receiver<bool>,
    ) -> io::Result<()> {
        client.set_nodelay(true)?;
        let mut buffer = Vec::with_capacity(READ_BYTES);
        loop {
            buffer.reserve(READ_BYTES);
            let read = tokio::select! {
                read = client.read_buf(&mut buffer) => read?,
                _ = stopping.wait_for(|stopping| *stopping) => 0,
            };
            if read == 0 {
                return Ok(());
            }
            let answered = self.answer(&buffer).await;
            client.write_all(&self.replies.bytes).await?;
            self.replies.bytes.clear();
            if self.is_over {
                return client.shutdown().await;
            }
            buffer.drain(..answered);
        }
    }

    /// Answers all complete requests, and returns the number of their bytes.
    async fn answer(&mut self, buffer: &[u8]) -> usize {
        let (mut at, mut waiting) = (0, PendingBatch::default());
        while !self.is_over {
            let (arguments, length) = match resp::request(&buffer[at..]) {
                Ok(Some(request)) => request,
                Ok(None) => break,
                Err(error) => {
                    self.flush(&mut waiting).await;
                    self.replies.error(&format!("ERR {error}"));
                    self.is_over = true;
                    break;
                }
            };
            let request = &buffer[at..at + length];
            at += length;
            let [name, arguments @ ..] = &arguments[..] else { continue };
            let name = String::from_utf8_lossy(name).to_ascii_uppercase();
            let operation = commands::operation(&name, arguments, time::now());
            if let Some(transaction) = &mut self.transaction
                && (operation.is_some() || !matches!(name.as_str(), "EXEC" | "DISCARD" | "QUIT"))
            {
                transaction.add(request, &name, operation, &mut self.replies);
                continue;
            }
            match operation {
                Some(Ok(operation)) => {
                    waiting.operations.push(operation);
                    waiting.bytes += length;
                    if waiting.bytes >= BATCH_BYTES {
                        self.flush(&mut waiting).await;
                    }
                }
                other => {
                    self.flush(&mut waiting).await;
                    match other {
                        Some(Err(wrong)) => self.replies.error(&wrong),
                        _ => self.answer_for_connection(&name, arguments).await,
                    }
                }
            }
        }
        self.flush(&mut waiting).await;
        at
    }

    /// Executes the operations that wait, and replies to them.
    async fn flush(&mut self, waiting: &mut PendingBatch<'_>) {
        let operations = std::mem::take(waiting).operations;
        let count = operations.len();
        if count == 0 {
            return;
        }
        match self.proposals.execute(operations, self.replies.protocol, self.level).await {
            Ok(replies) => self.replies.bytes.extend_from_slice(&replies),
            Err(error) => (0..count).for_each(|_| self.replies.error(&error.to_string())),
        }
    }

    /// `EXEC`: executes the requests since `MULTI` in one log entry, so all or nothing.
    pub(super) async fn execute_transaction(&mut self, transaction: Transaction) {
        if transaction.is_wrong {
            let error = "EXECABORT Transaction discarded because of previous errors.";
            return self.replies.error(error);
        }
        let (mut requests, mut operations) = (&transaction.requests[..], Vec::new());
        while let Ok(Some((arguments, length))) = resp::request(requests) {
            requests = &requests[length..];
            let [name, arguments @ ..] = &arguments[..] else { continue };
            let name = String::from_utf8_lossy(name).to_ascii_uppercase();
            operations
                .extend(commands::operation(&name, arguments, time::now()).and_then(Result::ok));
        }
        let count = operations.len();
        if count == 0 {
            return self.replies.array(0);
        }
        match self.proposals.execute(operations, self.replies.protocol, self.level).await {
            Ok(replies) => {
                self.replies.array(count);
                self.replies.bytes.extend_from_slice(&replies);
            }
            Err(error) => self.replies.error(&error.to_string()),
        }
    }
}

impl Transaction {
    fn add(
        &mut self,
        request: &[u8],
        name: &str,
        operation: Option<Result<StoreOperation<'_>, String>>,
        replies: &mut RespReplies,
    ) {
        let wrong = match operation {
            Some(Ok(_)) if self.requests.len() + request.len() > resp::LONGEST_REQUEST => {
                "ERR the transaction is too long".to_owned()
            }
            Some(Ok(_)) => {
                self.requests.extend_from_slice(request);
                return replies.simple("QUEUED");
            }
            Some(Err(wrong)) => wrong,
            None => format!("ERR '{}' is not possible in a transaction", name.to_lowercase()),
        };
        self.is_wrong = true;
        replies.error(&wrong);
    }
}
