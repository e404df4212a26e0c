//! Describes a link between two nodes that does not work, and the likely cause.

use std::fmt;
use std::time::Duration;

use quorate_spec::NodeId;

use super::fault::Fault;

/// A lasting problem with what one node sends to another: see
/// [`TcpTransport::troubles`](super::TcpTransport::troubles). Its text names the link, the problem and the likely cause.
#[derive(Clone, Debug)]
pub struct LinkTrouble {
    pub(super) sender: NodeId,
    pub(super) receiver: NodeId,
    pub(super) kind: TroubleKind,
    pub(super) lasted: Duration,
    /// `None` at a receiver that no connection reaches. Only the sender knows why.
    pub(super) fault: Option<Fault>,
}

/// How a link fails.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum TroubleKind {
    /// The sender has no connection to the receiver.
    NoConnection,
    /// Connections open and then stall, again and again.
    Stalls,
    /// Connections fail again and again in another way.
    Breaks,
    /// The transfer of a snapshot fails again and again.
    SnapshotFails,
    /// The receiver belongs to another founding, although the sender has its address. Two clusters run under one name.
    OtherFounding,
}

impl LinkTrouble {
    /// The node that opens the connection.
    #[must_use]
    pub fn sender(&self) -> NodeId {
        self.sender
    }

    /// The node that accepts the connection.
    #[must_use]
    pub fn receiver(&self) -> NodeId {
        self.receiver
    }

    /// How the link fails.
    #[must_use]
    pub fn kind(&self) -> TroubleKind {
        self.kind
    }

    /// Writes the likely cause, or where to look for it.
    fn advise(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let LinkTrouble { sender, receiver, .. } = self;
        match (self.kind, &self.fault) {
            (_, None | Some(Fault::Unreadable(_))) => write!(f, "Look at the log of node {sender}"),
            (TroubleKind::OtherFounding, _) => {
                write!(f, "Clients may see different data at the two nodes")
            }
            (TroubleKind::Stalls, _) | (TroubleKind::SnapshotFails, Some(Fault::Silent)) => {
                write!(
                    f,
                    "Either a node keeps pausing, or the path drops large packets: check the load \
                     of both machines, and the MTU"
                )
            }
            (TroubleKind::NoConnection, Some(fault)) if !fault.needs_attention() => {
                write!(f, "Check the address, and the firewall and the MTU of the path")
            }
            _ => write!(f, "Look at the log of node {receiver}"),
        }
    }
}

impl fmt::Display for LinkTrouble {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let LinkTrouble { sender, receiver, .. } = self;
        let (subject, problem) = match self.kind {
            TroubleKind::NoConnection => ("link", "has been down"),
            TroubleKind::OtherFounding => ("link", "has led to another cluster"),
            TroubleKind::Stalls => ("link", "has kept stalling"),
            TroubleKind::Breaks => ("link", "has kept failing"),
            TroubleKind::SnapshotFails => ("transfer of a snapshot", "has kept failing"),
        };
        let seconds = self.lasted.as_secs();
        write!(f, "the {subject} from node {sender} to node {receiver} {problem} for {seconds} s")?;

        if let Some(fault) = &self.fault {
            write!(f, " ({fault})")?;
        }
        write!(f, ". ")?;
        self.advise(f)
    }
}
