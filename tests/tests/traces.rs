//! Replays the runs in `tests/traces`. The named claim breaks under the mutant. Under the correct
//! rules, with clocks within their bound, no claim breaks.

#![allow(clippy::unwrap_used, missing_docs)]

use quorate_lab::simulation::{
    Count, Scenario, Setup, SimulatedCluster, SimulationTrace, Watch, run,
};
use quorate_model::explorer::{replay, tell};
use quorate_spec::property::{Claim, ClaimSet};

#[test]
fn saved_runs_break_no_claim_under_the_sound_rules() {
    for (name, setup, trace) in kept() {
        let sound = Setup::sound(setup.servers, within_bound(setup.scenario));
        let ran = run(&sound, &trace);
        assert!(ran.is_ok(), "{name}: {}", tell(&sound, &trace));
    }
}

#[test]
fn saved_runs_break_their_claim_under_their_mutant() {
    let breaks =
        |setup: &Setup| setup.mutation.is_some() || setup.scenario != within_bound(setup.scenario);
    for (name, setup, trace) in kept().into_iter().filter(|kept| breaks(&kept.1)) {
        let failure = run(&setup, &trace).err();
        let failure = failure
            .unwrap_or_else(|| panic!("{name} no longer breaks its claim: run `just record`"));
        assert_eq!(failure.found.iter().count(), 1, "{name}: {failure}");
    }
}

#[test]
fn saved_runs_exist() {
    assert!(kept().len() >= 6);
}

#[test]
fn the_story_of_a_run_names_the_broken_claim() {
    let (_, setup, trace) = kept().swap_remove(0);
    let story = tell(&setup, &trace);
    let found = run(&setup, &trace).unwrap_err().found;
    println!("{story}");
    assert!(story.starts_with(&found.to_string()));
    assert!(story.ends_with(&trace.file(&setup)));
}

/// Replays each run as states of the model: only the last state breaks the claim.
#[test]
fn saved_runs_replay_until_their_claim_breaks() {
    for (name, setup, trace) in kept() {
        let Watch::Only(claim) = setup.watch else { panic!("{name} does not name a claim") };
        let scenes = replay(&trace.file(&setup)).unwrap();
        let ((sentence, last), before) = scenes.split_last().unwrap();
        println!("{name}, {} scenes: {sentence}\n{last:?}", scenes.len());
        assert!(last.broken.contains(claim), "{name}: {:?}", last.broken);
        assert!(sentence.contains(&format!("now {claim} is false")), "{name}: {sentence}");
        assert!(before.iter().all(|(_, state)| !state.broken.contains(claim)), "{name}");
    }
}

/// So a change of the protocol shows as a diff of sentences. `just record` writes the files anew.
#[test]
fn each_run_goes_as_the_text_beside_it_says() {
    let folder = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("traces");
    for (name, setup, trace) in kept() {
        let scenes = replay(&trace.file(&setup)).unwrap();
        let told: Vec<&str> = scenes.iter().map(|(sentence, _)| sentence.as_str()).collect();
        let file = folder.join(format!("{name}.txt"));
        if std::env::var("QUORATE_BLESS").is_ok_and(|bless| bless == "1") {
            std::fs::write(&file, told.join("\n") + "\n").unwrap();
        }
        let recorded = std::fs::read_to_string(&file).unwrap_or_default();
        let recorded: Vec<&str> = recorded.lines().collect();
        let same =
            told.iter().zip(&recorded).take_while(|(told, recorded)| told == recorded).count();
        assert_eq!(
            told.get(same),
            recorded.get(same),
            "{name}.txt, line {}. If the change is meant: just record",
            same + 1
        );
    }
}

/// After an operation the simulation checks only what the operation can have changed. That must
/// give the same result as checking everything.
#[test]
fn checking_only_the_changed_parts_finds_the_same_violations() {
    for (name, setup, trace) in kept() {
        let whole = [Scenario::Faults, Scenario::Naive].contains(&setup.scenario);
        if !whole {
            continue;
        }
        let (mut part, mut all) = (setup.cluster(), setup.cluster());
        for (number, step) in trace.0.iter().enumerate() {
            part.apply(step);
            all.apply(step);
            all.check_everything();
            assert_eq!(part.found(), all.found(), "{name}, step {number}");
        }
    }
}

/// This leader counts half of the servers as a majority. It commits when its disk reports a write,
/// without a change of any log.
const COMMITS_ALONE: &str = "servers 2
mutant HalfIsAQuorum
timeout 0 0 0
report 0 0 0
report 0 0 0
";

#[test]
fn a_commit_without_a_log_change_is_checked() {
    let (setup, trace) = SimulationTrace::parse(COMMITS_ALONE).unwrap();
    let mut cluster = setup.cluster();
    let (last, before) = trace.0.split_last().unwrap();
    let lacks_a_quorum =
        |cluster: &SimulatedCluster| cluster.found().broken().contains(Claim::QuorumLog);
    before.iter().for_each(|step| cluster.apply(step));
    assert!(!lacks_a_quorum(&cluster));
    let log = cluster.servers()[0].node.log().clone();
    cluster.apply(last);
    let node = &cluster.servers()[0].node;
    assert_eq!((node.log(), node.commit_index()), (&log, log.last().index));
    assert!(lacks_a_quorum(&cluster), "{:?}", cluster.found());
}

/// A server stops if its leader contradicts a committed entry. The simulation must report a broken
/// claim.
#[test]
fn a_fatal_contradiction_is_reported_as_a_broken_claim() {
    let heard = |mutant: &str| {
        let text = format!("servers 3\n{mutant}\nelapse-all 0 8088 0\ntimeout 0 0 0\ncalm 0 5 0\n");
        let (setup, trace) = SimulationTrace::parse(&text).unwrap();
        let mut cluster = setup.cluster();
        trace.0.iter().for_each(|step| cluster.apply(step));
        assert!(cluster.counts().of(Count::Elected) > 0, "the cluster has a leader");
        cluster.found().broken()
    };
    assert!(heard("").is_empty());
    assert_eq!(heard("mutant BaseIsAConflict"), ClaimSet::of(&[Claim::LeaderCompleteness]));
}

/// The same scenario, with clocks that drift no more than the leases allow.
fn within_bound(scenario: Scenario) -> Scenario {
    if scenario == Scenario::Overdrift { Scenario::Leases } else { scenario }
}

fn kept() -> Vec<(String, Setup, SimulationTrace)> {
    let folder = concat!(env!("CARGO_MANIFEST_DIR"), "/traces");
    let mut paths: Vec<_> =
        std::fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path()).collect();
    paths.sort();
    paths.retain(|path| path.extension().is_some_and(|extension| extension == "trace"));
    let read = |path: &std::path::PathBuf| {
        let name = path.file_stem().unwrap().to_string_lossy().into_owned();
        let text = std::fs::read_to_string(path).unwrap();
        let (setup, trace) =
            SimulationTrace::parse(&text).unwrap_or_else(|e| panic!("{name}: {e}"));
        (name, setup, trace)
    };
    paths.iter().map(read).collect()
}
