//! Explains a lease that has outlasted its leader.
//!
//! Some server backs the lease, and has voted for a later leader. The cause is what became of its promise
//! between its last answer and that vote. The last state cannot tell: the new leader may have renewed it.

use std::ops::RangeInclusive;

use quorate_checker::server::clocks::{Assumption, Clocks};
use quorate_checker::state_space::action::Action;
use quorate_spec::{Body, Envelope, Instant, Kind, NodeId, Role, Rules, Term};
use quorate_testbed::server::PRESENT;
use quorate_testbed::server::narrate::joined;

use super::decisions::WonElection;
use super::explanation::{Draft, Evidence};
use super::tally::{ticks, won};
use crate::explorer::views::story::{CRASH, LAPSE, StepEvent, TICK};

/// A lease, and the first election that it has outlasted.
#[derive(Clone, Copy)]
pub(crate) struct LateLease<'a> {
    pub(crate) holder: NodeId,
    pub(crate) term: Term,
    pub(crate) election: &'a WonElection,
    clocks: Clocks,
    /// How many ticks of the model a lease lasts under the rules of the run.
    length: u64,
}

/// A server whose answer backs the lease, and that has voted in the election.
#[derive(Clone, Copy)]
struct SharedVoter {
    id: NodeId,
    /// How old the holder takes the answered request to be, in ticks.
    age: u64,
    /// The step of the last answer. 0 is the start.
    contact: usize,
    /// The step of the vote.
    vote: usize,
}

impl<R: Rules> Evidence<'_, R> {
    /// Explains a lease that is still valid while another server leads a later term.
    pub(crate) fn two_holders(&self, draft: &mut Draft) -> Option<()> {
        let with_rival = |id: NodeId| self.election_after(id).map(|election| (id, election));
        let (holder, election) =
            self.leases[self.step].iter().find_map(|it| with_rival(it.holder))?;

        let node = self.node(self.step, holder);
        let term = node.current_term();
        let index = node.commit_index();
        draft.say(format!(
            "n{holder} holds a lease of term {term} and may serve reads at entry {index}."
        ));
        draft.mark([holder], "holds a lease");

        draft.say(won(election));
        draft.mark(
            election.voters(),
            &format!("voted for n{} in term {}", election.leader, election.term),
        );
        self.lease_cause(draft, holder);
        Some(())
    }

    fn election_after(&self, holder: NodeId) -> Option<&WonElection> {
        self.elections().find(|it| it.term > self.node(self.step, holder).current_term())
    }

    /// Says why this server should hold no lease, as far as the run shows it.
    pub(crate) fn lease_cause(&self, draft: &mut Draft, holder: NodeId) {
        let node = self.node(self.step, holder);
        if node.log().term_at(node.commit_index()) != Some(node.current_term()) {
            draft.say(format!(
                "n{holder} has not committed an entry of its own term yet. Until then a leader does not \
                 know what is committed, and must hold no lease."
            ));
        }

        let Some(lease) = self.late_lease(holder) else { return };
        let voters = self.shared_voters(&lease);
        if voters.is_empty() {
            draft.say(format!(
                "No voter of n{} has answered n{holder} within the lease. The servers behind a lease \
                 must meet every quorum of an election.",
                lease.election.leader
            ));
        }

        let mut causes = Vec::new();
        let mut has_run_out = false;
        for voter in &voters {
            let fault = self.fault(&lease, voter);
            has_run_out |= fault.is_none();
            causes.push(fault.unwrap_or_else(|| self.run_out(&lease, voter)));
        }
        causes.dedup();
        causes.into_iter().for_each(|cause| draft.say(cause));

        let inequality = lease.failed_inequality().filter(|_| has_run_out);
        if let Some(inequality) = &inequality {
            self.lease_too_long(draft, &lease, inequality);
        }
        draft.timeline = Some(self.timeline(&lease, inequality));
    }

    fn lease_too_long(&self, draft: &mut Draft, lease: &LateLease<'_>, inequality: &str) {
        self.own_clocks(draft);

        let configured = self.slice.and_then(|it| it.lease).filter(|it| *it != lease.own_length());
        if let Some(configured) = configured.map(ticks) {
            let holder = lease.holder;
            let held = ticks(lease.own_length());
            draft.say(format!(
                "n{holder} holds its lease for {held}, although the settings say {configured}."
            ));
        }

        draft.say(format!(
            "The lease is too long. It must end before the promises do, on every server's clock. {inequality}."
        ));
    }

    fn late_lease(&self, holder: NodeId) -> Option<LateLease<'_>> {
        let slice = self.slice?;
        let term = self.node(self.step, holder).current_term();
        let duration = slice.params().lease?.duration;
        // The rules of a user are unknown here, so nothing is said about their lease.
        let length = self.rules?.lease_end(Instant(0), duration).0;
        Some(LateLease {
            holder,
            term,
            election: self.election_after(holder)?,
            clocks: slice.clocks?,
            length,
        })
    }

    fn shared_voters(&self, lease: &LateLease<'_>) -> Vec<SharedVoter> {
        let counted = lease.election.votes.keys();
        let mut all: Vec<_> = counted.filter_map(|id| self.shared_voter(lease, *id)).collect();
        all.sort_by_key(|it| self.promise_end(it));
        all
    }

    /// `None` unless this server backs the lease, and has voted in the election.
    fn shared_voter(&self, lease: &LateLease<'_>, id: NodeId) -> Option<SharedVoter> {
        let peer = self.node(self.step, lease.holder).leadership()?.peers.get(&id)?;
        let age = PRESENT.0.saturating_sub(peer.heard.sent?.0);
        if age >= lease.length {
            return None;
        }

        let vote = self.vote_step(id, lease.election)?;
        let contact = (1..vote).rfind(|step| self.answers_holder(lease, *step, id)).unwrap_or(0);
        Some(SharedVoter { id, age, contact, vote })
    }

    /// Whether the server takes a request of the lease's holder and term in this step.
    fn answers_holder(&self, lease: &LateLease<'_>, step: usize, id: NodeId) -> bool {
        let is_request = |it: Envelope| {
            matches!(it.message.body.kind(), Kind::AppendEntries | Kind::InstallSnapshot)
                && it.from == lease.holder
                && it.message.term == lease.term
        };
        self.node(step, id).current_term() == lease.term && self.received(step, id).any(is_request)
    }

    /// What went wrong between the answer and the vote. `None` if the promise simply ran out first.
    fn fault(&self, lease: &LateLease<'_>, voter: &SharedVoter) -> Option<String> {
        let SharedVoter { id, age, contact, vote } = *voter;
        let LateLease { holder, election, .. } = *lease;

        let voted = format!("voted for {} in step {vote}", candidate(id, election));
        let answered = match contact {
            0 => format!("n{id} last answered n{holder} before step 1"),
            step => format!("n{id} last answered n{holder} in step {step}"),
        };

        if !self.has_promise(contact, id) {
            return Some(format!(
                "{answered}, but made no promise, and {voted}. A lease is unsafe without the promise."
            ));
        }

        if self.has_promise(vote - 1, id) {
            let broken = || format!("n{id} {voted}, while its promise not to vote was in force.");
            return Some(self.handover(lease).unwrap_or_else(broken));
        }

        if let Some(step) = (contact + 1..vote).find(|step| self.shortens_promise(*step, id)) {
            return Some(if self.has_label(step, id, CRASH) {
                format!(
                    "n{id} has restarted in step {step}, lost its promise, and {voted}. A restart must not shorten a promise."
                )
            } else {
                format!(
                    "n{id} gave up its promise in step {step}, and {voted}. Only time may end a promise."
                )
            });
        }

        let passed = self.ticks_in(holder, contact + 1..=self.step);
        if passed > age && passed >= lease.length {
            return Some(format!(
                "{answered}, and its promise began then. n{holder}'s clock has counted {} since, but its lease \
                 only {}. A lease must count from the sending of the request, not from a later reply.",
                ticks(passed),
                ticks(age)
            ));
        }
        None
    }

    /// Whether something other than time shortens the server's promise in this step.
    fn shortens_promise(&self, step: usize, id: NodeId) -> bool {
        let time_passes = self.ticks_in(id, step..=step) > 0 || self.has_label(step, id, LAPSE);
        let before = self.node(step - 1, id).promised_until();
        let after = self.node(step, id).promised_until();
        after < before && before > PRESENT && !time_passes
    }

    /// Says who has told the winner to campaign, if it has claimed a handover.
    fn handover(&self, lease: &LateLease<'_>) -> Option<String> {
        let heir = lease.election.leader;
        let holder = lease.holder;
        let step = self.vote_step(heir, lease.election)?;
        let is_heir = matches!(self.node(step, heir).role(), Role::Candidate(it) if it.handover);

        let rule = match self.received(step, heir).find(|it| it.message.body == Body::TimeoutNow) {
            Some(order) if order.message.term == lease.term => format!(
                "n{holder} gave that order, so it must hold no lease in term {} any more.",
                lease.term
            ),
            Some(Envelope { from, message, .. }) => format!(
                "But the order came from n{from} in term {}, and not from n{holder}. A server must ignore an order of an earlier term.",
                message.term
            ),
            None if is_heir => "But no leader gave that order.".to_owned(),
            None => return None,
        };

        Some(format!(
            "n{heir} campaigned by handover in step {step}, and a handover overrides every promise. {rule}"
        ))
    }

    /// The step in which the last promise before the vote ended.
    fn promise_end(&self, voter: &SharedVoter) -> usize {
        (voter.contact..voter.vote)
            .rfind(|step| self.has_promise(*step, voter.id))
            .map_or(0, |it| it + 1)
    }

    fn run_out(&self, lease: &LateLease<'_>, voter: &SharedVoter) -> String {
        let SharedVoter { id, contact, vote, .. } = *voter;
        let holder = lease.holder;
        let end = self.promise_end(voter);
        let timeout = lease.clocks.election_timeout;
        let counted = self.ticks_in(holder, contact + 1..=end);

        let ended = match lease.clocks.assumption {
            _ if counted >= timeout => format!("n{id}'s promise ran out in step {end}"),
            Assumption::Drift(_) => format!(
                "Drift ended n{id}'s promise in step {end}: its clock had counted all {timeout} ticks, and n{holder}'s only {counted}"
            ),
            Assumption::Skew(_) => format!(
                "Skew ended n{id}'s promise in step {end}: its clock had gained on n{holder}'s"
            ),
        };
        format!(
            "{ended}. So n{id} was free to vote for {} in step {vote}.",
            candidate(id, lease.election)
        )
    }

    /// Says how far each clock has advanced, if each server has its own.
    fn own_clocks(&self, draft: &mut Draft) {
        if self.after.clocks.has_own_clocks() {
            let ids = self.after.servers.iter().map(|server| server.node.id());
            let each =
                ids.map(|id| format!("n{id}'s by {}", ticks(self.ticks_in(id, 1..=self.step))));
            draft
                .say(format!("Since the start, the clocks have advanced: {}.", joined(each, ", ")));
        }
    }

    /// Whether the server's promise is in force after this step.
    pub(crate) fn has_promise(&self, step: usize, id: NodeId) -> bool {
        self.node(step, id).promised_until() > PRESENT
    }

    /// How often the server's clock ticks in these steps.
    pub(crate) fn ticks_in(&self, id: NodeId, steps: RangeInclusive<usize>) -> u64 {
        let for_all = StepEvent::Everywhere(Action::AdvanceAll.to_string());
        steps
            .filter(|step| {
                self.has_label(*step, id, TICK) || self.events[step - 1].contains(&for_all)
            })
            .count() as u64
    }

    fn received(&self, step: usize, id: NodeId) -> impl Iterator<Item = Envelope> {
        let arriving = self.events[step - 1].iter().filter_map(StepEvent::arriving);
        arriving.filter(move |it| it.to == id).map(|it| (*it).clone())
    }
}

impl LateLease<'_> {
    /// The length on the holder's own clock.
    fn own_length(&self) -> u64 {
        self.length.saturating_sub(self.clocks.late_lease())
    }

    /// The condition for a safe lease with this run's numbers, if they break it.
    fn failed_inequality(&self) -> Option<String> {
        let lease = self.own_length();
        let timeout = self.clocks.election_timeout;
        if lease <= self.clocks.longest_lease() {
            return None;
        }

        let (name, margin) = match self.clocks.assumption {
            Assumption::Drift(bound) => ("drift", bound.to_string()),
            Assumption::Skew(bound) => ("2 × skew", format!("2 × {bound}")),
        };
        Some(format!(
            "A safe lease needs lease + {name} ≤ election timeout, but {lease} + {margin} > {timeout}"
        ))
    }
}

fn candidate(voter: NodeId, election: &WonElection) -> String {
    if voter == election.leader { "itself".to_owned() } else { format!("n{}", election.leader) }
}
