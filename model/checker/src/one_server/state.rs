//! A state of a one-server check, what it forgets, and when two states are the same.
//!
//! The tests `prop_…` that guard these reductions are in `spec/tests/commuting_laws.rs`. They run the
//! sound rules. No test compares a one-server search with an unreduced one, but `every_mutant_is_caught`
//! in `model/tests/one_server.rs` shows that the reductions hide no mutant.

use std::hash::{BuildHasher, Hash};

use foldhash::quality::FixedState;
use quorate_spec::{
    Durable, Duration, Instant, Moment, Node, NodeId, Params, Protocol, Rename, WriteId,
};
use quorate_testbed::rules::guards::Guards;
use quorate_testbed::server::{PRESENT, ServerDisk};

use super::bounds::OneServerCheck;
use super::members::Membership;
use super::shift::long_durations;
use crate::server::fingerprint::Fingerprint;
use crate::server::make_requests_due;

/// The time of every step. It is late enough for timers to have ended long ago.
pub(super) const NOW: Instant = Instant((1 << 33) + 10);

/// The time of every step, and the random number where it does not vary.
pub(super) const MOMENT: Moment = Moment { now: NOW, draw: 1 << 32 };

/// The name of the present campaign between two steps. A campaign that begins in a step has another.
pub(super) const ROUND: Instant = Instant(NOW.0 - 1);

/// The server and its disk.
#[derive(Clone, PartialEq, Eq, Hash)]
pub(super) struct State {
    pub(super) node: Node,
    pub(super) disk: ServerDisk,
}

impl State {
    /// The number of the write that follows so many pending writes. With 0, the last reported one.
    pub(super) fn write_id(&self, writes: usize) -> WriteId {
        let later = self.disk.pending.len() - writes;
        WriteId(self.node.last_write().0.saturating_sub(later as u64))
    }

    /// The disk after each pending write.
    pub(super) fn later_disks(&self) -> impl Iterator<Item = (WriteId, Durable)> {
        (1..=self.disk.pending.len()).map(|kept| (self.write_id(kept), self.disk.recovered(kept)))
    }

    pub(super) fn waiting_reads(&self) -> u64 {
        let as_leader = self.node.leadership().map_or(0, |it| it.reads.len());
        (self.node.forwards().len() + as_leader) as u64
    }
}

/// Parameters with which [`Node::rebase`] forgets no request and no answer.
pub(super) fn forever(params: &Params) -> Params {
    let never = Duration(u64::MAX);
    Params { election_timeout: never, heartbeat_interval: never, ..*params }
}

/// A hash that is the same in every run of one build.
pub(super) fn quick_hash(value: &impl Hash) -> u64 {
    FixedState::default().hash_one(value)
}

/// One server in one cluster, under some rules.
pub(super) struct Model {
    pub(super) check: OneServerCheck,
    pub(super) protocol: Protocol<Guards>,
    pub(super) members: Membership,
    /// The same server with durations beyond 32 bits. That model has none itself.
    pub(super) slow: Option<Box<Model>>,
    /// The result of [`Membership::classes`].
    classes: Vec<usize>,
}

impl Model {
    pub(super) fn new(check: OneServerCheck, rules: &Guards, members: Membership) -> Model {
        let with_params = |params, slow| {
            let protocol = Protocol { rules: rules.silent(), params };
            Model { check, protocol, classes: members.classes(), members: members.clone(), slow }
        };
        let slow = with_params(long_durations(check.params()), None);
        with_params(check.params(), Some(Box::new(slow)))
    }

    /// Whether runs go on from this state. The step that leaves the bounds is still judged.
    pub(super) fn is_within_bounds(&self, state: &State) -> bool {
        let State { node, disk } = state;
        let check = &self.check;
        check.roles.contains(&node.role().name())
            && node.current_term().0 <= check.terms
            && node.log().last().index.0 <= check.entries
            && disk.pending.len().max(node.unwritten().len()) <= check.writes
            && state.waiting_reads() <= check.reads
    }

    /// The state after so many ticks. It forgets nothing yet, so the next step may be late for a deadline.
    pub(super) fn waited(&self, state: &State, ticks: u64) -> State {
        let mut state = state.clone();
        self.normalize(&mut state);

        // The present is always `NOW`, so the node's instants move into the past instead.
        state.node.rebase(&forever(&self.protocol.params), NOW, Instant(NOW.0 - ticks));
        state.node.rename_round(ROUND);
        state
    }

    /// Forgets how long ago timers ended, and lowers the numbers of writes and rounds. The number of
    /// states then stays finite.
    ///
    /// This loses no violation, because a step asks only whether a timer has ended, which of two numbers
    /// is larger, and whether a reply names the present campaign. These tests guard that:
    ///
    /// - `prop_a_step_commutes_with_shifting_the_clock`
    /// - `prop_a_step_commutes_with_renumbering_read_rounds`
    /// - `prop_a_step_commutes_with_renumbering_the_writes`
    ///
    /// No such test covers a new name for the campaign alone.
    pub(super) fn normalize(&self, State { node, disk }: &mut State) {
        if self.check.keeps_times {
            node.rebase(&self.protocol.params, NOW, NOW);
        } else {
            // This is a bound, and not exact: the election timer and all requests are always due.
            // `one-server-time` and about half of the random runs keep these times.
            make_requests_due(node, &self.protocol.params, NOW);
            node.rebase(&forever(&self.protocol.params), PRESENT, NOW);
            node.forget_election_timer(NOW);
        }

        if !self.check.has_losses() {
            node.forget_leased_part();
        }

        node.rename_round(ROUND);
        node.renumber_rounds();
        node.renumber_writes();

        // A broken server may have forgotten pending writes. They keep numbers of their own.
        node.raise_counters((disk.pending.len() as u64).saturating_sub(node.last_write().0), 0);
    }

    /// One of each kind of other server. Servers of one kind are alike in all that this state says.
    ///
    /// This loses no violation: a message from another server of the kind takes the same step, with two
    /// names swapped. `prop_a_step_commutes_with_renaming_the_servers` guards that. No test checks that
    /// `peer_signature` covers every field that names a server.
    pub(super) fn senders(&self, state: &State) -> Vec<NodeId> {
        let mut peers = self.sorted_peers(state);
        peers.dedup_by_key(|(class, signature, _)| (*class, *signature));

        let mut senders: Vec<_> = peers.into_iter().map(|(.., peer)| peer).collect();
        senders.sort_unstable();
        senders
    }

    /// A fingerprint that does not depend on the names of the other servers.
    ///
    /// This loses no violation: servers swap names only within their class, so every configuration stays
    /// the same, and a step treats all names alike. `prop_a_step_commutes_with_renaming_the_servers`
    /// guards that.
    pub(super) fn fingerprint(&self, state: &State) -> Fingerprint {
        let mut places: Vec<NodeId> = self.members.peers().collect();
        places.sort_by_key(|peer| self.classes[peer.0 as usize]);
        let mut names: Vec<NodeId> = (0..self.members.servers).map(NodeId).collect();
        for ((.., old), new) in self.sorted_peers(state).into_iter().zip(places) {
            names[old.0 as usize] = new;
        }

        if names.is_sorted() {
            return Fingerprint::of("one server", state);
        }

        let mut state = state.clone();
        let to = |id: NodeId| names[id.0 as usize];
        state.node.rename(&to);
        state.disk.reported.rename(&to);
        state.disk.pending.iter_mut().for_each(|write| write.rename(&to));
        Fingerprint::of("one server", &state)
    }

    /// The other servers, each after its class and its signature.
    fn sorted_peers(&self, state: &State) -> Vec<(usize, u64, NodeId)> {
        let key = |peer: NodeId| (self.classes[peer.0 as usize], peer_signature(state, peer), peer);
        let mut peers: Vec<_> = self.members.peers().map(key).collect();
        peers.sort_unstable();
        peers
    }
}

/// A hash of all that the state says about this peer, apart from its name and the configurations.
fn peer_signature(State { node, disk }: &State, peer: NodeId) -> u64 {
    let named = Some(peer);

    // One bit for each vote and each read: whether it names the peer.
    let written = disk.pending.iter().filter_map(|write| write.hard_state);
    let votes = written.chain([disk.reported.hard_state]).map(|it| it.voted_for == named);
    let asked = node.forwards().iter().map(|read| read.asked.map(|(to, _)| to) == named);
    let reads = node.leadership().into_iter().flat_map(|leadership| &leadership.reads);
    let flags = votes.chain(asked).chain(reads.map(|read| read.forwarded_by == named));
    let flags = flags.fold(0_u64, |bits, flag| bits << 1 | u64::from(flag));

    let campaign = node.campaign().map(|it| (it.granted.contains(&peer), it.asked.get(&peer)));
    let leadership = node.leadership().map(|it| {
        let is_successor = it.transfer.map(|transfer| transfer.to) == named;
        (it.peers.get(&peer), is_successor)
    });
    quick_hash(&(flags, node.leader() == named, campaign, leadership))
}
