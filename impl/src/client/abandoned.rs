//! Removes the pieces of long commands that nobody will finish. They would stay in every snapshot.
//!
//! A node *discards* a command by proposing an empty piece of it. Every release drops all pieces at that entry, so
//! the nodes stay equal. The client's node does so as soon as the client gives up. If that node has died, the leader
//! does so after a while. A client that was merely slow begins again (`long_commands.rs`).

use std::collections::{BTreeMap, BTreeSet};
use std::pin::Pin;
use std::time::Duration;

use quorate_spec::Index;
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until, timeout};

use super::handle::Handle;
use super::route::Route;
use crate::machine::errors::ProposeError;
use crate::machine::sessions;
use crate::machine::sessions::pieces::{Piece, UnfinishedCommands};
use crate::runtime::task::panics;
use crate::telemetry::vitals::VitalsWatch;

/// The time between two looks at the unfinished commands.
const ROUND: Duration = Duration::from_secs(1);
/// A leader waits at least this long for a further piece.
const LEAST_PATIENCE: Duration = Duration::from_secs(10);
/// The most abandoned commands that wait for the task. The leader finds further ones later.
const QUEUE: usize = 4096;

/// Yields the entry of a command's first piece.
pub(crate) type FirstPiece = Pin<Box<dyn Future<Output = Result<Index, ProposeError>> + Send>>;

/// Takes the commands that this node's clients have given up.
#[derive(Clone, Debug)]
pub(crate) struct AbandonedCommands(mpsc::Sender<FirstPiece>);

impl AbandonedCommands {
    pub(crate) fn new() -> (AbandonedCommands, mpsc::Receiver<FirstPiece>) {
        let (sender, receiver) = mpsc::channel(QUEUE);
        (AbandonedCommands(sender), receiver)
    }

    pub(super) fn add(&self, first: FirstPiece) {
        let _ = self.0.try_send(first);
    }
}

/// Starts the task that discards commands. It ends with the node.
pub(crate) fn start(handle: &Handle, given_up: mpsc::Receiver<FirstPiece>, forwarding: Duration) {
    let mut discarder = Discarder {
        route: handle.route(),
        vitals: handle.vitals(),
        unfinished: handle.unfinished.clone(),
        patience: LEAST_PATIENCE.max(forwarding.saturating_mul(2)),
        given_up,
        own: BTreeSet::new(),
        idle: IdleCommands::default(),
    };

    let node = handle.proposer.clone();
    tokio::spawn(async move {
        tokio::select! {
            biased;
            () = node.closed() => {}
            () = async { while panics("discarding commands", discarder.run()).await {} } => {}
        }
    });
}

/// The parts of a [`Handle`] that the task needs. A whole handle would keep the node running.
struct Discarder {
    route: Route,
    vitals: VitalsWatch,
    unfinished: watch::Receiver<UnfinishedCommands>,
    patience: Duration,
    given_up: mpsc::Receiver<FirstPiece>,
    /// The commands of this node's clients that may still have pieces.
    own: BTreeSet<Index>,
    idle: IdleCommands,
}

impl Discarder {
    async fn run(&mut self) {
        let mut first_pieces: JoinSet<Option<Index>> = JoinSet::new();
        let mut discards = JoinSet::new();
        let mut next_round = Instant::now() + ROUND;

        loop {
            let has_work = !self.own.is_empty() || !self.unfinished.borrow_and_update().is_empty();
            let due = tokio::select! {
                biased;
                Some(_) = discards.join_next() => continue,
                Some(joined) = first_pieces.join_next() => {
                    let first = joined.ok().flatten().filter(|it| self.may_have_pieces(*it));
                    self.own.extend(first);
                    Vec::from_iter(first)
                }
                () = sleep_until(next_round), if has_work => {
                    next_round = Instant::now() + ROUND;
                    // An earlier discard may still be on its way.
                    if discards.is_empty() { self.round() } else { continue }
                }
                Some(first) = self.given_up.recv() => {
                    let patience = self.patience;
                    first_pieces.spawn(async move { timeout(patience, first).await.ok()?.ok() });
                    continue;
                }
                Ok(()) = self.unfinished.changed(), if !has_work => continue,
                else => return,
            };

            for first in due {
                discards.spawn(self.discard(first));
            }
        }
    }

    /// The commands that are to be discarded now. A discard that has failed comes again.
    fn round(&mut self) -> Vec<Index> {
        self.own = self.own.iter().copied().filter(|it| self.may_have_pieces(*it)).collect();
        let vitals = self.vitals.now();
        let unfinished = self.unfinished.borrow().clone();

        if self.route.view.borrow().leader != Some(self.route.id) {
            self.idle = IdleCommands::default();
            return self.own.iter().copied().collect();
        }

        self.idle.step(&unfinished, vitals.applied, vitals.last);
        let idle = self.idle.at_least(self.patience).filter(|it| !self.own.contains(it));
        idle.chain(self.own.iter().copied()).collect()
    }

    /// A follower may hear of a piece before it has applied that piece.
    fn may_have_pieces(&self, first: Index) -> bool {
        self.vitals.now().applied < first || self.unfinished.borrow().contains_key(&first)
    }

    fn discard(&self, first: Index) -> impl Future<Output = ()> + use<> {
        let entry =
            sessions::piece(Piece { first: Some(first), offset: 0, is_last: false, bytes: &[] });
        let route = self.route.clone();
        let patience = self.patience;

        async move {
            // The outcome is an error even if the pieces are gone.
            let _ = timeout(patience, route.send_to_leader(entry, None)).await;
        }
    }
}

/// Counts for how long a leader has seen no further piece of each unfinished command.
#[derive(Debug, Default)]
struct IdleCommands {
    /// The length of each command, and for how long it has had that length.
    lengths: BTreeMap<Index, (u64, Duration)>,
    /// The end of the log at the last round that has counted.
    log_end: Index,
}

impl IdleCommands {
    /// One round has passed. It counts only if the node applies its log: otherwise a piece may be waiting there.
    fn step(&mut self, unfinished: &UnfinishedCommands, applied: Index, log_end: Index) {
        let counts = applied >= self.log_end;
        let passed = if counts { ROUND } else { Duration::ZERO };

        let lengths = unfinished.iter().map(|(&first, &length)| {
            let idle = match self.lengths.get(&first) {
                Some(&(known, idle)) if known == length => idle + passed,
                _ => Duration::ZERO,
            };
            (first, (length, idle))
        });
        self.lengths = lengths.collect();

        if counts {
            self.log_end = log_end;
        }
    }

    fn at_least(&self, patience: Duration) -> impl Iterator<Item = Index> {
        self.lengths.iter().filter(move |(_, (_, idle))| *idle >= patience).map(|(first, _)| *first)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_command_is_not_idle_while_its_next_piece_may_wait_in_the_log() {
        let unfinished = UnfinishedCommands::from([(Index(3), 100)]);
        let mut idle = IdleCommands::default();
        let mut after_rounds = |applied| {
            (0..5).for_each(|_| idle.step(&unfinished, Index(applied), Index(9)));
            Vec::from_iter(idle.at_least(3 * ROUND))
        };
        assert_eq!(after_rounds(8), []);
        assert_eq!(after_rounds(9), [Index(3)]);
    }
}
