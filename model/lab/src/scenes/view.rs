//! Describes a server for the page.

use serde::Serialize;

use quorate_spec::small::Set;
use quorate_spec::{Configuration, Node, NodeId, Protocol, Role, Rules};

use super::server::{Down, SceneServer};

/// The state of a server. Its times are on its own clock, in microseconds.
#[derive(Clone, Serialize, PartialEq, Eq, Debug)]
pub struct ServerView {
    /// When the server entered this state, from the start of the scene.
    pub at: i64,
    /// Whether the server is running.
    pub up: bool,
    /// Why the server has stopped forever.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub stopped: Option<String>,
    /// The server's role.
    pub role: &'static str,
    /// Whether the server is a voter by its own configuration.
    pub votes: bool,
    /// The server's term.
    pub term: u64,
    /// The server that got this server's vote in its term.
    pub vote: Option<u64>,
    /// The leader that the server follows.
    pub leader: Option<u64>,
    /// The last index that the server's snapshot covers.
    pub base: u64,
    /// The terms in the server's log after its snapshot, each with the number of consecutive entries.
    pub log: Vec<(u64, u64)>,
    /// Whether the server is writing a snapshot.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub snapshot: bool,
    /// The indices of configuration entries.
    pub configurations: Vec<u64>,
    /// The server's commit index.
    pub commit: u64,
    /// The last index that is on the server's disk.
    pub durable: u64,
    /// The clock: when it got its current speed, from the start of the scene; its reading at that
    /// moment; and its speed in percent.
    pub clock: (i64, u64, u64),
    /// When the server's promise not to vote ends.
    pub promise: u64,
    /// When the server's election timer fires. A leader has no timer, and 0 here.
    pub timer: u64,
    /// When the server's lease ends.
    pub lease: Option<u64>,
    /// The server's current configuration.
    pub members: MembersView,
    /// The servers that support this one, including itself. A leader's supporters have answered it
    /// recently, and a candidate's supporters have granted it a vote.
    pub support: Vec<u64>,
    /// Whether the supporters are a majority by the lane's rules.
    pub decides: bool,
}

/// A configuration.
#[derive(Clone, Serialize, PartialEq, Eq, Debug)]
pub struct MembersView {
    /// The voters. In a joint configuration, these are the new ones.
    pub voters: Vec<u64>,
    /// The old voters of a joint configuration.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub outgoing: Vec<u64>,
    /// The learners.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub learners: Vec<u64>,
}

impl ServerView {
    /// The state of a running node with this configuration, without clock, lease and supporters.
    #[must_use]
    pub fn of_node(node: &Node, configuration: &Configuration, at: i64) -> ServerView {
        let list = |ids: &Set<NodeId>| ids.iter().map(|id| id.0).collect();
        let Configuration { voters, outgoing, learners, .. } = configuration;

        ServerView {
            at,
            up: true,
            stopped: None,
            role: role(node),
            votes: configuration.is_voter(node.id()),
            term: node.current_term().0,
            vote: node.voted_for().map(|id| id.0),
            leader: node.leader().map(|id| id.0),
            base: node.log().base().index.0,
            log: log(node),
            snapshot: false,
            configurations: node.log().configurations().map(|(at, _)| at.0).collect(),
            commit: node.commit_index().0,
            durable: node.durable_index().0,
            clock: (0, 0, 100),
            promise: 0,
            timer: 0,
            lease: None,
            members: MembersView {
                voters: list(voters),
                outgoing: list(outgoing),
                learners: list(learners),
            },
            support: Vec::new(),
            decides: false,
        }
    }

    /// The state of a server at this moment of true time. `start` is the start of the scene.
    pub(crate) fn of(
        protocol: &Protocol<impl Rules>,
        host: &SceneServer,
        now: u64,
        start: u64,
    ) -> ServerView {
        let node = &host.server.node;
        let clock = host.clock;
        let time = |at: u64| at.cast_signed() - start.cast_signed();
        let stopped = match host.down {
            Some(Down::Stopped(fatal)) => Some(fatal.to_string()),
            Some(Down::Crashed) | None => None,
        };

        ServerView {
            up: host.is_up(),
            stopped,
            snapshot: host.snapshot_until > now,
            clock: (time(clock.since), clock.shows, clock.rate),
            promise: node.promised_until().0,
            timer: if node.is_leader() { 0 } else { node.election_deadline().0 },
            lease: protocol.read_view(node).lease_until.map(|until| until.0),
            support: support(host, now, protocol.params.election_timeout.0),
            decides: decides(protocol, host, now),
            ..ServerView::of_node(node, protocol.configuration(node), time(now))
        }
    }

    /// Whether both states are the same, apart from their times.
    #[must_use]
    pub fn same(&self, other: &ServerView) -> bool {
        ServerView { at: other.at, ..self.clone() } == *other
    }
}

/// The role of a server, as the page knows it.
fn role(node: &Node) -> &'static str {
    match node.role() {
        Role::Follower { .. } => "follower",
        Role::PreCandidate(_) => "pre-candidate",
        Role::Candidate(_) => "candidate",
        Role::Leader(_) => "leader",
    }
}

/// The terms in the server's log after its snapshot, each with the number of consecutive entries.
fn log(node: &Node) -> Vec<(u64, u64)> {
    let terms: Vec<u64> = node.log().ids().map(|id| id.term.0).collect();
    terms.chunk_by(u64::eq).map(|same| (same[0], same.len() as u64)).collect()
}

/// Whether the supporters of a server are a majority by the lane's rules.
pub(crate) fn decides<R: Rules>(protocol: &Protocol<R>, host: &SceneServer, now: u64) -> bool {
    let support = support(host, now, protocol.params.election_timeout.0);
    let counts = |id: NodeId| support.contains(&id.0);
    let configuration = protocol.configuration(&host.server.node);
    !support.is_empty() && protocol.rules.is_quorum(configuration, &counts)
}

/// The supporters of a server. Only the drawing uses them: the specification itself counts votes
/// and replies.
fn support(host: &SceneServer, now: u64, heard_within: u64) -> Vec<u64> {
    let node = &host.server.node;
    let mut ids: Vec<u64> = match node.role() {
        Role::Follower { .. } => return Vec::new(),
        Role::PreCandidate(campaign) | Role::Candidate(campaign) => {
            campaign.granted.iter().map(|id| id.0).collect()
        }
        Role::Leader(_) => {
            let heard =
                host.heard.iter().filter(|(_, at)| now.saturating_sub(**at) <= heard_within);
            heard.map(|(id, _)| id.0).collect()
        }
    };

    ids.push(node.id().0);
    ids.sort_unstable();
    ids.dedup();
    ids
}
