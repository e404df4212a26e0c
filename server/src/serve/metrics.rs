//! The server's own metrics, for Prometheus.

use std::sync::atomic::Ordering::Relaxed;

use prometheus_client::encoding::text::encode_registry;
use prometheus_client::metrics::counter::{ConstCounter, Counter};
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::ConstGauge;
use prometheus_client::registry::Registry;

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
        let node = [("node".into(), self.node.id().to_string().into())];
        let mut all = Registry::with_prefix_and_labels("quorate", node.into_iter());
        self.add_gauges(&mut all);
        self.add_optional_gauges(disk, certificate_expires, &mut all);
        self.add_counters(&mut all);

        // The node's metrics come last, because they have the mark that ends the text.
        let mut text = String::new();
        encode_registry(&mut text, &all).expect("writing to a string cannot fail");
        text + &self.node.metrics()
    }

    fn add_gauges(&self, all: &mut Registry) {
        let data = self.store.now();
        let subscribers = self.store.subscribers();
        let topics = subscribers.counts().iter().sum();
        let MemberCounts { all: members, unreachable } = *self.sentinel.counts.borrow();

        for (name, help, count) in [
            ("subscribed_topics", "The channels and patterns that have a subscriber", topics),
            ("keys", "The number of keys", data.len()),
            ("scripts", "The scripts that EVALSHA can name", data.scripts().count()),
            ("clients", "The connected Redis clients", self.budget.clients()),
            ("client_bytes", "The memory for their requests and replies", self.budget.used()),
            ("message_bytes", "The memory of unread messages", subscribers.used_bytes()),
            ("members", "The voters and learners, or 0 if this node is no member", members),
            ("unreachable_members", "The members that do not answer this node", unreachable),
        ] {
            all.register(name, help, ConstGauge::new(count));
        }

        for (name, help, value) in [
            ("level", "The level of the cluster", self.node.level().into()),
            ("data_bytes", "The memory that counts against --max-memory", data.bytes()),
            ("max_memory_bytes", "This node's --max-memory, or 0", self.shown_max_memory()),
            ("resident_bytes", "The memory that the process uses", memory::resident()),
        ] {
            all.register(name, help, ConstGauge::new(value));
        }

        all.register(
            "clock_difference_seconds",
            "How far this node's clock is ahead of the leader's",
            ConstGauge::new(self.clock.difference() as f64 / 1_000.0),
        );
    }

    fn add_optional_gauges(
        &self,
        disk: Option<DiskUse>,
        certificate_expires: Option<u64>,
        all: &mut Registry,
    ) {
        let (used, free) = disk.map(|it| (it.used, it.free)).unzip();
        for (name, help, value) in [
            ("directory_bytes", "The size of the data directory", used),
            ("directory_free_bytes", "The free space of its disk", free),
            (
                "clients_certificate_expiry_timestamp_seconds",
                "When the certificate for clients expires, as a Unix time",
                certificate_expires,
            ),
            (
                "authority_certificate_expiry_timestamp_seconds",
                "When the first certificate of the authority expires, as a Unix time",
                self.authority.get(),
            ),
        ] {
            if let Some(value) = value {
                all.register(name, help, ConstGauge::new(value));
            }
        }
    }

    fn add_counters(&self, all: &mut Registry) {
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

        for (name, help, count) in counts.into_iter().chain([dropped]) {
            all.register(name, help, ConstCounter::new(count));
        }

        let calls = counters.commands().map(|(name, calls, _)| (name.to_lowercase(), calls));
        all.register("commands", "Commands of Redis clients", labelled("command", calls));
        let closed = labelled("reason", counters.closed.totals());
        all.register("closed_clients", "Clients whose connection the node has closed", closed);
    }
}

/// A counter for each value of one label.
fn labelled(
    label: &'static str,
    counts: impl Iterator<Item = (impl Into<String>, u64)>,
) -> Family<[(&'static str, String); 1], Counter> {
    let family = Family::<_, Counter>::default();
    for (value, count) in counts {
        family.get_or_create(&[(label, value.into())]).inc_by(count);
    }
    family
}
