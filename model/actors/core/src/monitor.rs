//! Shows each step of a server to the monitor, which compares that step with the proved algorithm.
//!
//! A node with `--verify` runs the same monitor. The other properties wait for harm, which often lies
//! beyond a scenario's bounds. The wrong step nearly always lies within them.

use std::panic::{AssertUnwindSafe, catch_unwind};

use quorate_spec::monitor::{BrokenStep, Monitor};
use quorate_spec::property::ClaimSet;
use quorate_spec::property::refines::Broken;
use quorate_spec::{Durable, Protocol, Rules};

use crate::Server;

/// Why the monitor has rejected a step. Without a claim, the monitor has panicked.
#[derive(Clone, Copy, Default, PartialEq, Eq, Hash)]
pub(crate) struct Rejection {
    /// The claims about one server that the step breaks.
    pub(crate) claims: ClaimSet,
    /// The proof's first guard that the step breaks, if it breaks one.
    pub(crate) guard: Option<Broken>,
}

impl Server {
    /// A monitor that has followed this server so far, but has forgotten the last vote that left.
    /// It still compares each vote with the disk, and ElectionSafety finds the harm of a second one.
    pub(crate) fn monitor(&self, raft: &Protocol<impl Rules>) -> Monitor {
        let durable = Durable::clone(&self.disk);

        let mut disk = None;
        let pending = self.writes.iter().map(|pending| {
            let disk = disk.get_or_insert_with(|| Durable::clone(&self.disk));
            disk.apply(&pending.write);
            (pending.id, disk.clone())
        });

        // `forget.rs` drops the answers behind an expired lease, so the monitor would reject that lease.
        let mut view = self.view;
        if view.lease_until.is_some_and(|until| self.now >= until) {
            view.lease_until = raft.read_view(&self.node).lease_until;
        }

        Monitor::resume(raft.params, self.node.clone(), view, durable, pending)
    }
}

/// Asks the monitor for its verdict. `None` if it accepts the step.
pub(crate) fn rejection<T>(ask: impl FnOnce() -> Result<T, Box<BrokenStep>>) -> Option<Rejection> {
    // The monitor shares the log's code with the protocol, so a bug there can make it panic. The
    // server must still take the same step as without the monitor.
    let Ok(verdict) = catch_unwind(AssertUnwindSafe(ask)) else {
        return Some(Rejection::default());
    };

    let finding = verdict.err()?.finding();
    Some(Rejection { claims: finding.claims, guard: finding.guard })
}
