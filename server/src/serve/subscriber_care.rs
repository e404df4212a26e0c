//! What a node does in the background while it has subscribers.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::sleep;

use super::caller::{Caller, NO_LEADER, Unanswered};
use super::proposals::Proposals;

/// How often a node asks whether it still has its cluster.
const PROBE: Duration = Duration::from_millis(250);
/// How often a node looks for keys that have expired.
const LOOK: Duration = Duration::from_millis(20);

/// A node without its cluster gets no messages. Its subscribers must learn that, to go to another node.
pub(super) async fn close_if_cut_off(proposals: Arc<Proposals>) {
    let subscribers = proposals.store.subscribers();
    loop {
        sleep(PROBE).await;

        // Longer than an election takes, which costs no message.
        let caller = Caller { patience: proposals.patience * 3 / 4, ..Caller::server() };
        let has_worked = proposals.store.watch_work();

        if !subscribers.is_empty()
            && let Err(Unanswered::Refused(why)) = proposals.catch_up(&caller).await
        {
            // The probe also waits for this node's own work, such as many keys that expire.
            let is_only_busy =
                why == NO_LEADER && has_worked() && proposals.node.view().leader.is_some();
            if !is_only_busy {
                subscribers.close_all(why);
            }
        }
    }
}

/// Only a log entry lets a key expire. If none comes, this writes an empty one, so the event is on time.
pub(super) async fn hasten_expiry(proposals: Arc<Proposals>) {
    let subscribers = proposals.store.subscribers();
    while subscribers.events.has_expiry() {
        sleep(if subscribers.is_empty() { PROBE } else { LOOK }).await;
        let is_due = || proposals.store.now().next_expiry().is_some_and(|it| it < proposals.now());
        if !subscribers.is_empty() && is_due() {
            // After an error the loop tries again.
            let _ = proposals.write(Vec::new()).await;
        }
    }
}
