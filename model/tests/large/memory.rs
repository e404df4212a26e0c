//! Tables that forget, fingerprints on disk, and any number of threads.

use quorate_checker::search::breadth_first::Search;
use quorate_checker::search::resources::{Resources, SearchError};
use quorate_checker::slices;
use quorate_checker::state_space::model::SliceModel;
use quorate_spec::property::ClaimSet;
use quorate_testbed::rules::guards::Guards;
use quorate_testbed::rules::mutants::Mutation;

use super::{checked, facts, short_rounds};

#[test]
fn tiny_tables_and_fingerprints_on_disk_change_no_result() {
    for name in ["node-late", "node-lease-transfer"] {
        let roomy = checked(name, 1, &Resources::default());
        let tiny = Resources { table_bytes: Some(32 << 10), ..Resources::default() };
        let tight = checked(name, 3, &tiny);
        assert_eq!(facts(&tight), facts(&roomy));
        assert!(roomy.spilled == 0 && tight.spilled > tight.unique / 2, "{}", tight.spilled);
    }
}

/// The search ends within a level, in rounds whose length depends on the threads.
#[test]
fn any_number_of_threads_finds_the_same_trace_and_counts() {
    let mutation = Mutation::CountsOwnUnwritten;
    let found = [1, 2, 5].map(|threads| {
        let model = SliceModel::new(slices::named("node-crash").unwrap(), Guards::broken(mutation));
        let wanted = ClaimSet::of(&[quorate_spec::property::Claim::LeaderCompleteness]);
        let found =
            Search { threads, wanted, ..Search::default() }.run_with(&model, &short_rounds());
        assert!(found.violations.len() == 1 && !found.stopped);
        (found.unique, found.generated, found.violations)
    });
    assert!(found[0] == found[1] && found[0] == found[2]);
}

#[test]
#[cfg(target_os = "linux")]
fn both_searches_stop_where_the_memory_cannot_suffice() {
    for name in ["node-late", "actors"] {
        let run = checked(name, 1, &Resources { memory: Some(1), ..Resources::default() });
        assert_eq!(run.error, Some(SearchError::Memory(1)), "{name}");
        assert!(run.complaint().unwrap().contains("is INCOMPLETE"), "{name}");
    }
}
