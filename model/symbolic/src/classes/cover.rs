//! Finds the classes that have some local states and messages, without a look at each class.
//!
//! Each *feature* has a bit for each class. The bits lie in blocks, and most blocks of a feature are empty.

use crate::interner::narrow;

const WORDS: usize = 8;
const CLASSES_IN_BLOCK: usize = 64 * WORDS;

type Row = [u64; WORDS];

/// A local state or a message.
#[derive(Clone, Copy)]
pub(super) struct Feature(usize);

impl Feature {
    pub(super) fn local(local: u32) -> Feature {
        Feature(2 * local as usize)
    }

    pub(super) fn message(message: u32) -> Feature {
        Feature(2 * message as usize + 1)
    }
}

/// The classes that have one feature.
#[derive(Default)]
struct Column {
    /// For each 64 blocks: a bit for each block that has a row, and the number of earlier rows.
    blocks: Vec<(u64, u32)>,
    rows: Vec<Row>,
}

#[derive(Default)]
pub(super) struct CoverIndex {
    columns: Vec<Column>,
}

impl CoverIndex {
    /// Classes must come in the order of their numbers.
    pub(super) fn add(&mut self, class: u32, features: impl Iterator<Item = Feature>) {
        let block = class as usize / CLASSES_IN_BLOCK;
        let place = class as usize % CLASSES_IN_BLOCK;

        for Feature(feature) in features {
            if self.columns.len() <= feature {
                self.columns.resize_with(feature + 1, Column::default);
            }
            self.columns[feature].row_to_fill(block)[place / 64] |= 1 << (place % 64);
        }
    }

    /// Whether `accepts` is true of some class from the number `oldest` on that has all these features.
    /// Rare features should come first, and there must be one.
    pub(super) fn any(
        &self,
        features: &[Feature],
        oldest: u32,
        accepts: impl Fn(u32) -> bool,
    ) -> bool {
        let accepts = |class| class >= oldest && accepts(class);
        let first_block = oldest as usize / CLASSES_IN_BLOCK;

        let columns = features.iter().map(|it| self.columns.get(it.0));
        let Some(columns) = columns.collect::<Option<Vec<&Column>>>() else { return false };
        let groups = columns.iter().map(|it| it.blocks.len()).min().unwrap_or(0);

        (first_block / 64..groups).rev().any(|group| {
            let shared = columns.iter().fold(u64::MAX, |all, it| all & it.blocks[group].0);

            descending(shared).take_while(|bit| 64 * group + bit >= first_block).any(|bit| {
                let first = (64 * group + bit) * CLASSES_IN_BLOCK;
                let Some(row) = intersection(&columns, group, bit) else { return false };

                let mut words = row.into_iter().enumerate().rev();
                words.any(|(at, word)| {
                    descending(word).any(|it| accepts(narrow(first + 64 * at + it)))
                })
            })
        })
    }
}

impl Column {
    fn row_to_fill(&mut self, block: usize) -> &mut Row {
        if self.blocks.len() <= block / 64 {
            self.blocks.resize(block / 64 + 1, (0, narrow(self.rows.len())));
        }

        let (present, _) = &mut self.blocks[block / 64];
        if *present >> (block % 64) & 1 == 0 {
            *present |= 1 << (block % 64);
            self.rows.push([0; WORDS]);
        }
        self.rows.last_mut().expect("the newest block has a row")
    }

    fn row(&self, group: usize, bit: usize) -> &Row {
        let (present, earlier) = self.blocks[group];
        let before = present & ((1 << bit) - 1);
        &self.rows[(earlier + before.count_ones()) as usize]
    }
}

/// The classes of one block that are in all columns. `None` if there are none.
fn intersection(columns: &[&Column], group: usize, bit: usize) -> Option<Row> {
    let mut shared = [u64::MAX; WORDS];
    for column in columns {
        for (word, other) in shared.iter_mut().zip(column.row(group, bit)) {
            *word &= other;
        }
        if shared.iter().fold(0, |all, it| all | it) == 0 {
            return None;
        }
    }
    Some(shared)
}

/// The positions of the word's set bits, from the highest down.
fn descending(mut word: u64) -> impl Iterator<Item = usize> {
    std::iter::from_fn(move || {
        let highest = word.checked_ilog2()?;
        word ^= 1 << highest;
        Some(highest as usize)
    })
}
