//! What a node counts about its clients, for `INFO` and the metrics.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use super::closings::ClosedClients;
use crate::commands::table::{COMMANDS, CommandSpec};

pub(super) struct ClientCounters {
    /// In the order of [`COMMANDS`].
    commands: Box<[AtomicU64]>,
    pub(super) connections: AtomicU64,
    pub(super) closed: ClosedClients,
    pub(super) wrong_passwords: AtomicU64,
    pub(super) refused_handshakes: AtomicU64,
    /// Commands that got `TRYAGAIN` or `UNKNOWN`.
    pub(super) unanswered: AtomicU64,
    pub(super) script_retries: AtomicU64,
    pub(super) reservations: AtomicU64,
}

impl ClientCounters {
    pub(super) fn new() -> ClientCounters {
        let zero = AtomicU64::default;
        ClientCounters {
            commands: COMMANDS.iter().map(|_| zero()).collect(),
            connections: zero(),
            closed: ClosedClients::default(),
            wrong_passwords: zero(),
            refused_handshakes: zero(),
            unanswered: zero(),
            script_retries: zero(),
            reservations: zero(),
        }
    }

    pub(super) fn count(&self, command: &'static CommandSpec) {
        self.commands[command.position()].fetch_add(1, Relaxed);
    }

    /// The name of each command, and how often clients have sent it.
    pub(super) fn commands(&self) -> impl Iterator<Item = (String, u64)> {
        COMMANDS
            .iter()
            .zip(&self.commands)
            .map(|(it, count)| (it.name.to_lowercase(), count.load(Relaxed)))
    }
}
