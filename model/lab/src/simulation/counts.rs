//! Counts the events of a run. A run without a leader, for example, proves nothing.

use std::fmt;

texts! {
    /// A kind of counted event.
    pub enum Count
    Runs "runs";
    Steps "steps";
    Operations "operations of one server";
    Terms "terms reached";
    PreCampaigns "rounds of pre-votes";
    Candidacies "candidacies";
    Elected "leaders elected";
    SteppedDown "leaders that stepped down";
    LostQuorum "leaders without a quorum";
    Crashes "crashes";
    WritesLost "writes lost in crashes";
    Proposed "entries proposed";
    Committed "entries committed first";
    Truncated "entries truncated";
    Configurations "configurations appended";
    Joint "joint configurations among them";
    LeadersRemoved "leaders that were removed";
    Snapshots "snapshots taken";
    Installed "snapshots installed";
    Conflicts "conflicts answered";
    Held "messages held for a write";
    Received "messages received";
    Overtakes "messages out of order";
    Duplicates "messages received twice";
    Dropped "messages lost";
    Cuts "links cut";
    PromisesKept "votes refused by a promise";
    LogsRefused "votes refused to older logs";
    Pipelined "requests sent before an answer";
    ReadsAsked "reads asked of leaders";
    ReadsForwarded "reads asked of others";
    ReadsAnswered "reads answered at leaders";
    ReadsAnsweredElsewhere "reads answered at others";
    ReadsFailed "reads that failed with their leader";
    LeaseReads "lease reads that could be served";
    LeaseReadsRefused "lease reads refused by leaders";
    Phantoms "leaders elected while another led still";
    PhantomsRefuse "lease reads refused by leaders that were replaced";
    TransfersBegun "transfers of leadership begun";
    TransfersDone "transfers that made their target the leader";
    TransfersGivenUp "transfers given up";
    ReadsOwed "reads that waited when the faults ended";
    TransfersOwed "transfers under way when the faults ended";
    RatesChanged "changes of a clock's rate";
    Calms "calms tried";
    CalmsWithMinorityDown "calms with a minority down";
}

/// How often each kind of event happened.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct EventCounts([u64; Count::ALL.len()]);

impl Default for EventCounts {
    fn default() -> Self {
        EventCounts([0; Count::ALL.len()])
    }
}

impl EventCounts {
    /// How often this kind of event happened.
    #[must_use]
    pub fn of(&self, count: Count) -> u64 {
        self.0[count as usize]
    }

    pub(crate) fn add(&mut self, count: Count, times: u64) {
        self.0[count as usize] += times;
    }

    /// Adds the counts of another run.
    pub fn absorb(&mut self, other: &EventCounts) {
        for (mine, theirs) in self.0.iter_mut().zip(other.0) {
            *mine += theirs;
        }
    }
}

impl fmt::Display for EventCounts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        Count::ALL.iter().try_for_each(|it| writeln!(f, "{:>10} {}", self.of(*it), it.words()))
    }
}
