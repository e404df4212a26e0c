//! No address of the actors' Explorer shows another run, and the page says only what it knows.

use quorate_tests::{Page, Switch};

use super::actor_explorer::{ACTORS, ActorExplorer, click, hash, is_shown, shows, take};

/// Asserts that the page has this message, and shows no state beside it.
async fn refuses(page: &Page, words: &str) {
    page.says(words).await;
    assert!(!is_shown(page, "Fingerprint").await, "{words}");
}

/// Loads the page again with this script, and waits for the new page.
async fn reload(page: &Page, script: &str) {
    page.evaluate(&format!("document.body.dataset.ready = 'false', {script}, 0")).await;
    page.ready().await;
}

async fn click_reload(page: &Page) {
    reload(page, "document.querySelector('#message button').click()").await;
}

#[tokio::test]
async fn after_a_restart_the_address_shows_the_same_run_or_the_command_that_opens_it() {
    let Some(page) = Page::open().await else { return };
    let first = ActorExplorer::start(ACTORS, "elect --crashes 2");
    let switch = Switch::to(first.address);
    page.visit(&format!("http://{}/{}", switch.address, first.hash)).await;
    take(&page, "n0 times out").await;

    switch.set(None);
    take(&page, "n0 sends to n1").await;
    refuses(&page, "The program does not answer").await;
    let own_run = hash(&page).await;

    let other = ActorExplorer::start(ACTORS, "lease");
    switch.set(Some(other.address));
    click_reload(&page).await;
    refuses(&page, r#"belongs to "elect --crashes 2", but the program serves "lease""#).await;

    let command = page.text("#message code").await;
    let arguments = command.strip_prefix("cargo run -p quorate-actors -- explore ");
    let advised = ActorExplorer::start(ACTORS, arguments.expect(&command));
    switch.set(Some(advised.address));
    click_reload(&page).await;
    page.says_nothing().await;
    assert_eq!(hash(&page).await, own_run);
    assert_eq!(page.text("#sentence").await, "n0 sends to n1");

    // The open page notices another program without a reload.
    switch.set(Some(other.address));
    take(&page, "n1 receives").await;
    refuses(&page, r#"but the program serves "lease""#).await;
    page.close().await;
}

#[tokio::test]
async fn a_cut_or_wrong_address_shows_no_state_and_leads_back() {
    let Some(page) = Page::open().await else { return };
    let program = ActorExplorer::start(ACTORS, "LongLease");
    page.visit(&program.link()).await;
    page.until("document.querySelector('#broken [href*=NoStaleRead]') !== null").await;
    click(&page, "#broken", "NoStaleRead").await;
    shows(&page, "NoStaleRead is broken").await;

    let whole = hash(&page).await;
    assert!(whole.starts_with("#scenario=lease&bug=LongLease&terms="), "{whole}");
    let in_step = whole.find("&check").expect("a check") - 1;
    for (address, words) in [
        (&whole[..whole.len() - 2], "incomplete or damaged"),
        (&whole[..whole.len() - 8], "incomplete or damaged"),
        (&whole[..in_step], "incomplete or damaged"),
        ("#/ste", "incomplete or damaged"),
        ("#/steps/0/999", "damaged, or belongs to another scenario"),
        ("#/run/%", "no property or witness \"%\""),
        ("#/run/ElectionSafety", "There is no run to ElectionSafety"),
    ] {
        page.follow(address).await;
        refuses(&page, words).await;
        click(&page, "#message", "Go back").await;
        page.says_nothing().await;
        assert_eq!(hash(&page).await, whole);
    }

    page.follow("#/steps/0/0/1?offset=1").await;
    page.says("has the form of release 17").await;
    shows(&page, "Step 1 of 2").await;
    page.close().await;
}

#[tokio::test]
async fn back_and_reload_keep_the_users_own_steps_without_a_warning() {
    let Some(page) = Page::open().await else { return };
    let program = ActorExplorer::start(ACTORS, "elect VotesTwice ElectionSafety");
    page.visit(&program.link()).await;
    click(&page, "#taken", "Start").await;

    // The first of these steps is also the first of the program's run.
    for action in ["n0 times out", "n0 sends to n2", "n2 receives"] {
        take(&page, action).await;
    }
    for script in ["history.back()", "location.reload()"] {
        reload(&page, script).await;
        page.says_nothing().await;
        assert_eq!(page.text("#sentence").await, "n0 sends to n2", "{script}");
    }
    page.close().await;
}

#[tokio::test]
async fn a_long_search_shows_no_verdict_and_says_when_it_gives_up() {
    let Some(page) = Page::open().await else { return };
    let program = ActorExplorer::start(ACTORS, "elect --terms 10 --in-flight 9");
    page.go(&format!("http://{}/#/run/ElectionSafety", program.address)).await;
    refuses(&page, "Searching for a run to ElectionSafety").await;

    page.ready().await;
    refuses(&page, "The page's search gave up").await;
    let command = page.text("#message code").await;
    assert!(command.contains("explore elect --terms 10 --in-flight 9 ElectionSafety"), "{command}");
    page.close().await;
}

#[tokio::test]
async fn a_suspended_program_and_a_failed_script_each_get_their_own_message() {
    let Some(page) = Page::open().await else { return };
    let program = ActorExplorer::start(ACTORS, "elect");
    page.visit(&program.link()).await;

    program.signal("-STOP");
    page.click("#next a").await;
    refuses(&page, "It may be suspended").await;
    program.signal("-CONT");
    page.ready().await;
    shows(&page, "Step 1 of 1").await;
    page.says_nothing().await;

    page.evaluate("window.Step = null").await;
    page.press("k").await;
    refuses(&page, "This page's script has failed: TypeError").await;
    assert!(page.complaints().await.concat().contains("TypeError"));
    page.close().await;
}
