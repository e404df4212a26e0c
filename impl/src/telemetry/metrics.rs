//! Collects the metrics of a node and renders them in the text format of Prometheus.

use std::fmt;
use std::time::SystemTime;

use prometheus_client::encoding::text::{encode, encode_registry};
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::{ConstGauge, Gauge};
use prometheus_client::metrics::histogram::{Histogram, exponential_buckets};
use prometheus_client::registry::{Metric, Registry, Unit};
use quorate_spec::{Duration, NodeId, RoleName};

use crate::telemetry::comparison::ComparisonStatus;
use crate::telemetry::stored_data::StoredDataMetrics;
use crate::telemetry::syncs::Syncs;
use crate::telemetry::traffic::{self, Traffic};
use crate::telemetry::vitals::Vitals;

/// One label with a fixed set of values.
type Label = [(&'static str, &'static str); 1];

/// A gauge in seconds.
type Seconds = Gauge<f64, crate::runtime::lock::PlainNumber>;

/// The metrics that the node's threads update. The others come from a [`Sample`] when the text is
/// rendered.
#[derive(Debug)]
pub(crate) struct Metrics {
    id: NodeId,
    registry: Registry,
    /// Writes that are not durable, messages waiting for them, proposals waiting for a commit, and
    /// snapshots being sent to peers.
    pub(crate) unwritten: Gauge,
    pub(crate) held: Gauge,
    pub(crate) waiting: Gauge,
    pub(crate) moving: Gauge,
    /// From issuing a write until the storage reports it durable.
    pub(crate) write_seconds: Histogram,
    /// From taking a proposal on the leader until it is committed.
    pub(crate) commit_seconds: Histogram,
    pub(crate) changes_of_role: Family<Label, Counter>,
    /// Dropped messages, incoming and outgoing.
    pub(crate) dropped: Counter,
    pub(crate) old_copies: Gauge,
    pub(crate) pauses: Counter,
    pub(crate) verified_steps: Counter,
    pub(crate) longest_pause: Seconds,
    pub(crate) longest_step: Seconds,
    pub(crate) snapshots: Counter,
    pub(crate) snapshots_failed: Counter,
    /// The bytes of the snapshot that is being written, or of the last one.
    pub(crate) snapshot_bytes: Gauge,
    /// The new bytes of all snapshots since the start, failed ones included.
    pub(crate) snapshot_new_bytes: Counter,
    pub(crate) stored: StoredDataMetrics,
}

/// Values that other parts of the node provide when the metrics are rendered.
pub(crate) struct Sample {
    pub(crate) vitals: Vitals,
    pub(crate) lease_left: Duration,
    pub(crate) queued_proposals: usize,
    pub(crate) proposal_bytes: usize,
    pub(crate) waiting_reads: usize,
    pub(crate) forwarded: usize,
    /// Received packets that the node has not processed yet, and their bytes.
    pub(crate) packets: usize,
    pub(crate) packet_bytes: usize,
    pub(crate) traffic: Traffic,
    pub(crate) certificate_expires: Option<SystemTime>,
    pub(crate) comparison: ComparisonStatus,
    pub(crate) state_differs: bool,
}

const ROLES: [RoleName; 4] =
    [RoleName::Follower, RoleName::PreCandidate, RoleName::Candidate, RoleName::Leader];

impl Metrics {
    /// Creates the metrics of this node. `syncs` provides the histogram of its log's syncs.
    pub(crate) fn of(id: NodeId, syncs: &Syncs) -> Metrics {
        let mut all = registry(id);

        let write = "Time from issuing a write until it is durable";
        let write_seconds = add_seconds(&mut all, "write", write, latencies());
        let sync = "Time to write a group of writes to the disk and sync it";
        add_seconds(&mut all, "sync", sync, syncs.seconds());

        let changes_of_role: Family<Label, Counter> =
            add(&mut all, "changes_of_role", "Changes of role, by the new role");
        // Prometheus sees an increase only if it has seen the value before.
        for role in ROLES {
            drop(changes_of_role.get_or_create(&[("to", name(role))]));
        }

        let commit = "Time from accepting proposals until they are committed";
        Metrics {
            id,
            unwritten: Gauge::default(),
            held: Gauge::default(),
            waiting: Gauge::default(),
            moving: Gauge::default(),
            write_seconds,
            commit_seconds: add_seconds(&mut all, "commit", commit, latencies()),
            changes_of_role,
            dropped: add(
                &mut all,
                "dropped_messages",
                "Messages dropped because their contents were too large or gone, or because too \
                 many waited for a write",
            ),
            old_copies: add(&mut all, "old_copies", "Members on an old copy of their directory"),
            pauses: add(
                &mut all,
                "pauses",
                "Pauses of an election timeout or more, in which the node did not run",
            ),
            verified_steps: add(&mut all, "verified_steps", "Steps checked against the proof"),
            longest_pause: add_seconds(
                &mut all,
                "longest_pause",
                "Longest delay with which the node woke up",
                Seconds::default(),
            ),
            longest_step: add_seconds(
                &mut all,
                "longest_step",
                "Longest time that the node spent on one event",
                Seconds::default(),
            ),
            snapshots: add(&mut all, "snapshots", "Snapshots taken"),
            snapshots_failed: add(
                &mut all,
                "snapshots_failed",
                "Snapshots that could not be written",
            ),
            snapshot_bytes: add(
                &mut all,
                "snapshot_bytes",
                "Bytes of the current snapshot written so far, or the size of the last one",
            ),
            snapshot_new_bytes: add(
                &mut all,
                "snapshot_new_bytes",
                "Bytes of snapshots that were not stored before",
            ),
            stored: StoredDataMetrics::new(&mut all),
            registry: all,
        }
    }

    /// Renders all metrics as text.
    pub(crate) fn render(&self, sample: &Sample) -> String {
        let mut text = String::new();
        // Writing to a string cannot fail.
        let written: fmt::Result = encode_registry(&mut text, &self.sampled(sample))
            .and_then(|()| encode(&mut text, &self.registry));
        assert!(written.is_ok());
        text
    }

    /// The node's condition and the lengths of its queues at this moment.
    fn sampled(&self, sample: &Sample) -> Registry {
        let mut all = registry(self.id);

        show_role_and_log(&sample.vitals, &mut all);
        self.show_queues(sample, &mut all);
        all.register("term", "The node's term", ConstGauge::new(signed(sample.vitals.term.0)));
        show_queued_bytes(sample, &mut all);
        show_lease_and_certificate(sample, &mut all);
        sample.comparison.show(sample.state_differs, &mut all);
        traffic::show(&sample.traffic, &mut all);

        all
    }

    fn show_queues(&self, sample: &Sample, all: &mut Registry) {
        let counted = |gauge: &Gauge| u64::try_from(gauge.get()).unwrap_or(0);
        let queues = [
            ("proposals", sample.queued_proposals as u64),
            ("reads", sample.waiting_reads as u64),
            ("forwarded proposals", sample.forwarded as u64),
            ("packets", sample.packets as u64),
            ("writes", counted(&self.unwritten)),
            ("messages held for a write", counted(&self.held)),
            ("proposals waiting for a commit", counted(&self.waiting)),
            ("snapshots under way", counted(&self.moving)),
        ];
        add_labelled(all, "queued", "Items that wait in each queue", "queue", &queues);
    }
}

fn show_role_and_log(vitals: &Vitals, all: &mut Registry) {
    let roles = ROLES.map(|role| (name(role), u64::from(vitals.role == role)));
    add_labelled(all, "role", "1 for the node's current role, 0 for the others", "role", &roles);

    let indices = [
        ("last", vitals.last.0),
        ("durable", vitals.durable.0),
        ("committed", vitals.commit.0),
        ("applied", vitals.applied.0),
    ];
    let help = "Index of the last entry, and of the last durable, committed and applied one";
    add_labelled(all, "index", help, "kind", &indices);

    let lags = [("commit", vitals.commit_lag()), ("apply", vitals.apply_lag())];
    let help = "Entries that are not committed yet, and committed entries that are not applied yet";
    add_labelled(all, "lag_entries", help, "kind", &lags);
}

fn show_queued_bytes(sample: &Sample, all: &mut Registry) {
    all.register(
        "proposal_bytes",
        "Bytes of proposed commands without an answer yet",
        ConstGauge::new(signed(sample.proposal_bytes as u64)),
    );
    all.register(
        "inbox_bytes",
        "Bytes of received packets that the node has not handled yet",
        ConstGauge::new(signed(sample.packet_bytes as u64)),
    );
}

fn show_lease_and_certificate(sample: &Sample, all: &mut Registry) {
    all.register_with_unit(
        "lease_left",
        "Remaining time of the lease, in which reads need no network round trip",
        Unit::Seconds,
        ConstGauge::new(seconds(sample.lease_left)),
    );

    if let Some(expires) = sample.certificate_expires {
        let since_1970 = expires.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
        all.register_with_unit(
            "certificate_expiry_timestamp",
            "When the node's certificate expires, as a Unix time",
            Unit::Seconds,
            ConstGauge::new(signed(since_1970.as_secs())),
        );
    }
}

/// A registry that adds the node's id to each metric.
fn registry(id: NodeId) -> Registry {
    let node = [("node".into(), id.to_string().into())];
    Registry::with_prefix_and_labels("quorate", node.into_iter())
}

/// Creates a metric and registers it.
pub(crate) fn add<M: Metric + Clone + Default>(all: &mut Registry, name: &str, help: &str) -> M {
    let metric = M::default();
    all.register(name, help, metric.clone());
    metric
}

/// Registers a gauge for each value of one label.
fn add_labelled(
    all: &mut Registry,
    name: &str,
    help: &str,
    label: &'static str,
    values: &[(&'static str, u64)],
) {
    let family: Family<Label, Gauge> = add(all, name, help);
    for (key, value) in values {
        family.get_or_create(&[(label, *key)]).set(signed(*value));
    }
}

/// Registers a metric in seconds.
fn add_seconds<M: Metric + Clone>(all: &mut Registry, name: &str, help: &str, metric: M) -> M {
    all.register_with_unit(name, help, Unit::Seconds, metric.clone());
    metric
}

/// Converts a number to the signed type of a gauge.
pub(crate) fn signed(number: u64) -> i64 {
    i64::try_from(number).unwrap_or(i64::MAX)
}

/// The label of a role.
pub(crate) fn name(role: RoleName) -> &'static str {
    match role {
        RoleName::Follower => "follower",
        RoleName::PreCandidate => "pre-candidate",
        RoleName::Candidate => "candidate",
        RoleName::Leader => "leader",
    }
}

/// Converts a duration of the node's clock to seconds.
pub(crate) fn seconds(Duration(nanoseconds): Duration) -> f64 {
    nanoseconds as f64 / 1e9
}

/// A histogram of seconds, from 50 microseconds to 13 seconds.
pub(crate) fn latencies() -> Histogram {
    Histogram::new(exponential_buckets(50e-6, 2.0, 19))
}

#[cfg(test)]
mod tests {
    use quorate_spec::{Index, Term};

    use super::*;
    use crate::telemetry::traffic::{Moved, PeerTraffic};

    fn sample(traffic: Traffic) -> Sample {
        let none = Index(0);
        let vitals = Vitals {
            role: RoleName::Follower,
            term: Term(1),
            leader: None,
            last: none,
            durable: none,
            commit: none,
            applied: none,
        };
        Sample {
            vitals,
            lease_left: Duration(0),
            queued_proposals: 0,
            proposal_bytes: 0,
            waiting_reads: 0,
            forwarded: 0,
            packets: 1,
            packet_bytes: 1000,
            certificate_expires: None,
            comparison: ComparisonStatus::default(),
            state_differs: false,
            traffic,
        }
    }

    #[test]
    fn queues_and_transfers_appear_in_the_metrics_and_disappear() {
        let metrics = Metrics::of(NodeId(1), &Syncs::default());
        let (to, from) = (Moved { bytes: 3, of: 9 }, Moved { bytes: 4, of: 8 });
        let two = PeerTraffic { queued: 5, queued_bytes: 70, sending: Some(to), receiving: None };
        let three = PeerTraffic { receiving: Some(from), ..PeerTraffic::default() };
        let traffic = Traffic::from([(NodeId(2), two), (NodeId(3), three)]);
        let text = metrics.render(&sample(traffic));
        for line in [
            "quorate_queued{node=\"1\",queue=\"packets\"} 1",
            "quorate_inbox_bytes{node=\"1\"} 1000",
            "quorate_peer_queued{node=\"1\",peer=\"2\"} 5",
            "quorate_peer_queued_bytes{node=\"1\",peer=\"2\"} 70",
            "quorate_peer_queued{node=\"1\",peer=\"3\"} 0",
            "quorate_transfer_moved_bytes{node=\"1\",peer=\"2\",direction=\"to\"} 3",
            "quorate_transfer_whole_bytes{node=\"1\",peer=\"2\",direction=\"to\"} 9",
            "quorate_transfer_moved_bytes{node=\"1\",peer=\"3\",direction=\"from\"} 4",
            "quorate_transfer_whole_bytes{node=\"1\",peer=\"3\",direction=\"from\"} 8",
        ] {
            assert!(text.lines().any(|it| it == line), "{line} in\n{text}");
        }
        let after = metrics.render(&sample(Traffic::new()));
        assert!(!after.contains("peer=\""), "what is over is not shown:\n{after}");
    }
}
