//! The bounds of a search: which timers a server has, and which states the search may enter.

use quorate_spec::{Duration, Instant, Kind, NodeId, Params, RoleName, Term};
use stateright::Model;
use stateright::actor::Envelope;

use crate::actor::node_id;
use crate::scenarios::START;
use crate::{Action, Group, Msg, RaftModel, Server, Setup, State, Timer, servers_of};

/// One entry while the new voters catch up, the joint configuration, and the new one.
const ENTRIES_OF_A_CHANGE: u64 = 3;

/// The start and the bounds of one search.
#[derive(Clone, Copy, PartialEq)]
pub struct Scenario {
    /// Its name on the command line and in reports. The name changes nothing else.
    pub name: &'static str,
    /// The witnesses that the search must find. A built-in one is demanded only if the model has it.
    pub witnesses: &'static [&'static str],
    /// The protocol's settings.
    pub params: Params,
    /// Servers with other settings, as during a rolling change of them, and those settings.
    pub other_params: Option<(Group, Params)>,
    /// All servers, from n0 on and without a gap. A server that is no voter or learner at first begins
    /// with an empty disk.
    pub servers: Group,
    /// The first voters.
    pub voters: Group,
    /// The first learners.
    pub learners: Group,
    /// The voters that an operator may ask any server for, at any time. A walk asks for any voters.
    pub new_voters: Option<Group>,
    /// The learners after that change.
    pub new_learners: Group,
    /// An operator may ask for any voters, until leaders have accepted so many requests.
    pub requests_for_any_voters: u8,
    /// Whether n0 already leads term 1. Otherwise all logs are empty.
    pub led: bool,
    /// The last term.
    pub max_term: Term,
    /// How far a clock advances at once. Any two clocks differ by at most this much.
    pub tick: Duration,
    /// How often each clock may advance. With 0, every timeout has passed by the next step, so
    /// no server may have a lease.
    pub ticks: u64,
    /// How many servers may campaign at the same time, unless all may.
    pub max_candidates: Option<usize>,
    /// How many of them may ask for pre-votes at the same time, unless all may.
    pub max_pre_candidates: Option<usize>,
    /// How many crashes there may be, unless any number may.
    pub crashes: Option<u8>,
    /// How many commands clients may send, unless any number may.
    pub commands: Option<u8>,
    /// How many reads by Read-Index clients may begin, unless any number may.
    pub reads: Option<u8>,
    /// How many messages the network may hold. In a search, as many may wait for each write.
    pub in_flight: usize,
    /// Whether `in_flight` counts for each link from one server to another. An empty link also takes all
    /// that one step sends. Such a scenario has so many states that its search is symbolic.
    pub is_per_link: bool,
    /// Whether the network holds any number of messages, each of which may arrive at any later time, and
    /// again and again. `in_flight` then only limits those that wait for a write. Its search is symbolic.
    pub is_any_network: bool,
    /// Whether the network also holds one AppendEntries to each server that the sender no longer counts
    /// as a member. The step that commits a removal sends these notices, and may hand over too.
    pub has_room_for_notices: bool,
    /// Whether a message stays in flight after it has arrived, until it is lost.
    pub duplicates: bool,
    /// Whether a write becomes durable only at a later step, so that a crash can lose it.
    pub has_slow_disks: bool,
    /// Whether a crash destroys the disk. That server never becomes a member again.
    pub loses_disks: bool,
    /// Whether a server may replace its committed entries by a snapshot.
    pub has_snapshots: bool,
    /// Whether a crash destroys the server's snapshot. Only leaders then take snapshots, to save states.
    pub loses_snapshots: bool,
    /// Whether a server may send any peer a snapshot, or report that it has lost its own.
    pub shares_snapshots: bool,
    /// Whether each state machine has a durable store, which survives a crash.
    pub has_stores: bool,
    /// Whether an operator may ask a leader to hand over to a rival.
    pub has_transfers: bool,
    /// Whether any follower may believe at any time that its leader's process is gone.
    pub loses_leaders: bool,
    /// How many steps random walks take, if no search could visit every state.
    pub steps: usize,
    /// Whether the monitor judges each step, for the property Refines.
    pub is_monitored: bool,
    /// Whether each server records what it does. Only the replay of a run needs that.
    pub keeps_journals: bool,
    // The rest limits behaviour, and not numbers.
    /// The servers that may campaign after a timeout, unless all may.
    pub may_campaign: Option<Group>,
    /// The last term whose leader may send entries and heartbeats, unless every leader may.
    pub last_sending_term: Option<Term>,
    /// The most entries in a request, if there is a limit. A request takes as many as it can.
    pub batch: Option<u64>,
    /// Whether a message may be lost.
    pub is_lossy: bool,
}

/// The boundary of each model. A boundary of your own replaces it, and so must call it too.
/// It lacks the bound on each link, which only [`next_within_bounds`] can tell.
pub fn is_within_bounds(setup: &Setup, state: &State) -> bool {
    setup.has_room_for(servers_of(state), || state.network.iter_deliverable(), state.network.len())
}

/// The state after this action, unless the action does nothing or exceeds a bound.
pub fn next_within_bounds(model: &RaftModel, state: &State, action: Action) -> Option<State> {
    if model.cfg.bounds_links() {
        return quorate_symbolic::next_state(model, model.cfg.in_flight, state, action);
    }
    model.next_state(state, action).filter(|next| Model::within_boundary(model, next))
}

/// The servers that get an AppendEntries from a sender that no longer counts them as members.
fn notified_servers<'a>(
    servers: impl Iterator<Item = &'a Server> + Clone,
    messages: impl Iterator<Item = Envelope<&'a Msg>>,
) -> Group {
    let notices = messages.filter(|it| {
        let sender = servers.clone().nth(it.src.into()).expect("a server has sent it");
        let members = sender.node.log().configuration();
        it.msg.kind() == Some(Kind::AppendEntries) && !members.is_member(node_id(it.dst))
    });
    Group::of(notices.map(|it| node_id(it.dst)))
}

impl Scenario {
    /// Whether random walks sample the scenario. Otherwise a search visits every state.
    pub fn is_sampled(&self) -> bool {
        self.steps > 0
    }

    /// Whether its search works on whole sets of states. Otherwise Stateright lists them one by one.
    pub fn is_symbolic(&self) -> bool {
        self.is_per_link || self.is_any_network
    }

    /// Whether `in_flight` is the room on each link.
    pub fn bounds_links(&self) -> bool {
        self.is_per_link && !self.is_any_network
    }

    /// `in_flight`, unless it limits nothing.
    pub fn message_bound(&self) -> Option<usize> {
        (!self.is_any_network || self.has_slow_disks).then_some(self.in_flight)
    }

    /// The settings of this server.
    pub fn params_of(&self, id: NodeId) -> Params {
        self.other_params_of(id).unwrap_or(self.params)
    }

    pub(crate) fn other_params_of(&self, id: NodeId) -> Option<Params> {
        self.other_params.filter(|(servers, _)| servers.has(id)).map(|(_, params)| params)
    }

    /// The servers whose settings have a lease.
    pub(crate) fn servers_with_leases(&self) -> Group {
        Group::of(self.servers.ids().filter(|id| self.params_of(*id).lease.is_some()))
    }

    /// Whether some server has leases.
    pub fn has_leases(&self) -> bool {
        self.servers_with_leases() != Group::default()
    }

    /// Whether an operator may ask for any voters in a search.
    pub(crate) fn allows_any_voters(&self) -> bool {
        self.requests_for_any_voters > 0
    }

    /// For how many changes of voters a search has room.
    fn most_requests(&self) -> u8 {
        self.requests_for_any_voters.max(1)
    }

    /// Whether this server may campaign after a timeout.
    pub(crate) fn lets_campaign(&self, id: NodeId) -> bool {
        self.may_campaign.is_none_or(|rivals| rivals.has(id))
    }

    /// When the clocks stop.
    pub(crate) fn end(&self) -> Instant {
        START.after(Duration(self.ticks * self.tick.0))
    }

    /// The timers of this server.
    pub(crate) fn timers(&self, id: NodeId) -> Vec<Timer> {
        let mut timers = Vec::new();
        if self.ticks > 0 {
            timers.push(Timer::Clock);
        }
        if self.crashes != Some(0) {
            timers.push(self.crash_timer());
        }
        if self.has_slow_disks {
            timers.push(Timer::Sync);
        }
        if self.has_snapshots {
            timers.push(Timer::Snapshot);
        }
        if self.reads != Some(0) {
            timers.extend(self.servers.ids().map(Timer::Read));
        }

        // Every server gets these, because a server that does not lead must refuse them.
        if self.commands != Some(0) {
            timers.push(Timer::Write);
        }
        if let Some(voters) = self.new_voters {
            timers.push(Timer::ChangeMembers(voters, self.new_learners));
        }
        if self.allows_any_voters() || self.is_sampled() {
            timers.extend(self.timers_of_any_change());
        }

        // n0 may be the first leader.
        let may_lead = self.lets_campaign(id) || id == NodeId(0);
        if may_lead {
            timers.extend(self.timers_of_leaders(id));
        }

        // A follower sends requests only to forward reads.
        if may_lead || self.reads != Some(0) {
            timers.extend(self.peers_of(id).map(Timer::Send));
        }

        if self.is_sampled() {
            timers.extend(self.timers_of_walks(id));
        }

        if self.shares_snapshots {
            timers.extend(self.peers_of(id).map(Timer::SendSnapshot));
        }
        if self.shares_snapshots && self.loses_snapshots {
            timers.extend(self.peers_of(id).map(Timer::ReportLoss));
        }
        if self.loses_leaders {
            timers.push(Timer::LoseLeader);
        }
        timers
    }

    pub(crate) fn crash_timer(&self) -> Timer {
        if self.loses_disks { Timer::LoseDisk } else { Timer::Crash }
    }

    fn timers_of_leaders(&self, id: NodeId) -> Vec<Timer> {
        let mut timers = vec![Timer::Deadline];
        if self.has_transfers {
            let successors = self.peers_of(id).filter(|peer| self.lets_campaign(*peer));
            timers.extend(successors.map(Timer::Transfer));
        }
        timers
    }

    fn timers_of_walks(&self, id: NodeId) -> Vec<Timer> {
        let mut timers = vec![Timer::Campaign];
        for timer in [Timer::SendOne, Timer::SendTwice, Timer::GiveUp] {
            timers.extend(self.peers_of(id).map(timer));
        }
        timers
    }

    /// The servers that are no voters all leave, or all become learners.
    fn timers_of_any_change(&self) -> Vec<Timer> {
        let mut timers = Vec::new();
        for voters in (1..=self.servers.0).map(Group) {
            timers.push(Timer::ChangeMembers(voters, Group(0)));
            timers.push(Timer::ChangeMembers(voters, self.servers.without(voters)));
        }
        timers
    }

    pub(crate) fn peers_of(&self, id: NodeId) -> impl Iterator<Item = NodeId> {
        self.servers.ids().filter(move |peer| *peer != id)
    }

    /// The bounds on one server: whether this timer may fire.
    pub(crate) fn allows(&self, server: &Server, timer: Timer) -> bool {
        let node = &server.node;
        match timer {
            Timer::Clock => server.now < self.end(),
            Timer::Deadline => node.is_leader() || self.lets_campaign(node.id()),
            Timer::Send(_) | Timer::SendOne(_) | Timer::SendTwice(_) => match node.role().name() {
                // A follower's only requests are the reads that it forwards.
                RoleName::Follower => !node.forwards().is_empty(),
                RoleName::PreCandidate => node.current_term() < self.max_term,
                RoleName::Candidate => true,
                RoleName::Leader => {
                    self.last_sending_term.is_none_or(|last| node.current_term() <= last)
                }
            },
            Timer::Sync => !server.writes.is_empty(),
            Timer::Transfer(_) | Timer::GiveUp(_) => node.is_leader(),
            Timer::Snapshot => node.is_leader() || !self.loses_snapshots,
            Timer::LoseDisk => !server.past.has_lost_disk,
            Timer::LoseLeader => node.leader().is_some(),
            Timer::ChangeMembers(..) | Timer::Write => true,
            Timer::SendSnapshot(_) | Timer::ReportLoss(_) => true,
            Timer::Crash | Timer::Campaign | Timer::Read(_) => true,
        }
    }

    /// [`is_within_bounds`] for the parts of a state. `copies` counts each copy of each message.
    pub(crate) fn has_room_for<'a, M: Iterator<Item = Envelope<&'a Msg>>>(
        &self,
        servers: impl Iterator<Item = &'a Server> + Clone,
        messages: impl Fn() -> M,
        copies: usize,
    ) -> bool {
        let mut in_flight = if self.is_symbolic() { 0 } else { copies };
        if in_flight > self.in_flight && self.has_room_for_notices {
            in_flight -= notified_servers(servers.clone(), messages()).ids().count();
        }
        self.contains(servers, messages().map(|envelope| envelope.msg), in_flight)
    }

    /// The bounds on the whole cluster, with this many messages in flight. A bound across servers may
    /// read only what `Summary` in `search/symbolic/guide.rs` has.
    ///
    /// A boundary should call [`is_within_bounds`] instead. This function sees no receivers, so it
    /// ignores `has_room_for_notices`.
    pub fn contains<'a>(
        &self,
        servers: impl Iterator<Item = &'a Server> + Clone,
        mut messages: impl Iterator<Item = &'a Msg>,
        in_flight: usize,
    ) -> bool {
        // One step tells two removed servers of their removal, so such a notice makes room for a
        // second message.
        let network_has_room = in_flight <= self.in_flight
            || (in_flight == 2 && messages.any(|msg| self.is_notice_of_removal(msg)));

        network_has_room
            && self.clocks_are_close(servers.clone())
            && self.counts_fit(servers.clone())
            && servers.into_iter().all(|server| {
                self.log_fits(server)
                    && self.gate_fits(server)
                    && self.rounds_fit(server)
                    && self.writes_fit(server)
            })
    }

    /// Correct code never exceeds this bound. A bug could repeat a term or a change for ever, and
    /// the search would then neither end nor reach the violation.
    fn log_fits(&self, server: &Server) -> bool {
        let Some(commands) = self.commands else { return true };

        let of_changes = ENTRIES_OF_A_CHANGE * u64::from(self.most_requests());
        let longest = self.max_term.0 + u64::from(commands) + of_changes;
        server.node.log().last().index.0 <= longest
    }

    /// Correct code writes a term once, and once more with a vote. On any network, a bug could change its
    /// vote for ever before the first of these writes ends.
    fn writes_fit(&self, server: &Server) -> bool {
        let terms =
            || server.writes.iter().filter_map(|it| Some(it.write.hard_state?.current_term));
        !self.is_any_network || terms().all(|term| terms().filter(|it| *it == term).count() <= 2)
    }

    /// A write could never finish if it released more messages than the network holds.
    fn gate_fits(&self, server: &Server) -> bool {
        if self.is_sampled() {
            return true;
        }

        server.gate.held().all(|(write, _)| {
            let released = server.gate.held().filter(|(needed, _)| needed == write);
            released.count() <= self.in_flight
        })
    }

    /// A follower may forward one read again and again, and each time its leader begins a round.
    fn rounds_fit(&self, server: &Server) -> bool {
        let (Some(reads @ 1..), Some(leadership)) = (self.reads, server.node.leadership()) else {
            return true;
        };
        leadership.round <= u64::from(reads)
    }

    /// If all servers have leases, such notices are the only AppendEntries without a time.
    fn is_notice_of_removal(&self, msg: &Msg) -> bool {
        let Msg::Raft { message, .. } = msg else { return false };
        let has_no_time =
            message.body.kind() == Kind::AppendEntries && message.stamp.sent.is_none();
        has_no_time && self.servers_with_leases() == self.servers
    }

    fn clocks_are_close<'a>(&self, servers: impl Iterator<Item = &'a Server> + Clone) -> bool {
        let mut clocks = servers.map(|server| server.now);
        let earliest = clocks.clone().min().unwrap_or(START);
        clocks.all(|now| now <= earliest.after(self.tick))
    }

    /// The bounds on terms, campaigns, crashes, commands, reads and requests for a change.
    fn counts_fit<'a>(&self, servers: impl Iterator<Item = &'a Server>) -> bool {
        let mut term = Term(0);
        let mut pre_candidates = 0;
        let mut candidates = 0;
        let mut crashes = 0;
        let mut commands = 0;
        let mut reads = 0;
        let mut requests = 0;
        for Server { node, past, .. } in servers {
            term = term.max(node.current_term());
            pre_candidates += usize::from(node.role().name() == RoleName::PreCandidate);
            candidates += usize::from(node.campaign().is_some());
            crashes += past.crashes;
            commands += past.commands;
            reads += past.reads;
            requests += past.requests;
        }

        term <= self.max_term
            && self.max_pre_candidates.is_none_or(|most| pre_candidates <= most)
            && self.max_candidates.is_none_or(|most| candidates <= most)
            && self.crashes.is_none_or(|most| crashes <= most)
            && self.commands.is_none_or(|most| commands <= most)
            && self.reads.is_none_or(|most| reads <= most)
            && requests <= self.most_requests()
    }
}
