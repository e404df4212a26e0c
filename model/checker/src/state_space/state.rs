//! Defines a global state of the model as a few references to interned parts.

use std::fmt;
use std::hash::{Hash, Hasher};

use quorate_spec::property::ClaimSet;
use quorate_spec::property::history::History;
use quorate_spec::{Envelope, NodeId};
use quorate_testbed::server::Server;
use serde::{Deserialize, Serialize};
use smallvec::SmallVec;

use crate::server::clocks::Leeway;
use crate::server::intern::Interned;
use crate::server::intern::internable;
use crate::state_space::action::Action;

/// The maximum number of servers: [`link`] needs a bit for each pair, and has 64 bits.
pub const MAX_SERVERS: usize = 7;

const _: () = assert!(MAX_SERVERS * MAX_SERVERS <= u64::BITS as usize);

internable!(frozen History);

/// The servers of a cluster; server `i` has identity `i`.
pub type Servers = SmallVec<Interned<Server>, 5>;

/// The messages under way, sorted by content and without duplicates.
pub type Net = SmallVec<Interned<Envelope>, 12>;

/// One state of a slice. Two states are equal exactly if their contents are.
#[derive(Clone, PartialEq, Eq)]
pub struct State {
    /// The servers.
    pub servers: Servers,
    /// The messages under way.
    pub net: Net,
    /// The history of the run, which no server sees.
    pub history: Interned<History>,
    /// The remaining budgets of the slice, and the cut links.
    pub budget: Budget,
    /// How far the servers' clocks may advance, if each server has its own.
    pub clocks: Leeway,
    /// The claims that the run has broken so far.
    pub broken: ClaimSet,
    /// The futures on which a message is tried before it is dropped. No step changes this.
    pub sampled: SampledFutures,
}

/// Which futures of a server `reduce::delivery` samples.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum SampledFutures {
    /// All that it knows. Every search uses these.
    All,
    /// All but the elected leader of the server's term. Only traces use these: see `step_numbers`.
    OfRelease8,
}

/// How many events of each kind may still happen, and which links are cut.
#[derive(
    Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default, Serialize, Deserialize,
)]
pub struct Budget {
    /// Crashes.
    pub crashes: u8,
    /// Proposals.
    pub commands: u8,
    /// Membership changes that an operator has not requested yet.
    pub changes: u8,
    /// Disks that can be lost.
    pub wipes: u8,
    /// Snapshots that servers take.
    pub snapshots: u8,
    /// Reads that clients ask for.
    pub reads: u8,
    /// Transfers of leadership that an operator asks for.
    pub transfers: u8,
    /// The cut links, one bit for each; see [`link`].
    pub cut: u64,
}

/// The bit of the link from one server to another.
#[must_use]
pub fn link(from: NodeId, to: NodeId) -> u64 {
    1 << (from.0 as usize * MAX_SERVERS + to.0 as usize)
}

impl Budget {
    /// Whether messages can pass from one server to the other.
    #[must_use]
    pub fn is_open(&self, from: NodeId, to: NodeId) -> bool {
        self.cut & link(from, to) == 0
    }

    /// The budgets after an action that changed its server, or did not. `None` if the action then
    /// counts as never taken.
    #[must_use]
    pub(crate) fn after(mut self, action: Action, changes: bool) -> Option<Budget> {
        match action {
            Action::Propose(..) => self.commands -= 1,
            Action::Read(..) => self.reads -= 1,
            Action::Transfer(..) => self.transfers -= 1,
            Action::Crash(..) => self.crashes -= 1,
            // A refused snapshot does not count against the budget.
            Action::TakeSnapshot(..) => {
                self.snapshots = self.snapshots.saturating_sub(u8::from(changes));
            }
            Action::ChangeMembers(..) if changes => self.changes -= 1,
            Action::ChangeMembers(..) => return None,
            _ => {}
        }
        Some(self)
    }
}

impl State {
    /// The same state in a run that samples these futures.
    #[must_use]
    pub fn sampling(&self, sampled: SampledFutures) -> State {
        State { sampled, ..self.clone() }
    }

    /// Sorts the messages under way and removes duplicates, after some of them were changed.
    pub(crate) fn sort_net(&mut self) {
        self.net.sort_unstable();
        self.net.dedup();
    }

    /// The server with this identity.
    #[must_use]
    pub fn server(&self, id: NodeId) -> Interned<Server> {
        self.servers[id.0 as usize]
    }

    /// Adds a message to those under way. A duplicate changes nothing.
    pub fn add(&mut self, envelope: Interned<Envelope>) {
        if let Err(at) = self.net.binary_search(&envelope) {
            self.net.insert(at, envelope);
        }
    }
}

impl Hash for State {
    fn hash<H: Hasher>(&self, state: &mut H) {
        for server in &self.servers {
            server.hash(state);
        }

        let Budget { crashes, commands, snapshots, changes, wipes, reads, transfers, cut } =
            self.budget;
        let left = [snapshots, changes, wipes, crashes, commands, reads, transfers, 0];
        state.write_u64(u64::from_le_bytes(left));

        // Without the lengths, different lists with the same concatenation would collide.
        state.write_u64((self.servers.len() as u64) << 32 | self.net.len() as u64);
        for envelope in &self.net {
            envelope.hash(state);
        }

        self.history.hash(state);
        state.write_u64(cut);
        self.clocks.hash(state);
        self.broken.hash(state);
    }
}

impl fmt::Debug for State {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}   false: {:?}", crate::state_space::render::table(self), self.broken)
    }
}
