//! Gives the protocol's messages their contents, and passes them to the outbox.
//!
//! A step returns its replies among its effects. The driver asks for requests afterwards, one at a time, because
//! only the driver knows how much fits into each.

use quorate_spec::{Body, Entries, EntryId, Instant, Limit, NodeId, Outgoing};

use super::Driver;
use super::snapshots::SnapshotEvent;
use super::upkeep::snapshot_work::sendable;
use crate::driver::errors::StopReason;
use crate::driver::outbox::RequestContents;
use crate::runtime::host::NodeHost;
use crate::storage::fetches::Consumer;
use crate::storage::record::{Content, Record};
use crate::storage::state::StateBytes;

impl<H: NodeHost> Driver<H> {
    /// Sends every request that is due.
    pub(super) fn transmit(&mut self, now: Instant) -> Result<(), StopReason> {
        self.fetches.release(&self.node);

        for peer in self.protocol.recipients(&self.node) {
            if self.members.agreement.has_old_copy(self.node.id(), peer) {
                self.drop_request(peer, now)?;
                continue;
            }
            while let Some((request, contents)) = self.next_request(peer, now)? {
                self.send_request(peer, request, contents)?;
            }
        }
        Ok(())
    }

    /// Asks the protocol for its next request to this peer. Starts to fetch what the request needs and memory
    /// does not have.
    fn next_request(
        &mut self,
        peer: NodeId,
        now: Instant,
    ) -> Result<Option<(Outgoing, RequestContents)>, StopReason> {
        let base = self.node.log().base();
        let may_offer =
            self.snapshots.may_offer(peer, &self.node, self.members.agreement.book.is_some());
        let may_offer = may_offer && !self.delivery.state_differs();
        let snapshot = || if may_offer { sendable(&*self.storage, base) } else { None };
        let in_memory = self.fetches.in_memory(Consumer::Peer(peer), &*self.storage);
        let room = self.outbox.room(peer, in_memory, &self.limits, &snapshot);

        let request = self.protocol.poll_transmit(&mut self.node, peer, now, &room);
        self.verifier.poll(now, &self.node, request.as_ref())?;

        // The room has collected the contents while the protocol asked it what fits.
        let contents = room.found();
        if let Some(first) = contents.want {
            self.fetches.begin(Consumer::Peer(peer), first, &*self.storage);
        }
        Ok(request.map(|request| (request, contents)))
    }

    fn send_request(
        &mut self,
        peer: NodeId,
        request: Outgoing,
        contents: RequestContents,
    ) -> Result<(), StopReason> {
        if matches!(request.message.body, Body::InstallSnapshot { .. }) {
            self.tell_snapshots(SnapshotEvent::Offered(peer))?;
            self.send_snapshot(request, contents.state.as_ref());
        } else {
            self.outbox.post(request, contents.records, None);
        }
        Ok(())
    }

    /// A request that is not to be sent must still be taken, or it would stay due.
    fn drop_request(&mut self, peer: NodeId, now: Instant) -> Result<(), StopReason> {
        let no_room = Limit { entries: 0 };
        let request = self.protocol.poll_transmit(&mut self.node, peer, now, no_room);
        self.verifier.poll(now, &self.node, request.as_ref())
    }

    /// Sends a message of a step, now or as soon as the write that it depends on is durable. `snapshot` is the
    /// one that came with the step's input.
    pub(super) fn send(&mut self, outgoing: Outgoing, snapshot: Option<&StateBytes>) {
        let records = match &outgoing.message.body {
            Body::InstallSnapshot { .. } | Body::SnapshotCopy(_) => {
                return self.send_snapshot(outgoing, snapshot);
            }
            Body::AppendEntries { prev, entries, .. } => {
                entries.ids(prev.index).map(|id| self.record_of(id, entries)).collect()
            }
            _ => Some(Vec::new()),
        };

        match records {
            Some(records) => self.outbox.post(outgoing, records, None),
            None => self.count_dropped(),
        }
    }

    /// The record for one of these entries, unless it would have to come from the disk.
    fn record_of(&self, id: EntryId, entries: &Entries) -> Option<Record> {
        // A removed server gets the entry that removes it, which may be long out of memory.
        if entries.configurations.iter().any(|(at, _)| *at == id.index) {
            return Some(Record { id, content: Content::Configuration });
        }
        self.storage.read(id).here()
    }

    fn send_snapshot(&mut self, sent: Outgoing, bytes: Option<&StateBytes>) {
        if self.delivery.state_differs() {
            return self.count_dropped();
        }
        if let Some(bytes) = bytes {
            self.upkeep.sent.insert(sent.to, bytes.damage());
        }
        self.outbox.post(sent, Vec::new(), bytes.cloned());
    }

    /// Counts a message that the node has dropped, on its way in or out.
    pub(super) fn count_dropped(&self) {
        self.observer.metrics.dropped.inc();
    }
}
