//! The server of Stateright's own page. `tests/tests/browser` opens the page itself.

#![cfg(unix)]

use std::sync::Arc;

use quorate_checker::slices;
use quorate_checker::state_space::model::SliceModel;
use quorate_model::explorer::{SliceWalk, stock_page};
use quorate_spec::property::Claim;
use quorate_testbed::rules::guards::Guards;
use quorate_testbed::rules::mutants::Mutation;
use quorate_testbed::server::narrate::joined;
use serde_json::{Value, json};
use stateright::{Checker, Model};

use crate::common::refusal;
use crate::explore::{get, served};

fn body(at: &str, path: &str) -> Value {
    let reply = get(at, path);
    reply[reply.find(['{', '[']).expect(&reply)..]
        .trim_end_matches(|c| c != '}' && c != ']')
        .parse()
        .expect(&reply)
}

/// The path to which a link between the pages leads.
fn redirected(at: &str, path: &str) -> String {
    let reply = get(at, path);
    let (_, rest) = reply.split_once("#/steps").expect(&reply);
    rest.split(['?', '\r']).next().unwrap().to_owned()
}

#[test]
fn the_link_leads_to_the_counterexample_and_back() {
    for line in [
        "--mutant HalfIsAQuorum",
        "--voters 2 --actors --mutant HalfIsAQuorum --claim ElectionSafety",
        "--led --lease --lease-ticks 3 --claim LeaseExclusive",
    ] {
        let arguments = Vec::from_iter(line.split(' ').chain(["--stateright"]));
        let (printed, ()) = served(&arguments, |at| {
            assert!(
                get(at, "/").contains("Stateright Explorer")
                    && get(at, "/quorate/").contains("Quorate Explorer")
            );
            let served = body(at, "/quorate/.states")[0]["state"]
                .as_str()
                .unwrap()
                .parse::<Value>()
                .unwrap();
            let ours = served["served"]["trace"].as_str().unwrap().split('?').next().unwrap();
            let theirs = redirected(at, &ours.replace("#/steps", "/stateright/from"));
            let (before, last) = theirs.rsplit_once('/').unwrap();
            let step = &body(at, &format!("/.states{before}"))[last.parse::<usize>().unwrap()];
            assert!(step["outcome"].as_str().unwrap().contains("is false here"), "{line}: {step}");
            let back = redirected(at, &format!("/quorate/from{theirs}"));
            assert_eq!(back.matches('/').count() + 1, ours.matches('/').count(), "{line}");
        });
        assert!(printed.contains("in Stateright's Explorer: http://127.0.0.1:"), "{printed}");
    }
}

#[test]
fn a_link_of_release_4_shows_the_printed_run_with_its_diagram_and_its_verdict() {
    let line = "election-async --mutant VotesForEveryone --claim ElectionSafety --stateright";
    let path = [0, 0, 1, 3, 3, 3, 3];
    let (printed, (status, steps)) = served(&Vec::from_iter(line.split(' ')), |at| {
        let step =
            |n: usize| body(at, &format!("/.states/{}", joined(&path[..n], "/")))[path[n]].take();
        assert!(get(at, "/.states/0/999").contains("404") && get(at, "/.states/x").contains("404"));
        (body(at, "/.status"), Vec::from_iter((1..path.len()).map(step)))
    });
    let printed = joined(printed.split_whitespace(), " ");
    for (number, step) in (1..).zip(&steps) {
        assert!(
            printed.contains(&format!("{number}. {}", step["action"].as_str().unwrap())),
            "{step}"
        );
        assert!(
            step["svg"].to_string().contains("RequestVote t1")
                && !step.to_string().contains("is over")
        );
    }
    let first = &status["properties"][0];
    assert!(first[1] == "ElectionSafety" && first[2] == joined(path, "/"), "{status}");
    assert!(status["properties"].to_string().contains("Sometimes"), "{status}");
}

#[test]
fn a_recorded_run_has_no_model_for_stateright() {
    let trace = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/fixtures/410e320/NeverTruncates.trace");
    let output = crate::common::quorate_model(&[
        "explore",
        "--trace",
        trace,
        "--stateright",
        "--address",
        "127.0.0.1:0",
    ]);
    assert_eq!(output.status.code(), Some(2));
    assert!(refusal(&["explore", "--stateright", "--export", "-"]).contains("--stateright"));
}

/// The page has other numbers than the search where a transfer expires, or a late message is kept.
#[test]
fn a_discovery_of_the_search_leads_to_its_state_on_the_page() {
    for (cluster, mutation, claim) in [
        (
            "--voters 2 --led --reads 1 --late-messages 1",
            Mutation::StaleAnswersConfirm,
            Claim::ConfirmationSound,
        ),
        ("--led --transfers 1", Mutation::VotesForEveryone, Claim::ElectionSafety),
    ] {
        let slice = slices::named(&format!("{cluster} --only {claim}")).unwrap();
        let model = SliceModel::new(slice, Guards::broken(mutation));
        let search = model.checker().spawn_bfs().join();
        let discovery = search.discovery(claim.name()).unwrap().encode(search.model());

        let page = stock_page(Arc::new(SliceWalk::of(slice, Some(mutation)))).unwrap();
        let mut status = json!({ "properties": vec![json!([null, null, discovery]); 8] });
        page.complete(&mut status);

        let path = status["properties"][0][2].as_str().unwrap().split('/');
        let mut path: Vec<usize> = path.map(|number| number.parse().unwrap()).collect();
        let last = path.pop().unwrap();
        let outcome = page.states(&path).unwrap()[last]["outcome"].to_string();
        assert!(outcome.contains(&format!("{claim} is false here")), "{cluster}: {outcome}");
    }
}
