//! Recognises old copies of a directory, and the leaders that such copies have elected.
//!
//! Each node remembers what each peer's disk has [kept](Kept). A peer that starts a new run without a part of that
//! is on an old copy. Introductions carry this evidence, so both nodes judge before either takes a packet. The
//! copy saves the verdict, ignores all packets, and tells the nodes that had no evidence. The present directory
//! is accepted again at any time.

use quorate_spec::watermark::{Watermark, denies_acknowledgement};
use quorate_spec::{Body, EntryId, Envelope, Kind, Node, NodeId};

use super::evidence::{Kept, RunStart};
use super::handshake::MOST_RECORDS;
use super::{Admission, Notice, Ruling, Speaker};
use crate::peers::founding::DirectoryMatch;
use crate::peers::history::PeerMark;
use crate::peers::introduction::Introduction;
use crate::peers::register::DirectoryId;
use crate::peers::testimony::{Directories, Evidence, NodeRun, OldRun, Testimony};
use crate::runtime::safeguards::Safeguard;

impl Admission {
    /// What this node tells its peers.
    pub(in crate::peers) fn testimony(&self) -> Option<Testimony> {
        let RunStart { number, term, length, detail } = self.start.clone()?;
        let kept = Watermark { term: self.reported.term, index: self.reported.length };
        let met = self.records.met.iter().map(|(id, it)| (*id, DirectoryId::number(*it)));
        let members = self.members.iter().flatten();
        let marks = members.filter_map(|id| Some((*id, *self.history.marks.get(id)?)));

        Some(Testimony {
            run: NodeRun { number, at_start: Watermark { term, index: length }, kept },
            is_old_copy: self.history.is_old_copy,
            old_copies: self.old_runs.clone(),
            met: met.collect(),
            evidence: Evidence {
                at_start: detail,
                kept: self.reported,
                committed: self.history.committed.clone(),
                marks: marks.collect(),
            },
        })
    }

    /// Judges a peer's introduction. The node believes nothing that an old copy says.
    pub(super) fn introduced(
        &mut self,
        peer: NodeId,
        said: &Introduction,
        is_named: bool,
        notices: &mut Vec<Notice>,
    ) -> Ruling {
        let Some(testimony) = &said.testimony else {
            self.speakers.remove(&peer);
            return Ruling::Accept;
        };

        // Only a peer with a known directory is judged. A peer without one starts empty each time.
        if let Some(directory) = self.records.met.get(&peer).copied().flatten() {
            let speaker = self.judge(peer, directory, testimony, notices);
            self.speakers.insert(peer, speaker);
        }
        if self.is_old_copy(peer) {
            return Ruling::Ignore;
        }

        if let Some(change) = self.to_adopt(peer, said) {
            return Ruling::Record(change);
        }

        self.note_hearsay(peer, &testimony.met);
        if is_named {
            self.judge_own_run(peer, testimony, notices);
        }
        Ruling::Accept
    }

    /// Keeps the entries of a peer's register that this node's register lacks or contradicts.
    fn note_hearsay(&mut self, peer: NodeId, met: &Directories) {
        let news = met.iter().filter(|(id, number)| {
            **id != self.me
                && self.records.judge(**id, DirectoryId::new(**number)) != DirectoryMatch::Same
        });
        let hearsay = news.map(|(id, number)| (*id, *number)).take(MOST_RECORDS).collect();

        self.history.hearsay.insert(peer, hearsay);
        self.history.hearsay.retain(|_, it| !it.is_empty());
    }

    /// Compares the peer's run with what its directory has kept, and raises the mark of a run that passes.
    fn judge(
        &mut self,
        peer: NodeId,
        DirectoryId(directory): DirectoryId,
        said: &Testimony,
        notices: &mut Vec<Notice>,
    ) -> Speaker {
        let NodeRun { number, at_start, .. } = said.run;
        let evidence = &said.evidence;
        let detail = evidence.at_start.clone();
        let start = RunStart { number, term: at_start.term, length: at_start.index, detail };

        let directory = directory.get();
        let mark = self.history.marks.entry(peer).or_default();
        let is_newly_readmitted = start.is_readmitted() && mark.run != number;
        if mark.directory != directory || is_newly_readmitted {
            *mark = PeerMark { directory, ..PeerMark::default() };
        }
        if start.is_readmitted() {
            self.readmitted.insert(peer);
        }

        if said.is_old_copy || proves_old(mark, &start) {
            if self.old_runs.get(&peer).is_none_or(|old| old.number != number) {
                self.old_runs.insert(peer, OldRun { number, has_original: false });
                notices.push(Notice::OldCopy { peer, had: mark.kept, has: at_start.into() });
            }
            return Speaker::OldCopy;
        }

        if mark.run != number {
            mark.earlier_run = mark.run;
            mark.run = number;
        }
        mark.kept = mark.kept.raised_to(evidence.kept);
        self.old_runs.entry(peer).and_modify(|old| old.has_original = true);

        let mut committed = evidence.committed.0.iter();
        let has_diverged = committed.any(|id| self.history.committed.contradicts(*id));
        if has_diverged && Safeguard::ComparesCommits.is_on() {
            Speaker::Diverged
        } else {
            Speaker::Healthy
        }
    }

    /// Without the peer's evidence, a copy could take the peer's term or entries first, restart, and pass.
    fn judge_own_run(&mut self, peer: NodeId, said: &Testimony, notices: &mut Vec<Notice>) {
        let Some(start) = self.start.as_ref().filter(|it| !it.is_readmitted()) else { return };

        let verdict = said.old_copies.get(&self.me).filter(|old| old.number == start.number);
        self.has_original |= verdict.is_some_and(|old| old.has_original);

        let mark = said.evidence.marks.get(&self.me);
        let mark = mark.filter(|it| DirectoryId::new(it.directory) == self.directory);
        let is_proved =
            mark.is_some_and(|it| proves_old(it, start)) && Safeguard::JudgesItself.is_on();

        let is_old = verdict.is_some() || is_proved;
        if is_old && !self.history.is_old_copy {
            self.history.is_old_copy = true;
            notices.push(Notice::OwnCopy { noticed_by: Some(peer) });
        }
    }

    /// Lifts the verdict for this run alone, so no later copy inherits that. By its next start, the node has caught up.
    pub(super) fn readmit(&mut self) {
        self.history.is_old_copy = false;
        self.has_original = false;
        if let Some(RunStart { detail, .. }) = &mut self.start {
            detail.is_readmitted = true;
        }
    }

    pub(super) fn received(
        &mut self,
        node: &Node,
        envelope: &Envelope,
        notices: &mut Vec<Notice>,
    ) -> Ruling {
        let peer = envelope.from;
        let kind = envelope.message.body.kind();

        let has_old_copy = self.is_old_copy(self.me) || self.is_old_copy(peer);
        if has_old_copy && Safeguard::RefusesOldCopies.is_on() {
            return Ruling::Ignore;
        }

        if self.would_replace_commits(node, envelope) && Safeguard::KeepsCommittedLog.is_on() {
            if self.diverged_leader != Some(peer) {
                notices.push(Notice::Diverged(peer));
            }
            self.diverged_leader = Some(peer);
            return Ruling::Ignore;
        }

        if self.readmitted.contains(&peer) && denies_acknowledgement(node, envelope) {
            return Ruling::HandOver;
        }
        if kind == Kind::AppendAccepted {
            self.readmitted.remove(&peer);
        }

        // A snapshot's connection has no introduction, so the snapshot may come from a run that is not known yet.
        let is_snapshot = envelope.message.body.snapshot().is_some();
        if !is_snapshot || !Safeguard::IntroducesBeforeSnapshots.is_on() {
            self.witness(peer, Kept::by_sender(envelope));
        }
        Ruling::Accept
    }

    /// Among intact disks, a leader of this node's term or a later one has all entries that this node has committed.
    fn would_replace_commits(
        &self,
        node: &Node,
        Envelope { from, message, .. }: &Envelope,
    ) -> bool {
        if self.directory.is_none() || message.term < node.current_term() {
            return false;
        }
        let (mut last, runs) = match &message.body {
            Body::AppendEntries { prev, entries, .. } => (*prev, &entries.runs[..]),
            Body::InstallSnapshot { snapshot } | Body::SnapshotCopy(snapshot) => {
                (snapshot.last, &[][..])
            }
            _ => return false,
        };

        let committed = &self.history.committed;
        let mut contradicts = committed.contradicts(last);
        for run in runs {
            let first = EntryId { term: run.term, index: last.index.next() };
            last = EntryId { term: run.term, index: run.last };
            contradicts |= committed.contradicts(first) || committed.contradicts(last);
        }
        contradicts || self.speakers.get(from) == Some(&Speaker::Diverged)
    }

    pub(super) fn stepped(&mut self, node: &Node) {
        if self.history.committed.extend(node.log(), Kept::by(node).length) {
            self.diverged_leader = None;
        }

        for (peer, Watermark { index, .. }) in Watermark::of_followers(node) {
            // The match index of a readmitted peer may stem from the disk that it has lost.
            if !self.readmitted.contains(&peer) {
                self.witness(peer, Kept::up_to(node.log(), index));
            }
        }
    }

    /// Without a testimony, a peer's packets may belong to any run.
    fn witness(&mut self, peer: NodeId, kept: Kept) {
        let is_known = self.speakers.get(&peer).is_some_and(|it| *it != Speaker::OldCopy);
        if is_known && let Some(mark) = self.history.marks.get_mut(&peer) {
            mark.kept = mark.kept.raised_to(kept);
        }
    }
}

/// Whether this run has started without something that the mark has. A run that the mark already knows
/// proves nothing: it began below the mark, and has raised the mark since.
fn proves_old(mark: &PeerMark, start: &RunStart) -> bool {
    let is_known = [mark.run, mark.earlier_run].contains(&start.number);
    !is_known && start.lacks(mark.kept)
}
