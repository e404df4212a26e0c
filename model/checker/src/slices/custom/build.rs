//! Builds the slice that some settings describe. The defaults are a node's settings.

use quorate_spec::property::ClaimSet;
use quorate_testbed::rules::guards::Guards;
use quorate_testbed::rules::quorums::QuorumSizes;

use super::values::{Checked, id, ids, members, wrong};
use super::{ClusterSettings, SettingError, limits, quorums};
use crate::server::clocks::{Assumption, Clocks, Encoding};
use crate::slices::{BASE, refutable};
use crate::state_space::slice::{
    Cutting, Established, NetworkModel, NodeSettings, Protections, Slice,
};
use crate::state_space::state::MAX_SERVERS;

const SERVERS: u64 = MAX_SERVERS as u64;

/// The limit of each count. A state keeps a count in one byte.
const MOST: u64 = 100;

impl ClusterSettings {
    /// The slice that these settings describe.
    ///
    /// # Errors
    /// If a value is nonsense, contradicts another one, or exceeds what the model can hold.
    pub fn slice(&self) -> Checked<Slice> {
        let slice = self.unnamed()?;
        Ok(Slice { name: self.arguments().leak(), about: "a cluster of your choice", ..slice })
    }

    pub(super) fn unnamed(&self) -> Checked<Slice> {
        let count = |name| Ok(self.number(name, 0..=MOST)?.unwrap_or(0) as u8);
        let actors = self.switch("actors", false)?;
        let pending = self.number("pending-writes", 0..=4)?.unwrap_or(u64::from(!actors));
        let (clocks, lease) = self.clocks(actors)?;

        let mut slice = Slice {
            max_term: self.number("terms", 1..=MOST)?.unwrap_or(2),
            crashes: count("crashes")?,
            commands: count("commands")?,
            reads: count("reads")?,
            transfers: count("transfers")?,
            snapshots: count("snapshots")?,
            changes: self.changes()?,
            wiped: self.value("wipe").map(|text| id("wipe", text)).transpose()?,
            campaigns: self.switch("campaigns", false)?,
            pending: pending as usize,
            instant_writes: self.switch("instant-writes", true)? || actors,
            led: self.switch("led", false)?,
            established: self.established()?,
            quorums: self.quorums()?,
            symmetric: self.switch("symmetry", true)?,
            reduced: self.switch("drop-dead-messages", true)?,
            forgets: self.switch("forget-votes", true)?,
            actors,
            clocks,
            lease,
            ..BASE
        };

        self.add_servers(&mut slice)?;
        self.add_network(&mut slice)?;
        self.add_protocol(&mut slice)?;
        limits::check(&slice, self)?;
        self.add_claims(&mut slice)?;
        Ok(slice)
    }

    fn add_servers(&self, slice: &mut Slice) -> Checked<()> {
        let voters = self.number("voters", 1..=SERVERS)?.unwrap_or(3);
        let learners = self.number("learners", 0..=SERVERS - 1)?.unwrap_or(0);

        let named = slice.changes.iter().flat_map(|to| to.voters.iter().chain(to.learners));
        let needed = named.max().map_or(0, |last| (last + 1).saturating_sub(voters + learners));
        let joiners = self.number("joiners", 0..=SERVERS - 1)?.unwrap_or(needed);

        let servers = voters + learners + joiners;
        if servers > SERVERS {
            let name = if joiners > 0 { "joiners" } else { "learners" };
            let message =
                format!("this makes {servers} servers, and the checker holds {SERVERS}: use fewer");
            return Err(SettingError::new(name, message));
        }

        slice.servers = servers as usize;
        slice.learners = learners as usize;
        slice.joiners = joiners as usize;
        Ok(())
    }

    fn add_network(&self, slice: &mut Slice) -> Checked<()> {
        slice.network = if self.is_any("late-messages") {
            NetworkModel::Async
        } else {
            // Between actors, every message is under way before it arrives.
            let least = u64::from(slice.actors);
            let parked = self.number("late-messages", least..=MOST)?.unwrap_or(least);
            NetworkModel::Pull { parked: parked as usize }
        };
        slice.late_votes = self.switch("late-votes", true)? || slice.actors;

        slice.cuts = self.cuts()?;
        slice.cutting = match self.value("cutting").map(str::to_ascii_lowercase).as_deref() {
            None | Some("always") => Cutting::Always,
            Some(_) if slice.cuts.is_empty() => return Err(needs("cutting", "cut")),
            Some("heals") => Cutting::Heals,
            Some("breaks") => Cutting::Breaks,
            Some(other) => return Err(wrong("cutting", other, "choose always, heals or breaks")),
        };
        Ok(())
    }

    fn add_protocol(&self, slice: &mut Slice) -> Checked<()> {
        slice.election = Protections {
            pre_vote: self.switch("pre-vote", true)?,
            stickiness: self.switch("promise", true)?,
            check_quorum: self.switch("check-quorum", true)?,
        };

        let is_node = self.switch("node-settings", true)?;
        if !is_node {
            self.refuse(&["catch-up-lag", "max-uncommitted"], "node-settings")?;
        }
        let commands = u64::from(slice.commands.max(1));
        let node = NodeSettings {
            catch_up_lag: self.number("catch-up-lag", 1..=1_000_000)?.unwrap_or(1),
            max_uncommitted: self.number("max-uncommitted", 1..=1_000_000)?.unwrap_or(commands),
        };
        slice.node = is_node.then_some(node);

        let least_window = u64::from(is_node);
        slice.window = self.number("window", least_window..=MOST)?.unwrap_or(2) as usize;
        if !self.is_any("entries") {
            slice.entries = self.number("entries", 1..=MOST)?.unwrap_or(u64::MAX);
        }
        slice.appends = self.switch("appends", true)?;
        slice.heartbeats = self.switch("heartbeats", false)?;
        Ok(())
    }

    fn add_claims(&self, slice: &mut Slice) -> Checked<()> {
        let rules = Guards::sound().sized(slice.quorums);
        let majorities = quorums::are_majorities(slice, &rules);
        // The reduction of times assumes that a majority backs each lease.
        slice.forgets &= majorities || slice.clocks.is_none();

        let possible = refutable(slice);
        let only = self.claims("only")?;
        if let Some(claim) = only.iter().find(|claim| !possible.contains(*claim)) {
            let advice = match slice.established {
                Some(_) => "with --flaky, only NonDisruption is checked".to_owned(),
                None => format!("`quorate-model claims {claim}` shows clusters that can"),
            };
            let message = format!("nothing in this cluster can break {claim}; {advice}");
            return Err(SettingError::new("only", message));
        }

        let chosen = match self.get("only") {
            Some(_) => only,
            None if majorities => possible,
            None => {
                quorums::about_majorities(slice, &rules).iter().fold(possible, ClaimSet::without)
            }
        };
        slice.claims = self.claims("skip")?.iter().fold(chosen, ClaimSet::without);
        Ok(())
    }

    fn quorums(&self) -> Checked<QuorumSizes> {
        let size = |name| Ok(self.number(name, 1..=SERVERS)?.map(|size| size as usize));
        let both = size("quorum")?;
        let election = size("election-quorum")?.or(both);
        let commit = size("commit-quorum")?.or(both);
        Ok(QuorumSizes { election, commit })
    }

    fn established(&self) -> Checked<Option<Established>> {
        let Some(flaky) = self.value("flaky") else {
            self.refuse(&["changed"], "flaky")?;
            return Ok(None);
        };
        let members = self.value("changed").map(|text| members("changed", text)).transpose()?;
        Ok(Some(Established { flaky: ids("flaky", flaky)?, members }))
    }

    /// The clocks, and the length of the lease.
    fn clocks(&self, actors: bool) -> Checked<(Option<Clocks>, Option<u64>)> {
        let ticks = self.number("lease-ticks", 1..=9)?;
        let leases = self.switch("lease", ticks.is_some())?;
        if !leases {
            self.refuse(&["lease-ticks"], "lease")?;
        }

        let own = self.switch("own-clocks", actors)?;
        let any_timer = self.switch("any-timer", actors)?;
        let assumption = match (self.number("drift", 1..=7)?, self.number("skew", 1..=3)?) {
            (Some(_), Some(_)) => {
                return Err(SettingError::new("skew", "give drift or skew, not both"));
            }
            (Some(drift), None) => Assumption::Drift(drift),
            (None, Some(skew)) => Assumption::Skew(skew),
            (None, None) if leases => Assumption::Drift(1),
            (None, None) => {
                self.refuse(
                    &["election-timeout", "own-clocks", "any-timer"],
                    "lease, drift or skew",
                )?;
                return Ok((None, None));
            }
        };

        let clocks = Clocks {
            assumption,
            encoding: if own { Encoding::PerServer } else { Encoding::Global },
            election_timeout: self.number("election-timeout", 2..=9)?.unwrap_or(3),
            any_timer,
        };
        let lease = if leases { Some(ticks.unwrap_or(clocks.longest_lease())) } else { None };
        Ok((Some(clocks), lease))
    }

    /// Refuses settings that would have no effect. The check would pass, and have checked something else.
    fn refuse(&self, names: &[&str], missing: &str) -> Checked<()> {
        for name in names {
            let is_given = self.value(name).is_some_and(|it| !it.eq_ignore_ascii_case("false"));
            if is_given {
                return Err(needs(name, missing));
            }
        }
        Ok(())
    }
}

fn needs(name: &str, missing: &str) -> SettingError {
    SettingError::new(
        name,
        format!("this has no effect without {missing}: add that, or leave this out"),
    )
}
