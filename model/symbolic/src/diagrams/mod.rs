//! Sets of equally long lists of numbers, stored as multi-valued decision diagrams.
//!
//! A node has an edge for each first value, which leads to the set of all that may follow. No node
//! exists twice, so equal sets have the same number. No path skips a level.

mod nodes;

use std::cmp::Ordering;
use std::hash::BuildHasher;
use std::mem;
use std::ops::Range;

use foldhash::HashMap;
use foldhash::fast::FixedState;

use crate::cache::Cache;
use crate::interner::narrow;
use nodes::Nodes;

/// The position of a node's head among the cells.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct Set(pub(crate) u32);

/// The set without any list. No edge leads to it.
pub(crate) const EMPTY: Set = Set(0);
/// The set of the empty list, in which every path ends.
pub(crate) const END: Set = Set(1);

#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) struct Edge {
    pub(crate) value: u32,
    pub(crate) child: Set,
}

/// After a collection, this value in an old head says that its `child` is the node's new position.
const MOVED: u32 = u32::MAX;

pub(crate) struct Diagrams {
    /// Each node is a head, and then its edges in the order of their values. The head's `value` is
    /// the number of edges. Its `child` is the node's closure, or [`EMPTY`] while that is unknown.
    cells: Vec<Edge>,
    nodes: Nodes,
    unions: Cache,
    /// The edges of the nodes that are being built, the innermost last.
    drafts: Vec<Edge>,
}

/// Where the edges of an unfinished node begin.
pub(crate) struct Draft(usize);

/// The cells before a collection.
pub(crate) struct Renumbering(Vec<Edge>);

impl Diagrams {
    pub(crate) fn new() -> Diagrams {
        Diagrams { cells: leaves(), nodes: Nodes::new(), unions: Cache::new(), drafts: Vec::new() }
    }

    pub(crate) fn edges(&self, set: Set) -> &[Edge] {
        &self.cells[self.positions(set)]
    }

    /// For a loop that builds nodes while it reads [each edge](Diagrams::edge) of this set.
    pub(crate) fn positions(&self, set: Set) -> Range<usize> {
        positions(&self.cells, set)
    }

    pub(crate) fn edge(&self, position: usize) -> Edge {
        self.cells[position]
    }

    /// What may follow this value.
    pub(crate) fn child(&self, set: Set, value: u32) -> Set {
        let edges = self.edges(set);
        edges.binary_search_by_key(&value, |it| it.value).map_or(EMPTY, |it| edges[it].child)
    }

    pub(crate) fn contains(&self, set: Set, list: &[u32]) -> bool {
        list.iter().fold(set, |rest, value| self.child(rest, *value)) == END
    }

    pub(crate) fn begin(&self) -> Draft {
        Draft(self.drafts.len())
    }

    /// Adds an edge to the innermost draft.
    pub(crate) fn add(&mut self, value: u32, child: Set) {
        if child != EMPTY {
            self.drafts.push(Edge { value, child });
        }
    }

    /// The node of a draft whose values ascend.
    pub(crate) fn finish(&mut self, Draft(start): Draft) -> Set {
        #[cfg(test)]
        crate::tests::planted::spoil(&mut self.drafts, start);

        let edges = &self.drafts[start..];
        if edges.is_empty() {
            return EMPTY;
        }

        let hash = hash(edges);
        let known = self.nodes.find(hash, |it| self.edges(it) == edges);
        let set = known.unwrap_or_else(|| {
            let set = append(&mut self.cells, &mut self.nodes, edges, hash);
            self.unions.reserve(self.nodes.len());
            set
        });

        self.drafts.truncate(start);
        set
    }

    /// Like [`Diagrams::finish`]. If the draft equals a `likely` set, a comparison saves the look-up.
    pub(crate) fn finish_like(&mut self, draft: Draft, likely: &[Set]) -> Set {
        match likely.iter().find(|it| *self.edges(**it) == self.drafts[draft.0..]) {
            Some(set) => {
                self.drafts.truncate(draft.0);
                *set
            }
            None => self.finish(draft),
        }
    }

    /// Orders a draft whose values come in any order, and unites the edges of each value.
    pub(crate) fn sort(&mut self, &Draft(start): &Draft) {
        self.drafts[start..].sort_unstable_by_key(|it| it.value);

        let mut end = start;
        for position in start..self.drafts.len() {
            let edge = self.drafts[position];
            if end > start && self.drafts[end - 1].value == edge.value {
                self.drafts[end - 1].child = self.union(self.drafts[end - 1].child, edge.child);
            } else {
                self.drafts[end] = edge;
                end += 1;
            }
        }

        self.drafts.truncate(end);
    }

    pub(crate) fn union(&mut self, a: Set, b: Set) -> Set {
        let older = a.min(b);
        let newer = a.max(b);
        if older == EMPTY || older == newer {
            return newer;
        }
        if let Some(known) = self.unions.get(older.0, newer.0) {
            return Set(known);
        }

        let draft = self.begin();
        self.merge_edges(a, b);
        let union = self.finish_like(draft, &[a, b]);

        // No step leaves either set, so none leaves their union.
        if self.closure(a) == Some(a) && self.closure(b) == Some(b) {
            self.note_closure(union, union);
        }
        self.unions.put(older.0, newer.0, union.0);
        union
    }

    fn merge_edges(&mut self, a: Set, b: Set) {
        let mut left = self.positions(a);
        let mut right = self.positions(b);

        while !left.is_empty() && !right.is_empty() {
            let of_left = self.cells[left.start];
            let of_right = self.cells[right.start];
            match of_left.value.cmp(&of_right.value) {
                Ordering::Less => {
                    self.drafts.push(of_left);
                    left.start += 1;
                }
                Ordering::Greater => {
                    self.drafts.push(of_right);
                    right.start += 1;
                }
                Ordering::Equal => {
                    let child = self.union(of_left.child, of_right.child);
                    self.drafts.push(Edge { child, ..of_left });
                    left.start += 1;
                    right.start += 1;
                }
            }
        }

        self.drafts.extend_from_slice(&self.cells[left]);
        self.drafts.extend_from_slice(&self.cells[right]);
    }

    /// The set with all that steps can reach from it, if that is known.
    pub(crate) fn closure(&self, set: Set) -> Option<Set> {
        Some(self.cells[set.0 as usize].child).filter(|it| *it != EMPTY)
    }

    pub(crate) fn note_closure(&mut self, set: Set, closure: Set) {
        self.cells[set.0 as usize].child = closure;
    }

    /// The number of lists. `None` if it needs more than 128 bits.
    pub(crate) fn count(&self, set: Set) -> Option<u128> {
        self.count_with(set, &mut HashMap::from_iter([(END, 1)]))
    }

    fn count_with(&self, set: Set, known: &mut HashMap<Set, u128>) -> Option<u128> {
        if let Some(count) = known.get(&set) {
            return Some(*count);
        }

        let mut count = 0_u128;
        for edge in self.edges(set) {
            count = count.checked_add(self.count_with(edge.child, known)?)?;
        }
        known.insert(set, count);
        Some(count)
    }

    /// Frees the nodes that no root reaches. All other nodes get new numbers, and so do the roots.
    pub(crate) fn collect<'a>(&mut self, roots: impl Iterator<Item = &'a mut Set>) -> Renumbering {
        let mut old = Renumbering(mem::replace(&mut self.cells, leaves()));
        self.nodes.clear();
        for root in roots {
            *root = self.copy(*root, &mut old);
        }

        let mut head = END.0 as usize + 1;
        while let Some(cell) = self.cells.get_mut(head) {
            cell.child = old.new_set(cell.child).unwrap_or(EMPTY);
            head += 1 + cell.value as usize;
        }

        self.unions.renumber(|[a, b, union]| {
            let a = old.new_number(a)?;
            let b = old.new_number(b)?;
            Some([a.min(b), a.max(b), old.new_number(union)?])
        });
        old
    }

    /// Moves into the memory of the old cells. New memory would cost a page fault for each page.
    pub(crate) fn recycle(&mut self, Renumbering(mut old): Renumbering) {
        old.clear();
        old.extend_from_slice(&self.cells);
        self.cells = old;
    }

    /// The copy's closure still has its old number.
    fn copy(&mut self, set: Set, old: &mut Renumbering) -> Set {
        if let Some(copy) = old.new_set(set) {
            return copy;
        }

        let edges = positions(&old.0, set);
        for position in edges.clone() {
            old.0[position].child = self.copy(old.0[position].child, old);
        }

        let edges = &old.0[edges];
        let copy = append(&mut self.cells, &mut self.nodes, edges, hash(edges));
        let head = mem::replace(&mut old.0[set.0 as usize], Edge { value: MOVED, child: copy });
        self.note_closure(copy, head.child);
        copy
    }

    pub(crate) fn nodes(&self) -> usize {
        self.nodes.len()
    }

    pub(crate) fn cells(&self) -> usize {
        self.cells.len()
    }

    pub(crate) fn bytes(&self) -> usize {
        size_of_val(&self.cells[..]) + self.nodes.bytes() + self.unions.bytes()
    }
}

impl Renumbering {
    /// `None` if the collection has freed this set.
    pub(crate) fn new_number(&self, set: u32) -> Option<u32> {
        self.new_set(Set(set)).map(|it| it.0)
    }

    fn new_set(&self, set: Set) -> Option<Set> {
        if set <= END {
            return Some(set);
        }
        let head = self.0[set.0 as usize];
        (head.value == MOVED).then_some(head.child)
    }
}

/// The heads of [`EMPTY`] and [`END`].
fn leaves() -> Vec<Edge> {
    vec![Edge { value: 0, child: EMPTY }; 2]
}

fn positions(cells: &[Edge], set: Set) -> Range<usize> {
    let head = set.0 as usize;
    head + 1..head + 1 + cells[head].value as usize
}

fn hash(edges: &[Edge]) -> u32 {
    let hash = FixedState::default().hash_one(edges);
    (hash.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 32) as u32
}

/// Stores a node that does not exist yet.
fn append(cells: &mut Vec<Edge>, nodes: &mut Nodes, edges: &[Edge], hash: u32) -> Set {
    let set = Set(narrow(cells.len()));
    cells.push(Edge { value: narrow(edges.len()), child: EMPTY });
    cells.extend_from_slice(edges);

    nodes.insert(hash, set);
    set
}
