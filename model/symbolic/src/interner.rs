//! Gives equal values one number. The numbers count up from 0, so they do not depend on any hash.

use std::hash::{BuildHasher, Hash};
use std::ops::Index;

use foldhash::fast::FixedState;
use hashbrown::HashTable;

pub(crate) struct Interner<T> {
    items: Vec<T>,
    numbers: HashTable<u32>,
}

impl<T: PartialEq + Hash> Interner<T> {
    pub(crate) fn new() -> Self {
        Interner { items: Vec::new(), numbers: HashTable::new() }
    }

    pub(crate) fn number(&mut self, item: T) -> u32 {
        let hasher = FixedState::default();
        let hash = hasher.hash_one(&item);
        if let Some(number) = self.numbers.find(hash, |it| self.items[*it as usize] == item) {
            return *number;
        }

        let number = self.len();
        self.items.push(item);
        self.numbers.insert_unique(hash, number, |it| hasher.hash_one(&self.items[*it as usize]));
        number
    }

    pub(crate) fn len(&self) -> u32 {
        narrow(self.items.len())
    }
}

impl<T> Index<u32> for Interner<T> {
    type Output = T;

    fn index(&self, number: u32) -> &T {
        &self.items[number as usize]
    }
}

/// A position that has wrapped around would confuse two states.
pub(crate) fn narrow(position: usize) -> u32 {
    u32::try_from(position).expect("a table of the symbolic search has at most 2^32 entries")
}
