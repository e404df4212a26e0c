//! Learns where clients reach the other members, for `serve/sentinel.rs`, and passes on what
//! `serve/seekers.rs` needs.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use axum::http::StatusCode;
use quorate::NodeId;
use quorate::tcp::{Incarnation, LinkState};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout, timeout_at};

use super::nodes::{AdminRequest, MOST_SEEKERS};
use super::report::NodeReport;
use super::{Admin, PATIENCE, Refused};
use crate::serve::seekers::{AskedAt, SHARING};
use crate::serve::sentinel::{ClientAddress, Discovery, MemberCounts};

/// The time between two looks at the members and their connections.
const LOOK: Duration = Duration::from_millis(250);

/// What this node knows of the other members' addresses for clients.
#[derive(Default)]
struct AddressSearch {
    /// With the run of the member that gave the address.
    known: BTreeMap<NodeId, (Incarnation, String)>,
    /// The run of each member whose answer is awaited.
    asked: BTreeMap<NodeId, Incarnation>,
    questions: JoinSet<(NodeId, Option<String>)>,
}

impl AddressSearch {
    fn take_answers(&mut self) {
        while let Some(Ok((id, answer))) = self.questions.try_join_next() {
            if let (Some(run), Some(address)) = (self.asked.remove(&id), answer) {
                self.known.insert(id, (run, address));
            }
        }
    }

    /// Whether the member is connected, and has given its address in its present run. Asks it otherwise.
    fn refresh(&mut self, admin: &Arc<Admin>, id: NodeId, link: Option<&LinkState>) -> bool {
        let Some(&LinkState::Connected(run)) = link else { return false };

        let is_current = self.known.get(&id).is_some_and(|(known, _)| *known == run);
        if !is_current && !self.asked.contains_key(&id) {
            self.asked.insert(id, run);
            self.questions.spawn(Arc::clone(admin).ask_address(id));
        }
        is_current
    }
}

impl Admin {
    /// Runs until the node stops. A member's address changes only at its start, so each run is asked once.
    pub(crate) async fn discover_members(self: Arc<Admin>) {
        let mut search = AddressSearch::default();
        while let Ok(status) = self.node.status().await {
            search.take_answers();
            search.known.retain(|id, _| status.configuration.is_member(*id));

            let peers = self.network.status().peers;
            let old_copies = self.node.old_copies();
            let own = ClientAddress { address: self.clients.clone(), is_up: true };
            let mut members = BTreeMap::from([(status.id, own)]);
            for id in status.configuration.members().filter(|id| *id != status.id) {
                let is_current = search.refresh(&self, id, peers.get(&id).map(|peer| &peer.link));
                let is_up = is_current && !old_copies.contains(&id);
                if let Some((_, address)) = search.known.get(&id) {
                    members.insert(id, ClientAddress { address: address.clone(), is_up });
                }
            }

            let is_member = status.configuration.is_member(status.id) && !self.node.is_removed();
            let all = if is_member { status.configuration.members().count() } else { 0 };
            let unreachable = all.saturating_sub(members.values().filter(|it| it.is_up).count());

            self.proposals.discovery.counts.send_replace(MemberCounts { all, unreachable });
            self.proposals.discovery.members.send_replace(members);
            self.proposals.announce_masters();
            sleep(LOOK).await;
        }
    }

    /// Tells each member where Sentinel clients are, because they connect to it. Runs until the node stops.
    pub(crate) async fn share_seekers(self: Arc<Admin>) {
        let Discovery { seekers, members, .. } = &self.proposals.discovery;
        let mut changes = seekers.changes.subscribe();
        let mut told = BTreeMap::new();
        let mut questions = JoinSet::new();

        loop {
            let _ = timeout(LOOK, changes.changed()).await;
            let count = *changes.borrow_and_update();
            if seekers.addresses().is_empty() {
                continue;
            }

            let view = self.node.view();
            let mut peers = self.network.status().peers;
            peers.retain(|id, _| members.borrow().contains_key(id));
            told.retain(|id, _| peers.contains_key(id));

            for (id, peer) in peers {
                let LinkState::Connected(run) = peer.link else { continue };
                // A node of release 5 listens only while it leads.
                let news = (run, count, view.term, view.leader);
                if told.insert(id, news) != Some(news) {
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
        // Every release adds a part to the list that it has.
        for part in self.proposals.discovery.seekers.newest().chunks(MOST_SEEKERS) {
            let told = timeout(PATIENCE, self.tell_part(id, part)).await;
            if !matches!(told, Ok(Ok(()))) {
                return Some(id);
            }
        }
        None
    }

    /// Tries the form of this release, then that of release 6, and then that for a leader of release 5.
    async fn tell_part(&self, id: NodeId, seekers: &[(IpAddr, AskedAt)]) -> Result<(), Refused> {
        let without_readers = seekers.iter().map(|&(it, at)| (it, at.min(AskedAt::SentinelPort)));
        let mut forms = vec![
            AdminRequest::SeekersByPort(seekers.to_vec()),
            AdminRequest::SeekersByPort(without_readers.collect()),
        ];
        if self.node.view().leader == Some(id) {
            forms.push(AdminRequest::Seekers(seekers.iter().map(|(it, _)| *it).collect()));
        }

        for request in forms {
            match self.ask_other(id, &request).await {
                // The member cannot read this form.
                Err(Refused(StatusCode::CONFLICT, _)) => {}
                answer => return answer,
            }
        }
        Ok(())
    }

    async fn ask_address(self: Arc<Admin>, id: NodeId) -> (NodeId, Option<String>) {
        let report =
            timeout(PATIENCE, self.ask_other::<NodeReport>(id, &AdminRequest::Report)).await;
        (id, report.ok().and_then(Result::ok).map(|report| report.clients))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::serve::seekers::Seekers;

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
