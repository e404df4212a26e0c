//! The numbers of released runs lead to the same states, although the model and its types have changed.

use std::path::Path;
use std::sync::Arc;

use quorate_checker::search::shortest::Trace;
use quorate_checker::slices;
use quorate_model::explorer::{self, ActorWalk, Imported, SliceWalk, Walk, stock_page};
use quorate_testbed::rules::mutants::Mutation;
use serde_json::json;

use crate::old_rules::{opened, states};

/// A line of `runs.txt`.
#[derive(Debug)]
struct SampleRun {
    cluster: &'static str,
    mutant: Option<&'static str>,
    steps: Vec<usize>,
    on_staterights_page: Vec<usize>,
    fingerprint: &'static str,
}

impl SampleRun {
    fn parse(line: &'static str) -> SampleRun {
        let fields: Vec<&str> = line.split(" | ").collect();
        let numbers = |text: &str| text.split(',').map(|it| it.parse().unwrap()).collect();
        SampleRun {
            cluster: fields[0],
            mutant: Some(fields[1]).filter(|name| *name != "-"),
            steps: numbers(fields[2]),
            on_staterights_page: numbers(fields[3]),
            fingerprint: fields[4],
        }
    }

    fn assert_same_end(&self, walk: impl Walk) {
        let trace = Trace::follow(&self.steps, &walk.initials(), |state| walk.steps(state));
        let trace = trace.unwrap_or_else(|at| panic!("number {at} is no step: {self:?}"));
        let link = explorer::hash(&walk, &walk.header(), &trace.actions()).unwrap();
        assert!(link.ends_with(self.fingerprint), "{link}: {self:?}");
        assert!(explorer::follow(&walk, &link).as_ref() == Some(trace.end()), "{self:?}");

        let kind = walk.header().kind;
        let served =
            json!({ "kind": kind, "slice": self.cluster, "mutant": { "name": self.mutant } });
        let export = json!({ "served": served, "link": link }).to_string();
        let Ok(Imported::Route(found)) = explorer::import(&export) else { panic!("{export}") };
        assert_eq!((&found.route, found.release), (&self.steps, None), "{self:?}");

        let page = stock_page(Arc::new(walk)).unwrap();
        assert_eq!(page.link_back(&self.on_staterights_page), Some(link), "{self:?}");
    }
}

#[test]
fn the_steps_links_and_exports_of_release_8_reach_the_same_states() {
    assert_same_ends(include_str!("fixtures/28d8bcc4/runs.txt"), 50);
}

/// These runs have many messages in flight, inquiries, snapshots, and messages that wait for a disk.
#[test]
fn the_steps_links_and_exports_of_release_16_reach_the_same_states() {
    assert_same_ends(include_str!("fixtures/548223e5/runs.txt"), 12);
}

fn assert_same_ends(runs: &'static str, least: usize) {
    let samples: Vec<SampleRun> = runs.lines().map(SampleRun::parse).collect();
    assert!(samples.len() >= least);

    for sample in samples {
        let slice = slices::named(sample.cluster).unwrap();
        let mutation = sample.mutant.map(|name| Mutation::named(name).unwrap());
        if slice.actors {
            sample.assert_same_end(ActorWalk::of(&slice, mutation).unwrap());
        } else {
            sample.assert_same_end(SliceWalk::of(slice, mutation));
        }
    }
}

#[test]
fn the_saved_runs_of_release_8_reach_the_same_states() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/fixtures/28d8bcc4");
    for (name, fingerprint) in
        [("transfer-saved.json", "a22daecd061d84d5"), ("late-saved.json", "a99d9aad5f629be9")]
    {
        let (export, text) = opened(&folder.join(name));
        assert_eq!(states(&export).pop().unwrap(), fingerprint, "{name}");
        assert!(!text.contains("release"), "{name}: {text}");
    }
}
