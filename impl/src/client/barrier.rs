//! Logs an entry that changes nothing. The nodes that then have it on disk have shown that their disks work.

use quorate_spec::Index;

use super::handle::Handle;
use crate::machine::errors::ProposeError;
use crate::machine::sessions::{self, SessionId};
use crate::storage::record::Payload;

/// Closes a session that cannot exist, because no entry has the index 0. So every release reads this entry.
pub(super) fn entry() -> Payload {
    sessions::close(SessionId(0))
}

impl Handle {
    /// Commits an entry that no state machine sees, and returns its index. This works at every node.
    ///
    /// Use it before you stop a node. A follower whose disk hangs still answers heartbeats, so it looks healthy
    /// while nobody writes. If its [`match_index`](crate::Follower::match_index) reaches this index, it has just
    /// synced its log.
    ///
    /// # Errors
    /// As for [`Handle::propose`]. You can retry after any error.
    pub async fn barrier(&self) -> Result<Index, ProposeError> {
        Ok(self.shared.send_to_leader(entry(), None).await?.entry.index)
    }
}
