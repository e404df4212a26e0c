//! Gives equal values one number. The numbers count up from 0, so they do not depend on any hash.

use std::hash::{BuildHasher, Hash};
use std::ops::Index;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU32, Ordering};

use foldhash::fast::FixedState;
use hashbrown::HashTable;

use crate::Slots;

pub(crate) const UNPOISONED: &str = "no thread panics with this lock";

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

/// An [`Interner`] for many threads. Only numbering an item takes a lock.
pub(crate) struct SharedInterner<T> {
    items: Slots<T>,
    len: AtomicU32,
    numbers: Mutex<HashTable<u32>>,
}

impl<T: PartialEq + Hash> SharedInterner<T> {
    pub(crate) fn new() -> Self {
        SharedInterner {
            items: Slots::default(),
            len: AtomicU32::new(0),
            numbers: Mutex::default(),
        }
    }

    pub(crate) fn number(&self, item: T) -> u32 {
        let hasher = FixedState::default();
        let hash = hasher.hash_one(&item);

        let mut numbers = self.numbers.lock().expect(UNPOISONED);
        if let Some(number) = numbers.find(hash, |it| self[*it] == item) {
            return *number;
        }

        let number = self.len();
        self.items.slot(number).get_or_init(|| item);
        numbers.insert_unique(hash, number, |it| hasher.hash_one(&self[*it]));
        self.len.store(narrow(numbers.len()), Ordering::Release);
        number
    }

    pub(crate) fn len(&self) -> u32 {
        self.len.load(Ordering::Acquire)
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &T> {
        (0..self.len()).map(|number| &self[number])
    }
}

impl<T> Index<u32> for SharedInterner<T> {
    type Output = T;

    fn index(&self, number: u32) -> &T {
        self.items.slot(number).get().expect("this interner has given the number")
    }
}

/// A position that has wrapped around would confuse two states.
pub(crate) fn narrow(position: usize) -> u32 {
    u32::try_from(position).expect("a table of a search has fewer than 2^32 entries")
}
