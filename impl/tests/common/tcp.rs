//! The settings of a transport in tests.

use quorate::disk::Register;
use quorate::storage::ChunkStore;
use quorate::tcp::{Addresses, ClusterId, NetLimits, Security, TcpOptions};
use quorate_spec::NodeId;

pub(crate) fn cluster() -> ClusterId {
    ClusterId::new("test-7f").expect("the name of the cluster is valid")
}

/// A node on a free port of this machine, without a directory and without peers.
pub(crate) fn options(id: u64, security: Security, limits: NetLimits) -> TcpOptions {
    TcpOptions {
        cluster: cluster(),
        id: NodeId(id),
        listen: "127.0.0.1:0".to_owned(),
        addresses: Addresses::new([] as [(NodeId, String); 0]),
        security,
        limits,
        register: Register::default(),
        chunks: ChunkStore::default(),
    }
}
