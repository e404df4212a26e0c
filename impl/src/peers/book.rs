//! Shares what a node knows of its peers between its transport, its driver and its handles.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::{Arc, MutexGuard};

use quorate_spec::{Index, NodeId};
use quorate_sync::CountedValue;
use tokio::sync::watch;
use tracing::{info, warn};

use super::addresses::Addresses;
use super::admission::{Admission, AdmissionEvent, Ruling};
use super::agreement::{Agreement, Standing};
use super::files::ADDRESSES;
use super::founding::DirectoryMatch;
use super::history::PeerHistory;
use super::introduction::{self, Introduction, Locations, SavedBook, is_address};
use super::promise::{PromiseAction, PromiseEvent};
use super::register::{DirectoryId, NotNoted, Register};
use super::relocation;
use super::routes::Routes;
use super::settings::{Settings, Timing};

/// The maximum number of saved nodes whose address is unknown. So a stranger with invented ids cannot fill
/// the disk.
const STRANGERS: usize = 1024;

/// The addresses and settings of a node's peers. Clones share the same book.
#[derive(Clone, Debug)]
pub struct AddressBook(Arc<SharedBook>);

#[derive(Debug)]
struct SharedBook {
    me: NodeId,
    register: Register,
    state: CountedValue<BookState>,
    /// The address that this node announced in its last run.
    last_address: Option<String>,
    changed: watch::Sender<()>,
}

#[derive(Debug)]
pub(super) struct BookState {
    list: watch::Receiver<BTreeMap<NodeId, String>>,
    pub(super) routes: Routes,
    pub(super) admission: Admission,
    pub(super) saved_history: PeerHistory,
    /// Whether a peer's connection has ended since the history was saved. Its mark is final for that run.
    pub(super) has_lost_connection: bool,
    agreement: Agreement,
    /// This node's address, if the list has none.
    listening: Option<String>,
    settled: Option<(Index, Vec<NodeId>)>,
    /// The address of the last attempt to connect to each node, and its outcome.
    attempts: BTreeMap<NodeId, (String, Result<(), String>)>,
    /// What the last attempt to save the book has written.
    saved: SavedBook,
    was_member: bool,
}

impl AddressBook {
    /// The book that the node has saved, together with the program's list.
    #[cfg(any(test, feature = "testing"))]
    pub(crate) fn open(me: NodeId, register: Register, listed: &Addresses) -> AddressBook {
        AddressBook::open_at(me, register, listed, None)
    }

    /// Like [`open`](Self::open), for a node that knows at which address it listens.
    pub(crate) fn open_at(
        me: NodeId,
        register: Register,
        listed: &Addresses,
        listening: Option<String>,
    ) -> AddressBook {
        let history = read_history(me, &register);
        let saved = read_addresses(me, &register);
        let saved_history = with_evidence(me, &register, history);

        let mut list = listed.watch();
        let first_list = list.borrow_and_update().clone();
        let own = own_address(me, &first_list, listening.as_ref());

        let mut learned = saved.nodes.clone();
        let mut history = saved_history.clone();
        if relocation::follow_list(me, own, &first_list, &mut learned, &mut history) {
            info!(node = %me, "this node and a peer have new addresses, so it drops the saved addresses");
        }

        let routes = Routes::new(me, learned, first_list);
        let last_address = routes.own_address().cloned();
        let state = BookState {
            list,
            routes,
            admission: Admission::new(me, register.own(), history),
            saved_history,
            has_lost_connection: false,
            agreement: Agreement::default(),
            listening,
            settled: None,
            attempts: BTreeMap::new(),
            was_member: saved.was_member,
            saved,
        };

        let book = AddressBook(Arc::new(SharedBook {
            me,
            register,
            state: CountedValue::new(state),
            last_address,
            changed: watch::Sender::default(),
        }));
        book.follow_register();
        book
    }

    /// This node listens at this address. The program's list comes first, and so does an earlier call.
    pub(crate) fn listens_at(&self, address: String) {
        if self.read().listening.is_none() {
            self.change(|state| state.listening = Some(address));
        }
    }

    /// The nodes to connect to, with their addresses. The most promising address comes first.
    pub(crate) fn wanted(&self) -> BTreeMap<NodeId, Vec<String>> {
        let state = self.read();
        if state.admission.has_original() { BTreeMap::new() } else { state.routes.wanted() }
    }

    /// The addresses of this node, if it is one to connect to.
    pub(crate) fn addresses(&self, id: NodeId) -> Vec<String> {
        let routes = &self.read().routes;
        if routes.is_wanted(id) { routes.addresses(id) } else { Vec::new() }
    }

    /// The most promising address of any node, also of this one.
    pub(crate) fn address(&self, id: NodeId) -> Option<String> {
        self.read().routes.addresses(id).into_iter().next()
    }

    /// Whether the program or the configuration names this node. Strangers get fewer resources.
    pub(crate) fn is_named(&self, id: NodeId) -> bool {
        self.read().routes.is_named(id)
    }

    /// Whether the register may take this node.
    pub(crate) fn has_room_for(&self, id: NodeId) -> bool {
        self.is_named(id) || self.0.register.count(|id| !self.is_named(id)) < STRANGERS
    }

    /// Whether this node announces another address than in its last run.
    pub(crate) fn has_moved(&self) -> bool {
        let last = self.0.last_address.as_ref();
        last.is_some() && last != self.read().routes.own_address()
    }

    /// Whether this node's cluster does not need that node, for example after its removal.
    pub(crate) fn is_outsider(&self, id: NodeId) -> bool {
        self.read().routes.is_outsider(id)
    }

    /// Whether a node that was never met must first answer at its address. A node passes without this if
    /// it has no address here, or if a peer has met it with this directory.
    pub(crate) fn must_answer_first(&self, id: NodeId, directory: Option<DirectoryId>) -> bool {
        let told =
            self.read().routes.learned.get(&id).and_then(|it| DirectoryId::new(it.directory));
        let peer_has_met_it = told.is_some() && told == directory;
        !peer_has_met_it && !self.addresses(id).is_empty()
    }

    /// An attempt to connect has ended, or a connection.
    pub(crate) fn attempted(&self, id: NodeId, address: &str, outcome: Result<(), String>) {
        self.change(|BookState { routes, attempts, .. }| {
            if outcome.is_ok() {
                routes.reached(id, address);
            }
            attempts.insert(id, (address.to_owned(), outcome));
        });
    }

    /// The node has a connection to this one, until the returned value is dropped.
    pub(crate) fn hear(&self, id: NodeId) -> Hearing {
        self.change(|state| {
            state.routes.heard.insert(id, None);
        });
        self.admit(AdmissionEvent::Connected { peer: id });
        Hearing { book: self.clone(), id }
    }

    /// What this node tells its peers.
    pub(crate) fn introduction(&self) -> Introduction {
        let state = self.read();
        Introduction {
            settings: state.agreement.own,
            settled: state.settled.clone(),
            nodes: state.routes.shared(),
            testimony: state.admission.testimony(),
            timing: state.agreement.own_timing,
        }
    }

    /// Takes in the addresses and settings of a verified peer, after the ruling on its introduction.
    pub(crate) fn learn(&self, from: NodeId, said: Introduction, ruling: Ruling) {
        let Introduction { settings, settled, nodes, timing, .. } = said;
        let SharedBook { me, register, .. } = &*self.0;
        if ruling != Ruling::Accept {
            self.change(|state| {
                if let Some(told) = nodes.get(&from) {
                    state.routes.divert(from, told);
                }
            });
            return;
        }

        let (moved, has_new_settings) = self.change(|state| {
            let before = state.routes.addresses(from).into_iter().next();
            state.merge_locations(from, nodes, register);
            let after = state.routes.addresses(from).into_iter().next();
            let moved = if before.is_some() && before != after { after } else { None };

            let agreement = &mut state.agreement;
            if let Some((at, members)) = settled
                && !members.contains(me)
            {
                agreement.dismissed_at = agreement.dismissed_at.max(at);
            }
            let has_new_timing = agreement.set_timing(from, timing);
            let has_new_settings = agreement.set(from, settings);
            (moved, has_new_settings || has_new_timing)
        });

        if let Some(address) = moved {
            info!(node = %me, peer = %from, address, "this peer has announced another address");
        }
        if has_new_settings {
            self.warn_of_settings(from);
        }
    }

    /// Call this before [`set_settings`](Self::set_settings), which warns of the peers that are known by then.
    pub(crate) fn set_timing(&self, timing: Timing) {
        self.change(|state| state.agreement.own_timing = Some(timing));
    }

    /// A node with these settings runs on the transport.
    pub(crate) fn set_settings(&self, settings: Settings) {
        let peers = self.change(|state| {
            state.agreement.set_own(settings);
            state.agreement.peers.clone()
        });
        peers.into_keys().for_each(|peer| self.warn_of_settings(peer));
    }

    fn warn_of_settings(&self, peer: NodeId) {
        let node = self.0.me;
        if let Some(reason) = self.refusal(peer) {
            warn!(%node, %peer, reason, "this node ignores the packets of a peer");
        }

        let timing = self.read().agreement.timing_problem(peer);
        if let Some(reason) = timing {
            warn!(
                %node, %peer, reason,
                "requests at a follower may wait for the next heartbeat. Set each node's election timeout to at \
                 least twice the longest heartbeat"
            );
        }

        let lease = self.read().agreement.lease_problem(peer);
        if let Some(reason) = lease {
            warn!(%node, %peer, reason, "lease reads ask a quorum while this peer is a member");
        }
    }

    /// Why this node ignores the peer's packets, if it does.
    pub(crate) fn refusal(&self, peer: NodeId) -> Option<String> {
        self.read().agreement.refusal(peer)
    }

    /// Whether the peer has named its settings.
    pub(crate) fn is_introduced(&self, peer: NodeId) -> bool {
        self.read().agreement.peers.contains_key(&peer)
    }

    pub(crate) fn standing(&self) -> Standing {
        let state = self.read();
        state.agreement.standing(state.admission.old_copies())
    }

    pub(crate) fn keep_promises(&self, event: PromiseEvent<'_>) -> PromiseAction {
        self.read().agreement.promises.step(event)
    }

    /// The latest configuration has these members.
    pub(crate) fn set_members(&self, members: BTreeSet<NodeId>) {
        self.admit(AdmissionEvent::Members(&members));
        self.change(|state| {
            // After a failed change too, the next one ends the expectation.
            state.routes.expected.clear();
            state.was_member |= members.contains(&self.0.me);
            state.routes.members = Some(members);
        });
    }

    /// Whether this node was ever a member.
    pub(crate) fn was_member(&self) -> bool {
        self.read().was_member
    }

    pub(crate) fn me(&self) -> NodeId {
        self.0.me
    }

    pub(crate) fn register(&self) -> &Register {
        &self.0.register
    }

    /// The configuration at this index is committed, and has these members.
    pub(crate) fn set_settled(&self, at: Index, members: Vec<NodeId>) {
        self.change(|state| state.settled = Some((at, members)));
    }

    /// Stores an address that the program had saved itself. A node that announces its address needs none.
    pub(crate) fn import(&self, id: NodeId, address: &str) {
        self.change(|state| {
            if state.admission.history.left_behind.contains(&id) {
                return;
            }
            if let Some(location) = state.routes.location(id)
                && location.announced.is_none()
                && is_address(address)
            {
                location.added_at = Some(address.to_owned());
            }
        });
    }

    /// Connects to a new member at this address alone, until the returned value is dropped.
    pub(crate) fn try_out(&self, id: NodeId, address: &str) -> Trial {
        self.change(|state| state.routes.trials.insert(id, address.to_owned()));
        Trial { book: self.clone(), id }
    }

    /// Whether the book has changed since the last attempt to save it.
    pub(crate) fn is_unsaved(&self) -> bool {
        let state = self.read();
        state.saved.nodes != state.routes.learned || state.saved.was_member != state.was_member
    }

    /// Saves the book, and waits for the disk.
    pub(crate) fn save(&self) -> Result<(), NotNoted> {
        let state = self.read();
        let learned =
            SavedBook { was_member: state.was_member, nodes: state.routes.learned.clone() };
        drop(state);

        let saved = self.0.register.save(ADDRESSES, &introduction::print(&learned));
        self.change(|state| state.saved = learned);
        saved
    }

    /// Waits until this holds.
    pub(crate) async fn wait_until(&self, holds: impl Fn(&AddressBook) -> bool) {
        // Cannot fail, because the book has the sender.
        let mut changed = self.watch();
        while !holds(self) && changed.changed().await.is_ok() {}
    }

    /// Follows the changes of the book, but not of the program's list.
    pub(crate) fn watch(&self) -> watch::Receiver<()> {
        self.0.changed.subscribe()
    }

    /// Whether the book has changed since the last call with this count. It takes no lock.
    pub(crate) fn has_changed(&self, seen: &mut u64) -> bool {
        self.0.state.has_changed(seen)
    }

    /// Like [`has_changed`](Self::has_changed), after a look at the program's list.
    pub(crate) fn has_changed_with_list(&self, seen: &mut u64) -> bool {
        drop(self.read());
        self.has_changed(seen)
    }

    /// Locks the state. If the program has changed its list, first takes that in, as a [`change`](Self::change).
    pub(super) fn read(&self) -> MutexGuard<'_, BookState> {
        let state = self.0.state.lock();
        if !state.list.has_changed().unwrap_or(false) {
            return state;
        }

        drop(state);
        self.change(|_| ());
        self.0.state.lock()
    }

    /// Changes the state under its lock, and wakes all who watch the book.
    pub(super) fn change<T>(&self, change: impl FnOnce(&mut BookState) -> T) -> T {
        let mut state = self.0.state.change();
        let list = state.list.borrow_and_update().clone();
        state.routes.follow(&list);

        let result = change(&mut state);

        state.forget_outdated_attempts();
        if let Some(own) = own_address(self.0.me, &list, state.listening.as_ref()).cloned() {
            state.routes.announce(DirectoryId::number(self.0.register.own()), &own);
        }
        drop(state);

        self.0.changed.send_replace(());
        result
    }
}

impl BookState {
    /// Takes in the locations that the peer `from` has named, unless the register contradicts them.
    fn merge_locations(&mut self, from: NodeId, nodes: Locations, register: &Register) {
        for (id, told) in nodes {
            let directory = DirectoryId::new(told.directory);
            // An imported address has no directory, and never comes with an announcement.
            let is_imported = directory.is_none() && told.announced.is_none();
            if !is_imported && register.judge(id, directory) == DirectoryMatch::Other {
                continue;
            }

            if told.announced.is_some() {
                self.admission.history.left_behind.remove(&id);
            }
            self.routes.merge(id, told, id == from);
        }
    }

    /// Keeps only the attempts at addresses that the node would try again.
    fn forget_outdated_attempts(&mut self) {
        let routes = &self.routes;
        self.attempts
            .retain(|id, (at, _)| routes.is_wanted(*id) && routes.addresses(*id).contains(at));
    }
}

fn read_history(me: NodeId, register: &Register) -> PeerHistory {
    let Some(text) = register.saved_history() else { return PeerHistory::default() };
    PeerHistory::parse(text).unwrap_or_else(|| {
        warn!(node = %me, "the file `history` is damaged, so the node writes it anew");
        PeerHistory::default()
    })
}

fn read_addresses(me: NodeId, register: &Register) -> SavedBook {
    let Some(text) = register.saved_addresses() else { return SavedBook::default() };
    introduction::parse(text).unwrap_or_else(|| {
        warn!(node = %me, "the file `addresses` is damaged, so the node learns the addresses again");
        SavedBook::default()
    })
}

fn with_evidence(me: NodeId, register: &Register, mut history: PeerHistory) -> PeerHistory {
    if let Some(text) = register.saved_evidence()
        && history.add_evidence(text).is_none()
    {
        warn!(node = %me, "the file `evidence` is damaged, so the node writes it anew");
    }
    history
}

/// The address that a node announces. No peer can connect to `0.0.0.0`.
fn own_address<'a>(
    me: NodeId,
    list: &'a BTreeMap<NodeId, String>,
    listening: Option<&'a String>,
) -> Option<&'a String> {
    list.get(&me).filter(|address| !is_unspecified(address)).or(listening)
}

fn is_unspecified(address: &str) -> bool {
    address.parse().is_ok_and(|address: SocketAddr| address.ip().is_unspecified())
}

/// See [`AddressBook::hear`].
pub(crate) struct Hearing {
    book: AddressBook,
    id: NodeId,
}

impl Drop for Hearing {
    fn drop(&mut self) {
        let is_named = self.book.is_named(self.id);
        self.book.admit(AdmissionEvent::Disconnected { peer: self.id, is_named });
        self.book.change(|BookState { routes, has_lost_connection, .. }| {
            routes.heard.remove(&self.id);
            routes.diversions.remove(&self.id);
            *has_lost_connection = true;
        });
    }
}

/// See [`AddressBook::try_out`].
pub(crate) struct Trial {
    book: AddressBook,
    id: NodeId,
}

impl Trial {
    /// Whether the node has answered at the address, or why not. `None` before the first attempt has ended.
    pub(crate) fn outcome(&self) -> Option<Result<(), String>> {
        self.book.read().attempts.get(&self.id).map(|(_, outcome)| outcome.clone())
    }

    /// Keeps the address, and tells it to the peers.
    pub(crate) fn accept(self) {
        let id = self.id;
        let directory = self.book.0.register.directory_of(id);
        self.book.change(|BookState { routes, .. }| {
            let address = routes.trials.get(&id).cloned();
            routes.expect(id, DirectoryId::number(directory), address);
        });
    }
}

impl Drop for Trial {
    fn drop(&mut self) {
        self.book.change(|state| state.routes.trials.remove(&self.id));
    }
}
