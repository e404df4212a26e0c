//! The programs' verdicts, sentences and exit codes.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::process::{Child, Command, Output, Stdio};

use serde_json::Value;

use crate::{actors_path, phantom_path};

/// With the wider bound, the search begins breadth first, and finds this run far sooner.
const LOST_PROMISE: &str = "ForgetsPromise LeaseExclusive --crashes 2";

fn run(arguments: &str) -> Output {
    let mut program = Command::new(actors_path());
    program.arg("--threads=1").args(arguments.split(' ')).output().expect("the program starts")
}

/// The exit code, and the report on the first scenario.
fn check(arguments: &str) -> (Option<i32>, Value) {
    let output = run(&format!("{arguments} --json"));
    let mut report: Value = serde_json::from_slice(&output.stdout).expect("the output is JSON");
    (output.status.code(), report["scenarios"][0].take())
}

/// The output in one line, and whether it had fitted into 80 columns.
fn printed(output: &Output) -> (String, bool) {
    let text = String::from_utf8_lossy(&output.stdout);
    let fits = text.lines().all(|line| line.chars().count() <= 80 || line.starts_with("cargo run"));
    (Vec::from_iter(text.split_whitespace()).join(" "), fits)
}

/// The program while it serves Stateright's page.
struct Explorer {
    program: Child,
    said: String,
    address: String,
    /// The link's part after its `#`.
    link: String,
}

impl Explorer {
    fn open(arguments: &str) -> Explorer {
        let mut command = Command::new(actors_path());
        command
            .args(["explore", "--threads=1", "--address=127.0.0.1:0"])
            .args(arguments.split_whitespace());
        let mut program = command.stdout(Stdio::piped()).spawn().expect("the program starts");
        let lines = BufReader::new(program.stdout.as_mut().expect("a pipe")).lines();
        let lines = lines.map_while(Result::ok).take_while(|line| !line.starts_with("Press"));
        let said = Vec::from_iter(lines).join(" ");
        let link = said.split_once("http://").and_then(|(_, link)| link.split_once("/#"));
        let (address, link) = link.unwrap_or_default();
        Explorer { program, address: address.into(), link: link.into(), said }
    }

    fn get(&self, path: &str) -> Value {
        let mut stream = TcpStream::connect(&self.address).expect(&self.said);
        write!(stream, "GET {path} HTTP/1.0\r\n\r\n").expect("the server reads");
        let mut answer = String::new();
        stream.read_to_string(&mut answer).expect("the server answers");
        serde_json::from_str(answer.split_once("\r\n\r\n").expect("a body").1).expect("JSON")
    }

    /// What the page gets for the program's link.
    fn view(&self) -> Value {
        self.get(&format!("/.view/900?{}", self.link))
    }

    /// What the page shows above the servers' states, at the end of the run.
    fn picture(&self) -> String {
        self.view()["picture"].as_str().expect("HTML").into()
    }
}

impl Drop for Explorer {
    fn drop(&mut self) {
        let _ = self.program.kill().and_then(|()| self.program.wait());
    }
}

#[test]
fn a_saved_run_opens_in_the_explorer_at_its_last_step() {
    let explorer = Explorer::open("--trace fixtures/double-vote.json");
    assert!(explorer.said.contains("This run violates ElectionSafety"), "{}", explorer.said);
    assert_eq!(explorer.view()["selected"], 14);
    assert!(explorer.picture().contains("n0 and n1 both lead term 1"));
}

#[test]
fn a_violation_fails_the_check_and_has_a_run() {
    let (code, scenario) = check("NoPreVote");
    assert_eq!(code, Some(1));
    assert_eq!(scenario["properties"]["NonDisruption"], "VIOLATED");
    let last = scenario["run"]["steps"].as_array().and_then(|steps| steps.last()?.as_str());
    assert!(last.is_some_and(|step| step.starts_with("n0 receives")), "{scenario}");
}

#[test]
fn a_search_that_stops_early_neither_passes_nor_says_that_a_property_holds() {
    let (code, scenario) = check("shrink LeaseWhileJoint");
    assert_eq!((code, &scenario["exhausted"]), (Some(3), &false.into()));
    assert_eq!(scenario["properties"]["LeaseWhileJoint"], "seen");
    assert_eq!(scenario["properties"]["ElectionSafety"], "unknown");
}

#[test]
fn a_property_holds_only_where_it_was_at_stake() {
    for arguments in ["leave", "leave NoPreVote"] {
        let (code, scenario) = check(arguments);
        assert_eq!(code, Some(0));
        assert_eq!(scenario["properties"]["NonDisruption"], "n/a");
        assert_eq!(scenario["properties"]["NoStaleRead"], "holds");
        // {n1, n2} overlaps every majority of three, so even without joint consensus.
        assert_eq!(scenario["properties"]["QuorumIntersection"], "n/a");
        assert_eq!(scenario["properties"]["WinnersDisagree"], "seen");
    }
    let (_, scenario) = check("elect");
    assert_eq!(scenario["properties"]["QuorumIntersection"], "n/a");
    assert_eq!(scenario["properties"]["ElectionSafety"], "holds");
}

#[test]
fn each_counterexample_ends_with_its_cause_and_fits_the_terminal() {
    for (arguments, cause) in [
        ("LongLease", "holds a lease until 14, and its clock shows only 13, but"),
        ("LongLease NoStaleRead", "so a read there would miss the entry 2@t2"),
        (LOST_PROMISE, "lost in a crash"),
        ("ChangesInOneStep ElectionSafety", "these two groups share no server"),
        ("ForgetsVote", "Between these votes, n2 crashed in step 13"),
        ("install ForgetsVote", "n0 breaks this rule in step 10"),
        ("CountsOldVotes", "VoteGrant t1, and n0 counts votes of {n0, n1}, and leads t2"),
        ("LeaseBeforeOwnCommit LinearizableRead", "so a read there would miss the entry"),
        ("race3 VotesTwice ElectionSafety --seed 2", "explore race3 VotesTwice --seed 2"),
    ] {
        let output = run(arguments);
        let (text, fits) = printed(&output);
        assert_eq!(output.status.code(), Some(1), "{arguments}");
        assert!(text.contains(cause) && fits, "{arguments}: {text}");
        assert!(!text.contains("unknown"), "{arguments}: {text}");
    }
}

#[test]
fn a_leader_that_believes_an_acknowledgement_is_not_blamed() {
    for arguments in ["unsynced AcksBeforeDurable", "snapshot DropsMatchingLog"] {
        let (_, scenario) = check(arguments);
        let steps = scenario["run"]["steps"].as_array().expect("a list");

        let lines = steps.iter().filter_map(Value::as_str);
        let blamed = Vec::from_iter(lines.filter(|line| line.contains("BREAKS THIS RULE")));
        assert!(blamed.len() == 1 && !blamed[0].starts_with("n0"), "{arguments}: {blamed:#?}");
    }
}

#[test]
fn the_bounds_name_the_steps_that_they_leave_out() {
    let (text, fits) = printed(&run("wipe eight twice restart --terms 1 -v"));
    assert!(fits, "{text}");

    for limit in [
        "1 message in flight. A step that sends more is left out.",
        "the removal of two servers never commits",
        "every timeout has passed by the next step",
        "a request takes every entry that is due",
        "A request has at most 1 entry.",
        "A crash destroys the disk",
        "It stays in flight until it is lost, so its answer counts as a second message.",
        "Clocks go from 10 to 16 in steps of 2, at most 2 apart.",
        "Without clocks, NonDisruption is not checked.",
        "servers forget old times, which can hide a bug.",
    ] {
        assert!(text.contains(limit), "{limit}: {text}");
    }
}

#[test]
fn disjoint_quorums_are_named_after_one_step() {
    let (_, scenario) = check("shrink NoJointConsensus QuorumIntersection");
    assert_eq!(scenario["run"]["steps"].as_array().map(Vec::len), Some(1));
    let story = scenario["run"]["story"].as_str().expect("a text");
    assert!(story.starts_with("{n0} could elect n0") && story.contains("{n1, n2} could elect n1"));
    let picture = Explorer::open("shrink NoJointConsensus QuorumIntersection").picture();
    assert!(picture.contains(story), "{picture}");
    assert_eq!(picture.matches("class='quorum'").count(), 3);
}

#[test]
fn the_page_names_the_bug_and_shows_leases_promises_and_crashes() {
    let explorer = Explorer::open(LOST_PROMISE);
    let picture = explorer.picture();
    let story = explorer.said.split_once(" This run violates").expect("a run").0;
    for part in ["Planted bug: ForgetsPromise", story, "'lease'", "'promise'", "'crash'"] {
        assert!(picture.contains(part), "{part}: {picture}");
    }
    assert!(!picture.contains("clock ticks"), "{picture}");
    assert!(explorer.get("/.status")["model"].as_str().expect("a text").ends_with("RaftActors"));
}

#[test]
fn the_counterexample_of_a_walk_opens_like_any_other() {
    let picture = Explorer::open("race3 VotesTwice ElectionSafety").picture();
    assert!(picture.contains("ElectionSafety is broken") && picture.contains("voted for both"));
}

#[test]
fn the_counterexample_of_a_symbolic_search_opens_like_any_other() {
    let arguments = "everything-012-to-0 NoJointConsensus";
    let (code, scenario) = check(arguments);
    let story = scenario["run"]["story"].as_str().expect("a run");

    assert_eq!(code, Some(1));
    assert!(Explorer::open(&format!("{arguments} QuorumIntersection")).picture().contains(story));
}

#[test]
fn the_counterexample_of_a_family_opens_with_its_printed_command() {
    let (text, _) = printed(&run("every-change NoJointConsensus"));
    let (_, command) = text.split_once("-- explore ").expect(&text);
    let (arguments, _) = command.split_once(" Failed: ").expect(&text);

    let explorer = Explorer::open(arguments);
    let (story, _) = explorer.said.split_once(" This run violates").expect("a run");
    assert!(text.contains(story) && explorer.picture().contains(story), "{story}: {text}");
    assert_eq!(explorer.link, Explorer::open("every-change NoJointConsensus").link);
}

#[test]
fn without_a_bug_the_sound_model_opens() {
    for arguments in ["", "shrink"] {
        let explorer = Explorer::open(arguments);
        assert_eq!(explorer.view()["path"], "0");
        let goals = explorer.get("/.page")["goals"].to_string();
        assert!(goals.contains("NoStaleRead") && goals.contains("ChangeCompleted"), "{goals}");

        // Stateright's Explorer would say of each listed property that it holds, although nothing was searched.
        assert_eq!(explorer.get("/.status")["properties"].to_string(), "[]");
        let choices = explorer.get("/.states/0");
        assert!(choices.to_string().contains("Always NoStaleRead: true here"), "{choices}");
        assert!(explorer.picture().contains("No bug is planted"));
    }
}

#[test]
fn a_bug_that_does_no_harm_in_a_scenario_opens_that_scenario_from_its_start() {
    let explorer = Explorer::open("wipe LongLease");
    assert!(explorer.said.contains("the planted bug went unnoticed"), "{}", explorer.said);
    assert!(explorer.picture().contains("Planted bug: LongLease"));

    assert_eq!(run("explore wipe LeaseExclusive --address=127.0.0.1:0").status.code(), Some(1));
}

fn phantom(arguments: &[&str]) -> (Option<i32>, String) {
    let output = Command::new(phantom_path()).args(arguments).output();
    let output = output.expect("the program starts");
    (output.status.code(), printed(&output).0)
}

#[test]
fn a_client_of_the_phantom_leader_reads_a_stale_value() {
    let (code, text) = phantom(&["LongLease"]);
    assert_eq!(code, Some(1));
    assert!(text.contains("the client reads '-'") && text.contains("LinearizabilityTester"));
}

#[test]
#[ignore = "slow: .ci/long actor-scenarios"]
fn without_a_bug_every_history_of_the_client_is_linearizable() {
    let (code, text) = phantom(&[]);
    assert_eq!(code, Some(0));
    assert!(text.contains("n0 cannot answer") && text.contains("n1 can answer"), "{text}");
}

#[test]
fn wrong_arguments_are_named() {
    let taken = TcpListener::bind("127.0.0.1:0").expect("a port is free");
    let in_use =
        format!("explore NoPreVote --address {}", taken.local_addr().expect("it is bound"));
    for (arguments, reason) in [
        ("shrunk", "\"shrunk\" is not a scenario"),
        ("shrunk", "Did you mean shrink?"),
        ("every-changes", "Did you mean every-change?"),
        ("change-crashes", "--help lists the families"),
        ("change-crash-012-to-02", "the servers that stay, leave and join"),
        ("longlease", "Did you mean LongLease?"),
        ("ELECTIONSAFETY", "Did you mean ElectionSafety?"),
        ("TruncationKeepsConfiguration", "quorate-model"),
        ("NoPreVote LongLease", "at most one bug"),
        ("--seed many", "needs a whole number"),
        ("explore NoPreVote --address", "needs HOST:PORT"),
        ("explore NoPreVote --json", "works only without"),
        (&in_use, "choose another port with --address"),
    ] {
        let output = run(arguments);
        let error = String::from_utf8_lossy(&output.stderr).replace('\n', " ");
        assert_eq!(output.status.code(), Some(2), "{arguments}");
        assert!(error.contains(reason) && !error.contains("Usage"), "{error}");
    }
}

#[test]
fn the_example_in_the_error_for_an_unknown_change_exists() {
    let error = String::from_utf8(run("change-election").stderr).expect("the error is text");
    let mut words = error.split([' ', '\n', ',']);
    let example = words.find(|word| word.starts_with("change-")).expect("the error has an example");

    assert!(quorate_actors::Scenario::named(example).is_some(), "{error}");
}

/// A pipe whose reader has gone.
fn closed() -> Stdio {
    let (_, mut writer) = std::io::pipe().expect("a pipe");

    // The child of another test may hold a copy of the reader while that child starts.
    while writer.write_all(b" ").is_ok() {}
    writer.into()
}

#[test]
fn a_closed_stderr_does_not_stop_the_time_limit() {
    // The first line of progress comes after five seconds.
    let mut program = Command::new(actors_path());
    program.args(["--deep", "remove", "--threads=1", "--time-limit=6"]).stderr(closed());

    let output = program.output().expect("the program starts");
    assert_eq!(output.status.code(), Some(3));
    assert!(printed(&output).0.contains("The time limit ended `remove`"));
}

#[test]
fn without_any_output_the_programs_exit_with_an_error() {
    for program in [actors_path(), phantom_path()] {
        for argument in ["VotesTwice", "--no-such-flag"] {
            let status =
                Command::new(program).arg(argument).stdout(closed()).stderr(closed()).status();
            assert_eq!(status.expect("the program starts").code(), Some(2), "{program} {argument}");
        }
    }
}
