//! The settings on which the nodes of a cluster must agree. A node tells them to its peers, and saves
//! them for its next start.

use quorate_spec::{Duration, Params};
use serde::{Deserialize, Serialize};

use super::files::sealed;
use crate::runtime::limits::SessionLimits;

/// All other settings may differ from node to node.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) struct Settings {
    /// How long the node's promise not to vote supports a lease: its election timeout, in nanoseconds.
    /// Zero without leases.
    promise: u64,
    /// The fields of [`SessionLimits`]. They decide which commands are applied.
    sessions: [usize; 3],
}

impl Settings {
    pub(crate) fn new(params: &Params, limits: SessionLimits) -> Settings {
        let SessionLimits { sessions, open_commands, answer_bytes } = limits;
        Settings {
            promise: promise_of(params).0,
            sessions: [sessions, open_commands, answer_bytes],
        }
    }

    pub(crate) fn promise(self) -> Duration {
        Duration(self.promise)
    }

    pub(crate) fn sessions(self) -> SessionLimits {
        let [sessions, open_commands, answer_bytes] = self.sessions;
        SessionLimits { sessions, open_commands, answer_bytes }
    }

    pub(crate) fn print(self) -> String {
        let Settings { promise, sessions: [sessions, open_commands, answer_bytes] } = self;
        sealed(format!(
            "quorate settings 1\npromise {promise}\nsessions {sessions}\n\
             open_commands {open_commands}\nanswer_bytes {answer_bytes}\n"
        ))
    }

    pub(crate) fn parse(text: &str) -> Option<Settings> {
        let mut values = text.lines().skip(1).map(|line| Some(line.split_once(' ')?.1));
        let promise = values.next()??.parse().ok()?;
        let mut limit = || values.next()??.parse().ok();
        let settings = Settings { promise, sessions: [limit()?, limit()?, limit()?] };

        // Printing the settings again checks the rest of the text, with its checksum.
        if settings.print() == text { Some(settings) } else { None }
    }
}

/// How long the promise of a node with these parameters supports a lease.
pub(crate) fn promise_of(params: &Params) -> Duration {
    params.lease.map_or(Duration(0), |_| params.election_timeout)
}

/// A node's timers, in nanoseconds. They may differ from node to node, but a follower must outwait its leader's heartbeat.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) struct Timing {
    election_timeout: u64,
    heartbeat: u64,
}

impl Timing {
    pub(crate) fn new(params: &Params) -> Timing {
        Timing {
            election_timeout: params.election_timeout.0,
            heartbeat: params.heartbeat_interval.0,
        }
    }

    /// Why one of the two nodes would keep losing the other as its leader, if it would.
    pub(super) fn conflict_with(self, peer: Timing) -> Option<String> {
        conflict("this node", self, "the peer", peer)
            .or_else(|| conflict("the peer", peer, "this node", self))
    }
}

/// Says so if the follower's election timeout does not outlast the leader's heartbeat.
fn conflict(leader: &str, leads: Timing, follower: &str, follows: Timing) -> Option<String> {
    let heartbeat = std::time::Duration::from_nanos(leads.heartbeat);
    let timeout = std::time::Duration::from_nanos(follows.election_timeout);
    if heartbeat < timeout {
        return None;
    }
    Some(format!(
        "{leader} has a heartbeat of {heartbeat:?}, and {follower} an election timeout of {timeout:?}"
    ))
}
