//! The second searches of a check: the election that `led` skips, and the claim that needs flaky servers.

use quorate_spec::NodeId;
use quorate_spec::property::Claim;
use quorate_testbed::server::narrate::{joined, names};

use super::ClusterCheck;
use super::outcome::{CheckOutcome, Ending};
use super::prepared::Prepared;
use super::violation::FoundViolation;
use super::warnings::UNASKED_DISRUPTION;
use crate::search::resources::Resources;
use crate::slices::custom::{ClusterSettings, quorums};
use crate::state_space::progress::Benign;
use crate::state_space::slice::{Cutting, Slice};

/// A violation in the first election is near the start.
const OPENING_STATES: usize = 1_000_000;

const REQUESTS: [&str; 5] = ["crashes", "commands", "reads", "transfers", "snapshots"];

/// The settings that the search for a disruption keeps.
const KEPT: [&str; 15] = [
    "voters",
    "learners",
    "terms",
    "crashes",
    "commands",
    "campaigns",
    "late-messages",
    "cut",
    "cutting",
    "pre-vote",
    "promise",
    "check-quorum",
    "node-settings",
    "window",
    "pending-writes",
];

impl ClusterCheck {
    /// Searches with `search`, and adds what the second searches find.
    pub(super) fn concluded(
        &self,
        check: &Prepared,
        search: &dyn Fn(&ClusterCheck, &Prepared) -> CheckOutcome,
    ) -> CheckOutcome {
        let mut outcome = search(self, check);
        if let Some(violation) = &mut outcome.violation {
            let claim = violation.claim().filter(|_| violation.steps() == 0);
            if let Some(earlier) = claim.and_then(|claim| self.opening(claim)) {
                *violation = earlier;
            }
        } else if !matches!(outcome.ending, Ending::Limit(_))
            && let Some((deaf, second)) = self.disruption(check)
            && let Ok(prepared) = second.prepare()
            // A majority that cannot hear the leader is right to depose it.
            && prepared.settings.notes(&prepared.slice).is_empty()
        {
            outcome.add_disruption(&deaf, check.slice.cutting, search(&second, &prepared));
        }
        outcome
    }

    /// The same rules on other settings, without invariants, a checkpoint or workers.
    fn with(&self, settings: ClusterSettings) -> ClusterCheck {
        let mut check = ClusterCheck { settings, invariants: Vec::new(), ..self.clone() };
        let memory = self.limits.resources.memory;
        check.limits.resources = Resources { memory, ..Resources::default() };
        check
    }

    /// The steps before the start that break this claim, if the cluster starts with a leader and the claim
    /// is false by then.
    #[doc(hidden)]
    #[must_use]
    pub fn opening(&self, claim: Claim) -> Option<FoundViolation> {
        let check =
            self.prepare().ok().filter(|it| it.slice.led || it.slice.established.is_some())?;
        if Benign::CLAIMS.contains(claim) && !check.model().plain_initial().broken.contains(claim) {
            return None;
        }
        let mut settings = self.settings.clone();
        if let Some(members) = self.settings.value("changed") {
            settings.put("change", members);
        }
        for name in ["led", "flaky", "changed", "cut", "cutting", "wipe", "actors", "skip"] {
            settings.remove(name);
        }
        settings.put("terms", 1);
        settings.put("only", claim);
        // A request or a crash is rarely needed there, and would only lengthen the trace.
        let mut plain = settings.clone();
        REQUESTS.into_iter().for_each(|name| plain.remove(name));
        let found = [plain, settings].into_iter().find_map(|settings| {
            let mut first = self.with(settings).max_states(OPENING_STATES);
            first.limits.steps = None;
            first.search(&first.prepare().ok()?).violation
        })?;
        Some(found.after("The claim fails in the election before the start. These are its steps."))
    }

    /// The servers that do not hear the first leader, and the check of whether they can depose it.
    fn disruption(&self, check: &Prepared) -> Option<(String, ClusterCheck)> {
        let Slice { led, cuts, changes, max_term, .. } = check.slice;
        let is_wanted =
            self.settings.get("only").is_none() && !self.settings.skips(Claim::NonDisruption);
        let is_plain =
            changes.is_empty() && quorums::are_majorities(&check.slice, &check.guards.apart());
        let members = check.slice.first_configuration();
        let deaf = cuts.iter().filter(|(from, to)| *from == 0 && members.is_member(NodeId(*to)));
        let mut deaf: Vec<u64> = deaf.map(|(_, to)| *to).collect();
        deaf.sort_unstable();
        if !(led && is_wanted && is_plain && max_term > 1) || deaf.is_empty() {
            return None;
        }
        let mut settings = ClusterSettings::default();
        for name in KEPT {
            self.settings.get(name).into_iter().for_each(|value| settings.put(name, value));
        }
        settings.put("flaky", joined(&deaf, ","));
        Some((names(&deaf, " and "), self.with(settings)))
    }
}

impl CheckOutcome {
    fn add_disruption(&mut self, deaf: &str, cutting: Cutting, second: CheckOutcome) {
        let arguments = second.details().0.name;
        if let Some(violation) = second.violation {
            let preface = format!(
                "Here only {deaf} may time out, and the others hear the leader: {arguments}"
            );
            (self.violation, self.ending) = (Some(violation.after(&preface)), Ending::Violated);
            (self.review, self.checked_steps, self.simulation) = (None, None, second.simulation);
            return;
        }
        let Some((review, other)) = self.review.as_mut().zip(second.review) else { return };
        if matches!(second.ending, Ending::Limit(_)) {
            review.warn(format!(
                "the check of NonDisruption is incomplete. Run it alone: {arguments}"
            ));
        } else if other.at_stake.contains(&Claim::NonDisruption.name()) {
            review.notes.retain(|note| note != UNASKED_DISRUPTION);
            review.at_stake.push(Claim::NonDisruption.name());
            let lasts = match cutting {
                Cutting::Always => " But the cut never heals. --cutting heals asks about a return.",
                _ => "",
            };
            review.notes.push(format!(
                "NonDisruption holds too: {deaf} cannot depose n0 while the others hear it.{lasts}"
            ));
        }
    }
}
