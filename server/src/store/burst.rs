//! Stores messages once for all their subscribers, in the bytes that clients get.

use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

/// The name of a channel, or a pattern.
pub(crate) type Topic = Arc<[u8]>;

/// Messages that came together. They stay until their last subscriber has read them.
pub(super) struct Burst {
    /// A later burst has a higher number.
    pub(super) number: u64,
    /// The channel and the payload of each message, as strings of RESP.
    pub(super) bytes: Box<[u8]>,
    pub(super) topics: Vec<TopicMessages>,
    /// The memory of all bursts.
    used: Arc<AtomicUsize>,
}

/// What the subscribers of one topic get. Never empty.
pub(super) struct TopicMessages {
    /// `None` for a channel.
    pub(super) pattern: Option<Topic>,
    /// Where the messages are in the burst's bytes.
    pub(super) places: Box<[Range<usize>]>,
}

impl Burst {
    /// Adds the burst's memory to `used`, for as long as the burst exists.
    pub(super) fn new(
        number: u64,
        bytes: Vec<u8>,
        topics: Vec<TopicMessages>,
        used: &Arc<AtomicUsize>,
    ) -> Arc<Burst> {
        let burst = Burst { number, bytes: bytes.into(), topics, used: Arc::clone(used) };
        used.fetch_add(burst.memory(), Relaxed);
        Arc::new(burst)
    }

    fn memory(&self) -> usize {
        let topics = self.topics.iter().map(|it| size_of_val(it) + size_of_val(&*it.places));
        size_of::<Burst>() + self.bytes.len() + topics.sum::<usize>()
    }
}

impl Drop for Burst {
    fn drop(&mut self) {
        self.used.fetch_sub(self.memory(), Relaxed);
    }
}
