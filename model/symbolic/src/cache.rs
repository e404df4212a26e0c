//! Remembers the results of an operation on diagrams. A new result replaces an old one in its slot.

use std::mem;

const LEAST_SLOTS: usize = 1 << 10;

/// Two operands and their result. The first operand is never 0, which marks a free slot.
pub(crate) type Entry = [u32; 3];

pub(crate) struct Cache {
    /// Their number is a power of two.
    slots: Vec<Entry>,
}

impl Cache {
    pub(crate) fn new() -> Cache {
        Cache { slots: vec![[0; 3]; LEAST_SLOTS] }
    }

    pub(crate) fn get(&self, first: u32, second: u32) -> Option<u32> {
        let entry = self.slots[self.slot(first, second)];
        (entry[0] == first && entry[1] == second).then_some(entry[2])
    }

    pub(crate) fn put(&mut self, first: u32, second: u32, result: u32) {
        let slot = self.slot(first, second);
        self.slots[slot] = [first, second, result];
    }

    /// Makes room for so many results.
    pub(crate) fn reserve(&mut self, results: usize) {
        if results > self.slots.len() {
            let old = mem::replace(&mut self.slots, vec![[0; 3]; results.next_power_of_two()]);
            self.put_all(old.into_iter().filter(|entry| entry[0] != 0));
        }
    }

    /// Replaces each entry, or drops it.
    pub(crate) fn renumber(&mut self, renumbered: impl Fn(Entry) -> Option<Entry>) {
        let used = self.slots.iter_mut().map(mem::take).filter(|entry| entry[0] != 0);
        let kept = Vec::from_iter(used.filter_map(renumbered));
        self.put_all(kept.into_iter());
    }

    pub(crate) fn bytes(&self) -> usize {
        size_of_val(&self.slots[..])
    }

    fn put_all(&mut self, entries: impl Iterator<Item = Entry>) {
        entries.for_each(|[first, second, result]| self.put(first, second, result));
    }

    /// Fibonacci hashing: the high bits of the product depend on all bits of both operands.
    fn slot(&self, first: u32, second: u32) -> usize {
        let key = u64::from(first) << 32 | u64::from(second);
        let mixed = (key ^ key >> 29).wrapping_mul(0x9e37_79b9_7f4a_7c15);
        (mixed >> (64 - self.slots.len().ilog2())) as usize
    }
}
