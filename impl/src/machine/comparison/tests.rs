//! Tests the cases that the model lacks: learners, changing members, failed digests, and the stored bytes.

use quorate_spec::{EntryId, Term};

use super::dropped_fields::DroppedFields;
use super::standing::{Standing, StandingEvent};
use super::*;
use crate::machine::sessions::{self, Sessions};
use crate::runtime::limits::SessionLimits;
use crate::testing::NoState;

fn panel(leader: u64, voters: &[u64], learners: &[u64]) -> Panel {
    let ids = |ids: &[u64]| ids.iter().copied().map(NodeId).collect::<BTreeSet<_>>();
    let members = &ids(voters) | &ids(learners);
    Panel { leader: Some(NodeId(leader)), voters: ids(voters), members }
}

fn mark(leader: u64, voters: &[u64], learners: &[u64]) -> ComparisonEntry {
    ComparisonEntry::Mark(panel(leader, voters, learners))
}

fn report(mark: u64, from: u64, content: Option<u64>) -> ComparisonEntry {
    let digest = content.map(|content| Digest { content, ..Digest::default() });
    ComparisonEntry::BareReport { mark: Index(mark), from: NodeId(from), digest }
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

/// A round of the nodes 1, 2 and 3, with these digests of a typed value.
pub(super) fn typed_round(it: &mut Comparison, has_copies: bool, contents: [u64; 3]) {
    let reports: Vec<_> = (1..).zip(contents.map(Some)).collect();
    round(
        it,
        ComparisonEntry::TypedMark { panel: panel(1, &[1, 2, 3], &[]), has_copies },
        &reports,
    );
}

pub(super) fn suspicion(contents: [u64; 3]) -> Comparison {
    let mut comparison = Comparison::default();
    typed_round(&mut comparison, false, contents);
    comparison
}

fn find(it: &mut Comparison, from: u64, other: u64, finding: Finding) {
    let entry = ComparisonEntry::Finding {
        mark: it.mark,
        from: NodeId(from),
        other: NodeId(other),
        finding,
    };
    it.step(it.mark, entry);
}

#[test]
fn a_program_that_cannot_tell_accuses_nobody() {
    for (finding, differing) in [(Finding::Unknown, 0), (Finding::Different, 1)] {
        let mut comparison = Comparison::default();
        typed_round(&mut comparison, true, [7, 7, 8]);
        find(&mut comparison, 3, 1, Finding::Different);
        find(&mut comparison, 2, 3, finding);

        assert_eq!(comparison.differing.len(), differing);
        assert!(!comparison.has_suspicion() && !comparison.is_undecided());
    }
}

#[test]
fn the_values_end_a_false_verdict_of_release_17() {
    let mut comparison = Comparison::default();
    let three_zones = [(1, Some(7)), (2, Some(8)), (3, Some(9))];
    assert_eq!(round(&mut comparison, mark(1, &[1, 2, 3], &[]), &three_zones), [2, 3]);

    typed_round(&mut comparison, true, [7, 8, 9]);
    find(&mut comparison, 2, 1, Finding::Same);
    find(&mut comparison, 3, 2, Finding::Same);
    assert_eq!((comparison.differing.len(), comparison.named), (0, None));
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
            let report = ComparisonEntry::BareReport { mark: Index(1), from: NodeId(from), digest };
            comparison.step(Index(1 + from), report);
        }
        assert_eq!(comparison.differing.len(), differing);
    }
}

#[test]
fn the_bytes_of_release_17_never_change() -> io::Result<()> {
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
    assert_eq!(restored.standing.comparison(), layer.standing.comparison());
    Ok(())
}

#[test]
fn the_bytes_of_release_18_never_change() -> io::Result<()> {
    let summary = Summary { digest: Digest { content: 8, order: 9, ordered_parts: 0 }, form: 5 };
    let report = Report { summary: Some(summary), is_first: true, contradicts_log: true };
    let [one, two] = [1, 2].map(NodeId);
    let mark = Index(1);
    let entries = [
        (ComparisonEntry::Accept, &b"\x06"[..]),
        (
            ComparisonEntry::TypedMark { panel: panel(1, &[1], &[2]), has_copies: true },
            b"\x03\x01\x01\x01\x01\x02\x01\x02\x01",
        ),
        (
            ComparisonEntry::Report { mark, from: two, report },
            b"\x04\x01\x02\x01\x08\x09\0\x05\x01\x01",
        ),
        (self::report(1, 1, Some(7)), b"\x01\x01\x01\x01\x07\0\0"),
        (
            ComparisonEntry::Finding { mark, from: one, other: two, finding: Finding::Different },
            b"\x05\x01\x01\x02\x01",
        ),
    ];

    let mut comparison = Comparison::default();
    for (entry, bytes) in entries {
        assert_eq!(entry.to_bytes(), bytes);
        comparison.step(mark, entry);
    }
    let mut dropped = DroppedFields::default();
    dropped.add(&["a.*"], 2);

    let mut stored = Vec::new();
    comparison.write(&mut stored)?;
    dropped.write(&mut stored)?;
    let evidence = b"QEVIDEN1\x09\0\0\0\0\0\0\0\x02\x01\x01\x02\x01\x01\0\x01\x02";
    assert!(
        stored.ends_with(&[&evidence[..], b"QDROPPD1\x06\0\0\0\0\0\0\0\x01\x03a.*\x02"].concat())
    );

    let (restored, rest) = Comparison::read(&stored[..])?;
    assert_eq!((restored, DroppedFields::read(rest)?.0), (comparison, dropped));
    Ok(())
}
