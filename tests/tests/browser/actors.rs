//! A counterexample of the plain actor model, in Stateright's own Explorer.

use std::io::{BufRead, BufReader};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::LazyLock;

use quorate_test_support::cargo::actors_program;
use quorate_tests::{Page, Switch};

const NEXT_ACTIONS: &str = "nav ul:last-of-type";

static PROGRAM: LazyLock<PathBuf> = LazyLock::new(actors_program);

/// The program, which ends with the test.
struct ActorExplorer {
    program: Child,
    address: SocketAddr,
    /// The hash of the link that it has printed.
    hash: String,
}

impl ActorExplorer {
    fn start(name: &str, arguments: &str) -> ActorExplorer {
        let mut command = Command::new(PROGRAM.with_file_name(name));
        command.args(["explore", "--address", "127.0.0.1:0"]).args(arguments.split(' '));
        let mut program = command.stdout(Stdio::piped()).spawn().expect("the program starts");

        let lines = BufReader::new(program.stdout.as_mut().expect("a pipe")).lines();
        let link = lines.map_while(Result::ok).find(|line| line.starts_with("http://"));
        let link = link.expect("a link").replace("http://", "");
        let (address, hash) = link.split_once('/').expect("a link has a path");
        ActorExplorer { program, address: address.parse().expect(address), hash: hash.to_owned() }
    }

    fn link(&self) -> String {
        format!("http://{}/{}", self.address, self.hash)
    }
}

impl Drop for ActorExplorer {
    fn drop(&mut self) {
        let _ = self.program.kill().and_then(|()| self.program.wait());
    }
}

async fn shows(page: &Page, text: &str) {
    page.until(&format!("document.body.innerText.includes({text:?})")).await;
}

/// Opens the link that the program prints for this bug.
async fn explore(page: &Page, bug: &str, property: &str) -> ActorExplorer {
    let program = ActorExplorer::start("quorate-actors", &format!("{bug} {property}"));
    page.visit(&program.link()).await;
    shows(page, &format!("Counterexample found: Always {property}")).await;
    shows(page, &format!("{property}: false here")).await;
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
async fn each_run_has_a_link_and_each_failure_a_message() {
    let Some(page) = Page::open().await else { return };
    let program = ActorExplorer::start("quorate-actors", "LongLease");
    let switch = Switch::to(program.address);
    page.visit(&format!("http://{}/{}", switch.address, program.hash)).await;
    page.says_nothing().await;

    the_explanation_is_in_view(&page).await;
    the_links_lead_to_their_runs(&page).await;
    wrong_addresses_say_so(&page, &program.hash).await;

    switch.set(None);
    page.evaluate("document.querySelector('.path-list li:nth-child(3) a').click()").await;
    page.says("The program does not answer").await;

    let phantom = ActorExplorer::start("phantom-leader", "LongLease");
    switch.set(Some(phantom.address));
    page.follow(&phantom.hash).await;
    page.says("The program was started again").await;
    assert!(!page.text("#story").await.contains("Linearizable"));

    page.click("#message a").await;
    the_phantom_leader_shows_its_stale_read(&page).await;
    page.close().await;
}

async fn the_explanation_is_in_view(page: &Page) {
    for width in [400, 900, 1400] {
        page.size(width, 800).await;
        assert!(page.has_in_view("#story").await, "at {width}");
        assert_eq!(page.evaluate("document.documentElement.scrollWidth <= innerWidth").await, true);
    }
}

async fn the_links_lead_to_their_runs(page: &Page) {
    page.until("document.querySelector('#broken [href$=NoStaleRead]') !== null").await;
    let broken = "[...document.querySelectorAll('#broken a')].map((it) => it.textContent).join()";
    assert_eq!(page.evaluate(broken).await.as_str().map(|it| it.contains("Election")), Some(false));
    page.follow("#/run/NoStaleRead").await;
    assert!(page.text("#story").await.contains("NoStaleRead is broken"));

    let witness = page.text("#witnesses a").await;
    page.evaluate("document.querySelector('#witnesses a').click()").await;
    shows(page, &format!("This state shows {witness}. At the end of this run, ")).await;

    // No key and no address leads to Stateright's "Pre-init", which is no state.
    page.follow("#/steps/0?offset=1").await;
    let text = page.evaluate("document.body.innerText").await.to_string();
    assert!(text.contains("n0 Leader") && !text.contains("Pre-init"), "{text}");
    assert!(!text.contains("Safety holds"), "{text}");
}

async fn wrong_addresses_say_so(page: &Page, whole: &str) {
    for (hash, words) in [
        (&whole[..whole.len() - 2], "only the beginning of the run's link"),
        ("#/steps/0/999", "wrong, or belongs to another scenario"),
        ("#/ste", "wrong or incomplete"),
        ("#/run/Nothing", "no property or witness \"Nothing\""),
        ("#/run/ElectionSafety", "no run to ElectionSafety"),
    ] {
        page.follow(hash).await;
        page.says(words).await;
    }
    page.follow(whole).await;
    page.says_nothing().await;
}

async fn the_phantom_leader_shows_its_stale_read(page: &Page) {
    page.until("document.querySelector('#story')?.textContent.includes('Linearizable is broken')")
        .await;
    page.says_nothing().await;
    assert!(page.text(".path-list").await.contains("the client reads '-'"));
    assert!(count(page, "svg .lease").await.as_u64() > Some(0));
    the_explanation_is_in_view(page).await;

    page.follow("#/run/ReadAnswered").await;
    assert!(page.text("#story").await.contains("This state shows ReadAnswered"));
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
