//! Tells a failure that repeats from a short outage, and warns of it.
//!
//! A connection that fails is opened again, so one failure means little. But on a path that drops large packets,
//! each new connection works until its first large packet. Only the repetition shows that trouble.

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_spec::NodeId;
use tokio::time::Instant;
use tracing::warn;

use super::fault::Fault;
use super::greeting::Purpose;
use super::log_limit::Reminder;
use super::trouble::{LinkTrouble, TroubleKind};
use crate::runtime::lock::{PlainLock, lock};

/// A streak is trouble once it has this many failures, and has lasted longer than a short outage.
const REPEATS: u32 = 3;

/// The longest short outage, as a multiple of [`NetLimits::silence`](super::NetLimits::silence).
const SHORT_OUTAGE: u32 = 2;

/// A streak ends after this many times `silence` without a failure.
const CALM: u32 = 10;
/// The same for transfers. One attempt may wait for an answer for twenty times `silence`.
const CALM_OF_TRANSFERS: u32 = 30;

/// The connections of one purpose from one node to another.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) struct Channel {
    pub(crate) sender: NodeId,
    pub(crate) receiver: NodeId,
    pub(crate) purpose: Purpose,
}

/// The recent failures of one node's connections, in both directions.
pub(crate) struct Failures {
    me: NodeId,
    silence: Duration,
    /// Has only channels of known nodes, so strangers cannot fill it.
    streaks: PlainLock<BTreeMap<Channel, Streak>>,
}

/// Failures of one channel that have followed each other closely.
struct Streak {
    count: u32,
    first: Instant,
    last: Instant,
    kind: TroubleKind,
    fault: Fault,
    reminder: Reminder,
}

impl Failures {
    pub(crate) fn new(me: NodeId, silence: Duration) -> Failures {
        Failures { me, silence, streaks: PlainLock::default() }
    }

    /// Whether a failure of this length is more than a short outage.
    pub(crate) fn is_lasting(&self, lasted: Duration) -> bool {
        lasted >= self.silence.saturating_mul(SHORT_OUTAGE)
    }

    /// Counts a failure. Warns when the streak becomes trouble, and rarely after that.
    pub(crate) fn count(&self, channel: Channel, kind: TroubleKind, fault: &Fault) {
        let mut streaks = lock(&self.streaks);
        self.drop_ended(&mut streaks);
        let streak = streaks.entry(channel).or_insert_with(|| Streak::new(kind, fault.clone()));
        streak.extend(kind, fault);

        let Some(trouble) = self.trouble_of(channel, streak) else { return };
        if !streak.reminder.is_due() {
            return;
        }
        let failures = streak.count;
        drop(streaks);

        let cure = match trouble.kind {
            TroubleKind::Stalls => {
                ". A leadership transfer helps only if the cause is at the leader, or on this path alone"
            }
            _ => "",
        };
        warn!(node = %self.me, purpose = ?channel.purpose, failures, "{trouble}{cure}");
    }

    /// Ends the channel's streak.
    pub(crate) fn forget(&self, channel: Channel) {
        lock(&self.streaks).remove(&channel);
    }

    /// Ends the channel's streak if its fault needs an operator, who may just have acted.
    pub(crate) fn forget_if_curable(&self, channel: Channel) {
        lock(&self.streaks).retain(|it, streak| *it != channel || !streak.fault.needs_attention());
    }

    /// Whether the channel's streak has this fault already, so that logging the fault would add nothing.
    pub(crate) fn is_repeat(&self, channel: Channel, fault: &Fault) -> bool {
        let mut streaks = lock(&self.streaks);
        self.drop_ended(&mut streaks);
        streaks.get(&channel).is_some_and(|streak| streak.fault == *fault)
    }

    /// The streaks that are trouble.
    pub(crate) fn troubles(&self) -> Vec<LinkTrouble> {
        let mut streaks = lock(&self.streaks);
        self.drop_ended(&mut streaks);
        streaks.iter().filter_map(|(channel, streak)| self.trouble_of(*channel, streak)).collect()
    }

    fn trouble_of(&self, channel: Channel, streak: &Streak) -> Option<LinkTrouble> {
        let lasted = streak.last - streak.first;
        if streak.count < REPEATS || !self.is_lasting(lasted) {
            return None;
        }

        let Channel { sender, receiver, .. } = channel;
        let fault = Some(streak.fault.clone());
        Some(LinkTrouble { sender, receiver, kind: streak.kind, lasted, fault })
    }

    fn drop_ended(&self, streaks: &mut BTreeMap<Channel, Streak>) {
        streaks.retain(|channel, streak| {
            let calm = if channel.purpose == Purpose::Snapshot { CALM_OF_TRANSFERS } else { CALM };
            streak.last.elapsed() < self.silence.saturating_mul(calm)
        });
    }
}

impl Streak {
    fn new(kind: TroubleKind, fault: Fault) -> Streak {
        let now = Instant::now();
        Streak { count: 0, first: now, last: now, kind, fault, reminder: Reminder::default() }
    }

    fn extend(&mut self, kind: TroubleKind, fault: &Fault) {
        self.count = self.count.saturating_add(1);
        self.last = Instant::now();

        // A refusal's reason is lost if the connection closes first. So its mere end replaces no reason.
        let is_mere_end = matches!(fault, Fault::Closed | Fault::Broken(_));
        let hides_reason = is_mere_end && self.fault.needs_attention();
        if !hides_reason {
            self.kind = kind;
            self.fault = fault.clone();
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::advance;

    use super::*;
    use crate::tcp::fault::SnapshotFault;

    const SECOND: Duration = Duration::from_secs(1);

    fn channel(purpose: Purpose) -> Channel {
        Channel { sender: NodeId(1), receiver: NodeId(2), purpose }
    }

    /// A channel fails after each of these pauses, in seconds.
    async fn failed_after(purpose: Purpose, pauses: &[u32]) -> Failures {
        let failures = Failures::new(NodeId(1), 3 * SECOND);
        for pause in pauses {
            advance(*pause * SECOND).await;
            failures.count(channel(purpose), TroubleKind::Stalls, &Fault::Silent);
        }
        failures
    }

    #[tokio::test(start_paused = true)]
    async fn failures_that_are_few_or_brief_or_far_apart_are_no_trouble() {
        for pauses in [&[0, 20][..], &[0, 0, 0, 1, 1, 1, 1, 1], &[0, 30, 30, 30]] {
            let failures = failed_after(Purpose::Letters, pauses).await;
            assert!(failures.troubles().is_empty(), "{pauses:?}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_failure_that_repeats_is_trouble_until_the_link_is_calm() {
        let failures = failed_after(Purpose::Letters, &[0, 3, 3]).await;
        advance(29 * SECOND).await;
        assert_eq!(failures.troubles().len(), 1);
        advance(SECOND).await;
        assert!(failures.troubles().is_empty());
    }

    #[tokio::test(start_paused = true)]
    async fn a_transfer_whose_attempts_each_wait_for_a_minute_is_trouble() {
        let failures = failed_after(Purpose::Snapshot, &[0, 61, 61]).await;
        assert_eq!(failures.troubles().len(), 1);
        failures.forget(channel(Purpose::Snapshot));
        assert!(failures.troubles().is_empty());
    }

    #[tokio::test(start_paused = true)]
    async fn a_restart_may_cure_a_full_disk_but_no_crash() {
        for (fault, troubles) in [(SnapshotFault::NotStored.into(), 0), (Fault::Closed, 1)] {
            let failures = Failures::new(NodeId(1), SECOND);
            for _ in 0..REPEATS {
                advance(SECOND).await;
                failures.count(channel(Purpose::Snapshot), TroubleKind::SnapshotFails, &fault);
            }

            failures.forget_if_curable(channel(Purpose::Snapshot));
            assert_eq!(failures.troubles().len(), troubles, "{fault}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_closed_connection_does_not_hide_the_reason_of_a_refusal() {
        let failures = Failures::new(NodeId(1), SECOND);
        for fault in [Fault::Closed, SnapshotFault::NotStored.into(), Fault::Closed] {
            advance(SECOND).await;
            failures.count(channel(Purpose::Snapshot), TroubleKind::SnapshotFails, &fault);
        }
        let text = failures.troubles()[0].to_string();
        assert!(text.ends_with("its disk is full). Look at the log of node 2"), "{text}");
    }
}
