//! The facts of the command `INFO`, under the names of Redis. A field without a true value is left out.

use std::fmt::Display;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::{Duration, Instant};

use quorate::RoleName;
use tokio::time::sleep;

use super::closings::CloseReason;
use super::memory;
use super::proposals::Proposals;
use super::sentinel_view::run_id;
use crate::commands::REDIS_VERSION;
use crate::commands::info::{COMMANDSTATS, InfoSection};
use crate::store::Data;
use crate::time;

/// The time between two samples of the load.
const SAMPLING: Duration = Duration::from_secs(1);
const SECONDS_A_DAY: u64 = 24 * 60 * 60;

/// What only `INFO` and `CONFIG GET` need to know.
pub(super) struct ServerFacts {
    started: Instant,
    /// The port for data.
    pub(super) port: u16,
    pub(super) most_clients: usize,
    commands_per_second: AtomicU64,
    peak_bytes: AtomicU64,
}

impl ServerFacts {
    pub(super) fn new(port: u16, most_clients: usize) -> ServerFacts {
        ServerFacts {
            started: Instant::now(),
            port,
            most_clients,
            commands_per_second: AtomicU64::new(0),
            peak_bytes: AtomicU64::new(0),
        }
    }

    /// The most bytes of data that any sample has seen, this one included.
    fn peak_with(&self, bytes: u64) -> u64 {
        self.peak_bytes.fetch_max(bytes, Relaxed).max(bytes)
    }
}

/// Runs until the node stops.
pub(super) async fn sample_load(proposals: Arc<Proposals>) {
    let Proposals { counters, facts, store, .. } = &*proposals;
    loop {
        let began = Instant::now();
        let before = counters.all_commands();
        sleep(SAMPLING).await;

        let rate = (counters.all_commands() - before) as f64 / began.elapsed().as_secs_f64();
        facts.commands_per_second.store(rate.round() as u64, Relaxed);
        facts.peak_with(store.now().bytes());
    }
}

impl Proposals {
    /// All sections, in the order of Redis. `role.rs` says what a reader is.
    pub(super) fn info(&self, is_reader: bool) -> Vec<InfoSection> {
        let data = self.store.now();
        let mut replication = self.role_lines(is_reader);
        replication.extend(self.raft_lines());

        vec![
            ("Server", self.server_lines("standalone", self.facts.port)),
            ("Clients", self.client_lines()),
            ("Memory", self.memory_lines(&data)),
            // The Raft log is an append-only file.
            ("Persistence", vec!["loading:0".to_owned(), "aof_enabled:1".to_owned()]),
            ("Stats", self.statistics_lines(&data)),
            ("Replication", replication),
            ("CPU", processor_lines().unwrap_or_default()),
            (COMMANDSTATS, self.command_lines()),
            ("Cluster", vec!["cluster_enabled:0".to_owned()]),
            ("Keyspace", self.keyspace_lines(&data)),
        ]
    }

    /// `INFO server`, for either port.
    pub(super) fn server_lines(&self, mode: &str, port: impl Display) -> Vec<String> {
        let uptime = self.facts.started.elapsed().as_secs();
        vec![
            format!("redis_version:{REDIS_VERSION}"),
            format!("quorate_version:{}", env!("CARGO_PKG_VERSION")),
            format!("redis_mode:{mode}"),
            format!("os:{} {}", std::env::consts::OS, std::env::consts::ARCH),
            format!("arch_bits:{}", usize::BITS),
            format!("process_id:{}", std::process::id()),
            format!("run_id:{}", run_id(self.node.id())),
            format!("tcp_port:{port}"),
            format!("server_time_usec:{}", time::now().saturating_mul(1_000)),
            format!("uptime_in_seconds:{uptime}"),
            format!("uptime_in_days:{}", uptime / SECONDS_A_DAY),
        ]
    }

    fn client_lines(&self) -> Vec<String> {
        vec![
            format!("connected_clients:{}", self.budget.clients()),
            format!("maxclients:{}", self.facts.most_clients),
            // Redis counts the clients that wait in BLPOP, WAIT and the like. This server has no such command.
            "blocked_clients:0".to_owned(),
        ]
    }

    fn memory_lines(&self, data: &Data) -> Vec<String> {
        let mut lines = Vec::new();
        for (name, bytes) in [
            ("used_memory", data.bytes()),
            ("used_memory_rss", memory::resident()),
            ("used_memory_peak", self.facts.peak_with(data.bytes())),
            ("maxmemory", self.shown_max_memory()),
        ] {
            lines.push(format!("{name}:{bytes}"));
            lines.push(format!("{name}_human:{}", for_humans(bytes)));
        }

        lines.push("maxmemory_policy:noeviction".to_owned());
        lines.push(format!("mem_clients_normal:{}", self.budget.used()));
        lines.push(format!("number_of_cached_scripts:{}", data.scripts().count()));
        lines
    }

    fn statistics_lines(&self, data: &Data) -> Vec<String> {
        let counters = &self.counters;
        let [received, sent] = counters.traffic.each_ref().map(|it| it.load(Relaxed));
        let [hits, misses] = counters.lookups.each_ref().map(|it| it.load(Relaxed));
        let [channels, patterns] = self.store.subscribers().counts();

        let counts = [
            ("total_connections_received", counters.connections.load(Relaxed)),
            ("total_commands_processed", counters.all_commands()),
            ("instantaneous_ops_per_sec", self.facts.commands_per_second.load(Relaxed)),
            ("total_net_input_bytes", received),
            ("total_net_output_bytes", sent),
            ("rejected_connections", counters.closed.total(CloseReason::TooManyClients)),
            ("expired_keys", data.expired()),
            ("evicted_keys", 0),
            ("keyspace_hits", hits),
            ("keyspace_misses", misses),
            ("pubsub_channels", channels as u64),
            ("pubsub_patterns", patterns as u64),
            ("acl_access_denied_auth", counters.wrong_passwords.load(Relaxed)),
        ];
        counts.map(|(name, count)| format!("{name}:{count}")).into()
    }

    fn command_lines(&self) -> Vec<String> {
        let mut lines = Vec::new();
        for (name, calls, time) in self.counters.commands().filter(|(_, calls, _)| *calls > 0) {
            let name = name.to_lowercase();
            let micros = time.as_micros();
            let each = micros as f64 / calls as f64;
            lines.push(format!(
                "cmdstat_{name}:calls={calls},usec={micros},usec_per_call={each:.2}"
            ));
        }
        lines
    }

    /// An empty database has no line, because agents divide by the number of keys.
    fn keyspace_lines(&self, data: &Data) -> Vec<String> {
        let now = self.now().max(data.time());
        let mut lines = Vec::new();
        for (database, (keys, ends)) in (0..).zip(data.sizes()).filter(|(_, (keys, _))| *keys > 0) {
            let left = data.mean_time_to_live(database, now);
            lines.push(format!("db{database}:keys={keys},expires={ends},avg_ttl={left}"));
        }
        lines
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

/// `None` if the system does not tell.
fn processor_lines() -> Option<Vec<String>> {
    let status = std::fs::read_to_string("/proc/self/stat").ok()?;
    // The second field is the program's name, which may hold spaces. The times are fields 14 to 17.
    let times = status.rsplit_once(')')?.1.split_whitespace().skip(11);
    let ticks_per_second = rustix::param::clock_ticks_per_second() as f64;

    let names = ["user", "sys", "user_children", "sys_children"];
    let line = |(name, ticks): (&str, &str)| {
        Some(format!("used_cpu_{name}:{:.6}", ticks.parse::<f64>().ok()? / ticks_per_second))
    };
    names.into_iter().zip(times).map(line).collect()
}

/// A size as Redis prints it, such as `512B` or `1.50M`.
fn for_humans(bytes: u64) -> String {
    let power = (bytes.max(1).ilog2() / 10) as usize;
    match ["K", "M", "G", "T", "P"].get(power.wrapping_sub(1)) {
        Some(unit) => format!("{:.2}{unit}", bytes as f64 / (1_u64 << (10 * power)) as f64),
        None => format!("{bytes}B"),
    }
}
