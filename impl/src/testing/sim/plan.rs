//! Describes a simulated run. The plan determines everything that happens in it.

use std::time::Duration;

use quorate_spec::{NodeId, Params};

use super::boundary::Boundary;
use super::kit::Faults as Kinds;
use crate::runtime::clock::span;
use crate::runtime::limits::Limits;
use crate::testing::broken::Promise;

/// The plan of a run.
#[derive(Clone, Debug)]
pub(super) struct Plan {
    pub(super) seed: u64,
    pub(super) servers: u64,
    /// How many of the servers found the cluster, if the scenario does not decide that.
    pub(super) founders: Option<u64>,
    /// Whether every second server begins with twice the election timeout. Nodes then withhold leases.
    pub(super) timeouts_differ: bool,
    /// How long a snapshot moves, beyond the delay of a packet. A leader then keeps only a short log by default.
    pub(super) transfer_time: Duration,
    /// How long faults are injected.
    pub(super) chaos: Duration,
    /// Which faults are injected.
    pub(super) faults: FaultScenario,
    /// Which of all faults happen.
    pub(super) kinds: Kinds,
    /// The promise that every driver breaks.
    pub(super) broken: Option<Promise>,
    /// The maximum drift of the clocks, in parts per million. The lease allows for [`DRIFT`].
    pub(super) drift: u32,
    /// Crashes a node at the boundary with this number, counted over all nodes.
    pub(super) crash_at: Option<u64>,
    /// Counts only the boundaries of this kind.
    pub(super) crash_kind: Option<Boundary>,
    /// The leaders that each node prefers.
    pub(super) preferred: fn(NodeId) -> Vec<NodeId>,
    /// Whether to skip the checks on the nodes' internal states, and judge only what clients and
    /// other servers can see.
    pub(super) from_outside: bool,
    /// Whether the nodes scrub their disks.
    pub(super) scrubs: bool,
    /// Whether each node's transport reports now and then that the leader is gone, which is mostly false.
    pub(super) reports_losses: bool,
    /// The bytes of each disk. On such disks, snapshots take long, and are due only for lack of room.
    pub(super) disk_size: Option<u64>,
    /// How many log lines to keep.
    pub(super) lines: usize,
}

/// The kind of faults in a run.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum FaultScenario {
    /// No faults except the plan's crash. Clients follow a fixed script.
    None,
    /// Random faults of every kind.
    All,
    /// Random faults, while three founders and some spare servers are operated for years.
    #[cfg_attr(not(test), allow(dead_code, reason = "only the crate's own tests have such runs"))]
    Operations,
    /// A leader is cut off from the others, whose clocks run as fast as the plan allows.
    CutOff,
}

/// The clock drift that the lease allows for, in parts per million.
pub(super) const DRIFT: u32 = 50_000;

/// The election timeout.
pub(super) const E: Duration = Duration::from_millis(300);

impl Plan {
    /// The random run with this seed.
    pub(super) fn random(seed: u64) -> Plan {
        Plan {
            seed,
            servers: if seed % 4 == 3 { 5 } else { 3 },
            founders: None,
            timeouts_differ: false,
            transfer_time: Duration::ZERO,
            chaos: Duration::from_secs(12),
            faults: FaultScenario::All,
            kinds: Kinds::ALL,
            broken: None,
            drift: DRIFT,
            crash_at: None,
            crash_kind: None,
            preferred: |_| Vec::new(),
            from_outside: false,
            scrubs: false,
            reports_losses: false,
            disk_size: None,
            lines: 0,
        }
    }

    pub(super) fn ids(&self) -> impl Iterator<Item = NodeId> + use<> {
        (1..=self.servers).map(NodeId)
    }

    pub(super) fn founders(&self) -> impl Iterator<Item = NodeId> + use<> {
        let usual = if self.faults == FaultScenario::Operations { 3 } else { self.servers };
        (1..=self.founders.unwrap_or(usual)).map(NodeId)
    }

    /// The election timeout of a server's first start.
    pub(super) fn first_timeout(&self, id: NodeId) -> Duration {
        if self.timeouts_differ && id.0.is_multiple_of(2) { E * 2 } else { E }
    }

    pub(super) fn params(election_timeout: Duration) -> Params {
        let params = Params::new(span(election_timeout), span(election_timeout / 10));
        let params = params.with_lease(DRIFT, span(Duration::from_millis(1)));
        Params { max_in_flight: 4, max_uncommitted: 48, ..params }
    }

    /// Small limits, so that a run reaches each of them.
    pub(super) fn limits(&self) -> Limits {
        Limits {
            queued_proposals: 16,
            proposals_per_write: 4,
            waiting_proposals: 24,
            unwritten_writes: 8,
            held_messages: 64,
            entries_per_request: 6,
            batches: 2,
            entries_per_batch: 5,
            // Short commands reach the small limit, and long ones come in batches under the large one.
            bytes_per_batch: if self.seed.is_multiple_of(2) { 60 } else { 4_096 },
            entries_per_fetch: 7,
            bytes_per_fetch: 120,
            entries_per_snapshot: if self.disk_size.is_some() { 1 << 20 } else { 15 },
            entries_kept_for_peers: match self.transfer_time {
                Duration::ZERO => Limits::default().entries_kept_for_peers,
                _ => 60,
            },
            forward_patience: Duration::from_millis(400),
            ..Limits::default()
        }
    }
}
