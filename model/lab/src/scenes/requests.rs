//! Performs the clients' actions in a lane: writes to every leader, and reads from the chosen
//! server.

use std::ops::Range;

use quorate_spec::property::reads::{lease_exclusive, lease_read_is_linearizable};
use quorate_spec::property::{Claim, ClaimSet};
use quorate_spec::{Index, Input, ReadAnswer};
use quorate_testbed::rules::guards::Guard;
use quorate_testbed::rules::spec_functions::SpecFunction;

use super::client::ConfirmedRead;
use super::cluster::LaneCluster;
use super::record::{ReadRecord, Tone};
use super::script::node;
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
        if host.busy_until > self.events.now {
            let token = self.clients.asked(number);
            return self.operate(id, Input::Read(token));
        }

        let view = self.protocol.read_view(&host.server.node);
        match view.lease_read(host.clock.now(self.events.now)) {
            Ok(index) => self.read_by_lease(number, id, index),
            Err(_) => self.read_by_quorum(number, id),
        }
    }

    /// Confirms a read at once, and checks the claims about leases.
    fn read_by_lease(&mut self, number: usize, id: usize, index: Index) {
        let mut broken = ClaimSet::NONE;
        let linearizable = lease_read_is_linearizable(&self.history, index);
        broken.require(Claim::LinearizableRead, linearizable);
        let led = self.history.leaders.keys().copied();
        broken.require(Claim::LeaseExclusive, lease_exclusive(&self.hosts[id].server.node, led));
        self.recorder.record_broken(self.events.now, broken);

        self.hosts[id].lease_over = false;
        self.confirm(number, id, index, SpecFunction::LEASE_READ);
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

    /// The protocol has named the index of a read, or has refused the read.
    pub(crate) fn on_read_answer(&mut self, id: usize, answer: ReadAnswer) {
        let Some(number) = self.clients.answered(answer.token) else { return };
        if let Ok(index) = answer.outcome {
            return self.confirm(number, id, index, SpecFunction::of_guard(Guard::confirms_round));
        }

        self.recorder.record.reads[number].answered = Some(self.page_time());
        self.note(Some(id), Tone::Good, &format!("n{id} no longer leads, so the read fails."));
    }

    /// Lets a read wait until its server has applied this index, as a real node does (thesis §6.4).
    fn confirm(&mut self, number: usize, id: usize, index: Index, allowed_by: SpecFunction) {
        let server = node(id);
        self.clients.confirm(ConfirmedRead { number, server, index, allowed_by });
        self.answer_applied(id);

        let node = &self.hosts[id].server.node;
        let is_member = self.protocol.configuration(node).is_member(server);
        if node.commit_index() < index && !is_member {
            let text = format!("n{id} is not a member and receives no entries, so its reads wait.");
            self.note(Some(id), Tone::Good, &text);
        }
    }

    /// Answers the confirmed reads whose index the server has applied.
    pub(crate) fn answer_applied(&mut self, id: usize) {
        for read in self.clients.applied(&self.hosts[id].server.node) {
            self.answer(id, read);
        }
    }

    fn answer(
        &mut self,
        id: usize,
        ConfirmedRead { number, index, allowed_by, .. }: ConfirmedRead,
    ) {
        let node = &self.hosts[id].server.node;
        let value = self.clients.value(node, index, &self.history.committed);

        let answered = Some(self.page_time());
        let read = &mut self.recorder.record.reads[number];
        let newest = read.newest;
        let stale = value < newest;
        *read = ReadRecord { answered, value: Some(value), stale, ..read.clone() };

        if stale {
            let text = format!(
                "n{id} answers a read with {value}, but {newest} is committed: a stale read."
            );
            self.note_with_source(Some(id), Tone::Bad, &text, allowed_by);
        }
    }
}
