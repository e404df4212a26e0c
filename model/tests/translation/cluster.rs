//! Runs four servers at random, and shows everything that they do to both judges.

use std::collections::BTreeMap;

use quorate_proof::runs::{AbstractMachine, Xorshift};
use quorate_spec::property::{Claim, ClaimSet};
use quorate_spec::{
    Configuration, Durable, Duration, Effects, Envelope, Input, Instant, Lease, Limit, Moment,
    NodeId, Params, Protocol, Sound, Target, Token,
};
use quorate_testbed::rules::guards::Guards;
use quorate_testbed::rules::mutants::Mutation;
use quorate_testbed::server::{SentMessages, Server};

use crate::page::{LEASE, Page, Refused, SERVERS, TIMEOUT};

/// Why a run has ended early. The page names its step, and the conditions that do not hold.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum Objection {
    OnlyRefines,
    OnlyPage(&'static str, Vec<String>),
    BothRefuse(&'static str, Vec<String>),
}

const EVENTS: usize = 500;

struct Cluster<'m> {
    protocol: Protocol<Guards>,
    servers: Vec<Server>,
    /// The messages under way, each with the number of reads that had begun when it left.
    net: Vec<(Envelope, usize)>,
    /// The server whose messages wait.
    isolated: Option<NodeId>,
    now: u64,
    random: Xorshift,
    page: Page<'m>,
}

/// A random run, up to the first objection. `taken` counts the steps of the page.
pub(crate) fn run(
    machine: &AbstractMachine<'_>,
    mutation: Option<Mutation>,
    seed: u64,
    taken: &mut BTreeMap<&'static str, usize>,
) -> Option<Objection> {
    let lease = Lease { duration: Duration(LEASE), drift_ppm: 0, granularity: Duration(0) };
    let params = Params::new(Duration(TIMEOUT), Duration(2));
    // The loss of a leader shortens a promise only without leases.
    let lease = (!seed.is_multiple_of(5)).then_some(lease);
    let params = Params { lease, pre_vote: seed.is_multiple_of(2), ..params };
    let protocol = Protocol { rules: Guards::of(mutation).silent(), params };
    let learners = [NodeId(3)].into_iter().collect();
    let members = Configuration { learners, ..Configuration::of([0, 1, 2].map(NodeId)) };
    // A mutant begins with its first step.
    let start = |id: usize| {
        let moment = Moment { now: Instant(0), draw: id as u64 };
        Server::start(
            &Protocol { rules: Sound, params },
            NodeId(id as u64),
            Durable::genesis(members.clone()),
            moment,
        )
    };
    let servers = (0..SERVERS).map(start).collect();
    let (random, page) =
        (Xorshift(seed.wrapping_mul(0x9E37_79B9_7F4A_7C15)), Page::new(machine, params.pre_vote));
    let mut cluster =
        Cluster { protocol, servers, net: Vec::new(), isolated: None, now: 0, random, page };
    let mut objection = None;
    for event in 0..EVENTS {
        if objection.is_none() && cluster.page.has_room() {
            objection = cluster.happen(event as u64).err();
        }
    }
    cluster.page.taken.iter().for_each(|(step, times)| *taken.entry(step).or_default() += times);
    objection
}

fn compare(broken: ClaimSet, page: Result<(), Refused>) -> Result<(), Objection> {
    match (broken.contains(Claim::Refines), page) {
        (false, Ok(())) => Ok(()),
        (true, Ok(())) => Err(Objection::OnlyRefines),
        (false, Err((step, guards))) => Err(Objection::OnlyPage(step, guards)),
        (true, Err((step, guards))) => Err(Objection::BothRefuse(step, guards)),
    }
}

impl Cluster<'_> {
    fn happen(&mut self, event: u64) -> Result<(), Objection> {
        let (any, other) = (self.random.below(SERVERS), NodeId(self.random.below(SERVERS) as u64));
        let leaders: Vec<_> =
            (0..SERVERS).filter(|id| self.servers[*id].node.is_leader()).collect();
        let leader = leaders.get(self.random.below(leaders.len().max(1))).copied().unwrap_or(any);
        match self.random.below(100) {
            0 => self.crash(any),
            1..=2 => self.step(leader, Input::TransferLeadership(other)),
            3..=5 => {
                let voters = (0..3).map(|_| NodeId(self.random.below(SERVERS) as u64)).collect();
                let all: quorate_spec::small::Set<_> = (0..SERVERS as u64).map(NodeId).collect();
                let learners = all.difference(&voters).copied().collect();
                self.step(leader, Input::ChangeMembers(Target { voters, learners }))
            }
            6..=7 => self.step(any, Input::Campaign),
            8..=11 => self.step(leader, Input::Propose { count: 1 }),
            12..=14 => self.step(any, Input::Read(Token(event))),
            15 => {
                let index = self.servers[any].node.commit_index();
                self.step(any, Input::SnapshotTaken { index })
            }
            16..=17 => {
                self.isolated = [None, Some(other), Some(NodeId(leader as u64))][any % 3];
                Ok(())
            }
            18..=29 => {
                self.now += 1;
                compare(ClaimSet::NONE, self.page.tick(self.now))?;
                (0..SERVERS).try_for_each(|id| self.step(id, Input::Tick))
            }
            30 => {
                let node = &self.servers[any].node;
                let leader = node.leader().unwrap_or(other);
                self.step(any, Input::LeaderLost { leader, term: node.current_term() })
            }
            _ => self.deliver(),
        }
    }

    /// Most messages arrive soon. Some are very late, and some arrive twice.
    fn deliver(&mut self) -> Result<(), Objection> {
        let is_open = |it: &Envelope| ![Some(it.from), Some(it.to)].contains(&self.isolated);
        let open: Vec<usize> = (0..self.net.len()).filter(|at| is_open(&self.net[*at].0)).collect();
        let among = if self.random.below(6) == 0 { open.len() } else { open.len().min(4) };
        let Some(at) = open.iter().rev().nth(self.random.below(among.max(1))) else {
            return Ok(());
        };
        let repeats = self.random.below(8) == 0;
        let (envelope, reads) = if repeats { self.net[*at].clone() } else { self.net.remove(*at) };
        self.page.reads_before_message = reads;
        self.step(envelope.to.0 as usize, Input::Receive(envelope))
    }

    fn moment(&mut self) -> Moment {
        Moment { now: Instant(self.now), draw: self.random.below(1_000) as u64 }
    }

    /// A step, the report of its write, and the requests that are due then.
    fn step(&mut self, id: usize, input: Input) -> Result<(), Objection> {
        let (moment, mut effects, mut sent) =
            (self.moment(), Effects::default(), SentMessages::default());
        let server = &mut self.servers[id];
        let step = server.step(&self.protocol, moment, &input, &mut effects);
        let page = self.page.step(&step.before, &input, &server.node, &effects);
        server.perform(&mut effects, &mut sent);
        let written = server.report(server.disk.pending.len(), &mut sent);
        self.send(id, sent, step.broken, page)?;
        if let Some(write) = written {
            return self.step(id, Input::Persisted(write));
        }
        let limit = Limit { entries: 1 + self.random.below(2) as u64 };
        let requests = self.servers[id].transmit_all(&self.protocol, moment.now, limit);
        self.send(id, requests, ClaimSet::NONE, Ok(()))
    }

    fn send(
        &mut self,
        id: usize,
        sent: SentMessages,
        broken: ClaimSet,
        page: Result<(), Refused>,
    ) -> Result<(), Objection> {
        let view = self.protocol.read_view(&self.servers[id].node);
        let page = page.and_then(|()| self.page.sent(&sent.messages));
        compare(broken.union(sent.broken), page.and_then(|()| self.page.lease_read(view)))?;
        let reads = self.page.reads_begun();
        self.net.extend(sent.messages.into_iter().map(|envelope| (envelope, reads)));
        Ok(())
    }

    fn crash(&mut self, id: usize) -> Result<(), Objection> {
        let moment = self.moment();
        let broken = self.servers[id].crash(&self.protocol, 0, moment);
        compare(broken, self.page.restart(&self.servers[id].node))
    }
}
