//! Slices run a node's settings, and check every pair of features together.

use quorate_checker::search::check::check;
use quorate_checker::search::combinations::{combinations, example};
use quorate_checker::slices;
use quorate_checker::state_space::feature::Feature;
use quorate_checker::state_space::slice::{NodeSettings, Slice};
use quorate_model::ledger::matrix::Matrix;
use quorate_spec::{Duration, Lease};

use crate::common::{WATCH, quorate_model, refusal};

fn named(name: &str) -> Slice {
    slices::named(name).expect("the slice exists")
}

#[test]
fn a_node_would_start_with_the_settings_of_each_node_slice() {
    for slice in slices::all().iter().filter(|it| it.node.is_some() || it.name.starts_with("node-"))
    {
        let params = slice.params();
        assert_eq!(params.validate(), Ok(()), "{}", slice.name);
        assert!(params.max_in_flight >= 2, "{}", slice.name);
        if let Some((lease, clocks)) = params.lease.zip(slice.clocks) {
            let longest =
                Lease::longest(Duration(clocks.election_timeout), lease.drift_ppm, Duration(0));
            assert_eq!(
                (lease, lease.duration.0),
                (longest, clocks.longest_lease()),
                "{}",
                slice.name
            );
        }
    }
}

#[test]
fn the_matrix_has_no_gap() {
    let folder = tempfile::tempdir().expect("a folder");
    let file = folder.path().join("pairs.json");
    let output = quorate_model(&["coverage", "--json", file.to_str().expect("UTF-8")]);
    let text = String::from_utf8(output.stdout).expect("UTF-8");
    assert_eq!(output.status.code(), Some(0), "{text}");
    assert!(text.lines().all(|line| line.chars().count() <= 100), "{text}");
    let report: serde_json::Value = serde_json::from_slice(&std::fs::read(file).unwrap()).unwrap();
    let pairs = report["pairs"].as_array().expect("a list");
    assert_eq!(pairs.len(), 11 * 10 / 2);
    for pair in pairs {
        assert_eq!(pair["features"].as_array().map(Vec::len), Some(2), "{pair}");
        assert!(pair["slices"][0].as_str().and_then(slices::named).is_some(), "{pair}");
    }

    let mut alone = Matrix::find(1).report();
    alone["release"] = env!("CARGO_PKG_VERSION").into();
    assert_eq!(report, alone, "the runs do not depend on the threads");
}

/// Each slice allows a snapshot and a command. Only in the first one does a follower need the snapshot
/// under a node's settings.
#[test]
fn bounds_alone_cover_no_pair() {
    let covers = |slice: Slice| {
        let mut all = combinations(&[slice], 1).into_iter();
        all.any(|it| {
            it.features == [Feature::Commands, Feature::Snapshots] && !it.slices.is_empty()
        })
    };
    let slice = named("node-snapshot");
    assert!(covers(slice));
    assert!(!covers(Slice { servers: 2, max_term: 1, ..slice }), "both have what is committed");
    assert!(!covers(Slice { node: None, ..slice }));
}

#[test]
fn a_slice_that_never_fills_the_log_does_not_pass() {
    let node = Some(NodeSettings { catch_up_lag: 1, max_uncommitted: 9 });
    let checked = check(Slice { node, pinned: None, ..named("node-join-unreachable") }, &WATCH);
    assert_eq!(
        checked.complaint().as_deref(),
        Some("never reaches its limit of uncommitted entries")
    );
}

#[test]
fn a_run_that_combines_features_can_be_read() {
    let trace = example(named("node-snapshot"), &[Feature::Window, Feature::Snapshots]);
    assert!(trace.is_some_and(|trace| trace.steps.len() < 30));
    let text = String::from_utf8(quorate_model(&["coverage", "crashes", "Reads"]).stdout).unwrap();
    assert!(
        text.contains("crashes") && text.contains("for a read") && text.contains("--steps"),
        "{text}"
    );
    assert!(refusal(&["coverage", "windows"]).contains("no feature is named windows"));
}
