//! Runs a scenario and checks that no claim becomes false, whatever happens to the cluster.

use std::fmt;

use quorate_spec::property::entry::Need;
use quorate_spec::property::{Claim, ClaimSet};
use quorate_spec::{Configuration, Duration, NodeId, Params};
use quorate_testbed::rules::guards::Guards;
use quorate_testbed::rules::mutants::Mutation;
use quorate_testbed::rules::released::Release;
use quorate_testbed::server::narrate::counted;

use super::clock::Drift;
use super::cluster::{PARAMS, SimulatedCluster};
use super::counts::{Count, EventCounts};
use super::fair::{Settled, Unsettled};
use super::finding::{Findings, Watch};
use super::step::Verb;
use super::trace::SimulationTrace;

/// The maximum error of the clocks' rates in the scenarios with leases, in parts per million. It is
/// large, so that leases are much shorter than promises and the tests reach both ends of the bound.
const DRIFT_PPM: u32 = 100_000;

/// The subject of a run.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Scenario {
    /// Faults affect every server.
    Faults,
    /// Like [`Scenario::Faults`], without pre-vote, stickiness and check-quorum. Safety does not
    /// depend on them.
    Naive,
    /// Like [`Scenario::Naive`], without a pipeline window. Entries leave only with requests that
    /// are due anyway.
    Windowless,
    /// Like [`Scenario::Faults`], with the last server as a learner.
    Learner,
    /// Three voters, and other servers outside the cluster. The run has faults, snapshots, and
    /// operators who request any members. Then the faults end, and the last change must complete
    /// (claim ReconfigCompletes).
    Membership,
    /// Like [`Scenario::Faults`]. Then the faults end, and the cluster must commit an entry (claim
    /// NoDeadlock).
    Recovery,
    /// Like [`Scenario::Recovery`], with leases and clocks that drift as much as the leases allow.
    /// No read may be stale.
    Leases,
    /// Like [`Scenario::Leases`], while the members change as in [`Scenario::Membership`].
    LeasedMembership,
    /// Leases, with clocks that drift three times as much as the leases allow. Some read must be
    /// stale.
    Overdrift,
    /// All servers have heard the leader. From then on, faults affect only a minority without the
    /// leader, and the leader must stay leader (claim NonDisruption).
    Disturbance,
    /// The faults of [`Scenario::Membership`]. From many states of the run, a copy of the cluster must
    /// make progress without further faults, even if a minority of the first seven servers stays down.
    Stalls,
    /// Like [`Scenario::Stalls`], with the leases and clocks of [`Scenario::Leases`].
    LeasedStalls,
}

impl Scenario {
    /// All scenarios.
    pub const ALL: [Scenario; 12] = [
        Scenario::Faults,
        Scenario::Naive,
        Scenario::Windowless,
        Scenario::Learner,
        Scenario::Membership,
        Scenario::Recovery,
        Scenario::Leases,
        Scenario::LeasedMembership,
        Scenario::Overdrift,
        Scenario::Disturbance,
        Scenario::Stalls,
        Scenario::LeasedStalls,
    ];

    fn params(self) -> Params {
        match self {
            Scenario::Naive => PARAMS.naive(),
            Scenario::Windowless => Params { max_in_flight: 0, ..PARAMS.naive() },
            Scenario::Leases
            | Scenario::LeasedMembership
            | Scenario::LeasedStalls
            | Scenario::Overdrift => PARAMS.with_lease(DRIFT_PPM, Duration(1)),
            Scenario::Faults
            | Scenario::Learner
            | Scenario::Membership
            | Scenario::Recovery
            | Scenario::Disturbance
            | Scenario::Stalls => PARAMS,
        }
    }

    fn drift(self) -> Drift {
        match self {
            Scenario::Leases | Scenario::LeasedMembership | Scenario::LeasedStalls => {
                Drift::Bounded(DRIFT_PPM)
            }
            Scenario::Overdrift => Drift::Bounded(3 * DRIFT_PPM),
            _ => Drift::Unbounded,
        }
    }

    /// Whether leaders may hold leases.
    fn has_leases(self) -> bool {
        self.params().lease.is_some()
    }

    fn changes_members(self) -> bool {
        matches!(self, Scenario::Membership | Scenario::LeasedMembership) || self.has_calms()
    }

    /// Whether copies of the cluster must make progress in calms.
    fn has_calms(self) -> bool {
        matches!(self, Scenario::Stalls | Scenario::LeasedStalls)
    }

    /// Whether the run ends with a phase without faults, in which the cluster must settle.
    pub(crate) fn must_settle(self) -> bool {
        matches!(
            self,
            Scenario::Membership
                | Scenario::LeasedMembership
                | Scenario::Recovery
                | Scenario::Leases
        )
    }

    /// The claim that the cluster settles.
    pub(crate) fn settling_claim(self) -> Claim {
        if self.changes_members() { Claim::ReconfigCompletes } else { Claim::NoDeadlock }
    }

    /// How often a random run draws this verb, relative to the others. Membership changes and clock
    /// drift occur only in their own scenarios. No operator transfers leadership away from a leader
    /// that must stay.
    #[must_use]
    pub fn weight(self, verb: Verb) -> u32 {
        let drawn = match verb {
            Verb::ChangeMembers => self.changes_members(),
            Verb::TakeSnapshot | Verb::StopMoving => {
                self == Scenario::Membership || self.has_calms()
            }
            Verb::Drift => self.has_leases(),
            Verb::Pause => self.has_leases() || self.has_calms(),
            Verb::Read | Verb::Transfer => self != Scenario::Disturbance,
            _ => true,
        };

        let needs_lasting_leaders = self.has_leases() || self.has_calms();
        match verb {
            _ if !drawn => 0,
            // Leases, changes of members and snapshots need a leader that lasts for a while.
            Verb::Timeout if needs_lasting_leaders => verb.weight() / 8,
            Verb::Calm if needs_lasting_leaders => verb.weight() * 3,
            _ => verb.weight(),
        }
    }

    fn configuration(self, servers: usize) -> Configuration {
        if self.changes_members() {
            return Configuration::of((0..servers.min(3) as u64).map(NodeId));
        }

        let learners = u64::from(self == Scenario::Learner);
        let all = servers as u64;
        let voters = all - learners;
        Configuration {
            learners: (voters..all).map(NodeId).collect(),
            ..Configuration::of((0..voters).map(NodeId))
        }
    }
}

/// The cluster of a run, its rules, and the findings that end the run.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Setup {
    /// The number of servers. At most 31 may be voters, because the claims about quorums count the
    /// subsets of the voters in 32 bits. With more, a run panics or does not check those claims.
    pub servers: usize,
    /// The subject of the run.
    pub scenario: Scenario,
    /// The mutant, if the rules are not sound.
    pub mutation: Option<Mutation>,
    /// The findings that end the run.
    pub watch: Watch,
}

impl Setup {
    /// Sound rules, under which nothing may fail.
    #[must_use]
    pub fn sound(servers: usize, scenario: Scenario) -> Setup {
        Setup { servers, scenario, mutation: None, watch: Watch::Everything }
    }

    /// The claims that a run decides. Some claims apply only to the scenario that is about them.
    #[must_use]
    pub fn claims(&self) -> ClaimSet {
        let decided = |claim: &Claim| match claim {
            Claim::NonDisruption => self.scenario == Scenario::Disturbance,
            Claim::NoDeadlock
            | Claim::ElectionProgress
            | Claim::CommitProgress
            | Claim::ReplicationProgress
            | Claim::SnapshotProgress
            | Claim::TransferProgress
                if self.scenario.has_calms() =>
            {
                true
            }
            Claim::NoDeadlock => matches!(
                self.scenario,
                Scenario::Recovery | Scenario::Leases | Scenario::Disturbance
            ),
            Claim::ReconfigCompletes => self.scenario.changes_members(),
            Claim::LeaseExclusive => self.scenario.has_leases(),
            Claim::TransferProgress => self.scenario.must_settle(),
            Claim::StableLeader
            | Claim::ElectionProgress
            | Claim::CommitProgress
            | Claim::ReplicationProgress
            | Claim::SnapshotProgress => false,
            // No random run loses a snapshot.
            _ => !claim.entry().needs.contains(&Need::Repairs),
        };
        ClaimSet::of(&Vec::from_iter(Claim::ALL.into_iter().filter(decided)))
    }

    /// The cluster at the beginning of the run.
    #[must_use]
    pub fn cluster(&self) -> SimulatedCluster {
        self.cluster_as_in(None)
    }

    fn cluster_as_in(&self, release: Option<Release>) -> SimulatedCluster {
        let rules = Guards::of(self.mutation).as_in(release);
        let first = self.scenario.configuration(self.servers);
        SimulatedCluster::new(
            self.servers,
            first,
            self.scenario.params(),
            self.scenario.drift(),
            rules,
        )
    }
}

impl fmt::Display for Setup {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?} on {} servers", self.scenario, self.servers)?;
        self.mutation.map_or(Ok(()), |mutation| write!(f, ", mutant {}", mutation.name()))
    }
}

/// A run in which something was false.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[error("after {}: {found}", counted(.steps, "step"))]
pub struct FailedRun {
    /// The findings that ended the run.
    pub found: Findings,
    /// The number of steps up to the finding.
    pub steps: usize,
}

/// A run in which everything held.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct PassedRun {
    /// How often each event happened.
    pub counts: EventCounts,
    /// How the cluster settled, if the scenario requires it.
    pub settled: Option<Settled>,
}

/// Runs the trace up to the first finding.
///
/// # Errors
/// The findings that ended the run.
pub fn run(setup: &Setup, trace: &SimulationTrace) -> Result<PassedRun, FailedRun> {
    run_as_in(setup, trace, None)
}

/// The same under the rules of this release, for the replay of a file.
///
/// # Errors
/// The findings that ended the run.
pub fn run_as_in(
    setup: &Setup,
    trace: &SimulationTrace,
    release: Option<Release>,
) -> Result<PassedRun, FailedRun> {
    let mut running = ScenarioRun::begin(setup, release);
    running.run(trace)?;
    let mut counts = running.cluster.counts();
    counts.add(Count::Runs, 1);
    Ok(PassedRun { counts, settled: running.settled })
}

/// A run in progress.
pub(crate) struct ScenarioRun {
    setup: Setup,
    pub(crate) cluster: SimulatedCluster,
    pub(crate) settled: Option<Settled>,
}

impl ScenarioRun {
    pub(crate) fn begin(setup: &Setup, release: Option<Release>) -> ScenarioRun {
        let mut cluster = setup.cluster_as_in(release);
        cluster.has_calms = setup.scenario.has_calms();

        let mut running = ScenarioRun { setup: *setup, cluster, settled: None };
        if setup.scenario == Scenario::Disturbance {
            running.establish_leader();
        }
        running
    }

    /// Lets every server hear a leader. Faults will affect only the minority that follows it in the
    /// order of ids.
    fn establish_leader(&mut self) {
        let settled = self.cluster.settle(0);
        self.cluster.found.require_claim(Claim::NoDeadlock, settled.is_ok());
        if let Ok(Settled { leader, .. }) = settled {
            let servers = self.setup.servers;
            let minority = (servers - 1) / 2;
            self.cluster.exposed = (1..=minority).map(|i| (leader + i) % servers).collect();
            let node = &self.cluster.servers[leader].node;
            self.cluster.protected = Some((node.id(), node.current_term()));
        }
    }

    /// Runs the trace up to the first finding.
    ///
    /// # Errors
    /// The findings that ended the run.
    pub(crate) fn run(&mut self, trace: &SimulationTrace) -> Result<(), FailedRun> {
        for (number, step) in trace.0.iter().enumerate() {
            self.cluster.apply(step);
            // Some steps only change the network. The story shows them too.
            self.cluster.end_sentence();
            self.verdict(number + 1)?;
        }

        // One sentence describes all rounds of the end.
        let story = self.cluster.story.take();
        self.end(trace);
        self.cluster.story = story;
        if self.setup.scenario.must_settle() {
            let rest = match self.settled {
                Some(Settled { rounds, leader, commit_index }) => format!(
                    "after {rounds} fair rounds everyone follows one leader; it hands over, and \
                     everyone follows n{leader} and has committed up to {commit_index}"
                ),
                None => Unsettled.to_string(),
            };
            self.cluster.say(|| format!("from here on nothing fails: {rest}"));
        }

        if self.cluster.has_calms {
            self.cluster.end_in_calms(trace.last_draw());
        }

        self.cluster.end_sentence();
        self.verdict(trace.0.len())
    }

    /// Checks what remains after the last step.
    fn end(&mut self, trace: &SimulationTrace) {
        self.cluster.check_everything();
        let seed = trace.last_draw();

        if self.setup.scenario.must_settle() {
            let owed = self.cluster.history.reads.len() as u64;
            self.cluster.counts.add(Count::ReadsOwed, owed);
            self.cluster
                .counts
                .add(Count::TransfersOwed, u64::from(self.cluster.is_transferring()));

            let settled = self.cluster.settle(seed);
            self.cluster.found.require_claim(self.setup.scenario.settling_claim(), settled.is_ok());
            self.cluster
                .found
                .require_claim(Claim::TransferProgress, !self.cluster.is_transferring());
            self.settled = settled.ok();
        }

        if let Some(Settled { leader, rounds, .. }) = self.settled {
            let answers = self.cluster.answers_reads();
            self.cluster.found.require_claim(Claim::ReadProgress, answers);

            let succeeds = self.cluster.transfer_succeeds(leader);
            self.cluster.found.require_claim(Claim::TransferProgress, succeeds);

            let again = self.cluster.settle(seed).ok();
            self.cluster.found.require_claim(self.setup.scenario.settling_claim(), again.is_some());
            self.settled = again.map(|again| Settled { rounds, ..again });
        }
    }

    /// # Errors
    /// The findings that `watch` selects.
    fn verdict(&self, steps: usize) -> Result<(), FailedRun> {
        let found = self.cluster.found.watched(self.setup.watch);
        if found.is_empty() { Ok(()) } else { Err(FailedRun { found, steps }) }
    }
}
