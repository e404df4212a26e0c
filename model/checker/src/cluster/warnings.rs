//! Finds what the user of a cluster asked for in vain, and which questions the check leaves open.

use quorate_spec::property::{Claim, ClaimSet};
use quorate_testbed::rules::coverage::Coverage;
use quorate_testbed::rules::mutants::Mutation;
use quorate_testbed::server::narrate::{counted, joined, names};

use super::disruption::unasked;
use super::events::{
    Asked, ELECTION, EVENTS, LEASE_BESIDE_RIVAL, RIVAL_LEADERS, RunEvent, has_open_term,
};
use super::outcome::Ending;
use super::probe::flag;
use super::remedy::{ANY, FinishedCheck};
use super::review::{CheckWarning, Review, harmless_mutant, idle_mutant, is_risked};
use crate::search::breadth_first::{Search, SearchResult};
use crate::search::interrupt::interrupted;
use crate::slices::custom::{ClusterSettings, quorums};
use crate::state_space::model::SliceModel;
use crate::state_space::slice::{NetworkModel, Protections, Slice};

/// Up to this many states, a mutant's pass is compared with a search under the sound rules.
const COMPARED: u64 = 1_000_000;

/// Remedies are sought for this many claims.
const MOST_CLAIMS: usize = 3;

impl FinishedCheck<'_> {
    /// The flag by which the user has asked for this event, if it takes one. A default asks for nothing.
    pub(super) fn setting_of(&self, event: &RunEvent) -> Option<String> {
        let Asked::By(names) = event.asked else { return None };
        let mut given = names.iter().filter_map(|name| Some((*name, self.settings.value(name)?)));
        let (name, value) = given.find(|(name, _)| !self.is_default(name))?;
        Some(flag(&(name, value.to_ascii_lowercase())))
    }

    fn is_default(&self, name: &str) -> bool {
        let mut without = self.settings.clone();
        without.remove(name);
        let value = |slice: &Slice| ClusterSettings::all_of(slice).get(name).map(str::to_owned);
        let given = self.settings.slice();
        let default = without.slice();
        default.is_ok_and(|default| given.is_ok_and(|given| value(&given) == value(&default)))
    }

    /// Whether the changed rules have changed a step or the start. A mutant must also change the number of
    /// states: a step without an answer, for example, is like one whose answer is lost.
    pub(super) fn rules_differ(&self, states: u64) -> bool {
        let Some(sound) = self.guards.repaired() else { return false };
        let model = SliceModel::new(Slice { claims: ClaimSet::NONE, ..*self.slice }, sound);
        let start = || SliceModel::new(*self.slice, self.guards.apart()).plain_initial();
        if !self.guards.coverage().has_difference() && model.plain_initial() == start() {
            return false;
        }

        let is_comparable = self.ending == Ending::Exhausted && !self.slice.actors;
        if self.guards.mutation().is_none() || !is_comparable || states > COMPARED {
            return true;
        }

        let limit = states as usize;
        let hook = |_: &SearchResult| interrupted().is_none();
        let found = Search { limit, hook: Some(&hook), ..Search::default() }.run(&model);
        found.stopped || found.unique != limit
    }

    pub(super) fn warnings(&self, review: &Review) -> Vec<CheckWarning> {
        let mut all = self.missing_events(review);
        all.extend(self.hazards(review));
        all.extend(self.idle_settings());

        if self.settings.get("only").is_some() {
            all.extend(self.idle_claims(review));
        } else if review.at_stake.is_empty() && all.is_empty() && !self.slice.claims.is_empty() {
            let is_risked = |slice: &Slice, seen: &Coverage| {
                slice.claims.iter().any(|claim| is_risked(claim, slice, seen))
            };
            all.push(self.warning("no claim was at stake.".to_owned(), ANY, &is_risked));
        }

        if all.is_empty() && review.happened.is_empty() && self.slice.established.is_none() {
            let elects = |_: &Slice, seen: &Coverage| ELECTION.is_in(seen);
            all.push(self.warning(format!("{}.", ELECTION.never), &["terms"], &elects));
        }

        if review.rule_made_a_difference == Some(false) {
            all.push(self.idle_rules());
        }
        all
    }

    /// The events that the user has asked for, and that never happened.
    fn missing_events(&self, review: &Review) -> Vec<CheckWarning> {
        // The warning about a lease also names a missing election.
        let wants_election = has_open_term(self.slice) && self.slice.lease.is_none();
        let is_asked = |event: &&RunEvent| {
            !matches!(event.asked, Asked::No) && (event.name != ELECTION.name || wants_election)
        };

        let missing = EVENTS.iter().filter(|event| review.never_happened.contains(&event.name));
        missing.filter(is_asked).map(|event| self.about_event(event, review)).collect()
    }

    /// The claims that were checked, but never at stake.
    fn idle_claims(&self, review: &Review) -> Vec<CheckWarning> {
        let idle = self.slice.claims.iter().filter(|it| review.not_at_stake.contains(&it.name()));
        let warnings = idle.enumerate().map(|(at, claim)| {
            let settings = if at < MOST_CLAIMS { ANY } else { &[] };
            let text = format!("nothing here put {claim} at stake.");
            self.warning(text, settings, &|slice, seen| is_risked(claim, slice, seen))
        });
        warnings.collect()
    }

    /// The warning that a mutant or a user's rules have changed nothing.
    fn idle_rules(&self) -> CheckWarning {
        if let Some(mutation) = self.guards.mutation() {
            let text = idle_mutant(mutation, self.ending == Ending::Exhausted);
            return CheckWarning { text, flag: None };
        }

        let text = "your rules never made a difference here.".to_owned();
        self.warning(text, ANY, &|_, seen| seen.has_difference())
    }

    /// A warning with this text. It names a change of these settings if that makes `happens` true.
    fn warning(
        &self,
        text: String,
        settings: &[&'static str],
        happens: &dyn Fn(&Slice, &Coverage) -> bool,
    ) -> CheckWarning {
        match self.remedy(settings, happens) {
            Some((flag, sentence)) => {
                CheckWarning { text: format!("{text} {sentence}"), flag: Some(flag) }
            }
            None => CheckWarning { text, flag: None },
        }
    }

    fn about_event(&self, event: &RunEvent, review: &Review) -> CheckWarning {
        let is_unopposed =
            event.name == LEASE_BESIDE_RIVAL.name && review.never_happened.contains(&ELECTION.name);
        let text = match self.setting_of(event) {
            Some(flag) => format!("{flag} was not put to the test: {}.", event.never),
            None if is_unopposed => format!("{}, so {}.", ELECTION.never, event.never),
            None => format!("{}.", event.never),
        };
        let is_early = matches!(self.ending, Ending::Limit(_));
        let text = if is_early { format!("so far, {text}") } else { text };

        let warning = self.warning(text.clone(), event.remedies, &|_, seen| event.is_in(seen));
        if is_unopposed && warning.flag.is_none() {
            return self.warning(text, event.remedies, &|_, seen| ELECTION.is_in(seen));
        }
        warning
    }

    /// The settings that are unsafe, although the check has shown no harm.
    fn hazards(&self, review: &Review) -> Vec<CheckWarning> {
        let hazards = hazards(self.slice, &self.guards.apart()).into_iter().flatten();
        hazards.map(|hazard| self.about_hazard(&hazard, review)).collect()
    }

    fn about_hazard(&self, hazard: &str, review: &Review) -> CheckWarning {
        let text = format!("{hazard}. A larger check may show the harm.");
        let is_missing = review.never_happened.contains(&RIVAL_LEADERS.name);
        let has_rivals = |_: &Slice, seen: &Coverage| RIVAL_LEADERS.is_in(seen);
        if is_missing && let Some((flag, _)) = self.remedy(RIVAL_LEADERS.remedies, &has_rivals) {
            let text = format!("{text} {flag} brings rival leaders.");
            return CheckWarning { text, flag: Some(flag) };
        }
        CheckWarning { text, flag: None }
    }

    /// The settings that nothing in this cluster can use.
    fn idle_settings(&self) -> Vec<CheckWarning> {
        let slice = self.slice;
        let mut all = Vec::new();
        let mut warn = |text: String, flag: String| {
            all.push(CheckWarning { text: format!("{text}: add {flag}."), flag: Some(flag) });
        };

        let is_named = |id: &u64| {
            let mut changes =
                slice.changes.iter().chain(slice.established.iter().flat_map(|it| &it.members));
            changes.any(|to| to.voters.contains(id) || to.learners.contains(id))
        };
        let joiners = (slice.servers - slice.joiners) as u64..slice.servers as u64;
        let outside: Vec<u64> = joiners.filter(|id| !is_named(id)).collect();
        if !outside.is_empty() {
            let voters = (0..slice.voters() as u64).chain(outside.iter().copied());
            let text =
                format!("no change names {}, which --joiners adds", names(&outside, " and "));
            warn(text, format!("--change {}", joined(voters, ",")));
        }

        if !slice.late_votes && !matches!(slice.network, NetworkModel::Pull { parked: 1.. }) {
            let text = "--no-late-votes has no effect without a number of late messages";
            warn(text.to_owned(), "--late-messages 1".to_owned());
        }
        all
    }

    pub(super) fn notes(&self, review: &Review) -> Vec<String> {
        let slice = self.slice;
        let mutation = self.guards.mutation();
        let mut notes = Vec::new();

        let has_passed = !matches!(self.ending, Ending::Limit(_));
        if let Some(mutation) = mutation
            && has_passed
            && review.rule_made_a_difference == Some(true)
        {
            let only = self.settings.get("only").map_or(ClaimSet::NONE, |_| slice.claims);
            notes.push(harmless_mutant(mutation, only, self.ending == Ending::Exhausted));
        }

        if let Some(id) = slice.wiped.filter(|_| mutation != Some(Mutation::AnswersForTheLost)) {
            notes.push(format!(
                "n{id} never returns after it has lost its disk. --mutant AnswersForTheLost lets it return \
                 under its old id, and --change replaces it by a new one."
            ));
        }

        let invites_disruption = slice.election != Protections::FULL || !slice.cuts.is_empty();
        if invites_disruption && slice.established.is_none() && slice.voters() > 1 {
            notes.push(unasked(self.settings, slice));
        }
        notes
    }
}

/// A sentence for each of the settings that Raft is not safe under, if the slice has it.
pub(super) fn hazards(slice: &Slice, rules: &impl quorate_spec::Rules) -> [Option<String>; 3] {
    let lease = slice.lease.zip(slice.clocks.map(|clocks| clocks.longest_lease()));
    let too_long = lease.filter(|(ticks, safe)| ticks > safe).map(|(ticks, safe)| {
        let length = counted(ticks, "tick");
        format!("a lease of {length} is too long for these clocks, which allow {safe}")
    });
    let without_promise = if lease.is_some() && !slice.election.stickiness {
        Some("a lease is unsafe without the promise".to_owned())
    } else {
        None
    };

    [quorums::disjoint(slice, rules), too_long, without_promise]
}

/// The claims that were at stake in this coverage.
pub(super) fn risked(slice: &Slice, coverage: &Coverage) -> Vec<Claim> {
    slice.claims.iter().filter(|claim| is_risked(*claim, slice, coverage)).collect()
}
