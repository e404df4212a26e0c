//! Keeps stale reads from going back in time after a restart.
//!
//! A restarted node does not know how far it had applied the log. Its log is no bound: a state machine in memory
//! applies committed entries before they are on the local disk, and the log's end may never be committed.
//! But every entry that the node has shown was committed, so the index of any linearizable read covers them all.
//! The node asks for such an index once, as soon as it knows a leader.

use quorate_spec::{Duration, Index, Input, Instant, Node, Params};
use tokio::sync::watch;

use super::Driver;
use super::errors::StopReason;
use crate::runtime::host::NodeHost;
use crate::storage::record::ContentSource;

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
        EarlierReadsSearch { known: watch::Sender::new(known), overdue, next_round: now }
    }

    pub(crate) fn watch(&self) -> watch::Receiver<EarlierReads> {
        self.known.subscribe()
    }

    fn end_with(&self, index: Option<Index>) {
        if let Some(index) = index.filter(|_| !self.has_ended()) {
            self.known.send_replace(EarlierReads::UpTo(index));
        }
    }

    fn has_ended(&self) -> bool {
        matches!(*self.known.borrow(), EarlierReads::UpTo(_))
    }
}

impl<H: NodeHost> Driver<H> {
    /// Takes the index of the first linearizable read as the bound. Starts a read if no client does.
    pub(super) fn bound_earlier_reads(&mut self) -> Result<(), StopReason> {
        let search = &mut self.earlier_reads;
        search.end_with(self.reads.first_index());
        if search.has_ended() {
            return Ok(());
        }

        let now = self.clock.now();
        if now >= search.overdue && *search.known.borrow() == EarlierReads::Awaited {
            search.known.send_replace(EarlierReads::Unknown);
        }

        let members = &self.removal.members;
        let may_read =
            self.node.leader().is_some() && !members.is_removed() && !members.is_old_copy();
        if !may_read || now < search.next_round {
            return Ok(());
        }
        let Some(token) = self.reads.ask_without_clients() else { return Ok(()) };
        search.next_round = now.after(self.protocol.params.heartbeat_interval);

        let now = self.take_step(Input::Read(token), ContentSource::Protocol)?;
        self.transmit(now)?;
        // A sole voter answers in the same step.
        self.earlier_reads.end_with(self.reads.first_index());
        Ok(())
    }
}
