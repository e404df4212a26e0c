//! A search continues from its checkpoint, and refuses one that is damaged or of another check.

use std::cell::Cell;
use std::fs;
use std::path::Path;

use quorate_checker::search::breadth_first::{Search, SearchResult};
use quorate_checker::search::resources::{Resources, SearchError};
use quorate_checker::slices;
use quorate_checker::state_space::model::SliceModel;
use quorate_testbed::rules::guards::Guards;
use tempfile::tempdir;

use super::threads_as_workers::team;
use super::{VARIED, checked, facts};

fn saving(directory: &Path, resources: Resources) -> Resources {
    Resources { checkpoint: Some(directory.into()), ..resources }
}

/// Searches up to this depth, and stops within it.
fn interrupted(name: &str, depth: usize, resources: &Resources) -> SearchResult {
    let model = SliceModel::new(slices::named(name).unwrap(), Guards::sound());
    let calls = Cell::new(0);
    let hook = |now: &SearchResult| now.depth < depth || calls.replace(1) == 0;
    let wanted = model.slice.claims;
    Search { wanted, declared: wanted, hook: Some(&hook), ..Search::default() }
        .run_with(&model, resources)
}

#[test]
fn a_search_that_is_interrupted_again_and_again_finds_the_same() {
    for name in VARIED {
        let (whole, folder) = (checked(name, 1, &Resources::default()), tempdir().unwrap());
        let (resources, last) = (saving(folder.path(), Resources::default()), whole.depth.unwrap());
        for depth in [0, last / 3, last / 2, last] {
            let part = interrupted(name, depth, &resources);
            assert_eq!((part.stopped, part.depth, part.error), (true, depth, None), "{name}");
        }
        let rest = checked(name, 2, &resources);
        assert_eq!((facts(&rest), rest.continued.unwrap().0), (facts(&whole), last), "{name}");
    }
}

#[test]
fn workers_continue_from_the_last_level_that_all_have_saved() {
    let (folder, name) = (tempdir().unwrap(), "node-lease-transfer");
    let run = || team(3, |_, resources| checked(name, 1, &saving(folder.path(), resources)));
    team(3, |_, resources| interrupted(name, 8, &saving(folder.path(), resources)));
    fs::remove_file(folder.path().join("worker-1/manifest-8")).unwrap();
    let alone = facts(&checked(name, 1, &Resources::default()));
    for worker in run() {
        assert_eq!((&facts(&worker), worker.continued.unwrap().0), (&alone, 7));
    }
    fs::remove_dir_all(folder.path().join("worker-1")).unwrap();
    for worker in run() {
        assert!(
            matches!(worker.error, Some(SearchError::Refused(why)) if why.contains("worker 1 is missing"))
        );
    }
}

#[test]
fn damage_to_any_file_is_refused_and_an_unfinished_write_is_not() {
    let (folder, name) = (tempdir().unwrap(), "node-join-unreachable");
    let resources = saving(folder.path(), Resources::default());
    interrupted(name, 6, &resources);
    let path = |file: &str| folder.path().join("worker-0").join(file);
    for file in ["parts", "fingerprints", "ways", "level-6", "manifest-6"] {
        let good = fs::read(path(file)).unwrap();
        let mut flipped = good.clone();
        flipped[good.len() / 20] ^= 1;
        for bad in [&flipped[..], &good[..good.len() / 20], &[]] {
            fs::write(path(file), bad).unwrap();
            let error = checked(name, 1, &resources).error;
            let is_named = |why: &str| why.contains(&format!("{file} is damaged"));
            assert!(
                matches!(&error, Some(SearchError::Refused(why)) if is_named(why)),
                "{error:?}"
            );
        }
        fs::write(path(file), good).unwrap();
    }
    for file in ["parts", "fingerprints", "ways", "level-6"] {
        fs::write(path(file), [fs::read(path(file)).unwrap(), vec![7; 100]].concat()).unwrap();
    }
    let rest = checked(name, 1, &resources);
    assert_eq!(facts(&rest), facts(&checked(name, 1, &Resources::default())));
    assert_eq!(rest.continued.unwrap().0, 6);
}
