//! Reads the value of a setting: a number, a switch, servers, links or claims.

use std::ops::RangeInclusive;

use quorate_spec::property::{Claim, ClaimSet};
use quorate_testbed::rules::mutants::claim_of_actor_property;

use super::{ClusterSettings, SettingError};
use crate::server::members::TargetMembers;
use crate::state_space::progress::Benign;
use crate::state_space::slice::Cuts;
use crate::state_space::state::MAX_SERVERS;

pub(super) type Checked<T> = Result<T, SettingError>;

/// The error for a value that the setting does not take.
pub(super) fn wrong(name: &str, value: &str, advice: &str) -> SettingError {
    SettingError::new(name, format!("{value:?} is not possible: {advice}"))
}

impl ClusterSettings {
    pub(super) fn number(&self, name: &str, range: RangeInclusive<u64>) -> Checked<Option<u64>> {
        let Some(text) = self.value(name) else { return Ok(None) };
        match text.parse() {
            Ok(number) if range.contains(&number) => Ok(Some(number)),
            _ => {
                let advice =
                    format!("give a whole number from {} to {}", range.start(), range.end());
                Err(wrong(name, text, &advice))
            }
        }
    }

    pub(super) fn is_any(&self, name: &str) -> bool {
        self.value(name).is_some_and(|value| value.eq_ignore_ascii_case("any"))
    }

    pub(super) fn switch(&self, name: &str, default: bool) -> Checked<bool> {
        let Some(text) = self.get(name) else { return Ok(default) };
        text.to_ascii_lowercase().parse().map_err(|_| wrong(name, text, "give true or false"))
    }

    pub(super) fn changes(&self) -> Checked<&'static [TargetMembers]> {
        let changes = self.value("change").into_iter().flat_map(|text| text.split('/'));
        Ok(changes.map(|text| members("change", text)).collect::<Checked<Vec<_>>>()?.leak())
    }

    pub(super) fn cuts(&self) -> Checked<Cuts> {
        let mut cuts = Vec::new();
        for link in self.value("cut").into_iter().flat_map(|text| text.split(',')) {
            let refused = || wrong("cut", link, "name two different servers, as in 0-1 or 0:1");
            let (from, to) = link.split_once(['-', ':']).ok_or_else(refused)?;
            let from = id("cut", from)?;
            let to = id("cut", to)?;
            if from == to {
                return Err(refused());
            }

            if !cuts.contains(&(from, to)) {
                cuts.push((from, to));
            }
            let is_two_way = link.contains('-');
            if is_two_way && !cuts.contains(&(to, from)) {
                cuts.push((to, from));
            }
        }
        Ok(cuts.leak())
    }

    /// Whether the setting `skip` names this claim.
    pub(crate) fn skips(&self, claim: Claim) -> bool {
        self.claims("skip").is_ok_and(|skipped| skipped.contains(claim))
    }

    pub(crate) fn claims(&self, name: &str) -> Checked<ClaimSet> {
        let mut claims = ClaimSet::NONE;
        for text in self.value(name).into_iter().flat_map(|text| text.split(',')) {
            claims = claims.union(claims_named(name, text)?);
        }
        Ok(claims)
    }
}

/// The claims that one item of the setting `name` stands for.
fn claims_named(name: &str, text: &str) -> Checked<ClaimSet> {
    let word = text.trim();
    if name == "skip" && word.eq_ignore_ascii_case("progress") {
        return Ok(Benign::CLAIMS);
    }

    let claim = Claim::ALL.into_iter().find(|claim| claim.name().eq_ignore_ascii_case(word));
    match claim.or(claim_of_actor_property(word)) {
        Some(claim) => Ok(ClaimSet::of(&[claim])),
        None => Err(wrong(name, text, "name a claim; `quorate-model list` shows all")),
    }
}

/// A server, as `2` or `n2`.
pub(super) fn id(name: &str, text: &str) -> Checked<u64> {
    let digits = text.trim().strip_prefix(['n', 'N']).unwrap_or(text.trim());
    let id = digits.parse().ok().filter(|id| *id < MAX_SERVERS as u64);
    id.ok_or_else(|| wrong(name, text, &format!("name a server from 0 to {}", MAX_SERVERS - 1)))
}

/// Servers with commas between them.
pub(super) fn ids(name: &str, text: &str) -> Checked<&'static [u64]> {
    let mut ids = text.split(',').map(|text| id(name, text)).collect::<Checked<Vec<_>>>()?;
    ids.sort_unstable();
    if ids.windows(2).any(|pair| pair[0] == pair[1]) {
        return Err(wrong(name, text, "name each server once"));
    }
    Ok(ids.leak())
}

/// Voters, and the learners after a `+`.
pub(super) fn members(name: &str, text: &str) -> Checked<TargetMembers> {
    let (voters, learners) = match text.split_once('+') {
        Some((voters, learners)) => (ids(name, voters)?, ids(name, learners)?),
        None => (ids(name, text)?, &[][..]),
    };
    if voters.iter().any(|id| learners.contains(id)) {
        return Err(wrong(name, text, "a server is either a voter or a learner"));
    }
    Ok(TargetMembers { voters, learners })
}
