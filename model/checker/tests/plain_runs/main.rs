//! Tests the word "exhaustive": the search must have visited each state of a random *plain* run.
//!
//! A plain run keeps to a slice's printed bounds, and shares only its first state and the modelled server
//! with the checker. Its clocks run on, and it forgets, renames and caches nothing. So this test guards all
//! reductions at once, and also the lists of actions.
//!
//! It has limits. The runs follow the sound rules, their clocks do not drift, and states are compared by
//! their `view`. Slices with actors have a network of their own: `model/tests/actors.rs` compares them with
//! the model that is tested here.

mod run;
mod view;

use std::collections::HashSet;
use std::sync::Mutex;

use quorate_checker::search::breadth_first::Search;
use quorate_checker::slices;
use quorate_checker::state_space::model::SliceModel;
use quorate_checker::state_space::slice::{Declared, Slice};
use quorate_checker::state_space::state::State;
use quorate_spec::property::ClaimSet;
use quorate_testbed::draws::Draws;
use quorate_testbed::rules::guards::Guards;
use quorate_testbed::server::PRESENT;

use self::run::PlainRun;
use self::view::View;

const MOST_STATES: u64 = 90_000;
const RUNS: u64 = 1_000;

/// How many steps a run tries. Most of them are impossible.
const ATTEMPTS: usize = 200;

#[test]
fn the_search_visits_every_state_of_a_plain_run() {
    let mut walked = slices::all();
    walked.retain(is_walked);
    assert!(walked.len() >= 55, "only {} slices are walked", walked.len());

    // The slices whose links break later are large.
    walked.push(named("--led --cut 0-1,0-2 --cutting breaks"));

    let mut failed = Vec::new();
    for slice in walked {
        if let Some(steps) = shortest_missed_run(slice, slice) {
            println!("{} ({}) lacks the end of this run:", slice.name, slice.bounds());
            println!("{}\n", steps.join("\n"));
            failed.push(slice.name);
        }
    }
    assert_eq!(failed, [""; 0]);
}

/// Each search here lacks one kind of step that the runs have.
#[test]
fn the_plain_runs_notice_a_search_with_narrower_bounds() {
    for (both, searched, walked) in [
        ("--voters 2 --led", "", "--late-messages 1"),
        ("--voters 2 --led --commands 1 --crashes 1", "", "--pending-writes 2"),
        ("--voters 2 --led --commands 1", "", "--no-instant-writes"),
        ("--voters 2 --led --cut 0-1", "", "--cutting heals"),
        ("--voters 5", "--flaky 1", "--flaky 1,2"),
    ] {
        let narrow = named(&format!("{both} {searched}"));
        let wide = named(&format!("{both} {walked}"));
        assert!(shortest_missed_run(narrow, wide).is_some(), "{both} {walked}");
    }
}

fn named(cluster: &str) -> Slice {
    slices::named(cluster).expect("the flags describe a cluster")
}

fn is_walked(slice: &Slice) -> bool {
    let is_small = slice.pinned.is_some_and(|states| states <= MOST_STATES);
    // The count of such a slice ends at its violation, so the whole slice is larger.
    let stops_early = slice.declared != Declared::Exhausted && slice.clocks.is_some();
    is_small && !stops_early && !slice.actors
}

/// The steps of the shortest run through `walked` whose last state the search of `searched` lacks.
fn shortest_missed_run(searched: Slice, walked: Slice) -> Option<Vec<String>> {
    let visited = visited(searched);
    let model = SliceModel::new(walked, Guards::sound());
    let start = PlainRun::new(&model);

    let missed = (0..RUNS).filter_map(|seed| missed_run(start.clone(), &visited, Draws(seed)));
    missed.min_by_key(Vec::len)
}

/// The views of all states that the search visits.
fn visited(slice: Slice) -> HashSet<View> {
    let model = SliceModel::new(Slice { claims: ClaimSet::NONE, ..slice }, Guards::sound());
    let views = Mutex::new(HashSet::new());
    let note = |state: &State| {
        let servers = state.servers.iter().map(|server| (&**server, PRESENT));
        let view = View::of(&model, servers, state.budget);
        views.lock().expect("no thread panics").insert(view);
        false
    };

    let found = Search { rejects: Some(&note), ..Search::default() }.run(&model);
    assert!(!found.stopped, "{}: {:?}", slice.name, found.error);
    views.into_inner().expect("no thread panics")
}

/// The steps of a random run up to its first state that the search has not visited, if there is one.
fn missed_run(
    mut run: PlainRun<'_>,
    visited: &HashSet<View>,
    mut dice: Draws,
) -> Option<Vec<String>> {
    let mut steps = Vec::new();
    for _ in 0..ATTEMPTS {
        let mut next = run.clone();
        let Some(step) = next.step(&mut dice) else { continue };
        steps.push(step);
        run = next;

        if !visited.contains(&run.view()) {
            return Some(steps);
        }
    }
    None
}
