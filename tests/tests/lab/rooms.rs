//! The three rooms: they lead to each other, every counterexample can be watched, and axe finds
//! nothing.

use quorate_model::lab::Break;
use quorate_testbed::rules::mutants::Mutation;
use quorate_tests::axe;
use thirtyfour::Key;

use crate::{Lab, number, scenes};

#[tokio::test]
async fn the_audit_room_begins_with_what_is_not_claimed() {
    let Some(page) = Lab::open().await else { return };
    for size in [(1440, 900), (390, 844)] {
        page.size(size.0, size.1).await;
        page.visit("#audit").await;
        assert!(page.text(".not").await.contains("Correctness of the code beyond the bounds"));
        let order = "document.querySelector('.not').compareDocumentPosition(document.querySelector('.claim'))";
        assert_eq!(number(&page.evaluate(order).await), 4.0, "the claims follow");
        let wide = number(&page.evaluate("document.documentElement.scrollWidth").await);
        assert!(wide <= f64::from(size.0), "{wide} pixels in {}", size.0);
    }
    page.evaluate("document.getElementById('find').focus()").await;
    page.press("hashicorp/raft 163a55f").await;
    let shown = "[...document.querySelectorAll('.claim:not([hidden]) .name')].map((it) => it.textContent).join()";
    assert_eq!(page.evaluate(shown).await, "ElectionSafety");
    page.visit("#audit=LeaseExclusive").await;
    assert_eq!(page.evaluate("document.getElementById('claim-LeaseExclusive').open").await, true);
    assert_eq!(page.complaints().await, Vec::<String>::new());
    page.close().await;
}

#[tokio::test]
async fn a_claim_can_be_checked_again() {
    let Some(page) = Lab::open().await else { return };
    page.visit("#audit=PreVoteSilent").await;
    page.evaluate("document.querySelector('#claim-PreVoteSilent .again button').click()").await;
    let done = "/^PreVoteSilent holds in all [0-9,]+ states of [a-z-]+[.] The check took/.test(document.querySelector('#claim-PreVoteSilent output').textContent)";
    page.until(done).await;
    page.close().await;
}

#[tokio::test]
async fn a_bug_can_be_broken_watched_and_repaired() {
    let Some(page) = Lab::open().await else { return };
    page.visit("#audit=ElectionSafety").await;
    page.evaluate("document.querySelector('[href=\"#break=HalfIsAQuorum\"].button').click()").await;
    page.until("document.body.dataset.room === 'break' && document.body.dataset.ready === 'true'")
        .await;
    page.press(Key::End + "").await;
    assert!(page.text("[data-lane='0'] .broken").await.contains("ElectionSafety"));
    page.until("document.getElementById('side').textContent.includes('fn is_quorum')").await;
    page.evaluate("document.getElementById('rule').click()").await;
    page.until("document.querySelectorAll('.lane').length === 2").await;
    page.until("document.body.dataset.playing === 'true'").await;
    page.ready().await;
    page.press(Key::End + "").await;
    assert_eq!(
        page.evaluate("document.querySelector('[data-lane=\"1\"] .broken').hidden").await,
        true
    );
    assert_eq!(
        page.evaluate("document.querySelector('[data-lane=\"0\"] .broken').hidden").await,
        false
    );
    page.close().await;
}

#[tokio::test]
async fn every_counterexample_shows_its_violation() {
    let Some(page) = Lab::open().await else { return };
    page.visit("#audit").await;
    for mutation in Mutation::ALL {
        let name = mutation.name();
        let shown = Break::of(*mutation).expect("every mutant has a counterexample");
        page.follow(&format!("#break={name}&t=60000")).await;
        let broken = page.text("[data-lane='0'] .broken").await;
        assert!(broken.contains(mutation.killer().name()), "{name}: {broken}");
        assert!(
            broken.contains("at step") || broken.contains("from the start"),
            "{name}: {broken}"
        );
        let sentence = shown.run.verdict.sentence.replace('`', "");
        assert_eq!(page.text("#sentence").await, sentence, "{name}");
    }
    assert_eq!(page.complaints().await, Vec::<String>::new());
    page.close().await;
}

#[tokio::test]
async fn the_sandbox_takes_any_size_and_any_rule() {
    let Some(page) = Lab::open().await else { return };
    page.visit("#scene=own&t=500").await;
    let choose = |id: &str, value: &str| {
        format!(
            "(() => {{ const it = document.getElementById('{id}'); it.value = '{value}'; \
             it.dispatchEvent(new Event('change')); }})()"
        )
    };
    page.evaluate(&choose("size", "7")).await;
    page.until("document.querySelectorAll('[data-lane=\"0\"] .server').length === 7").await;
    page.ready().await;
    // Fewer servers: what happened to the missing ones is dropped.
    page.visit("#scene=own&t=1000&script=500.crash.4_600.crash.1_700.rate.0.150").await;
    page.evaluate(&choose("size", "3")).await;
    page.until("document.querySelectorAll('[data-lane=\"0\"] .server').length === 3").await;
    page.until("location.hash.includes('script=600.crash.1_700.rate.0.150&')").await;
    page.ready().await;
    // The ticks are the leader's voters, and a cluster needs one.
    page.visit("#scene=own&t=2000&script=1000.members.0.1.2").await;
    let ticked =
        "[...document.querySelectorAll('[id^=voter-]:checked')].map((it) => it.value).join()";
    assert_eq!(page.evaluate(ticked).await, "0,1,2");
    page.evaluate("document.querySelectorAll('[id^=voter-]:checked').forEach((it) => it.click())")
        .await;
    assert_eq!(page.evaluate("document.getElementById('do-members').disabled").await, true);
    page.until("document.querySelectorAll('#rule-0-broken option').length > 50").await;
    page.evaluate(&choose("rule-0-broken", "VotesForEveryone")).await;
    page.until("location.hash.includes('lanes=0-VotesForEveryone_psqb')").await;
    page.ready().await;
    page.evaluate("document.getElementById('rule-1-p').click()").await;
    page.until("location.hash.includes('lanes=0-VotesForEveryone_sqb')").await;
    page.ready().await;
    page.evaluate(&choose("clusters-shown", "3")).await;
    page.until("document.querySelectorAll('.lane').length === 3").await;
    assert_eq!(page.complaints().await, Vec::<String>::new());
    page.close().await;
}

#[tokio::test]
async fn the_pages_fit_every_width() {
    let Some(page) = Lab::open().await else { return };
    for width in [360, 700, 900, 1000, 1440] {
        page.size(width, 844).await;
        page.visit("#audit").await;
        for address in scenes()
            .map(|scene| format!("scene={scene}"))
            .chain(["scene=own".to_owned(), "break=IgnoresLogs&rule=on".to_owned()])
        {
            page.follow(&format!("#{address}&t=1300")).await;
            let wide = number(&page.evaluate("document.documentElement.scrollWidth").await);
            assert!(wide <= f64::from(width), "{address}: {wide} pixels in {width}");
        }
    }
    page.close().await;
}

#[tokio::test]
async fn axe_finds_nothing() {
    let Some(axe) = axe() else { return };
    let Some(page) = Lab::open().await else { return };
    // The program refuses this scene, whose page must be accessible too.
    page.allow_in_console("/run?scene=nowhere").await;

    for (width, scheme) in [(390, "dark"), (1440, "light"), (1440, "dark"), (390, "light")] {
        page.size(width, 900).await;
        page.prefer("prefers-color-scheme", scheme).await;
        page.visit("#scene=own&t=0").await;
        let stage = [
            "prologue&t=700",
            "pre-vote&t=2700",
            "latency&t=1300",
            "jitter&t=60000",
            "phantom&t=1300",
            "storm&t=60000",
            "own&t=900",
        ];
        let others =
            ["audit=ElectionSafety", "break=HalfIsAQuorum&rule=on&t=60000", "scene=nowhere"];
        let all = stage
            .map(|scene| format!("scene={scene}"))
            .into_iter()
            .chain(others.map(str::to_owned));
        for address in all {
            match others.contains(&address.as_str()) {
                // These pages must also be complete if no scene was shown before.
                true => page.visit(&format!("#{address}")).await,
                false => page.follow(&format!("#{address}")).await,
            }
            let found = page.violations(&axe).await;
            assert_eq!(found, Vec::<String>::new(), "{address}, {width} wide, {scheme}");
        }
    }
    page.close().await;
}
