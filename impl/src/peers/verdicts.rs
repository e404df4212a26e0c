//! Runs a node's [`Admission`](super::admission::Admission) under the lock of its address book, logs the verdicts,
//! and saves the history.

use quorate_spec::NodeId;
use tracing::{error, warn};

use super::admission::{AdmissionEvent, Notice, Rejection, Ruling};
use super::book::{AddressBook, BookState};
use super::files::{EVIDENCE, HISTORY};
use super::register::{DirectoryId, NotNoted};
use crate::runtime::advice::RECOVER;

/// What an operator has to do about a node on an old copy. Both that node and its peers log this.
pub(crate) const REMEDY: &str = "It must not vote, so it takes no part in the cluster. Put back the \
    directory that it used before the copy, and keep both. If that directory is lost, replace the old copy \
    under a new id, but only while a majority runs with the right data";

impl AddressBook {
    /// Takes a step with the latest register, and wakes all who watch the book.
    pub(crate) fn admit(&self, event: AdmissionEvent<'_>) -> Ruling {
        let mut notices = Vec::new();
        let ruling = self.change(|BookState { admission, .. }| {
            admission.step(AdmissionEvent::Recorded(&self.register().notes()), &mut notices);
            admission.step(event, &mut notices)
        });
        notices.into_iter().for_each(|notice| self.announce(notice));
        ruling
    }

    /// The same for the driver's packets and steps, which need no register and are too frequent to wake anybody.
    pub(crate) fn admit_quietly(&self, event: AdmissionEvent<'_>) -> Ruling {
        let mut notices = Vec::new();
        let ruling = self.read().admission.step(event, &mut notices);
        notices.into_iter().for_each(|notice| self.announce(notice));
        ruling
    }

    fn announce(&self, notice: Notice) {
        let node = self.me();
        match notice {
            Notice::NewReport => self.change(|_| ()),
            Notice::OldCopy { peer, had, has } => error!(
                %node, %peer, had_term = had.term.0, had_entries = had.length.0,
                has_term = has.term.0, has_entries = has.length.0,
                "this peer runs on an old copy of its directory: entries or votes that it has \
                 acknowledged are gone. {REMEDY}. {RECOVER}"
            ),
            Notice::OwnCopy { noticed_by } => error!(
                %node, noticed_by = noticed_by.map(|id| id.0),
                "this node runs on an old copy of its directory: entries or votes that it has \
                 acknowledged are gone. {REMEDY}. {RECOVER}"
            ),
            Notice::Twin(peer) => warn!(
                %node, %peer,
                "two processes run under the id of this peer, on copies of one directory. This node \
                 refuses the later one. Stop the one that was started by mistake, and keep both \
                 directories"
            ),
            Notice::OwnTwin { noticed_by } => error!(
                %node, %noticed_by,
                "this node runs on an old copy of its directory, because the original still runs at \
                 another address. It gives up its connections. Stop this process"
            ),
            Notice::Emptied(peer) => {
                self.change(|state| state.routes.learned.remove(&peer));
                warn!(
                    %node, %peer,
                    "the cluster knows this peer with another data directory, so this node refuses the one that it has met"
                );
            }
            Notice::Diverged(leader) => error!(
                %node, %leader,
                "the leader lacks entries that this node has committed, so a node that had lost data \
                 has voted. This node keeps its log, and takes no entries from that leader. Stop \
                 this node, and recover the acknowledged writes from its directory"
            ),
        }
    }

    /// Why the open connections with this peer must end, if they must.
    pub(crate) fn disowns(&self, id: NodeId, directory: Option<DirectoryId>) -> Option<Rejection> {
        self.read().admission.disowns(id, directory)
    }

    /// Takes in a change of the register that no ruling has caused.
    pub(crate) fn follow_register(&self) {
        self.admit(AdmissionEvent::Recorded(&self.register().notes()));
    }

    pub(crate) fn diverged_leader(&self) -> Option<NodeId> {
        self.read().admission.diverged_leader()
    }

    /// Why this node, which was met already, must not become a member.
    pub(crate) fn objection_to(&self, id: NodeId) -> Option<String> {
        let admission = &self.read().admission;
        if admission.is_old_copy(id) {
            return Some(format!(
                "node {id} runs on an old copy of its directory. Check its mount and its path, and \
                 keep the directory. If this cluster serves the right data, add the node under a new \
                 id, on a new directory"
            ));
        }

        let witness = admission.witness_of_loss(id)?;
        Some(format!(
            "node {witness} has met node {id} with another data directory. Check the mount and the \
             path at both nodes, and keep all directories. If this cluster serves the right data, add \
             node {id} under a new id, on a new directory"
        ))
    }

    /// Whether the history differs from its files. With `only_urgent`, rising evidence counts only after the end
    /// of a connection.
    pub(crate) fn has_unsaved_history(&self, only_urgent: bool) -> bool {
        let BookState { admission, saved_history, has_lost_connection, .. } = &*self.read();
        if only_urgent && !has_lost_connection {
            admission.history.is_urgent_after(saved_history)
        } else {
            admission.history != *saved_history
        }
    }

    /// Saves the history if it has changed, and waits for the disk.
    pub(crate) fn save_history(&self) -> Result<(), NotNoted> {
        // Under the lock of the files, no older history can overtake a later one.
        let files = self.register().files();

        let mut state = self.read();
        state.has_lost_connection = false;
        let history = state.admission.history.clone();
        let [saved_history, saved_evidence] = state.saved_history.print();
        drop(state);

        let [history_text, evidence_text] = history.print();
        if history_text != saved_history {
            files.save(HISTORY, &history_text)?;
        }
        if evidence_text != saved_evidence {
            files.save(EVIDENCE, &evidence_text)?;
        }

        self.read().saved_history = history;
        Ok(())
    }
}
