//! The public paths of release 1 whose items have moved. They stay for ever, and the
//! documentation hides them. `docs/operate/older-releases.md` lists what an alias cannot restore.
//!
//! An item that kept its name is re-exported. A type alias would be a second item of that name, and
//! break a program that imports both places with `*`.

#![allow(deprecated, reason = "the old names are exported again")]

pub use crate::clock::{Clock, MonotonicClock};
pub use crate::disk::{DiskStorage, OpenError};
pub use crate::memory::{MemoryDisk, Network};
pub use crate::storage::{
    Content, Lookup, MachineState, Payload, Progress, Record, StateBytes, Storage, StorageError,
    Stretch, Syncs,
};
pub use crate::transport::inbox::inbox;
pub use crate::transport::{
    Inbox, InboxSender, Moved, Packet, PeerTraffic, Traffic, Transport, Wire,
};

#[deprecated = "use `TcpNode`"]
pub type Node = crate::TcpNode;

#[deprecated = "use `Builder` and `transport::Wire`"]
pub mod builder {
    pub use crate::Builder;
    pub use crate::transport::Wire;
}

#[deprecated = "use `Cluster`"]
pub mod cluster {
    pub use crate::Cluster;
}

#[deprecated = "import these from the root of the crate"]
pub mod errors {
    pub use crate::{CampaignError, ChangeError, ProposeError, StopReason, Stopped};
}

#[deprecated = "import these from the root of the crate"]
pub mod handle {
    pub use crate::{Handle, Status};
}

#[deprecated = "use `transport`"]
pub mod inbox {
    pub use crate::transport::inbox::{Inbox, InboxSender, Level, NotTaken, Weighed, inbox};
}

#[deprecated = "use `tcp`"]
pub mod net {
    pub use crate::tcp::{
        Addresses, Arrivals, BadClusterId, ClusterId, Fault, Heard, Identity, Incarnation,
        LinkState, NetLimits, NoRandomness, Objection, PeerStatus, Security, SnapshotFault,
        TcpOptions, TcpTransport, Tls, TlsError, TlsFault, TransportError, TransportStatus,
        WireError, codec, tls,
    };

    #[deprecated = "use `tcp::SnapshotTransfer`"]
    pub type Transfer = crate::tcp::SnapshotTransfer;

    #[deprecated = "use `transport::conformance`"]
    pub mod conformance {
        pub use crate::transport::conformance::{
            Endpoint as Member, NetworkUnderTest as Network, Seen, TransportViolation as Violation,
            check,
        };
    }
}

#[deprecated = "use `memory`"]
pub mod network {
    pub use crate::memory::{Network, Tap};
}

#[deprecated = "import these from the root of the crate"]
pub mod open {
    pub use super::Node;
    pub use crate::{Begin, NodeError, Site};
}

#[deprecated = "use `storage`"]
pub mod record {
    pub use crate::storage::{Content, MachineState, Payload, Record};
}

#[deprecated = "import these from the root of the crate"]
pub mod session {
    pub use crate::{Numbered, Session};
}

#[deprecated = "use `storage`"]
pub mod state {
    pub use crate::storage::StateBytes;
}

#[deprecated = "use `transport`"]
pub mod traffic {
    pub use crate::transport::{Moved, PeerTraffic, Traffic};
}

#[deprecated = "import these from the root of the crate"]
pub mod vitals {
    pub use crate::{Vitals, VitalsWatch};
}

// These modules still exist, and each exports its old names from here.

pub(crate) mod in_disk {
    #[deprecated = "use `DirectoryIdentity`"]
    pub type Identity = crate::disk::DirectoryIdentity;
}

pub(crate) mod in_storage {
    #[deprecated = "use `storage::WriteProgress`"]
    pub type Progress = crate::storage::WriteProgress;
}

pub(crate) mod in_storage_conformance {
    pub use crate::storage::conformance::{ScriptAction as Action, StorageViolation as Violation};
}
