//! What the simulation knows of one server, across all its restarts.

use std::sync::Arc;
use std::time::Duration;

use quorate_spec::property::release::SentVote;
use quorate_spec::{Configuration, Durable, Moment, Node, NodeId, Protocol, Sound};
use tokio::sync::Notify;
use tokio::time::Instant;

use super::clock::SimClock;
use super::dice::Dice;
use super::disk::SimDisk;
use super::machine::Tape;
use super::plan::Plan;
use crate::client::handle::Handle;
use crate::runtime::clock::Clock;

/// One server.
pub(super) struct SimServer {
    /// The node's last known state. While the server is down, this is the state in which it would
    /// start.
    pub(super) node: Node,
    /// The protocol of the node's last start.
    pub(super) protocol: Protocol,
    /// The election timeout of its next start.
    pub(super) next_timeout: Duration,
    pub(super) life: u64,
    pub(super) live: bool,
    pub(super) disk: SimDisk,
    pub(super) clock: Arc<SimClock>,
    pub(super) handle: Option<Handle>,
    /// What its state machine has applied.
    pub(super) tape: Tape,
    /// Notified when the server goes down.
    pub(super) down: Arc<Notify>,
    /// It does not start before the first moment, and applies nothing before the second.
    pub(super) down_until: Instant,
    pub(super) stuck_until: Instant,
    /// Whether its disk has had a committed configuration with it.
    pub(super) was_member: bool,
    pub(super) last_vote: Option<SentVote>,
    /// The node when it went down, and what its disk certainly had. None after its next step.
    pub(super) before: Option<(Node, Arc<Durable>)>,
}

impl SimServer {
    /// A server with an empty disk, in a cluster that begins with these members.
    pub(super) fn new(id: NodeId, plan: &Plan, first: &Configuration) -> SimServer {
        let begins = if first.is_member(id) { first.clone() } else { Configuration::default() };
        let disk = SimDisk::new(id, begins, Dice::new(plan.seed, 100 + id.0));
        disk.files().set_size(plan.disk_size);
        let clock = Arc::new(SimClock::new(id.0 * 1_000_000_000_000));
        let next_timeout = plan.first_timeout(id);
        let protocol = Protocol { rules: Sound, params: Plan::params(next_timeout) };
        let moment = Moment { now: clock.now(), draw: 0 };
        SimServer {
            node: protocol.start(id, Durable::clone(&disk.durable()), moment),
            protocol,
            next_timeout,
            life: 0,
            live: false,
            disk,
            clock,
            handle: None,
            tape: Tape::default(),
            down: Arc::default(),
            down_until: Instant::now(),
            stuck_until: Instant::now(),
            was_member: false,
            last_vote: None,
            before: None,
        }
    }

    /// Whether the node's readers find a lease now.
    pub(super) fn shows_lease(&self) -> bool {
        self.handle.as_ref().is_some_and(|handle| handle.shared.reads.lease_left().0 > 0)
    }
}
