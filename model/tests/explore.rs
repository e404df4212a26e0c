//! The Explorer serves readable paths, its links lead to the right states, and a wrong command line
//! gives one clear line.

#![allow(missing_docs)]

use std::assert_matches;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::process::{Command, Stdio};

use quorate_checker::slices;
use quorate_model::explorer::{
    ActorWalk, Choice, Counterexample, Explored, ListenError, Regression, Replayed, ServeError,
    SliceWalk, TraceWalk, Walk, choose, drawing, export, follow, hash, serve,
};
use quorate_spec::property::{Claim, ClaimSet};
use quorate_testbed::rules::guards::Guards;
use quorate_testbed::rules::mutants::Mutation;
use stateright::{Model, Path};

use crate::common::connections;
use crate::common::mutants::MUTANTS;

fn counterexample(mutation: Mutation) -> Counterexample {
    let slices: Vec<_> = mutation.slices().iter().filter_map(|name| slices::named(name)).collect();
    Counterexample::find(mutation, &slices).expect("the search finds a counterexample")
}

fn false_claims<W: Walk>(walk: &W, state: &W::State) -> Vec<String> {
    let verdicts = walk.verdicts(state).into_iter();
    verdicts.filter(|verdict| !verdict.holds).map(|verdict| verdict.claim).collect()
}

#[test]
fn the_link_of_a_mutant_leads_to_its_violation() {
    for mutation in MUTANTS {
        let found = counterexample(mutation);
        let killer = mutation.killer().name().to_owned();
        let link = found.walk.header().trace.expect("a counterexample has a link");
        let last = follow(&found.walk, &link).expect("the link leads to a state");
        assert!(false_claims(&found.walk, &last).contains(&killer), "{}", mutation.name());
        // The claim still holds one step earlier.
        let actions = found.actions();
        let before = &actions[..actions.len() - 1];
        let short = hash(&found.walk, &found.walk.header(), before).expect("a path");
        let state = follow(&found.walk, &short).expect("the link leads to a state");
        assert!(!false_claims(&found.walk, &state).contains(&killer), "{}", mutation.name());
    }
}

#[test]
fn a_link_uses_stateright_paths_and_ends_at_the_violation() {
    for mutation in MUTANTS {
        let found = counterexample(mutation);
        let (actions, link) = (found.actions(), found.walk.header().trace.expect("a link"));
        let model = Explored::new(found.walk);
        let initial = model.init_states().remove(0);
        let steps: Vec<_> = actions.into_iter().map(Choice::Step).collect();
        let path = Path::from_actions(&model, initial, &steps).expect("a path of the model");
        assert!(link.starts_with(&format!("#/steps/{}?", path.encode(&model))), "{link}");
        let holds = model.properties()[0].condition;
        assert!(!holds(&model, path.last_state()), "{}", mutation.name());
        let view = path.last_state().view();
        assert!(link.ends_with(&format!("&state={}", view.fingerprint)), "{link}");
        assert!(!view.claims[0].holds, "false claims come first");
    }
}

#[test]
fn states_and_steps_are_served_as_json() {
    let model =
        Explored::new(SliceWalk::sound(slices::named("replication").expect("the slice exists")));
    let initial = model.init_states().remove(0);
    let state: serde_json::Value =
        serde_json::from_str(&format!("{initial:#?}")).expect("Stateright prints JSON");
    assert_eq!(state["served"]["slice"], "replication");
    assert_eq!(state["nodes"].as_array().map(Vec::len), Some(3));
    assert_eq!(state["left"][0], "2 commands");
    let mut actions = Vec::new();
    model.actions(&initial, &mut actions);
    let step =
        model.format_step(&initial, actions.swap_remove(0)).expect("the step leads to a state");
    let step: serde_json::Value = serde_json::from_str(&step).expect("a step is JSON");
    assert!(step["sentence"].as_str().expect("text").contains("becomes a candidate"), "{step}");
    let changed = step["changed"].as_array().expect("a list");
    let of =
        |server: &str| changed.iter().any(|it| it["server"] == server && it["field"] == "role");
    assert!(of("n0") && !of("n1"), "{step}");
}

#[test]
fn the_diagram_has_one_row_per_step_and_room_for_every_label() {
    for mutation in MUTANTS {
        let found = counterexample(mutation);
        let actions = found.actions();
        let model = Explored::new(found.walk);
        let step = |shown, action: &_| model.next_state(&shown, Choice::Step(*action));
        let start = model.init_states().remove(0);
        let last = actions.iter().fold(start, |shown, it| step(shown, it).expect("a step"));
        let svg = drawing(&last);
        assert_eq!(svg.matches("class=\"row\"").count(), actions.len());
        let width: usize = number_after(&svg, "width=\"");
        for text in svg.split("<text class=\"label").skip(1) {
            let x: usize = number_after(text, "x=\"");
            let content = &text[text.find('>').expect("the tag is complete") + 1
                ..text.find('<').expect("the element has an end")];
            let long = content.chars().count() * 8;
            let inside = if text.contains("\"end\"") { x >= long } else { x + long <= width };
            assert!(inside, "{}: {content} at {x} of {width}", mutation.name());
        }
    }
}

fn number_after(text: &str, mark: &str) -> usize {
    let from = text.find(mark).expect("the element has this attribute") + mark.len();
    let digits: String = text[from..].chars().take_while(char::is_ascii_digit).collect();
    digits.parse().expect("a number")
}

#[test]
fn the_explorer_shows_counterexamples_of_the_actor_model() {
    let slice = slices::named("election-async").expect("the slice exists");
    let mut walk = ActorWalk::of(&slice, Some(Mutation::VotesForEveryone))
        .expect("the actor model supports the slice");
    let actions = walk
        .find_counterexample(ClaimSet::of(&[Claim::VoteOncePerTerm]))
        .expect("the search finds a counterexample")
        .actions();
    let link = walk.header().trace.expect("a link");
    let last = follow(&walk, &link).expect("the link leads to a state");
    assert!(false_claims(&walk, &last).contains(&"VoteOncePerTerm".to_owned()));
    assert_eq!(link.matches('/').count(), actions.len() + 2);
    let with_command = slices::named("replication").expect("the slice exists");
    let walk = ActorWalk::of(&with_command, None).expect("the actor model supports commands");
    let bounds = walk.header().bounds;
    assert!(bounds.contains("Stateright actors, a request leaves only into an empty"), "{bounds}");
    let with_crash = slices::named("election").expect("the slice exists");
    assert!(ActorWalk::of(&with_crash, None).is_none(), "the actor model supports no lost writes");
}

/// The slice `actors` has every feature switched on. Each state lists the properties that hold and
/// the events that it shows.
#[test]
fn a_state_of_the_actor_model_shows_which_properties_hold() {
    let walk = ActorWalk::of(&slices::named("actors").expect("the slice exists"), None)
        .expect("the actor model supports the slice");
    let initial = walk.initial();
    assert!(walk.verdicts(&initial).iter().all(|verdict| verdict.holds));
    let happens = |state: &_| -> Vec<&str> {
        walk.sometimes(state).into_iter().filter(|(_, here)| *here).map(|(name, _)| name).collect()
    };
    assert!(happens(&initial).is_empty(), "{:?}", happens(&initial));
    let changed = walk.steps(&initial).into_iter().find(|(action, next)| {
        walk.tell(&initial, action, next).sentence.starts_with("an operator asks n0")
    });
    let (_, joint) = changed.expect("the leader accepts the change");
    assert_eq!(happens(&joint), ["a lease is held in a joint configuration"]);
}

#[test]
fn a_recorded_run_is_shown_with_its_sentences() {
    let found = counterexample(Mutation::CountsOldVotes);
    let mut states = vec![("the start".to_owned(), found.trace.initial.clone())];
    for (i, (_, state)) in found.trace.steps.iter().enumerate() {
        states.push((format!("sentence {}", i + 1), state.clone()));
    }
    let steps = states.len() - 1;
    let claims = ClaimSet::of(&[Claim::ElectionSafety, Claim::LogMatching]);
    let walk = TraceWalk::new("a run.txt", "kept", claims, states);
    assert!(walk.link().contains("slice=a%20run.txt&kind=trace"), "{}", walk.link());
    assert_eq!(follow(&walk, walk.link()), Some(steps));
    assert_eq!(false_claims(&walk, &steps), ["ElectionSafety"]);
    assert!(false_claims(&walk, &(steps - 1)).is_empty());
    assert_eq!(walk.tell(&0, &1, &1).sentence, "sentence 1");
}

/// The one-line error message of `explore`.
fn refusal(arguments: &[&str]) -> String {
    crate::common::refusal(&[&["explore"], arguments].concat())
}

#[test]
fn a_wrong_explore_argument_gives_one_clear_line() {
    assert!(refusal(&["electoin"]).contains("did you mean election?"));
    assert!(refusal(&["--mutant", "CountOldVotes"]).contains("did you mean CountsOldVotes?"));
    let other = refusal(&["single", "--mutant", "CountsOldVotes"]);
    assert!(other.contains("slice single does not catch CountsOldVotes"), "{other}");
    assert!(
        refusal(&["--actors", "election"]).contains("the actors lack a feature of slice election")
    );
    assert!(refusal(&["--address", "0.0.0.0:0"]).contains("--allow-remote"));
    assert!(refusal(&["--address", "[::]:3000"]).contains("--allow-remote"));
    assert!(refusal(&["--address", "127.0.0.1"]).contains("is not an address"));
    assert!(refusal(&["--address", "nowhere:3000"]).contains("is not an address"));
}

#[test]
fn a_port_in_use_is_named_in_the_error() {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port is free");
    let address = listener.local_addr().expect("the listener has an address").to_string();
    let text = refusal(&["--address", &address, "--mutant", "CountsOldVotes"]);
    assert!(text.contains(&format!("{address} is already in use")), "{text}");
}

#[test]
fn a_port_that_is_taken_just_before_listening_is_named() {
    let at = choose("127.0.0.1:0", false).expect("a port is free");
    let _taken = TcpListener::bind(at).expect("the port is still free");
    let walk = SliceWalk::sound(slices::named("replication").expect("the slice exists"));
    let error = serve(walk, at).expect_err("the port is in use");
    assert!(matches!(error, ServeError::Address(ListenError::Busy(busy)) if busy == at), "{error}");
}

#[cfg(unix)]
const PROGRAM: &str = env!("CARGO_BIN_EXE_quorate-model");

/// Runs the Explorer with these arguments until it has printed its link, and calls `ask` with its
/// address. Returns the printed text and the result of `ask`.
#[cfg(unix)]
pub(crate) fn served<T>(arguments: &[&str], ask: impl FnOnce(&str) -> T) -> (String, T) {
    served_by(Command::new(PROGRAM), arguments, ask)
}

#[cfg(unix)]
fn served_by<T>(
    mut program: Command,
    arguments: &[&str],
    ask: impl FnOnce(&str) -> T,
) -> (String, T) {
    let folder = tempfile::tempdir().expect("a folder");
    let mut child = program
        .args(["explore", "--address", "localhost:0"])
        .args(arguments)
        .env("TMPDIR", folder.path())
        .stdout(Stdio::piped())
        .spawn()
        .expect("the program starts");
    let (mut printed, mut address) = (String::new(), None);
    // Keep the output open until the process ends, because it prints more.
    let mut lines = BufReader::new(child.stdout.take().expect("the output is piped")).lines();
    for line in &mut lines {
        let line = line.expect("UTF-8");
        printed.push_str(&format!("{line}\n"));
        let link = line.split("http://").nth(1);
        address = link.and_then(|link| link.split('/').next()).map(str::to_owned);
        if address.is_some() {
            break;
        }
    }
    let address = address.expect("the program prints a link");
    let answers = ask(&address);
    let files = || std::fs::read_dir(folder.path()).expect("the directory can be read").count();
    let while_serving = files();
    let status = Command::new("kill").args(["-INT", &child.id().to_string()]).status();
    assert!(status.expect("the signal can be sent").success());
    let ended = child.wait().expect("the program ends");
    assert_eq!(ended.code(), Some(130));
    assert_eq!(while_serving, 0, "a kill would leave these files behind");
    assert_eq!(files(), 0, "no temporary file is left");
    (printed, answers)
}

#[cfg(unix)]
#[test]
fn the_explorer_serves_its_page_and_leaves_no_files() {
    let paths = ["/", "/app.js", "/.states"];
    let (_, [page, script, states]) = served(&[], |at| paths.map(|path| get(at, path)));
    assert!(page.contains("Quorate Explorer"), "{page}");
    assert!(!format!("{page}{script}").contains("Safety holds"));
    assert!(states.contains("fingerprint"), "{states}");
}

#[cfg(unix)]
#[test]
fn a_folder_named_ui_does_not_replace_staterights_page() {
    let outer = tempfile::tempdir().expect("a folder");
    let inner = outer.path().join("inner");
    for folder in [outer.path(), &inner] {
        std::fs::create_dir_all(folder.join("ui")).expect("a folder");
        std::fs::write(folder.join("ui/index.htm"), "another page").expect("a file");
    }

    let Some(limited) = quorate_test_support::privileges::without_privileges(PROGRAM) else {
        return;
    };

    // With the mode 600, the Explorer can neither enter the outer folder nor see its `ui`.
    for mode in ["700", "600"] {
        let script = format!("chmod {mode} .. && exec {limited} \"$@\"");
        let mut shell = Command::new("sh");
        shell.args(["-c", &script, "sh", PROGRAM]).current_dir(&inner);

        let (_, page) = served_by(shell, &["election", "--stateright"], |at| get(at, "/"));
        let reopened = Command::new("chmod").arg("700").arg(outer.path()).status();
        assert!(reopened.expect("chmod runs").success());
        assert!(page.contains("Stateright Explorer"), "{mode}: {page}");
    }
}

#[cfg(unix)]
#[test]
fn simultaneous_connections_are_all_answered() {
    served(&[], |at| {
        assert!(get(at, "/app.js").contains("askAhead"), "the server returns the script");
        let at = at.parse().expect("an address");
        connections::are_all_answered(at, "/app.js", "('hashchange', load);\nload();");
    });
}

#[cfg(unix)]
pub(crate) fn get(address: &str, path: &str) -> String {
    let mut stream = (0..100)
        .find_map(|_| {
            let stream = TcpStream::connect(address);
            stream.map_err(|_| std::thread::sleep(std::time::Duration::from_millis(100))).ok()
        })
        .expect("the node listens");
    write!(stream, "GET {path} HTTP/1.0\r\n\r\n").expect("the request can be sent");
    let mut answer = String::new();
    stream.read_to_string(&mut answer).expect("the server answers");
    answer
}

/// Two servers ask for pre-votes. The mutant treats a pre-vote as contact with a leader, so the
/// server that hears the other one makes a promise.
const RUN: &str = "# A comment.\nscenario Faults\nservers 7\nmutant PreVoteIsContact\n\
    finds PreVoteSilent\ntimeout 0 0 0\ntimeout 1 0 0\nhear 0 0 0\n";

/// Writes a file with this name and text into the test's folder, and returns its path.
fn trace_file(folder: &tempfile::TempDir, name: &str, text: &str) -> String {
    let path = folder.path().join(name);
    std::fs::write(&path, text).expect("the file can be written");
    path.to_str().expect("UTF-8").to_owned()
}

#[cfg(unix)]
#[test]
fn a_trace_file_opens_on_its_last_step() {
    let folder = tempfile::tempdir().expect("a folder");
    let file = trace_file(&folder, "a run.trace", RUN);
    let (printed, answer) = served(&["--trace", &file], |at| get(at, "/.states/0"));
    let walk = TraceWalk::of_file("a run.trace", RUN).expect("the text is a trace");
    assert_eq!(walk.last(), 3);
    let lines: Vec<_> = printed.lines().collect();
    let [title, finding, "", link] = &lines[..] else { panic!("{printed}") };
    let about = "Faults on 7 servers, mutant PreVoteIsContact";
    assert_eq!(*title, format!("trace a run.trace: {about}, 3 steps"));
    let claim = Claim::PreVoteSilent;
    assert_eq!(*finding, format!("False at the end: {claim}: {}", claim.entry().sentence));
    assert!(link.ends_with(walk.link()), "{link} is not {}", walk.link());
    assert_eq!(false_claims(&walk, &3), ["PreVoteSilent", "Refines"]);
    assert!(false_claims(&walk, &2).is_empty());
    assert!(answer.contains("n0 lets every deadline pass"), "{answer}");
}

#[cfg(unix)]
#[test]
fn a_trace_file_without_a_violation_says_so() {
    let folder = tempfile::tempdir().expect("a folder");
    let sound = RUN.replace("mutant PreVoteIsContact\nfinds PreVoteSilent\n", "");
    let file = trace_file(&folder, "sound.trace", &sound);
    let (printed, _) = served(&["--trace", &file], |at| get(at, "/"));
    assert!(printed.contains("No claim is false in this trace."), "{printed}");
}

#[test]
fn a_recorded_run_lists_the_claims_that_it_checks() {
    let named = |text: &str| {
        let walk = TraceWalk::of_file("a run", text).expect("the text is a trace");
        let verdicts = walk.verdicts(&0).into_iter();
        verdicts.map(|verdict| verdict.claim).collect::<Vec<_>>()
    };
    let decides = |text: &str, claim: &str| named(text).contains(&claim.to_owned());
    assert!(decides(RUN, "PreVoteSilent") && !decides(RUN, "NoDeadlock"));
    assert!(decides("scenario Recovery\n", "NoDeadlock"));
    assert!(decides("scenario Membership\n", "ReconfigCompletes"));
    assert!(!decides("scenario Membership\n", "SnapshotProgress"));
    assert!(!decides("scenario Recovery\n", "NonDisruption"));
    assert!(decides("scenario Disturbance\n", "NonDisruption"));
}

#[test]
fn an_invalid_trace_file_is_refused_with_one_clear_line() {
    let folder = tempfile::tempdir().expect("a folder");
    let wrong = trace_file(&folder, "wrong.trace", "servers 3\n\nfly 1 2 3\n");
    assert!(refusal(&["--trace", &wrong]).contains("wrong.trace: line 3: "));
    let many = trace_file(&folder, "many.trace", "servers 8\n");
    assert!(refusal(&["--trace", &many]).contains("at most 7"));
    let missing = folder.path().join("missing.trace");
    let missing = missing.to_str().expect("UTF-8");
    assert!(refusal(&["--trace", missing]).contains(&format!("cannot read {missing}: ")));
    let run = trace_file(&folder, "run.trace", RUN);
    let both = |more: &[&str]| refusal(&[&["--trace", &run], more].concat());
    assert!(both(&["replication"]).contains("leave out the slice"));
    assert!(both(&["--mutant", "CountsOldVotes"]).contains("leave out --mutant"));
    let all = both(&["--actors", "--mutant", "CountsOldVotes", "replication"]);
    assert!(all.contains("leave out the slice and --mutant and --actors"), "{all}");
    assert!(both(&["--address", "0.0.0.0:0"]).contains("--allow-remote"));
}

/// A violation that `check` finds can be opened too. The slice expects this one.
#[test]
fn an_expected_violation_of_the_sound_rules_can_be_explored() {
    let slice = slices::named("isolated-naive").expect("the slice exists");
    let found = Counterexample::under_present_rules(slice, Claim::NonDisruption);
    let found = found.expect("a naive election deposes the leader");
    let link = hash(&found.walk, &found.walk.header(), &found.actions())
        .expect("the path belongs to the model");
    let last = follow(&found.walk, &link).expect("the link leads to the violation");
    assert_eq!(false_claims(&found.walk, &last), ["NonDisruption"]);
    assert!(Counterexample::under_present_rules(slice, Claim::VoteStable).is_none());
}

/// An exported counterexample fails again under its mutant, and never under the sound rules.
#[test]
fn an_exported_scenario_replays_the_violation() {
    for mutation in MUTANTS {
        let found = counterexample(mutation);
        let scenario = found.scenario();
        let read =
            Regression::parse(&scenario.to_string()).expect("the printed scenario can be parsed");
        assert_eq!(read, scenario);
        assert_eq!(read.steps.len(), found.trace.steps.len());
        assert_eq!(read.replay(), Replayed::Violated(read.steps.len()), "{}", mutation.name());
        let sound = read.replay_under(Guards::sound());
        assert!(!matches!(sound, Replayed::Violated(_)), "{}: {sound:?}", mutation.name());
        assert_eq!(found.walk.header().scenario, Some(scenario.to_string()));
    }
    let short = counterexample(Mutation::CountsOldVotes).scenario();
    let steps = short.steps[..short.steps.len() - 1].to_vec();
    assert_eq!(Regression { steps, ..short.clone() }.replay(), Replayed::Holds);
    let steps = ["the sky falls".to_owned()].into_iter().chain(short.steps.clone()).collect();
    assert_eq!(Regression { steps, ..short }.replay(), Replayed::Impossible(1));
}

#[test]
fn an_unknown_name_in_a_scenario_is_refused_with_its_line() {
    let wrong =
        |text: &str| Regression::parse(text).expect_err("the text is not a scenario").to_string();
    assert_eq!(wrong("# a\nslice electoin\n"), "line 2: there is no slice electoin");
    assert_eq!(wrong("slice election\nfinds Nothing\n"), "line 2: there is no claim Nothing");
    assert!(wrong("slice election\n").contains("finds CLAIM"));
}

#[test]
fn a_json_export_has_every_step_and_its_state() {
    let found = counterexample(Mutation::CountsOldVotes);
    let (actions, link) = (found.actions(), found.walk.header().trace);
    let document = export(found.walk, &actions).expect("the actions are a path");
    assert_eq!(document["link"].as_str(), link.as_deref());
    let path = document["path"].as_array().expect("a list");
    assert_eq!(path.len(), actions.len() + 1);
    assert!(path[0]["step"].is_null());
    let last = &path[actions.len()];
    assert_eq!(last["step"]["broke"][0], "ElectionSafety");
    assert_eq!(last["state"]["nodes"][0]["role"], "Leader");
}

#[test]
fn explore_can_export_a_counterexample_to_a_file() {
    let folder = tempfile::tempdir().expect("a folder");
    let file = |name: &str| folder.path().join(name).to_str().expect("UTF-8").to_owned();
    let explore = |arguments: &[&str]| {
        let program = Command::new(env!("CARGO_BIN_EXE_quorate-model"));
        let ran = { program }.arg("explore").args(arguments).output().expect("the node starts");
        assert!(ran.status.success(), "{}", String::from_utf8_lossy(&ran.stderr));
        String::from_utf8(ran.stdout).expect("UTF-8")
    };
    let (text, json) = (file("a.scenario"), file("a.json"));
    let printed = explore(&["--mutant", "CountsOldVotes", "--export", &text]);
    assert!(printed.ends_with(&format!("written to {text}\n")), "{printed}");
    let written = std::fs::read_to_string(&text).expect("the file exists");
    assert_matches!(Regression::parse(&written).map(|it| it.replay()), Ok(Replayed::Violated(7)));
    explore(&["--mutant", "CountsOldVotes", "--export", &json]);
    let written = std::fs::read_to_string(&json).expect("the file exists");
    let document: serde_json::Value = serde_json::from_str(&written).expect("JSON");
    assert_eq!(document["served"]["mutant"]["name"], "CountsOldVotes");
    assert!(
        refusal(&["replication", "--export", &text])
            .contains("can be saved as a regression scenario")
    );
    assert!(refusal(&["--export", "/nowhere/a.json"]).contains("cannot write /nowhere/a.json"));
}
