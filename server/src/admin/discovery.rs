//! Tells the other members which machines have Sentinel clients, for `serve/seekers.rs`.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use quorate::NodeId;
use quorate::tcp::LinkState;
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout, timeout_at};

use super::nodes::{AdminRequest, MOST_SEEKERS};
use super::{Admin, PATIENCE};
use crate::serve::seekers::SHARING;

/// The time between two looks at the members and their connections.
const LOOK: Duration = Duration::from_millis(250);

impl Admin {
    /// Tells each member where Sentinel clients are, because they connect to it. Runs until the node stops.
    pub(crate) async fn share_seekers(self: Arc<Admin>) {
        let seekers = &self.proposals.sentinel.seekers;
        let mut changes = seekers.changes.subscribe();
        let mut told = BTreeMap::new();
        let mut questions = JoinSet::new();

        loop {
            let _ = timeout(LOOK, changes.changed()).await;
            let count = *changes.borrow_and_update();
            if seekers.addresses().is_empty() {
                continue;
            }

            let Ok(status) = self.node.status().await else { return };
            let mut peers = self.network.status().peers;
            peers.retain(|id, peer| {
                status.configuration.is_member(*id) && matches!(peer.link, LinkState::Connected(_))
            });
            // A member that was out of reach may have missed the clients of a node that has failed since.
            told.retain(|id, _| peers.contains_key(id));

            for (id, peer) in peers {
                let LinkState::Connected(run) = peer.link else { continue };
                if told.insert(id, (run, count)) != Some((run, count)) {
                    questions.spawn(Arc::clone(&self).tell_seekers(id));
                }
            }

            let end = Instant::now() + SHARING;
            while let Ok(Some(Ok(untold))) = timeout_at(end, questions.join_next()).await {
                told.retain(|id, _| Some(*id) != untold);
            }
            seekers.shared.send_replace(count);
        }
    }

    /// Returns the id if the member has to be told again.
    async fn tell_seekers(self: Arc<Admin>, id: NodeId) -> Option<NodeId> {
        for part in self.proposals.sentinel.seekers.newest().chunks(MOST_SEEKERS) {
            let request = AdminRequest::SeekersByPort(part.to_vec());
            if !matches!(timeout(PATIENCE, self.ask_other(id, &request)).await, Ok(Ok(()))) {
                return Some(id);
            }
        }
        None
    }
}

#[cfg(test)]
mod tests {
    use std::net::IpAddr;

    use super::*;
    use crate::serve::seekers::{AskedAt, Seekers};

    const READER: AskedAt = AskedAt::SentinelPortForReplicas;

    /// No address has a longer text.
    fn machine(number: u16) -> IpAddr {
        IpAddr::from([0xf000 | number; 8])
    }

    fn full_list() -> Seekers {
        let seekers = Seekers::default();
        seekers.addresses().extend((0..4_096).map(|number| (machine(number), READER)));
        seekers
    }

    #[test]
    fn each_part_of_a_full_list_fits_into_a_request() -> serde_json::Result<()> {
        let newest = full_list().newest();
        assert_eq!(newest.last(), Some(&(machine(4_095), READER)));

        for part in newest.chunks(MOST_SEEKERS) {
            let request = serde_json::to_vec(&AdminRequest::SeekersByPort(part.to_vec()))?;
            assert!(request.len() <= 64 << 10, "{} bytes", request.len());
        }
        Ok(())
    }

    #[test]
    fn a_full_list_does_not_evict_the_newest_address_of_its_receiver() {
        let receiver = full_list();
        let own = IpAddr::from([127, 0, 0, 2]);
        receiver.add(own, READER);

        for (address, at) in full_list().newest() {
            receiver.add(address, at);
        }
        assert!(receiver.addresses().contains(&(own, READER)));
    }
}
