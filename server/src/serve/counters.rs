//! What a node counts about its clients, for `INFO` and the metrics.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use super::closings::ClosedClients;
use crate::commands::table::{COMMANDS, CommandSpec};

pub(super) struct ClientCounters {
    /// In the order of [`COMMANDS`].
    commands: Box<[CommandTally]>,
    /// The bytes from clients, and to them.
    pub(super) traffic: [AtomicU64; 2],
    /// The keys that reads have found, and those that they have not.
    pub(super) lookups: [AtomicU64; 2],
    pub(super) connections: AtomicU64,
    pub(super) closed: ClosedClients,
    pub(super) wrong_passwords: AtomicU64,
    pub(super) refused_handshakes: AtomicU64,
    /// Commands that got `TRYAGAIN` or `UNKNOWN`.
    pub(super) unanswered: AtomicU64,
    pub(super) script_retries: AtomicU64,
    pub(super) reservations: AtomicU64,
}

#[derive(Default)]
struct CommandTally {
    calls: AtomicU64,
    nanoseconds: AtomicU64,
}

impl ClientCounters {
    pub(super) fn new() -> ClientCounters {
        let zero = AtomicU64::default;
        ClientCounters {
            commands: COMMANDS.iter().map(|_| CommandTally::default()).collect(),
            traffic: Default::default(),
            lookups: Default::default(),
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
        self.commands[command.position()].calls.fetch_add(1, Relaxed);
    }

    /// Commands that were answered together get equal shares of their time.
    pub(super) fn share_time(&self, commands: &[&'static CommandSpec], time: Duration) {
        let share = time.as_nanos().checked_div(commands.len() as u128).unwrap_or(0) as u64;
        for command in commands {
            self.commands[command.position()].nanoseconds.fetch_add(share, Relaxed);
        }
    }

    pub(super) fn note_traffic(&self, bytes: [u64; 2]) {
        add(&self.traffic, bytes);
    }

    pub(super) fn note_lookups(&self, keys: [u64; 2]) {
        add(&self.lookups, keys);
    }

    pub(super) fn all_commands(&self) -> u64 {
        self.commands.iter().map(|it| it.calls.load(Relaxed)).sum()
    }

    /// The name of each command, how often clients have sent it, and the time that its answers have taken.
    pub(super) fn commands(&self) -> impl Iterator<Item = (&'static str, u64, Duration)> {
        COMMANDS.iter().zip(&self.commands).map(|(command, tally)| {
            let time = Duration::from_nanos(tally.nanoseconds.load(Relaxed));
            (command.name, tally.calls.load(Relaxed), time)
        })
    }
}

fn add(counters: &[AtomicU64; 2], amounts: [u64; 2]) {
    for (counter, amount) in counters.iter().zip(amounts).filter(|(_, amount)| *amount > 0) {
        counter.fetch_add(amount, Relaxed);
    }
}
