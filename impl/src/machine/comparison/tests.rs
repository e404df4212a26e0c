//! Tests the cases that the model lacks: learners, changing members, failed digests, and the stored bytes.

use quorate_spec::{EntryId, Term};

use super::standing::{Standing, StandingEvent};
use super::*;
use crate::machine::sessions::{self, Sessions};
use crate::runtime::limits::SessionLimits;
use crate::testing::NoState;

fn mark(leader: u64, voters: &[u64], learners: &[u64]) -> ComparisonEntry {
    let ids = |ids: &[u64]| ids.iter().copied().map(NodeId).collect::<BTreeSet<_>>();
    let members = &ids(voters) | &ids(learners);
    ComparisonEntry::Mark(Panel { leader: Some(NodeId(leader)), voters: ids(voters), members })
}

fn report(mark: u64, from: u64, content: Option<u64>) -> ComparisonEntry {
    let digest = content.map(|content| Digest { content, ..Digest::default() });
    ComparisonEntry::Report { mark: Index(mark), from: NodeId(from), digest }
}

/// Logs the mark, and a report of each of these nodes. Returns the nodes that differ.
fn round(it: &mut Comparison, mark: ComparisonEntry, reports: &[(u64, Option<u64>)]) -> Vec<u64> {
    let at = it.mark.0 + 10;
    it.step(Index(at), mark);
    for (from, content) in reports {
        it.step(Index(at + from), report(at, *from, *content));
    }
    it.differing.keys().map(|id| id.0).collect()
}

#[test]
fn a_learner_is_judged_and_has_no_vote() {
    let reports = [(1, Some(7)), (2, Some(8)), (3, Some(8))];
    assert_eq!(round(&mut Comparison::default(), mark(1, &[1], &[2, 3]), &reports), [2, 3]);
}

#[test]
fn a_failed_digest_and_a_stranger_accuse_nobody() {
    let reports = [(1, Some(7)), (2, None), (3, None), (4, Some(8)), (5, Some(8))];
    let mut comparison = Comparison::default();
    assert_eq!(round(&mut comparison, mark(1, &[1, 2, 3], &[]), &reports), [0; 0]);
    assert!(comparison.is_complete() && !comparison.is_undecided());
}

#[test]
fn a_returning_voter_can_overrule_the_named_copy() {
    let three = || mark(1, &[1, 2, 3], &[]);
    let mut comparison = Comparison::default();
    assert_eq!(round(&mut comparison, three(), &[(1, Some(7)), (2, Some(8))]), [0; 0]);
    assert!(comparison.is_undecided());
    assert_eq!(round(&mut comparison, three(), &[(1, Some(7)), (2, Some(8))]), [2]);
    assert!(!comparison.is_undecided());
    assert_eq!(round(&mut comparison, three(), &[(1, Some(7)), (2, Some(8)), (3, Some(8))]), [1]);
}

#[test]
fn another_copy_is_named_only_once_the_named_one_is_removed() {
    let mut comparison = Comparison::default();
    let all = [(1, Some(7)), (2, Some(8)), (3, Some(9))];
    assert_eq!(round(&mut comparison, mark(1, &[1, 2, 3], &[]), &all), [2, 3]);
    for _ in 0..2 {
        assert_eq!(round(&mut comparison, mark(3, &[1, 2, 3], &[]), &all[1..]), [2, 3]);
    }
    assert_eq!(round(&mut comparison, mark(3, &[2, 3], &[]), &all[1..]), [2]);
}

#[test]
fn a_node_that_differs_does_not_serve_after_its_removal() {
    let mut standing = Standing::of(Some(NodeId(3)));
    let reports = [(1, 7), (2, 7), (3, 8)].map(|(from, it)| report(1, from, Some(it)));
    let entries =
        [[mark(1, &[1, 2, 3], &[])].as_slice(), &reports, &[mark(1, &[1, 2], &[])]].concat();
    for (at, entry) in (1..).zip(entries) {
        standing.step(StandingEvent::Applied(Index(at), entry));
    }
    assert_eq!((standing.differs_since, standing.differing().len()), (Some(Index(1)), 0));
}

#[test]
fn an_order_counts_only_if_all_builds_know_it() {
    for (ordered_parts, differing) in [(1, 1), (2, 0)] {
        let mut comparison = Comparison::default();
        comparison.step(Index(1), mark(1, &[1, 2, 3], &[]));
        for (from, order, ordered_parts) in [(1, 5, 1), (2, 5, 1), (3, 6, ordered_parts)] {
            let digest = Some(Digest { content: 7, order, ordered_parts });
            let report = ComparisonEntry::Report { mark: Index(1), from: NodeId(from), digest };
            comparison.step(Index(1 + from), report);
        }
        assert_eq!(comparison.differing.len(), differing);
    }
}

#[test]
fn the_bytes_of_entries_and_snapshots_never_change() -> io::Result<()> {
    let entries = [
        (mark(1, &[1], &[2]), &b"\0\x01\x01\x01\x01\x02\x01\x02\x07"[..]),
        (report(1, 1, Some(8)), b"\x01\x01\x01\x01\x08\0\0\x07"),
        (report(1, 2, Some(9)), b"\x01\x01\x02\x01\x09\0\0\x07"),
        (ComparisonEntry::Request, b"\x02\x07"),
    ];
    let snapshot = |layer: &Sessions<NoState>| {
        let mut bytes = Vec::new();
        layer.snapshot()(&mut bytes).map(|()| bytes)
    };

    let mut layer = Sessions::new(NoState, SessionLimits::default());
    let before = snapshot(&layer)?;
    for (index, (entry, bytes)) in (1..).zip(entries) {
        assert_eq!(*sessions::comparison(&entry.to_bytes()), *bytes);
        let id = EntryId { term: Term(1), index: Index(index) };
        assert_eq!(layer.apply(&[(id, bytes)]), Ok(vec![Ok(Vec::new())]));
    }

    let round =
        b"\x01\x01\x01\x01\x01\x02\x01\x02\x02\x01\x01\x08\0\0\x02\x01\x09\0\0\x01\x02\x01\0";
    let after = [&b"QCOMPAR1\x17\0\0\0\0\0\0\0"[..], round, &before].concat();
    assert_eq!(snapshot(&layer)?, after);

    let mut restored = Sessions::new(NoState, SessionLimits::default());
    restored.restore(&after[..])?;
    assert_eq!(restored.standing.now().comparison, layer.standing.now().comparison);
    Ok(())
}
