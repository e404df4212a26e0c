//! Performs the clients' actions in a lane: writes to every leader, and reads from the chosen
//! server.

use std::ops::Range;

use quorate_spec::property::reads::{lease_exclusive, lease_read_is_linearizable};
use quorate_spec::property::{Claim, ClaimSet};
use quorate_spec::{Index, Input};
use quorate_testbed::rules::guards::Guard;
use quorate_testbed::rules::spec_functions::SpecFunction;

use super::cluster::LaneCluster;
use super::record::{ReadRecord, Tone};
use super::view::decides;

/// The page notes that reads wait if an unanswered read has this age, in microseconds.
const NOTED_WAIT: Range<i64> = 100_000..200_000;

impl LaneCluster<'_> {
    /// Sends a command to every leader, because each server has its own clients.
    pub(crate) fn write(&mut self) {
        let leaders = self.leaders();
        if leaders.is_empty() {
            self.recorder.record.refused.push(self.page_time());
            if !self.leaderless {
                self.leaderless = true;
                self.note(None, Tone::Bad, "No server leads, so clients cannot write.");
            }
        }

        for id in leaders {
            self.note_blocked(id);
            self.operate(id, Input::Propose { count: 1 });
        }
    }

    /// Notes that a leader accepts writes but cannot commit them. It does so only once until this
    /// changes.
    fn note_blocked(&mut self, id: usize) {
        let busy = self.hosts[id].busy_until > self.events.now;
        let blocked = busy || !decides(&self.protocol, &self.hosts[id], self.events.now);
        let was_noted = std::mem::replace(&mut self.hosts[id].blocked, blocked);
        if !blocked || was_noted {
            return;
        }

        if busy {
            let text = format!("n{id} is busy with its snapshot, so writes wait.");
            self.note(Some(id), Tone::Bad, &text);
        } else {
            let text = format!("n{id} leads, but no majority answers it, so writes wait.");
            let source = SpecFunction::of_guard(Guard::is_quorum);
            self.note_with_source(Some(id), Tone::Bad, &text, source);
        }
    }

    pub(crate) fn commits_again(&mut self, id: usize) {
        let blocked = std::mem::take(&mut self.hosts[id].blocked);
        if std::mem::take(&mut self.leaderless) || blocked {
            self.note(None, Tone::Good, "Writes are committed again.");
        }
    }

    /// Sends a read to a server. The server answers from its lease if it holds one, or else asks a
    /// majority.
    pub(crate) fn read(&mut self, id: usize) {
        let newest = self.clients.newest(&self.history.committed);
        let at = self.page_time();
        let server = id as u64;
        let read = ReadRecord { at, server, answered: None, value: None, newest, stale: false };
        let number = self.recorder.record.reads.len();
        self.recorder.record.reads.push(read);

        let host = &self.hosts[id];
        if !host.is_up() {
            return;
        }

        let view = self.protocol.read_view(&host.server.node);
        match view.lease_read(host.clock.now(self.events.now)) {
            Ok(index) => self.read_by_lease(number, id, index),
            Err(_) => self.read_by_quorum(number, id),
        }
    }

    /// Answers a read at once, and checks the claims about leases.
    fn read_by_lease(&mut self, number: usize, id: usize, index: Index) {
        let mut broken = ClaimSet::NONE;
        let linearizable = lease_read_is_linearizable(&self.history, index);
        broken.require(Claim::LinearizableRead, linearizable);
        let led = self.history.leaders.keys().copied();
        broken.require(Claim::LeaseExclusive, lease_exclusive(&self.hosts[id].server.node, led));
        self.recorder.record_broken(self.events.now, broken);

        self.hosts[id].lease_over = false;
        self.answer(number, id, Some(index));
    }

    fn read_by_quorum(&mut self, number: usize, id: usize) {
        let leads = self.hosts[id].leads();
        self.note_waiting(id);
        let was_noted = std::mem::replace(&mut self.hosts[id].lease_over, true);
        if self.protocol.params.lease.is_some() && leads && !was_noted {
            let text =
                format!("The lease of n{id} has expired. It asks a majority before it answers.");
            self.note_with_source(Some(id), Tone::Good, &text, SpecFunction::LEASE_READ);
        }

        let token = self.clients.asked(number);
        self.operate(id, Input::Read(token));
    }

    /// Notes that a leader cannot answer reads, because it does not know whether it still leads.
    fn note_waiting(&mut self, id: usize) {
        let now = self.page_time();
        let server = id as u64;
        let waits = |read: &ReadRecord| {
            read.server == server
                && read.answered.is_none()
                && NOTED_WAIT.contains(&(now - read.at))
        };
        if self.hosts[id].leads() && self.recorder.record.reads.iter().any(waits) {
            let text = format!("n{id} cannot confirm that it still leads, so its reads wait.");
            let source = SpecFunction::of_guard(Guard::confirms_round);
            self.note_with_source(Some(id), Tone::Good, &text, source);
        }
    }

    /// Answers a read with the state after this entry. `None` means that the read has failed.
    pub(crate) fn answer(&mut self, number: usize, id: usize, index: Option<Index>) {
        let node = &self.hosts[id].server.node;
        let committed = &self.history.committed;
        let value = index.map(|index| self.clients.value(node, index, committed));

        let answered = Some(self.page_time());
        let read = &mut self.recorder.record.reads[number];
        let stale = value.is_some_and(|value| value < read.newest);
        let newest = read.newest;
        *read = ReadRecord { answered, value, stale, ..read.clone() };

        match value {
            Some(value) if stale => {
                let text = format!(
                    "n{id} answers a read with {value}, but {newest} is committed: a stale read."
                );
                self.note_with_source(Some(id), Tone::Bad, &text, SpecFunction::LEASE_READ);
            }
            None => self.note(
                Some(id),
                Tone::Good,
                &format!("n{id} no longer leads, so the read fails."),
            ),
            Some(_) => {}
        }
    }
}
