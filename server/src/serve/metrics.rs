//! The server's own metrics, for Prometheus.

use std::sync::atomic::Ordering::Relaxed;

use super::memory;
use super::proposals::Proposals;
use super::sentinel::MemberCounts;
use crate::logging;

/// The bytes of the data directory, and the free bytes of its disk.
pub(crate) struct DiskUse {
    pub(crate) used: u64,
    pub(crate) free: u64,
}

impl Proposals {
    /// The metrics of the server and of its node. A disk that does not answer has none.
    pub(crate) fn metrics(
        &self,
        disk: Option<DiskUse>,
        certificate_expires: Option<u64>,
    ) -> String {
        self.gauge_metrics(disk, certificate_expires)
            + &self.counter_metrics()
            + &self.node.metrics()
    }

    fn gauge_metrics(&self, disk: Option<DiskUse>, certificate_expires: Option<u64>) -> String {
        let data = self.store.now();
        let difference = self.clock.difference() as f64 / 1_000.0;
        let subscribers = self.store.subscribers();
        let topics = subscribers.counts().iter().sum::<usize>() as f64;

        let mut gauges = vec![
            ("subscribed_topics", "The channels and patterns that have a subscriber", topics),
            (
                "clock_difference_seconds",
                "How far this node's clock is ahead of the leader's",
                difference,
            ),
            ("level", "The level of the cluster", self.node.level().into()),
            ("keys", "The number of keys", data.len() as f64),
            ("scripts", "The scripts that EVALSHA can name", data.scripts().count() as f64),
            ("data_bytes", "The memory that counts against --max-memory", data.bytes() as f64),
            ("max_memory_bytes", "This node's --max-memory, or 0", self.shown_max_memory() as f64),
            ("resident_bytes", "The memory that the process uses", memory::resident() as f64),
            ("clients", "The connected Redis clients", self.budget.clients() as f64),
            (
                "client_bytes",
                "The memory for their requests and replies",
                self.budget.used() as f64,
            ),
        ];

        let MemberCounts { all, unreachable } = *self.discovery.counts.borrow();
        gauges.extend([
            ("message_bytes", "The memory of unread messages", subscribers.used_bytes() as f64),
            ("members", "The voters and learners, or 0 if this node is no member", all as f64),
            ("unreachable_members", "The members without a connection", unreachable as f64),
        ]);

        if let Some(DiskUse { used, free }) = disk {
            gauges.push(("directory_bytes", "The size of the data directory", used as f64));
            gauges.push(("directory_free_bytes", "The free space of its disk", free as f64));
        }
        if let Some(time) = certificate_expires {
            let help = "When the certificate for clients expires, as a Unix time";
            gauges.push(("clients_certificate_expiry_timestamp_seconds", help, time as f64));
        }
        if let Some(time) = self.authority.get() {
            let help = "When the first certificate of the authority expires, as a Unix time";
            gauges.push(("authority_certificate_expiry_timestamp_seconds", help, time as f64));
        }

        let node = self.node.id();
        let mut text = String::new();
        for (name, help, value) in gauges {
            text += &head(name, "gauge", help);
            text += &format!("quorate_{name}{{node=\"{node}\"}} {value}\n");
        }
        text
    }

    fn counter_metrics(&self) -> String {
        let node = self.node.id();
        let counters = &self.counters;
        let subscribers = self.store.subscribers();

        let counts = [
            ("connections", "Connections of Redis clients", &counters.connections),
            (
                "wrong_passwords",
                "Wrong passwords of Redis clients and operators",
                &counters.wrong_passwords,
            ),
            (
                "failed_handshakes",
                "Failed TLS handshakes of Redis clients",
                &counters.refused_handshakes,
            ),
            (
                "closed_subscribers",
                "Subscribers that would have missed a message",
                &subscribers.closed,
            ),
            ("unanswered_commands", "Commands that got TRYAGAIN or UNKNOWN", &counters.unanswered),
            (
                "script_retries",
                "Scripts that ran again, because their keys had changed",
                &counters.script_retries,
            ),
            (
                "script_reservations",
                "How often scripts had to reserve their keys",
                &counters.reservations,
            ),
        ];
        let counts = counts.map(|(name, help, count)| (name, help, count.load(Relaxed)));
        let dropped = ("dropped_log_lines", "Lines that stderr did not take", logging::dropped());

        let mut text = String::new();
        for (name, help, count) in counts.into_iter().chain([dropped]) {
            text += &head(name, "counter", help);
            text += &format!("quorate_{name}_total{{node=\"{node}\"}} {count}\n");
        }

        text += &head("commands", "counter", "Commands of Redis clients");
        for (name, count) in counters.commands() {
            text +=
                &format!("quorate_commands_total{{node=\"{node}\",command=\"{name}\"}} {count}\n");
        }

        text += &head("closed_clients", "counter", "Clients whose connection the node has closed");
        for (reason, count) in counters.closed.totals() {
            text += &format!(
                "quorate_closed_clients_total{{node=\"{node}\",reason=\"{reason}\"}} {count}\n"
            );
        }
        text
    }
}

fn head(name: &str, kind: &str, help: &str) -> String {
    format!("# HELP quorate_{name} {help}.\n# TYPE quorate_{name} {kind}\n")
}
