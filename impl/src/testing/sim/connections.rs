//! Connects simulated nodes as the TCP transport does: only at the right address, after a handshake, and
//! with an introduction in front of the packets. The handshake, the register and the address book are the
//! real ones, on the simulated disk. Connections open in any order.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard};
use std::task::{Context, Poll, Waker};

use quorate_spec::NodeId;

use super::dice::Dice;
use super::network::SimNetwork;
use crate::peers::addresses::Addresses;
use crate::peers::book::Hearing;
use crate::peers::introduction::Introduction;
use crate::peers::register::NotNoted;
use crate::peers::{AddressBook, Register};
use crate::runtime::lock::lock;
use crate::tcp::greeting::{Greeting, Purpose};
use crate::tcp::peer_verification::{Greeter, meet, take_answer, take_introduction};
use crate::tcp::{ClusterId, Fault, Identity, Incarnation};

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

    /// A server boots on an empty directory, as a node that joins. Only its transport is simulated.
    #[cfg(test)]
    pub(super) fn start_emptied(&self, id: NodeId, listed: impl Iterator<Item = NodeId>) {
        const DIRECTORY: u64 = 99;
        let register = Register::fresh(id, DIRECTORY, Default::default());
        let texts = crate::peers::files::SavedTexts { register, ..Default::default() };
        let register = Register::open(id, DIRECTORY, texts, Box::new(|_, _| Ok(())));
        let register = register.expect("the register is new");
        register.follow_log(crate::peers::tests::empty_node(id).log());
        let book = self.start(id, register, listed);
        book.set_members([].into());
        book.admit(crate::peers::admission::AdmissionEvent::Started(
            &crate::peers::tests::empty_node(id),
            0,
        ));
    }

    #[cfg(test)]
    pub(super) fn is_open(&self, from: NodeId, to: NodeId) -> bool {
        self.lock().open.contains_key(&(from, to))
    }

    /// Whether a connection for a snapshot opens. It carries no introduction.
    pub(super) fn opens(&self, from: NodeId, to: NodeId) -> bool {
        let links = self.lock();
        links.running.get(&from).zip(links.running.get(&to)).is_some_and(|(caller, callee)| {
            caller.addresses(to).contains(&links.address(to))
                && handshake(caller, callee, Purpose::Snapshot).is_some()
        })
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

    /// Each node ends the connections that it no longer wants, and tries to open some that it lacks.
    pub(super) fn dial(&self, network: &SimNetwork, dice: &mut Dice) {
        let mut links = self.lock();
        for (from, book) in links.running.clone() {
            let mut wanted = book.wanted();
            wanted.retain(|to, addresses| {
                addresses.contains(&links.address(*to)) && !network.is_cut(from, *to)
            });
            links.open.retain(|link, _| link.0 != from || wanted.contains_key(&link.1));
            for to in wanted.into_keys() {
                if !links.open.contains_key(&(from, to)) && dice.chance(40) {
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
        let connected = handshake(caller, callee, Purpose::Messages);
        caller.attempted(to, &self.address(to), connected.ok_or_else(String::new));
        if connected.is_some() {
            self.open
                .insert((from, to), Connection { _hearing: callee.hear(from), said: (None, 0) });
        }
    }

    /// Returns whether there is a connection.
    fn introduce(&mut self, from: NodeId, to: NodeId) -> bool {
        let Some(Connection { said, .. }) = self.open.get_mut(&(from, to)) else { return false };
        let (sender, receiver) = (&self.running[&from], &self.running[&to]);
        if sender.has_changed(&mut said.1) {
            let introduction = sender.introduction();
            if said.0.replace(introduction.news()) != said.0 {
                if at_once(take_introduction(receiver, from, introduction)).is_err() {
                    self.open.remove(&(from, to));
                }
                save(receiver);
                let disowns = |one: &NodeId, other: &NodeId| {
                    self.running[one]
                        .disowns(*other, self.running[other].register().own())
                        .is_some()
                };
                self.open.retain(|(from, to), _| !disowns(from, to) && !disowns(to, from));
            }
        }
        self.open.contains_key(&(from, to))
    }
}

/// After a failure, the node goes on with the addresses in its memory.
fn save(book: &AddressBook) {
    if book.is_unsaved() {
        let _ = book.save();
    }
}

/// `None` if one side refuses.
fn handshake(caller: &AddressBook, callee: &AddressBook, purpose: Purpose) -> Option<()> {
    let greeting = Greeting::new(&identity(caller), callee.me(), purpose);
    let [of_caller, of_callee] = [caller, callee].map(|it| Some(it.register().belonging()));
    let verdict = at_once(meet(callee, &greeting.sender, of_caller)).err().map(|it| it.objection);
    let answer = Greeting { verdict, ..Greeting::new(&identity(callee), caller.me(), purpose) };
    at_once(take_answer(caller, &greeting, &answer, of_callee)).ok().map(drop)
}

fn identity(book: &AddressBook) -> Identity {
    let cluster = ClusterId::new("simulated").expect("the name is valid");
    let (directory, founders) = (book.register().own(), book.register().founders());
    Identity { cluster, id: book.me(), incarnation: Incarnation(0), directory, founders }
}

impl Greeter for AddressBook {
    fn book(&self) -> &AddressBook {
        self
    }

    async fn note<T: Send + 'static>(
        &self,
        change: impl FnOnce(&Register) -> Result<T, NotNoted> + Send + 'static,
    ) -> Result<T, Fault> {
        change(self.register()).map_err(|error| Fault::NotNoted(error.to_string()))
    }
}

fn at_once<T>(work: impl Future<Output = T>) -> T {
    match std::pin::pin!(work).poll(&mut Context::from_waker(Waker::noop())) {
        Poll::Ready(result) => result,
        Poll::Pending => unreachable!("a simulated register never waits"),
    }
}
