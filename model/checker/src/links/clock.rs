//! Records the order in which promises were renewed and election timers were reset.
//!
//! A promise ends one election timeout after its renewal. A timer fires one election timeout or
//! more after its reset; there is no upper bound. So promises end in the order of their renewals. A
//! timer fires only after all promises have ended that were renewed before its reset, or at the
//! same moment. No other information about time is needed.

use quorate_spec::NodeId;
use quorate_testbed::server::PRESENT;

use crate::state_space::action::Action;
use crate::state_space::state::{MAX_SERVERS, State};

type Moments = [u16; MAX_SERVERS];

/// A state with its clock.
#[derive(Clone, PartialEq, Eq, Hash)]
pub struct Timed {
    /// The state without its clock.
    pub state: State,
    pub(super) clock: TimerOrder,
}

/// Moments in time. Only the order of the numbers matters; 0 is long ago.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub(super) struct TimerOrder {
    /// The current moment.
    now: u16,
    /// When each current promise was renewed.
    promised: Moments,
    /// When the election timer of each server was last reset, except the leaders'.
    reset: Moments,
}

impl Timed {
    /// An initial state. All its promises were just made.
    pub(super) fn first(state: State) -> Timed {
        let mut clock = TimerOrder { now: 1, ..TimerOrder::default() };
        for server in &state.servers {
            if server.node.promised_until() > PRESENT {
                clock.promised[server.node.id().0 as usize] = 1;
            }
        }
        Timed { state, clock }
    }

    /// Whether the leader that a server follows can reach it. The server then renews its promise
    /// and resets its timer all the time.
    pub(super) fn hears_leader(&self, id: NodeId) -> bool {
        let node = &self.state.server(id).node;
        node.leader().is_some_and(|leader| {
            let other = &self.state.server(leader).node;
            let leads = other.is_leader() && other.current_term() == node.current_term();
            leads && self.state.budget.is_open(leader, id)
        })
    }

    fn has_promise(&self, id: NodeId) -> bool {
        self.state.server(id).node.promised_until() > PRESENT
    }

    /// When this server's promise was last renewed. `None` if there is no promise, or if a leader
    /// keeps renewing it.
    fn expiring_promise(&self, id: NodeId) -> Option<u16> {
        if !self.has_promise(id) || self.hears_leader(id) {
            return None;
        }
        Some(self.clock.promised[id.0 as usize])
    }

    fn ids(&self) -> impl Iterator<Item = NodeId> + use<> {
        (0..self.state.servers.len() as u64).map(NodeId)
    }

    /// Whether this promise is the next one to end, possibly together with others.
    pub(super) fn promise_may_end(&self, id: NodeId) -> bool {
        let oldest = self.ids().filter_map(|id| self.expiring_promise(id)).min();
        oldest.is_some() && self.expiring_promise(id) == oldest
    }

    /// Whether this server's election timer may fire.
    pub(super) fn may_time_out(&self, id: NodeId) -> bool {
        let reset = self.clock.reset[id.0 as usize];
        let waits = |promised: u16| promised <= reset;
        !self.hears_leader(id)
            && self.expiring_promise(id).is_none()
            && !self.ids().filter_map(|id| self.expiring_promise(id)).any(waits)
    }

    /// The state and clock after an action.
    pub(super) fn after(&self, action: Action, state: State) -> Timed {
        let mut clock = self.clock;
        if !matches!(action, Action::Exchange(..)) {
            clock.now += 1;
        }
        self.renew_followers(&mut clock);

        for id in self.ids() {
            let was = &self.state.server(id).node;
            let is = &state.server(id).node;
            let contact = match action {
                Action::Exchange(from, to, ..) => {
                    to == id
                        && self.state.server(from).node.is_leader()
                        && is.leader() == Some(from)
                }
                _ => false,
            };
            let at = id.0 as usize;
            if contact || is.promised_until() > was.promised_until() {
                clock.promised[at] = clock.now;
            }

            let campaigns = is.role().name() != was.role().name() && is.campaign().is_some();
            let fires = matches!(action, Action::Timeout(actor, _) if actor == id);
            let votes = is.voted_for().is_some() && is.voted_for() != was.voted_for();
            let steps_down = was.is_leader() && !is.is_leader();
            if contact || campaigns || fires || votes || steps_down {
                clock.reset[at] = clock.now;
            }
        }
        Timed { state, clock }
    }

    /// Renews the promise and resets the timer of each server that hears its leader.
    fn renew_followers(&self, clock: &mut TimerOrder) {
        for id in self.ids().filter(|id| self.hears_leader(*id)) {
            clock.promised[id.0 as usize] = clock.now;
            clock.reset[id.0 as usize] = clock.now;
        }
    }

    /// The clock with the smallest numbers in the same order, without irrelevant moments. If
    /// nothing more can happen at the current moment, the next moment begins.
    ///
    /// This loses no run: `promise_may_end` and `may_time_out` only compare moments with those of promises
    /// in force, and these comparisons stay. `concrete_runs_stay_within_the_quotient` in
    /// `model/tests/quotient.rs` guards that.
    pub(super) fn normalized(self, is_busy: bool) -> Timed {
        let mut old = self.clock;
        self.renew_followers(&mut old);

        let promises = self.ids().filter(|id| self.has_promise(*id));
        let mut moments: Vec<u16> = promises.map(|id| old.promised[id.0 as usize]).collect();
        moments.push(old.now);
        moments.sort_unstable();
        moments.dedup();
        // The position of the latest relevant moment up to `at`, or 0 if there is none.
        let rank = |at: u16| moments.partition_point(|moment| *moment <= at) as u16;

        let mut clock = TimerOrder::default();
        for id in self.ids() {
            let at = id.0 as usize;
            if self.has_promise(id) {
                clock.promised[at] = rank(old.promised[at]);
            }
            if !self.state.server(id).node.is_leader() {
                clock.reset[at] = rank(old.reset[at]);
            }
        }

        clock.now = rank(old.now) + u16::from(!is_busy);
        Timed { clock, ..self }
    }
}

impl TimerOrder {
    /// The clock under new server names, indexed by the old names.
    pub(super) fn renamed(self, names: &[usize]) -> TimerOrder {
        let mut renamed = self;
        for (old, new) in names.iter().enumerate() {
            renamed.promised[*new] = self.promised[old];
            renamed.reset[*new] = self.reset[old];
        }
        renamed
    }
}
