//! Asks whether a server can disturb a working leader, in the same way for every mode of a check.
//!
//! In an ordinary cluster, any leader may be deposed. So NonDisruption has a search of its own, in which
//! n0 leads and only the *flaky* servers time out.

use quorate_spec::NodeId;
use quorate_spec::property::{Claim, ClaimSet};
use quorate_testbed::server::narrate::{joined, names};

use super::ClusterCheck;
use super::outcome::Ending;
use super::prepared::Prepared;
use super::review::{Review, is_risked};
use crate::search::check::{SliceResult, Verdict};
use crate::slices::custom::{ClusterSettings, SettingError, quorums};
use crate::state_space::slice::{Cutting, Slice};

const CLAIM: Claim = Claim::NonDisruption;

/// The settings that the search for a disruption keeps.
const KEPT: &[&str] = &[
    "voters",
    "learners",
    "joiners",
    "quorum",
    "election-quorum",
    "commit-quorum",
    "terms",
    "crashes",
    "commands",
    "change",
    "late-messages",
    "late-votes",
    "cut",
    "cutting",
    "pre-vote",
    "promise",
    "check-quorum",
    "node-settings",
    "catch-up-lag",
    "max-uncommitted",
    "window",
    "entries",
    "heartbeats",
    "pending-writes",
    "symmetry",
    "drop-dead-messages",
    "forget-votes",
];

/// The note of a check whose only search is the one for a disruption.
pub(super) const REPLACED: &str =
    "NonDisruption needs a leader that has to stay, so this check runs the search of --flaky.";

/// How the note begins if no search has asked the question.
const UNASKED: &str = "Any leader may be deposed here, so this check says nothing about a server that disturbs a working leader.";

impl ClusterCheck {
    /// The settings of the first search. If NonDisruption is the only question, they have flaky servers.
    pub(super) fn first_settings(&self) -> Result<ClusterSettings, SettingError> {
        let mut settings = self.settings.clone();
        if !self.names_disruption() {
            return Ok(settings);
        }

        let others = self.only_claims().without(CLAIM);
        let only = if others.is_empty() { "none".to_owned() } else { joined(others.iter(), ",") };
        settings.put("only", only);

        let flaky = with_flaky_servers(&settings, &settings.slice()?).ok_or_else(|| {
            let why = "NonDisruption needs a second server, and a quorum that keeps hearing n0: change the \
                       cluster, or name the servers that time out with --flaky";
            SettingError::new("only", why)
        })?;

        let is_alone = others.is_empty() && self.invariants.is_empty() && !settings.skips(CLAIM);
        Ok(if is_alone { flaky } else { settings })
    }

    fn only_claims(&self) -> ClaimSet {
        self.settings.claims("only").unwrap_or(ClaimSet::NONE)
    }

    /// Whether the user asks for NonDisruption, and leaves the choice of flaky servers to the checker.
    pub(super) fn names_disruption(&self) -> bool {
        self.only_claims().contains(CLAIM) && self.settings.value("flaky").is_none()
    }

    /// Adds a warning if the user has named the claim beside others, and no search has put it at stake.
    pub(super) fn warn_of_untested_disruption(&self, review: &mut Review) {
        let has_other_claims = || self.prepare().is_ok_and(|it| it.slice.established.is_none());
        let is_asked = self.names_disruption() && !self.settings.skips(CLAIM) && has_other_claims();
        if is_asked && !review.at_stake.contains(&CLAIM.name()) {
            review.warn(format!("nothing here put {CLAIM} at stake. --claim {CLAIM} shows why."));
        }
    }

    /// The second search of this check, if it has one.
    #[doc(hidden)]
    #[must_use]
    pub fn disruption(&self) -> Option<ClusterCheck> {
        let Prepared { slice, guards, .. } = self.prepare().ok()?;
        let is_plain = slice.changes.is_empty() && quorums::are_majorities(&slice, &guards.apart());
        let is_exposed = slice.led && slice.max_term > 1 && !deaf_servers(&slice).is_empty();
        let is_implied = self.settings.get("only").is_none() && is_plain && is_exposed;

        let is_open = slice.established.is_none() && !self.settings.skips(CLAIM);
        let is_wanted = is_open && (is_implied || self.names_disruption());
        if !is_wanted {
            return None;
        }

        let second = self.with_settings(with_flaky_servers(&self.settings, &slice)?);
        second.prepare().is_ok().then_some(second)
    }
}

/// The members that cannot hear n0.
fn deaf_servers(slice: &Slice) -> Vec<u64> {
    followers(slice).filter(|id| slice.cuts.contains(&(0, *id))).collect()
}

fn followers(slice: &Slice) -> impl Iterator<Item = u64> {
    let members = slice.first_configuration();
    (1..slice.servers as u64).filter(move |id| members.is_member(NodeId(*id)))
}

/// The settings in which the servers time out that cannot hear n0. If all hear it, the server with the worst
/// links does. `None` if n0 may rightly lose its office, for example because a majority is deaf.
fn with_flaky_servers(given: &ClusterSettings, slice: &Slice) -> Option<ClusterSettings> {
    let mut flaky = deaf_servers(slice);
    if flaky.is_empty() {
        let is_cut = |id: u64| slice.cuts.iter().any(|(from, to)| [*from, *to].contains(&id));
        // `false` sorts first: a server that n0 cannot hear, and then one with any cut link.
        let worst =
            followers(slice).min_by_key(|id| (!slice.cuts.contains(&(*id, 0)), !is_cut(*id)))?;
        flaky.push(worst);
    }

    let mut settings = ClusterSettings::default();
    for name in KEPT {
        if let Some(value) = given.get(name) {
            settings.put(name, value);
        }
    }
    settings.put("flaky", joined(flaky, ","));
    settings.notes(&settings.slice().ok()?).is_empty().then_some(settings)
}

/// The note that the question is open, with the command that asks it.
pub(super) fn unasked(settings: &ClusterSettings, slice: &Slice) -> String {
    let Some(mut flaky) = with_flaky_servers(settings, slice) else { return UNASKED.to_owned() };
    if slice.max_term == 1 {
        flaky.remove("terms");
    }
    format!("{UNASKED} This command asks that:\n`quorate-model check {}`", flaky.arguments())
}

fn flaky_names(slice: &Slice) -> String {
    names(slice.established.map_or(&[][..], |it| it.flaky), " and ")
}

/// The line before a violation that the search of this slice has found.
#[must_use]
pub fn preface(second: &Slice) -> String {
    let flaky = flaky_names(second);
    let arguments = second.name;
    format!(
        "A second search checks NonDisruption. Here only {flaky} may time out, and the others hear the leader: {arguments}"
    )
}

impl Review {
    /// Adds a second search by Stateright, which has found no disruption.
    pub fn add_undisturbed_slice(&mut self, second: &SliceResult) {
        let ending = if second.verdict() == Verdict::Exhausted {
            Ending::Exhausted
        } else {
            Ending::Limit("time")
        };
        let was_at_stake = is_risked(CLAIM, &second.slice, &second.coverage);
        self.add_undisturbed(&second.slice, ending, was_at_stake);
    }

    /// Adds a second search that has found no disruption.
    pub(super) fn add_undisturbed(&mut self, second: &Slice, ending: Ending, was_at_stake: bool) {
        if matches!(ending, Ending::Limit(_)) {
            return self.warn(format!(
                "the check of NonDisruption is incomplete. Run it alone: {}",
                second.name
            ));
        }
        if !was_at_stake {
            return;
        }

        self.notes.retain(|note| !note.starts_with(UNASKED));
        self.at_stake.push(CLAIM.name());

        let flaky = flaky_names(second);
        let mut note = match ending {
            Ending::Exhausted => format!(
                "NonDisruption holds too: in a second search, {flaky} cannot depose n0 while the others hear it."
            ),
            _ => format!(
                "In a second search, {flaky} did not depose n0. That search tried only some runs."
            ),
        };

        if second.cutting == Cutting::Always && !second.cuts.is_empty() {
            note += " But the cut never heals. --cutting heals asks about a return.";
        }
        self.notes.push(note);
    }
}
