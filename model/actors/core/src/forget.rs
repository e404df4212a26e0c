//! A reduction: a server forgets the times and counts that no later step should read.
//!
//! The larger checker forgets with the same functions of `spec/src/checker`, so a fault there could
//! blind both searches. Walks with clocks forget nothing.

use quorate_spec::{Duration, Instant, Protocol, RoleName, Rules, Term};

use crate::{Scenario, Server};

impl Server {
    /// Runs after every step.
    pub(crate) fn forget(&mut self, raft: &Protocol<impl Rules>, scenario: &Scenario) {
        if !scenario.loses_leaders {
            self.node.forget_leased_part();
        }

        let has_clocks = scenario.ticks > 0;
        if scenario.is_sampled() && has_clocks {
            return;
        }

        self.forget_when_to_act(raft);
        if !has_clocks {
            self.let_election_timeout_pass(raft);
        }
        self.forget_what_has_ended(raft, scenario);
        self.forget_times_after(raft, scenario.end());

        // Only pre-votes name their round, by its time.
        if !has_clocks || self.node.role().name() == RoleName::Candidate {
            self.node.rename_round(Instant(0));
        }

        // Without clocks nobody hears a leader, so NonDisruption is not at stake.
        if !has_clocks && !scenario.is_sampled() {
            self.past.earned = Term::LIMIT;
        }

        // Messages that leave together have no order. Here, any of them can repeat while they wait.
        if scenario.is_any_network {
            self.gate.sort();
        }

        if self.writes.is_empty() {
            self.gate.renumber(self.node.renumber_writes());
        }
    }

    /// Then the server may repeat a request at any time, and campaign whenever its promise is over.
    fn forget_when_to_act(&mut self, raft: &Protocol<impl Rules>) {
        for peer in raft.recipients(&self.node) {
            let progress = self.node.leadership().and_then(|it| it.peers.get(&peer));
            if progress.is_none_or(|it| it.sent_at.is_some()) {
                self.node.set_request_time(peer, Instant(0));
            }
        }

        self.node.forget_election_timer(self.now);
    }

    fn let_election_timeout_pass(&mut self, raft: &Protocol<impl Rules>) {
        let later = self.now.after(raft.params.election_timeout);
        self.node.rebase(&raft.params, later, self.now);
        self.past.heard = None;
    }

    /// Forgets how long ago a timer or a lease ended.
    fn forget_what_has_ended(&mut self, raft: &Protocol<impl Rules>, scenario: &Scenario) {
        let now = self.now;
        self.node.rebase(&raft.params, now, now);

        // Forgetting an expired lease would hide a read that still trusts it.
        if scenario.reads != Some(0) {
            return;
        }

        if let Some(lease) = raft.params.lease {
            self.node.forget_answers(|sent| now < raft.rules.lease_end(sent, lease.duration));
        }

        // A comparison of our own would hide a bug in `lease_read`.
        if self.view.lease_read(now).is_err() {
            self.view.lease_until = None;
        }
    }

    /// Forgets how long after the last tick a timer would end.
    fn forget_times_after(&mut self, raft: &Protocol<impl Rules>, last_tick: Instant) {
        self.node.cap_timers(&raft.params, last_tick);

        if let Some((_, until)) = &mut self.past.heard {
            *until = last_tick.after(Duration(1)).min(*until);
        }
    }
}
