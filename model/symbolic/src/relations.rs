//! Joins the changes of several steps into one *relation*. One pass through a set then takes all
//! these steps, and builds each node above their changes only once.

use std::collections::BTreeMap;

use crate::changes::Changes;
use crate::interner::Interner;

#[derive(Clone, Copy, PartialEq, Hash)]
pub(crate) enum Relation {
    /// No state remains.
    Nothing,
    /// Each state stays as it is.
    Same,
    /// The number of a [`Choice`].
    Choice(u32),
}

/// Either the effect happens at this level, and `rest` below it. Or `other` happens, which begins no
/// further up.
#[derive(Clone, Copy, PartialEq, Hash)]
pub(crate) struct Choice {
    pub(crate) level: usize,
    pub(crate) effect: u32,
    pub(crate) rest: Relation,
    pub(crate) other: Relation,
}

/// The relation in which any one of these chains of changes happens. `None` is the empty chain.
pub(crate) fn any_of(
    chains: &[Option<u32>],
    changes: &Changes,
    choices: &mut Interner<Choice>,
) -> Relation {
    let mut rests = BTreeMap::<(usize, u32), Vec<Option<u32>>>::new();
    for change in chains.iter().flatten().map(|first| changes.all[*first]) {
        rests.entry((change.level, change.effect)).or_default().push(change.rest);
    }

    let mut other = if chains.contains(&None) { Relation::Same } else { Relation::Nothing };
    for ((level, effect), rests) in rests.into_iter().rev() {
        let rest = any_of(&rests, changes, choices);
        other = Relation::Choice(choices.number(Choice { level, effect, rest, other }));
    }
    other
}
