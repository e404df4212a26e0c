//! What a Sentinel knows of the nodes, and how it lists them: with the fields of Valkey 9, in their order.

use std::collections::BTreeMap;
use std::time::Duration;

use quorate::NodeId;

use crate::commands::ErrorReply;
use crate::resp::RespReplies;

/// What a Sentinel tells its clients.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct SentinelView {
    /// One of `nodes`.
    pub(crate) master: NodeId,
    pub(crate) epoch: u64,
    /// Whether all nodes that serve name this master.
    pub(crate) is_agreed: bool,
    pub(crate) quorum: usize,
    /// The silence after which a node counts as down.
    pub(crate) down_after: Duration,
    pub(crate) nodes: BTreeMap<NodeId, SentinelNode>,
}

/// The two ports of a node.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct SentinelNode {
    pub(crate) data: ClientAddress,
    /// The port for data, if the node has no `--sentinel`.
    pub(crate) sentinel: ClientAddress,
    /// The times since the node last served, and since it last answered.
    pub(crate) idle: Duration,
    pub(crate) silent: Duration,
    /// The last entry that it has applied.
    pub(crate) applied: u64,
}

#[derive(Clone, PartialEq, Eq)]
pub(crate) struct ClientAddress {
    /// `HOST:PORT`.
    pub(crate) address: String,
    pub(crate) is_up: bool,
}

type Fields = Vec<(&'static str, String)>;

impl ClientAddress {
    pub(super) fn host_and_port(&self) -> [&str; 2] {
        let (host, port) = self.address.rsplit_once(':').unwrap_or_default();
        [host.trim_matches(['[', ']']), port]
    }

    /// The host and the port as the events of Sentinel have them.
    pub(super) fn place(&self) -> String {
        self.host_and_port().join(" ")
    }

    /// The reply to `GET-MASTER-ADDR-BY-NAME`.
    pub(super) fn reply_place(&self, replies: &mut RespReplies) {
        replies.array(2);
        self.host_and_port().iter().for_each(|part| replies.bulk(part));
    }

    fn flags(&self, role: &str) -> String {
        if self.is_up { role.to_owned() } else { format!("s_down,{role},disconnected") }
    }
}

impl SentinelView {
    /// A client of the port for data gets such ports as its other Sentinels, because it may reach no others.
    pub(super) fn for_data_port(mut self) -> SentinelView {
        for node in self.nodes.values_mut() {
            node.sentinel.address.clone_from(&node.data.address);
        }
        self
    }

    pub(super) fn address(&self) -> &ClientAddress {
        &self.nodes[&self.master].data
    }

    pub(super) fn others(&self, except: NodeId) -> impl Iterator<Item = (&NodeId, &SentinelNode)> {
        self.nodes.iter().filter(move |(id, _)| **id != except)
    }

    pub(super) fn describe_master(&self, service: &str, replies: &mut RespReplies) {
        let others = (self.nodes.len() - 1).to_string();
        let mut fields = self.server_fields(service, self.master, "master");
        fields.extend([
            ("config-epoch", self.epoch.to_string()),
            ("num-slaves", others.clone()),
            ("num-other-sentinels", others),
            ("quorum", self.quorum.to_string()),
            // Valkey's defaults. They have no effect here.
            ("failover-timeout", "180000".to_owned()),
            ("parallel-syncs", "1".to_owned()),
        ]);
        write(&fields, replies);
    }

    pub(super) fn describe_replicas(&self, replies: &mut RespReplies) {
        let [host, port] = self.address().host_and_port();
        replies.array(self.nodes.len() - 1);
        for (id, node) in self.others(self.master) {
            let down_time = if node.data.is_up { Duration::ZERO } else { node.idle };
            let mut fields = self.server_fields(&node.data.address, *id, "slave");
            fields.extend([
                ("master-link-down-time", millis(down_time)),
                ("master-link-status", if node.data.is_up { "ok" } else { "err" }.to_owned()),
                ("master-host", host.to_owned()),
                ("master-port", port.to_owned()),
                ("slave-priority", "100".to_owned()),
                ("slave-repl-offset", node.applied.to_string()),
                ("replica-announced", "1".to_owned()),
            ]);
            write(&fields, replies);
        }
    }

    pub(super) fn describe_sentinels(&self, me: NodeId, replies: &mut RespReplies) {
        replies.array(self.others(me).count());
        for (id, node) in self.others(me) {
            let mut fields = self.link_fields(&run_id(*id), *id, "sentinel");
            fields.extend([
                ("last-hello-message", millis(node.silent)),
                // These Sentinels do not vote.
                ("voted-leader", "?".to_owned()),
                ("voted-leader-epoch", "0".to_owned()),
            ]);
            write(&fields, replies);
        }
    }

    /// `SENTINEL CKQUORUM`.
    pub(super) fn check_quorum(&self) -> Result<String, ErrorReply> {
        match self.nodes.values().filter(|it| it.sentinel.is_up).count() {
            up if up >= self.quorum => Ok(format!(
                "OK {up} usable Sentinels. Quorum and failover authorization can be reached"
            )),
            up => Err(format!("NOQUORUM {up} usable Sentinels. Start a majority of the voters")),
        }
    }

    /// The first fields of a master or a replica.
    fn server_fields(&self, name: &str, id: NodeId, role: &str) -> Fields {
        let age = millis(self.nodes[&id].silent);
        let mut fields = self.link_fields(name, id, role);
        fields.extend([
            ("info-refresh", age.clone()),
            ("role-reported", role.to_owned()),
            ("role-reported-time", age),
        ]);
        fields
    }

    /// The first fields of any role.
    fn link_fields(&self, name: &str, id: NodeId, role: &str) -> Fields {
        let node = &self.nodes[&id];
        let (address, unwell) = match role {
            "sentinel" => (&node.sentinel, node.silent),
            _ => (&node.data, node.idle),
        };
        let [host, port] = address.host_and_port();

        let mut fields = vec![
            ("name", name.to_owned()),
            ("ip", host.to_owned()),
            ("port", port.to_owned()),
            ("runid", run_id(id)),
            ("flags", address.flags(role)),
            ("link-pending-commands", u8::from(!node.silent.is_zero()).to_string()),
            ("link-refcount", "1".to_owned()),
            ("last-ping-sent", millis(node.silent)),
            ("last-ok-ping-reply", millis(unwell)),
            ("last-ping-reply", millis(node.silent)),
        ];

        if !address.is_up {
            fields.push(("s-down-time", millis(unwell.saturating_sub(self.down_after))));
        }
        fields.push(("down-after-milliseconds", millis(self.down_after)));
        fields
    }
}

pub(super) fn run_id(node: NodeId) -> String {
    format!("{:040x}", node.0)
}

fn millis(time: Duration) -> String {
    time.as_millis().to_string()
}

fn write(fields: &Fields, replies: &mut RespReplies) {
    replies.map(fields.len());
    for (name, value) in fields {
        replies.bulk(name);
        replies.bulk(value);
    }
}
