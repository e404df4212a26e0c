//! Configurations, logs and snapshots as values: their limits, and how traces print them.

use crate::common::*;
use quorate_spec::{
    Configuration, Entries, Fatal, Index, Instant, Log, Refusal, Snapshot, Stamp, Target, Term,
};

fn with_target(present: Configuration, to: &[u64], learners: &[u64]) -> Configuration {
    let target = Target { voters: voters(to).voters, learners: voters(learners).voters };
    Configuration { target: Some(target), ..present }
}

#[test]
fn a_cluster_has_at_most_64_members() {
    let target = |size| Target { voters: [n(1)].into(), learners: (2..=size).map(n).collect() };
    let verdicts = [64, 65].map(|size| target(size).is_possible(&[n(1)].into()));
    assert_eq!(verdicts, [Ok(()), Err(Refusal::TooManyMembers { members: 65, limit: 64 })]);
}

#[test]
fn a_target_needs_voters_and_a_simple_configuration() {
    assert!(with_target(voters(&[1]), &[2], &[]).is_well_formed());
    assert!(!with_target(voters(&[1]), &[], &[2]).is_well_formed());
    assert!(!with_target(joint(&[1], &[2]), &[3], &[]).is_well_formed());
}

#[test]
fn leaving_a_joint_configuration_drops_the_old_voters_and_any_target() {
    assert_eq!(with_target(joint(&[1], &[2]), &[3], &[]).leave(), voters(&[2]));
}

#[test]
fn terms_and_indices_use_half_of_the_range() {
    assert_eq!([Term::LIMIT.0, Index::LIMIT.0], [(1 << 63) - 1; 2]);
}

#[test]
fn entries_and_snapshots_end_below_the_index_limit() {
    for (last, valid) in [(Index::LIMIT.0 - 1, true), (Index::LIMIT.0, false)] {
        assert_eq!(entries(last - 1, &[1]).is_well_formed(entry(last - 1, 1), Term(1)), valid);
        assert_eq!(Snapshot::new(entry(last, 1), voters(&[1])).is_well_formed(Term(1)), valid);
    }
}

#[test]
fn each_configuration_of_a_contiguous_log_has_its_own_entry() {
    for (indices, valid) in [([1, 2], true), ([0, 1], false), ([1, 1], false), ([2, 3], false)] {
        let configurations = indices.map(|at| (Index(at), voters(&[1]))).into();
        let mut log = Log::new(voters(&[1]));
        log.append(&Entries { configurations, ..entries(0, &[1, 1]) });
        assert_eq!(log.is_contiguous(), valid, "{indices:?}");
    }
}

#[test]
fn a_log_lists_its_configurations_with_or_without_the_boundary() {
    let (old, new) = (voters(&[1]), joint(&[1], &[2]));
    let mut log = Log::new(old.clone());
    log.append(&Entries::of_configuration(Index(0), Term(1), new.clone()));
    assert!(log.all_configurations().eq([(Index(0), &old), (Index(1), &new)]));
    assert!(log.configurations().eq([&(Index(1), new)]));
}

#[test]
fn traces_print_logs_configurations_and_stamps_in_a_short_form() {
    let mut log = Log::new(joint(&[1], &[2]));
    log.append(&entries(0, &[1, 1, 3]));
    assert_eq!(format!("{log:?}"), "0@t0 t1..=2 t3..=3 {n1}→{n2}");
    let present = Configuration { learners: [n(2)].into(), ..voters(&[1]) };
    assert_eq!(format!("{:?}", with_target(present, &[3], &[4])), "{n1}+{n2}⇒{n3}+{n4}");
    assert_eq!(format!("{:?}", Stamp { round: 2, sent: Some(Instant(7)) }), "#2@7");
}

#[test]
fn a_fatal_error_names_the_entry_and_the_remedy() {
    let text = Fatal::CommittedConflict(Index(7)).to_string();
    assert!(text.contains("committed entry 7") && text.ends_with("restore this node"), "{text}");
}

#[test]
fn a_number_honours_a_width() {
    let (term, index) = (quorate_spec::Term(7), quorate_spec::Index(12));
    assert_eq!(format!("{term:>3}|{term:<3}|{index:04}|{term}"), "  7|7  |0012|7");
}

#[test]
fn a_target_without_learners_prints_only_its_voters() {
    assert_eq!(format!("{:?}", with_target(voters(&[1]), &[2], &[])), "{n1}⇒{n2}");
}

#[test]
fn a_learner_of_the_target_is_a_member_already() {
    assert!(with_target(voters(&[1]), &[2], &[3]).is_member(n(3)));
}

#[test]
fn zero_entries_of_a_term_have_no_run() {
    assert_eq!(Entries::of_term(Index(3), Term(1), 0), Entries::default());
}

fn log_of(terms: &[u64]) -> Log {
    let mut log = Log::new(voters(&[1]));
    log.append(&entries(0, terms));
    log
}

#[test]
fn a_log_whose_terms_fall_is_not_contiguous() {
    assert!(log_of(&[1, 2]).is_contiguous());
    assert!(!log_of(&[2, 1]).is_contiguous());
}

#[test]
fn a_log_names_the_first_entry_only_for_its_last_term() {
    let firsts = [1, 2, 3].map(|term| log_of(&[1, 2, 2]).first_of_last_term(Term(term)));
    assert_eq!(firsts, [None, Some(Index(2)), None]);
}

#[test]
fn a_log_knows_nothing_below_its_boundary() {
    let mut log = log_of(&[1, 1, 1]);
    log.compact(Index(2));
    assert_eq!(log.end_of_run_at(Index(1)), None);
    assert_eq!(log.configuration_at(Index(1)), None);
}
