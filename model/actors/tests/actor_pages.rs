//! What both programs serve in Stateright's Explorer, and the phantom leader's printed run.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::path::Path;
use std::process::{Child, Command, Stdio};

use quorate_actors::results::story;
use quorate_actors::{Bug, PROPERTIES, SCENARIOS, model, with_monitor};
use serde_json::Value;
use stateright::Model;

const ACTORS: &str = env!("CARGO_BIN_EXE_quorate-actors");
const PHANTOM: &str = env!("CARGO_BIN_EXE_phantom-leader");

/// A program while it serves the page.
struct Explorer {
    program: Child,
    said: String,
    address: String,
    /// The link's path: the number of each action.
    path: String,
}

impl Explorer {
    fn open(program: &str, arguments: &str) -> Explorer {
        Explorer::open_in(Path::new("."), program, arguments)
    }

    fn open_in(folder: &Path, program: &str, arguments: &str) -> Explorer {
        let mut command = Command::new(program);
        command.current_dir(folder);
        command.args(["explore", "--address", "127.0.0.1:0"]).args(arguments.split_whitespace());
        if program != PHANTOM {
            command.arg("--threads=1");
        }

        let mut program = command.stdout(Stdio::piped()).spawn().expect("the program starts");

        let lines = BufReader::new(program.stdout.as_mut().expect("a pipe")).lines();
        let lines = lines.map_while(Result::ok).take_while(|line| !line.starts_with("Press"));
        let said = Vec::from_iter(lines).join(" ");

        let link = said.split_once("http://").and_then(|(_, link)| link.split_once("/#/steps/"));
        let (address, path) = link.unwrap_or_default();
        Explorer { program, address: address.into(), path: path.into(), said }
    }

    fn get(&self, url: &str) -> String {
        let mut stream = TcpStream::connect(&self.address).expect(&self.said);
        write!(stream, "GET {url} HTTP/1.0\r\n\r\n").expect("the server reads");

        let mut answer = String::new();
        stream.read_to_string(&mut answer).expect("the server answers");
        answer.split_once("\r\n\r\n").expect("a body").1.into()
    }

    /// The actions that the page offers at the end of this path.
    fn offers(&self, path: &str) -> Vec<Value> {
        serde_json::from_str(&self.get(&format!("/.states/{path}"))).expect("JSON")
    }

    /// The diagram and the text of the state at the end of this path.
    fn shown(&self, path: &str) -> String {
        let (before, last) = path.rsplit_once('/').unwrap_or(("", path));
        let state = &self.offers(before)[last.parse::<usize>().expect("a number")];
        format!(
            "{}\n{}",
            state["svg"].as_str().expect("HTML"),
            state["state"].as_str().expect("a text")
        )
    }
}

impl Drop for Explorer {
    fn drop(&mut self) {
        let _ = self.program.kill().and_then(|()| self.program.wait());
    }
}

#[track_caller]
fn assert_says(text: &str, parts: &[&str]) {
    for part in parts {
        assert!(text.contains(part), "{part:?} is not in: {text}");
    }
}

#[test]
fn the_link_to_a_long_run_loads_little_and_every_action_stays_within_reach() {
    let explorer = Explorer::open(ACTORS, "race5 NoJointConsensus StateMachineSafety");
    let path = &explorer.path;
    assert_says(&explorer.shown(path), &["StateMachineSafety is broken"]);

    // The page asks for the actions of each state on the way.
    let ends = path.match_indices('/').map(|(end, _)| end).chain([path.len()]);
    let bytes: usize =
        ends.map(|end| explorer.get(&format!("/.states/{}", &path[..end])).len()).sum();
    assert!(bytes < 20_000_000, "{bytes} bytes");

    assert_eq!(explorer.offers("0")[1]["action"], "show all possible actions");
    let all = explorer.offers("0/1");
    assert!(all.iter().any(|offer| offer["action"] == "n4 campaigns"), "{} actions", all.len());
}

#[test]
fn the_first_page_shows_the_servers_and_claims_no_search() {
    let explorer = Explorer::open(ACTORS, "elect");
    let page = explorer.shown("0");
    assert_says(&page, &["n0 Follower t0", "checks only the states that you visit"]);

    for claim in ["sound", "production", "timers_set", "run to completion"] {
        assert!(!page.contains(claim) && !explorer.said.contains(claim), "{claim}: {page}");
    }
}

#[test]
fn each_page_names_its_scenario_and_its_bounds() {
    let explorer = Explorer::open(ACTORS, "lease --crashes 2");

    for path in ["0", "0/0", "0/0/0"] {
        let page = Vec::from_iter(explorer.shown(path).split_whitespace()).join(" ");
        assert_says(&page, &["the bounds of the scenario lease: ", "At most 2 crashes."]);
    }
}

#[test]
fn a_page_without_clocks_does_not_call_non_disruption_true() {
    let without_clocks = Explorer::open(ACTORS, "elect").shown("0/0");
    assert_says(&without_clocks, &["NonDisruption: not checked without clocks", "Refines: true"]);

    let with_clocks = Explorer::open(ACTORS, "lease").shown("0/0");
    assert_says(&with_clocks, &["NonDisruption: true here"]);
}

#[test]
fn the_page_hides_the_search_button_and_the_lists_that_say_safety_holds_off_the_run() {
    let explorer = Explorer::open(ACTORS, "elect VotesTwice ElectionSafety");
    assert_says(&explorer.get("/app.css"), &["nav button", "nav h3 + ul + h3 + ul"]);
    assert!(!explorer.get("/app.js").contains("window.onhashchange();"));

    // The style fits only this layout of Stateright's page.
    let layout = explorer.get("/");
    assert_eq!(layout.matches("<button").count(), 1);
    assert_eq!(layout.matches("<h3>").count(), 2);
    assert_says(&layout, &["<h3>Current state</h3>\n            <ul"]);
}

#[test]
fn every_built_in_witness_has_words_for_its_run() {
    let model = model(SCENARIOS[0], Bug::None);
    let run = [(with_monitor(&model).init_states().remove(0), None)];

    let claimed = PROPERTIES.iter().filter(|it| it.is_claimed()).flat_map(|it| it.witnesses);
    let of_scenarios = SCENARIOS.iter().flat_map(|it| it.witnesses).copied();
    for witness in claimed.map(|(name, _)| *name).chain(of_scenarios) {
        assert_says(&story(witness, &run), &["At the end of this run, "]);
    }
}

#[test]
fn the_link_of_a_witness_in_a_walk_loads_only_its_own_steps() {
    let explorer = Explorer::open(ACTORS, "race5");
    let about: Value = explorer.get("/.page").parse().expect("JSON");
    let mut goals = about["goals"].as_array().expect("a list").iter();
    let number = goals.position(|it| it["name"] == "LeaderChanged").expect("a witness");

    let found: Value = explorer.get(&format!("/.run/{number}")).parse().expect("JSON");
    let path = found["path"].as_str().expect("a run");
    assert_says(
        &explorer.shown(path),
        &["This state shows LeaderChanged.", "two servers have led"],
    );
    assert_eq!(explorer.offers(&path[..path.rfind('/').expect("steps")]).len(), 2);
}

#[test]
fn a_folder_named_ui_does_not_replace_the_page() {
    let folder = Path::new(env!("CARGO_TARGET_TMPDIR")).join("beside-ui");
    std::fs::create_dir_all(folder.join("ui")).expect("a folder");
    std::fs::write(folder.join("ui/index.htm"), "another page").expect("a file");

    let pages = [(ACTORS, "elect"), (PHANTOM, "")]
        .map(|(program, arguments)| Explorer::open_in(&folder, program, arguments).get("/"));
    for page in pages {
        assert_says(&page, &["Stateright Explorer"]);
    }
}

#[test]
fn the_page_has_words_for_a_lost_disk_a_handover_and_a_snapshot_with_new_voters() {
    let pages: [(&str, &[&str]); 3] = [
        ("wipe LostVoterAsked", &["loses its disk", "class='crash'", "its former id"]),
        ("transfer HandoverGivenUp", &["begins to hand over to n1", "gives up its handover to n1"]),
        ("reload ChangeReloaded", &["takes a snapshot", "now has the voters {n0}", "crashes"]),
    ];

    for (arguments, words) in pages {
        let explorer = Explorer::open(ACTORS, arguments);
        let page = explorer.shown(&explorer.path);

        assert_says(&page, words);
        assert!(!page.contains("BREAKS THIS RULE"), "{page}");
    }
}

#[test]
fn the_page_has_words_for_a_lost_snapshot() {
    let explorer = Explorer::open(ACTORS, "change-damage-01-to-0");

    let mut path = "0".to_owned();
    for action in [
        "n0 takes a snapshot",
        "n0 crashes and restarts",
        "n0 tells n1 that it has lost its snapshot",
    ] {
        let number = explorer.offers(&path).iter().position(|offer| offer["action"] == action);
        path += &format!("/{}", number.expect(action));
    }

    let words = ["has lost its snapshot up to 1@t1", "from n0 to n1: SnapshotLost t1 up to 1@t1"];
    assert_says(&explorer.shown(&path), &words);
}

#[test]
fn each_bug_of_a_rare_step_opens_a_run_with_that_step() {
    let pages: [(&str, &[&str]); 5] = [
        (
            "CommitsOldTerms",
            &["CommitSurvives is broken", "commits entry 2@t1", "Figure 8", "is of its own term"],
        ),
        (
            "AnswersForTheLost",
            &["ElectionSafety is broken", "loses its disk", "is for n0's former id"],
        ),
        (
            "LeaseAfterAbort",
            &["LeaseExclusive is broken", "gives up its handover", "no lease again in its term"],
        ),
        (
            "TakesTermOfSnapshot",
            &["ElectionSafety is broken", "installs the snapshot", "falls back to t1"],
        ),
        (
            "CountsOwnVoteAtOnce",
            &[
                "ElectionSafety is broken",
                "crashes",
                "only for what its disk has",
                "term 2, its vote for n0",
            ],
        ),
    ];

    for (bug, words) in pages {
        let explorer = Explorer::open(ACTORS, bug);
        let page = explorer.shown(&explorer.path);

        assert_says(&page, words);
        assert_says(&page, &["BREAKS THIS RULE"]);

        // The search had no monitor.
        assert!(!page.contains("Always Refines"), "{page}");
    }
}

#[test]
fn the_page_tells_a_failure_of_refines_in_words() {
    let explorer = Explorer::open(ACTORS, "VotesTwice Refines");
    let words = [
        "n1 breaks this rule in step 10: A server records each vote that it grants, and votes for at \
         most one candidate in a term.",
        "That need not mean harm.",
        "quorate-actors -- VotesTwice --no-refines",
    ];

    assert_says(&explorer.said, &words);
    assert_says(&explorer.shown(&explorer.path), &words);
    assert_says(&explorer.shown(&explorer.path), &["Refines is broken", "BREAKS THIS RULE"]);
}

#[test]
fn a_state_before_the_harm_names_the_rule_that_its_run_has_broken() {
    let explorer = Explorer::open(ACTORS, "VotesTwice");
    let (earlier, _) = explorer.path.rsplit_once('/').expect("the run has steps");

    let verdict = "keeps the properties that are listed below the diagram. But n1 breaks this rule";
    assert_says(&explorer.shown(earlier), &[verdict, "BREAKS THIS RULE"]);
}

#[test]
fn no_arrow_crosses_a_clock() {
    let explorer = Explorer::open(ACTORS, "transfer LongLease");
    let page = explorer.shown(&explorer.path);
    let numbers_after = |start: &str| {
        let values = page.split(start).skip(1).filter_map(|rest| rest.split('\'').next());
        Vec::from_iter(values.map(|value| value.parse::<usize>().expect("a number")))
    };

    let ends_of_lines = [numbers_after(" x1='"), numbers_after(" x2='")].concat();
    let clocks = numbers_after("class='clock' x='");
    assert!(!clocks.is_empty() && clocks.iter().min() > ends_of_lines.iter().max(), "{page}");
}

#[test]
fn the_phantom_leader_opens_in_the_explorer() {
    let explorer = Explorer::open(PHANTOM, "LongLease");
    assert_says(&explorer.get("/.status"), &[&format!(r#""Linearizable","{}""#, explorer.path)]);
    assert_says(
        &explorer.shown(&explorer.path),
        &[
            "Planted bug: LongLease",
            "Linearizable is broken",
            "holds a lease until",
            "class='lease'",
            "the client reads '-'",
        ],
    );
}

#[test]
fn without_a_bug_the_client_and_its_servers_open_at_the_start() {
    let explorer = Explorer::open(PHANTOM, "");
    assert_eq!(explorer.path, "0");
    assert!(explorer.offers("0").iter().any(|offer| offer["action"] == "n0's clock ticks"));
}

#[test]
fn the_phantom_leaders_run_names_the_bug_and_the_end_of_the_lease() {
    let output = Command::new(PHANTOM).arg("LongLease").output().expect("the program starts");
    assert_eq!(output.status.code(), Some(1));

    let text = String::from_utf8_lossy(&output.stdout);
    assert_says(
        &Vec::from_iter(text.split_whitespace()).join(" "),
        &[
            "planted bug LongLease",
            "under its lease, which lasts until",
            "promise not to vote, which ended in step",
            "n0 got this lease in step",
            "BREAKS THIS RULE: A lease ends",
            "--bin phantom-leader -- explore LongLease",
        ],
    );
}

#[test]
fn the_phantom_leader_names_wrong_arguments() {
    let taken = TcpListener::bind("127.0.0.1:0").expect("a port is free");
    let in_use =
        format!("explore LongLease --address={}", taken.local_addr().expect("it is bound"));

    for (arguments, reason) in [
        ("LongLeash", "\"LongLeash\" is not a bug"),
        ("LongLease NoPreVote", "at most one bug"),
        ("LongLease --address 127.0.0.1:0", "needs `explore`"),
        ("explore --address", "needs HOST:PORT"),
        (&in_use, "Choose another with --address"),
    ] {
        let output = Command::new(PHANTOM).args(arguments.split(' ')).output().expect("it starts");
        assert_eq!(output.status.code(), Some(2), "{arguments}");
        assert_says(&String::from_utf8_lossy(&output.stderr), &[reason]);
    }
}
