//! Release 16's numbers of states. A change that keeps the protocol and the bounds must keep them all.

use std::collections::BTreeMap;

use serde_json::Value;

/// The number of unique states, by the kind of a check and its name.
type Counts = BTreeMap<String, u64>;

fn parse(line: &str) -> (String, u64) {
    let (name, states) = line.rsplit_once(' ').unwrap();
    (name.to_owned(), states.parse().unwrap())
}

fn released() -> Counts {
    let mut counts: Counts =
        include_str!("fixtures/548223e5/state-counts.txt").lines().map(parse).collect();
    assert_eq!(counts.len(), 298);

    // A search on any network covers this one, so it runs only by name, and has no record.
    counts.remove("actors twice");
    counts
}

/// What today's records say. Other tests compare those with the searches.
fn recorded() -> Counts {
    let checks = include_str!("../checker/counts.txt").lines().filter(|it| !it.starts_with('#'));
    let mut counts: Counts = checks.map(|line| parse(&format!("checker {line}"))).collect();

    let (usual, deep) = (include_str!("../actors.json"), include_str!("../actors-deep.json"));
    for (kind, report) in [("actors", usual), ("actors-deep", deep)] {
        for scenario in report.parse::<Value>().unwrap()["scenarios"].as_array().unwrap() {
            let name = scenario["name"].as_str().unwrap();
            counts.insert(format!("{kind} {name}"), scenario["states"].as_u64().unwrap());
        }
    }

    for row in include_str!("../actors/README.md").lines().filter(|it| it.starts_with("| `change-"))
    {
        let (name, states) = (row.split('`').nth(1).unwrap(), row.rsplit('|').nth(1).unwrap());
        counts.insert(format!("family {name}"), states.trim().replace(',', "").parse().unwrap());
    }
    counts
}

#[test]
fn each_check_of_release_16_has_a_recorded_count() {
    let (released, recorded) = (released(), recorded());
    let missing = Vec::from_iter(released.keys().filter(|name| !recorded.contains_key(*name)));
    assert!(missing.is_empty(), "{missing:?}");
}

#[test]
#[ignore = "for a refactoring: run it with --ignored after `just record`"]
fn each_count_is_that_of_release_16() {
    let recorded = recorded();
    let changed =
        released().into_iter().filter(|(name, states)| recorded.get(name) != Some(states));
    let changed = Vec::from_iter(changed);
    assert!(changed.is_empty(), "release 16 had these other counts: {changed:?}");
}
