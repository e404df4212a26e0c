//! Says whether a node is a master or a replica, in `ROLE`, `INFO` and `HELLO`.
//!
//! Every node takes writes, so a plain client must not look for another one. But a client that reads from replicas
//! refuses a node that calls itself a master. So only a *reader*, a machine that has asked a port for Sentinel for
//! the replicas, gets the roles of that port.

use std::net::IpAddr;

use super::proposals::Proposals;
use super::seekers::AskedAt;
use super::sentinel::ClientAddress;
use crate::resp::RespReplies;

enum ShownRole {
    /// With the replicas that are up, and the last entry that each has applied, or 0 if that is unknown.
    Master(Vec<(ClientAddress, u64)>),
    /// With the master, which is up if this node can follow it.
    Replica(Option<ClientAddress>),
}

impl Proposals {
    /// `ROLE`. The offsets are log indices.
    pub(super) fn answer_role(&self, client: IpAddr, replies: &mut RespReplies) {
        let is_reader = self.is_reader(client);
        let applied = self.applied().cast_signed();

        match self.role(is_reader) {
            ShownRole::Master(replicas) => {
                replies.array(3);
                replies.bulk("master");
                replies.integer(applied);

                replies.array(replicas.len());
                for (replica, offset) in replicas {
                    replies.array(3);
                    replica.host_and_port().iter().for_each(|part| replies.bulk(part));
                    replies.bulk(offset.to_string());
                }
            }
            ShownRole::Replica(master) => {
                let [host, port] = master.as_ref().map_or(["?", "0"], ClientAddress::host_and_port);
                let is_connected = master.as_ref().is_some_and(|it| it.is_up);
                let shows_offset = is_connected || !is_reader;

                replies.array(5);
                replies.bulk("slave");
                replies.bulk(host);
                replies.integer(port.parse().unwrap_or(0));
                replies.bulk(if is_connected { "connected" } else { "connect" });
                replies.integer(if shows_offset { applied } else { -1 });
            }
        }
    }

    /// The role in `HELLO`.
    pub(super) fn role_name(&self, client: IpAddr) -> &'static str {
        match self.role_in_info(client) {
            ShownRole::Master(_) => "master",
            ShownRole::Replica(_) => "replica",
        }
    }

    /// The first lines of `INFO replication`.
    pub(super) fn role_lines(&self, client: IpAddr) -> Vec<String> {
        let applied = self.applied();
        let mut lines = match self.role_in_info(client) {
            ShownRole::Master(replicas) => master_lines(&replicas),
            ShownRole::Replica(master) => replica_lines(master.as_ref(), applied),
        };
        lines.push("master_failover_state:no-failover".to_owned());
        lines.push(format!("master_repl_offset:{applied}"));

        if self.discovery.seekers.asked_at(client).is_none() {
            lines.truncate(1);
        }
        lines
    }

    /// A node without a port for Sentinel is on no list of replicas, so it has no readers.
    pub(super) fn is_reader(&self, client: IpAddr) -> bool {
        self.discovery.port.is_some()
            && self.discovery.seekers.asked_at(client) == Some(AskedAt::SentinelPortForReplicas)
    }

    /// The role in `INFO` and `HELLO`, which plain clients check too.
    fn role_in_info(&self, client: IpAddr) -> ShownRole {
        let is_reader = self.is_reader(client);
        // StackExchange.Redis picks any master among the nodes that a Sentinel lists, so one that cannot serve is none.
        let may_be_master = self.discovery.port.is_none() || self.serves();

        match self.role(is_reader) {
            replica @ ShownRole::Replica(_) if is_reader => replica,
            _ if !may_be_master => ShownRole::Replica(None),
            ShownRole::Replica(_) => ShownRole::Master(Vec::new()),
            master => master,
        }
    }

    /// The role in `ROLE`.
    fn role(&self, is_reader: bool) -> ShownRole {
        let Some(port) = self.discovery.port.as_ref() else { return self.role_by_leader(false) };
        if !is_reader {
            // Either port may have named this node to the client.
            return self.role_by_leader(port.names_itself());
        }

        let Some(view) = port.view() else { return ShownRole::Replica(None) };
        match (view.master == self.node.id(), self.serves()) {
            (true, true) => {
                let replicas = view.others(view.master).filter(|(_, node)| node.data.is_up);
                ShownRole::Master(replicas.map(|(_, it)| (it.data.clone(), it.applied)).collect())
            }
            (true, false) => ShownRole::Replica(None),
            (false, is_up) => {
                ShownRole::Replica(Some(ClientAddress { is_up, ..view.address().clone() }))
            }
        }
    }

    fn role_by_leader(&self, is_named: bool) -> ShownRole {
        let members = self.discovery.members.borrow();
        let leader = self.node.view().leader;
        let me = self.node.id();

        if leader == Some(me) || is_named {
            let followers = members.iter().filter(|(id, it)| **id != me && it.is_up);
            return ShownRole::Master(followers.map(|(_, it)| (it.clone(), 0)).collect());
        }

        let master = leader.and_then(|id| members.get(&id)).filter(|it| it.is_up);
        ShownRole::Replica(master.cloned())
    }

    fn applied(&self) -> u64 {
        self.node.vitals().now().applied.0
    }
}

fn master_lines(replicas: &[(ClientAddress, u64)]) -> Vec<String> {
    let mut lines = vec!["role:master".to_owned(), format!("connected_slaves:{}", replicas.len())];
    for (number, (replica, offset)) in replicas.iter().enumerate() {
        let [host, port] = replica.host_and_port();
        lines.push(format!(
            "slave{number}:ip={host},port={port},state=online,offset={offset},lag=0,type=replica"
        ));
    }
    lines
}

fn replica_lines(master: Option<&ClientAddress>, applied: u64) -> Vec<String> {
    let [host, port] = master.map_or(["?", "0"], ClientAddress::host_and_port);
    let is_up = master.is_some_and(|it| it.is_up);
    vec![
        "role:slave".to_owned(),
        format!("master_host:{host}"),
        format!("master_port:{port}"),
        format!("master_link_status:{}", if is_up { "up" } else { "down" }),
        format!("master_last_io_seconds_ago:{}", if is_up { 0 } else { -1 }),
        "master_sync_in_progress:0".to_owned(),
        format!("slave_read_repl_offset:{applied}"),
        format!("slave_repl_offset:{applied}"),
        "slave_priority:100".to_owned(),
        "slave_read_only:0".to_owned(),
        "replica_announced:1".to_owned(),
        "connected_slaves:0".to_owned(),
    ]
}
