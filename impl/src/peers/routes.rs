//! Decides to which nodes a node connects, and which addresses it tries for each.

use std::collections::{BTreeMap, BTreeSet};

use quorate_spec::NodeId;

use super::introduction::{Announcement, Location, Locations, MOST_NODES, is_address};

/// A node that is no member seeks all nodes that it knows, unless it knows more than this. Nearly all of those
/// are then former members, and dialling them all would leave it no time for a leader that adds it again.
const MOST_SOUGHT: usize = 64;

/// An address from the program's [`Addresses`](super::addresses::Addresses).
#[derive(Debug)]
struct Listed {
    address: String,
    /// Set once the address has worked, or if the program set it while the node ran. No other address is
    /// then tried until the node has moved more often than this. So a proxy is never bypassed.
    holds_until_moves: Option<u64>,
}

/// All addresses that a node knows.
#[derive(Debug)]
pub(super) struct Routes {
    me: NodeId,
    /// What was announced or added, for this node too. It is saved.
    pub(super) learned: Locations,
    listed: BTreeMap<NodeId, Listed>,
    /// The nodes that the program has taken off its list. Nothing is sent to them.
    unlisted: BTreeSet<NodeId>,
    /// The nodes that have a connection to this one, with what they have announced on it.
    pub(super) heard: BTreeMap<NodeId, Option<Announcement>>,
    /// The addresses of new members that this node is trying out.
    pub(super) trials: BTreeMap<NodeId, String>,
    /// The addresses of old copies, for as long as they have a connection to this node.
    pub(super) diversions: BTreeMap<NodeId, String>,
    /// The nodes that have passed their trial, until the members change.
    pub(super) expected: BTreeSet<NodeId>,
    /// The members of the latest configuration. `None` while no node runs on the transport.
    pub(super) members: Option<BTreeSet<NodeId>>,
}

impl Routes {
    pub(super) fn new(me: NodeId, learned: Locations, list: BTreeMap<NodeId, String>) -> Routes {
        let listed = |(id, address)| (id, Listed { address, holds_until_moves: None });
        Routes {
            me,
            learned,
            listed: list.into_iter().map(listed).collect(),
            unlisted: BTreeSet::new(),
            heard: BTreeMap::new(),
            trials: BTreeMap::new(),
            diversions: BTreeMap::new(),
            expected: BTreeSet::new(),
            members: None,
        }
    }

    /// The program may have changed its list.
    pub(super) fn follow(&mut self, list: &BTreeMap<NodeId, String>) {
        self.unlisted.extend(self.listed.keys().filter(|id| !list.contains_key(id)));
        self.listed.retain(|id, _| list.contains_key(id));

        for (id, address) in list {
            if self.listed.get(id).is_none_or(|listed| listed.address != *address) {
                let holds_until_moves = Some(self.moves(*id));
                self.listed.insert(*id, Listed { address: address.clone(), holds_until_moves });
                self.unlisted.remove(id);
            }
        }
    }

    /// The addresses of a node, the most promising first.
    pub(super) fn addresses(&self, id: NodeId) -> Vec<String> {
        if let Some(tried) = self.trials.get(&id).or(self.diversions.get(&id)) {
            return vec![tried.clone()];
        }

        let listed = self.listed.get(&id);
        if let Some(listed) = listed
            && listed.holds_until_moves >= Some(self.moves(id))
        {
            return vec![listed.address.clone()];
        }
        if self.unlisted.contains(&id) {
            return Vec::new();
        }

        let announced = self.announced(id);
        let candidates = [
            announced.filter(|it| it.moves > 0).map(|it| &it.address),
            listed.map(|it| &it.address),
            self.learned.get(&id).and_then(|it| it.added_at.as_ref()),
            announced.map(|it| &it.address),
        ];

        let mut addresses = Vec::new();
        for address in candidates.into_iter().flatten() {
            if !addresses.contains(address) {
                addresses.push(address.clone());
            }
        }
        addresses
    }

    /// Whether the program or the configuration names this node. Any other node is a stranger.
    pub(super) fn is_named(&self, id: NodeId) -> bool {
        self.listed.contains_key(&id) || self.trials.contains_key(&id) || self.is_shared(id)
    }

    /// Whether the node keeps a connection to this one. A node that is no member has to find the members.
    pub(super) fn is_wanted(&self, id: NodeId) -> bool {
        let is_outside = self.members.as_ref().is_some_and(|it| !it.contains(&self.me));
        let is_sought = self.is_named(id) && !self.is_superseded(id);
        let seeks_all = is_outside && self.learned.len() <= MOST_SOUGHT;
        id != self.me && (is_sought || self.heard.contains_key(&id) || seeks_all)
    }

    /// Whether this node is a member, and the other one neither is a member nor is being added.
    pub(super) fn is_outsider(&self, id: NodeId) -> bool {
        self.is_shared(self.me) && !self.is_shared(id) && !self.trials.contains_key(&id)
    }

    /// Whether members have all addresses of this outsider, as after a replacement on the same machine.
    fn is_superseded(&self, id: NodeId) -> bool {
        self.is_outsider(id) && self.addresses(id).iter().all(|address| self.is_of_member(address))
    }

    fn is_of_member(&self, address: &String) -> bool {
        self.members.iter().flatten().any(|member| self.addresses(*member).contains(address))
    }

    /// The nodes to connect to, with their addresses.
    pub(super) fn wanted(&self) -> BTreeMap<NodeId, Vec<String>> {
        let known = self.listed.keys().chain(self.learned.keys()).chain(self.trials.keys());
        let wanted = known.filter(|id| self.is_wanted(**id)).map(|id| (*id, self.addresses(*id)));
        wanted.filter(|(_, addresses)| !addresses.is_empty()).collect()
    }

    /// What this node tells its peers.
    pub(super) fn shared(&self) -> Locations {
        let shared = self.learned.iter().filter(|(id, _)| **id == self.me || self.is_shared(**id));
        shared.map(|(id, location)| (*id, location.clone())).collect()
    }

    fn is_shared(&self, id: NodeId) -> bool {
        self.expected.contains(&id) || self.members.as_ref().is_some_and(|it| it.contains(&id))
    }

    /// The node has answered at this address, and will announce its own.
    pub(super) fn reached(&mut self, id: NodeId, address: &str) {
        let moves = self.moves(id);
        if let Some(listed) = self.listed.get_mut(&id).filter(|it| it.address == address) {
            listed.holds_until_moves = Some(moves);
        }
    }

    /// The node has passed its trial at this address, so another one in the program's list no longer holds.
    pub(super) fn expect(&mut self, id: NodeId, directory: u64, address: Option<String>) {
        self.expected.insert(id);
        self.unlisted.remove(&id);

        if let Some(listed) = self.listed.get_mut(&id)
            && Some(&listed.address) != address.as_ref()
        {
            listed.holds_until_moves = None;
        }
        if let Some(location) = self.location(id) {
            location.directory = directory;
            location.added_at = address;
        }
    }

    pub(super) fn own_address(&self) -> Option<&String> {
        Some(&self.announced(self.me)?.address)
    }

    /// This node listens at this address.
    pub(super) fn announce(&mut self, directory: u64, address: &str) {
        let own = self.learned.entry(self.me).or_default();
        own.directory = directory;
        if is_address(address) && own.announced.as_ref().is_none_or(|it| it.address != address) {
            let moves = own.announced.as_ref().map_or(0, |it| it.moves.saturating_add(1));
            own.announced = Some(Announcement { moves, address: address.to_owned() });
        }
    }

    /// Takes in what a peer says of the node `id`. `is_own` if the peer speaks of itself.
    pub(super) fn merge(&mut self, id: NodeId, told: Location, is_own: bool) {
        if id == self.me {
            return self.contradict(told.announced);
        }
        if is_own && let Some(heard) = self.heard.get_mut(&id) {
            heard.clone_from(&told.announced);
        }

        let Some(known) = self.location(id) else { return };
        let are_both_known = known.directory != 0 && told.directory != 0;
        if are_both_known && known.directory != told.directory {
            // Only the node itself has proved its directory.
            if is_own {
                *known = told;
            }
            return;
        }

        known.directory = known.directory.max(told.directory);
        known.added_at = known.added_at.take().or(told.added_at);
        known.announced = known.announced.take().max(told.announced);
    }

    /// An old copy names this location. If that is not the original's, the copy must get its verdict there.
    pub(super) fn divert(&mut self, id: NodeId, told: &Location) {
        let Some(Announcement { address, .. }) = &told.announced else { return };
        let original = self.learned.get(&id).and_then(|it| it.announced.as_ref());
        if original.is_none_or(|original| original.address != *address) {
            self.diversions.insert(id, address.clone());
        }
    }

    /// The location of this node. A full table first drops a stranger, and returns `None` if it has none.
    pub(super) fn location(&mut self, id: NodeId) -> Option<&mut Location> {
        if self.learned.len() >= MOST_NODES && !self.learned.contains_key(&id) {
            let spare = self.learned.keys().copied().find(|id| self.can_forget(*id))?;
            self.learned.remove(&spare);
        }
        Some(self.learned.entry(id).or_default())
    }

    fn can_forget(&self, id: NodeId) -> bool {
        id != self.me && !self.is_named(id) && !self.heard.contains_key(&id)
    }

    /// A peer may remember more moves than this node, whose file was lost. The node then counts on from there.
    fn contradict(&mut self, told: Option<Announcement>) {
        let own = self.learned.get_mut(&self.me).and_then(|own| own.announced.as_mut());
        if let (Some(own), Some(told)) = (own, told) {
            let outbids = u64::from(told.address != own.address);
            own.moves = own.moves.max(told.moves.saturating_add(outbids));
        }
    }

    /// The latest announcement. An open connection is surely later than a report.
    fn announced(&self, id: NodeId) -> Option<&Announcement> {
        let direct = self.heard.get(&id).and_then(Option::as_ref);
        direct.or_else(|| self.learned.get(&id)?.announced.as_ref())
    }

    /// How often the node has moved. A node that has lost count announces another address with a low number.
    fn moves(&self, id: NodeId) -> u64 {
        let saved = self.learned.get(&id).and_then(|it| it.announced.as_ref());
        match (self.announced(id), saved) {
            (Some(latest), Some(saved)) if latest.address != saved.address => {
                saved.moves.saturating_add(1)
            }
            (_, saved) => saved.map_or(0, |it| it.moves),
        }
    }
}
