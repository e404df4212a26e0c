//! Says whether a node is a master or a replica, in `ROLE`, `INFO` and `HELLO`.
//!
//! Every node takes writes, so a plain client must not look for another one. But a client that reads from replicas
//! refuses a node that calls itself a master. So only a *reader*, a machine that has asked a port for Sentinel for
//! the replicas, gets the roles of that port.

use std::net::IpAddr;
use std::time::Duration;

use super::proposals::Proposals;
use super::seekers::AskedAt;
use super::sentinel_view::{ClientAddress, SentinelNode};
use crate::resp::RespReplies;

enum ShownRole {
    /// With the replicas that are up.
    Master(Vec<SentinelNode>),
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
                for replica in replicas {
                    replies.array(3);
                    replica.data.host_and_port().iter().for_each(|part| replies.bulk(part));
                    replies.bulk(replica.applied.to_string());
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
        match self.role_in_info(self.is_reader(client)) {
            ShownRole::Master(_) => "master",
            ShownRole::Replica(_) => "replica",
        }
    }

    /// The first lines of `INFO replication`.
    pub(super) fn role_lines(&self, is_reader: bool) -> Vec<String> {
        let applied = self.applied();
        let mut lines = match self.role_in_info(is_reader) {
            ShownRole::Master(replicas) => master_lines(&replicas),
            ShownRole::Replica(master) => {
                replica_lines(master.as_ref(), applied, self.sentinel.down_time())
            }
        };
        lines.push("master_failover_state:no-failover".to_owned());
        lines.push(format!("master_repl_offset:{applied}"));
        lines
    }

    pub(super) fn is_reader(&self, client: IpAddr) -> bool {
        self.sentinel.seekers.asked_at(client) == Some(AskedAt::SentinelPortForReplicas)
    }

    /// The role in `INFO` and `HELLO`, which plain clients check too.
    fn role_in_info(&self, is_reader: bool) -> ShownRole {
        // StackExchange.Redis picks any master among the nodes that a Sentinel lists, so one that cannot serve is none.
        let may_be_master = self.sentinel.port.is_none() || self.serves();

        match self.role(is_reader) {
            replica @ ShownRole::Replica(_) if is_reader => replica,
            _ if !may_be_master => ShownRole::Replica(None),
            ShownRole::Replica(_) => ShownRole::Master(Vec::new()),
            master => master,
        }
    }

    /// The role in `ROLE`. The leader is a master too, except to a reader.
    fn role(&self, is_reader: bool) -> ShownRole {
        let me = self.node.id();
        let leads = !is_reader && self.node.view().leader == Some(me);
        let Some(view) = self.sentinel.view() else {
            return if leads { ShownRole::Master(Vec::new()) } else { ShownRole::Replica(None) };
        };

        let is_named = view.master == me;
        let is_up = self.serves();
        if leads || (is_named && is_up) {
            let replicas = view.others(me).map(|(_, node)| node).filter(|node| node.data.is_up);
            return ShownRole::Master(replicas.cloned().collect());
        }
        ShownRole::Replica((!is_named).then(|| ClientAddress { is_up, ..view.address().clone() }))
    }

    fn applied(&self) -> u64 {
        self.node.vitals().now().applied.0
    }
}

fn master_lines(replicas: &[SentinelNode]) -> Vec<String> {
    let mut lines = vec!["role:master".to_owned(), format!("connected_slaves:{}", replicas.len())];
    for (number, SentinelNode { data, applied, silent, .. }) in replicas.iter().enumerate() {
        let [host, port] = data.host_and_port();
        let lag = silent.as_secs();
        lines.push(format!(
            "slave{number}:ip={host},port={port},state=online,offset={applied},lag={lag},type=replica"
        ));
    }
    lines
}

fn replica_lines(
    master: Option<&ClientAddress>,
    applied: u64,
    down_time: Option<Duration>,
) -> Vec<String> {
    let [host, port] = master.map_or(["?", "0"], ClientAddress::host_and_port);
    let is_up = master.is_some_and(|it| it.is_up);

    let mut lines = vec![
        "role:slave".to_owned(),
        format!("master_host:{host}"),
        format!("master_port:{port}"),
        format!("master_link_status:{}", if is_up { "up" } else { "down" }),
        format!("master_last_io_seconds_ago:{}", if is_up { 0 } else { -1 }),
        "master_sync_in_progress:0".to_owned(),
        format!("slave_read_repl_offset:{applied}"),
        format!("slave_repl_offset:{applied}"),
    ];
    if !is_up {
        let seconds = down_time.map_or(-1, |it| it.as_secs().cast_signed());
        lines.push(format!("master_link_down_since_seconds:{seconds}"));
    }

    let settings =
        ["slave_priority:100", "slave_read_only:0", "replica_announced:1", "connected_slaves:0"];
    lines.extend(settings.map(str::to_owned));
    lines
}
