//! Removes keys whose time is over. The leader decides by its clock, and says so in the log. So a key
//! disappears at the same log entry on every node, whatever the clocks of the others show.

use std::sync::Arc;
use std::time::Duration;

use quorate::ReadLevel;
use tokio::time::{sleep, timeout};

use super::proposals::Proposals;
use crate::resp::RespVersion;
use crate::store::operation::StoreOperation;
use crate::time;

/// How often a node looks whether it leads.
const LOOK: Duration = Duration::from_secs(1);
/// The pause after a removal, so that keys that end one after the other share log entries.
const PAUSE: Duration = Duration::from_millis(2);

pub(super) async fn remove_expired(proposals: Arc<Proposals>) {
    let mut next_end = proposals.store.next_end();
    loop {
        let (now, next) = (time::now(), *next_end.borrow_and_update());
        let leads = proposals.node.view().leader == Some(proposals.node.id());
        match next {
            Some(end) if leads && end <= now => {
                let remove = vec![StoreOperation::RemoveExpired(now)];
                // After an error the loop tries again.
                let _ = proposals.execute(remove, RespVersion::Resp2, ReadLevel::Stale).await;
                sleep(PAUSE).await;
            }
            next => {
                let left = next.filter(|_| leads).map(|end| Duration::from_millis(end - now));
                // Ends early if another key is the next one.
                let _ = timeout(left.map_or(LOOK, |left| left.min(LOOK)), next_end.changed()).await;
            }
        }
    }
}
