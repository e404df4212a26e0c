//! A counterexample of the plain actor model, in Stateright's own Explorer.

use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::{Child, Command, Stdio};

use quorate_tests::Page;

const NEXT_ACTIONS: &str = "nav ul:last-of-type";

/// The program, which ends with the test.
struct ActorExplorer(Child);

impl Drop for ActorExplorer {
    fn drop(&mut self) {
        let _ = self.0.kill().and_then(|()| self.0.wait());
    }
}

/// Opens the link that the program prints for this bug.
async fn explore(page: &Page, bug: &str, property: &str) -> ActorExplorer {
    let child = Command::new(quorate_test_support::cargo::actors_program())
        .args(["explore", bug, property, "--address", "127.0.0.1:0"])
        .stdout(Stdio::piped())
        .spawn();
    let mut program = ActorExplorer(child.expect("the program starts"));
    let lines = BufReader::new(program.0.stdout.as_mut().expect("a pipe")).lines();
    let link = lines.map_while(Result::ok).find(|line| line.starts_with("http://"));
    page.evaluate(&format!("(location.href = {:?}, 0)", link.expect("a link"))).await;
    let found = format!("Counterexample found: Always {property}");
    for text in [found, format!("{property}: false here")] {
        page.until(&format!("(document.body?.innerText ?? '').includes({text:?})")).await;
    }
    program
}

/// Clicks on this action, and waits for the next state.
async fn take(page: &Page, action: &str) {
    let actions = page.text(NEXT_ACTIONS).await;
    let mut rows = actions.lines().map(str::trim).filter(|it| !it.is_empty());
    let row = rows.position(|it| it == action).expect("the action is offered");
    let before = page.evaluate("app.selectedStep().path").await;
    page.click(&format!("{NEXT_ACTIONS} li:nth-child({}) a", row + 1)).await;
    page.until(&format!("app.selectedStep().path !== {before}")).await;
}

async fn count(page: &Page, selector: &str) -> serde_json::Value {
    page.evaluate(&format!("document.querySelectorAll({selector:?}).length")).await
}

#[tokio::test]
async fn the_bug_its_cause_and_the_whole_diagram_show_without_scrolling() {
    let Some(page) = Page::open().await else { return };
    page.size(1280, 800).await;
    let _program = explore(&page, "NoJointConsensus", "ElectionSafety").await;
    assert_eq!(page.evaluate("document.title").await, "Stateright Explorer");
    let deliveries = page.text(".path-list").await.matches("receives").count();
    assert!(deliveries >= 4, "two elections need more than {deliveries} messages");
    assert_eq!(count(&page, "svg .svg-event-line").await, deliveries);
    assert_eq!(count(&page, "svg .svg-actor-timeline").await, 5);
    assert_eq!(count(&page, "svg .quorum").await, 5);
    let story = page.text("#story").await;
    assert!(story.contains("NoJointConsensus") && story.contains("share no server"), "{story}");
    let fits = "document.querySelector('svg').getBoundingClientRect().bottom <= innerHeight";
    assert_eq!(page.evaluate(fits).await, true);
    let text = page.text("body").await;
    assert_eq!(text.matches(" Leader t2").count(), 2, "{text}");
    assert!(!text.contains("Safety holds"), "one run shows no such thing: {text}");
    page.close().await;
}

#[tokio::test]
async fn off_the_run_the_page_offers_no_search_and_never_shows_that_safety_holds() {
    let Some(page) = Page::open().await else { return };
    let _program = explore(&page, "LongLease", "LeaseExclusive").await;
    page.click(".path-list li:nth-child(2) a").await;
    page.until("app.selectedStep().path === '/0'").await;
    take(&page, "n2 crashes and restarts").await;

    // Stateright's box "Current state?" adds the list that would say so.
    page.evaluate("(app.showCurrentStateProperties(true), 0)").await;
    assert!(page.text("nav").await.contains("Safety holds"));
    for text in ["Safety holds", "Run to completion"] {
        let is_shown = page.evaluate(&format!("document.body.innerText.includes({text:?})")).await;
        assert_eq!(is_shown, false, "{text}");
    }
    page.close().await;
}

#[tokio::test]
async fn no_click_leaves_the_bounds_of_the_clocks() {
    let Some(page) = Page::open().await else { return };
    let _program = explore(&page, "LongLease", "LeaseExclusive").await;
    page.click(".path-list li:nth-child(2) a").await;
    page.until("app.selectedStep().path === '/0'").await;
    let ticks = ["n0's clock ticks", "n1's clock ticks", "n2's clock ticks"];
    for _ in 0..4 {
        for (server, tick) in ticks.iter().enumerate() {
            let actions = page.text(NEXT_ACTIONS).await;
            let offered = Vec::from_iter(ticks.into_iter().filter(|it| actions.contains(it)));
            assert_eq!(offered, ticks[server..], "a clock that is ahead waits for the others");
            take(&page, tick).await;
        }
    }
    assert!(!page.text(NEXT_ACTIONS).await.contains("ticks"), "the scenario has four ticks");
    page.close().await;
}

#[tokio::test]
#[ignore = "writes docs/actors.png: just pictures"]
async fn screenshots() {
    let page = Page::open().await.expect("a browser is installed");
    page.size(1200, 740).await;
    let _program = explore(&page, "NoJointConsensus", "ElectionSafety").await;
    page.picture(&Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs/actors.png")).await;
    page.close().await;
}
