//! The Explorer shows no stale or foreign data, and each failure has a message in view.

use std::net::TcpListener;

use quorate_checker::slices;
use quorate_model::explorer::{Counterexample, Page as Home, SliceWalk, choose, serve_all};
use quorate_spec::property::Claim;
use quorate_testbed::rules::mutants::Mutation;
use quorate_tests::{Page, Switch};

use super::{Served, counterexample, recorded, served, wait_for};

fn hash(served: &Served) -> &str {
    &served.link[served.link.find('#').expect("a link has a hash")..]
}

fn two_halves() -> Served {
    let slice = slices::named("--voters 2 --quorum 1").expect("a cluster");
    let claim = Claim::ElectionSafety;
    let found = Counterexample::under_present_rules(slice, claim).expect("two leaders");
    let actions = found.actions();
    served(found.walk, (slice.name, claim), &actions, Vec::new())
}

#[tokio::test]
async fn a_cut_link_a_stopped_program_and_another_model_never_mislead() {
    let Some(page) = Page::open().await else { return };
    let first = counterexample(Mutation::HalfIsAQuorum);
    let second = two_halves();
    let switch = Switch::to(first.address);
    page.size(900, 500).await;
    page.visit(&format!("http://{}/{}", switch.address, hash(&first))).await;

    let link = hash(&first);
    let end_of_path = link.find('?').expect("a link has a query");
    for end in [end_of_path - 2, end_of_path, end_of_path + 10, link.len() - 23, link.len() - 1] {
        page.follow(&link[..end]).await;
        page.says("This link is incomplete").await;
        assert_eq!(page.text("#position").await, "Step 0 of 0", "{}", &link[..end]);
    }
    page.follow(link).await;
    page.says_nothing().await;

    switch.set(None);
    page.evaluate("scrollTo(0, document.body.scrollHeight)").await;
    page.press("k").await;
    page.says("The Explorer does not answer").await;

    switch.set(Some(second.address));
    page.follow(hash(&second)).await;
    page.says_nothing().await;
    assert!(page.text("#title").await.contains("--voters 2 --quorum 1"));
    assert_eq!(page.text("#position").await, format!("Step {0} of {0}", second.steps));
    assert_eq!(page.evaluate("fileName()").await, "voters-2-quorum-1");

    page.close().await;
}

#[tokio::test]
async fn a_page_waits_visibly_and_continues_when_its_program_answers_again() {
    let Some(page) = Page::open().await else { return };
    let served = counterexample(Mutation::HalfIsAQuorum);
    let switch = Switch::to(served.address);
    let is_waiting =
        "document.getElementById('loading').checkVisibility({ visibilityProperty: true })";
    page.visit(&format!("http://{}/{})", switch.address, hash(&served))).await;
    page.says_nothing().await;
    assert_eq!(page.evaluate(is_waiting).await, false);

    // Like a suspended program, this accepts a request and never answers.
    let suspended = TcpListener::bind("127.0.0.1:0").expect("a port is free");
    switch.set(suspended.local_addr().ok());
    page.press("k").await;
    page.until(is_waiting).await;

    switch.set(None);
    drop(suspended);
    page.says("The Explorer does not answer").await;
    switch.set(Some(served.address));
    page.until(&format!("document.body.dataset.step === '{}'", served.steps - 1)).await;
    page.says_nothing().await;
    page.close().await;
}

#[tokio::test]
async fn a_failed_script_is_not_reported_as_a_stopped_program() {
    let Some(page) = Page::open().await else { return };
    let served = counterexample(Mutation::HalfIsAQuorum);
    let stock = format!("http://{}/stateright/#/steps/0", served.address);

    for (link, function) in [(&served.link, "showGrid"), (&stock, "Step.PRE_INIT.fetchNextSteps")] {
        page.visit(link).await;
        page.evaluate(&format!("void ({function} = () => {{ throw new TypeError('planted'); }})"))
            .await;
        page.press("k").await;
        page.says("This step cannot be shown").await;
        page.says("planted").await;
    }
    page.close().await;
}

#[tokio::test]
async fn staterights_page_never_shows_another_run_in_silence() {
    let Some(page) = Page::open().await else { return };
    let first = counterexample(Mutation::HalfIsAQuorum);
    let second = two_halves();
    let switch = Switch::to(first.address);
    let own = format!("http://{}/{}", switch.address, hash(&first));
    let foreign = "with mutant HalfIsAQuorum, but this Explorer was started for slice --voters 2";

    page.visit(&own).await;
    let across = page.evaluate("document.getElementById('stateright').href").await;
    page.visit(across.as_str().expect("a link")).await;
    page.says_nothing().await;
    assert!(page.text("#model").await.contains("with mutant HalfIsAQuorum"));
    let link = page.evaluate("location.hash").await.as_str().expect("a hash").to_owned();
    let back = page.evaluate("document.getElementById('quorate').href").await;
    damaged_links_of_staterights_page_say_so(&page, &link).await;

    switch.set(None);
    page.press("k").await;
    page.says("The Explorer does not answer").await;
    switch.set(Some(second.address));
    page.says(foreign).await;
    assert!(page.text("#model").await.contains("--voters 2 --quorum 1"));

    // A link between the pages stays on its own page, which has the message.
    for link in [across, back] {
        page.visit(link.as_str().expect("a link")).await;
        page.says(foreign).await;
    }

    // The page also notices a restart if no request has failed.
    page.visit(&format!("http://{}/stateright/", switch.address)).await;
    page.says_nothing().await;
    let next =
        page.evaluate("document.querySelector('.main-flex-left > ul:last-child a[href]').hash");
    let next = next.await;
    switch.set(Some(first.address));
    page.evaluate(&format!("location.hash = {next}")).await;
    page.says("This link was made for slice --voters 2 --quorum 1").await;

    // A recorded run has no such page, so Quorate's page has the message.
    page.visit(&format!("http://{}/{link}", recorded(1).address)).await;
    page.says("but this Explorer was started for trace calm.trace").await;
    page.close().await;
}

async fn damaged_links_of_staterights_page_say_so(page: &Page, link: &str) {
    let path = &link[..link.find('?').expect("a link has a query")];
    let damaged = [
        (path.to_owned(), "This link names no model"),
        (path[..path.len() - 2].to_owned(), "This link names no model"),
        (link[..path.len() + 10].to_owned(), "This link is incomplete"),
        (link[..link.len() - 1].to_owned(), "This link is incomplete"),
        (link.replace("state=", "state=0"), "lead to another state"),
        (link.replace("state=", "offset=99&state="), "selects a step that it does not have"),
        ("#/steps/0/999".to_owned(), "This link is incomplete, or belongs to another model"),
    ];
    for (damaged, words) in damaged {
        page.follow(&damaged).await;
        page.says(words).await;
    }

    // The page's own links are whole.
    page.follow(link).await;
    page.says_nothing().await;
    let cut = "[...document.querySelectorAll('main a[href^=\"#/steps/\"]')]\
               .map((it) => it.hash).filter((it) => !/state=[0-9a-f]{16}$/.test(it))";
    page.until("document.body.innerText.includes('Counterexample found')").await;
    assert_eq!(page.evaluate(cut).await, serde_json::json!([]));
    page.press("k").await;
    page.until("location.hash.includes('offset=1') && document.body.dataset.loading === 'false'")
        .await;
    page.says_nothing().await;
}

/// A browser resolves each name below `localhost` to this machine, and the Explorer takes it for a foreign one.
#[tokio::test]
async fn another_host_name_works_only_with_allow_remote() {
    let Some(page) = Page::open().await else { return };
    for allows_remote in [false, true] {
        let at = choose("127.0.0.1:0", false).expect("a port is free");
        let walk = SliceWalk::sound(slices::named("single").expect("the slice exists"));
        std::thread::spawn(move || serve_all(vec![walk], at, Home::Quorate, allows_remote));
        wait_for(at);

        page.go(&format!("http://remote.localhost:{}/", at.port())).await;
        if allows_remote {
            page.ready().await;
            page.says_nothing().await;
        } else {
            assert!(page.text("body").await.contains("--allow-remote"));
            page.allow_in_console("status of 403").await;
        }
    }
    page.close().await;
}
