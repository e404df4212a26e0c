//! The text of the command `INFO`.

use std::net::IpAddr;
use std::sync::atomic::Ordering::Relaxed;

use quorate::RoleName;

use super::memory;
use super::proposals::Proposals;
use super::sentinel_view::run_id;
use crate::commands::{REDIS_VERSION, keyword};

impl Proposals {
    /// Facts about the server, in the sections that Redis has, as far as they apply.
    pub(super) fn info(&self, client: IpAddr, asked: &[&[u8]]) -> String {
        let data = self.store.now();

        let server = vec![
            format!("redis_version:{REDIS_VERSION}"),
            format!("quorate_version:{}", env!("CARGO_PKG_VERSION")),
            "redis_mode:standalone".to_owned(),
            format!("process_id:{}", std::process::id()),
            format!("run_id:{}", run_id(self.node.id())),
        ];

        // Redis counts the clients that wait in BLPOP, WAIT and the like. This server has no such command.
        let clients = [
            format!("connected_clients:{}", self.budget.clients()),
            "blocked_clients:0".to_owned(),
        ];

        let memory = [
            format!("used_memory:{}", data.bytes()),
            format!("used_memory_rss:{}", memory::resident()),
            format!("maxmemory:{}", self.shown_max_memory()),
            "maxmemory_policy:noeviction".to_owned(),
        ];
        let mut replication = self.role_lines(self.is_reader(client));
        replication.extend(self.raft_lines());

        let commands: u64 = self.counters.commands().map(|(_, count)| count).sum();
        let stats = [
            format!("total_connections_received:{}", self.counters.connections.load(Relaxed)),
            format!("total_commands_processed:{commands}"),
        ];

        let mut keyspace = Vec::new();
        for (database, (keys, ends)) in data.sizes().into_iter().enumerate() {
            if database == 0 || keys > 0 {
                keyspace.push(format!("db{database}:keys={keys},expires={ends}"));
            }
        }

        let sections = [
            ("Server", &server[..]),
            ("Clients", &clients),
            ("Memory", &memory),
            ("Persistence", &["loading:0".to_owned()]),
            ("Stats", &stats),
            ("Replication", &replication),
            ("Cluster", &["cluster_enabled:0".to_owned()]),
            ("Keyspace", &keyspace),
        ];
        chosen_sections(&sections, asked)
    }

    fn raft_lines(&self) -> [String; 7] {
        let vitals = self.node.vitals().now();
        let role = match vitals.role {
            RoleName::Leader => "leader",
            RoleName::Follower => "follower",
            RoleName::PreCandidate | RoleName::Candidate => "candidate",
        };
        let leader = vitals.leader.map_or_else(String::new, |leader| leader.to_string());

        [
            format!("node:{}", self.node.id()),
            format!("raft_role:{role}"),
            format!("raft_leader:{leader}"),
            format!("raft_term:{}", vitals.term),
            format!("raft_last_entry:{}", vitals.last),
            format!("raft_committed:{}", vitals.commit),
            format!("raft_applied:{}", vitals.applied),
        ]
    }

    /// `--max-memory` as Redis shows it: 0 stands for no limit.
    pub(super) fn shown_max_memory(&self) -> u64 {
        if self.max_memory == u64::MAX { 0 } else { self.max_memory }
    }
}

/// The text of the sections that a client has asked for.
pub(super) fn chosen_sections(sections: &[(&'static str, &[String])], asked: &[&[u8]]) -> String {
    let is_asked = |name| {
        let names = [name, "all", "default", "everything"];
        asked.is_empty() || asked.iter().any(|word| keyword(word, &names).is_some())
    };
    let sections = sections.iter().filter(|(name, _)| is_asked(name));
    let texts = sections.map(|(name, lines)| format!("# {name}\r\n{}\r\n", lines.join("\r\n")));
    texts.collect::<Vec<_>>().join("\r\n")
}
