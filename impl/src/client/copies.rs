//! Fetches another member's copy of a typed value, and compares it with this node's copy.

use std::sync::Arc;
use std::time::Duration;

use quorate_spec::{Index, NodeId};
use serde::{Deserialize, Serialize};
use tokio::task::spawn_blocking;
use tokio::time::timeout;
use tracing::{Span, warn};
use xxhash_rust::xxh3::xxh3_64;

use super::membership::Errand;
use super::shared::SharedParts;
use crate::machine::comparison::Finding;
use crate::machine::comparison::standing::ValueCopy;
use crate::machine::typed::TypedParts;
use crate::runtime::background::slowly;
use crate::runtime::host::off_runtime;

/// The bytes of a copy in one answer. Forwarded commands use the same connection, and wait behind them.
const PIECE: usize = 128 << 10;
/// A member's copy may have this many bytes, or so many times the bytes of this node's copy.
const LONGEST_COPY: u64 = 1 << 30;
const MOST_GROWTH: u64 = 4;
/// How long one piece may take.
const PATIENCE: Duration = Duration::from_secs(10);

/// Asks for the piece of a copy that begins at `offset`.
#[derive(Clone, Copy, Serialize, Deserialize)]
pub(super) struct PieceRequest {
    mark: Index,
    offset: u64,
}

/// Precedes each piece. A member that restarts may encode the same value with other bytes.
#[derive(Clone, Copy, PartialEq, Serialize, Deserialize)]
struct CopyHead {
    length: u64,
    checksum: u64,
}

impl SharedParts {
    /// `None` if one of the two copies is not at hand.
    pub(super) async fn examine(&self, mark: Index, other: NodeId) -> Option<Finding> {
        let typed = self.typed.clone()?;
        let own = self.own_copy(mark)?;
        let (theirs, checksum) = self.fetch_copy(mark, other).await?;

        let span = Span::current();
        let work = move || {
            let _within = span.enter();
            if xxh3_64(&theirs) != checksum {
                return None;
            }
            Some(off_runtime(|| slowly(|| compare(&typed, &own, &theirs, other))))
        };
        // The program's `Deserialize` may panic.
        spawn_blocking(work).await.unwrap_or(Some(Finding::Unknown))
    }

    /// Answers a request. The answer is empty if the node has no such copy, or if no member asks.
    pub(super) fn piece_of_copy(&self, from: NodeId, request: PieceRequest) -> Vec<u8> {
        let copy = self.own_copy(request.mark).filter(|_| self.members.contains(from));
        copy.and_then(|copy| piece_of(&copy, request.offset)).unwrap_or_default()
    }

    fn own_copy(&self, mark: Index) -> Option<Arc<ValueCopy>> {
        self.comparison.standing.look(|it| it.copy_at(mark).cloned())
    }

    /// Returns the bytes, and the checksum that their owner has named.
    async fn fetch_copy(&self, mark: Index, other: NodeId) -> Option<(Vec<u8>, u64)> {
        let mut bytes = Vec::new();
        let mut first = None;

        loop {
            let request = Errand::Copy(PieceRequest { mark, offset: bytes.len() as u64 });
            let answer = self.forwarder.as_ref()?.send_errand(other, request.to_bytes());
            let answer = timeout(PATIENCE, answer).await.ok()?.ok()?;
            let (head, piece) = postcard::take_from_bytes::<CopyHead>(&answer).ok()?;

            // The examination ends with the round.
            let own = self.own_copy(mark)?.bytes.len() as u64;
            if head.length > LONGEST_COPY.max(MOST_GROWTH * own) {
                return None;
            }

            let missing = usize::try_from(head.length).ok()?.checked_sub(bytes.len())?;
            if *first.get_or_insert(head) != head || piece.is_empty() || piece.len() > missing {
                return None;
            }
            bytes.try_reserve_exact(missing).ok()?;
            bytes.extend_from_slice(piece);

            if piece.len() == missing {
                return Some((bytes, head.checksum));
            }
        }
    }
}

fn piece_of(copy: &ValueCopy, offset: u64) -> Option<Vec<u8>> {
    let rest = copy.bytes.get(usize::try_from(offset).ok()?..)?;
    let head = CopyHead { length: copy.bytes.len() as u64, checksum: copy.checksum };

    let mut answer = postcard::to_vec(&head).expect("all lengths are known");
    answer.extend_from_slice(&rest[..rest.len().min(PIECE)]);
    Some(answer)
}

fn compare(typed: &TypedParts, own: &ValueCopy, theirs: &[u8], member: NodeId) -> Finding {
    match typed.same_values(&own.bytes, theirs, &own.dropped_fields.paths()) {
        Ok(true) => Finding::Same,
        Ok(false) => Finding::Different,
        Err(why) => {
            warn!(
                %member, why,
                "this program cannot compare its value with a member's value, so neither node is \
                 accused. That is normal only during an upgrade"
            );
            Finding::Unknown
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_bytes_of_a_request_and_of_a_piece_never_change() {
        let request = Errand::Copy(PieceRequest { mark: Index(7), offset: 1 });
        assert_eq!(request.to_bytes(), [5, 7, 1]);

        let dropped_fields = Default::default();
        let copy = ValueCopy { bytes: b"abc".to_vec(), checksum: 9, dropped_fields };
        assert_eq!(piece_of(&copy, 1), Some(b"\x03\x09bc".to_vec()));
        assert_eq!(piece_of(&copy, 4), None);
    }
}
