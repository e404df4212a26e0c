//! What the page shows before anybody scrolls.

use quorate_testbed::rules::mutants::Mutation;
use quorate_tests::Page;

use super::counterexample;

#[tokio::test]
async fn the_first_screen_has_the_step_the_logs_and_the_bars_of_a_lease_but_no_bounds() {
    let Some(page) = Page::open().await else { return };
    page.size(1400, 1000).await;
    page.visit(&counterexample(Mutation::LeaseOneTickLonger).link).await;
    let is_seen = |part: &str| {
        format!(
            "((it) => it.checkVisibility() && it.getBoundingClientRect().bottom <= innerHeight)\
             (document.querySelector({part:?}))"
        )
    };
    for part in [
        "#now",
        "#path [aria-current]",
        "#grid",
        ".bar.lease",
        ".bar.promise",
        ".overlap",
        ".inequality",
    ] {
        assert_eq!(page.evaluate(&is_seen(part)).await, true, "{part}");
    }
    assert_eq!(page.evaluate(&is_seen("#about")).await, false);
    page.close().await;
}
