//! Whatever `check` reports comes with a command that opens that very trace, and with a true reason.

use quorate_checker::search::check::check_under;
use quorate_checker::slices;
use quorate_checker::state_space::slice::Slice;
use quorate_model::explorer::{Explored, SliceWalk, choose};
use quorate_testbed::rules::guards::Guards;
use quorate_testbed::rules::mutants::Mutation;
use serde_json::Value;
use stateright::Model;

use crate::common::{WATCH, quorate_model, refusal};

fn printed(command: &str) -> String {
    String::from_utf8(quorate_model(&command.split(' ').collect::<Vec<_>>()).stdout).unwrap()
}

/// The arguments of the commands that this output suggests.
fn hints(text: &str) -> Vec<&str> {
    text.lines()
        .filter_map(|it| it.strip_prefix("cargo run --release -p quorate-model -- "))
        .collect()
}

/// What the command prints, and the path that it would open.
fn exported(command: &str) -> (String, Vec<Value>) {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("path.json");
    let text = printed(&format!("{command} --export {}", file.display()));
    let document = std::fs::read(file).unwrap_or_else(|_| panic!("{command} opens nothing"));
    let document: Value = serde_json::from_slice(&document).unwrap();
    (text, document["path"].as_array().unwrap().clone())
}

/// The numbered sentences of the first trace in this output, and the table after them.
fn trace(text: &str) -> &str {
    let start = text.find("   1. ").unwrap_or_else(|| panic!("no trace: {text}"));
    &text[start..start + text[start..].find("is false").expect("a trace ends with its claim")]
}

/// The explanation of the claim in the last state of a path.
fn reason(path: &[Value], claim: &str) -> String {
    let explained = path.last().unwrap()["state"]["explained"].as_array().unwrap();
    let found = explained.iter().find(|it| it["claim"] == claim);
    found.unwrap_or_else(|| panic!("{claim} holds at the end"))["sentences"].to_string()
}

#[test]
fn each_printed_command_opens_the_trace_of_its_violation() {
    for command in [
        "check election-async --mutant VotesForEveryone",
        "check election-async --mutant VotesForEveryone --claim ElectionSafety",
        "check election-two --mutant HalfIsAQuorum --stateright",
        "check node-shrink --mutant ChangesInOneStep",
        "check lease-smallest --mutant LeaseOneTickLonger",
        "check actors-grow --mutant ChangesInOneStep",
        "check isolated-naive",
        "check links/one-link",
    ] {
        let text = printed(command);
        assert!(!hints(&text).is_empty(), "{command}: {text}");
        for (at, hint) in hints(&text).into_iter().enumerate() {
            let (told, path) = exported(hint);
            let claim = hint.split(' ').skip_while(|word| *word != "--claim").nth(1).unwrap();
            assert!(!reason(&path, claim).is_empty());
            if at == 0 && text.contains("   1. ") {
                assert_eq!(trace(&told), trace(&text), "{hint}");
            }
        }
    }
}

#[test]
fn the_search_for_one_claim_ends_at_the_first_slice_that_breaks_it() {
    let text = printed("check election-async single --mutant VotesForEveryone --claim VoteStable");
    assert!(text.contains("VoteStable fails in election-async"), "{text}");
    assert!(!text.contains("single"), "{text}");
}

#[test]
fn explore_finds_the_trace_that_check_finds_for_the_same_arguments() {
    let checked = printed("check actors --mutant ChangesInOneStep");
    for command in ["explore actors --mutant ChangesInOneStep", hints(&checked)[0]] {
        let (told, path) = exported(command);
        assert_eq!(trace(&told), trace(&checked), "{command}");
        let why = reason(&path, "OneConfigInFlight");
        assert!(
            why.contains("without a joint configuration") && !why.contains("not committed"),
            "{why}"
        );
    }
}

#[test]
fn each_wrong_configuration_has_its_own_reason() {
    for (arguments, says) in [
        ("node-shrink --mutant ChangesBeforeCommitted", "is not committed yet"),
        ("grow --mutant ChangesBeforeOwnCommit", "an entry of its own term"),
        ("grow --mutant LeavesToOldVoters", "Only its new half"),
        ("node-grow --mutant JoinsUnseen", "has not caught up"),
    ] {
        let (_, path) = exported(&format!("explore {arguments} --claim OneConfigInFlight"));
        let why = reason(&path, "OneConfigInFlight");
        assert!(why.contains(says), "{arguments}: {why}");
    }
    let (_, path) = exported("explore --mutant StalledDiskLeads");
    assert!(reason(&path, "CheckQuorumSoundness").contains("its disk has stalled"));
    let (told, path) =
        exported("explore node-join-unreachable --mutant NoPromise --claim PromiseKept");
    assert!(reason(&path, "PromiseKept").contains("answers its leader"), "{told}");
}

#[test]
fn the_lease_of_a_sole_voter_has_no_end() {
    let slice = Slice { servers: 1, ..slices::named("lease-smallest").unwrap() };
    let view = Explored::new(SliceWalk::sound(slice)).init_states()[0].view();
    assert_eq!(view.nodes[0].lease.as_deref(), Some("serves reads at 1 without end"));
}

#[test]
fn a_request_that_would_check_nothing_is_refused() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("file");
    let path = file.to_str().unwrap();
    let refused =
        |command: &str| refusal(&command.replace("FILE", path).split(' ').collect::<Vec<_>>());
    assert!(refused("check isolated --deep --record FILE").contains("only deep slices"));
    assert!(refused("check links --deep --record FILE").contains("not to cut links"));
    assert!(refused("check links --mutant NoPromise").contains("not to cut links"));
    assert!(refused("check single --claim LeaseExclusive").contains("is not checked in single"));
    assert!(refused("explore single --steps 0,999").contains("number 2 of --steps"));
    assert!(
        refused("explore single --claim VoteStable --steps 0,0")
            .contains("holds after these steps")
    );
    assert!(refused("explore links/one-link").contains("--with one of none, P,"));
    assert!(refused("explore links/one-link --with PSQ").contains("no trace to show"));
    for empty in ["", "\r\n  \n", "# only a comment\n"] {
        std::fs::write(&file, empty).unwrap();
        let address = choose("127.0.0.1:0", false).unwrap();
        assert!(refused(&format!("explore --trace FILE --address {address}")).contains("is empty"));
    }
}

/// This mutant spoils the run that leads to the initial state.
#[test]
fn a_slice_that_cannot_begin_as_its_bounds_say_has_a_verdict_and_fails() {
    let slice = slices::named("lease-smallest").unwrap();
    let checked = check_under(slice, Guards::broken(Mutation::NeverLearnsCommit), &WATCH);
    assert!(checked.complaint().is_some_and(|it| it.starts_with("starts before all members")));
}
