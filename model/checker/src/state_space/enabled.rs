//! Lists the actions that are possible in a state, within the bounds of the slice.

use quorate_spec::{Body, Envelope, Index, NodeId, Token};
use quorate_testbed::server::{PRESENT, Server};

use crate::server::clocks::Clocks;
use crate::server::intern::Interned;
use crate::server::members::TargetMembers;
use crate::server::{Operation, Reaction};
use crate::state_space::action::{Action, Fates, RequestContent};
use crate::state_space::model::SliceModel;
use crate::state_space::slice::NetworkModel;
use crate::state_space::state::{Budget, State, link};

/// An action of one server, and the operation that it starts. Its messages have no fates yet.
pub(crate) type OwnAction = (Action, Operation);

const NONE: Fates = Fates::ON_THEIR_WAY;

impl SliceModel {
    /// The links that the slice cuts, one bit for each.
    pub fn cuts(&self) -> u64 {
        let links = self.slice.cuts.iter().map(|(from, to)| link(NodeId(*from), NodeId(*to)));
        links.fold(0, |cut, link| cut | link)
    }

    /// The token of the next read. Every read has its own token.
    pub(crate) fn next_token(&self, budget: &Budget) -> Token {
        Token(u64::from(self.slice.reads - budget.reads) + 1)
    }

    /// Whether the server may act. A server with too many pending writes has to wait for its disk.
    pub(crate) fn has_room(&self, server: &Server) -> bool {
        server.disk.pending.len() < self.slice.pending.max(1)
    }

    /// Everything that this server can do by itself, in this order. A clock that must not run ahead
    /// of the others may be unable to advance.
    pub(crate) fn own_actions(&self, server: Interned<Server>, budget: &Budget) -> Vec<OwnAction> {
        let mut own = Vec::new();
        match &self.slice.clocks {
            Some(clocks) => self.clocked_actions(clocks, &server, &mut own),
            None => self.timed_actions(&server, &mut own),
        }
        self.disk_actions(&server, budget, &mut own);
        self.snapshot_actions(&server, budget, &mut own);
        own
    }

    /// Adds the actions that time causes at this server.
    fn timed_actions(&self, server: &Server, own: &mut Vec<OwnAction>) {
        let (node, id) = (&server.node, server.node.id());
        if !self.slice.is_flaky(id) || !self.has_room(server) {
            return;
        }
        let bound = node.current_term().0 < self.slice.max_term;
        let check_quorum = self.slice.election.check_quorum;
        if node.is_leader() && check_quorum {
            own.push((Action::Timeout(id, NONE), Operation::Timeout));
            // This changes nothing while the leader hears a quorum. Coverage then sees the guard
            // grant.
            own.push((Action::Tick(id, NONE), Operation::Tick));
        }
        if self.slice.campaigns && !node.is_leader() && bound {
            own.push((Action::Campaign(id, NONE), Operation::Campaign));
        }
        if self.slice.campaigns && self.slice.established.is_some() {
            // Only the operator disturbs this leader, so no time passes.
            return;
        }
        if !(node.is_leader() && check_quorum) && node.promised_until() > PRESENT {
            own.push((Action::Lapse(id), self.lapse()));
        }
        let hands_over = node.leadership().is_some_and(|it| it.transfer.is_some());
        if !node.is_leader() && bound || hands_over && !check_quorum {
            own.push((Action::Timeout(id, NONE), Operation::Timeout));
        }
    }

    /// The operation in which a server's promise ends by itself.
    pub(crate) fn lapse(&self) -> Operation {
        if self.slice.clocks.is_some() { Operation::EndTimers } else { Operation::Lapse }
    }

    /// Adds the actions that time causes at this server in a timed slice. Its clock advances, its
    /// timers end early, or it acts on an ended timer, at once or late.
    fn clocked_actions(&self, clocks: &Clocks, server: &Server, own: &mut Vec<OwnAction>) {
        let (node, id) = (&server.node, server.node.id());
        if clocks.are_own() {
            own.push((Action::Advance(id), Operation::Advance));
        }
        if node.has_timer_within(&self.machine.protocol.params, PRESENT, clocks.slack()) {
            own.push((Action::Lapse(id), self.lapse()));
        }
        if !self.slice.is_flaky(id) || !self.has_room(server) {
            return;
        }
        if let Some(leadership) = node.leadership() {
            let ends = leadership.transfer.is_some_and(|transfer| transfer.deadline <= PRESENT);
            if self.slice.election.check_quorum || ends {
                own.push((Action::Tick(id, NONE), Operation::Tick));
            }
            return;
        }
        let bound = node.current_term().0 < self.slice.max_term;
        let due = node.election_deadline().max(node.promised_until()) <= PRESENT;
        if bound && due {
            own.push((Action::Timeout(id, NONE), Operation::Timeout));
        }
        if bound && self.slice.campaigns {
            own.push((Action::Campaign(id, NONE), Operation::Campaign));
        }
    }

    /// Adds the actions of this server's disk, and the requests of clients and operators.
    fn disk_actions(&self, server: &Server, budget: &Budget, own: &mut Vec<OwnAction>) {
        let (pending, id) = (server.disk.pending.len() as u8, server.node.id());
        let report = |writes| (Action::Report(id, writes, NONE), Operation::Report(writes));
        own.extend((1..=pending).map(report));
        // By its premise, an established leader does not crash.
        let stays = self.slice.established.is_some() && id == NodeId(0);
        if budget.crashes > 0 && !stays {
            let crash = |kept| (Action::Crash(id, kept), Operation::Crash(kept));
            own.extend((0..=pending).map(crash));
        }
        let (leads, room) = (server.node.is_leader(), self.has_room(server));
        if leads && budget.commands > 0 && room {
            own.push((Action::Propose(id, NONE), Operation::Propose));
        }
        if budget.reads > 0 && room {
            own.push((Action::Read(id, NONE), Operation::Read(self.next_token(budget))));
        }
        let to = self.next_change(budget).filter(|_| leads && room);
        own.extend(
            to.map(|to| (Action::ChangeMembers(id, to, NONE), Operation::ChangeMembers(to))),
        );
        if budget.transfers > 0 && leads && room {
            let transfer = |to| (Action::Transfer(id, to, NONE), Operation::Transfer(to));
            own.extend(self.ids().filter(|to| *to != id).map(transfer));
        }
        if budget.wipes > 0 && self.slice.wiped == Some(id.0) {
            // A lost disk changes nothing that the server itself could do.
            own.push((Action::Wipe(id), Operation::Report(0)));
        }
    }

    /// The next membership change that an operator requests.
    fn next_change(&self, budget: &Budget) -> Option<TargetMembers> {
        let asked = self.slice.changes.len() - usize::from(budget.changes);
        self.slice.changes.get(asked).copied()
    }

    /// Adds the snapshots that this server can take, and the snapshot transfers that it can stop.
    fn snapshot_actions(&self, server: &Server, budget: &Budget, own: &mut Vec<OwnAction>) {
        let id = server.node.id();
        let take = |index| (Action::TakeSnapshot(id, index), Operation::TakeSnapshot(index));
        let log = server.node.log();
        if self.has_room(server) {
            // A snapshot may be complete only after the server has got a newer one (rule S9).
            own.extend((1..=log.base().index.0).map(Index).map(take));
        }
        if budget.snapshots > 0 && self.has_room(server) {
            // One index more than the rules allow, so that coverage sees the refusal.
            let end = server.node.commit_index().next().min(log.last().index);
            own.extend((log.base().index.next().0..=end.0).map(Index).map(take));
        }
        let moves = |peer: &NodeId| server.moves_snapshot_to(*peer).is_some();
        let stop = |peer| (Action::StopMoving(id, peer), Operation::StopMoving(peer));
        own.extend(self.ids().filter(moves).map(stop));
    }

    /// Everything that this server can do by itself, with the outcome and what is left of the
    /// budgets. A change of members that changes nothing is left out.
    pub(crate) fn own_steps(
        &self,
        server: Interned<Server>,
        budget: Budget,
    ) -> Vec<(Action, Interned<Reaction>, Budget)> {
        let delivery = self.delivery(&budget, server);
        let step = |(action, operation)| {
            let outcome = self.perform(server, operation, delivery);
            let changes = outcome.server != server;
            let counts = changes || !self.is_free_if_refused(action);
            let left = budget.after(action, changes).filter(|_| counts)?;
            Some((action, outcome, left))
        };
        self.own_actions(server, &budget).into_iter().filter_map(step).collect()
    }

    /// Whether a refusal of this request leaves the budget as it is. A node's limits refuse many.
    pub(crate) fn is_free_if_refused(&self, action: Action) -> bool {
        self.slice.node.is_some() && matches!(action, Action::Propose(..) | Action::Transfer(..))
    }

    /// Adds everything that this server can do by itself.
    pub(crate) fn actions_of(&self, state: &State, id: NodeId, actions: &mut Vec<Action>) {
        for (action, operation) in self.own_actions(state.server(id), &state.budget) {
            match action {
                Action::Advance(_) => {
                    let advances = state.clocks.advance(id, self.slice.servers).is_some();
                    actions.extend(advances.then_some(action));
                }
                _ if !action.sends() => actions.push(action),
                _ => self.with_fates(state, action, (id, operation), actions),
            }
        }
    }

    /// Adds the messages that can arrive, and the requests that servers can send.
    pub(crate) fn message_actions(&self, state: &State, actions: &mut Vec<Action>) {
        for envelope in &state.net {
            let (to, open) = (envelope.to, state.budget.is_open(envelope.from, envelope.to));
            if open && self.has_room(&state.server(to)) {
                let receive = Operation::Receive(*envelope);
                self.with_fates(state, Action::Deliver(*envelope, NONE), (to, receive), actions);
            }
        }
        let NetworkModel::Pull { parked } = self.slice.network else { return };
        for from in self.ids() {
            for to in self.ids().filter(|to| *to != from && state.budget.is_open(from, *to)) {
                for what in [RequestContent::Entries, RequestContent::Heartbeat] {
                    let at_once = self.slice.delivers_at_once();
                    let (parks, arrives) =
                        (state.net.len() < parked, at_once && self.has_room(&state.server(to)));
                    let off = what == RequestContent::Heartbeat && !self.slice.heartbeats;
                    let loses = self.slice.loses_requests() && (parks || at_once);
                    if off || !(parks || arrives || loses) {
                        continue;
                    }
                    let Some((sender, request)) = self.request(state.server(from), to, what) else {
                        continue;
                    };
                    if parks && self.may_be_late(request) {
                        actions.push(Action::Park(from, to, what));
                    }
                    if arrives {
                        let mut sent = state.clone();
                        sent.servers[from.0 as usize] = sender.server;
                        let exchange = Action::Exchange(from, to, what, NONE);
                        self.with_fates(
                            &sent,
                            exchange,
                            (to, Operation::Receive(request)),
                            actions,
                        );
                    }
                    if loses {
                        actions.push(Action::Lose(from, to, what));
                    }
                }
            }
        }
    }

    /// Whether the message may be parked.
    pub(crate) fn may_be_late(&self, envelope: Interned<Envelope>) -> bool {
        let vote = matches!(
            envelope.message.body,
            Body::PreVote { .. }
                | Body::PreVoteReply { .. }
                | Body::RequestVote { .. }
                | Body::RequestVoteReply { .. }
        );
        self.slice.late_votes || !vote
    }
}
