//! The actor: it gives the protocol a clock, a disk and a network, and decides nothing itself.

use std::borrow::Cow;

use quorate_spec::role::Cause;
use quorate_spec::small::Set;
use quorate_spec::{
    Durable, Duration, Effects, Envelope, Input, Instant, Kind, Limit, Message, Moment, Node,
    NodeId, Outgoing, Protocol, RoleName, Rules, Term,
};
use stateright::actor::{Actor, Id, Out, model_timeout};

use crate::scenarios::START;
use crate::{Bug, SERVERS, Scenario};

/// Production's protocol, with at most one planted bug.
pub(crate) type Raft = Protocol<Bug>;

/// The part of a server that never changes.
pub struct RaftActor {
    pub(crate) raft: Raft,
    pub(crate) scenario: Scenario,
    pub(crate) initial: Server,
}

/// A message of the protocol. The wrapper only gives it a short label.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Msg(pub Message);

/// What can happen to a server at any moment, apart from a message.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub enum Timer {
    /// Its clock advances by one tick.
    Clock,
    /// It looks at its deadlines: it may campaign, or step down for lack of a quorum.
    Deadline,
    /// It sends this peer the request that is due, if there is one.
    Send(NodeId),
    /// An operator asks it to campaign now.
    Campaign,
    /// An operator asks it for the scenario's new voters.
    ChangeMembers,
    /// It crashes, and starts again from its disk. Its clock keeps running.
    Restart,
}

impl Actor for RaftActor {
    type Msg = Msg;
    type State = Server;
    type Timer = Timer;
    type Random = ();
    type Storage = ();

    fn on_start(&self, id: Id, _: &Option<()>, out: &mut Out<Self>) -> Server {
        use Timer::{Campaign, ChangeMembers, Clock, Deadline, Restart};
        let sends = SERVERS.into_iter().filter(|peer| *peer != node_id(id)).map(Timer::Send);
        for timer in sends.chain([Clock, Deadline, Campaign, ChangeMembers, Restart]) {
            out.set_timer(timer, model_timeout());
        }
        self.initial.clone()
    }

    fn on_msg(&self, _: Id, state: &mut Cow<Server>, from: Id, msg: Msg, out: &mut Out<Self>) {
        let server = state.to_mut();
        send(server.receive(&self.raft, node_id(from), msg.0), out);
        server.forget(&self.raft);
    }

    fn on_timeout(&self, _: Id, state: &mut Cow<Server>, timer: &Timer, out: &mut Out<Self>) {
        // Every timer stays set. Stateright 0.31 hashes sets of timers without their length, so it
        // would confuse states that differ only in which server has a timer.
        out.set_timer(*timer, model_timeout());
        if !self.scenario.allows(state, *timer) {
            return;
        }
        let (raft, mut server) = (&self.raft, Server::clone(state));
        match *timer {
            Timer::Clock => server.advance_clock(raft),
            Timer::Deadline => send(server.step(raft, Input::Tick), out),
            Timer::Send(peer) => send(server.request(raft, peer), out),
            Timer::Campaign => send(server.step(raft, Input::Campaign), out),
            Timer::ChangeMembers => {
                send(server.step(raft, Input::ChangeMembers(self.scenario.target())), out);
            }
            Timer::Restart => server.restart(raft),
        }
        server.forget(raft);
        if server != **state {
            *state = Cow::Owned(server);
        }
    }
}

/// The state of an actor.
#[derive(Clone, PartialEq, Eq, Hash)]
pub struct Server {
    /// The protocol's state in memory: term, vote, role, log and commit index.
    pub(crate) node: Node,
    /// What survives a restart.
    pub(crate) disk: Durable,
    /// The server's own clock.
    pub(crate) now: Instant,
    pub(crate) past: Past,
}

/// What has happened to a server. Properties and bounds read this, and the protocol never does.
#[derive(Clone, Default, PartialEq, Eq, Hash)]
pub(crate) struct Past {
    /// Every term that the server has led.
    pub(crate) led: Set<Term>,
    /// When this follower of the first leader last heard it. Stays `None` after one election timeout
    /// of silence, and at a server that joins later.
    pub(crate) heard: Option<Instant>,
    /// Whether a higher term ended its leadership of term 1.
    pub(crate) deposed: bool,
    /// Whether the protocol has reported a contradiction, at which a real node stops.
    pub(crate) fatal: bool,
    pub(crate) restarted: bool,
}

impl Server {
    /// A server that started long ago, so its first election timeout has passed.
    pub(crate) fn boot(raft: &Raft, id: NodeId, disk: Durable) -> Server {
        let node = raft.start(id, disk.clone(), Moment { now: Instant(0), draw: 0 });
        Server { node, disk, now: START, past: Past::default() }
    }

    /// One step of the protocol. Its write is durable before its replies leave.
    pub(crate) fn step(&mut self, raft: &Raft, input: Input) -> Vec<Outgoing> {
        let (term, mut effects) = (self.node.current_term(), Effects::default());
        // The random draw 0 gives the shortest timeout. A late `Deadline` stands for the longer ones.
        raft.step(&mut self.node, Moment { now: self.now, draw: 0 }, input, &mut effects);

        if self.node.is_leader() {
            self.past.led.insert(self.node.current_term());
        }
        let deposal = (RoleName::Leader, RoleName::Follower, Cause::HigherTerm);
        self.past.deposed |= term == Term(1) && effects.changed.contains(&deposal);
        self.past.fatal |= effects.fatal.is_some();

        if let Some(persist) = effects.persist {
            self.disk.apply(&persist.write);
            effects.send.extend(self.step(raft, Input::Persisted(persist.id)));
        }
        effects.send
    }

    pub(crate) fn receive(&mut self, raft: &Raft, from: NodeId, message: Message) -> Vec<Outgoing> {
        if (message.term, message.body.kind()) == (Term(1), Kind::AppendEntries) {
            self.past.heard = self.past.heard.and(Some(self.now));
        }
        self.step(raft, Input::Receive(Envelope { from, to: self.node.id(), message }))
    }

    pub(crate) fn request(&mut self, raft: &Raft, peer: NodeId) -> Option<Outgoing> {
        raft.poll_transmit(&mut self.node, peer, self.now, Limit { entries: u64::MAX })
    }

    fn advance_clock(&mut self, raft: &Raft) {
        self.now = self.now.after(Duration(1));
        self.past.heard.take_if(|at| self.now.is_past(*at, raft.params.election_timeout));
    }

    fn restart(&mut self, raft: &Raft) {
        let moment = Moment { now: self.now, draw: 0 };
        self.node = raft.start(self.node.id(), self.disk.clone(), moment);
        self.past.restarted = true;
    }

    /// The only reduction: forgets how long ago timers and leases ended, and the count of writes.
    pub(crate) fn forget(&mut self, raft: &Raft) {
        self.node.rebase(&raft.params, self.now, self.now);
        if let Some(lease) = raft.params.lease {
            self.node.forget_answers(|sent| self.now < raft.rules.lease_end(sent, lease.duration));
        }
        self.node.renumber_writes();
    }
}

fn send(messages: impl IntoIterator<Item = Outgoing>, out: &mut Out<RaftActor>) {
    for Outgoing { to, message, .. } in messages {
        out.send(Id::from(to.0 as usize), Msg(message));
    }
}

pub(crate) fn node_id(id: Id) -> NodeId {
    NodeId(usize::from(id) as u64)
}
