//! Laws of the log: compares its compact form with a plain list of entries.
#![allow(clippy::unwrap_used, missing_docs)]

use crate::common::dice::{Dice, check};
use crate::common::{entries, entry, voters};
use quickcheck::{Arbitrary, Gen};
use quorate_spec::{
    Configuration, Durable, Entries, EntryId, HardState, Index, Log, NodeId, Snapshot, Term,
};
use quorate_test_seed::with_chosen_seeds;

/// A change of a log.
#[derive(Clone, Debug)]
enum Change {
    /// Appends entries. For each: by how much the term rises, and the configuration if it has one.
    Append(Vec<(u64, Option<Configuration>)>),
    Truncate(u64),
    Compact(u64),
    /// Replaces the log with a snapshot that covers so many more entries, in a term that is so much
    /// later.
    Install(u64, u64),
}

impl Arbitrary for Change {
    fn arbitrary(g: &mut Gen) -> Change {
        let mut dice = Dice::of(g);
        let some_entry = |dice: &mut Dice| {
            let ids = (1..=4).filter(|_| dice.one_in(2)).chain([5]).map(NodeId);
            let configuration = Configuration::of(ids.collect::<Vec<_>>());
            (dice.pick(&[0, 0, 0, 1, 2]), dice.one_in(5).then_some(configuration))
        };
        match dice.below(12) {
            0..3 => Change::Truncate(dice.below(20)),
            3..5 => Change::Compact(dice.below(20)),
            5 => Change::Install(dice.below(4), dice.below(2)),
            _ => Change::Append((0..dice.below(6)).map(|_| some_entry(&mut dice)).collect()),
        }
    }
}

/// The reference: a term and perhaps a configuration for each index from 0 on, and the number of
/// compacted entries. The list keeps those too, but the log must not be asked for them.
struct List {
    all: Vec<(u64, Option<Configuration>)>,
    base: usize,
}

impl List {
    fn new() -> List {
        List { all: vec![(0, Some(first_configuration()))], base: 0 }
    }

    fn last(&self) -> usize {
        self.all.len() - 1
    }

    fn id(&self, index: usize) -> EntryId {
        entry(index as u64, self.all[index].0)
    }

    fn ids(&self) -> Vec<EntryId> {
        (self.base + 1..self.all.len()).map(|index| self.id(index)).collect()
    }

    fn term_at(&self, index: u64) -> Option<u64> {
        let index = usize::try_from(index).ok().filter(|index| *index >= self.base)?;
        self.all.get(index).map(|(term, _)| *term)
    }

    fn configuration_at(&self, index: usize) -> Configuration {
        self.all[..=index].iter().rev().find_map(|(_, c)| c.clone()).unwrap()
    }

    /// The entries after `previous`, up to and including `last`.
    fn slice(&self, previous: usize, last: usize) -> Entries {
        let of = &self.all[previous + 1..=last];
        let mut slice =
            entries(previous as u64, &of.iter().map(|(term, _)| *term).collect::<Vec<_>>());
        for (index, (_, configuration)) in (previous as u64 + 1..).zip(of) {
            slice.configurations.extend(configuration.clone().map(|c| (Index(index), c)));
        }
        slice
    }

    fn snapshot(&self) -> Snapshot {
        Snapshot::new(self.id(self.base), self.configuration_at(self.base))
    }

    /// The latest known entry at or before `id.index` with a term of at most `id.term`.
    fn last_possible_match(&self, id: EntryId) -> Option<EntryId> {
        let fits = |mine: &EntryId| mine.index <= id.index && mine.term <= id.term;
        (self.base..self.all.len()).map(|index| self.id(index)).rfind(fits)
    }
}

fn first_configuration() -> Configuration {
    voters(&[1])
}

fn changed(changes: Vec<Change>) -> (Log, List) {
    let (mut log, mut list) = (Log::new(first_configuration()), List::new());
    for change in changes.into_iter().take(14) {
        let (last, term) = (list.last(), list.all[list.last()].0);
        match change {
            Change::Truncate(keep) => {
                log.truncate_after(Index(keep));
                list.all.truncate((keep as usize).max(list.base) + 1);
            }
            Change::Append(new) => {
                for (rise, configuration) in new {
                    let term = list.all[list.last()].0.max(1);
                    list.all.push((term + rise, configuration));
                }
                log.append(&list.slice(last, list.last()));
            }
            Change::Compact(index) => {
                log.compact(Index(index));
                list.base = Some(index as usize)
                    .filter(|i| *i <= last)
                    .map_or(list.base, |index| index.max(list.base));
            }
            Change::Install(more, later) => {
                list.all.extend(vec![(term + later, None); more as usize]);
                list.base = list.last();
                log = Log::from_snapshot(list.snapshot());
            }
        }
    }
    (log, list)
}

/// All operations agree with the list, and equal logs have equal representations.
#[test]
fn prop_a_log_behaves_like_a_list_of_entries() {
    fn law(changes: Vec<Change>) {
        let (log, list) = changed(changes);
        assert_eq!(log.ids().collect::<Vec<_>>(), list.ids());
        assert_eq!((log.base(), log.last()), (list.id(list.base), list.id(list.last())));
        assert_eq!(log.configuration(), &list.configuration_at(list.last()));
        assert_eq!(log.snapshot(), list.snapshot());
        assert!(log.is_contiguous(), "{log:?}");
        let mut again = Log::from_snapshot(list.snapshot());
        again.append(&list.slice(list.base, list.last()));
        assert_eq!(log, again);
    }
    check(4_000, law as fn(Vec<Change>));
}

/// Rule S6: nothing is known below the boundary.
#[test]
fn prop_looking_up_entries_in_a_log_agrees_with_a_list() {
    fn law(changes: Vec<Change>) {
        let (log, list) = changed(changes);
        for index in (0..list.all.len() as u64 + 2).chain([u64::MAX]) {
            let term = list.term_at(index);
            assert_eq!(log.term_at(Index(index)), term.map(Term));
            for asked in (0..12).chain([u64::MAX]) {
                let id = entry(index, asked);
                assert_eq!(log.contains(id), term == Some(asked), "{id:?} in {log:?}");
                let compacted = index < list.base as u64;
                assert_eq!(log.covers(id), compacted || term == Some(asked));
                let possible = log.last_possible_match(id);
                assert_eq!(possible, list.last_possible_match(id), "{id:?} in {log:?}");
            }
        }
    }
    check(600, law as fn(Vec<Change>));
}

/// Rule S1: the snapshot has the entry at its index and the configuration in force there.
#[test]
fn prop_a_snapshot_has_the_entry_and_configuration_at_its_index() {
    fn law(changes: Vec<Change>) {
        let (log, list) = changed(changes);
        for index in 0..list.all.len() + 2 {
            let known = (list.base..=list.last()).contains(&index);
            let expected =
                known.then(|| Snapshot::new(list.id(index), list.configuration_at(index)));
            assert_eq!(log.snapshot_at(Index(index as u64)), expected, "{index} of {log:?}");
        }
    }
    check(1_000, law as fn(Vec<Change>));
}

/// The entries of a request or a write are a slice of the list, in their only representation.
#[test]
fn prop_entries_after_an_index_are_a_slice_of_the_list() {
    fn law(changes: Vec<Change>) {
        let (log, list) = changed(changes);
        let (base, length) = (list.base, list.last());
        let limits = [0, 1, 2, 5, u64::MAX];
        for (previous, limit) in (base..=length).flat_map(|p| limits.map(|l| (p, l))) {
            let last = length.min(previous.saturating_add(limit as usize));
            let slice = log.entries_after(Index(previous as u64), limit);
            assert_eq!(slice, list.slice(previous, last), "{limit} after {previous}: {log:?}");
            assert_eq!(slice.is_empty(), last == previous);
            assert_eq!(slice.last_index(Index(previous as u64)), Index(last as u64));
            for keep in previous..=last {
                assert_eq!(slice.after(Index(keep as u64)), list.slice(keep, last));
            }
        }
    }
    check(400, law as fn(Vec<Change>));
}

/// The boundary is one of the known entries.
#[test]
fn prop_the_known_entries_of_a_log_begin_with_the_last_compacted_one() {
    fn law(changes: Vec<Change>) {
        let (log, list) = changed(changes);
        let end = list.all.len() as u64 + 1;
        for (first, last) in (0..end).flat_map(|first| (0..end).map(move |last| (first, last))) {
            let inside = |id: &EntryId| id.index.0 >= first && id.index.0 <= last;
            let expected: Vec<_> =
                (list.base..=list.last()).map(|index| list.id(index)).filter(inside).collect();
            assert_eq!(log.known(Index(first), Index(last)).collect::<Vec<_>>(), expected);
        }
    }
    check(400, law as fn(Vec<Change>));
}

/// The ids after each index are the last part of all ids.
#[test]
fn prop_ids_after_an_index_are_the_rest_of_all_ids() {
    fn law(changes: Vec<Change>) {
        let (log, list) = changed(changes);
        for previous in list.base..=list.last() {
            let after: Vec<_> = log.ids_after(Index(previous as u64)).collect();
            assert_eq!(after, list.ids()[previous - list.base..], "after {previous}: {log:?}");
        }
    }
    check(300, law as fn(Vec<Change>));
}

/// 20,000 pairs of disks, each with a short log that may be compacted.
fn pairs_of_disks(seed: u64) -> impl Iterator<Item = (Durable, Durable)> {
    let mut dice = Dice(seed);
    let mut disk = move || {
        let mut terms: Vec<u64> = (0..dice.below(7)).map(|_| 1 + dice.below(3)).collect();
        terms.sort_unstable();
        let mut log = Log::new(voters(&[1]));
        log.append(&entries(0, &terms));
        log.compact(Index(dice.below(5)));
        Durable { hard_state: HardState::default(), log }
    };

    (0..20_000).map(move |_| (disk(), disk()))
}

/// The claims compare logs run by run. Here they are compared with their definitions, entry by entry.
#[test]
fn prop_claims_that_compare_runs_agree_with_a_comparison_of_entries() {
    use quorate_spec::property::restart::durable_index_sound;
    use quorate_spec::property::step::truncate_only_on_conflict;
    use quorate_spec::{Instant, Moment, Protocol, Sound};

    let protocol = Protocol { rules: Sound, params: crate::common::params() };
    let moment = Moment { now: Instant(0), draw: 0 };
    let node = |disk: &Durable| protocol.start(crate::common::n(1), disk.clone(), moment);
    let mut seen = std::collections::BTreeSet::new();
    for (a, b) in with_chosen_seeds([40]).into_iter().flat_map(pairs_of_disks) {
        let (was, is) = (&a.log, &b.log);
        let (both, last) = (was.base().index.max(is.base().index), was.last().index);
        let agree = last <= is.last().index && was.known(both, last).eq(is.known(both, last));
        assert_eq!(durable_index_sound(&node(&a), &b), agree, "{was:?} and {is:?}");
        let replaced = was.term_at(is.base().index).is_some_and(|term| term != is.base().term);
        let lost = was.ids().find(|id| !is.covers(*id));
        let may = replaced || lost.is_none_or(|first| is.term_at(first.index).is_some());
        assert_eq!(truncate_only_on_conflict(&node(&a), &node(&b)), may, "{was:?} to {is:?}");
        seen.extend([("agree", agree), ("may", may)]);
    }
    assert_eq!(seen.len(), 4, "each claim both holds and fails");
}
