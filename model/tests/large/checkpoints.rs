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

#[test]
fn the_share_of_another_worker_or_run_is_refused() {
    let (folder, name) = (tempdir().unwrap(), "node-join-unreachable");
    let [a, b] = ["a", "b"].map(|it| folder.path().join(it));
    let is_refused = |root: &Path, why: &str| {
        for run in team(2, |_, resources| checked(name, 1, &saving(root, resources))) {
            assert!(
                matches!(&run.error, Some(SearchError::Refused(it)) if it.contains(why)),
                "{:?}",
                run.error
            );
        }
    };
    let exchange = |one: &Path, other: &Path| {
        let aside = folder.path().join("aside");
        [(one, &*aside), (other, one), (&aside, other)]
            .iter()
            .for_each(|(from, to)| fs::rename(from, to).unwrap());
    };
    for root in [&a, &b] {
        team(2, |_, resources| interrupted(name, 5, &saving(root, resources)));
    }
    exchange(&a.join("worker-1"), &b.join("worker-1"));
    is_refused(&a, "of different runs");
    exchange(&b.join("worker-0"), &b.join("worker-1"));
    is_refused(&b, "has the files of worker");
    fs::remove_dir_all(a.join("worker-1")).unwrap();
    fs::rename(a.join("worker-0"), a.join("worker-2")).unwrap();
    is_refused(&a, "only the shares of other workers");
}
