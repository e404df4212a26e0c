//! The text of the command `INFO`, and the server's own metrics.

use quorate::RoleName;

use super::commands::keyword;
use super::proposals::Proposals;
use crate::logging;

impl Proposals {
    /// Facts about the server, in the sections that Redis has, as far as they apply.
    pub(super) fn info(&self, asked: &[&[u8]]) -> String {
        let (vitals, data) = (self.node.vitals().now(), self.store.now());
        let role = match vitals.role {
            RoleName::Leader => "leader",
            RoleName::Follower => "follower",
            RoleName::PreCandidate | RoleName::Candidate => "candidate",
        };
        let leader = vitals.leader.map_or_else(String::new, |leader| leader.to_string());
        let server = [
            format!("quorate_version:{}", env!("CARGO_PKG_VERSION")),
            "redis_mode:standalone".to_owned(),
            format!("process_id:{}", std::process::id()),
        ];
        let memory = [
            format!("used_memory:{}", data.bytes()),
            format!("maxmemory:{}", self.shown_max_memory()),
        ];
        let replication = [
            // Every node accepts writes, so clients must not look for another one.
            "role:master".to_owned(),
            format!("node:{}", self.node.id()),
            format!("raft_role:{role}"),
            format!("raft_leader:{leader}"),
            format!("raft_term:{}", vitals.term),
            format!("raft_last_entry:{}", vitals.last),
            format!("raft_committed:{}", vitals.commit),
            format!("raft_applied:{}", vitals.applied),
        ];
        let sections = [
            ("Server", &server[..]),
            ("Clients", &[format!("connected_clients:{}", self.budget.clients())]),
            ("Memory", &memory),
            ("Replication", &replication),
            ("Keyspace", &[format!("db0:keys={},expires={}", data.len(), data.ending())]),
        ];
        let is_asked = |name| {
            let names = [name, "all", "default", "everything"];
            asked.is_empty() || asked.iter().any(|word| keyword(word, &names).is_some())
        };
        let sections = sections.iter().filter(|(name, _)| is_asked(name));
        let texts = sections.map(|(name, lines)| format!("# {name}\r\n{}\r\n", lines.join("\r\n")));
        texts.collect::<Vec<_>>().join("\r\n")
    }

    /// `--max-memory` as Redis shows it: 0 stands for no limit.
    pub(super) fn shown_max_memory(&self) -> u64 {
        if self.max_memory == u64::MAX { 0 } else { self.max_memory }
    }

    /// The metrics of the server and of its node, for Prometheus.
    pub(crate) fn metrics(&self) -> String {
        let (data, node) = (self.store.now(), self.node.id());
        let difference = self.clock.difference() as f64 / 1_000.0;
        let gauges = [
            (
                "clock_difference_seconds",
                "How far this node's clock is ahead of the leader's",
                difference,
            ),
            ("level", "The level of the cluster", self.node.level().into()),
            ("keys", "The number of keys", data.len() as f64),
            ("data_bytes", "The memory that counts against --max-memory", data.bytes() as f64),
            ("max_memory_bytes", "This node's --max-memory, or 0", self.shown_max_memory() as f64),
            ("clients", "The connected Redis clients", self.budget.clients() as f64),
            (
                "client_bytes",
                "The memory for their requests and replies",
                self.budget.used() as f64,
            ),
        ];
        let metric = |name: &str, kind: &str, help: &str, value: f64| {
            let suffix = if kind == "counter" { "_total" } else { "" };
            format!(
                "# HELP quorate_{name} {help}.\n# TYPE quorate_{name} {kind}\n\
                 quorate_{name}{suffix}{{node=\"{node}\"}} {value}\n"
            )
        };
        let gauges = gauges.map(|(name, help, value)| metric(name, "gauge", help, value)).concat();
        let dropped = logging::dropped() as f64;
        let dropped =
            metric("dropped_log_lines", "counter", "Lines that stderr did not take", dropped);
        gauges + &dropped + &self.node.metrics()
    }
}
