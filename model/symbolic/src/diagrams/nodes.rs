//! Finds a node of the diagrams by the hash of its edges.
//!
//! A search mostly waits for memory. This table keeps each hash beside its node, so a look-up reads one
//! cache line, and growing reads no node.

use std::mem;

use super::{EMPTY, Set};

const LEAST_SLOTS: usize = 1 << 10;

#[derive(Clone, Copy)]
struct Slot {
    hash: u32,
    set: Set,
}

const FREE: Slot = Slot { hash: 0, set: EMPTY };

pub(crate) struct Nodes {
    /// Their number is a power of two. A node has the first free slot from its home on.
    slots: Vec<Slot>,
    len: usize,
}

impl Nodes {
    pub(crate) fn new() -> Nodes {
        Nodes { slots: vec![FREE; LEAST_SLOTS], len: 0 }
    }

    pub(crate) fn find(&self, hash: u32, is_it: impl Fn(Set) -> bool) -> Option<Set> {
        let slots = self.probes(hash).map(|position| self.slots[position]);
        let mut used = slots.take_while(|slot| slot.set != EMPTY);
        used.find(|slot| slot.hash == hash && is_it(slot.set)).map(|slot| slot.set)
    }

    /// The table must not have this node yet.
    pub(crate) fn insert(&mut self, hash: u32, set: Set) {
        self.len += 1;
        if 3 * self.len > 2 * self.slots.len() {
            let larger = vec![FREE; 2 * self.slots.len()];
            let old = mem::replace(&mut self.slots, larger);
            old.into_iter().filter(|slot| slot.set != EMPTY).for_each(|slot| self.place(slot));
        }
        self.place(Slot { hash, set });
    }

    pub(crate) fn clear(&mut self) {
        self.slots.fill(FREE);
        self.len = 0;
    }

    pub(crate) fn len(&self) -> usize {
        self.len
    }

    pub(crate) fn bytes(&self) -> usize {
        size_of_val(&self.slots[..])
    }

    fn place(&mut self, slot: Slot) {
        let free = self.probes(slot.hash).find(|position| self.slots[*position].set == EMPTY);
        self.slots[free.expect("a third of the slots is free")] = slot;
    }

    /// The high bits choose the home, so growing writes the slots nearly in their order.
    fn probes(&self, hash: u32) -> impl Iterator<Item = usize> + use<> {
        let slots = self.slots.len();
        let home = ((u64::from(hash) * slots as u64) >> 32) as usize;
        (home..home + slots).map(move |position| position & (slots - 1))
    }
}
