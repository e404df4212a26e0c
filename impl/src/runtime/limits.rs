//! The limits of a node's queues, batches and requests. Nothing in a node grows without a bound.

use std::time::Duration;

use thiserror::Error;
use tokio::sync::Semaphore;

/// How much work and data a node accepts at once.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// Proposals in the queue. Further ones are refused as `Overloaded`.
    pub queued_proposals: usize,
    /// Proposals that are combined into one write.
    pub proposals_per_write: usize,
    /// Proposals that wait for their commit. Further ones stay in the queue.
    pub waiting_proposals: usize,
    /// Reads that wait for their index, or until the state machine has applied it. Further ones are
    /// refused as `Overloaded`.
    pub waiting_reads: usize,
    /// Writes that are not durable yet. At this limit, proposals stay in the queue.
    pub unwritten_writes: usize,
    /// Messages that wait for a write. Further ones are dropped, and the protocol repeats them.
    pub held_messages: usize,
    /// Bytes of commands in messages that wait for a write. A single message may be longer.
    pub held_bytes: usize,
    /// Bytes of commands that are queued or wait for their commit. Further commands are refused as
    /// `Overloaded`. A command that is longer than this limit is refused as `TooLarge`.
    pub proposal_bytes: usize,
    /// Entries in one request to a peer. `Params::max_in_flight` limits the number of requests.
    pub entries_per_request: u64,
    /// Bytes of commands in one request to a peer. The next heartbeat waits until they are sent.
    pub bytes_per_request: usize,
    /// Batches of committed entries that wait for the state machine.
    pub batches: usize,
    /// Entries in one batch.
    pub entries_per_batch: usize,
    /// Bytes of commands in one batch. A longer command gets a batch of its own.
    pub bytes_per_batch: usize,
    /// Entries that are read from disk at a time, for the state machine or for a peer that is
    /// behind. Each of these readers has at most this many entries in memory.
    pub entries_per_fetch: usize,
    /// Bytes of commands that are read from disk at a time. A longer command is read alone.
    pub bytes_per_fetch: usize,
    /// Entries that are applied between two snapshots of the state machine. After a snapshot, the
    /// log drops the entries that the snapshot covers. With `u64::MAX`, the node takes no
    /// snapshots.
    pub entries_per_snapshot: u64,
    /// The length up to which a leader's log keeps entries for peers that are behind. The peer must
    /// be answering or receiving a snapshot.
    ///
    /// The default does not apply while a peer gets a snapshot, or the entries after it. Any other
    /// value does: if clients write this many entries meanwhile, the peer needs another snapshot,
    /// and the leader logs a warning.
    pub entries_kept_for_peers: u64,
    /// Proposals that this node has forwarded to its leader and that have no answer yet. The same
    /// limit applies to proposals that other nodes forward to this one. Further ones are refused as
    /// `Overloaded`.
    pub forwarded_proposals: usize,
    /// How long a forwarded proposal waits for its answer. After that, its outcome is unknown.
    pub forward_patience: Duration,
    /// The limits of client sessions. They must be the same on every node.
    pub sessions: SessionLimits,
}

impl Default for Limits {
    fn default() -> Limits {
        Limits {
            queued_proposals: 1024,
            proposals_per_write: 256,
            waiting_proposals: 4096,
            waiting_reads: 4096,
            unwritten_writes: 64,
            held_messages: 4096,
            held_bytes: 64 << 20,
            proposal_bytes: 64 << 20,
            entries_per_request: 256,
            bytes_per_request: 1 << 20,
            batches: 4,
            entries_per_batch: 256,
            bytes_per_batch: 1 << 20,
            entries_per_fetch: 1024,
            bytes_per_fetch: 4 << 20,
            entries_per_snapshot: 65_536,
            entries_kept_for_peers: 4 * 65_536,
            forwarded_proposals: 4096,
            forward_patience: Duration::from_secs(5),
            sessions: SessionLimits::default(),
        }
    }
}

/// How much the nodes store for sessions. The product of the three limits is the most memory that
/// the stored answers take.
///
/// **Use the same limits on every node**, because they decide which sessions expire. A snapshot
/// contains the limits with which it was taken. A node that restores it keeps those, and warns if its
/// own differ.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct SessionLimits {
    /// The maximum number of sessions. When another session is opened, the one that has been idle
    /// for the most log entries expires.
    pub sessions: usize,
    /// How many commands of one session may be open at a time, counted from the oldest. The answer to an
    /// open command is stored, because the client may repeat it.
    pub open_commands: usize,
    /// The maximum length of a stored answer, in bytes. A longer answer is returned only to the
    /// first attempt.
    pub answer_bytes: usize,
}

impl Default for SessionLimits {
    fn default() -> SessionLimits {
        SessionLimits { sessions: 4_096, open_commands: 64, answer_bytes: 4_096 }
    }
}

/// Why limits are invalid.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Error)]
pub enum LimitsError {
    /// The limit is 0, so the node could never do anything.
    #[error("`{limit}` is 0, so the node could do nothing: set it to 1 or more")]
    Zero {
        /// The name of the limit.
        limit: &'static str,
    },
    /// The limit is too large to be counted.
    #[error("`{limit}` is {value}, but the maximum is {most}: lower it")]
    TooMany {
        /// The name of the limit.
        limit: &'static str,
        /// Its value.
        value: usize,
        /// The largest valid value.
        most: usize,
    },
    /// A full request would not fit into a frame. Its entries, and all later ones, would never be
    /// committed.
    #[error(
        "`max_frame` is {max_frame} bytes, but a request may have {needed}: raise `max_frame` on \
         every node, or lower `bytes_per_request`"
    )]
    FrameTooShort {
        /// The maximum size of a frame, in bytes.
        max_frame: usize,
        /// The size that a request may reach, in bytes.
        needed: usize,
    },
    /// A single frame could fill the inbox, or would never fit into it.
    #[error(
        "`inbox_bytes` is {inbox_bytes}, but a frame may have {max_frame} bytes: raise \
         `inbox_bytes` to at least twice `max_frame`"
    )]
    InboxTooSmall {
        /// The size of the inbox, in bytes.
        inbox_bytes: usize,
        /// The maximum size of a frame, in bytes.
        max_frame: usize,
    },
    /// The ids of this many entries do not fit into the head of a frame.
    #[error("`entries_per_request` is {value}, but a frame holds at most {most} entries: lower it")]
    TooManyNames {
        /// The value of `entries_per_request`.
        value: u64,
        /// The largest valid value.
        most: u64,
    },
}

impl Limits {
    /// Checks whether a node can run with these limits.
    ///
    /// # Errors
    /// The first invalid limit, and what would be valid.
    pub fn validate(&self) -> Result<(), LimitsError> {
        for (limit, value) in [
            ("queued_proposals", self.queued_proposals),
            ("proposals_per_write", self.proposals_per_write),
            ("waiting_proposals", self.waiting_proposals),
            ("unwritten_writes", self.unwritten_writes),
            ("held_messages", self.held_messages),
            ("batches", self.batches),
            ("entries_per_batch", self.entries_per_batch),
            ("bytes_per_batch", self.bytes_per_batch),
            ("entries_per_fetch", self.entries_per_fetch),
            ("bytes_per_fetch", self.bytes_per_fetch),
        ] {
            if value == 0 {
                return Err(LimitsError::Zero { limit });
            }
        }

        let most = Semaphore::MAX_PERMITS;
        for (limit, value) in [
            ("queued_proposals", self.queued_proposals),
            ("waiting_reads", self.waiting_reads),
            ("proposal_bytes", self.proposal_bytes),
            ("batches", self.batches),
            ("forwarded_proposals", self.forwarded_proposals),
        ] {
            if value > most {
                return Err(LimitsError::TooMany { limit, value, most });
            }
        }
        Ok(())
    }
}

/// A maximum number of items, and a maximum of bytes in them.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SizeLimit {
    pub(crate) count: usize,
    pub(crate) bytes: usize,
}

impl Limits {
    /// The maximum size of a batch for the state machine.
    pub(crate) fn batch_limit(&self) -> SizeLimit {
        SizeLimit { count: self.entries_per_batch, bytes: self.bytes_per_batch }
    }

    /// The maximum size of one read from disk.
    pub(crate) fn fetch_limit(&self) -> SizeLimit {
        SizeLimit { count: self.entries_per_fetch, bytes: self.bytes_per_fetch }
    }

    /// The maximum size of all messages that wait for a write.
    pub(crate) fn held_limit(&self) -> SizeLimit {
        SizeLimit { count: self.held_messages, bytes: self.held_bytes }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    type Change = fn(&mut Limits);

    const TOO_MANY: usize = Semaphore::MAX_PERMITS + 1;

    fn limits(change: impl FnOnce(&mut Limits)) -> Limits {
        let mut limits = Limits::default();
        change(&mut limits);
        limits
    }

    #[test]
    fn an_unusable_limit_is_refused_by_name() {
        assert_eq!(Limits::default().validate(), Ok(()));
        let refused: [(&str, Change); 15] = [
            ("`queued_proposals` is 0", |it| it.queued_proposals = 0),
            ("`proposals_per_write` is 0", |it| it.proposals_per_write = 0),
            ("`waiting_proposals` is 0", |it| it.waiting_proposals = 0),
            ("`unwritten_writes` is 0", |it| it.unwritten_writes = 0),
            ("`held_messages` is 0", |it| it.held_messages = 0),
            ("`batches` is 0", |it| it.batches = 0),
            ("`entries_per_batch` is 0", |it| it.entries_per_batch = 0),
            ("`bytes_per_batch` is 0", |it| it.bytes_per_batch = 0),
            ("`entries_per_fetch` is 0", |it| it.entries_per_fetch = 0),
            ("`bytes_per_fetch` is 0", |it| it.bytes_per_fetch = 0),
            ("`queued_proposals` is 23", |it| it.queued_proposals = TOO_MANY),
            ("`waiting_reads` is 23", |it| it.waiting_reads = TOO_MANY),
            ("`proposal_bytes` is 23", |it| it.proposal_bytes = TOO_MANY),
            ("`batches` is 23", |it| it.batches = TOO_MANY),
            ("`forwarded_proposals` is 23", |it| it.forwarded_proposals = TOO_MANY),
        ];
        for (why, change) in refused {
            let said = limits(change).validate().map_err(|error| error.to_string());
            assert!(said.as_ref().is_err_and(|said| said.starts_with(why)), "{why}: {said:?}");
        }
    }
}
