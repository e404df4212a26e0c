//! Defines the actions of the model: everything that can happen in a state, with a sentence for
//! each.

use std::fmt;

use quorate_spec::{Envelope, Index, NodeId};
use quorate_testbed::server::narrate::{counted, message};

use crate::server::intern::Interned;
use crate::server::members::TargetMembers;

/// What happens to each message of a step, in two bits for each. The messages of the acting server have
/// the lowest positions. The answers to them follow, in the order in which servers send them.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct Fates(pub u128);

/// What happens to one message.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Fate {
    /// The message arrives at once.
    Arrives,
    /// The message is lost.
    Lost,
    /// The message is parked: it arrives later or never.
    Parked,
}

impl Fates {
    /// The only fates in an asynchronous network, where every message stays under way.
    pub const ON_THEIR_WAY: Fates = Fates(0);

    /// Every message is lost: the bits are `0101…01`.
    pub(crate) const ALL_LOST: Fates = Fates(u128::MAX / 3);

    /// Every message is parked.
    pub(crate) const ALL_PARKED: Fates = Fates(Fates::ALL_LOST.0 << 1);

    /// Up to this many messages of the acting server, each combination of fates is an action. With more
    /// messages, only those that lead to different states are.
    pub(crate) const MOST_COMBINED: usize = 10;

    const POSITIONS: usize = u128::BITS as usize / 2;

    /// The fate of the message at this position.
    #[must_use]
    pub fn of(self, position: usize) -> Fate {
        match self.0.unbounded_shr(2 * position as u32) & 3 {
            0 => Fate::Arrives,
            1 => Fate::Lost,
            _ => Fate::Parked,
        }
    }

    /// The same fates, but the message at this position has `fate`. It must have `Arrives` so far.
    pub(crate) fn and(self, position: usize, fate: Fate) -> Fates {
        assert!(position < Fates::POSITIONS, "a step sends more than 64 different messages");
        Fates(self.0 | (fate as u128) << (2 * position))
    }

    /// The fates up to the last message that does not arrive.
    pub(crate) fn listed(self) -> impl Iterator<Item = Fate> {
        let bits = (u128::BITS - self.0.leading_zeros()) as usize;
        (0..bits.div_ceil(2)).map(move |position| self.of(position))
    }

    /// Whether a message at this position or a later one is lost.
    pub(crate) fn loses_from(self, position: usize) -> bool {
        (self.0 & Fates::ALL_LOST.0).unbounded_shr(2 * position as u32) != 0
    }

    /// All combinations of fates for this many messages.
    pub fn all(messages: usize) -> impl Iterator<Item = Fates> {
        // Counts in base 3: a digit that would reach 3 carries.
        let next = move |fates: &Fates| {
            let raised = (0..messages).find(|at| fates.of(*at) != Fate::Parked)?;
            Some(Fates(((fates.0 >> (2 * raised)) + 1) << (2 * raised)))
        };
        std::iter::successors(Some(Fates::ON_THEIR_WAY), next)
    }

    /// How many of this many messages are parked.
    #[must_use]
    pub fn parked(self, messages: usize) -> usize {
        (0..messages).filter(|i| self.of(*i) == Fate::Parked).count()
    }
}

/// What a generated request carries.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub enum RequestContent {
    /// All available entries, up to the slice's limit.
    Entries,
    /// No entries, even if some are available.
    Heartbeat,
}

/// One step of a slice.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub enum Action {
    /// An election timeout passes. The server campaigns, or steps down if it was the leader.
    Timeout(NodeId, Fates),
    /// The leader checks whether it still hears a quorum. No time passes.
    Tick(NodeId, Fates),
    /// The server's promise not to vote ends. In a timed slice, all of the server's timers end that
    /// may end by now.
    Lapse(NodeId),
    /// The deadline of the leader's transfer passes. The leader notices that at its next `Tick`.
    TransferExpires(NodeId),
    /// The server's clock advances by a tick.
    Advance(NodeId),
    /// Every server's clock advances by a tick.
    AdvanceAll,
    /// An operator asks the server to campaign.
    Campaign(NodeId, Fates),
    /// A client sends a command to the server, which is a leader.
    Propose(NodeId, Fates),
    /// A client requests a read from the server.
    Read(NodeId, Fates),
    /// An operator asks the first server, a leader, to hand its leadership over to the second.
    Transfer(NodeId, NodeId, Fates),
    /// An operator asks the server, a leader, to change the members to these.
    ChangeMembers(NodeId, TargetMembers, Fates),
    /// The server loses its disk forever.
    Wipe(NodeId),
    /// The server's disk reports this many pending writes as durable, oldest first.
    Report(NodeId, u8, Fates),
    /// The server crashes and restarts. This many of its pending writes reached the disk.
    Crash(NodeId, u8),
    /// The server has completed a snapshot up to this entry.
    TakeSnapshot(NodeId, Index),
    /// The first server has stopped transferring a snapshot to the second.
    StopMoving(NodeId, NodeId),
    /// A message that was under way arrives.
    Deliver(Interned<Envelope>, Fates),
    /// The first server generates a request, which arrives at the second.
    Exchange(NodeId, NodeId, RequestContent, Fates),
    /// The first server generates a request to the second, which is parked.
    Park(NodeId, NodeId, RequestContent),
    /// The first server generates a request to the second, which is lost.
    Lose(NodeId, NodeId, RequestContent),
    /// Every cut link heals.
    Heal,
    /// The network cuts the slice's links.
    Break,
}

impl Action {
    /// The position of this action's kind in [`ACTION_KINDS`](quorate_testbed::rules::coverage::ACTION_KINDS).
    #[must_use]
    pub fn kind(&self) -> usize {
        match self {
            Action::Timeout(..) => 0,
            Action::Lapse(_) | Action::TransferExpires(_) => 1,
            Action::Campaign(..) => 2,
            Action::Propose(..) => 3,
            Action::Report(..) => 4,
            Action::Crash(..) => 5,
            Action::Deliver(..) => 6,
            Action::Exchange(..) => 7,
            Action::Park(..) => 8,
            Action::Heal => 9,
            Action::Break => 10,
            Action::Tick(..) => 11,
            Action::TakeSnapshot(..) => 12,
            Action::StopMoving(..) => 13,
            Action::ChangeMembers(..) => 14,
            Action::Wipe(_) => 15,
            Action::Read(..) => 16,
            Action::Transfer(..) => 17,
            Action::Advance(_) => 18,
            Action::AdvanceAll => 19,
            Action::Lose(..) => 20,
        }
    }

    /// The fates of the messages that a server sends in this action.
    #[must_use]
    pub fn fates(&self) -> Fates {
        let mut copy = *self;
        copy.fates_mut().map_or(Fates::ON_THEIR_WAY, |fates| *fates)
    }

    /// The same action, with other fates of its messages.
    #[must_use]
    pub(crate) fn with(mut self, fates: Fates) -> Action {
        if let Some(old) = self.fates_mut() {
            *old = fates;
        }
        self
    }

    /// How many of the acting server's messages get an action for their loss, even if their arrival
    /// changes nothing. A timeout sends only a learner's inquiries, which would multiply the actions.
    pub(crate) fn combined_losses(self, sent: usize) -> usize {
        if matches!(self, Action::Timeout(..)) { 0 } else { sent }
    }

    /// Whether a server may send messages in this action.
    #[must_use]
    pub(crate) fn sends(mut self) -> bool {
        self.fates_mut().is_some()
    }

    fn fates_mut(&mut self) -> Option<&mut Fates> {
        match self {
            Action::Timeout(_, fates)
            | Action::Campaign(_, fates)
            | Action::Tick(_, fates)
            | Action::Propose(_, fates)
            | Action::Read(_, fates)
            | Action::Transfer(_, _, fates)
            | Action::ChangeMembers(_, _, fates)
            | Action::Report(_, _, fates)
            | Action::Deliver(_, fates)
            | Action::Exchange(_, _, _, fates) => Some(fates),
            Action::Lapse(_)
            | Action::TransferExpires(_)
            | Action::Advance(_)
            | Action::AdvanceAll
            | Action::Crash(..)
            | Action::Wipe(_)
            | Action::TakeSnapshot(..)
            | Action::StopMoving(..)
            | Action::Park(..)
            | Action::Lose(..)
            | Action::Heal
            | Action::Break => None,
        }
    }
}

impl fmt::Display for Action {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Action::Timeout(id, _) => write!(f, "n{id}'s election timeout passes"),
            Action::Tick(id, _) => write!(f, "n{id} checks whether it has heard from a quorum"),
            Action::Lapse(id) => write!(f, "n{id}'s promise ends"),
            Action::TransferExpires(id) => write!(f, "the time for n{id}'s transfer runs out"),
            Action::Advance(id) => write!(f, "n{id}'s clock advances"),
            Action::AdvanceAll => f.write_str("a tick passes"),
            Action::Campaign(id, _) => write!(f, "an operator asks n{id} to campaign"),
            Action::Propose(id, _) => write!(f, "a client proposes a command to n{id}"),
            Action::ChangeMembers(id, to, _) => {
                write!(f, "an operator asks n{id} to change the members to {to}")
            }
            Action::Read(id, _) => write!(f, "a client asks n{id} for a read"),
            Action::Transfer(id, to, _) => {
                write!(f, "an operator asks n{id} to transfer its leadership to n{to}")
            }
            Action::Wipe(id) => write!(f, "n{id}'s disk is lost"),
            Action::Report(id, writes, _) => {
                write!(f, "n{id}'s disk reports {} durable", counted(*writes, "write"))
            }
            Action::Crash(id, 0) => {
                write!(f, "n{id} crashes, loses what was not durable, and restarts")
            }
            Action::Crash(id, kept) => {
                let writes = counted(kept, "more write");
                write!(f, "n{id} crashes with {writes} on disk, and restarts")
            }
            Action::TakeSnapshot(id, index) => {
                write!(f, "n{id}'s snapshot up to entry {index} is complete")
            }
            Action::StopMoving(from, to) => {
                write!(f, "n{from} stops sending its snapshot to n{to}")
            }
            Action::Deliver(envelope, _) => {
                let Envelope { from, to, .. } = **envelope;
                write!(f, "n{to} receives from n{from}: {}", message(envelope))
            }
            Action::Exchange(from, to, ..) => write!(f, "n{from} sends its request to n{to}"),
            Action::Park(from, to, _) => write!(f, "n{from}'s request to n{to} is delayed"),
            Action::Lose(from, to, _) => write!(f, "n{from}'s request to n{to} is lost"),
            Action::Heal => f.write_str("the network heals"),
            Action::Break => f.write_str("links are cut for good"),
        }
    }
}
