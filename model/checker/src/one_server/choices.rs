//! Numbers the values that a generator can produce.
//!
//! A generator builds a value from a sequence of choices. The search tries all sequences, a random
//! run takes any number, and a printed command repeats a step from its number.
//!
//! Each choice is a digit of that number, whose base is the count of its alternatives. So a generator
//! that reorders its choices changes the meaning of the numbers that users have saved.

use smallvec::SmallVec;

/// The choices that a generator makes for one value.
pub(super) struct Choices {
    /// Each choice so far, and how many alternatives it had.
    made: SmallVec<(u64, u64), 16>,
    /// How many of them the generator has asked for.
    asked: usize,
    /// The number that decides the further choices.
    rest: u64,
}

impl Choices {
    /// The choices with this number. Every number stands for some sequence.
    pub(super) fn numbered(number: u64) -> Choices {
        Choices { made: SmallVec::new(), asked: 0, rest: number }
    }

    /// The smallest number of the choices that were made.
    pub(super) fn number(&self) -> u64 {
        self.made.iter().rev().fold(0, |number, (choice, count)| number * count + choice)
    }

    /// Moves on to the next sequence. Returns `false` after the last one.
    pub(super) fn advance(&mut self) -> bool {
        self.asked = 0;
        self.rest = 0;

        while let Some((choice, count)) = self.made.pop() {
            if choice + 1 < count {
                self.made.push((choice + 1, count));
                return true;
            }
        }
        false
    }

    /// A number from `low` to `high`, or `low` if there is none.
    pub(super) fn between(&mut self, low: u64, high: u64) -> u64 {
        if high <= low {
            return low;
        }

        if self.asked == self.made.len() {
            let count = high - low + 1;
            self.made.push((self.rest % count, count));
            self.rest /= count;
        }

        self.asked += 1;
        low + self.made[self.asked - 1].0
    }

    pub(super) fn flag(&mut self) -> bool {
        self.between(0, 1) == 1
    }

    /// One of the items. None if there are none.
    pub(super) fn one_of<'a, T>(&mut self, items: &'a [T]) -> Option<&'a T> {
        items.get(self.between(0, (items.len() as u64).saturating_sub(1)) as usize)
    }
}
