//! Frees the memory of keys that have ended. The leader does so through the log, in slices, so that other
//! entries pass in between.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::{sleep, timeout};

use super::proposals::Proposals;
use crate::store::operation::StoreOperation;

/// The most keys that one entry removes.
const SLICE: u32 = 1_000;
/// How often a node looks whether it leads.
const LOOK: Duration = Duration::from_millis(250);
/// The pause after a removal, so that keys that end one after the other share log entries.
const PAUSE: Duration = Duration::from_millis(2);
/// So many milliseconds an ended key stays in memory, because a late script may have seen it.
const KEPT: u64 = 2_000;

pub(super) async fn remove_expired(proposals: Arc<Proposals>) {
    let mut next_sweep = proposals.store.next_sweep();
    loop {
        let has_room = proposals.store.now().bytes() < proposals.max_memory / 10 * 9;
        let (sweep, kept) = match has_room {
            true => (StoreOperation::SweepOlder { most: SLICE, millis: KEPT }, KEPT),
            false => (StoreOperation::Sweep(SLICE), 0),
        };

        let now = proposals.now().saturating_sub(kept);
        let next = *next_sweep.borrow_and_update();
        let leads = proposals.node.view().leader == Some(proposals.node.id());
        let next = if leads { next } else { None };

        match next {
            Some(end) if end < now => {
                // After an error the loop tries again.
                let _ = proposals.write(vec![sweep]).await;
                sleep(PAUSE).await;
            }
            next => {
                let left =
                    next.map_or(LOOK, |end| Duration::from_millis((end - now).saturating_add(1)));
                // Ends early if another key is the next one.
                let _ = timeout(left.min(LOOK), next_sweep.changed()).await;
            }
        }
    }
}
