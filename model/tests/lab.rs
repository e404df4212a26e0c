//! The lab's pages: the local server gives the same runs as the engine, and every recorded
//! counterexample breaks its claim on the stage.

#![allow(missing_docs)]

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::thread;

use quorate_checker::slices;
use quorate_checker::state_space::stakes::is_at_stake;
use quorate_lab::scenes::{SceneSetup, run};
use quorate_model::explorer::{Replayed, choose};
use quorate_model::lab::{Break, bind, recorded};
use quorate_model::ledger::results::Record;
use quorate_spec::property::Claim;
use quorate_spec::property::entry::Need;
use quorate_testbed::rules::guards::Guards;
use quorate_testbed::rules::mutants::Mutation;

use crate::common::connections;

/// The run at this address, as JSON.
fn told(address: &str) -> String {
    run(&SceneSetup::parse(address).expect("the address is valid")).json()
}

/// The status, the headers and the body of a response.
fn ask(at: SocketAddr, method: &str, path: &str) -> (u16, String, String) {
    ask_from(at, "same-origin", method, path)
}

/// The response to a request that a page of this site has caused, as a browser names the site.
fn ask_from(at: SocketAddr, site: &str, method: &str, path: &str) -> (u16, String, String) {
    let mut stream = TcpStream::connect(at).expect("the node listens");
    write!(
        stream,
        "{method} {path} HTTP/1.1\r\nHost: {at}\r\nSec-Fetch-Site: {site}\r\n\
         Connection: close\r\n\r\n"
    )
    .expect("the node reads");
    let mut answer = Vec::new();
    stream.read_to_end(&mut answer).expect("the server answers");
    let answer = String::from_utf8(answer).expect("the response is UTF-8");
    let (head, body) = answer.split_once("\r\n\r\n").expect("the response has a head and a body");
    let status = head
        .split(' ')
        .nth(1)
        .and_then(|code| code.parse().ok())
        .expect("the response has a status");
    (status, head.to_lowercase(), body.to_owned())
}

#[test]
fn the_server_gives_pages_and_runs_and_refuses_the_rest() {
    let at = choose("127.0.0.1:0", false).expect("a port is free");
    let bound = bind(at).expect("the port is still free");
    thread::spawn(move || bound.serve());
    let (status, head, body) = ask(at, "GET", "/?whatever");
    assert_eq!(status, 200);
    assert!(head.contains("content-security-policy: default-src 'none'"), "{head}");
    // The server has every file that the page loads.
    for (mark, end) in [("src=\"", '"'), ("href=\"", '"')] {
        for rest in body.split(mark).skip(1) {
            let name = rest.split(end).next().expect("the text has an end");
            assert!(
                name.starts_with("data:")
                    || name.starts_with('#')
                    || ask(at, "GET", &format!("/{name}")).0 == 200,
                "{name}"
            );
        }
    }
    let (status, head, body) = ask(at, "GET", "/run?scene=storm");
    assert_eq!(status, 200);
    assert!(head.contains("content-type: application/json"), "{head}");
    assert!(body == told("scene=storm"), "the server returns the same run");
    let run: serde_json::Value = serde_json::from_str(&body).expect("the text is JSON");
    assert_eq!(run["lanes"].as_array().map(Vec::len), Some(2));
    let (status, _, body) = ask(at, "GET", "/run?scene=nowhere");
    assert_eq!(status, 400);
    assert!(body.contains("There is no scene \"nowhere\""), "{body}");
    assert!(
        head.contains("connection: close"),
        "the server must close the connection, or other requests wait for it: {head}"
    );
    let (status, _, body) = ask(at, "GET", "/break/HalfIsAQuorum.json");
    assert_eq!(status, 200);
    assert!(body.contains("\"title\":\"Two leaders in term"), "{}", &body[..300]);
    let (status, _, body) = ask(at, "GET", "/check/isolated");
    assert_eq!((status, body.contains("\"expected\":true")), (200, true), "{body}");
    assert_eq!(ask(at, "GET", "/check/nowhere").0, 400);
    let (_, _, body) = ask(at, "GET", "/check/isolated-naive/ElectionSafety");
    assert!(body.contains("\"verdict\":\"EXHAUSTED\""), "the verdict on the claim: {body}");
    assert_eq!(ask(at, "GET", "/check/isolated/ElectionSafety").0, 400);
    for path in ["/run?scene=storm", "/check/isolated"] {
        assert_eq!(ask_from(at, "cross-site", "GET", path).0, 403, "{path}");
    }
    assert_eq!(ask_from(at, "cross-site", "GET", "/").0, 200, "other sites may link to the lab");
    assert_eq!(ask(at, "GET", "/../Cargo.toml").0, 404);
    assert_eq!(ask(at, "POST", "/run?scene=storm").0, 405);
    assert!(bind(at).is_err(), "the address is taken");
}

#[test]
fn connections_that_come_at_once_are_all_answered() {
    let at = choose("127.0.0.1:0", false).expect("a port is free");
    let bound = bind(at).expect("the port is still free");
    thread::spawn(move || bound.serve());
    connections::are_all_answered(at, "/dom.js", "export function icon");
}

#[test]
fn every_mutant_has_a_recorded_counterexample_that_its_rule_prevents() {
    let mutants: Vec<Mutation> = recorded().iter().filter_map(|it| it.mutation).collect();
    assert_eq!(mutants, Mutation::ALL, "run `just record`");
    for scenario in recorded() {
        let name = scenario.mutation.map_or("", Mutation::name);
        let last = Replayed::Violated(scenario.steps.len());
        assert_eq!(scenario.replay(), last, "{name}");
        assert!(!matches!(scenario.replay_under(Guards::sound()), Replayed::Violated(_)), "{name}");
    }
}

#[test]
fn the_stage_shows_each_violation_in_one_lane_only() {
    for mutation in Mutation::ALL {
        let name = mutation.name();
        let shown = Break::of(*mutation).unwrap_or_else(|| panic!("{name} cannot be shown"));
        let [broken, kept] = &shown.run.lanes[..] else { panic!("{name} has two lanes") };
        let claims: Vec<&str> = broken.claims.iter().map(|broken| broken.claim).collect();
        assert_eq!((claims, kept.claims.len()), (vec![mutation.killer().name()], 0), "{name}");
        assert!(
            broken.notes.last().is_some_and(|note| note.text.starts_with(&shown.run.scene.title))
        );
        assert!(!shown.broken.instead.is_empty() && !shown.broken.instead.contains("=>"), "{name}");
        let sentence = &shown.run.verdict.sentence;
        assert!(!sentence.is_empty() && !sentence.contains("Guards that were"), "{name}");
        for note in shown.run.lanes.iter().flat_map(|lane| &lane.notes) {
            let Some(place) = note.why else { continue };
            assert!(place.file.starts_with("spec/"), "{name}: {}", note.text);
            if note.text.contains("becomes leader") {
                assert_eq!(place.function, "tally_votes", "{name}: {}", note.text);
            }
        }
        let end = shown.run.settings.end.cast_signed() * 1_000;
        assert!(broken.notes.iter().all(|note| note.at < end), "{name}");
    }
    let shown = Break::of(Mutation::HalfIsAQuorum).expect("it can be shown");
    assert_eq!(shown.run.scene.title, "Two leaders in term 1");
    assert_eq!(shown.broken.mutant.claim, Claim::ElectionSafety.name());
    let notes = &shown.run.lanes[0].notes;
    assert!(notes[0].text.starts_with("Step 1: ") && notes[1].text.starts_with("Step 2: "));
    assert!(notes.iter().any(|note| note.text.contains("becomes leader")), "{notes:?}");
}

#[test]
fn a_claim_is_run_again_in_a_slice_where_it_is_at_stake_and_holds() {
    let at = choose("127.0.0.1:0", false).expect("a port is free");
    let bound = bind(at).expect("the port is still free");
    thread::spawn(move || bound.serve());
    let catalogue: serde_json::Value =
        serde_json::from_str(&ask(at, "GET", "/catalogue.json").2).expect("the text is JSON");
    let results = Record::built_in().results;
    for (claim, row) in Claim::ALL.into_iter().zip(catalogue["claims"].as_array().expect("a list"))
    {
        let Some(name) = row["slice"].as_str() else {
            let is_repair = claim.entry().needs.contains(&Need::Repairs);
            assert!(claim == Claim::StableLeader || is_repair, "no slice decides {claim}");
            continue;
        };
        let (slice, found) = (slices::named(name).expect(name), results.of(name).expect(name));
        assert!(is_at_stake(claim, &slice, |it| found.reached(it)), "{claim} in {name}");
        assert_eq!(found.verdict, "EXHAUSTED", "{claim} in {name}");
    }
}
