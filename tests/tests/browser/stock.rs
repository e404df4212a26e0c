//! Stateright's own page, and the links between the two pages.

use quorate_testbed::rules::mutants::Mutation;
use quorate_tests::Page;

use super::counterexample;

#[tokio::test]
async fn staterights_page_opens_at_the_counterexample_and_runs_to_completion() {
    let Some(page) = Page::open().await else { return };
    let served = counterexample(Mutation::HalfIsAQuorum);
    let shows = |text: &str| format!("(document.body?.innerText ?? '').includes({text:?})");
    page.visit(&served.link).await;
    page.click("#stateright").await;
    page.until(&shows("ElectionSafety is false here")).await;
    page.until(&shows("Counterexample found: Always ElectionSafety")).await;
    page.until("document.querySelector('svg.diagram') !== null").await;
    page.until(&shows("Searching: Always VoteOncePerTerm")).await;
    assert_eq!(page.evaluate("document.title").await, "Stateright Explorer");

    page.click("button[type=submit]").await;
    page.until("(fetch('.status').then((it) => it.json()).then((it) => window.ended = it.done), window.ended === true)")
        .await;
    // The page itself asks only every five seconds.
    page.evaluate("(window.ended = false, location.reload(), 0)").await;
    page.until(&shows("Counterexample found: Always ElectionSafety")).await;
    page.until(&shows("Safety holds: Always VoteOncePerTerm")).await;
    let states = page.evaluate("Number(app.status().uniqueStateCount.replace(/\\D/g, ''))").await;
    assert!(states.as_u64() > Some(10), "{states}");

    page.until(&shows("ElectionSafety is false here")).await;
    page.click("#quorate").await;
    page.until("document.body?.dataset.ready === 'true'").await;
    assert_eq!(page.text("#position").await, format!("Step {0} of {0}", served.steps));
    assert!(page.text("#why").await.contains("breaks ElectionSafety"));
    page.close().await;
}
