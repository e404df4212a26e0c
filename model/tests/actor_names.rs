//! A name has the same meaning in the larger checker as in the actor model.

use quorate_checker::slices;
use quorate_model::ledger::ActorResults;
use serde_json::{Value, json};

use crate::common::{checked, has_no_violation, quorate_model, refusal};

/// The text of a successful command, in one line.
fn printed(line: &str) -> String {
    let output = quorate_model(&Vec::from_iter(line.split(' ')));
    assert!(output.status.success(), "{line}: {output:?}");
    Vec::from_iter(String::from_utf8(output.stdout).unwrap().split_whitespace()).join(" ")
}

#[test]
fn quorum_intersection_also_compares_elections_with_commits() {
    for (voters, election, commit) in
        [(3, 2, 1), (3, 3, 1), (3, 2, 2), (4, 3, 1), (4, 3, 2), (5, 3, 2)]
    {
        let (code, _, text) = checked(&format!(
            "--voters {voters} --election-quorum {election} --commit-quorum {commit} --led --terms 1 \
             --claim QuorumIntersection"
        ));
        let is_safe = election + commit > voters;
        assert!(if is_safe { has_no_violation(code, &text) } else { code == 12 }, "{text}");
        assert_eq!(text.contains("VIOLATED: QuorumIntersection"), code == 12, "{text}");
        assert!(!text.contains("nothing here put QuorumIntersection at stake"), "{text}");
    }
}

#[test]
fn the_explorer_names_the_two_quorums_that_miss_each_other() {
    let cluster = "--voters 3 --election-quorum 2 --commit-quorum 1 --claim QuorumIntersection";
    for model in ["", " --actors"] {
        let export: Value =
            printed(&format!("explore {cluster}{model} --export -")).parse().unwrap();
        let why = export["path"][0]["state"]["explained"][0]["sentences"].to_string();
        assert!(
            why.contains("n0 and n1 elect a leader") && why.contains("on n2 is committed"),
            "{why}"
        );
    }
}

#[test]
fn a_bug_of_the_actor_model_names_its_mutant() {
    for (bug, mutant) in [
        ("NoJointConsensus", "ChangesInOneStep"),
        ("LongLease", "LeaseOneTickLonger"),
        ("ForgetsPromise", "PromiseLostAtRestart"),
        ("VotesTwice", "VotesForEveryone"),
        ("CountsOldVotes", "CountsOldVotes"),
        ("ForgetsVote", "PersistsTermWithoutVote"),
    ] {
        let advice = refusal(&["check", "--mutant", bug]);
        assert!(advice.contains(&format!("`quorate-model mutants {mutant}`")), "{advice}");
        let export = printed(&format!("explore single --mutant {bug} --steps 0 --export -"));
        assert_eq!(export.parse::<Value>().unwrap()["served"]["mutant"]["name"], mutant);
        let near = refusal(&["mutants", &bug.to_lowercase()]);
        assert!(near.contains(&format!("did you mean {bug}?")), "{near}");
    }
    assert!(printed("mutants VotesTwice").contains("VotesForEveryone VoteOncePerTerm"));
    assert!(printed("list").contains("The actor model calls it NoJointConsensus."));
}

#[test]
fn the_bug_that_is_a_setting_points_to_a_run_without_pre_vote() {
    for line in
        ["mutants NoPreVote", "check single --mutant NoPreVote", "explore --mutant NoPreVote"]
    {
        let advice = refusal(&Vec::from_iter(line.split(' ')));
        assert!(advice.contains("--no-pre-vote"), "{advice}");
        let command = advice.split('`').nth(1).unwrap().strip_prefix("quorate-model ").unwrap();
        let export: Value = printed(&format!("{command} --export -")).parse().unwrap();
        assert_eq!(export["served"]["claim"], "NonDisruption");
        assert!(
            !slices::named(export["served"]["slice"].as_str().unwrap()).unwrap().election.pre_vote
        );
    }
}

#[test]
fn a_property_of_the_actor_model_names_its_claim() {
    for (property, claim) in
        [("NoStaleRead", "LinearizableRead"), ("NoFatalError", "LeaderCompleteness")]
    {
        let claims = |flag: &str| {
            let line =
                format!("explore --voters 2 --reads 1 {flag} {property} --steps 0 --export -");
            let export: Value = printed(&line).parse().unwrap();
            let verdicts = export["path"][0]["state"]["claims"].as_array().unwrap();
            Vec::from_iter(verdicts.iter().map(|it| it["claim"].clone()))
        };
        assert_eq!(claims("--only"), [claim]);
        assert!(!claims("--skip").contains(&claim.into()));
        let line = format!("explore --voters 2 --reads 1 --claim {property} --steps 0 --export -");
        let holds = refusal(&Vec::from_iter(line.split(' ')));
        assert!(holds.contains(&format!("{claim} holds after these steps")), "{holds}");
        assert!(printed(&format!("claims {property}")).contains(&format!("{claim}: ")));
    }
}

#[test]
fn an_explained_claim_begins_with_the_actor_model() {
    let recorded: Value = include_str!("../actors.json").parse().unwrap();
    let scenarios = recorded["scenarios"].as_array().unwrap();
    let holds = |scenario: &Value, name: &str| scenario["properties"][name] == "holds";
    let names = scenarios[0]["properties"].as_object().unwrap().keys();
    // A user's own property is no claim.
    let results = ActorResults::built_in();
    let properties = Vec::from_iter(names.filter(|name| results.property(name).is_some()));
    assert_eq!(properties.len(), 9, "{properties:?}");
    for name in properties {
        let text = printed(&format!("claims {name}"));
        let count = scenarios.iter().filter(|it| holds(it, name)).count();
        assert!(
            text.starts_with(&format!("In the actor model, {name} holds in {count} scenario")),
            "{text}"
        );
        assert!(
            text.contains(&format!("cargo run -p quorate-actors -- {name} cargo run")),
            "{text}"
        );
    }
    assert!(printed("claims VoteOncePerTerm").starts_with("VoteOncePerTerm: "));
}

#[test]
fn only_the_scenarios_with_a_property_at_stake_count() {
    let scenario = |name, states, verdict| json!({ "name": name, "states": states, "properties": { "NoStaleRead": verdict } });
    let scenarios =
        [scenario("a", 3, "holds"), scenario("b", 10, "n/a"), scenario("c", 4, "holds")];
    let walk = |steps, verdict| json!({ "steps": steps, "properties": { "NoStaleRead": verdict } });
    let walks = [walk(20, "sampled"), walk(100, "n/a"), walk(5, "sampled")];
    let file = json!({ "scenarios": scenarios, "walks": walks });
    let results: ActorResults = serde_json::from_value(file).unwrap();
    assert_eq!(results.property("LinearizableRead"), Some("NoStaleRead"));
    assert_eq!(results.property("ElectionSafety"), None);
    assert_eq!(
        results.sentences("NoStaleRead", |number| number.to_string()),
        "In the actor model, NoStaleRead holds in 2 scenarios (a, c), with 7 states. \
         Random walks also sample it, in 25 steps."
    );
}

#[test]
fn an_explained_claim_keeps_its_long_lists_for_verbose() {
    let short = printed("claims ElectionSafety");
    let long = printed("claims ElectionSafety -v");
    for part in ["node-terms", "deep slices", "RivalCandidates"] {
        assert!(long.contains(part) && !short.contains(part), "{part}: {short}");
    }
    assert!(short.contains("It holds in") && short.contains("check election-two"), "{short}");
}

#[test]
fn a_slice_lets_all_three_voters_crash() {
    let loses_power = |it: &quorate_checker::state_space::slice::Slice| {
        it.runs_a_node() && it.voters() == 3 && it.crashes >= 3 && it.pending > 0
    };
    assert!(slices::regular().iter().any(loses_power));
}
