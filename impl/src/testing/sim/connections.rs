//! Connects simulated nodes as the TCP transport does: only at the right address, after a handshake, and
//! with an introduction in front of the packets. The register and the address book are the real ones, on
//! the simulated disk.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard};

use quorate_spec::NodeId;

use super::network::SimNetwork;
use crate::peers::addresses::Addresses;
use crate::peers::book::Hearing;
use crate::peers::introduction::Introduction;
use crate::peers::meeting::{Meeting, OpenedBy};
use crate::peers::{AddressBook, Register};
use crate::runtime::lock::lock;

/// Where each server is, and which connections are open.
#[derive(Default)]
pub(super) struct SimConnections(Mutex<Links>);

#[derive(Default)]
struct Links {
    /// How often each server has moved.
    moves: BTreeMap<NodeId, u64>,
    running: BTreeMap<NodeId, AddressBook>,
    open: BTreeMap<(NodeId, NodeId), Connection>,
}

struct Connection {
    _hearing: Hearing,
    /// The sender's last introduction, and the count of its book's changes then.
    said: (Option<Introduction>, u64),
}

fn address(id: NodeId, moves: u64) -> String {
    format!("node-{id}:{}", 7000 + moves)
}

impl SimConnections {
    /// A node starts. Its list has its own address, and the first addresses of these nodes.
    pub(super) fn start(
        &self,
        id: NodeId,
        register: Register,
        listed: impl Iterator<Item = NodeId>,
    ) -> AddressBook {
        let own = (id, self.address(id));
        let list = Addresses::new(listed.map(|id| (id, address(id, 0))).chain([own]));
        let book = AddressBook::open(id, register, &list);
        self.lock().running.insert(id, book.clone());
        book
    }

    pub(super) fn stop(&self, id: NodeId) {
        let mut links = self.lock();
        links.running.remove(&id);
        links.open.retain(|(from, to), _| ![*from, *to].contains(&id));
    }

    /// From its next start, the server listens at another address.
    pub(super) fn relocate(&self, id: NodeId) {
        *self.lock().moves.entry(id).or_default() += 1;
    }

    pub(super) fn address(&self, id: NodeId) -> String {
        self.lock().address(id)
    }

    /// Whether a packet can leave for this node. The latest introduction arrives before it.
    pub(super) fn carries(&self, from: NodeId, to: NodeId, network: &SimNetwork) -> bool {
        !network.is_cut(from, to) && self.lock().introduce(from, to)
    }

    /// Each node ends the connections that it no longer wants, and tries to open those that it lacks.
    pub(super) fn dial(&self, network: &SimNetwork) {
        let mut links = self.lock();
        for (from, book) in links.running.clone() {
            let mut wanted = book.wanted();
            wanted.retain(|to, addresses| {
                addresses.contains(&links.address(*to)) && !network.is_cut(from, *to)
            });
            links.open.retain(|link, _| link.0 != from || wanted.contains_key(&link.1));
            for to in wanted.into_keys() {
                if !links.open.contains_key(&(from, to)) {
                    links.connect(from, to);
                }
                links.introduce(from, to);
            }
            save(&book);
        }
    }

    /// Each running node saves what it remembers of its peers' disks.
    #[cfg(test)]
    pub(super) fn save_histories(&self) {
        self.lock().running.values().for_each(|book| _ = book.save_history());
    }

    fn lock(&self) -> MutexGuard<'_, Links> {
        lock(&self.0)
    }
}

impl Links {
    fn address(&self, id: NodeId) -> String {
        address(id, self.moves.get(&id).copied().unwrap_or(0))
    }

    fn connect(&mut self, from: NodeId, to: NodeId) {
        let (Some(caller), Some(callee)) = (self.running.get(&from), self.running.get(&to)) else {
            return;
        };
        let connected = handshake((from, caller), (to, callee));
        caller.attempted(to, &self.address(to), connected.map(|()| true).ok_or_else(String::new));
        if connected.is_some() {
            self.open.insert(
                (from, to),
                Connection { _hearing: callee.hear(from, true), said: (None, 0) },
            );
        }
    }

    /// Returns whether there is a connection.
    fn introduce(&mut self, from: NodeId, to: NodeId) -> bool {
        let Some(Connection { said, .. }) = self.open.get_mut(&(from, to)) else { return false };
        let (sender, receiver) = (&self.running[&from], &self.running[&to]);
        let changes = sender.changes();
        if std::mem::replace(&mut said.1, changes) != changes {
            let introduction = sender.introduction();
            if said.0.replace(introduction.clone()).as_ref() != Some(&introduction) {
                receiver.learn(from, introduction);
                save(receiver);
            }
        }
        true
    }
}

/// After a failure, the node goes on with the addresses in its memory.
fn save(book: &AddressBook) {
    if book.is_unsaved() {
        let _ = book.save();
    }
}

/// The steps of `tcp/link.rs` and `tcp/incoming.rs`. `None` if one side refuses.
fn handshake(
    (from, caller): (NodeId, &AddressBook),
    (to, callee): (NodeId, &AddressBook),
) -> Option<()> {
    let answer = meet(callee, (from, caller), OpenedBy::In)?;
    meet(caller, (to, callee), OpenedBy::Out)?;
    if answer == Meeting::NotMet {
        return None;
    }
    caller.register().confirmed_by(to, callee.register().founders()).ok()?;
    [caller, callee].iter().all(|book| book.register().missing_founders().is_empty()).then_some(())
}

fn meet(own: &AddressBook, (id, other): (NodeId, &AddressBook), way: OpenedBy) -> Option<Meeting> {
    let (directory, founders) = (other.register().own(), other.register().founders());
    match own.meeting((id, directory, founders), way) {
        Meeting::First => own.register().meet(id, directory).ok().map(|_| Meeting::First),
        meeting @ (Meeting::Again | Meeting::NotMet) => Some(meeting),
        _ => None,
    }
}
