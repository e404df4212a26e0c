//! Finds the settings that describe a slice of the catalogue.

use quorate_spec::property::ClaimSet;
use quorate_testbed::server::narrate::joined;

use super::{ClusterSettings, SETTINGS};
use crate::server::clocks::Assumption;
use crate::server::members::TargetMembers;
use crate::state_space::slice::{Cutting, NetworkModel, Slice};

impl ClusterSettings {
    /// The fewest settings that give the bounds of this slice.
    #[must_use]
    pub fn of_slice(slice: &Slice) -> ClusterSettings {
        let bounds =
            |it: &ClusterSettings| Some(Slice { claims: ClaimSet::NONE, ..it.unnamed().ok()? });
        let mut settings = ClusterSettings::all_of(slice);
        let wanted = bounds(&settings);

        for row in SETTINGS.iter().rev().filter(|row| row.name != "voters") {
            let mut fewer = settings.clone();
            fewer.0.remove(row.name);
            if wanted.is_some() && bounds(&fewer) == wanted {
                settings = fewer;
            }
        }
        settings
    }

    /// Every setting with its value in this slice, except the choice of claims.
    #[must_use]
    pub fn all_of(slice: &Slice) -> ClusterSettings {
        let Slice { clocks, node, established, election, .. } = *slice;
        let (drift, skew) = match clocks.map(|it| it.assumption) {
            Some(Assumption::Drift(bound)) => (Some(bound), None),
            Some(Assumption::Skew(bound)) => (None, Some(bound)),
            None => (None, None),
        };
        let (late, cutting) = network(slice);
        let entries =
            if slice.entries == u64::MAX { "any".to_owned() } else { slice.entries.to_string() };
        let cuts = slice.cuts.iter().map(|(from, to)| format!("{from}:{to}"));

        // `joined` makes an empty text of `None`, which becomes "none" below.
        let values: [(&'static str, &dyn ToString); 45] = [
            ("voters", &slice.voters()),
            ("learners", &slice.learners),
            ("joiners", &slice.joiners),
            ("led", &slice.led),
            ("quorum", &"none"),
            ("election-quorum", &joined(slice.quorums.election, "")),
            ("commit-quorum", &joined(slice.quorums.commit, "")),
            ("terms", &slice.max_term),
            ("crashes", &slice.crashes),
            ("commands", &slice.commands),
            ("reads", &slice.reads),
            ("transfers", &slice.transfers),
            ("snapshots", &slice.snapshots),
            ("change", &joined(slice.changes.iter().copied().map(members), "/")),
            ("wipe", &joined(slice.wiped, "")),
            ("campaigns", &slice.campaigns),
            ("late-messages", &late),
            ("late-votes", &slice.late_votes),
            ("cut", &joined(cuts, ",")),
            ("cutting", &cutting),
            ("lease", &slice.lease.is_some()),
            ("lease-ticks", &joined(slice.lease, "")),
            ("election-timeout", &joined(clocks.map(|it| it.election_timeout), "")),
            ("drift", &joined(drift, "")),
            ("skew", &joined(skew, "")),
            ("own-clocks", &clocks.is_some_and(|it| it.are_own())),
            ("any-timer", &clocks.is_some_and(|it| it.any_timer)),
            ("pre-vote", &election.pre_vote),
            ("promise", &election.stickiness),
            ("check-quorum", &election.check_quorum),
            ("node-settings", &node.is_some()),
            ("catch-up-lag", &joined(node.map(|it| it.catch_up_lag), "")),
            ("max-uncommitted", &joined(node.map(|it| it.max_uncommitted), "")),
            ("window", &slice.window),
            ("entries", &entries),
            ("appends", &slice.appends),
            ("heartbeats", &slice.heartbeats),
            ("pending-writes", &slice.pending),
            ("instant-writes", &slice.instant_writes),
            ("flaky", &joined(established.map_or(&[][..], |it| it.flaky), ",")),
            ("changed", &joined(established.and_then(|it| it.members).map(members), "")),
            ("actors", &slice.actors),
            ("symmetry", &slice.symmetric),
            ("drop-dead-messages", &slice.reduced),
            ("forget-votes", &slice.forgets),
        ];

        let text = |value: String| if value.is_empty() { "none".to_owned() } else { value };
        ClusterSettings(values.map(|(name, value)| (name, text(value.to_string()))).into())
    }
}

fn network(slice: &Slice) -> (String, &'static str) {
    let late = match slice.network {
        NetworkModel::Async => "any".to_owned(),
        NetworkModel::Pull { parked } => parked.to_string(),
    };
    let cutting = match slice.cutting {
        Cutting::Always => "always",
        Cutting::Heals => "heals",
        Cutting::Breaks => "breaks",
    };
    (late, cutting)
}

fn members(TargetMembers { voters, learners }: TargetMembers) -> String {
    let plus = if learners.is_empty() { "" } else { "+" };
    format!("{}{plus}{}", joined(voters, ","), joined(learners, ","))
}
