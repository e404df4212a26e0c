//! Finds the rules of a user that ask how long ago a deadline has passed.
//!
//! After each step, `Node::rebase` makes every passed deadline due now. No search can therefore show what
//! such a rule does after its deadline, and a pass has a doubt.

use quorate_spec::{Duration, Instant, Rules};

use super::prepared::Prepared;
use crate::state_space::slice::Slice;

/// The rules are tried on deadlines that have passed up to so many election timeouts ago.
const OLDEST: u64 = 100;

impl Prepared {
    /// The names of the user's rules that this cluster asks, and that tell a passed deadline from one
    /// that is due now.
    pub(super) fn rules_that_need_old_deadlines(&self) -> Vec<&'static str> {
        let Some(rules) = &self.rules else { return Vec::new() };

        // The extra timeout leaves room for a contact before the oldest deadline.
        let timeout = self.slice.params().election_timeout;
        let now = Instant((OLDEST + 1) * timeout.0);
        let trial = DeadlineTrial { now, timeout };

        let mut names = trial.of_promises(&**rules, &self.slice);
        names.extend(trial.of_leaders(&**rules, &self.slice));
        names
    }
}

/// Asks rules at one moment about every deadline that has passed by then.
#[derive(Clone, Copy)]
struct DeadlineTrial {
    now: Instant,
    timeout: Duration,
}

impl DeadlineTrial {
    /// The rules about a server's promise that need its old end.
    fn of_promises(self, rules: &dyn Rules, slice: &Slice) -> Vec<&'static str> {
        let DeadlineTrial { now, timeout } = self;
        let mut names = Vec::new();
        if !slice.election.stickiness {
            return names;
        }

        if self.varies(|until| rules.promise_permits_vote(now, until).is_ok()) {
            names.push("promise_permits_vote");
        }
        if self.varies(|until| rules.promise_permits_campaign(now, until).is_ok()) {
            names.push("promise_permits_campaign");
        }

        // These rules return a new end of the promise. All ends that have passed count as one.
        if self.varies(|until| rules.promise_on_contact(until, now, timeout).max(now)) {
            names.push("promise_on_contact");
        }
        if self.varies(|until| rules.promise_on_term_change(until).max(now)) {
            names.push("promise_on_term_change");
        }

        if slice.election.pre_vote {
            if self.varies(|until| rules.promise_permits_pre_vote(now, until).is_ok()) {
                names.push("promise_permits_pre_vote");
            }
            if self.varies(|until| rules.promise_on_pre_vote(until, now, timeout).max(now)) {
                names.push("promise_on_pre_vote");
            }
        }
        names
    }

    /// The rules about a leader's timers that need an old deadline.
    fn of_leaders(self, rules: &dyn Rules, slice: &Slice) -> Vec<&'static str> {
        let DeadlineTrial { now, timeout } = self;
        let mut names = Vec::new();

        if slice.transfers > 0 && self.varies(|deadline| rules.gives_up_transfer(now, deadline)) {
            names.push("gives_up_transfer");
        }

        if slice.election.check_quorum {
            // Only a pending write has a deadline.
            if slice.has_busy_servers() && self.varies(|due| rules.disk_keeps_up(now, Some(due))) {
                names.push("disk_keeps_up");
            }

            // A contact lasts for an election timeout. After that, the model keeps no contact at all.
            let without_contact = rules.keeps_leading(now, None, timeout);
            let mut contacts = self.passed().map(|end| Instant(end.0 - timeout.0));
            if contacts.any(|at| rules.keeps_leading(now, Some(at), timeout) != without_contact) {
                names.push("keeps_leading");
            }
        }
        names
    }

    /// Whether some passed deadline gets another answer than the deadline that is due now.
    fn varies<T: PartialEq>(self, answer: impl Fn(Instant) -> T) -> bool {
        let when_due = answer(self.now);
        self.passed().any(|deadline| answer(deadline) != when_due)
    }

    fn passed(self) -> impl Iterator<Item = Instant> {
        (self.timeout.0..=self.now.0).map(Instant)
    }
}
