//! A search that is stopped says so, unless it has the result of a whole search.

use std::time::Duration;

use quorate_checker::search::breadth_first::{Search, SearchResult};
use quorate_checker::slices;
use quorate_checker::state_space::model::SliceModel;
use quorate_checker::state_space::slice::Declared;
use quorate_spec::property::ClaimSet;
use quorate_testbed::rules::guards::Guards;

/// One thread pauses in its chunks, and then stops. Meanwhile the other one reaches the violation.
#[test]
fn a_violation_behind_unchecked_states_does_not_end_a_stopped_search() {
    for name in ["e3-d1", "e3-d2", "e4-d2"].map(|it| format!("lease-drift-{it}-global-past")) {
        let model = SliceModel::new(slices::named(&name).unwrap(), Guards::sound());
        let Declared::Violated(claim) = model.slice.declared else { panic!("{name} is sound") };
        let wanted = ClaimSet::of(&[claim]);
        let search = Search { threads: 2, wanted, declared: wanted, ..Search::default() };
        let whole = search.run(&model);
        let hook = |now: &SearchResult| {
            if now.depth == whole.depth {
                std::thread::sleep(Duration::from_millis(200));
            }
            now.depth < whole.depth
        };
        let part = Search { hook: Some(&hook), ..search }.run(&model);
        let counts = |it: &SearchResult| (it.unique, it.generated);
        assert!(part.stopped || counts(&part) == counts(&whole), "{name}: {:?}", counts(&part));
    }
}
