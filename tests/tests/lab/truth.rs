//! The picture, the menus and the story agree with what the engine did.

use std::time::Duration;

use quorate_lab::scenes::{SceneSetup, run};
use quorate_model::lab::LiveCheck;
use quorate_testbed::rules::mutants::Mutation;
use quorate_tests::Page;
use serde_json::{Value, json};
use thirtyfour::Key;

use crate::{Lab, number, serve, show};

/// This expression of `it`, for each element that matches the selector.
async fn each(page: &Page, selector: &str, expression: &str) -> Value {
    let all = format!("[...document.querySelectorAll({selector:?})]");
    page.evaluate(&format!("{all}.map((it) => {expression})")).await
}

/// Opens the menu of a server, and returns the ids of its actions.
async fn menu_of(page: &Page, server: usize) -> String {
    page.press(server.to_string()).await;
    page.until("!document.getElementById('menu').hidden").await;
    each(page, "#menu button", "it.id").await.to_string()
}

async fn finish(page: Lab) {
    assert_eq!(page.complaints().await, Vec::<String>::new());
    page.close().await;
}

#[tokio::test]
async fn the_picture_and_the_menus_show_what_the_engine_did() {
    let Some(page) = Lab::open().await else { return };

    page.visit("#scene=own&script=0.members.1.2.3.4&t=6000").await;
    assert_eq!(each(&page, "[data-counter=stale] dd", "it.textContent").await, json!(["0", "0"]));
    assert_eq!(each(&page, ".broken", "it.hidden").await, json!([true, true]));
    assert_eq!(page.text(".reader").await, "Background reads: no answer from n0");
    assert_eq!(page.text("[data-counter=terms] dd").await, "1");
    assert_eq!(page.text("[data-counter=terms] dt").await, "new term");

    page.follow("#scene=own&voters=4&t=0").await;
    menu_of(&page, 4).await;
    assert_eq!(page.text("#menu .what").await, "n4: learner, term 1");

    a_cut_link_stays_cut(&page).await;
    only_actions_with_an_effect_are_offered(&page).await;
    finish(page).await;
}

async fn a_cut_link_stays_cut(page: &Page) {
    let cut = "document.querySelectorAll('[data-lane=\"0\"] .link.cut').length";
    page.follow("#scene=own&t=1000").await;
    assert!(!menu_of(page, 1).await.contains("do-heal"));
    page.click("#link-2").await;
    page.until(&format!("{cut} === 2")).await;
    let story = "The link between n1 and n2 breaks, in both directions.";
    assert_eq!(each(page, ".script li span", "it.textContent").await, json!([story]));

    page.press(Key::End + "").await;
    assert_eq!(page.evaluate(cut).await, 2);
    assert!(menu_of(page, 1).await.contains("do-heal"));
    page.click("#link-2").await;
    page.until(&format!("{cut} === 0 && location.hash.includes('6000.heal.1.2')")).await;

    page.follow("#scene=own&end=2000&script=500.cut.0.1_2000.heal&t=2000").await;
    assert_eq!(page.evaluate(cut).await, 0, "a link can be healed at the last moment");
}

async fn only_actions_with_an_effect_are_offered(page: &Page) {
    page.follow("#scene=own&script=500.crash.2&t=1000").await;
    let running = menu_of(page, 1).await;
    assert!(running.contains("do-snapshot") && !running.contains("do-restart"), "{running}");
    let down = menu_of(page, 2).await;
    assert!(down.contains("do-restart"), "{down}");
    assert!(["do-snapshot", "do-crash", "do-campaign"].iter().all(|it| !down.contains(it)));

    // A key can still ask for such an action.
    menu_of(page, 1).await;
    page.press("r").await;
    let told = "Nothing happens: n1 is running";
    page.until(&format!("document.getElementById('happening').textContent.includes('{told}')"))
        .await;
}

#[tokio::test]
async fn a_read_from_the_menu_has_its_own_line() {
    let Some(page) = Lab::open().await else { return };
    let lines = async |selector| each(&page, selector, "it.textContent").await;

    let removed = "#scene=own&script=300.members.1.2.3";
    let silent = "Background reads: no answer from n0";
    page.visit(&format!("{removed}&t=1800")).await;
    assert_eq!(lines(".reader").await, json!([silent, silent]));
    assert_eq!(page.text("#background").await, "A background client reads from n0 every 200 ms.");

    page.follow(&format!("{removed}_3000.isolate.2_3060.read.2&t=4200")).await;
    assert_eq!(page.text(".reader").await, silent);
    assert_eq!(page.text(".reader.own").await, "Your read at 3.06 s: no answer from n2");
    show(&page, 3_000_000).await;
    assert_eq!(lines(".reader.own").await, json!(["", ""]));

    // The background client reads from the same server in the same moment.
    let address = "scene=own&script=1000.read.0";
    let lane = run(&SceneSetup::parse(address).expect("a valid address")).lanes.swap_remove(0);
    let read = lane.reads.iter().find(|read| read.at == 1_000_000);
    let value = read.and_then(|read| read.value).expect("the leader answers");
    page.follow(&format!("#{address}&t=1000")).await;
    assert_eq!(page.text(".reader.own").await, "Your read at 1.00 s: sent to n0");
    show(&page, 3_000_000).await;
    let answer = format!("Your read at 1.00 s: n0 returns value {value} ✓");
    assert_eq!(page.text(".reader.own").await, answer);
    finish(page).await;
}

#[tokio::test]
async fn a_menu_offers_the_lead_only_to_a_server_that_can_take_it() {
    let Some(page) = Lab::open().await else { return };
    let offers = async |address: &str, server| {
        page.visit(&format!("#{address}")).await;
        let menu = menu_of(&page, server).await;
        page.press(Key::Escape + "").await;
        ["do-campaign", "do-transfer"].map(|action| menu.contains(action))
    };

    let removed = "scene=own&script=300.members.1.2.3&t=1800";
    assert_eq!(offers(removed, 4).await, [false, false]);
    assert_eq!(offers("scene=own&voters=4&t=1000", 4).await, [false, false]);
    assert_eq!(offers("scene=own&voters=4&t=1000", 3).await, [true, true]);
    let broken = "scene=own&voters=4&lanes=0-NonVoterCampaigns&t=100";
    assert_eq!(offers(broken, 4).await, [true, false]);

    // n4 does not know that it is removed, but the leader does.
    let unaware = "scene=own&lanes=psq&script=200.isolate.4_300.members.0.1.2&t=1800";
    assert_eq!(offers(unaware, 4).await, [true, false]);

    // n4 has the entry that removes it, but does not know that the entry is committed.
    let address = "scene=own&script=300.members.1.2.3";
    let lane = run(&SceneSetup::parse(address).expect("a valid address")).lanes.swap_remove(0);
    let leaving = lane.tracks[4].iter().find(|view| !view.votes).expect("n4 gets the entry");
    assert!(leaving.configurations.last() > Some(&leaving.commit), "{leaving:?}");
    let moment = format!("{address}&t={}", leaving.at / 1000 + 1);
    assert_eq!(offers(&moment, 4).await, [true, false]);
    finish(page).await;
}

#[tokio::test]
async fn no_change_is_lost_or_made_in_silence() {
    let Some(page) = Lab::open().await else { return };
    page.visit("#scene=own&end=30000&t=1000").await;

    // One script does all this, so no run can arrive in between.
    let quickly = "(() => { \
        for (const key of 'cw') document.body.dispatchEvent(new KeyboardEvent('keydown', { key, bubbles: true })); \
        for (const id of ['rule-0-p', 'rule-0-q', 'do-seed', 'do-seed']) document.getElementById(id).click(); })()";
    page.evaluate(quickly).await;
    page.until("location.hash.includes('run=')").await;
    let hash = page.evaluate("location.hash").await.to_string();
    for part in ["script=1000.crash.0_1000.propose&", "lanes=pq_psqb", "seed=6", "end=30000"] {
        assert!(hash.contains(part), "{part} is missing in {hash}");
    }

    let resize = |servers: u8| {
        format!(
            "(() => {{ const it = document.getElementById('size'); it.value = '{servers}'; \
             it.dispatchEvent(new Event('change')); }})()"
        )
    };
    page.follow("#scene=own&t=1000&script=500.crash.3_600.crash.1").await;
    page.evaluate(&resize(4)).await;
    page.until("location.hash.includes('servers=4') && location.hash.includes('run=')").await;
    page.says_nothing().await;
    page.evaluate(&resize(3)).await;
    page.says("restores them. 0.50 s: n3 crashes.").await;
    page.evaluate("history.back()").await;
    page.until("document.querySelectorAll('.script li').length === 2").await;

    page.click("#theme").await;
    let chosen = page.evaluate("document.documentElement.dataset.theme").await;
    page.visit("#audit").await;
    assert_eq!(chosen, "dark");
    assert_eq!(page.evaluate("document.documentElement.dataset.theme").await, chosen);
    finish(page).await;
}

#[tokio::test]
async fn each_broken_claim_is_named_and_leads_to_its_moment() {
    let Some(page) = Lab::open().await else { return };
    let address =
        "scene=own&servers=4&voters=4&lanes=psq-HalfIsAQuorum&script=500.split.0.1_3000.heal";
    let claims = &run(&SceneSetup::parse(address).expect("a valid address")).lanes[0].claims;
    assert!(claims.len() > 3, "{claims:?}");

    page.visit(&format!("#{address}&t=6000")).await;
    for broken in claims {
        page.press(Key::End + "").await;
        let button = format!(".broken [href='#audit={}'] + button", broken.claim);
        let seconds = format!("at {:.2} s", (broken.at as f64 / 1e4).round() / 100.0);
        assert_eq!(page.text(&button).await, seconds);

        page.click(&button).await;
        let time = page.evaluate("Number(document.getElementById('scrub').value)").await;
        assert_eq!(time, broken.at, "{}", broken.claim);
        assert_eq!(each(&page, ".caption", "it.hidden").await, json!([false]), "{}", broken.claim);
    }

    page.follow("#break=CountsOldVotes&t=60000").await;
    assert_eq!(page.text(".broken button").await, "at step 7");
    assert!(page.text("#sentence").await.starts_with("Step 7 breaks ElectionSafety."));
    page.click(".broken button").await;
    assert!(page.text(".caption").await.contains("Step 7 breaks ElectionSafety."));
    finish(page).await;
}

#[tokio::test]
async fn nothing_covers_a_stale_value() {
    let Some(page) = Lab::open().await else { return };
    let stale = crate::told("phantom").lanes.swap_remove(0).reads.into_iter().find(|it| it.stale);
    let at = stale.and_then(|read| read.answered).expect("the naive lease serves a stale read");
    let covering = "(() => { const a = document.querySelector('.reader').getBoundingClientRect(); \
        return [...document.querySelectorAll('.ring text, .ring .shape, .caption')].filter((it) => { \
        const b = it.getBoundingClientRect(); \
        return a.left < b.right && b.left < a.right && a.top < b.bottom && b.top < a.bottom; }) \
        .map((it) => it.textContent); })()";

    page.visit("#scene=phantom&t=0").await;
    for width in [390, 900, 1440] {
        page.size(width, 900).await;
        page.follow(&format!("#scene=phantom&t={width}")).await;
        show(&page, at).await;
        assert!(page.text(".reader").await.contains("✕ the latest is"));
        assert_eq!(page.evaluate(covering).await, json!([]), "at {width} pixels");
    }
    finish(page).await;
}

#[tokio::test]
async fn the_search_of_the_audit_finds_only_words_in_view() {
    let Some(page) = Lab::open().await else { return };
    page.visit("#audit").await;
    page.evaluate("document.getElementById('find').focus()").await;
    page.press("vote").await;

    let has_word = "it.querySelector('summary').innerText.toLowerCase().includes('vote')";
    let found = each(&page, ".claim:not([hidden])", has_word).await;
    let found = found.as_array().expect("a list");
    let all = number(&page.evaluate("document.querySelectorAll('.claim').length").await);
    assert!(found.iter().all(|it| it == true), "{found:?}");
    assert!(found.len() > 5 && (found.len() as f64) < all * 0.7, "{} of {all}", found.len());
    assert!(page.has_in_view(".claim:not([hidden])").await);

    page.press(String::from(char::from(Key::Backspace)).repeat(4)).await;
    assert_eq!(each(&page, ".claim[hidden], .match", "it.id").await, json!([]));
    finish(page).await;
}

#[tokio::test]
async fn run_it_again_shows_a_pass_a_failure_and_a_check_that_gave_up() {
    let Some(page) = Lab::open().await else { return };
    let sound = LiveCheck::default();
    let broken = LiveCheck { mutation: Some(Mutation::VotesForEveryone), ..sound };
    let hurried = LiveCheck { time_limit: Duration::ZERO, ..sound };
    let output = "#claim-VoteOncePerTerm output";

    for (check, words, is_expected) in [
        (sound, "VoteOncePerTerm holds in all", true),
        (broken, "✕ VoteOncePerTerm fails in", false),
        (hurried, "and proves nothing", false),
    ] {
        page.page.visit(&format!("http://{}/#audit=VoteOncePerTerm", serve(check))).await;
        page.click("#claim-VoteOncePerTerm .again button").await;
        page.until(&format!("'expected' in document.querySelector('{output}').dataset")).await;

        let text = page.text(output).await;
        assert!(text.contains(words), "{text}");
        assert_eq!(text.contains("run quorate-model check "), !is_expected, "{text}");
        let recorded = "getComputedStyle(it).textDecorationLine === 'none'";
        let stands = each(&page, "#claim-VoteOncePerTerm .holds", recorded).await;
        assert_eq!(stands, json!([is_expected]), "{text}");
    }
    finish(page).await;
}
