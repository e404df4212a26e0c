//! Decides which replicas differ from the others, and must not serve.
//!
//! The leader logs a *mark*. Each member hashes its state at that entry, and logs the *digest* in a *report*.
//! Equal typed values may have different digests, for example in two time zones. So such digests are only a
//! *suspicion*: at a further mark, the members exchange *copies* of their values, and log their *findings*.
//!
//! [`Comparison`] depends only on these entries and is part of each snapshot, so all nodes reach the same verdict at
//! the same entry. `standing.rs` decides what one node logs, and `pace.rs` decides when.

mod digests;
pub(crate) mod dropped_fields;
mod entries;
#[cfg(test)]
mod model;
pub(crate) mod odd_copy;
pub(crate) mod pace;
pub(crate) mod replay;
pub(crate) mod standing;
#[cfg(test)]
mod tests;

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Read, Write};

use quorate_spec::{Index, NodeId};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

pub(crate) use self::entries::{ComparisonEntry, Digest, Finding, Panel, Report, Summary};
use crate::machine::sessions::table::{bytes, number, put};
use crate::runtime::safeguards::Safeguard;

/// Begin the comparison and its evidence in a snapshot. The last byte of each is its version.
const FORMAT: [u8; 8] = *b"QCOMPAR1";
const EVIDENCE: [u8; 8] = *b"QEVIDEN1";

/// The latest round, and the verdicts of all rounds. A snapshot stores the fields in this order.
#[derive(Clone, PartialEq, Eq, Hash, Default, Debug, Serialize, Deserialize)]
pub(crate) struct Comparison {
    mark: Index,
    panel: Panel,
    reports: BTreeMap<NodeId, Option<Digest>>,
    /// The members that must not serve, each with the mark at which it was found to differ.
    differing: BTreeMap<NodeId, Index>,
    /// The member whose copy serves while no majority agrees.
    named: Option<NodeId>,
    /// A snapshot stores it apart, because release 17 has none.
    #[serde(skip)]
    evidence: Evidence,
}

/// What the members have logged beside their digests.
#[derive(Clone, PartialEq, Eq, Hash, Default, Debug, Serialize, Deserialize)]
struct Evidence {
    proof: Proof,
    /// By the examining member, and the owner of the copy.
    findings: BTreeMap<(NodeId, NodeId), Finding>,
    /// Whether the latest round has the first report of a member's state.
    has_first_report: bool,
    /// Whether equal values have had different digests, since all digests were last equal.
    digests_vary: bool,
    /// The differing members whose replay contradicts their log. They have no vote.
    contradicted: BTreeSet<NodeId>,
}

/// What proves a difference in a round.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Default, Debug, Serialize, Deserialize)]
enum Proof {
    #[default]
    Digests,
    /// The round can only raise a suspicion.
    Nothing,
    Copies,
}

/// Each member that has a digest, with the lowest id among the members that are known to agree with it.
type Groups = BTreeMap<NodeId, NodeId>;

impl Comparison {
    /// Applies the entry at this index.
    pub(crate) fn step(&mut self, at: Index, entry: ComparisonEntry) {
        match entry {
            ComparisonEntry::Mark(panel) => self.begin_round(at, panel, Proof::Digests),
            ComparisonEntry::TypedMark { panel, has_copies } => {
                self.begin_round(at, panel, if has_copies { Proof::Copies } else { Proof::Nothing })
            }
            ComparisonEntry::BareReport { mark, from, digest } => {
                let summary = digest.map(|digest| Summary { digest, form: 0 });
                self.take_report(mark, from, Report { summary, ..Report::default() });
            }
            ComparisonEntry::Report { mark, from, report } => self.take_report(mark, from, report),
            ComparisonEntry::Finding { mark, from, other, finding } => {
                self.take_finding(mark, from, other, finding);
            }
            // The members still differ until a round has compared them.
            ComparisonEntry::Accept => self.evidence.contradicted.clear(),
            ComparisonEntry::Request => {}
        }
    }

    fn begin_round(&mut self, at: Index, panel: Panel, proof: Proof) {
        self.judge(true);

        self.differing.retain(|id, _| panel.members.contains(id));
        self.named.take_if(|id| !panel.members.contains(id));
        self.evidence.contradicted.retain(|id| panel.members.contains(id));

        self.reports.clear();
        self.evidence.findings.clear();
        self.evidence.has_first_report = false;
        self.evidence.proof = proof;
        self.mark = at;
        self.panel = panel;
    }

    fn take_report(&mut self, mark: Index, from: NodeId, report: Report) {
        let is_awaited = self.panel.members.contains(&from) && !self.reports.contains_key(&from);
        if !self.is_current(mark) || !is_awaited {
            return;
        }

        self.reports.insert(from, report.summary.map(|it| it.digest));
        self.evidence.has_first_report |= report.is_first;
        if self.is_complete() && self.has_equal_digests() {
            self.evidence.digests_vary = false;
        }

        if report.contradicts_log {
            self.evidence.contradicted.insert(from);
            self.differing.entry(from).or_insert(self.mark);
        } else {
            self.evidence.contradicted.remove(&from);
        }
        self.judge(self.is_final());
    }

    fn take_finding(&mut self, mark: Index, from: NodeId, other: NodeId, finding: Finding) {
        let groups = self.digest_groups();
        if !self.is_current(mark) || !groups.contains_key(&from) || !groups.contains_key(&other) {
            return;
        }

        self.evidence.findings.entry((from, other)).or_insert(finding);
        self.evidence.digests_vary |= finding == Finding::Same;
        self.judge(self.is_final());
    }

    fn is_current(&self, mark: Index) -> bool {
        mark == self.mark || !Safeguard::MatchesReportsToMarks.is_on()
    }

    /// Whether every member has reported.
    fn is_complete(&self) -> bool {
        self.reports.len() == self.panel.members.len()
    }

    /// Whether the round expects no further entry.
    fn is_final(&self) -> bool {
        (self.is_complete() && !self.awaits_findings()) || !Safeguard::AwaitsAllDigests.is_on()
    }

    fn has_equal_digests(&self) -> bool {
        self.digest_groups().into_values().collect::<BTreeSet<_>>().len() <= 1
    }

    fn has_copies(&self) -> bool {
        self.evidence.proof == Proof::Copies
    }

    fn awaits_findings(&self) -> bool {
        self.has_copies() && self.has_suspicion()
    }

    /// Whether some digests differ, and nobody has examined the values behind them.
    fn has_suspicion(&self) -> bool {
        self.reports.keys().any(|id| !self.unexamined_by(*id).is_empty())
    }

    /// The members with another digest, about whose value no member of this member's group has a finding.
    fn unexamined_by(&self, id: NodeId) -> Vec<NodeId> {
        let groups = self.groups();
        let own = groups.get(&id).filter(|_| self.evidence.proof != Proof::Digests);
        let Some(own) = own else { return Vec::new() };

        let is_open =
            |group: &NodeId| group != own && self.findings(&groups, *own, *group).next().is_none();
        groups.iter().filter(|(_, group)| is_open(group)).map(|(id, _)| *id).collect()
    }

    /// Whether the round needs a further mark, which gives up on the missing entries.
    fn is_undecided(&self) -> bool {
        let groups = self.groups();
        let chosen = self.choose(&groups).map(|id| groups[&id]);
        let would_serve =
            |(id, group): (&NodeId, &NodeId)| Some(*group) == chosen && !self.serves(*id);
        self.has_serving_rivals(&groups) || groups.iter().any(would_serve)
    }

    /// A member without a digest keeps its verdict, and so does a member that is only suspected.
    fn judge(&mut self, is_final: bool) {
        let groups = self.groups();
        let has_majority = |group: &&NodeId| 2 * self.votes(&groups, **group) > self.voters();

        let right = if let Some(group) = groups.values().find(has_majority) {
            self.named = None;
            *group
        } else if is_final && let Some(chosen) = self.choose(&groups) {
            if self.has_serving_rivals(&groups) || self.lacks_copy() {
                self.named = Some(chosen);
            }
            groups[&chosen]
        } else {
            return;
        };

        for (id, group) in &groups {
            if *group == right {
                self.differing.remove(id);
                self.evidence.contradicted.remove(id);
            } else if self.is_proven(&groups, *group, right) {
                self.differing.entry(*id).or_insert(self.mark);
            }
        }
    }

    /// The copy that serves without a majority. Clients have seen the answers of the named copy, or else the leader's.
    fn choose(&self, groups: &Groups) -> Option<NodeId> {
        let is_open = self.lacks_copy() || !Safeguard::KeepsNamedCopy.is_on();
        let candidates = groups.iter().filter(|(id, _)| is_open || self.serves(**id));

        let best = candidates.max_by_key(|(id, group)| {
            let is_named = self.named == Some(**id) && Safeguard::KeepsNamedCopy.is_on();
            (is_named, self.votes(groups, **group), self.panel.leader == Some(**id), Reverse(**id))
        });
        best.map(|(id, _)| *id)
    }

    /// Two programs may know other fields, so both must have found the difference.
    fn is_proven(&self, groups: &Groups, one: NodeId, other: NodeId) -> bool {
        if self.evidence.proof == Proof::Digests || !Safeguard::ConfirmsOnValues.is_on() {
            return one != other;
        }

        let objects = |from, to| self.findings(groups, from, to).any(|it| it == Finding::Different);
        let is_mutual = objects(other, one) || !Safeguard::HearsBothPrograms.is_on();
        one != other && objects(one, other) && is_mutual
    }

    /// What the members of one group have found about the copies of another group.
    fn findings(&self, groups: &Groups, from: NodeId, to: NodeId) -> impl Iterator<Item = Finding> {
        let is_between = move |(examiner, owner): &(NodeId, NodeId)| {
            groups.get(examiner) == Some(&from) && groups.get(owner) == Some(&to)
        };
        let findings = self.evidence.findings.iter();
        findings.filter(move |(pair, _)| is_between(pair)).map(|(_, finding)| *finding)
    }

    /// Members agree if their digests are equal, or if one of them has found the values equal.
    fn groups(&self) -> Groups {
        let mut groups = self.digest_groups();
        for ((examiner, owner), finding) in &self.evidence.findings {
            if *finding == Finding::Same
                && let (Some(&one), Some(&other)) = (groups.get(examiner), groups.get(owner))
            {
                let joining = groups.values_mut().filter(|group| **group == one.max(other));
                joining.for_each(|group| *group = one.min(other));
            }
        }
        groups
    }

    /// The order counts only among members that all know it for the same parts.
    fn digest_groups(&self) -> Groups {
        let digests = || self.reports.iter().filter_map(|(id, digest)| Some((*id, (*digest)?)));
        let mut lowest_ids = BTreeMap::new();
        let mut groups = Groups::new();

        for (id, own) in digests() {
            let mut alike = digests().filter(|(_, other)| other.content == own.content);
            let has_order = alike.all(|(_, other)| other.ordered_parts == own.ordered_parts);
            let compared = (own.content, has_order.then_some(own.order));
            groups.insert(id, *lowest_ids.entry(compared).or_insert(id));
        }
        groups
    }

    /// Nodes that replay wrongly in the same way must not outvote a node that has kept its state.
    fn votes(&self, groups: &Groups, group: NodeId) -> usize {
        let has_vote = |id: &&NodeId| {
            !self.evidence.contradicted.contains(id) || !Safeguard::DistrustsWrongReplays.is_on()
        };
        let voters = self.panel.voters.iter().filter(has_vote);
        voters.filter(|id| groups.get(id) == Some(&group)).count()
    }

    fn voters(&self) -> usize {
        self.panel.voters.len()
    }

    fn serves(&self, id: NodeId) -> bool {
        !self.differing.contains_key(&id)
    }

    /// Whether a copy must be named, because no member serves. After a wrong replay, the operator decides first.
    fn lacks_copy(&self) -> bool {
        self.evidence.contradicted.is_empty()
            && !self.panel.members.iter().any(|id| self.serves(*id))
    }

    /// Whether two members that still serve are proven to differ.
    fn has_serving_rivals(&self, groups: &Groups) -> bool {
        let serving = || groups.iter().filter(|(id, _)| self.serves(**id)).map(|(_, group)| *group);
        serving().any(|one| serving().any(|other| self.is_proven(groups, one, other)))
    }

    /// Writes only the parts that are in use, so that earlier releases read the snapshot until the level has risen.
    pub(crate) fn write(&self, out: &mut dyn Write) -> io::Result<()> {
        write_section(FORMAT, self, out)?;
        write_section(EVIDENCE, &self.evidence, out)
    }

    /// Reads what [`Self::write`] has written. Also returns the rest of the snapshot.
    pub(crate) fn read(from: impl Read) -> io::Result<(Comparison, impl Read)> {
        let (comparison, from) = read_section::<Comparison, _>(FORMAT, from)?;
        let (evidence, rest) = read_section(EVIDENCE, from)?;
        Ok((Comparison { evidence, ..comparison }, rest))
    }
}

/// Writes nothing for a default value.
fn write_section<T>(format: [u8; 8], value: &T, out: &mut dyn Write) -> io::Result<()>
where
    T: Serialize + Default + PartialEq,
{
    if *value == T::default() {
        return Ok(());
    }

    let encoded = postcard::to_vec(value).expect("all lengths are known");
    out.write_all(&format)?;
    put(out, encoded.len() as u64)?;
    out.write_all(&encoded)
}

/// Also returns the rest of the snapshot.
fn read_section<T, R>(format: [u8; 8], mut from: R) -> io::Result<(T, impl Read + use<T, R>)>
where
    T: DeserializeOwned + Default,
    R: Read,
{
    let first = number(&mut from)?.to_le_bytes();
    if first != format {
        return Ok((T::default(), io::Cursor::new(first.to_vec()).chain(from)));
    }

    let length = number(&mut from)?;
    let value = postcard::from_bytes(&bytes(&mut from, length)?)
        .map_err(|_| io::Error::other("the snapshot's comparison of the replicas is invalid"))?;
    Ok((value, io::Cursor::new(Vec::new()).chain(from)))
}
