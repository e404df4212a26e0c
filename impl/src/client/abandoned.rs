//! Removes the pieces of long commands that nobody will finish. They would stay in every snapshot.
//!
//! A node *discards* a command by proposing an empty piece of it. Every release drops all pieces at that entry, so
//! the nodes stay equal. The client's node does so as soon as the client gives up. If that node has died, the leader
//! does so after a while. A client that was merely slow begins again (`long_commands.rs`).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use quorate_spec::Index;
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until, timeout};

use super::shared::SharedParts;
use crate::machine::sessions;
use crate::machine::sessions::pieces::{Piece, UnfinishedCommands};

/// The time between two looks at the unfinished commands.
const ROUND: Duration = Duration::from_secs(1);
/// A leader waits at least this long for a further piece.
const LEAST_PATIENCE: Duration = Duration::from_secs(10);
/// The most abandoned commands that wait for the task. The leader finds further ones later.
const QUEUE: usize = 4096;

/// Takes the commands that this node's clients have given up. Each is named by the entry of its first piece.
#[derive(Clone, Debug)]
pub(crate) struct AbandonedCommands {
    given_up: mpsc::Sender<Index>,
    /// How long the node waits for a piece or a discard.
    pub(super) patience: Duration,
}

impl AbandonedCommands {
    /// `forwarding` is how long a forwarded proposal may take.
    pub(crate) fn new(forwarding: Duration) -> (AbandonedCommands, mpsc::Receiver<Index>) {
        let (given_up, receiver) = mpsc::channel(QUEUE);
        let patience = LEAST_PATIENCE.max(forwarding.saturating_mul(2));
        (AbandonedCommands { given_up, patience }, receiver)
    }

    pub(super) fn add(&self, first: Index) {
        let _ = self.given_up.try_send(first);
    }
}

/// Starts the task that discards commands. It ends with the node.
pub(crate) fn start(node: &Arc<SharedParts>, given_up: mpsc::Receiver<Index>) {
    let task = Discarder {
        node: Arc::clone(node),
        unfinished: node.unfinished.clone(),
        given_up,
        own: BTreeSet::new(),
        idle: IdleCommands::default(),
    };
    node.spawn_until_stopped("discarding commands", task, |task| Box::pin(task.run()));
}

struct Discarder {
    node: Arc<SharedParts>,
    unfinished: watch::Receiver<UnfinishedCommands>,
    given_up: mpsc::Receiver<Index>,
    /// The commands of this node's clients that may still have pieces.
    own: BTreeSet<Index>,
    idle: IdleCommands,
}

impl Discarder {
    async fn run(&mut self) {
        let mut discards = JoinSet::new();
        let mut next_round = Instant::now() + ROUND;

        loop {
            let has_work = !self.own.is_empty() || !self.unfinished.borrow_and_update().is_empty();
            let due = tokio::select! {
                biased;
                Some(_) = discards.join_next() => continue,
                () = sleep_until(next_round), if has_work => {
                    next_round = Instant::now() + ROUND;
                    // An earlier discard may still be on its way.
                    if discards.is_empty() { self.round() } else { continue }
                }
                Some(first) = self.given_up.recv() => {
                    let first = Some(first).filter(|it| self.may_have_pieces(*it));
                    self.own.extend(first);
                    Vec::from_iter(first)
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
        let vitals = self.node.vitals.now();
        let unfinished = self.unfinished.borrow().clone();

        if self.node.view.borrow().leader != Some(self.node.id) {
            self.idle = IdleCommands::default();
            return self.own.iter().copied().collect();
        }

        self.idle.step(&unfinished, vitals.applied, vitals.last);
        let idle =
            self.idle.at_least(self.node.abandoned.patience).filter(|it| !self.own.contains(it));
        idle.chain(self.own.iter().copied()).collect()
    }

    /// A follower may hear of a piece before it has applied that piece.
    fn may_have_pieces(&self, first: Index) -> bool {
        self.node.vitals.now().applied < first || self.unfinished.borrow().contains_key(&first)
    }

    fn discard(&self, first: Index) -> impl Future<Output = ()> + use<> {
        let entry =
            sessions::piece(Piece { first: Some(first), offset: 0, is_last: false, bytes: &[] });
        let node = Arc::clone(&self.node);

        async move {
            // The outcome is an error even if the pieces are gone.
            let _ = timeout(node.abandoned.patience, node.send_to_leader(entry, None)).await;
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
