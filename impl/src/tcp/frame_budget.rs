//! Limits the memory for incoming frames of more than 1 MiB, until the node has processed them.
//!
//! All connections share this room, in the order in which they ask for it. Each has one frame at a
//! time, and there is room for at least two frames ([`NetLimits::validate`](super::NetLimits)). So
//! one connection alone can never use all of it. Letters get at most half, because they must not
//! delay packets. So do nodes with unknown addresses, because there may be any number of them.

use std::sync::Arc;

use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use super::fault::Fault;

/// The shared room for long frames.
pub(crate) struct FrameBudget {
    bytes: Arc<Semaphore>,
    letters: Arc<Semaphore>,
    strangers: Arc<Semaphore>,
    half: usize,
}

/// What a long frame is.
#[derive(Clone, Copy)]
pub(crate) enum LongFrame {
    /// A packet from a node whose address is known.
    Packet,
    /// A letter from a node whose address is known.
    Letter,
    /// Anything from a node whose address is unknown.
    FromStranger,
}

/// The room that one frame uses. Dropping it frees the room.
pub(crate) struct FrameReservation(
    #[expect(dead_code, reason = "held")] [Option<OwnedSemaphorePermit>; 2],
);

impl FrameBudget {
    pub(crate) fn new(bytes: usize) -> FrameBudget {
        let half = bytes / 2;
        FrameBudget {
            bytes: Arc::new(Semaphore::new(bytes)),
            letters: Arc::new(Semaphore::new(half)),
            strangers: Arc::new(Semaphore::new(half)),
            half,
        }
    }

    /// Waits until this many bytes are free.
    pub(crate) async fn share(
        &self,
        bytes: usize,
        long: LongFrame,
    ) -> Result<FrameReservation, Fault> {
        // Letters and strangers first wait for their own kind, and delay no other frame meanwhile.
        let of_kind = match long {
            LongFrame::Packet => None,
            LongFrame::Letter => Some(take(&self.letters, bytes.min(self.half)).await?),
            LongFrame::FromStranger => Some(take(&self.strangers, bytes.min(self.half)).await?),
        };
        let of_all = take(&self.bytes, bytes).await?;
        Ok(FrameReservation([of_kind, Some(of_all)]))
    }

    #[cfg(test)]
    pub(crate) fn left(&self) -> usize {
        self.bytes.available_permits()
    }
}

async fn take(room: &Arc<Semaphore>, bytes: usize) -> Result<OwnedSemaphorePermit, Fault> {
    let bytes = u32::try_from(bytes).unwrap_or(u32::MAX);
    // Nobody closes the semaphore.
    Arc::clone(room).acquire_many_owned(bytes).await.map_err(|_| Fault::Closed)
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use tokio::time::timeout;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn strangers_get_at_most_half_of_the_memory_for_long_frames() {
        let (room, long) = (FrameBudget::new(100), Duration::from_secs(60));
        let first = room.share(40, LongFrame::FromStranger).await;
        let mut second = Box::pin(room.share(30, LongFrame::FromStranger));
        assert!(timeout(long, &mut second).await.is_err(), "that would be more than half");
        assert!(
            room.share(60, LongFrame::Packet).await.is_ok(),
            "a known node does not wait for them"
        );
        assert!(room.share(50, LongFrame::Letter).await.is_ok(), "neither do its letters");
        drop(first);
        assert!(timeout(long, &mut second).await.is_ok());
    }
}
