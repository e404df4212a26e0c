//! Keeps stale reads from going back in time after a restart.
//!
//! A restarted node does not know how far it had applied the log. Its log is no bound: a state machine in memory
//! applies committed entries before they are on the local disk, and the log's end may never be committed.
//! But every entry that the node has shown was committed, so the index of any linearizable read covers them all.
//! The node asks for such an index once, as soon as it knows a leader.

use quorate_spec::{Duration, Index, Instant, Node, Params, Token};
use tokio::sync::watch;

use super::reads::ReadRounds;

/// For so many election timeouts after the start, stale reads wait. That is enough for an election.
const PATIENCE: u64 = 5;

/// What a node knows of the reads that it served before its start.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum EarlierReads {
    /// Stale reads wait for the bound.
    Awaited,
    /// No majority has answered in time. Stale reads fail until one does.
    Unknown,
    /// No read has seen a later entry than this one.
    UpTo(Index),
}

/// The driver's search for the bound of [`EarlierReads`].
#[derive(Debug)]
pub(crate) struct EarlierReadsSearch {
    known: watch::Sender<EarlierReads>,
    overdue: Instant,
    next_round: Instant,
    /// The least time between two rounds.
    pause: Duration,
}

impl EarlierReadsSearch {
    /// `stored` is the last entry in the store of a durable state machine.
    pub(crate) fn new(node: &Node, stored: Option<Index>, params: &Params, now: Instant) -> Self {
        let is_first_start = node.current_term().0 == 0;
        // A durable machine applies only entries that are on the local disk.
        let has_all = stored.is_some_and(|stored| stored >= node.log().last().index);
        let known = match is_first_start || has_all {
            true => EarlierReads::UpTo(Index::ZERO),
            false => EarlierReads::Awaited,
        };

        let overdue = now.after(Duration(params.election_timeout.0.saturating_mul(PATIENCE)));
        EarlierReadsSearch {
            known: watch::Sender::new(known),
            overdue,
            next_round: now,
            pause: params.heartbeat_interval,
        }
    }

    pub(crate) fn watch(&self) -> watch::Receiver<EarlierReads> {
        self.known.subscribe()
    }

    /// Begins a round of reads without a client, if one is due.
    pub(super) fn next_read(
        &mut self,
        reads: &mut ReadRounds,
        may_read: bool,
        now: Instant,
    ) -> Option<Token> {
        if now >= self.overdue && *self.known.borrow() == EarlierReads::Awaited {
            self.known.send_replace(EarlierReads::Unknown);
        }
        if !may_read || now < self.next_round {
            return None;
        }

        let token = reads.ask_without_clients()?;
        self.next_round = now.after(self.pause);
        Some(token)
    }

    pub(super) fn end_with(&self, index: Option<Index>) {
        if let Some(index) = index.filter(|_| !self.has_ended()) {
            self.known.send_replace(EarlierReads::UpTo(index));
        }
    }

    pub(super) fn has_ended(&self) -> bool {
        matches!(*self.known.borrow(), EarlierReads::UpTo(_))
    }
}
