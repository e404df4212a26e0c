//! Raft as a Stateright [`ActorModel`]: pre-vote, the promise not to vote, joint consensus, leases on
//! clocks that drift, and reads, all switched on at once.
//!
//! ```text
//!  RaftActor    one server: a message or a timer makes it take one step of the specification
//!  ActorModel   Stateright's: it carries the messages, fires the timers and chooses what comes next
//!  Actors       the model that is checked: it adds the record that no actor can see
//! ```
//!
//! The record ([`Unseen`]) has how far the clocks are apart, what clients and operators may still ask
//! for, and who led which term. The direct model ([`SliceModel`]) keeps the same record. So a state of
//! one model can be compared with a state of the other one, and the same reductions serve both. The two
//! differ in who chooses the next step: here, Stateright decides which message is lost or delivered, and
//! which timer fires. `model/tests/actors.rs` compares the two models.

mod cluster;
mod properties;

use std::borrow::Cow;
use std::sync::Arc;

use quorate_spec::{Envelope, Message, Node, NodeId, Term, Token};
use quorate_testbed::server::{PRESENT, Server};
use stateright::actor::{
    Actor, ActorModel, ActorModelAction, ActorModelState, Id, Out, model_timeout,
};

pub use self::cluster::{Actors, Unseen};
use crate::server::intern::Interned;
use crate::server::{Operation, Pacing, Reaction};
use crate::state_space::model::SliceModel;
use crate::state_space::slice::Slice;

/// Writes are durable at once. A request leaves when its timer fires: see [`Timer::Send`].
const PACING: Pacing = Pacing::SYNC;

/// Stateright's model of the actors.
pub type RaftActors = ActorModel<RaftActor, (), Unseen>;

/// A state of the actor model.
pub type ActorState = ActorModelState<RaftActor, Unseen>;

/// A step of the actor model.
pub type ActorAction = ActorModelAction<Message, Timer, ()>;

/// One server as a Stateright actor.
#[derive(Clone)]
pub struct RaftActor {
    /// The rules, the parameters and the steps that were computed before.
    raft: Arc<SliceModel>,
    /// The server at the beginning.
    first: Interned<Server>,
}

/// The state of an actor.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct ActorServer {
    /// The server.
    pub server: Interned<Server>,
    /// What its last step did. [`Actors`] enters the step in the record and clears this field.
    step: Option<Interned<Reaction>>,
}

/// A server's timers. All timers of a server are always set, and are set again when they fire.
///
/// Stateright 0.31.0 hashes a set of timers without its length. So it would confuse two states in which
/// different servers have the same timers set. Here the sets never change.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub enum Timer {
    /// The election timeout passes. A leader checks whether it has heard from a quorum.
    Election,
    /// The server's clock advances by a tick. In a slice without clocks the promise ends.
    Clock,
    /// The server sends a request to this peer, if it has one to send.
    Send(NodeId),
    /// A client proposes a command.
    Command,
    /// A client asks for a read.
    Read,
    /// An operator asks for the members that the slice names.
    Members,
    /// The server crashes and restarts from its disk.
    Restart,
}

impl Timer {
    /// The timers of a server in this slice.
    #[must_use]
    pub fn of(slice: &Slice, id: NodeId) -> Vec<Timer> {
        let peers = (0..slice.servers as u64).map(NodeId).filter(|peer| *peer != id);
        let mut timers = vec![Timer::Election, Timer::Clock];
        timers.extend(peers.map(Timer::Send));

        if slice.commands > 0 {
            timers.push(Timer::Command);
        }
        if slice.reads > 0 {
            timers.push(Timer::Read);
        }
        if !slice.changes.is_empty() {
            timers.push(Timer::Members);
        }
        if slice.crashes > 0 {
            timers.push(Timer::Restart);
        }
        timers
    }
}

impl Actor for RaftActor {
    type Msg = Message;
    type State = ActorServer;
    type Timer = Timer;
    type Random = ();
    type Storage = ();

    fn on_start(&self, id: Id, _: &Option<()>, out: &mut Out<Self>) -> ActorServer {
        for timer in Timer::of(&self.raft.slice, node_id(id)) {
            out.set_timer(timer, model_timeout());
        }
        ActorServer { server: self.first, step: None }
    }

    fn on_msg(
        &self,
        id: Id,
        state: &mut Cow<ActorServer>,
        from: Id,
        message: Message,
        out: &mut Out<Self>,
    ) {
        let envelope = Envelope { from: node_id(from), to: node_id(id), message };
        self.perform(state, Operation::Receive(Interned::new(envelope)), out);
    }

    fn on_timeout(&self, _: Id, state: &mut Cow<ActorServer>, timer: &Timer, out: &mut Out<Self>) {
        out.set_timer(*timer, model_timeout());
        if let Some(operation) = self.operation(&state.server.node, *timer) {
            self.perform(state, operation, out);
        }
    }
}

impl RaftActor {
    /// What the server does when the timer fires; none where the slice does not allow it.
    fn operation(&self, node: &Node, timer: Timer) -> Option<Operation> {
        let slice = &self.raft.slice;
        let checks_quorum = node.is_leader() && slice.election.check_quorum;

        match timer {
            Timer::Election => {
                let due = node.election_deadline().max(node.promised_until()) <= PRESENT;
                let may_campaign = !node.is_leader()
                    && node.current_term() < Term(slice.max_term)
                    && (due || slice.clocks.is_none());
                (may_campaign || checks_quorum).then_some(Operation::Timeout)
            }
            Timer::Clock if slice.clocks.is_some() => Some(Operation::Advance),
            // With check-quorum, the leader's election timeout ends its promise too.
            Timer::Clock => {
                let promised = node.promised_until() > PRESENT;
                (promised && !checks_quorum).then_some(Operation::Lapse)
            }
            Timer::Send(peer) => {
                (slice.appends || !node.is_leader()).then_some(Operation::Transmit(peer))
            }
            Timer::Command => node.is_leader().then_some(Operation::Propose),
            // A slice with actors has at most one read, and one change of members.
            Timer::Read => Some(Operation::Read(Token(1))),
            Timer::Members => {
                let members = slice.changes.first().filter(|_| node.is_leader());
                members.map(|members| Operation::ChangeMembers(*members))
            }
            Timer::Restart => Some(Operation::Crash(0)),
        }
    }

    /// Takes one step. Stateright ignores a step that leaves the state untouched and sends nothing.
    fn perform(&self, state: &mut Cow<ActorServer>, operation: Operation, out: &mut Out<Self>) {
        let outcome = self.raft.perform(state.server, operation, PACING);
        if matches!(operation, Operation::Transmit(_)) && outcome.sent.is_empty() {
            return;
        }

        let recorded =
            !outcome.events.is_empty() || !outcome.broken.is_empty() || !outcome.moved.is_nothing();
        if recorded || outcome.server != state.server {
            *state = Cow::Owned(ActorServer { server: outcome.server, step: Some(outcome) });
        }

        for envelope in &outcome.sent {
            out.send(Id::from(envelope.to.0 as usize), envelope.message.clone());
        }
    }
}

/// The id of the server that this actor runs.
pub fn node_id(id: Id) -> NodeId {
    NodeId(usize::from(id) as u64)
}
