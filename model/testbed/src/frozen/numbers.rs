//! Makes a hash and an order from the numbers of a [`Frozen`] value.

use std::cmp::Ordering;

use super::Frozen;

/// Takes the numbers of a value, one after the other.
pub trait NumberSink: Sized {
    /// Takes a number.
    fn number(&mut self, number: u64);

    /// Takes a flag.
    fn flag(&mut self, flag: bool);

    /// Takes the items of a list, and marks where the list ends.
    fn list(&mut self, items: impl ExactSizeIterator<Item: Frozen>);
}

/// A hash that is the same in every release and on every machine.
///
/// Saved step numbers follow what foldhash 0.2 computes for integers on a 64-bit machine. That crate
/// promises no stable results, so the computation stands here.
#[inline]
#[must_use]
pub fn hash(seed: u64, value: &impl Frozen) -> u64 {
    let mut hasher = FoldingHasher { hash: fold(seed, PI[4]) ^ PI[3], block: 0, bits: 0 };
    value.feed(&mut hasher);

    if hasher.bits > 0 {
        hasher.absorb_block();
    }
    fold(hasher.hash, PI[0])
}

/// Compares two values number by number. A list comes before each longer list that begins with it.
#[must_use]
pub fn order<T: Frozen>(first: &T, second: &T) -> Ordering {
    SortKey::of(first).0.cmp(&SortKey::of(second).0)
}

/// The first hexadecimal digits after the point of π.
const PI: [u64; 7] = [
    0x243f_6a88_85a3_08d3,
    0x1319_8a2e_0370_7344,
    0xa409_3822_299f_31d0,
    0x082e_fa98_ec4e_6c89,
    0x4528_21e6_38d0_1377,
    0xbe54_66cf_34e9_0c6c,
    0xc0ac_29b7_c97c_50dd,
];

/// Multiplies, and combines the two halves of the product.
#[inline]
fn fold(first: u64, second: u64) -> u64 {
    let product = u128::from(first) * u128::from(second);
    product as u64 ^ (product >> u64::BITS) as u64
}

/// Packs numbers into blocks of 128 bits, and folds each block into the hash.
struct FoldingHasher {
    hash: u64,
    block: u128,
    /// How many bits of the block are in use.
    bits: u32,
}

impl FoldingHasher {
    #[inline]
    fn pack(&mut self, number: u64, width: u32) {
        if self.bits + width > u128::BITS {
            self.absorb_block();
        }
        self.block |= u128::from(number) << self.bits;
        self.bits += width;
    }

    #[inline]
    fn absorb_block(&mut self) {
        let low = self.block as u64;
        let high = (self.block >> u64::BITS) as u64;
        self.hash = fold(low ^ self.hash, high ^ PI[6]);

        self.block = 0;
        self.bits = 0;
    }
}

impl NumberSink for FoldingHasher {
    #[inline]
    fn number(&mut self, number: u64) {
        self.pack(number, u64::BITS);
    }

    #[inline]
    fn flag(&mut self, flag: bool) {
        self.pack(u64::from(flag), u8::BITS);
    }

    fn list(&mut self, items: impl ExactSizeIterator<Item: Frozen>) {
        self.number(items.len() as u64);
        items.for_each(|item| item.feed(self));
    }
}

struct SortKey(Vec<u64>);

impl SortKey {
    fn of(value: &impl Frozen) -> SortKey {
        // Most messages fit without a second allocation.
        let mut key = SortKey(Vec::with_capacity(16));
        value.feed(&mut key);
        key
    }
}

impl NumberSink for SortKey {
    fn number(&mut self, number: u64) {
        self.0.push(number);
    }

    fn flag(&mut self, flag: bool) {
        self.0.push(u64::from(flag));
    }

    fn list(&mut self, items: impl ExactSizeIterator<Item: Frozen>) {
        for item in items {
            self.flag(true);
            item.feed(self);
        }
        self.flag(false);
    }
}
