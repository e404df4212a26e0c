//! What a node notes of the others: the directory of each id, and which founders a new cluster
//! still misses. The [`Register`](super::Register) keeps the notes on the disk.
//!
//! # How a cluster is founded
//!
//! Every founder starts on an empty directory, with the same list of founders.
//!
//! 1. A node notes the first directory that it meets under an id. It refuses every other directory
//!    under that id.
//! 2. A node confirms a founder once it has noted the founder's directory, if both have the same
//!    list.
//! 3. A founder takes part once it has noted every other founder, and each of these directories has
//!    confirmed it. Until then it neither sends nor takes messages of the protocol, as if all its
//!    links were cut.
//! 4. The cluster may begin without a founder that is late, and then lose a founder that the late one waits for.
//!    So a founder that has heard another one tells the late founder all directories. If they agree with its own
//!    notes, the late founder notes them and takes part.
//!
//! If the cluster begins with a state, the same list also means the same state. The fingerprint in the
//! handshake then covers both, so it needs no frame of its own.
//! Founders whose snapshots differ first choose one of them: see `first_state`.
//!
//! Notes are durable before another node hears of them, and so is the end of the founding. A crash
//! loses confirmations, which the node asks for again.
//!
//! # Why no second cluster begins beside the first
//!
//! Let directory B take part, and let the disk of node `a` be emptied. B has noted the lost
//! directory of `a` (rules 3 and 4), so it refuses the new one (rule 1). The new one misses that
//! confirmation and never takes part. So a second cluster begins only where no founder's directory is
//! left that took part in the first.
//!
//! Nodes that joined later are not asked. If the cluster has replaced a founder, and every founder on
//! the list is started on an empty disk, they found a second cluster: use `Begin::Resume` after the
//! first start.
//!
//! A test visits every state that three founders can reach while answers are late, nodes restart,
//! and each disk is emptied once. The model in `admission` runs the handshake itself.

use std::collections::{BTreeMap, BTreeSet};
use std::num::NonZeroU16;

use quorate_spec::NodeId;
use xxhash_rust::xxh3::xxh3_64;

use super::first_state::{ChoiceEvent, StateChoice, StateOffer, median};
use super::register::DirectoryId;

/// What a node knows about another node with this directory.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum DirectoryMatch {
    /// The id was never met.
    No,
    /// The id was met with the same directory.
    Same,
    /// The id was met with another directory.
    Other,
}

/// The directories that a node has met, and how far its founding has come.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
pub(crate) struct PeerRecords {
    /// The first directory of each id. A node without a directory, as in tests, has none.
    pub(super) met: BTreeMap<NodeId, Option<DirectoryId>>,
    /// The founders that this node was started with. A node that joined has none.
    pub(super) founders: BTreeSet<NodeId>,
    /// The founders that have not confirmed this node. It takes part once there are none.
    pub(super) missing: BTreeSet<NodeId>,
    pub(super) state: StateChoice,
    /// The latest offer of each missing founder. A restart forgets them.
    pub(super) offers: BTreeMap<NodeId, StateOffer>,
}

/// What changes the records.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(crate) enum FoundingEvent {
    /// A peer has come with this directory. Another connection may have been first.
    Met(NodeId, Option<DirectoryId>),
    /// The cluster knows a future member with this directory.
    Adopted(NodeId, Option<DirectoryId>),
    /// A founder with this fingerprint has noted this node's directory.
    Confirmed(NodeId, Option<NonZeroU16>),
    /// A founder with the same list has another state.
    Offered(NodeId, StateOffer),
    Choice(ChoiceEvent),
}

impl PeerRecords {
    /// The notes of a node on an empty directory.
    pub(super) fn fresh(own: NodeId, founders: BTreeSet<NodeId>) -> PeerRecords {
        let missing = founders.iter().copied().filter(|id| *id != own).collect();
        PeerRecords { founders, missing, ..PeerRecords::default() }
    }

    /// The notes of the node `own` after this event.
    pub(super) fn step(&self, own: NodeId, event: FoundingEvent) -> PeerRecords {
        let mut next = self.clone();
        match event {
            FoundingEvent::Met(id, directory) => _ = next.met.entry(id).or_insert(directory),
            FoundingEvent::Adopted(id, directory) => _ = next.met.insert(id, directory),
            FoundingEvent::Confirmed(id, founders) if self.fits(id, founders) => {
                next.missing.remove(&id);
            }
            FoundingEvent::Confirmed(..) => {}
            FoundingEvent::Offered(id, offer) => _ = next.offers.insert(id, offer),
            FoundingEvent::Choice(event) => next.state = self.state.step(event),
        }

        next.offers.retain(|id, _| next.missing.contains(id));
        if let Some(offer) = next.all_offers().and_then(median) {
            next.state = next.state.step(ChoiceEvent::Chosen(offer));
        }

        // A confirmation counts only for the state with which it was given.
        if next.state.digest != self.state.digest {
            next.missing = PeerRecords::fresh(own, self.founders.clone()).missing;
            next.offers.clear();
        }
        if next.missing.is_empty() {
            next.state = next.state.step(ChoiceEvent::Founded);
        }
        next
    }

    pub(super) fn directories(&self) -> impl Iterator<Item = (NodeId, DirectoryId)> {
        self.met.iter().filter_map(|(id, directory)| Some((*id, (*directory)?)))
    }

    /// The offer of each founder, once all are known. A founder that has confirmed this one has the same state.
    fn all_offers(&self) -> Option<Vec<StateOffer>> {
        let own = self.state.offer()?;
        let offer_of = |id: &NodeId| {
            if self.missing.contains(id) { self.offers.get(id).copied() } else { Some(own) }
        };
        self.founders.iter().map(offer_of).collect()
    }

    /// Whether all founders have made their offers, and none of these can be chosen.
    pub(super) fn lacks_median(&self) -> bool {
        self.all_offers().is_some_and(|offers| median(offers).is_none())
    }

    /// Compares the node's directory with the first one.
    pub(super) fn judge(&self, id: NodeId, directory: Option<DirectoryId>) -> DirectoryMatch {
        match self.met.get(&id) {
            None => DirectoryMatch::No,
            Some(first) if *first == directory => DirectoryMatch::Same,
            Some(_) => DirectoryMatch::Other,
        }
    }

    /// A fingerprint of the list of founders and of their first state, as `sender` puts it into the
    /// handshake. Two different lists share one in 65,535 cases. With a state, each sender has another
    /// fingerprint, so two founders with different states need that luck twice.
    pub(super) fn fingerprint(&self, sender: NodeId) -> Option<NonZeroU16> {
        if self.founders.is_empty() {
            return None;
        }

        let state = self.state.digest.into_iter().flat_map(|state| [state, sender.0]);
        let numbers = self.founders.iter().map(|id| id.0).chain(state);
        let bytes: Vec<u8> = numbers.flat_map(u64::to_le_bytes).collect();
        let folded = xxh3_64(&bytes) % u64::from(u16::MAX) + 1;
        u16::try_from(folded).ok().and_then(NonZeroU16::new)
    }

    /// Whether a node whose list of founders has this fingerprint can belong to the same cluster. A
    /// node that joined has no list, and cannot confirm a founder.
    pub(super) fn fits(&self, id: NodeId, founders: Option<NonZeroU16>) -> bool {
        match (self.fingerprint(id), founders) {
            (Some(ours), Some(theirs)) => ours == theirs,
            (Some(_), None) => !self.missing.contains(&id),
            (None, _) => true,
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::HashSet;
    use std::rc::Rc;

    use super::*;

    const ALL: [NodeId; 3] = [NodeId(0), NodeId(1), NodeId(2)];
    /// How often each disk is emptied.
    const EMPTIED: u64 = 1;

    /// A founder with its disk.
    #[derive(Clone, PartialEq, Eq, Hash, Debug)]
    struct Founder {
        /// The number of the directory, which grows each time the disk is emptied.
        directory: u64,
        notes: PeerRecords,
        /// The cluster whose data it has.
        cluster: Option<u64>,
    }

    /// An answer that is on its way.
    #[derive(Clone, PartialEq, Eq, Hash, Debug)]
    struct Answer {
        from: NodeId,
        /// The directory that `from` had.
        directory: u64,
        to: NodeId,
        confirms: bool,
    }

    /// Three founders. Any two are a quorum.
    #[derive(Clone, PartialEq, Eq, Hash, Debug)]
    struct Founders {
        founders: Vec<Rc<Founder>>,
        /// An answer that is late. The others arrive at once.
        late: Option<Answer>,
        clusters: u64,
        /// Whether founders ask each other before they take part.
        ask: bool,
    }

    fn place(id: NodeId) -> usize {
        usize::try_from(id.0).expect("the test has three nodes")
    }

    impl Founders {
        fn first(ask: bool) -> Founders {
            let mut state = Founders { founders: Vec::new(), late: None, clusters: 0, ask };
            state.founders = ALL.map(|id| Rc::new(state.empty(id, 1))).to_vec();
            state
        }

        /// A founder on an empty directory.
        fn empty(&self, id: NodeId, directory: u64) -> Founder {
            let mut notes = PeerRecords::fresh(id, ALL.into());
            if !self.ask {
                notes.missing.clear();
            }
            Founder { directory, notes, cluster: None }
        }

        fn of(&self, id: NodeId) -> &Founder {
            &self.founders[place(id)]
        }

        fn change(&mut self, id: NodeId) -> &mut Founder {
            Rc::make_mut(&mut self.founders[place(id)])
        }

        fn takes_part(&self, id: NodeId) -> bool {
            self.of(id).notes.missing.is_empty()
        }

        /// What the first node has noted about the second one.
        fn known(&self, id: NodeId, other: NodeId) -> DirectoryMatch {
            self.of(id).notes.judge(other, DirectoryId::new(self.of(other).directory))
        }

        fn accepts(&self, id: NodeId, other: NodeId) -> bool {
            self.takes_part(id) && self.known(id, other) == DirectoryMatch::Same
        }

        /// The answer of `from` to `to`, which has connected.
        fn answer(&self, from: NodeId, to: NodeId) -> Option<Answer> {
            let (directory, known) = (self.of(from).directory, self.known(from, to));
            let confirms = known == DirectoryMatch::Same;
            (known != DirectoryMatch::Other).then_some(Answer { from, directory, to, confirms })
        }

        fn arrive(&mut self, answer: Option<Answer>) {
            let Some(Answer { from, directory, to, confirms }) = answer else { return };
            let notes = &mut self.change(to).notes;
            let directory = DirectoryId::new(directory);
            match notes.judge(from, directory) {
                DirectoryMatch::No => drop(notes.met.insert(from, directory)),
                DirectoryMatch::Same => {}
                DirectoryMatch::Other => return,
            }
            if confirms {
                notes.missing.remove(&from);
            }
        }

        /// A crash loses what is not durable, and the answers that are on their way.
        fn restart(&mut self, id: NodeId) {
            self.late.take_if(|answer| answer.to == id);
            let notes = &mut self.change(id).notes;
            if !notes.missing.is_empty() {
                notes.missing = PeerRecords::fresh(id, ALL.into()).missing;
            }
        }

        fn empty_disk(&mut self, id: NodeId) {
            let directory = self.of(id).directory;
            if directory <= EMPTIED {
                self.late.take_if(|answer| answer.to == id);
                *self.change(id) = self.empty(id, directory + 1);
            }
        }

        /// Two of the three write: to the cluster that one of them knows, or to a new one.
        fn write(&mut self, one: NodeId, two: NodeId) {
            if !self.accepts(one, two) || !self.accepts(two, one) {
                return;
            }
            let known = self.of(one).cluster.max(self.of(two).cluster);
            let cluster = known.unwrap_or(self.clusters);
            self.clusters = self.clusters.max(cluster + 1);
            for id in [one, two] {
                self.change(id).cluster = Some(cluster);
            }
        }

        /// All states that can follow.
        fn next(&self) -> Vec<Founders> {
            let mut next = Vec::new();
            let mut then = |step: &dyn Fn(&mut Founders)| {
                let mut state = self.clone();
                step(&mut state);
                next.extend((state != *self).then_some(state));
            };
            then(&|state| {
                let late = state.late.take();
                state.arrive(late);
            });
            for one in ALL {
                then(&|state| state.restart(one));
                then(&|state| state.empty_disk(one));
                for two in ALL.into_iter().filter(|two| *two != one) {
                    then(&|state| state.late = state.answer(one, two));
                    then(&|state| state.arrive(state.answer(one, two)));
                    if one < two {
                        then(&|state| state.write(one, two));
                    }
                }
            }
            next
        }

        fn is_one_cluster(&self) -> bool {
            let clusters: BTreeSet<_> = self.founders.iter().filter_map(|it| it.cluster).collect();
            clusters.len() <= 1
        }
    }

    /// Every reachable state, up to the first one with two clusters.
    fn reached(first: Founders) -> (HashSet<Founders>, Option<Founders>) {
        let (mut reached, mut open) = (HashSet::from([first.clone()]), vec![first]);
        while let Some(state) = open.pop() {
            if !state.is_one_cluster() {
                return (reached, Some(state));
            }
            for next in state.next() {
                if reached.insert(next.clone()) {
                    open.push(next);
                }
            }
        }
        (reached, None)
    }

    #[test]
    #[cfg_attr(not(feature = "optimised"), ignore = "slow: cargo test -p quorate-unit-tests")]
    fn the_same_founders_never_have_two_clusters_at_once() {
        let (states, two) = reached(Founders::first(true));
        println!("{} states", states.len());
        assert_eq!(two, None);
        let takes_part = |state: &Founders, id| state.takes_part(id);
        assert!(states.iter().any(|state| ALL.iter().all(|id| takes_part(state, *id))));
        assert!(states.iter().any(|state| state.clusters > 1), "after all disks were emptied");
    }

    #[test]
    #[cfg_attr(not(feature = "optimised"), ignore = "slow: cargo test -p quorate-unit-tests")]
    fn without_confirmations_founders_can_create_a_second_cluster() {
        assert_ne!(reached(Founders::first(false)).1, None);
    }

    #[test]
    fn founders_with_different_lists_do_not_match() {
        let (own, two, three) = (NodeId(1), NodeId(2), NodeId(3));
        let all = PeerRecords::fresh(own, [own, two, three].into());
        let pair = PeerRecords::fresh(own, [own, two].into());
        assert!(all.fits(two, all.fingerprint(two)));
        assert!(!all.fits(two, pair.fingerprint(two)) && !pair.fits(two, all.fingerprint(two)));
        assert!(PeerRecords::default().fits(two, all.fingerprint(two)));
        assert!(!all.fits(two, None), "node 2 is a founder, but has no list of founders");
        assert!(all.fits(NodeId(4), None), "node 4 is no founder, so it can join");
    }

    #[test]
    fn only_founders_with_the_same_state_match_and_a_node_that_joins_needs_none() {
        let (one, two) = (NodeId(1), NodeId(2));
        let with = |own, digest| PeerRecords {
            state: StateChoice { digest, ..StateChoice::default() },
            ..PeerRecords::fresh(own, [one, two].into())
        };
        let accept_each_other = |first, second| {
            let (first, second) = (with(one, first), with(two, second));
            first.fits(two, second.fingerprint(two)) && second.fits(one, first.fingerprint(one))
        };
        assert!(accept_each_other(Some(7), Some(7)) && !accept_each_other(Some(7), None));
        // With one fingerprint of 16 bits, about four of these would pass.
        assert_eq!((8..300_000).find(|other| accept_each_other(Some(7), Some(*other))), None);
        assert!(with(one, Some(7)).fits(NodeId(3), None));
        // Without a state, the fingerprint is the same in all releases.
        let released = xxh3_64(&[1_u64, 2].map(u64::to_le_bytes).concat()) % 65_535 + 1;
        assert_eq!(with(one, None).fingerprint(two).map(|it| u64::from(it.get())), Some(released));
    }
}
