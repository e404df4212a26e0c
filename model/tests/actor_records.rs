//! The actor model's recorded results, and the pages that quote them. `QUORATE_BLESS=1` writes the
//! files instead of comparing them.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use quorate_model::ledger::results::SPECIFICATION;
use quorate_model::ledger::{ACTOR_MODEL, ActorResults, DeepActorResults, first_difference};
use quorate_test_support::cargo::actors_program;
use quorate_testbed::server::narrate::grouped;
use serde_json::{Value, json};

const DEFAULT: &str = "model/actors.json";
const DEEP: &str = "model/actors-deep.json";

const RECORD: &str = "just record-actors";
const RECORD_DEEP: &str = "QUORATE_BLESS=1 .ci/long actor-deep && just record-actors";

fn path(file: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("..").join(file)
}

fn read(file: &str) -> String {
    fs::read_to_string(path(file)).unwrap()
}

fn is_recording() -> bool {
    std::env::var("QUORATE_BLESS").is_ok_and(|bless| bless == "1")
}

fn compare_or_write(file: &str, fresh: &str, command: &str) {
    let Some((line, was, is)) = first_difference(&read(file), fresh) else { return };

    assert!(is_recording(), "{file}:{line} is outdated:\n- {was}\n+ {is}\nRun: {command}");
    fs::write(path(file), fresh).unwrap();
}

fn searches(json: &str) -> Vec<Value> {
    json.parse::<Value>().unwrap()["scenarios"].as_array().unwrap().clone()
}

fn states<'a>(searches: impl IntoIterator<Item = &'a Value>) -> u64 {
    searches.into_iter().map(|it| it["states"].as_u64().unwrap()).sum()
}

/// Replaces the first figure with this unit that follows the mark.
fn renew(page: &mut String, mark: &str, unit: &str, figure: u64) {
    let start = page.find(mark).expect(mark);
    let mut before_units = page.match_indices(unit).map(|(at, _)| page[..at].trim_end());
    let before = before_units.find(|it| it.len() > start && it.ends_with(char::is_numeric));
    let before = before.expect(mark);

    let without_figure = before.trim_end_matches(|it: char| it.is_numeric() || it == ',');
    page.replace_range(without_figure.len()..before.len(), &grouped(figure));
}

#[test]
fn the_front_page_has_the_recorded_counts() {
    let default = searches(&read(DEFAULT));
    let deep = searches(&read(DEEP));
    let mut page = read("README.md");

    for property in default[0]["properties"].as_object().unwrap().keys() {
        let mark = format!("\n{property:<18} holds");
        let holding = default.iter().filter(|it| it["properties"][property] == "holds");
        if page.contains(&mark) {
            renew(&mut page, &mark, "states", states(holding.clone()));
            renew(&mut page, &mark, "scenarios", holding.count() as u64);
        }
    }
    renew(&mut page, "\nPassed:", "states", states(&default));

    let remove = deep.iter().find(|it| it["name"] == "remove");
    renew(&mut page, "remove --in-flight 2", "states", states(remove));

    compare_or_write("README.md", &page, RECORD);
}

/// The record of these searches, with all that shows when it is outdated.
fn deep_record(deep: Vec<Value>) -> Value {
    let default = searches(&read(DEFAULT));
    let claims = ActorResults::built_in();

    let scenarios = deep.into_iter().map(|search| {
        let usual = default.iter().find(|it| it["name"] == search["name"]).unwrap();
        let mut properties = search["properties"].as_object().unwrap().clone();
        properties.retain(|name, _| claims.property(name).is_some());

        json!({
            "bounds": search["bounds"],
            "default_bounds": usual["bounds"],
            "default_states": usual["states"],
            "name": search["name"],
            "properties": properties,
            "states": search["states"],
        })
    });
    json!({ "model": ACTOR_MODEL, "scenarios": Vec::from_iter(scenarios), "specification": SPECIFICATION })
}

#[test]
fn another_specification_model_bound_or_default_count_outdates_the_deep_record() {
    let sentences = |record: Value| {
        serde_json::from_value::<DeepActorResults>(record).unwrap().sentences("QuorumIntersection")
    };

    // The real record may be outdated, which only the long stage minds.
    let present = deep_record(searches(&read(DEFAULT)));
    assert!(sentences(present.clone()).starts_with("It holds in "));

    for (field, other) in [
        ("/specification", json!("another")),
        ("/model", json!("another")),
        ("/scenarios/3/default_bounds", json!("others")),
        ("/scenarios/3/default_states", json!(1)),
    ] {
        let mut record = present.clone();
        *record.pointer_mut(field).unwrap() = other;

        let text = sentences(record);
        assert!(text.contains("outdated") && !text.contains("holds"), "{field}: {text}");
    }
}

#[test]
#[ignore = "slow: .ci/long actor-deep"]
fn the_deep_searches_pass_with_their_recorded_results() {
    let is_outdated = DeepActorResults::built_in().is_outdated();
    assert!(is_recording() || !is_outdated, "{DEEP} is outdated. Run: {RECORD_DEEP}");

    let mut program = Command::new(actors_program());
    let output = program.args(["--deep", "--json"]).stderr(Stdio::inherit()).output().unwrap();
    let json = String::from_utf8(output.stdout).unwrap();
    assert!(output.status.success(), "{json}");

    let record = deep_record(searches(&json));
    compare_or_write(DEEP, &format!("{record:#}\n"), RECORD_DEEP);
}
