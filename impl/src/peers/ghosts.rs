//! Recognises nodes that have lost what they promised: those on an old copy of their directory, and those
//! whose id another member has met with another directory.
//!
//! Each node remembers a [`Watermark`] for each peer. A peer that starts a new run below that watermark is on
//! an old copy. The node drops its packets and tells it so. The peer saves the verdict, drops all packets
//! itself, and tells the nodes that had no watermark. The present directory is accepted again at any time.

use std::collections::{BTreeMap, BTreeSet};

use quorate_spec::NodeId;
use quorate_spec::watermark::Watermark;
use tracing::error;

use super::book::{AddressBook, BookState};
use super::files::HISTORY;
use super::founding::DirectoryMatch;
use super::history::{PeerHistory, PeerMark};
use super::register::{DirectoryId, NotNoted};
use super::testimony::{NodeRun, OldRun, Testimony};

/// What an operator has to do about a node on an old copy.
pub(crate) const REMEDY: &str = "It must not vote, so it takes no part in the cluster. Put its present \
    directory back, or remove the node from the cluster and add one with a new id on an empty directory";

/// The most entries of one peer's register that a node keeps.
const MOST_HEARSAY: usize = 2048;

/// What a node knows of old copies and lost ids.
#[derive(Debug, Default)]
pub(super) struct Ghosts {
    pub(super) history: PeerHistory,
    /// What the file has.
    saved: PeerHistory,
    /// Whether the history should be saved now, and not with the next periodic save.
    is_urgent: bool,
    /// This node's run. `None` while no node runs on the transport.
    run: Option<NodeRun>,
    /// The peers whose latest introduction had a testimony, and whether it came from an old copy.
    speakers: BTreeMap<NodeId, bool>,
    old_runs: BTreeMap<NodeId, OldRun>,
    /// For each peer, the accepted run before the latest one. If it speaks again, two processes run side by
    /// side. It began below the present watermark, but has lost nothing.
    earlier_runs: BTreeMap<NodeId, u64>,
    /// The peers that were last heard on another directory than the cluster knows.
    pub(super) emptied: BTreeSet<NodeId>,
    /// Whether this node is an old copy whose original runs. It then connects to no peer, because each
    /// connection would displace one of the original.
    pub(super) has_original: bool,
}

impl Ghosts {
    pub(super) fn new(saved: PeerHistory, history: PeerHistory) -> Ghosts {
        Ghosts { history, saved, ..Ghosts::default() }
    }

    pub(super) fn is_old_copy(&self, peer: NodeId) -> bool {
        self.speakers.get(&peer) == Some(&true)
    }

    /// The nodes on old copies, which may include this one.
    pub(super) fn old_copies(&self, me: NodeId) -> BTreeSet<NodeId> {
        let peers = self.speakers.keys().copied().filter(|id| self.is_old_copy(*id));
        peers.chain(self.history.is_old_copy.then_some(me)).collect()
    }

    /// The peer's connection has ended, so its watermark is final for this run.
    pub(super) fn disconnected(&mut self, peer: NodeId, is_named: bool) {
        self.is_urgent = true;
        if !is_named {
            self.history.hearsay.remove(&peer);
        }
    }

    /// The peer sends no testimony.
    pub(super) fn says_nothing(&mut self, peer: NodeId) {
        self.speakers.remove(&peer);
    }

    /// Judges a peer's run. Returns the watermark that it lacks, if the run is newly found on an old copy.
    fn judge(&mut self, peer: NodeId, directory: u64, said: &Testimony) -> Option<Watermark> {
        let NodeRun { number, at_start, kept } = said.run;
        let mark = self.history.marks.entry(peer).or_default();
        if mark.directory != directory {
            *mark = PeerMark { directory, ..PeerMark::default() };
        }
        let is_known = mark.run == number || self.earlier_runs.get(&peer) == Some(&number);
        let is_old = said.is_old_copy || !is_known && at_start.is_below(mark.kept);
        self.speakers.insert(peer, is_old);
        if !is_old {
            if mark.run != number {
                self.earlier_runs.insert(peer, mark.run);
            }
            (mark.run, mark.kept) = (number, mark.kept.raised_to(kept));
            self.old_runs.entry(peer).and_modify(|old| old.has_original = true);
            return None;
        }
        let is_new = self.old_runs.get(&peer).is_none_or(|old| old.number != number);
        is_new.then(|| {
            self.old_runs.insert(peer, OldRun { number, has_original: false });
            mark.kept
        })
    }

    /// Takes in a peer's verdict on this node. Returns whether it is news.
    fn accept(&mut self, verdict: Option<&OldRun>) -> bool {
        let is_own = |old: &&OldRun| self.run.is_some_and(|run| run.number == old.number);
        let Some(old) = verdict.filter(is_own) else { return false };
        (self.has_original, self.is_urgent) = (self.has_original || old.has_original, true);
        !std::mem::replace(&mut self.history.is_old_copy, true)
    }
}

impl AddressBook {
    /// A node begins this run on the transport.
    pub(crate) fn begin_run(&self, run: NodeRun) {
        if self.change(|BookState { ghosts, .. }| {
            ghosts.run = Some(run);
            ghosts.history.is_old_copy
        }) {
            self.warn_of_own_copy(None);
        }
    }

    /// This node's disk keeps this for good.
    pub(crate) fn report(&self, kept: Watermark) {
        self.change(|state| state.ghosts.run.iter_mut().for_each(|run| run.kept = kept));
    }

    /// The peer's packets show that its disk keeps this for good.
    pub(crate) fn witness(&self, peer: NodeId, kept: Watermark) {
        let Ghosts { history, speakers, .. } = &mut self.read().ghosts;
        // Without a testimony, the packets may belong to any run.
        let is_known = speakers.get(&peer) == Some(&false);
        if let Some(mark) = history.marks.get_mut(&peer).filter(|_| is_known) {
            mark.kept = mark.kept.raised_to(kept);
        }
    }

    pub(super) fn testimony(&self) -> Option<Testimony> {
        let met = self.register().directories();
        let Ghosts { history, run, old_runs, .. } = &self.read().ghosts;
        let (is_old_copy, old_copies) = (history.is_old_copy, old_runs.clone());
        Some(Testimony { run: (*run)?, is_old_copy, old_copies, met })
    }

    /// Takes in the testimony of a verified peer. An old copy is believed nothing.
    pub(super) fn examine(&self, peer: NodeId, said: Option<Testimony>) {
        let Some(said) = said else { return self.change(|it| it.ghosts.says_nothing(peer)) };
        let (me, register) = (self.me(), self.register());
        let differs = |(id, directory): &(&NodeId, &u64)| {
            **id != me
                && register.judge(**id, DirectoryId::new(**directory)) != DirectoryMatch::Same
        };
        let hearsay: BTreeMap<_, _> =
            said.met.iter().filter(differs).take(MOST_HEARSAY).map(|(id, it)| (*id, *it)).collect();
        let directory = register.directory_of(peer);
        let (lost, is_accused) = self.change(|BookState { ghosts, routes, .. }| {
            // A node without a directory starts empty each time.
            let lost = directory.and_then(|it| ghosts.judge(peer, it.0.get(), &said));
            if ghosts.is_old_copy(peer) {
                return (lost, false);
            }
            let before = match hearsay.is_empty() {
                true => ghosts.history.hearsay.remove(&peer),
                false => ghosts.history.hearsay.insert(peer, hearsay.clone()),
            };
            ghosts.is_urgent |= before.unwrap_or_default() != hearsay;
            (lost, routes.is_named(peer) && ghosts.accept(said.old_copies.get(&me)))
        });
        if let Some(had) = lost {
            let has = said.run.at_start;
            error!(
                node = %me, %peer, had_term = had.term.0, had_entries = had.index.0,
                has_term = has.term.0, has_entries = has.index.0,
                "this peer runs on an old copy of its directory: entries or votes that it has \
                 acknowledged are gone. {REMEDY}"
            );
        }
        if is_accused {
            self.warn_of_own_copy(Some(peer));
        }
    }

    fn warn_of_own_copy(&self, noticed_by: Option<NodeId>) {
        error!(
            node = %self.me(), noticed_by = noticed_by.map(|id| id.0),
            "this node runs on an old copy of its directory: entries or votes that it has \
             acknowledged are gone. {REMEDY}"
        );
    }

    /// A member that has met this id with another directory.
    pub(super) fn knows_as_lost(
        &self,
        id: NodeId,
        directory: Option<DirectoryId>,
    ) -> Option<NodeId> {
        let BookState { ghosts, routes, .. } = &*self.read();
        let is_other = |it: &u64| DirectoryId::new(*it) != directory;
        let met =
            |peer: &&NodeId| ghosts.history.hearsay.get(peer)?.get(&id).filter(|it| is_other(it));
        routes.members.iter().flatten().find(|peer| met(peer).is_some()).copied()
    }

    /// Why this node, which was met already, must not become a member.
    pub(crate) fn objection_to(&self, id: NodeId) -> Option<String> {
        if self.read().ghosts.is_old_copy(id) {
            return Some(format!(
                "node {id} runs on an old copy of its directory: add a node with a new id, on an empty \
                 directory"
            ));
        }
        let directory = DirectoryId::new(*self.register().directories().get(&id)?);
        let is_emptied = self.read().ghosts.emptied.contains(&id);
        let member = self.knows_as_lost(id, directory).or(is_emptied.then_some(self.me()))?;
        Some(format!(
            "node {member} has met node {id} with another data directory, so this id has lost its \
             votes: add the node under a new id, with an empty directory"
        ))
    }

    /// Whether the history differs from its file. With `only_urgent`, rising watermarks do not count.
    pub(crate) fn has_unsaved_history(&self, only_urgent: bool) -> bool {
        let Ghosts { history, saved, is_urgent, .. } = &self.read().ghosts;
        (*is_urgent || !only_urgent) && history != saved
    }

    /// Saves the history if it has changed, and waits for the disk.
    pub(crate) fn save_history(&self) -> Result<(), NotNoted> {
        let changed = {
            let Ghosts { history, saved, is_urgent, .. } = &mut self.read().ghosts;
            *is_urgent = false;
            (history != saved).then(|| history.clone())
        };
        let Some(history) = changed else { return Ok(()) };
        self.register().save(HISTORY, &history.print())?;
        self.read().ghosts.saved = history;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use quorate_spec::{Index, Term};

    use super::*;

    #[test]
    fn a_copy_that_passes_for_new_does_not_make_its_running_original_old() {
        let mut ghosts = Ghosts::default();
        let mut is_old = |number, at_start, kept| {
            let [at_start, kept] =
                [at_start, kept].map(|index| Watermark { term: Term(1), index: Index(index) });
            let (run, (old_copies, met)) = (NodeRun { number, at_start, kept }, Default::default());
            ghosts.judge(NodeId(3), 7, &Testimony { run, is_old_copy: false, old_copies, met });
            ghosts.is_old_copy(NodeId(3))
        };
        assert!(!is_old(1, 0, 8));
        assert!(!is_old(2, 9, 9), "the copy has all that this node has heard of");
        assert!(!is_old(1, 0, 18), "the original still runs");
        assert!(is_old(3, 9, 9), "the copy starts again");
    }
}
