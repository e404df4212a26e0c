//! The state in which a search begins.

use quorate_spec::{Configuration, Durable, Instant, NodeId, Protocol, Rules};

use crate::scenarios::START;
use crate::{Event, Scenario, Server, Timer};

/// The servers of this scenario, before the first step. Each has its own protocol.
pub(crate) fn first_servers(scenario: &Scenario, rafts: &[Protocol<impl Rules>]) -> Vec<Server> {
    let mut members = Configuration::of(scenario.voters.ids());
    members.learners = scenario.learners.ids().collect();

    let mut servers = Vec::new();
    for (id, raft) in scenario.servers.ids().zip(rafts) {
        let known = if members.is_member(id) { members.clone() } else { Configuration::default() };
        let mut server = Server::boot(raft, id, Durable::genesis(known), Instant(0));
        server.now = START;
        server.forget(raft, scenario);
        servers.push(server);
    }

    if scenario.led {
        // The search begins when all writes of this election are durable. A later replay through the
        // monitor begins there too, so the monitor always sees this election.
        let election = Scenario {
            has_slow_disks: false,
            is_monitored: true,
            keeps_journals: true,
            ..*scenario
        };
        elect_n0(&election, rafts, &mut servers);

        for server in &mut servers {
            server.past.journal.keep_rejected();
        }
    }
    servers
}

/// Makes n0 the leader of term 1, in four rounds: pre-votes, votes, its first entry, and the commit.
fn elect_n0(scenario: &Scenario, rafts: &[Protocol<impl Rules>], servers: &mut [Server]) {
    let leader = NodeId(0);
    let mut react = |id: NodeId, event: Event| {
        let position = id.0 as usize;
        servers[position].react(&rafts[position], scenario, event)
    };

    react(leader, Event::Timer(Timer::Deadline));
    for _ in 0..4 {
        // All requests leave before the first reply arrives, so that the followers end up alike.
        let mut requests = Vec::new();
        for follower in scenario.peers_of(leader) {
            requests.extend(react(leader, Event::Timer(Timer::Send(follower))));
        }

        for (follower, request) in requests {
            for (_, reply) in react(follower, Event::Message(leader, request)) {
                react(leader, Event::Message(follower, reply));
            }
        }
    }
}
