//! What both programs serve in Stateright's Explorer, and the phantom leader's printed run.

use std::collections::BTreeSet;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::path::Path;
use std::process::{Child, Command, Stdio};

use quorate_actors::results::story;
use quorate_actors::{Bug, PROPERTIES, SCENARIOS, model, with_monitor};
use serde_json::Value;
use stateright::Model;

use crate::{actors_path, has_users_record, phantom_path};

/// A program while it serves the page.
struct Explorer {
    program: Child,
    said: String,
    address: String,
    /// The link's part from its `#` on.
    link: String,
}

impl Explorer {
    fn open(program: &str, arguments: &str) -> Explorer {
        Explorer::open_in(Path::new("."), program, arguments)
    }

    fn open_in(folder: &Path, program: &str, arguments: &str) -> Explorer {
        let mut command = Command::new(program);
        command.current_dir(folder);
        command.args(["explore", "--address", "127.0.0.1:0"]).args(arguments.split_whitespace());
        if program != phantom_path() {
            command.arg("--threads=1");
        }

        let mut program = command.stdout(Stdio::piped()).spawn().expect("the program starts");

        let lines = BufReader::new(program.stdout.as_mut().expect("a pipe")).lines();
        let lines = lines.map_while(Result::ok).take_while(|line| !line.starts_with("Press"));
        let said = Vec::from_iter(lines).join(" ");

        let link = said.split_once("http://").and_then(|(_, link)| link.split_once('/'));
        let (address, link) = link.unwrap_or_default();
        Explorer { program, address: address.into(), link: link.into(), said }
    }

    fn get(&self, url: &str) -> String {
        self.get_from(&self.address, url)
    }

    fn get_from(&self, host: &str, url: &str) -> String {
        let mut stream = TcpStream::connect(&self.address).expect(&self.said);
        write!(stream, "GET {url} HTTP/1.0\r\nHost: {host}\r\n\r\n").expect("the server reads");

        let mut answer = String::new();
        stream.read_to_string(&mut answer).expect("the server answers");
        answer.split_once("\r\n\r\n").expect("a body").1.into()
    }

    /// What the page gets for this address.
    fn view(&self, link: &str) -> Value {
        self.get(&format!("/.view/900?{}", &link[1..])).parse().expect("JSON")
    }

    /// The sentence and the address of each action that the page offers there.
    fn offers(&self, link: &str) -> Vec<(String, String)> {
        let view = self.view(link);
        let states = self.get(&format!("/.states/{}", text(&view["path"])));
        let states: Vec<Value> = serde_json::from_str(&states).expect("JSON");
        let addresses = view["next"].as_array().expect("a list");

        assert_eq!(states.len(), addresses.len());
        states.iter().zip(addresses).map(|(it, link)| (text(&it["action"]), text(link))).collect()
    }

    /// The address after these actions, from the program's link on.
    fn after(&self, actions: &[&str]) -> String {
        actions.iter().fold(self.link.clone(), |link, action| {
            let mut offers = self.offers(&link).into_iter();
            offers.find(|(sentence, _)| sentence.starts_with(action)).expect(action).1
        })
    }

    /// The address of this step of the program's link.
    fn step(&self, number: usize) -> String {
        text(&self.view(&self.link)["rows"][number]["address"])
    }

    /// The diagram and the text of the state at this address.
    fn shown(&self, link: &str) -> String {
        let view = self.view(link);
        assert!(view["refusal"].is_null(), "{view}");
        format!("{}\n{}", text(&view["picture"]), text(&view["text"]))
    }

    /// The address that searches for this property or witness.
    fn goal(&self, name: &str) -> String {
        let about: Value = self.get("/.page").parse().expect("JSON");
        let mut goals = about["goals"].as_array().expect("a list").iter();
        text(&goals.find(|it| it["name"] == name).expect(name)["address"])
    }
}

#[track_caller]
fn text(value: &Value) -> String {
    value.as_str().expect("a text").to_owned()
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
    let explorer = Explorer::open(actors_path(), "race5 NoJointConsensus StateMachineSafety");
    assert_says(&explorer.shown(&explorer.link), &["StateMachineSafety is broken"]);

    let view = explorer.view(&explorer.link);
    let states = explorer.get(&format!("/.states/{}", text(&view["path"])));
    let bytes = view.to_string().len() + states.len();
    assert!(bytes < 2_000_000, "{bytes} bytes");

    let all = explorer.offers(&explorer.step(0));
    assert!(all.iter().any(|(action, _)| action == "n4 campaigns"), "{} actions", all.len());
}

#[test]
fn the_first_page_shows_the_servers_and_claims_no_search() {
    let explorer = Explorer::open(actors_path(), "elect");
    let page = explorer.shown(&explorer.link);
    assert_says(&page, &["n0 Follower t0", "checks only the states that you visit"]);

    for claim in ["sound", "production", "timers_set", "run to completion"] {
        assert!(!page.contains(claim) && !explorer.said.contains(claim), "{claim}: {page}");
    }
}

#[test]
fn each_page_names_its_scenario_and_its_bounds() {
    let explorer = Explorer::open(actors_path(), "lease --crashes 2");

    for actions in [&[][..], &["n0's clock"], &["n0's clock", "n1 crashes"]] {
        let page =
            Vec::from_iter(explorer.shown(&explorer.after(actions)).split_whitespace()).join(" ");
        assert_says(&page, &["the bounds of the scenario lease: ", "At most 2 crashes."]);
    }
}

#[test]
fn a_page_without_clocks_does_not_call_non_disruption_true() {
    let second_state = |scenario| {
        let explorer = Explorer::open(actors_path(), scenario);
        explorer.shown(&explorer.offers(&explorer.link)[0].1)
    };

    let without_clocks = second_state("elect");
    assert_says(&without_clocks, &["NonDisruption: not checked without clocks", "Refines: true"]);

    let with_clocks = second_state("lease");
    assert_says(&with_clocks, &["NonDisruption: true here"]);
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
fn a_witness_of_a_walk_has_a_link() {
    let explorer = Explorer::open(actors_path(), "race5");
    assert_says(
        &explorer.shown(&explorer.goal("LeaderChanged")),
        &["This state shows LeaderChanged.", "two servers have led"],
    );
}

#[test]
fn the_addresses_of_release_17_open_their_runs_with_a_warning() {
    let samples = include_str!("fixtures/d85b32f3/addresses.json");
    let samples: Vec<Value> = serde_json::from_str(samples).expect("JSON");
    let command = |it: &Value| (text(&it["program"]), text(&it["arguments"]));

    for samples in samples.chunk_by(|one, other| command(one) == command(other)) {
        let (program, arguments) = command(&samples[0]);
        let program = if program == "phantom-leader" { phantom_path() } else { actors_path() };
        // The saved runs have moved since release 17.
        let explorer = Explorer::open(program, &arguments.replace("tests/fixtures", "fixtures"));

        for sample in samples {
            // Such an address has the position of its goal, and a user's record moves the witnesses.
            let is_witness = sample["verdict"].as_str().is_some_and(|it| it.contains("shows"));
            if is_witness && has_users_record() {
                continue;
            }

            let view = explorer.view(&text(&sample["address"]));
            let rows = view["rows"].as_array().unwrap_or_else(|| panic!("{sample}: {view}"));

            // Release 17 did not say where a read comes from.
            let steps = Value::from_iter(rows[1..].iter().map(|row| {
                let sentence = text(&row["sentence"]);
                match sentence.rsplit_once(" at ") {
                    Some((old, _)) if old.contains("receives read") => old.to_owned(),
                    _ => sentence,
                }
            }));

            assert_eq!((&steps, &view["selected"]), (&sample["steps"], &sample["selected"]));
            assert_says(&text(&view["picture"]), &Vec::from_iter(sample["verdict"].as_str()));
            assert_says(&text(&view["warning"]), &["may be cut, or belong to another scenario"]);
        }
    }
}

#[test]
fn every_cut_and_every_other_step_of_an_address_is_refused() {
    let explorer = Explorer::open(actors_path(), "LongLease");
    for link in [&explorer.link, &explorer.step(12), &explorer.goal("NoStaleRead")] {
        assert!(explorer.view(link)["warning"].is_null());
        assert_says(&explorer.shown(link), &["Planted bug: LongLease"]);

        let cuts = (2..link.len()).map(|end| link[..end].to_owned());
        for damaged in cuts.chain([format!("{link})"), format!("{link}.")]) {
            assert_says(&text(&explorer.view(&damaged)["refusal"]), &["incomplete or damaged"]);
        }
    }

    // After a change of the model, the same numbers stand for other actions.
    let offers = explorer.offers(&explorer.step(0));
    let (_, link) = offers.iter().find(|(_, it)| it.contains("&steps=1&")).expect("an action");
    for steps in ["&steps=0&", "&steps=999&"] {
        let outdated = explorer.view(&link.replace("&steps=1&", steps));
        assert_says(&text(&outdated["refusal"]), &["outdated"]);
    }
}

#[test]
fn a_foreign_address_gets_a_command_that_opens_it() {
    let other = Explorer::open(actors_path(), "elect");
    for (program, arguments) in [
        (actors_path(), "elect --crashes 2"),
        (actors_path(), "elect --deep"),
        (actors_path(), "elect VotesTwice Refines --terms 3"),
        (actors_path(), "--trace fixtures/walk.json"),
        (actors_path(), "race3 VotesTwice ElectionSafety --seed 2"),
        (phantom_path(), ""),
    ] {
        let own = Explorer::open(program, arguments);
        let command = text(&other.view(&own.link)["command"]);
        let (cargo, advised) = command.split_once(" -- explore").expect(&command);
        assert_eq!(cargo.ends_with("--bin phantom-leader"), program == phantom_path(), "{command}");

        let advised = advised.strip_suffix(&format!(" --address {}", other.address));
        let opened = Explorer::open(program, advised.expect(&command));
        assert_eq!(opened.view(&own.link)["rows"], own.view(&own.link)["rows"], "{command}");
    }
}

#[test]
fn the_text_of_a_foreign_address_never_reaches_a_command() {
    let explorer = Explorer::open(actors_path(), "elect");
    let unknown = explorer.view(&explorer.link.replace("=elect", "=elect;ls"));
    assert_says(&text(&unknown["refusal"]), &["a scenario that this program lacks"]);
    assert!(unknown["command"].is_null());

    let goal = explorer.view(&explorer.link.replace("=elect", "=elect&bug=VotesTwice&goal=;ls"));
    assert_says(&text(&goal["command"]), &["-- explore elect VotesTwice --address"]);
}

#[test]
fn a_search_and_its_saved_run_open_the_same_addresses() {
    let searched = Explorer::open(actors_path(), "elect VotesTwice ElectionSafety");
    let saved = Explorer::open(actors_path(), "--trace fixtures/double-vote.json");
    for goal in ["RivalInLeadersTerm", "Refines"] {
        let view = searched.view(&searched.goal(goal));
        let link = text(&view["rows"].as_array().expect(goal).last().expect(goal)["address"]);
        assert_eq!(saved.shown(&link), searched.shown(&link));
    }
}

#[test]
fn the_actions_of_a_state_have_different_sentences() {
    let explorer = Explorer::open(actors_path(), "race3");
    let reads = ["a client of n1 goes to read at n0", "a client of n2 goes to read at n0"];
    let offers = explorer.offers(&explorer.after(&reads));
    let sentences = BTreeSet::from_iter(offers.iter().map(|(sentence, _)| sentence));
    assert_eq!(sentences.len(), offers.len(), "{sentences:#?}");
}

#[test]
fn a_lost_message_names_its_sender_and_ends_at_no_server() {
    let explorer = Explorer::open(actors_path(), "lease");
    let lost = explorer.after(&["n0 sends to n2", "lost on its way from n0 to n2: "]);
    let page = explorer.shown(&lost);

    let line = page.split_once("class='lost'").expect(&page).1;
    let end = line.split_once(" x2='").and_then(|(_, rest)| rest.split('\'').next());
    assert!(!page.contains(&format!("<line x1='{}'", end.expect(line))), "{page}");
}

#[test]
fn other_machines_need_allow_remote() {
    for program in [actors_path(), phantom_path()] {
        let mut command = Command::new(program);
        let output = command.args(["explore", "--address=0.0.0.0:0"]).output().expect("it starts");
        assert_eq!(output.status.code(), Some(2));
        assert_says(&String::from_utf8_lossy(&output.stderr), &["add --allow-remote"]);

        let reply = |arguments, host| {
            Explorer::open(program, arguments).get_from(host, "/").contains("Stateright Explorer")
        };
        assert!(!reply("", "page.test"));
        assert!(reply("", "localhost:3000") && reply("--allow-remote", "page.test"));
    }
}

#[test]
fn a_folder_named_ui_does_not_replace_the_page() {
    let folder = Path::new(env!("CARGO_TARGET_TMPDIR")).join("beside-ui");
    std::fs::create_dir_all(folder.join("ui")).expect("a folder");
    std::fs::write(folder.join("ui/index.htm"), "another page").expect("a file");

    let pages = [(actors_path(), "elect"), (phantom_path(), "")]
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
        let explorer = Explorer::open(actors_path(), arguments);
        let page = explorer.shown(&explorer.link);

        assert_says(&page, words);
        assert!(!page.contains("BREAKS THIS RULE"), "{page}");
    }
}

#[test]
fn the_page_has_words_for_a_lost_snapshot() {
    let explorer = Explorer::open(actors_path(), "change-damage-01-to-0");

    let link = explorer.after(&[
        "n0 takes a snapshot",
        "n0 crashes and restarts",
        "n0 tells n1 that it has lost its snapshot",
    ]);

    let words = ["has lost its snapshot up to 1@t1", "from n0 to n1: SnapshotLost t1 up to 1@t1"];
    assert_says(&explorer.shown(&link), &words);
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
        let explorer = Explorer::open(actors_path(), bug);
        let page = explorer.shown(&explorer.link);

        assert_says(&page, words);
        assert_says(&page, &["BREAKS THIS RULE"]);

        // The search had no monitor.
        assert!(!page.contains("Always Refines"), "{page}");
    }
}

#[test]
fn the_page_tells_a_failure_of_refines_in_words() {
    let explorer = Explorer::open(actors_path(), "VotesTwice Refines");
    let words = [
        "n1 breaks this rule in step 10: A server records each vote that it grants, and votes for at \
         most one candidate in a term.",
        "That need not mean harm.",
        "quorate-actors -- VotesTwice --no-refines",
    ];

    assert_says(&explorer.said, &words);
    assert_says(&explorer.shown(&explorer.link), &words);
    assert_says(&explorer.shown(&explorer.link), &["Refines is broken", "BREAKS THIS RULE"]);
}

#[test]
fn a_state_before_the_harm_names_the_rule_that_its_run_has_broken() {
    let explorer = Explorer::open(actors_path(), "VotesTwice");
    let steps = explorer.view(&explorer.link)["selected"].as_u64().expect("a number");
    let earlier = &explorer.step(steps as usize - 1);

    let verdict = "keeps the properties that are listed below the diagram. But n1 breaks this rule";
    assert_says(&explorer.shown(earlier), &[verdict, "BREAKS THIS RULE"]);
}

#[test]
fn no_arrow_crosses_a_clock() {
    let explorer = Explorer::open(actors_path(), "transfer LongLease");
    let page = explorer.shown(&explorer.link);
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
    let explorer = Explorer::open(phantom_path(), "LongLease");
    let path = text(&explorer.view(&explorer.link)["path"]);
    assert_says(&explorer.get("/.status"), &[&format!(r#""Linearizable","{path}""#)]);
    assert_says(
        &explorer.shown(&explorer.link),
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
    let explorer = Explorer::open(phantom_path(), "");
    assert_says(&explorer.link, &["scenario=phantom&", "&steps=&"]);
    assert!(explorer.offers(&explorer.link).iter().any(|(action, _)| action == "n0's clock ticks"));
}

#[test]
fn the_phantom_leaders_run_names_the_bug_and_the_end_of_the_lease() {
    let output =
        Command::new(phantom_path()).arg("LongLease").output().expect("the program starts");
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
        ("LongLease --allow-remote", "needs `explore`"),
        ("explore --address", "needs HOST:PORT"),
        (&in_use, "choose another port with --address"),
    ] {
        let output =
            Command::new(phantom_path()).args(arguments.split(' ')).output().expect("it starts");
        assert_eq!(output.status.code(), Some(2), "{arguments}");
        assert_says(&String::from_utf8_lossy(&output.stderr), &[reason]);
    }
}
