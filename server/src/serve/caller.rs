//! For whom a node executes operations, and why they may get no answer.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

use quorate::ReadLevel;
use smallvec::SmallVec;
use thiserror::Error;
use tokio::time::Instant;

use crate::resp::RespVersion;
use crate::store::waiting::ClientRoom;

/// A client's least patience. redis-py sends a command again after five seconds, so it must hear before that.
pub(super) const PATIENCE: Duration = Duration::from_secs(4);
/// How long the request of a client that has left may wait. Some clients close their side of the
/// connection at once, and still read the replies.
const GRACE: Duration = Duration::from_millis(250);

pub(super) const NO_LEADER: &str = "this node reaches no majority of the cluster";
pub(super) const NO_ROOM: &str = "this node has no memory left for the reply";
pub(super) const NOT_UPGRADED: &str = "this command needs all nodes to be upgraded";

/// For whom operations are executed.
#[derive(Clone)]
pub(crate) struct Caller {
    pub(crate) kind: CallerKind,
    pub(crate) protocol: RespVersion,
    pub(crate) database: u8,
    pub(crate) level: ReadLevel,
    /// The reply is then one list, or one error.
    pub(crate) is_transaction: bool,
    /// Whether the node has all writes that the caller's reads must see.
    pub(crate) has_caught_up: bool,
    pub(crate) room: ClientRoom,
    /// For each client, whether it has left.
    pub(crate) departures: SmallVec<Arc<AtomicBool>, 1>,
    /// How long the caller waits while the cluster commits nothing.
    pub(crate) patience: Duration,
    pub(crate) began: Instant,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum CallerKind {
    Server,
    /// It shares entries and rounds of reads with other clients.
    Client,
    /// Several clients. Their entry is refused at once unless it may be in the log, so that each can decide
    /// whether it waits.
    Group,
    /// A group that needs its entry to be applied at this node.
    Scripts,
}

/// Why there is no answer. The first word is the code that the client sees.
#[derive(Clone, PartialEq, Eq, Debug, Error)]
pub(crate) enum Unanswered {
    #[error("TRYAGAIN nothing was changed: {0}")]
    Refused(&'static str),
    #[error("UNKNOWN the command may or may not have been applied: {0}")]
    Unknown(&'static str),
    #[error("UNKNOWN the command was applied, but its reply was lost when this node caught up")]
    ReplyLost,
    /// For Sentinel clients, which then look for another node.
    #[error("READONLY nothing was changed: {NO_LEADER}. Connect to another node")]
    Deserted,
}

impl Caller {
    /// The server itself, from now on.
    pub(crate) fn server() -> Caller {
        Caller {
            kind: CallerKind::Server,
            protocol: RespVersion::Resp2,
            database: 0,
            level: ReadLevel::ReadIndex,
            is_transaction: false,
            has_caught_up: false,
            room: Arc::new(|_| true),
            departures: SmallVec::new(),
            patience: PATIENCE,
            began: Instant::now(),
        }
    }

    /// The server itself, within the patience of this caller.
    pub(super) fn helper(&self) -> Caller {
        Caller { began: self.began, patience: self.patience, ..Caller::server() }
    }

    /// These callers together. They wait as long as the first one does.
    pub(super) fn group<'a>(mut members: impl Iterator<Item = &'a Caller>) -> Caller {
        let mut group = members.next().map_or_else(Caller::server, Caller::clone);
        group.departures.extend(members.flat_map(|member| member.departures.iter().cloned()));
        Caller { kind: CallerKind::Group, has_caught_up: false, ..group }
    }

    pub(super) fn is_group(&self) -> bool {
        matches!(self.kind, CallerKind::Group | CallerKind::Scripts)
    }

    /// Whether all its clients have left a while ago.
    pub(super) fn has_gone(&self) -> bool {
        let have_left =
            !self.departures.is_empty() && self.departures.iter().all(|it| it.load(Relaxed));
        have_left && self.began.elapsed() >= GRACE
    }

    /// Whether another attempt may begin.
    pub(super) fn still_waits(&self) -> bool {
        !self.has_gone() && self.began.elapsed() < self.patience
    }
}
