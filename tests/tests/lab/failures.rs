//! The address names what the lab shows, and each failure has a message in view.

use std::thread;

use quorate_model::explorer::choose;
use quorate_model::lab::bind;
use quorate_tests::{Page, Switch};
use thirtyfour::Key;

use crate::{Lab, show, told};

const STOPPED: &str = "The lab does not answer";

/// Whether the address has the time that the player shows.
const ADDRESS_IS_PRESENT: &str =
    "location.hash.endsWith('&t=' + Math.ceil(document.getElementById('scrub').value / 1000))";

#[tokio::test]
async fn links_and_failures_never_mislead() {
    let Some(page) = Lab::open().await else { return };
    page.size(900, 600).await;
    let switch = Switch::to(page.at);
    page.page.visit(&format!("http://{}/#scene=own&t=1000", switch.address)).await;

    let link = the_address_follows_the_time(&page).await;
    a_cut_link_says_so(&page, &link).await;
    a_link_to_a_claim_ends_the_search(&page).await;

    switch.set(None);
    page.evaluate("document.querySelector('#claim-PreVoteSilent .again button').click()").await;
    let output = "document.querySelector('#claim-PreVoteSilent output').textContent";
    page.until(&format!("{output}.includes({STOPPED:?})")).await;
    page.follow("#scene=storm").await;
    page.says(STOPPED).await;

    switch.set(Some(page.at));
    page.follow("#scene=pre-vote&t=0").await;
    switch.set(None);
    a_stopped_lab_keeps_its_run(&page).await;
    switch.set(Some(page.at));
    page.until("document.getElementById('message').hidden").await;

    let at = choose("127.0.0.1:0", false).expect("a port is free");
    let bound = bind(at).expect("the port is still free").allow_remote(true);
    thread::spawn(move || bound.serve());
    // A browser resolves each name below `localhost` to this machine, and the lab takes it for a foreign one.
    page.page.visit(&format!("http://remote.localhost:{}/#scene=own&t=0", at.port())).await;
    page.says_nothing().await;
    page.go(&format!("http://remote.localhost:{}/", page.at.port())).await;
    assert!(page.text("body").await.contains("--allow-remote"));
    page.allow_in_console("status of 403").await;
    page.close().await;
}

/// Returns the hash of the last address.
async fn the_address_follows_the_time(page: &Page) -> String {
    page.press("c").await;
    page.until("location.hash.includes('crash.0') && location.hash.includes('run=')").await;
    page.press(Key::Right + "").await;
    page.until(&format!("{ADDRESS_IS_PRESENT} && !location.hash.endsWith('&t=1000')")).await;

    show(page, 1_234_000).await;
    page.until("location.hash.endsWith('&t=1234')").await;
    page.press(" ").await;
    page.until("!location.hash.endsWith('&t=1234')").await;
    show(page, 1_500_000).await;
    page.until("location.hash.endsWith('&t=1500')").await;
    page.evaluate("location.hash").await.as_str().expect("a hash is text").to_owned()
}

async fn a_cut_link_says_so(page: &Page, link: &str) {
    page.allow_in_console("break/HalfIs.json").await;
    let before = |part: &str| link.find(part).expect(part);
    for end in [before("&") - 1, before("&seed"), before("&run"), before("&t=") - 3, link.len() - 1]
    {
        page.follow(&link[..end]).await;
        page.says("This link is incomplete").await;
    }
    for cut in ["#scene=own&run=12ab", "#break=HalfIs", "#audit=Election"] {
        page.follow(cut).await;
        page.says("incomplete").await;
    }

    page.follow(&format!("{link}x")).await;
    page.says("t is a time in milliseconds").await;
    page.follow("#break=HalfIsAQuorum&run=0123456789abcdef&t=0").await;
    page.says("another version of Quorate").await;

    for after in ["", ")", ").", ">"] {
        page.follow("#audit").await;
        page.follow(&format!("{link}{after}")).await;
        page.says_nothing().await;
        assert_eq!(page.text("#clock").await, "1.50 s", "{after}");
    }
}

async fn a_link_to_a_claim_ends_the_search(page: &Page) {
    page.follow("#audit").await;
    page.evaluate("document.getElementById('find').focus()").await;
    page.press("snapshot").await;
    assert!(!page.has_in_view("#claim-PreVoteSilent").await);

    page.follow("#audit=PreVoteSilent").await;
    assert!(page.has_in_view("#claim-PreVoteSilent summary").await);
}

async fn a_stopped_lab_keeps_its_run(page: &Page) {
    page.allow_in_console(STOPPED).await;
    let run = told("pre-vote");
    let fell = run.lanes[0].notes.iter().find(|note| note.text.contains("n0 has to step down"));
    show(page, fell.expect("the note exists").at).await;
    page.evaluate("scrollTo(0, document.body.scrollHeight)").await;
    page.evaluate("document.querySelector('.caption:not([hidden]) .why').click()").await;
    page.says(STOPPED).await;

    page.press("c").await;
    page.says("The run is unchanged").await;
    page.says(STOPPED).await;
    let is_kept = "!document.getElementById('stage').hidden && !location.hash.includes('crash')";
    assert_eq!(page.evaluate(is_kept).await, true);
}
