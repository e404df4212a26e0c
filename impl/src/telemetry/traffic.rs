//! Shows the traffic between a node and each of its peers, for monitoring.

use std::collections::BTreeMap;

use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::{Registry, Unit};
use quorate_spec::NodeId;

use crate::telemetry::metrics::{add, signed};

/// The traffic with each peer.
pub type Traffic = BTreeMap<NodeId, PeerTraffic>;

/// The traffic with one peer.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct PeerTraffic {
    /// Packets and letters waiting to be sent to the peer.
    pub queued: usize,
    /// The bytes of these packets and letters.
    pub queued_bytes: usize,
    /// The snapshot that is being sent to the peer.
    pub sending: Option<Moved>,
    /// The snapshot that is being received from the peer.
    pub receiving: Option<Moved>,
}

/// The progress of a snapshot transfer.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Moved {
    /// The bytes transferred so far.
    pub bytes: u64,
    /// The size of the snapshot in bytes.
    pub of: u64,
}

type Labels = Vec<(&'static str, String)>;

/// Registers metrics that show this traffic.
pub(crate) fn show(traffic: &Traffic, all: &mut Registry) {
    let queued: Family<Labels, Gauge> =
        add(all, "peer_queued", "Packets and letters that wait to be sent to the peer");
    let queued_bytes = add_bytes(
        all,
        "peer_queued",
        "Bytes of the packets and letters that wait to be sent to the peer",
    );
    let moved = add_bytes(
        all,
        "transfer_moved",
        "Bytes transferred so far of the snapshot that is sent to the peer, or received from it",
    );
    let whole = add_bytes(all, "transfer_whole", "Size of that snapshot");

    for (peer, with_peer) in traffic {
        let label = vec![("peer", peer.to_string())];
        queued.get_or_create(&label).set(signed(with_peer.queued as u64));
        queued_bytes.get_or_create(&label).set(signed(with_peer.queued_bytes as u64));

        for (direction, transfer) in [("to", with_peer.sending), ("from", with_peer.receiving)] {
            let Some(Moved { bytes, of }) = transfer else { continue };
            let label = vec![("peer", peer.to_string()), ("direction", direction.to_owned())];
            moved.get_or_create(&label).set(signed(bytes));
            whole.get_or_create(&label).set(signed(of));
        }
    }
}

/// Registers gauges in bytes.
fn add_bytes(all: &mut Registry, name: &str, help: &str) -> Family<Labels, Gauge> {
    let family = Family::default();
    all.register_with_unit(name, help, Unit::Bytes, family.clone());
    family
}
