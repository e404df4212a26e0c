//! Lets the clients of one node share log entries and rounds of reads. An entry or a round costs far more than
//! an operation in it.
//!
//! While a group is on its way, the next one gathers. So a lone client waits for nobody. After a large group,
//! the next one also waits briefly for the clients that were just answered. Otherwise busy clients would form two
//! groups that take turns, and each request would wait for two rounds. That wait lasts while the node is busy with
//! those clients, and then for a share of their round. So it suits any processor, disk and link.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::Mutex;
use tokio::task::{JoinSet, yield_now};
use tokio::time::{Instant, sleep};

use super::caller::Caller;
use super::group_queue::{GroupArrivals, GroupMember};
use super::proposals::Proposals;

/// A longer batch gets an entry of its own.
pub(super) const SHARED_BYTES: usize = 16 << 10;
/// The longest wait for the group before. That one may be far from its quorum, or have none.
const LONGEST_WAIT: Duration = Duration::from_millis(10);
/// The least clients of a large group.
pub(super) const LARGE_GROUP: usize = 8;

/// The group that has ended last.
struct EndedGroup {
    members: usize,
    began: Instant,
    ended: Instant,
}

pub(super) async fn share_entries(proposals: Arc<Proposals>) {
    let arrivals = GroupArrivals(&proposals.writers);
    gather(arrivals, |members| log_together(Arc::clone(&proposals), members)).await;
}

pub(super) async fn share_reads(proposals: Arc<Proposals>) {
    let arrivals = GroupArrivals(&proposals.readers);
    gather(arrivals, |members| catch_up_together(Arc::clone(&proposals), members)).await;
}

async fn log_together(proposals: Arc<Proposals>, members: Vec<GroupMember<Vec<u8>>>) {
    let caller = Caller::group(members.iter().map(|member| &member.caller));
    let batches: Vec<&[u8]> = members.iter().map(|member| &member.batch[..]).collect();
    let rooms = members.iter().map(|member| Arc::clone(&member.caller.room)).collect();
    let mut outcome = proposals.log_group(&batches, rooms, None, &caller).await.map(Vec::into_iter);

    for member in members {
        let own = match &mut outcome {
            Ok(replies) => Ok(replies.next().unwrap_or_default()),
            Err(error) => Err(error.clone()),
        };
        // The client may have gone.
        let _ = member.answer.send(own);
    }
}

async fn catch_up_together(proposals: Arc<Proposals>, members: Vec<GroupMember<()>>) {
    let caller = Caller::group(members.iter().map(|member| &member.caller));
    let outcome = proposals.catch_up(&caller).await;

    for member in members {
        // The client may have gone.
        let _ = member.answer.send(outcome.clone());
    }
}

/// Forms groups of the clients that arrive, and runs `work` for each group in a task of its own.
async fn gather<T, F: Future<Output = ()> + Send + 'static>(
    mut arrivals: GroupArrivals<'_, T>,
    work: impl Fn(Vec<GroupMember<T>>) -> F,
) {
    let last = EndedGroup { members: 0, began: Instant::now(), ended: Instant::now() };
    // A group holds this lock while it is on its way.
    let lane = Arc::new(Mutex::new(last));
    let mut running = JoinSet::new();

    loop {
        arrivals.reach(1).await;

        // A group that is full, or has waited too long, leaves without the lock.
        let last = tokio::select! {
            biased;
            () = arrivals.reach(usize::MAX) => None,
            last = Arc::clone(&lane).lock_owned() => Some(last),
            () = sleep(LONGEST_WAIT) => None,
        };
        if let Some(last) = last.as_ref().filter(|last| last.members >= LARGE_GROUP) {
            linger(&mut arrivals, last).await;
        }

        let members = arrivals.take();
        let count = members.len();
        let began = Instant::now();
        let work = work(members);
        running.spawn(async move {
            work.await;
            if let Some(mut last) = last {
                *last = EndedGroup { members: count, began, ended: Instant::now() };
            }
        });

        while running.try_join_next().is_some() {}
    }
}

/// Waits briefly for the next requests of the clients that the last group has answered.
async fn linger<T>(arrivals: &mut GroupArrivals<'_, T>, last: &EndedGroup) {
    let round = last.ended - last.began;
    if last.ended.elapsed() < round {
        let expected = arrivals.count_before(last.ended) + last.members;
        let queue = arrivals.0;
        tokio::select! {
            biased;
            () = arrivals.reach(expected) => {}
            () = async {
                yield_while_arriving(expected, || queue.count()).await;
                sleep(patience_after(round)).await;
            } => {}
        }
    }
}

/// How long an idle node waits for the clients of a round that took so long. That time may include an election.
pub(super) fn patience_after(round: Duration) -> Duration {
    (round / 4).min(LONGEST_WAIT)
}

/// Lets the other tasks run until `count` reaches `expected`, or a turn of theirs adds nothing.
pub(super) async fn yield_while_arriving(expected: usize, count: impl Fn() -> usize) {
    let mut arrived = count();
    while arrived < expected {
        yield_now().await;
        let before = std::mem::replace(&mut arrived, count());
        if arrived == before {
            return;
        }
    }
}

/// The clock is paused, so the machine's speed does not matter.
#[cfg(test)]
mod tests {
    use super::*;
    use crate::serve::group_queue::GroupQueue;

    /// How many milliseconds the next group waits after a round, if its clients return after `absence`.
    async fn millis_of_linger(round_millis: u64, absence_millis: u64) -> u128 {
        let began = Instant::now();
        sleep(Duration::from_millis(round_millis)).await;
        let last = EndedGroup { members: LARGE_GROUP, began, ended: Instant::now() };

        let queue = Arc::new(GroupQueue::<()>::default());
        for _ in 0..LARGE_GROUP {
            let queue = Arc::clone(&queue);
            tokio::spawn(async move {
                sleep(Duration::from_millis(absence_millis)).await;
                queue.join(Vec::new(), &Caller::server()).await
            });
        }

        linger(&mut GroupArrivals(&queue), &last).await;
        last.ended.elapsed().as_millis()
    }

    #[tokio::test(start_paused = true)]
    async fn a_group_waits_for_the_last_clients_for_a_share_of_their_round() {
        assert_eq!(millis_of_linger(40, 7).await, 7);
        assert_eq!(millis_of_linger(32, 1_000).await, 8);
        assert_eq!(millis_of_linger(4, 1_000).await, 1);
        assert_eq!(millis_of_linger(8_000, 1_000).await, 10, "a stall leaves no long wait");
    }

    #[tokio::test]
    async fn a_busy_node_waits_until_all_have_arrived_or_none_arrives() {
        for (expected, arriving, awaited) in [(64, 99, 64), (64, 20, 20)] {
            let arrived = std::cell::Cell::new(0);
            let count = || {
                arrived.set(arriving.min(arrived.get() + 1));
                arrived.get()
            };
            yield_while_arriving(expected, count).await;
            assert_eq!(arrived.get(), awaited);
        }
    }
}
