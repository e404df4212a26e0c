//! The Explorer shows no stale or foreign data, and each failure has a message in view.

use quorate_checker::slices;
use quorate_model::explorer::{Counterexample, Page as Home, SliceWalk, choose, serve_all};
use quorate_spec::property::Claim;
use quorate_testbed::rules::mutants::Mutation;
use quorate_tests::{Page, Switch};

use super::{Served, counterexample, served, wait_for};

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
    // Stateright's own script throws at a step that does not exist.
    page.allow_in_console("reading 'fetchNextSteps'").await;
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

    staterights_page_has_messages_too(&page, &switch, &first).await;
    page.close().await;
}

async fn staterights_page_has_messages_too(page: &Page, switch: &Switch, other: &Served) {
    page.go(&format!("http://{}/stateright/#/steps/0/999", switch.address)).await;
    page.says("This link is incomplete, or belongs to another model").await;
    page.evaluate("location.hash = '#/steps/0'").await;
    page.until("document.getElementById('message').hidden").await;

    switch.set(None);
    page.evaluate("location.hash = '#/steps/0/0'").await;
    page.says("The Explorer does not answer").await;

    switch.set(Some(other.address));
    page.evaluate("location.hash = '#/steps/0/1'").await;
    page.says("started again").await;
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
