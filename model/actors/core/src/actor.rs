//! The actor: it passes Stateright's timers and messages to a server, and decides nothing itself.

use std::borrow::Cow;
use std::sync::Arc;

use quorate_spec::{Index, Kind, Message, NodeId, Protocol, Rules};
use stateright::actor::{Actor, Id, Out, model_timeout};

use crate::server::Sent;
use crate::{Group, Scenario, Server, Shared};

/// The part of a server that never changes.
#[derive(Clone)]
pub struct RaftActor {
    pub(crate) scenario: Scenario,
    pub(crate) initial: Shared,
    react: React,
}

/// [`Server::react`] under this server's rules.
type React = Arc<dyn Fn(&mut Server, &Scenario, Event) -> Sent + Send + Sync>;

/// What travels between servers.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Msg {
    /// A message of the protocol. If the round of its stamp is `u64::MAX`, its body only carries the
    /// copy of a snapshot, or the report of a lost one. Only some [families](crate::families) have those.
    Raft {
        /// All that the receiver's protocol sees. The copies of a state share it.
        message: Arc<Message>,
        /// For NonDisruption: whether this grants a pre-vote, and the sender heard no leader.
        backs: bool,
    },
    /// A client has seen this index committed at the sender, and now reads at the receiver.
    Read(Index),
}

impl Msg {
    /// `None` for a client's read, and for a message that only carries an added one.
    pub(crate) fn kind(&self) -> Option<Kind> {
        match self {
            Msg::Raft { message, .. } => Some(message.body.kind()),
            Msg::Read(_) => None,
        }
    }
}

/// What can happen to a server at any moment, apart from a message.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub enum Timer {
    /// Its clock advances by one tick.
    Clock,
    /// It looks at its deadlines: it may campaign, or step down for lack of a quorum.
    Deadline,
    /// It sends this peer the request that is due, if there is one.
    Send(NodeId),
    /// An operator asks it for these voters and learners.
    ChangeMembers(Group, Group),
    /// It crashes, and starts again from its disk. Its clock keeps running.
    Crash,
    /// It crashes, and starts again with an empty disk and a new id.
    LoseDisk,
    /// A client sends it a command.
    Write,
    /// Its oldest pending write becomes durable.
    Sync,
    /// A client sees its commit index, and goes to read at this server.
    Read(NodeId),
    /// It replaces its committed entries by a snapshot.
    Snapshot,
    /// An operator asks it to hand over to this server.
    Transfer(NodeId),
    // Only the walks have the next four.
    /// Like `Send`, with room for only one entry.
    SendOne(NodeId),
    /// Like `Send`, and the network duplicates the request.
    SendTwice(NodeId),
    /// An operator asks it to campaign now.
    Campaign,
    /// It gives up the snapshot that is on its way to this peer, which may still arrive.
    GiveUp(NodeId),
    // Only scenarios with `shares_snapshots` have the next two.
    /// It sends this peer a snapshot of its committed entries.
    SendSnapshot(NodeId),
    /// It tells this peer that it has lost its snapshot.
    ReportLoss(NodeId),
    /// Its driver believes that its leader's process is gone, whether or not that is true.
    LoseLeader,
}

/// The cause of a step.
#[derive(Clone, PartialEq, Eq, Hash)]
pub enum Event {
    /// A timer fires.
    Timer(Timer),
    /// A message arrives from this server.
    Message(NodeId, Msg),
}

impl Actor for RaftActor {
    type Msg = Msg;
    type State = Shared;
    type Timer = Timer;
    type Random = ();
    type Storage = ();

    fn on_start(&self, _: Id, _: &Option<()>, out: &mut Out<Self>) -> Shared {
        for timer in self.scenario.timers(self.initial.node.id()) {
            out.set_timer(timer, model_timeout());
        }
        self.initial.clone()
    }

    fn on_msg(&self, _: Id, state: &mut Cow<Shared>, from: Id, msg: Msg, out: &mut Out<Self>) {
        self.handle(state, Event::Message(node_id(from), msg), out);

        // Stateright would leave a message in flight if it seemed to have no effect.
        state.to_mut();
    }

    fn on_timeout(&self, _: Id, state: &mut Cow<Shared>, timer: &Timer, out: &mut Out<Self>) {
        // Every timer stays set. Stateright 0.31 hashes sets of timers without their length, so it
        // would confuse states that differ only in which server has a timer.
        out.set_timer(*timer, model_timeout());

        if self.scenario.allows(state, *timer) {
            self.handle(state, Event::Timer(*timer), out);
        }
    }
}

impl RaftActor {
    pub(crate) fn new<R>(raft: Protocol<R>, scenario: Scenario, initial: Server) -> RaftActor
    where
        R: Rules + Send + Sync + 'static,
    {
        let react = move |server: &mut Server, scenario: &Scenario, event: Event| {
            server.react(&raft, scenario, event)
        };
        RaftActor { scenario, initial: initial.into(), react: Arc::new(react) }
    }

    /// The same actor, whose steps the monitor sees.
    pub(crate) fn with_monitor(&self) -> RaftActor {
        let scenario = Scenario { is_monitored: true, keeps_journals: true, ..self.scenario };
        RaftActor { scenario, ..self.clone() }
    }

    /// Lets the server react to the event, and sends its messages.
    pub fn handle(&self, state: &mut Cow<Shared>, event: Event, out: &mut Out<Self>) {
        let mut next = Server::clone(state);
        for (to, msg) in (self.react)(&mut next, &self.scenario, event) {
            out.send(actor_id(to), msg);
        }

        if next != ***state {
            *state = Cow::Owned(next.into());
        }
    }
}

/// The server behind this actor.
pub fn node_id(id: Id) -> NodeId {
    NodeId(usize::from(id) as u64)
}

pub(crate) fn actor_id(id: NodeId) -> Id {
    Id::from(id.0 as usize)
}
