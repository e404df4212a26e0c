//! A counterexample of the plain actor model, in Stateright's own Explorer.

use std::path::Path;

use quorate_tests::Page;

use super::actor_explorer::{
    ACTORS, ActorExplorer, PHANTOM, click, end_of_searches, hash, is_shown, shows, take,
};

/// Opens the link that the program prints for this bug.
async fn explore(page: &Page, bug: &str, property: &str) -> ActorExplorer {
    let program = ActorExplorer::start(ACTORS, &format!("{bug} {property}"));
    page.visit(&program.link()).await;
    shows(page, &format!("Counterexample found: Always {property}")).await;
    shows(page, &format!("{property}: false here")).await;
    program
}

async fn count(page: &Page, selector: &str) -> serde_json::Value {
    page.evaluate(&format!("document.querySelectorAll({selector:?}).length")).await
}

#[tokio::test]
async fn the_bug_its_cause_and_the_whole_diagram_show_without_scrolling() {
    let Some(page) = Page::open().await else { return };
    page.size(1280, 800).await;
    let _program = explore(&page, "NoJointConsensus", "ElectionSafety").await;
    assert_eq!(
        page.evaluate("document.title").await,
        "five NoJointConsensus · Stateright Explorer"
    );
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
    click(&page, "#taken", "Start").await;
    take(&page, "n2 crashes and restarts").await;

    // "States: 23" would read as the size of the search.
    for text in ["Safety holds", "Run to completion", "Current state?", "States:", "Pre-init"] {
        assert!(!is_shown(&page, text).await, "{text}");
    }
    page.close().await;
}

#[tokio::test]
async fn no_click_leaves_the_bounds_of_the_clocks() {
    let Some(page) = Page::open().await else { return };
    let _program = explore(&page, "LongLease", "LeaseExclusive").await;
    click(&page, "#taken", "Start").await;
    let ticks = ["n0's clock ticks", "n1's clock ticks", "n2's clock ticks"];
    for _ in 0..4 {
        for (server, tick) in ticks.iter().enumerate() {
            let actions = page.text("#next").await;
            let offered = Vec::from_iter(ticks.into_iter().filter(|it| actions.contains(it)));
            assert_eq!(offered, ticks[server..], "a clock that is ahead waits for the others");
            take(&page, tick).await;
        }
    }
    assert!(!page.text("#next").await.contains("ticks"), "the scenario has four ticks");
    page.close().await;
}

#[tokio::test]
async fn a_step_and_its_result_stay_in_view_at_each_width() {
    let Some(page) = Page::open().await else { return };
    let program = ActorExplorer::start(ACTORS, "LongLease");
    let pane = "document.querySelector('.main-flex-right')";

    for width in [380, 900, 1400] {
        page.size(width, 700).await;
        page.visit(&program.link()).await;
        assert!(page.has_in_view("#story").await, "at {width}");
        let fits = format!(
            "document.documentElement.scrollWidth <= innerWidth && {pane}.scrollWidth <= {pane}.clientWidth"
        );
        assert_eq!(page.evaluate(&fits).await, true, "at {width}");

        let scale =
            "((it) => it.clientWidth / it.viewBox.baseVal.width)(document.querySelector('svg'))";
        assert!(page.evaluate(scale).await.as_f64() > Some(0.85), "at {width}");

        // A step does not scroll to the top. The browser makes up for a step's longer or shorter text.
        page.evaluate(&format!("{pane}.scrollTop = 120")).await;
        page.click("#earlier").await;
        shows(&page, "Step 20 of 21").await;
        page.ready().await;
        let moved = page.evaluate(&format!("Math.abs({pane}.scrollTop - 120)")).await;
        assert!(moved.as_f64().is_some_and(|it| it < 60.0), "{moved} at {width}");
        for part in ["#step", "#outcome div", "#next li"] {
            assert!(page.has_in_view(part).await, "{part} at {width}");
        }
        let selected = "document.querySelector('.is-selected-state').getClientRects()[0]";
        let at_selected = format!("document.elementFromPoint({selected}.x + 4, {selected}.y + 4)");
        assert_eq!(
            page.evaluate(&format!("{at_selected}.className")).await,
            "font-code is-selected-state"
        );
    }
    page.close().await;
}

#[tokio::test]
async fn quick_presses_add_up() {
    let Some(page) = Page::open().await else { return };
    let _program = explore(&page, "LongLease", "LeaseExclusive").await;
    page.press("kkkkkkkjj").await;
    assert!(hash(&page).await.contains("&step=16&"));
    shows(&page, "Step 16 of 21").await;

    page.press("k".repeat(20)).await;
    shows(&page, "Step 0 of 21").await;
    page.ready().await;
    page.says_nothing().await;
    page.close().await;
}

#[tokio::test]
async fn the_page_links_to_the_runs_that_exist_with_its_bug() {
    let Some(page) = Page::open().await else { return };
    let program = ActorExplorer::start(ACTORS, "remove NoJointConsensus");
    page.visit(&program.link()).await;
    end_of_searches(&page).await;

    // Without joint consensus, no configuration is joint.
    assert!(page.text("#unreached").await.contains("WhileJoint"));
    assert_eq!(count(&page, "#unreached a").await, 0);
    assert!(!page.text("#witnesses").await.contains("WhileJoint"));

    click(&page, "#broken", "StateMachineSafety").await;
    shows(&page, "StateMachineSafety is broken").await;

    let witness = page.text("#witnesses a").await;
    click(&page, "#witnesses", &witness).await;
    shows(&page, &format!("This state shows {witness}. At the end of this run, ")).await;
    page.close().await;
}

#[tokio::test]
async fn each_link_of_a_symbolic_scenario_works_or_says_that_the_search_gave_up() {
    let Some(page) = Page::open().await else { return };
    let program = ActorExplorer::start(ACTORS, "everything-012-to-0 VotesTwice");
    page.visit(&program.link()).await;
    end_of_searches(&page).await;

    let goals = ["ElectionSafety", "CommitSurvives", "StateMachineSafety", "ChangeCompleted"];
    for goal in goals {
        let gave_up = format!("document.querySelector('#undecided [href*={goal}]') !== null");
        let gave_up = page.evaluate(&gave_up).await == true;
        click(&page, "#runs", goal).await;

        if gave_up {
            page.says(&format!("gave up before it found a run to {goal}")).await;
            click(&page, "#message", "Go back").await;
        } else {
            page.says_nothing().await;
            assert!(page.text("#story").await.contains(goal));
        }
    }
    page.close().await;
}

#[tokio::test]
async fn the_phantom_leader_shows_its_stale_read() {
    let Some(page) = Page::open().await else { return };
    let program = ActorExplorer::start(PHANTOM, "LongLease");
    page.visit(&program.link()).await;
    shows(&page, "Linearizable is broken").await;
    assert!(page.text(".path-list").await.contains("the client reads '-'"));
    assert!(count(&page, "svg .lease").await.as_u64() > Some(0));

    end_of_searches(&page).await;
    click(&page, "#witnesses", "ReadAnswered").await;
    shows(&page, "This state shows ReadAnswered").await;
    page.close().await;
}

#[tokio::test]
#[ignore = "writes docs/actors.png: just pictures"]
async fn screenshots() {
    let page = Page::open().await.expect("a browser is installed");
    page.size(1200, 740).await;
    let _program = explore(&page, "NoJointConsensus", "ElectionSafety").await;
    end_of_searches(&page).await;
    page.picture(&Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs/actors.png")).await;
    page.close().await;
}
