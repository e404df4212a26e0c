//! Under the sound rules, no script shows harm. These tests need no browser.

use quorate_lab::scenes::{LaneRecord, SceneRun, SceneSetup, ServerView, run};
use quorate_test_seed::with_chosen_seeds;
use quorate_testbed::draws::Draws;
use quorate_testbed::server::narrate::joined;

/// Lanes without a broken rule. A lease needs the promise, and clocks within its bound.
const WITH_LEASE: [&str; 3] = ["psqb", "psqbk", "sqbw"];
const WITHOUT_LEASE: [&str; 6] = ["0", "p", "ps", "psq", "qk", "psqw"];

/// The length of a random run, in milliseconds.
const END: u64 = 4_000;

fn played(address: &str) -> SceneRun {
    run(&SceneSetup::parse(address).unwrap_or_else(|error| panic!("{address}: {error}")))
}

/// Everything in a lane that the page shows as a violation of safety.
fn harm(lane: &LaneRecord) -> Vec<String> {
    let claims = lane.claims.iter().map(|it| format!("{it:?}"));
    let stale = lane.reads.iter().filter(|it| it.stale).map(|it| format!("{it:?}"));
    let conflicts = lane.contradicted.iter().map(|it| format!("{it:?}"));
    let stopped = lane.tracks.iter().filter_map(|track| track.last()?.stopped.clone());
    claims.chain(stale).chain(conflicts).chain(stopped).collect()
}

fn random_event(draws: &mut Draws, servers: u64, has_lease: bool) -> String {
    let at = draws.below(END);
    let one = draws.below(servers);
    let other = (one + 1 + draws.below(servers - 1)) % servers;
    let bits = 1 + draws.below((1 << servers) - 1);
    let some = joined((0..servers).filter(|id| bits >> id & 1 == 1), ".");
    let rate = if has_lease { 50 + draws.below(101) } else { 10 + draws.below(391) };

    let action = match draws.below(24) {
        0 => format!("isolate.{one}"),
        1 => format!("cut.{one}.{other}"),
        2 => format!("split.{some}"),
        3 => format!("deafen.{one}"),
        4 | 5 => "heal".to_owned(),
        6 => format!("heal.{one}.{other}"),
        7 => format!("crash.{one}"),
        8..=10 => format!("restart.{one}"),
        11 => format!("drop.{one}.{other}"),
        12 => format!("snapshot.{one}.{}", 1 + draws.below(900)),
        13 => format!("rate.{one}.{rate}"),
        14 => "propose".to_owned(),
        15 => format!("transfer.{one}"),
        16 => format!("campaign.{one}"),
        17..=19 => format!("members.{some}"),
        _ => format!("read.{one}"),
    };
    format!("{at}.{action}")
}

fn random_address(draws: &mut Draws) -> String {
    let servers = 2 + draws.below(5);
    let has_lease = draws.below(2) == 0;
    let lanes = if has_lease { &WITH_LEASE[..] } else { &WITHOUT_LEASE[..] };
    let lane = lanes[draws.below(lanes.len() as u64) as usize];
    let events = (0..=draws.below(25)).map(|_| random_event(draws, servers, has_lease));
    let script = joined(events, "_");

    format!(
        "scene=own&end={END}&seed={}&servers={servers}&voters={}&reader={}&reads={}&writes={}\
         &lanes={lane}&script={script}",
        draws.below(1_000_000),
        1 + draws.below(servers),
        draws.below(servers),
        20 + draws.below(100),
        20 + draws.below(200),
    )
}

#[test]
fn prop_no_script_shows_harm_under_the_sound_rules() {
    let (mut answered, mut changed) = (0, 0);
    for seed in with_chosen_seeds(0..600) {
        let address = random_address(&mut Draws(seed));
        let lane = &played(&address).lanes[0];
        assert_eq!(harm(lane), Vec::<String>::new(), "#{address}");

        answered += lane.counts.fresh;
        changed += u64::from(lane.tracks.iter().any(|track| has_other_members(track)));
    }
    assert!(answered > 5_000 && changed > 200, "{answered} reads, {changed} runs with a change");
}

fn has_other_members(track: &[ServerView]) -> bool {
    track.iter().any(|view| view.members != track[0].members)
}

#[test]
fn the_reads_of_a_removed_server_wait_and_those_of_a_follower_are_answered() {
    for lane in played("scene=own&script=0.members.1.2.3.4").lanes {
        assert_eq!(harm(&lane), Vec::<String>::new(), "{}", lane.title);
        assert!(lane.counts.unanswered > 20, "{}: {:?}", lane.title, lane.counts);
        let why = "n0 is not a member and receives no entries, so its reads wait.";
        assert!(lane.notes.iter().any(|note| note.text == why), "{}", lane.title);
    }

    for lane in played("scene=own&reader=3&writes=20&reads=70&end=3000").lanes {
        let early = Vec::from_iter(lane.reads.iter().filter(|read| read.at < 2_700_000));
        assert!(early.len() > 30 && early.iter().all(|it| it.value.is_some() && !it.stale));
    }
}

#[test]
fn a_clock_beyond_the_bound_of_a_lease_is_named_as_such() {
    let warns = |settings: &str| {
        played(&format!("scene=own&end=100&{settings}")).story[0].text.contains("only safe from")
    };
    assert!(warns("script=0.rate.0.49") && warns("script=0.rate.0.151"));
    assert!(!warns("script=0.rate.0.50") && !warns("script=0.rate.0.150"));
    assert!(!warns("lanes=psq&script=0.rate.0.10"));
}

#[test]
fn the_story_names_each_event_without_effect_and_no_other() {
    let script = [
        ("100.heal", "Nothing happens: no link is cut."),
        ("200.restart.1", "Nothing happens: n1 is running, so it does not restart."),
        ("300.crash.2", "n2 crashes."),
        ("300.snapshot.2.800", "Nothing happens: n2 is down, so it writes no snapshot."),
        ("400.campaign.2", "Nothing happens: n2 is down, so it calls no election."),
        ("500.crash.2", "Nothing happens: n2 has crashed already."),
        ("600.restart.2", "n2 restarts from its disk."),
        ("700.snapshot.2.800", "n2 writes a snapshot of its data."),
        ("800.snapshot.2.800", "Nothing happens: n2 is writing a snapshot already."),
        ("900.cut.3.4", "The link from n3 to n4 breaks, in this direction only."),
        ("950.cut.3.4_950.cut.4.3", "The link between n3 and n4 breaks, in both directions."),
        ("960.cut.3.4_960.cut.4.3", "Nothing happens: the link is cut already."),
        (
            "990.heal.4.3_990.heal.3.4",
            "The link between n4 and n3 works again, in both directions.",
        ),
    ];
    let run = played(&format!("scene=own&script={}", joined(script.map(|(words, _)| words), "_")));
    let story = Vec::from_iter(run.story.iter().map(|line| (line.words.join("_"), &*line.text)));
    assert_eq!(story, script.map(|(words, text)| (words.to_owned(), text)));

    // A server has stopped in only one of these clusters.
    let storm = played("scene=storm");
    let has_stopped = |track: &Vec<ServerView>| track.last().is_some_and(|it| it.stopped.is_some());
    let id = storm.lanes[0].tracks.iter().position(has_stopped).expect("a server stops");
    let run = played(&format!("{}_{}.crash.{id}", storm.address, storm.settings.end));
    let title = &run.lanes[0].title;
    let told = format!("n{id} crashes. In “{title}”, nothing happens: n{id} has stopped forever.");
    assert_eq!(run.story.last().expect("a line").text, told);
}
