//! Queues for received packets and letters. They are bounded in number and in bytes, because one
//! packet may be as long as a frame.
//!
//! Senders get room in the order in which they ask for it. Each connection sends one item at a
//! time, so a busy connection cannot starve the others, and short items cannot overtake a long one
//! forever. An item that is longer than the whole inbox waits until the inbox is empty. When the
//! inbox is dropped, nobody waits for it any more.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use quorate_spec::NodeId;
use thiserror::Error;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};

use crate::runtime::lock::PlainSize;
use crate::storage::record::Payload;
use crate::transport::Packet;

/// An item that counts by its size.
pub trait Weighed {
    /// The approximate size in memory, in bytes.
    fn bytes(&self) -> usize;
}

/// The bytes that every item counts in addition to its contents.
const OVERHEAD: usize = 128;

impl Weighed for Packet {
    fn bytes(&self) -> usize {
        OVERHEAD + OVERHEAD / 2 * self.records.len() + self.contents_len()
    }
}

impl Weighed for Payload {
    fn bytes(&self) -> usize {
        weight(self)
    }
}

/// The size of these bytes once they are a payload.
pub(crate) fn weight(bytes: &[u8]) -> usize {
    OVERHEAD + bytes.len()
}

/// A letter and its sender.
impl Weighed for (NodeId, Payload) {
    fn bytes(&self) -> usize {
        self.1.bytes()
    }
}

/// The largest size of an inbox, in bytes.
pub(crate) const MOST_BYTES: usize = u32::MAX as usize;

/// Creates an inbox for at most `most` items, which may have `bytes` bytes in total.
#[must_use]
pub fn inbox<T: Weighed>(most: usize, bytes: usize) -> (InboxSender<T>, Inbox<T>) {
    let (sender, items) = mpsc::channel(most.max(1));
    let bytes = u32::try_from(bytes.max(1)).unwrap_or(u32::MAX);
    let room = Arc::new(Semaphore::new(bytes as usize));

    let level = Level { items: Arc::default(), room: Arc::clone(&room), bytes };
    (InboxSender { items: sender, level: level.clone() }, Inbox { items, level })
}

/// The receiving end of an inbox. Items come out in the order of arrival.
#[derive(Debug)]
pub struct Inbox<T> {
    items: mpsc::Receiver<(T, InboxSlot)>,
    level: Level,
}

/// The sending end of an inbox. Clones send to the same inbox.
#[derive(Debug)]
pub struct InboxSender<T> {
    items: mpsc::Sender<(T, InboxSlot)>,
    level: Level,
}

/// Shows how full an inbox is. Clones show the same inbox.
#[derive(Clone, Debug)]
pub struct Level {
    items: Arc<PlainSize>,
    room: Arc<Semaphore>,
    bytes: u32,
}

/// Why an inbox did not accept an item.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Error)]
pub enum NotTaken {
    /// The inbox has no room at the moment.
    #[error("the inbox is full")]
    Full,
    /// The receiving end was dropped.
    #[error("the receiver of the inbox was dropped")]
    Gone,
}

/// Reserved bytes in an inbox. Dropping this frees them.
#[derive(Debug)]
pub(crate) struct Reservation(OwnedSemaphorePermit);

/// The place of an item in the inbox. Dropping it frees the place.
#[derive(Debug)]
struct InboxSlot {
    items: Arc<PlainSize>,
    _bytes: OwnedSemaphorePermit,
}

impl Drop for InboxSlot {
    fn drop(&mut self) {
        self.items.fetch_sub(1, Ordering::Relaxed);
    }
}

impl<T: Weighed> InboxSender<T> {
    /// Sends the item as soon as there is room.
    ///
    /// # Errors
    /// [`NotTaken::Gone`] if the receiving end was dropped.
    pub async fn send(&self, item: T) -> Result<(), NotTaken> {
        let room = self.room(item.bytes()).await?;
        self.put(item, room).await
    }

    /// Waits until this many bytes are free, and reserves them for an item that does not exist yet.
    pub(crate) async fn room(&self, bytes: usize) -> Result<Reservation, NotTaken> {
        let bytes = self.level.share(bytes);
        let room = Arc::clone(&self.level.room).acquire_many_owned(bytes).await;
        room.map(Reservation).map_err(|_| NotTaken::Gone)
    }

    /// Sends an item for which room was reserved.
    pub(crate) async fn put(&self, item: T, room: Reservation) -> Result<(), NotTaken> {
        let place = self.level.place(room.0);
        self.items.send((item, place)).await.map_err(|_| NotTaken::Gone)
    }

    /// Sends the item if there is room now.
    ///
    /// # Errors
    /// The item was dropped. The error says why.
    pub fn try_send(&self, item: T) -> Result<(), NotTaken> {
        self.try_send_with(item.bytes(), || item)
    }

    /// Creates and sends an item of this size, if there is room now.
    pub(crate) fn try_send_with(
        &self,
        bytes: usize,
        make: impl FnOnce() -> T,
    ) -> Result<(), NotTaken> {
        let bytes = self.level.share(bytes);
        let Ok(room) = Arc::clone(&self.level.room).try_acquire_many_owned(bytes) else {
            let is_gone = self.level.room.is_closed();
            return Err(if is_gone { NotTaken::Gone } else { NotTaken::Full });
        };

        let place = self.level.place(room);
        self.items.try_send((make(), place)).map_err(|error| match error {
            mpsc::error::TrySendError::Full(_) => NotTaken::Full,
            mpsc::error::TrySendError::Closed(_) => NotTaken::Gone,
        })
    }

    /// How full the inbox is.
    #[must_use]
    pub fn level(&self) -> Level {
        self.level.clone()
    }
}

impl<T> Clone for InboxSender<T> {
    fn clone(&self) -> InboxSender<T> {
        InboxSender { items: self.items.clone(), level: self.level.clone() }
    }
}

impl<T> Inbox<T> {
    /// Returns the oldest item, or waits for one. Returns `None` once no more items can arrive.
    /// Dropping the future loses no item.
    pub async fn recv(&mut self) -> Option<T> {
        self.items.recv().await.map(|(item, _place)| item)
    }

    /// Like [`recv`](Self::recv), for an item that should go on to `next`. Also ends when that inbox is dropped.
    pub(super) async fn recv_for(&mut self, next: &InboxSender<T>) -> Option<T> {
        tokio::select! {
            biased;
            () = next.items.closed() => None,
            item = self.recv() => item,
        }
    }

    /// Returns the oldest item, or `None` if the inbox is empty.
    pub fn try_recv(&mut self) -> Option<T> {
        self.items.try_recv().ok().map(|(item, _place)| item)
    }

    /// How full the inbox is.
    #[must_use]
    pub fn level(&self) -> Level {
        self.level.clone()
    }
}

impl<T> Drop for Inbox<T> {
    fn drop(&mut self) {
        // Wakes the senders that wait for room. They would wait forever otherwise.
        self.level.room.close();
    }
}

impl Level {
    /// The number of items in the inbox.
    #[must_use]
    pub fn items(&self) -> usize {
        self.items.load(Ordering::Relaxed)
    }

    /// The bytes of these items. An item that is longer than the whole inbox counts as the whole
    /// inbox.
    #[must_use]
    pub fn bytes(&self) -> usize {
        self.bytes as usize - self.room.available_permits()
    }

    /// The room that an item of this size takes. It is never more than the whole inbox.
    fn share(&self, bytes: usize) -> u32 {
        u32::try_from(bytes).unwrap_or(u32::MAX).min(self.bytes)
    }

    fn place(&self, bytes: OwnedSemaphorePermit) -> InboxSlot {
        self.items.fetch_add(1, Ordering::Relaxed);
        InboxSlot { items: Arc::clone(&self.items), _bytes: bytes }
    }
}

#[cfg(test)]
mod tests {
    use std::task::Poll;
    use std::time::Duration;

    use tokio::task::JoinSet;
    use tokio::time::timeout;

    use super::*;

    fn letter(bytes: usize) -> Payload {
        vec![7; bytes - OVERHEAD].into()
    }

    /// Polls the future once. Returns whether it has finished.
    async fn is_over<F: Future + Unpin>(future: &mut F) -> bool {
        std::future::poll_fn(|context| {
            Poll::Ready(std::pin::Pin::new(&mut *future).poll(context).is_ready())
        })
        .await
    }

    #[tokio::test]
    async fn an_inbox_bounds_the_number_and_bytes_of_its_letters() {
        let (sender, mut inbox) = inbox(3, 1_000);
        for bytes in [300, 400, 300] {
            assert_eq!(sender.try_send(letter(bytes)), Ok(()));
        }
        let level = inbox.level();
        assert_eq!((level.items(), level.bytes()), (3, 1_000));
        assert_eq!(sender.try_send(letter(128)), Err(NotTaken::Full));
        assert_eq!(inbox.recv().await, Some(letter(300)));
        assert_eq!((level.items(), level.bytes()), (2, 700));
        assert_eq!(sender.try_send(letter(301)), Err(NotTaken::Full), "bytes");
        assert_eq!(sender.try_send(letter(128)), Ok(()));
        assert_eq!(sender.try_send(letter(128)), Err(NotTaken::Full), "pieces");
        assert_eq!(inbox.try_recv(), Some(letter(400)));
        drop(inbox);
        assert_eq!(sender.try_send(letter(128)), Err(NotTaken::Gone));
    }

    #[tokio::test]
    async fn a_letter_longer_than_the_inbox_is_accepted_alone() {
        let (sender, mut inbox) = inbox(10, 1_000);
        assert_eq!(sender.try_send(letter(200)), Ok(()));
        assert_eq!(sender.try_send(letter(50_000)), Err(NotTaken::Full));
        let mut long = Box::pin(sender.send(letter(50_000)));
        assert!(!is_over(&mut long).await);
        assert_eq!(inbox.recv().await, Some(letter(200)));
        assert!(is_over(&mut long).await);
        assert_eq!(sender.try_send(letter(128)), Err(NotTaken::Full));
        assert_eq!(inbox.recv().await, Some(letter(50_000)));
        assert_eq!(sender.try_send(letter(200)), Ok(()));
    }

    #[tokio::test]
    async fn a_busy_sender_cannot_starve_another_one() {
        let (sender, mut inbox) = inbox(10, 1_000);
        // One sender never stops, and another one has a long item.
        let mut loud = JoinSet::new();
        let flood = sender.clone();
        loud.spawn(async move { while flood.send(letter(128)).await.is_ok() {} });
        while sender.level().bytes() < 800 {
            tokio::task::yield_now().await;
        }
        let quiet = tokio::spawn(async move { sender.send(letter(900)).await });
        let mut before = 0;
        while inbox.recv().await.is_some_and(|came| came.len() < 500) {
            before += 1;
            assert!(before < 1_000, "it is passed for ever");
        }
        assert_eq!(quiet.await.ok(), Some(Ok(())));
        drop(inbox);
        loud.join_next().await;
    }

    #[tokio::test(start_paused = true)]
    async fn senders_stop_waiting_when_the_inbox_is_closed() {
        let (sender, inbox) = inbox(1, 1_000);
        assert_eq!(sender.try_send(letter(500)), Ok(()));
        let (mut for_bytes, mut for_place) =
            (Box::pin(sender.send(letter(900))), Box::pin(sender.send(letter(128))));
        assert!(!is_over(&mut for_place).await);
        assert!(!is_over(&mut for_bytes).await);
        drop(inbox);
        let long = Duration::from_secs(60);
        assert_eq!(timeout(long, for_bytes).await, Ok(Err(NotTaken::Gone)));
        assert_eq!(timeout(long, for_place).await, Ok(Err(NotTaken::Gone)));
    }
}
