//! Each scene reaches its conclusion, the same URL gives the same run, and an invalid URL is refused
//! with an explanation.

#![allow(missing_docs)]

use quorate_lab::scenes::{
    LaneRecord, LaneTotals, Note, SCENES, SceneRun, SceneSetup, ServerEvent, Tone, run,
};

fn setup(address: &str) -> SceneSetup {
    SceneSetup::parse(address).unwrap_or_else(|error| panic!("{address}: {error}"))
}

fn told(address: &str) -> SceneRun {
    run(&setup(address))
}

fn counts<const N: usize>(run: &SceneRun) -> [LaneTotals; N] {
    let counts: Vec<LaneTotals> = run.lanes.iter().map(|lane| lane.counts).collect();
    counts.try_into().expect("the scene has that many lanes")
}

/// The leaders with their terms, in order.
fn leaders(lane: &LaneRecord) -> Vec<(u64, u64)> {
    lane.leaders.iter().map(|reign| (reign.server, reign.term)).collect()
}

fn false_claims(lane: &LaneRecord) -> Vec<&str> {
    lane.claims.iter().map(|broken| broken.claim).collect()
}

#[test]
fn without_pre_vote_a_server_that_was_cut_off_deposes_the_leader_and_with_it_nobody_notices() {
    let run = told("scene=pre-vote");
    let [naive, asks] = counts(&run);
    assert!(naive.terms >= 4 && naive.elections >= 4, "{naive:?}");
    assert!(naive.changes > 0 && naive.leaderless > 200_000, "{naive:?}");
    let LaneTotals { terms, elections, changes, leaderless, broken, .. } = asks;
    assert_eq!([terms, elections, changes, leaderless, broken], [0; 5]);
    assert_eq!(leaders(&run.lanes[1]), [(0, 1)]);
    assert!(run.lanes[1].tracks.iter().flatten().all(|view| view.term == 1));
    assert!(asks.commits > naive.commits);
    assert_eq!(naive.broken, 0, "naive elections disturb the cluster, but break no claim");
    let deposed = "n0 leads term 1, but receives a message of term";
    let notes = &run.lanes[0].notes;
    let told = notes.iter().position(|note| note.text.contains(deposed)).expect("the note exists");
    // The page shows the last note of a moment first, so this note must be the last one.
    assert!(notes[told + 1].at > notes[told].at, "{:?}", notes[told + 1]);
    let refused = "n1 refuses n2: the log of n2 is behind.";
    assert!(run.lanes[1].notes.iter().any(|note| note.text == refused));
}

#[test]
fn the_first_moment_shows_a_server_as_it_is_then() {
    // n2 is isolated at once, so its state next changes an election timeout later.
    let run = told("scene=pre-vote&script=0.isolate.2");
    for lane in &run.lanes {
        let first = &lane.tracks[2][0];
        assert_eq!((first.at, first.role, first.term), (0, "follower", 1), "{}", lane.title);
    }
    // Only n2 calls elections, and each of them begins a term.
    let LaneTotals { terms, elections, .. } = run.lanes[0].counts;
    assert!(elections > 0);
    assert_eq!(terms, elections);
}

#[test]
fn the_conclusion_of_scene_1_counts_what_the_isolated_server_did_and_nothing_else() {
    let mut explained = 0;
    for seed in 85..95 {
        let run = told(&format!("scene=pre-vote&seed={seed}"));
        let (naive, sentence) = (&run.lanes[0], &run.verdict.sentence);
        let alone = |election: &&ServerEvent| {
            election.server == 2 && (500_000..=2_500_000).contains(&election.at)
        };
        let begun = naive.elections.iter().filter(alone).count() as u64;
        let came_back = format!("n2 came back with term {}", 1 + begun);
        assert!(sentence.contains(&came_back), "{seed}: {begun} elections; {sentence}");
        let fewer = run.lanes[1].counts.commits - naive.counts.commits;
        assert!(sentence.contains(&format!("{fewer} fewer write")), "{seed}: {sentence}");
        let behind = naive.behind.iter().any(|candidate| candidate.server == 2);
        let won = leaders(naive).iter().any(|(server, _)| *server == 2);
        assert_eq!(sentence.contains("its log was behind"), behind && !won, "{seed}: {sentence}");
        // The conclusion mentions the other lane's refusals only if its voters really refused n2
        // after the links had healed.
        let refused = run.lanes[1].behind.iter().any(|it| it.server == 2 && it.at > 2_500_000);
        let told = sentence.contains("refused it for the same reason");
        assert_eq!(told, refused && behind && !won, "{seed}: {sentence}");
        explained += u64::from(told);
    }
    assert!(explained >= 3, "only {explained} of 10 runs say why n2 was told no");
    // Without writes, no log is behind. With pre-vote alone, the returning server may then win.
    let run = told("scene=pre-vote&writes=0");
    for words in ["its log was behind", "fewer write", "no write had"] {
        assert!(!run.verdict.sentence.contains(words), "{}", run.verdict.sentence);
    }
}

#[test]
fn what_happens_is_told_once_and_only_where_it_happens() {
    let said = |run: &SceneRun, lane: usize, text: &str| {
        run.lanes[lane].notes.iter().filter(|note| note.text.starts_with(text)).count()
    };
    let one_way = told("scene=one-way");
    let waits = "n0 leads, but no majority answers it, so writes wait.";
    assert_eq!((said(&one_way, 0, waits), said(&one_way, 1, waits)), (1, 0));
    let shown = one_way.lanes[0].notes.iter().rfind(|note| note.tone != Tone::Quiet);
    assert_eq!(
        shown.map(|note| note.text.as_str()),
        Some(waits),
        "the note is still shown at the end of the blocked lane"
    );
    let phantom = told("scene=phantom");
    for lane in [0, 1] {
        assert_eq!(said(&phantom, lane, "The lease of n0 has expired."), 1);
        assert_eq!(said(&phantom, lane, "n1 leads, but no majority"), 0);
    }
    // A configuration is announced when it begins to decide, and not again when it is committed.
    let storm = told("scene=storm");
    for lane in &storm.lanes {
        let mut decided: Vec<&Note> = lane
            .notes
            .iter()
            .filter(|note| note.text.contains(" has a new configuration: "))
            .collect();
        decided.sort_by_key(|note| note.server);
        for pair in decided.windows(2).filter(|pair| pair[0].server == pair[1].server) {
            assert_ne!(pair[0].text, pair[1].text, "{} at {}", lane.title, pair[1].at);
        }
    }
}

#[test]
fn a_leader_that_hears_nobody_blocks_the_cluster_unless_it_checks_its_quorum() {
    let run = told("scene=one-way");
    let [off, on] = counts(&run);
    assert_eq!(leaders(&run.lanes[0]), [(0, 1)]);
    // The cut at 2.7 s is permanent.
    assert!(run.lanes[0].commits.iter().all(|commit| commit.at < 2_800_000));
    assert_eq!(on.changes, 1);
    assert!(run.lanes[1].commits.iter().any(|commit| commit.at > 4_000_000 && commit.server != 0));
    assert!(on.longest_wait < off.longest_wait);
    // While only one direction of one link was cut, pre-vote kept the leader.
    for lane in &run.lanes {
        assert!(
            lane.elections.iter().all(|election| election.at > 2_700_000),
            "{:?}",
            lane.elections
        );
    }
}

#[test]
fn a_lease_that_trusts_the_clocks_serves_what_is_no_longer_true() {
    let run = told("scene=phantom");
    let [naive, bounded, index] = counts(&run);
    assert!(naive.stale > 0, "{naive:?}");
    assert_eq!(false_claims(&run.lanes[0]), ["LinearizableRead", "LeaseExclusive"]);
    assert_eq!([bounded.stale, bounded.broken, index.stale, index.broken], [0; 4]);
    assert!(bounded.fresh > 0 && index.fresh > 0);
    assert!(bounded.unanswered > naive.unanswered && index.unanswered > naive.unanswered);
}

#[test]
fn a_change_in_one_step_has_two_majorities_and_joint_consensus_has_not() {
    let run = told("scene=storm");
    let [one_step, joint] = counts(&run);
    assert!(one_step.contradicted > 0, "{one_step:?}");
    let broken = false_claims(&run.lanes[0]);
    for claim in ["QuorumIntersection", "StateMachineSafety", "LeaderCompleteness"] {
        assert!(broken.contains(&claim), "{broken:?}");
    }
    let stopped = |lane: &LaneRecord| {
        lane.tracks
            .iter()
            .filter(|track| track.last().is_some_and(|view| view.stopped.is_some()))
            .count()
    };
    assert_eq!((stopped(&run.lanes[0]), stopped(&run.lanes[1])), (3, 0));
    assert_eq!([joint.contradicted, joint.broken], [0; 2]);
    // The rule that the first lane has replaced decides its new configuration.
    let changed = run.lanes[0].notes.iter().find(|note| note.text.contains("new configuration"));
    let why = changed.and_then(|note| note.why);
    assert_eq!(why.map(|place| place.function), Some("enter_joint"));
    // The network works again, and a repeated request for the change succeeds.
    let last = run.lanes[1].tracks.iter().map(|track| track.last().expect("the lane has a state"));
    for view in last {
        assert_eq!((view.members.voters.len(), view.members.outgoing.len()), (5, 0));
    }
}

#[test]
fn a_scene_comes_to_its_conclusion_whatever_the_chance() {
    for scene in ["prologue", "pre-vote", "one-way", "latency", "storm", "snapshot"] {
        for seed in 0..25 {
            let run = told(&format!("scene={scene}&seed={seed}"));
            assert!(run.verdict.reached, "{scene} {seed}: {}", run.verdict.sentence);
        }
    }
    // A stale read needs a new leader before the naive lease ends, which a split vote can prevent. In
    // the narrow window, one server may win by luck.
    for scene in ["phantom", "jitter"] {
        let reached = |seed: &i32| told(&format!("scene={scene}&seed={seed}")).verdict.reached;
        assert!((0..25).filter(reached).count() > 20, "{scene}");
    }
}

/// A scene's conclusion appears only if the run really shows it.
#[test]
fn what_did_not_happen_is_not_concluded() {
    for scene in ["prologue", "pre-vote", "one-way", "jitter", "phantom", "storm", "snapshot"] {
        let run = told(&format!("scene={scene}&script="));
        assert!(!run.verdict.reached, "{scene}: {}", run.verdict.sentence);
    }
    let swapped = told("scene=pre-vote&lanes=psq_0");
    assert!(!swapped.verdict.reached, "{}", swapped.verdict.sentence);
}

#[test]
fn the_rules_as_production_has_them_keep_every_claim_whatever_is_done() {
    let script = "200.crash.0_500.restart.0_700.rate.1.50_800.split.0.1_1500.heal_1600.members.0.1.2_\
                  2100.transfer.2_2600.drop.2.0_2700.isolate.2_3300.heal_3400.members.0.1.2.3.4_\
                  3600.crash.3_3900.campaign.4_4200.restart.3_4300.read.1_4400.propose_5000.deafen.1";
    for seed in 0..20 {
        let run = told(&format!("scene=own&seed={seed}&lanes=psqb_psq_ps&script={script}"));
        for lane in &run.lanes {
            assert_eq!(false_claims(lane), Vec::<&str>::new(), "{seed}: {}", lane.title);
            assert_eq!(lane.counts.stale, 0, "{seed}: {}", lane.title);
            assert!(lane.counts.commits > 20, "{seed}: {:?}", lane.counts);
        }
    }
}

#[test]
fn the_same_address_gives_the_same_bytes_and_another_one_others() {
    for scene in &SCENES {
        let address = format!("scene={}", scene.id);
        let (first, again) = (told(&address).json(), told(&address).json());
        assert!(first == again, "{address}");
        let other = told(&format!("{address}&seed=99")).json();
        assert_ne!(first[..40], other[..40], "{address}: two runs have the same fingerprint");
    }
}

#[test]
fn an_address_is_read_as_it_is_written() {
    let everything = "scene=own&seed=7&servers=4&voters=3&end=2000&election=400&window=7&heartbeat=50&latency=5\
                      &writes=50&reads=0&reader=2&lanes=0_psqnw_psqbk-IgnoresLogs&trips=0.10.20.30&script=0.isolate.1_\
                      1.cut.0.1_2.heal_3.heal.0.1_4.crash.2_5.restart.2_6.drop.0.1_7.rate.3.150_\
                      8.propose_9.read.0_10.members.0.1_11.transfer.1_12.campaign.3_13.split.0.1_\
                      14.deafen.2_15.drop.0.1.2_16.snapshot.1.500";
    assert_eq!(setup(everything).address(), everything);
    for scene in &SCENES {
        let usual = SceneSetup::of(scene);
        assert_eq!(setup(&usual.address()), usual, "{}", scene.id);
    }
    assert_eq!(setup(""), SceneSetup::of(&SCENES[0]));
    // The events may be in any order.
    assert_eq!(setup("script=900.heal_100.isolate.1"), setup("script=100.isolate.1_900.heal"));
}

#[test]
fn an_address_that_means_nothing_is_refused_with_a_sentence() {
    let long = format!("script={}", "1.heal_".repeat(2_000));
    let many = format!("script={}", "1.heal_".repeat(201));
    let cases = [
        (
            "scene=prevote",
            "There is no scene \"prevote\". The scenes are prologue, pre-vote, one-way",
        ),
        ("scene=pre-vote&sed=3", "\"sed=3\", which means nothing here"),
        ("nonsense", "\"nonsense\", which means nothing here"),
        ("seed=-1", "seed is a whole number from 0 to 999999"),
        ("seed=18446744073709551616", "seed is a whole number"),
        ("servers=0", "servers is a whole number from 1 to 7"),
        ("servers=8", "servers is a whole number from 1 to 7"),
        ("end=60001", "end is a whole number from 100 to 60000"),
        ("writes=1", "writes is a whole number from 20 to 10000"),
        ("lanes=xyz", "lane \"xyz\" cannot be run: a lane is 0, or any of p"),
        ("lanes=psqbn", "a lane has one lease at most"),
        ("lanes=psq-NoSuchRule", "no mutant is named \"NoSuchRule\""),
        ("lanes=0_0_0_0", "4 lanes; one to three can be shown"),
        (
            "script=600.isolate.3",
            "\"600.isolate.3\" cannot be done: there is no server \"3\" among 3",
        ),
        ("scene=latency&trips=0.10.x", "trips=\"0.10.x\"; it needs a time from 0 to 1000 ms"),
        ("trips=1001", "it needs a time from 0 to 1000 ms"),
        ("script=600.snapshot.1", "snapshot needs a duration in ms"),
        ("script=600.snapshot.1.0", "a snapshot takes 1 to 10000 ms"),
        ("script=600.drop.0.1.x", "is no position of a message"),
        ("script=600.isolate", "isolate needs a server"),
        ("script=600.explode.1", "\"explode\" is no known action"),
        ("script=soon.heal", "it begins with \"soon\", which is no time in ms"),
        ("script=600.cut.1.1", "cut needs two servers"),
        ("script=600.rate.1.0", "a clock runs at 10 to 400 percent"),
        ("script=600.rate.1", "rate needs a percentage"),
        ("script=600.members", "members needs at least one server"),
        ("script=600.crash.1.2", "crash takes no more than 1 numbers"),
        ("script=60001.heal", "later than 60000 ms"),
        ("script=%3Cscript%3E", "it begins with"),
        (&many, "more than 200 events"),
        (&long, "longer than 8000 characters"),
    ];
    for (address, words) in cases {
        let error = SceneSetup::parse(address).expect_err(address).to_string();
        assert!(error.contains(words), "{address}: {error}");
        assert!(error.ends_with(['.', '?']) && !error.contains('\n'), "{error}");
    }
}

/// An action changes only what happens after it.
#[test]
fn an_action_leaves_the_past_as_it_was() {
    let (before, after) =
        (told("scene=pre-vote"), told("scene=pre-vote&script=500.isolate.2_1500.crash.0"));
    for (was, is) in before.lanes.iter().zip(&after.lanes) {
        let sent = |lane: &LaneRecord| {
            let early = lane.messages.iter().filter(|message| message.until < 1_500_000);
            early.map(|message| format!("{message:?}")).collect::<Vec<_>>()
        };
        assert_eq!(sent(was), sent(is));
        let until = |lane: &LaneRecord| lane.leaders.first().map(|reign| reign.until);
        assert!(until(was) > Some(1_500_000), "{}", was.title);
        assert_eq!(until(is), Some(1_500_000), "{}", is.title);
    }
}

#[test]
fn the_heaviest_address_is_cut_short() {
    let run =
        told("scene=own&servers=7&voters=7&heartbeat=10&latency=1&writes=20&end=60000&lanes=0");
    let last = run.lanes[0].notes.last().expect("the run has notes");
    assert!(last.text.contains("a page can show no more messages"), "{}", last.text);
    assert!(run.lanes[0].messages.len() < 20_100);
}

#[test]
fn the_first_scene_explains_every_step_of_a_write() {
    let run = told("scene=prologue");
    let notes: Vec<&str> = run.lanes[0].notes.iter().map(|note| note.text.as_str()).collect();
    let story = [
        "n0 hears no leader. It calls an election, and raises its term to 1.",
        "n0 has a majority of votes, and leads term 1.",
        "A client writes. The leader n0 stores the entry, and sends it to the others.",
        "has stored the entry too.",
        "A majority has stored the entry. It is committed, and the client gets its answer after",
    ];
    let mut rest = notes.iter();
    for sentence in story {
        assert!(rest.any(|note| note.contains(sentence)), "{sentence} is missing in {notes:#?}");
    }
}

#[test]
fn a_write_takes_as_long_as_the_median_round_trip_whatever_the_others_take() {
    let took = |trips: &str| {
        let run = told(&format!("scene=latency&trips={trips}"));
        assert!(run.verdict.reached, "{trips}: {}", run.verdict.sentence);
        let took: Vec<u64> = run.lanes[0].commits.iter().map(|it| it.took / 1_000).collect();
        assert!(took.len() >= 3, "{trips}: {took:?}");
        took
    };
    assert!(took("0.20.40.150.300").iter().all(|took| (40..46).contains(took)));
    assert!(took("0.20.40.400.400").iter().all(|took| (40..46).contains(took)));
    assert!(took("0.20.80.150.300").iter().all(|took| (80..86).contains(took)));
}

#[test]
fn only_a_leader_that_is_blocked_by_its_snapshot_is_replaced() {
    let run = told("scene=snapshot");
    let [blocking, background] = counts(&run);
    assert!(blocking.changes > 0 && blocking.longest_wait > 300_000, "{blocking:?}");
    assert_eq!([background.changes, background.elections, background.leaderless], [0; 3]);
    // The blocked leader has lost its majority when another one leads, and nothing says otherwise.
    let lane = &run.lanes[0];
    let old = lane.tracks[0].iter().take_while(|view| view.at <= lane.leaders[1].from).last();
    assert!(old.is_some_and(|view| !view.decides), "{old:?}");
    assert!(lane.notes.iter().any(|note| note.text == "n0 refuses n2: it leads term 1."));
    // Both leaders have compacted their logs in the end.
    for lane in &run.lanes {
        let last = lane.tracks[0].last().expect("the lane has a state");
        assert!(last.base > 0 && !last.snapshot, "{}", lane.title);
        assert_eq!(lane.counts.broken, 0, "{}", lane.title);
    }
    // A read after a snapshot still sees what the snapshot contains.
    let run = told("scene=snapshot&lanes=psq&reads=50&reader=0");
    assert_eq!((run.lanes[0].counts.stale, run.lanes[0].counts.fresh > 20), (0, true));
}

#[test]
fn a_narrow_window_splits_the_votes() {
    let run = told("scene=jitter");
    let [narrow, wide] = counts(&run);
    assert!(narrow.elections > wide.elections && narrow.leaderless > wide.leaderless);
    let wider = told("scene=jitter&window=300");
    assert!(wider.lanes[0].counts.leaderless < narrow.leaderless, "{:?}", wider.lanes[0].counts);
}

/// The position of the answer that the lanes show.
fn answer(scene: &str, run: &SceneRun) -> usize {
    // Yes in every lane, only in this one, or in none.
    let among = |only: usize, is: &dyn Fn(&LaneRecord) -> bool| {
        let found: Vec<bool> = run.lanes.iter().map(is).collect();
        match (found.iter().filter(|is| **is).count(), found[only]) {
            (0, _) => 2,
            (all, _) if all == found.len() => 0,
            (1, true) => 1,
            _ => panic!("{scene}: no answer fits {found:?}"),
        }
    };
    match scene {
        "pre-vote" | "snapshot" => among(1, &|lane| leaders(lane) == [(0, 1)]),
        "one-way" => among(1, &|lane| lane.commits.iter().any(|commit| commit.at > 3_000_000)),
        "storm" => among(0, &|lane| lane.counts.contradicted > 0),
        "phantom" => 2 - among(0, &|lane| lane.counts.stale > 0),
        "jitter" => {
            let [narrow, wide] = counts(run);
            usize::from(wide.leaderless < narrow.leaderless)
        }
        "latency" => {
            let took = run.lanes[0].commits[0].took / 1_000;
            let near = |answer: &u64| answer.abs_diff(took) <= 10;
            [40, 100, 300].iter().position(near).expect("one answer is near")
        }
        _ => panic!("{scene} has a question without a check"),
    }
}

#[test]
fn a_scene_asks_its_question_only_if_the_answer_is_right() {
    let unmoved = told("scene=latency&seed=2");
    assert!(unmoved.ask.is_some(), "the random numbers do not change the answer");
    for moved in ["scene=latency&trips=0.20.80.150.300", "scene=jitter&window=30"] {
        assert_eq!(told(moved).ask, None, "{moved}");
    }
    for scene in SCENES.iter().filter(|scene| !["prologue", "own"].contains(&scene.id)) {
        let run = told(&format!("scene={}", scene.id));
        let right = answer(scene.id, &run);
        let ask = run.ask.unwrap_or_else(|| panic!("{} asks nothing", scene.id));
        assert_eq!(ask.right, right, "{}: {}", ask.text, ask.answers[right]);
        assert!(ask.right < ask.answers.len() && !ask.text.contains('{'), "{}", ask.text);
        let changed = told(&format!("scene={}&script=100.propose", scene.id));
        assert_eq!(changed.ask, None, "{}", scene.id);
    }
    let ask = told("scene=pre-vote").ask.expect("the scene has a question");
    assert_eq!(ask.text, "n2 is back. Without Pre-Vote, its term is 5 now. Does n0 stay leader?");
}

#[test]
fn the_lanes_part_where_the_first_message_differs() {
    let run = told("scene=pre-vote");
    let apart = run.apart.expect("the lanes differ");
    let before = |lane: &LaneRecord| {
        let sent = lane.messages.iter().take_while(|message| message.sent < apart);
        sent.map(|message| (message.sent, message.from, message.to, message.kind))
            .collect::<Vec<_>>()
    };
    assert_eq!(before(&run.lanes[0]), before(&run.lanes[1]));
    assert!((500_000..2_500_000).contains(&apart), "while n2 is alone: {apart}");
    assert_eq!(told("scene=pre-vote&lanes=p_p").apart, None);
}

#[test]
fn a_person_can_lose_any_message_under_way() {
    let lost = |position: &str| {
        let script = format!("1000.drop.0.1{position}");
        let run = told(&format!("scene=latency&writes=20&trips=0.400.40.40.40&script={script}"));
        let lost = run.lanes[0].messages.iter().filter(|it| it.lost).map(|it| it.sent);
        lost.collect::<Vec<_>>()
    };
    let (first, second) = (lost(""), lost(".1"));
    assert_eq!((first.len(), second.len()), (1, 1));
    assert!(first[0] < second[0], "{first:?} {second:?}");
}
