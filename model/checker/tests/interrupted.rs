//! An interruption stops every later check of its process, so this test has a process of its own.

use std::time::Duration;

use quorate_checker::search::interrupt::{SIGNAL, interrupt};
use quorate_checker::{ClusterCheck, ModelState};

#[test]
fn a_signal_in_the_search_with_fewer_guesses_makes_the_check_incomplete() {
    // Only the search with fewer guesses reaches such rounds. It then slows down until it reports its progress.
    let slows_down = |state: &ModelState<'_>| {
        if state.servers().filter_map(|it| it.leadership()).any(|it| it.round > 4) {
            std::thread::sleep(Duration::from_millis(1));
        }
        true
    };

    let cluster = ClusterCheck::new().voters(2).led().terms(1).reads(1).threads(1);
    let check = cluster.invariant("slow", slows_down).on_progress(|progress| {
        if progress.to_string().starts_with("again with fewer guesses") {
            interrupt(SIGNAL);
        }
    });

    let verdict = check.run().expect("the cluster is possible").verdict();
    assert!(verdict.starts_with("INCOMPLETE") && verdict.contains("Ctrl-C"), "{verdict}");
}
