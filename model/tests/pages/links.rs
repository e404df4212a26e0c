//! A link opens the state for which it was made, or its page names the command that does.

use std::process::Command;

use quorate_tests::Page;
use serde_json::Value;

use crate::{PROGRAM, Running, leave_without_complaint};

/// The links of release 17, each after the command that served it.
const RELEASED: &str = include_str!("../fixtures/d85b32f3/links.txt");

/// The steps that either page shows.
const STEPS: &str = "document.querySelector('#path, .path-list').textContent";

#[tokio::test]
async fn the_links_of_release_17_open_the_same_runs() {
    let Some(page) = Page::open().await else { return };
    let links = Vec::from_iter(RELEASED.lines().filter_map(|line| line.split_once(" | ")));
    assert_eq!(links.len(), 20);

    for group in links.chunk_by(|one, other| one.0 == other.0) {
        let command = group[0].0;
        let program = Running::start(command);
        for (_, hash) in group {
            page.visit(&format!("{}{hash}", program.origin())).await;
            if command.ends_with("--stateright") {
                // Such a link has no fingerprint, so the page cannot vouch for it.
                page.says("You see its steps in slice election-two with mutant").await;
                page.until("document.body.innerText.includes('ElectionSafety is false here')")
                    .await;
                page.visit(&program.link).await;
            }
            leave_without_complaint(&page, hash).await;
        }
    }
    page.close().await;
}

#[tokio::test]
async fn the_advised_command_opens_a_foreign_link() {
    let Some(page) = Page::open().await else { return };
    let other = Running::start("explore election-two");

    for (command, link_to_follow) in [
        ("explore --actors", Some("#witnesses li:nth-child(2) a")),
        ("explore --actors", Some("#counterexamples li:last-child a")),
        ("explore --voters 2 --crashes 1", Some("#next a")),
        // This run begins in another state than the first one.
        ("explore --voters 2 --led --reads 1 --late-messages 1 --mutant StaleAnswersConfirm", None),
        ("explore one-server-voter --mutant VotesForEveryone", None),
        ("explore links/one-link --with none", None),
        ("explore election-two --mutant HalfIsAQuorum --stateright", None),
    ] {
        println!("{command}");
        let (hash, steps) = link_of(&page, command, link_to_follow).await;
        page.visit(&format!("{}{hash}", other.origin())).await;
        page.says("but this Explorer was started for slice election-two under the sound").await;

        let advice = page.text("#message code").await;
        let advised = Running::start(advice.strip_prefix("quorate-model ").expect(&advice));
        for link in [advised.link.clone(), format!("{}{hash}", advised.origin())] {
            page.visit(&link).await;
            assert_eq!(page.evaluate(STEPS).await, steps, "{link}");
            leave_without_complaint(&page, &advice).await;
        }
    }
    page.close().await;
}

/// The hash and the steps of the page that a command opens, after a click on this link.
async fn link_of(page: &Page, command: &str, link_to_follow: Option<&str>) -> (String, Value) {
    let program = Running::start(command);
    page.visit(&program.link).await;
    if let Some(link) = link_to_follow {
        page.evaluate(&format!("document.querySelector({link:?}).click()")).await;
        page.until("document.body.dataset.step !== '0'").await;
    }

    let hash = page.evaluate("location.hash").await.as_str().expect("a hash").to_owned();
    let steps = page.evaluate(STEPS).await;
    leave_without_complaint(page, command).await;
    (hash, steps)
}

#[test]
fn a_link_that_cannot_be_opened_is_refused_with_its_reason() {
    let whole = "http://127.0.0.1:3000/#/steps/0/1/0/0?slice=election-two&mutant=HalfIsAQuorum\
                 &state=448e83ec37df0cb6";
    let explore = |link: &str, more: &[&str]| {
        let mut command = Command::new(PROGRAM);
        command.args(["explore", "--link", link, "--export", "-"]).args(more);
        let output = command.output().expect("the program starts");
        (output.status.code(), String::from_utf8_lossy(&output.stderr).into_owned())
    };
    assert_eq!(explore(whole, &[]).0, Some(0));

    let without_query = &whole[..whole.find('?').expect("a query")];
    for (link, more, words) in [
        (without_query, &[][..], "incomplete"),
        (&whole[..whole.len() - 1], &[], "do not lead to its state"),
        (&whole.replace("/1/0/0", "/1/0/99"), &[], "do not lead to its state"),
        (&whole.replace("state=", "page=stateright&state=0"), &[], "do not lead to its state"),
        (&whole.replace("election-two", "nowhere"), &[], "there is no slice"),
        (&whole.replace("HalfIs", ""), &[], "there is no mutant"),
        (&whole.replace("&mutant", "&kind=trace&mutant"), &[], "--trace FILE"),
        (whole, &["--voters", "2"], "already says what to run"),
    ] {
        let (code, error) = explore(link, more);
        let error = Vec::from_iter(error.split_whitespace()).join(" ");
        assert!(code == Some(2) && error.contains(words), "{link}: {error}");
    }
}
