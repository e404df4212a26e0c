//! Takes the directories of a node's future members from the cluster.
//!
//! A node that joins or lags may meet an emptied server before it knows that the id has a past. So its own first
//! meeting counts less than a member's word, until the id is in its configuration. A leader's introduction comes
//! before its entries, so the register is right by the time the node counts that id's votes.

use quorate_spec::{Index, NodeId};
use tracing::warn;

use super::book::{AddressBook, BookState};
use super::introduction::Introduction;
use super::register::{DirectoryId, NotNoted};
use super::testimony::Directories;
use crate::runtime::safeguards::Safeguard;

/// No peer's word makes the register longer than this.
const MOST_RECORDS: usize = 2048;

impl AddressBook {
    /// The directories in this introduction that the register must have before the node takes the peer's packets.
    pub(crate) fn directories_to_adopt(&self, from: NodeId, said: &Introduction) -> Directories {
        let register = self.register();
        let is_believed = register.is_on_disk() && Safeguard::AdoptsDirectories.is_on();
        let testimony = said.testimony.as_ref().filter(|it| is_believed && !it.is_old_copy);
        let Some(testimony) = testimony else { return Directories::new() };
        let (saved, mut news) = (register.directories(), testimony.met.clone());
        // `nodes` has the peer's members, so a peer that has not joined yet names nobody.
        news.retain(|id, directory| {
            let is_third = said.nodes.contains_key(id) && ![self.me(), from].contains(id);
            is_third && saved.get(id) != Some(directory) && !register.is_founder(*id)
        });
        let BookState { routes, ghosts, .. } = &*self.read();
        news.retain(|id, _| {
            let is_future = routes.members.as_ref().is_some_and(|members| !members.contains(id));
            let has_served =
                ghosts.history.marks.get(id).is_some_and(|it| it.kept.index > Index::ZERO);
            is_future && !has_served
        });
        news.into_iter().take(MOST_RECORDS.saturating_sub(saved.len())).collect()
    }

    /// Saves these directories, and waits for the disk.
    pub(crate) fn adopt(&self, directories: &Directories) -> Result<(), NotNoted> {
        for id in self.register().adopt(directories)? {
            warn!(
                node = %self.me(), peer = %id,
                "the cluster knows this peer with another data directory, so this node refuses the one that it has met"
            );
            self.change(|BookState { routes, ghosts, .. }| {
                routes.learned.remove(&id);
                ghosts.emptied.insert(id);
            });
        }
        Ok(())
    }

    /// Whether the register has another directory for this peer by now. Its connections must end then.
    pub(crate) fn has_disowned(&self, id: NodeId, directory: Option<DirectoryId>) -> bool {
        self.register().judge(id, directory) == super::founding::DirectoryMatch::Other
    }
}
