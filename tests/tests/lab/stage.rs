//! The stage: each scene reaches its conclusion, and everything works with mouse and keyboard.

use quorate_lab::scenes::{MessageRecord, SceneSetup, run};
use thirtyfour::Key;

use crate::{Lab, number, scenes, show, told};

#[tokio::test]
async fn each_scene_comes_to_its_conclusion() {
    let Some(page) = Lab::open().await else { return };
    for scene in scenes() {
        let run = told(scene);
        page.visit(&format!("#scene={scene}&t=0")).await;
        let hidden = "document.getElementById('result').hidden";
        assert_eq!(page.evaluate(hidden).await, true, "{scene}: the result is shown too early");
        page.press(Key::End + "").await;
        assert_eq!(page.text("#sentence").await, run.verdict.sentence, "{scene}");
        assert_eq!(
            page.evaluate("document.getElementById('result').dataset.reached").await,
            "true"
        );
        assert_eq!(
            page.evaluate("document.querySelectorAll('.lane').length").await,
            run.lanes.len()
        );
        assert_eq!(page.complaints().await, Vec::<String>::new(), "{scene}");
    }
    page.close().await;
}

#[tokio::test]
async fn the_entries_of_one_index_stand_in_one_column() {
    let Some(page) = Lab::open().await else { return };
    let cells = "[...document.querySelector('.logs').querySelectorAll('.cell[title^=entry]')]\
                 .map((it) => [it.title.split(',')[0], Math.round(it.getBoundingClientRect().left)])";
    for scene in ["snapshot", "phantom", "pre-vote"] {
        page.visit(&format!("#scene={scene}&t=0")).await;
        page.press(Key::End + "").await;
        let cells: Vec<(String, i64)> =
            serde_json::from_value(page.evaluate(cells).await).expect("a list");
        let aligned = cells.iter().all(|a| cells.iter().all(|b| (a.0 == b.0) == (a.1 == b.1)));
        assert!(aligned && !cells.is_empty(), "{scene}: {cells:?}");
    }
    page.close().await;
}

#[tokio::test]
async fn a_scene_starts_by_itself_and_stops_at_its_question() {
    let Some(page) = Lab::open().await else { return };
    page.visit("#scene=pre-vote").await;
    page.until("document.body.dataset.playing === 'true'").await;
    page.until("Number(document.getElementById('scrub').value) > 0").await;
    // The last event before the question.
    page.visit("#scene=pre-vote&t=2450").await;
    page.press(" ").await;
    page.until("!document.getElementById('ask').hidden").await;
    let asked = "n2 is back. Without Pre-Vote, its term is 5 now. Does n0 stay leader?";
    assert_eq!(page.text("#ask-text").await, asked);
    let free = "document.getElementById('ask').getBoundingClientRect().bottom \
                <= document.querySelector('.ring').getBoundingClientRect().top";
    assert_eq!(page.evaluate(free).await, true, "the question covers a picture");
    assert_eq!(page.evaluate("document.body.dataset.playing").await, "false");
    let answers = page.evaluate("document.querySelectorAll('.answers button').length").await;
    assert_eq!(answers, 3);
    page.click(".answers button:nth-child(2)").await;
    page.until("document.body.dataset.playing === 'true'").await;
    page.press(Key::End + "").await;
    assert!(page.text("#moral").await.starts_with("You were right. Pre-Vote keeps"));
    assert_eq!(page.text("#next").await, "Next: Check-quorum");
    page.close().await;
}

#[tokio::test]
async fn one_caption_at_a_time_stands_beside_its_server() {
    let Some(page) = Lab::open().await else { return };
    for scene in scenes() {
        let run = told(scene);
        for size in [(1440, 900), (900, 800), (390, 844)] {
            page.size(size.0, size.1).await;
            page.visit(&format!("#scene={scene}&t=0")).await;
            let notes = run.lanes.iter().flat_map(|lane| &lane.notes);
            let script: Vec<i64> = notes.map(|note| note.at).collect();
            // At every note: no more than one caption, inside the picture, and off every server.
            let wrong = format!(
                "(() => {{ const scrub = document.getElementById('scrub'); const wrong = []; \
                 const meet = (a, b) => a.left < b.right && b.left < a.right && a.top < b.bottom && b.top < a.bottom; \
                 for (const time of {script:?}) {{ \
                 scrub.value = time; scrub.dispatchEvent(new Event('input')); \
                 const shown = [...document.querySelectorAll('.caption:not([hidden])')]; \
                 if (shown.length > 1) wrong.push(time + ': ' + shown.length + ' captions'); \
                 for (const it of shown) {{ const box = it.getBoundingClientRect(); \
                 const servers = [...it.parentElement.querySelectorAll('.server .shape')].map((one) => one.getBoundingClientRect()); \
                 if (servers.some((one) => one.width > 0 && meet(one, box))) wrong.push(time + ': covers a server: ' + it.textContent); \
                 if (box.right > innerWidth || box.left < 0) wrong.push(time + ': outside'); }} }} \
                 return wrong.join('; '); }})()"
            );
            assert_eq!(page.evaluate(&wrong).await, "", "{scene}, {size:?}");
        }
    }
    page.close().await;
}

#[tokio::test]
async fn picture_log_and_caption_share_one_screen() {
    let Some(page) = Lab::open().await else { return };
    for scene in scenes().chain(["own"]) {
        page.visit(&format!("#scene={scene}&t=1300")).await;
        let seen = "[...document.querySelectorAll('h1, .ring, .logs')].every((it) => { \
             const box = it.getBoundingClientRect(); \
             return box.top >= 0 && box.bottom <= document.getElementById('controls').getBoundingClientRect().top + 1; })";
        assert_eq!(page.evaluate(seen).await, true, "{scene}");
    }
    page.close().await;
}

/// Where the members change, the picture says whose majority each server needs.
#[tokio::test]
async fn each_server_says_how_many_members_it_counts() {
    let Some(page) = Lab::open().await else { return };
    page.visit("#scene=storm&t=700").await;
    let counts = |lane: usize, server: usize| {
        format!("[data-lane='{lane}'] [data-server='{server}'] .extra")
    };
    for (lane, server, says) in [(0, 0, "counts 5"), (0, 1, "counts 3"), (1, 0, "counts 3 and 5")] {
        assert_eq!(page.text(&counts(lane, server)).await, says);
    }
    page.close().await;
}

#[tokio::test]
async fn why_opens_the_function_and_the_claim_that_checks_it() {
    let Some(page) = Lab::open().await else { return };
    let run = told("pre-vote");
    let fell = run.lanes[0].notes.iter().find(|note| note.text.contains("n0 has to step down"));
    page.visit("#scene=pre-vote&t=0").await;
    show(&page, fell.expect("the note exists").at).await;
    assert!(page.text(".caption:not([hidden])").await.contains("n0 has to step down"));
    page.click(".caption:not([hidden]) .why").await;
    page.until("document.getElementById('why').open").await;
    assert!(page.text("#why pre").await.contains("fn receive"));
    assert!(page.text("#why .place").await.contains("spec/src/transition/term.rs, line"));
    assert!(
        page.evaluate("document.querySelectorAll('#why .checks a').length").await.as_u64()
            > Some(0)
    );
    page.press(Key::Escape + "").await;
    page.until("!document.getElementById('why').open").await;
    page.close().await;
}

#[tokio::test]
async fn servers_links_and_messages_are_controls() {
    let Some(page) = Lab::open().await else { return };
    page.visit("#scene=own&t=1000").await;
    page.click("[data-lane='0'] [data-server='1'] .halo").await;
    page.until("!document.getElementById('menu').hidden").await;
    page.click("#do-crash").await;
    page.until("location.hash.includes('1000.crash.1') && location.hash.includes('run=')").await;
    page.ready().await;
    // The used button is gone, so the space bar plays.
    page.press(" ").await;
    assert_eq!(page.evaluate("document.body.dataset.playing").await, "true");
    page.press(" ").await;
    page.visit("#scene=own&t=1000").await;
    let link = "document.querySelector('[data-lane=\"0\"] .link .touch')\
                .dispatchEvent(new MouseEvent('click', { bubbles: true, clientX: 300, clientY: 300 }))";
    page.evaluate(link).await;
    page.click("#do-link-both").await;
    page.until("location.hash.includes('cut.0.1') && location.hash.includes('cut.1.0')").await;
    page.ready().await;
    // A message under way.
    let address = "scene=latency&trips=0.400.400.400.400&t=900";
    page.visit(&format!("#{address}")).await;
    let message = "document.querySelector('.message:not([display]) .touch')\
                   .dispatchEvent(new MouseEvent('click', { bubbles: true, clientX: 300, clientY: 300 }))";
    page.evaluate(message).await;
    page.click("#do-lose").await;
    page.until("location.hash.includes('.drop.')").await;
    assert_eq!(page.complaints().await, Vec::<String>::new());
    page.close().await;
}

#[tokio::test]
async fn everything_can_be_done_with_the_keyboard() {
    let Some(page) = Lab::open().await else { return };
    page.visit("#scene=own&t=0").await;
    let time = "Number(document.getElementById('scrub').value)";
    page.press(Key::Right + "").await;
    assert!(number(&page.evaluate(time).await) > 0.0, "the arrow key moves to the next event");
    page.visit("#scene=own&t=1000").await;
    page.press("2").await;
    page.until("document.activeElement.id === 'do-crash'").await;
    page.press(Key::Enter + "").await;
    page.until("location.hash.includes('1000.crash.2')").await;
    page.ready().await;
    page.press("r").await;
    page.until("location.hash.includes('1000.restart.2')").await;
    page.ready().await;
    page.press("h").await;
    page.until("location.hash.includes('1000.heal')").await;
    page.ready().await;
    page.press("?").await;
    assert_eq!(page.evaluate("document.getElementById('help').open").await, true);
    page.press(Key::Escape + "").await;
    page.until("!document.getElementById('help').open").await;
    // A server can have the focus, like a button.
    page.evaluate("document.querySelector('[data-lane=\"1\"] [data-server=\"1\"]').focus()").await;
    page.press(Key::Enter + "").await;
    page.until("!document.getElementById('menu').hidden").await;
    page.press(Key::Escape + "").await;
    assert_eq!(page.evaluate("document.activeElement.dataset.server").await, "1");
    page.visit("#scene=pre-vote&t=0").await;
    page.press("]").await;
    page.until("document.body.dataset.scene === 'one-way'").await;
    page.close().await;
}

#[tokio::test]
async fn a_link_shows_everyone_the_same_run() {
    let Some(page) = Lab::open().await else { return };
    page.visit("#scene=pre-vote&t=1500").await;
    page.press("c").await;
    page.until("location.hash.includes('crash.0') && location.hash.includes('run=')").await;
    let hash = page.evaluate("location.hash").await;
    let hash = hash.as_str().expect("a hash is text").to_owned();
    let states = "[...document.querySelectorAll('.server')].map((it) => it.getAttribute('aria-label')).join()";
    let shown = page.evaluate(states).await;
    page.visit(&hash).await;
    assert_eq!(page.evaluate(states).await, shown);
    assert_eq!(page.evaluate("document.getElementById('message').hidden").await, true);
    page.visit(&hash.replace("run=", "run=0")).await;
    assert!(page.text("#message").await.contains("another version of Quorate"));
    page.allow_in_console("run?scene=nowhere").await;
    page.visit("#scene=nowhere").await;
    assert!(page.text("#message").await.contains("There is no scene \"nowhere\""));
    page.close().await;
}

#[tokio::test]
async fn the_labels_of_messages_never_cover_each_other() {
    let Some(page) = Lab::open().await else { return };
    let address = "scene=own&lanes=psq&script=0.isolate.0_700.heal&end=1500";
    let run = run(&SceneSetup::parse(address).expect("the scene exists"));
    let asks = run.lanes[0].messages.iter().filter(|message| message.kind == "ask");
    let middle = |ask: &MessageRecord| [ask.sent + 1_000, i64::midpoint(ask.sent, ask.until)];
    let times: Vec<i64> = asks.take(16).flat_map(middle).collect();
    page.visit(&format!("#{address}")).await;
    // The number of labels at all these times, and how many of them cover another one.
    let script = format!(
        "(() => {{ const scrub = document.getElementById('scrub'); let [labels, covered] = [0, 0]; \
         const meet = (a, b) => a.left < b.right && b.left < a.right && a.top < b.bottom && b.top < a.bottom; \
         for (const time of {times:?}) {{ \
         scrub.value = time; scrub.dispatchEvent(new Event('input')); \
         const boxes = [...document.querySelectorAll('.message .pill')] \
         .map((it) => it.getBoundingClientRect()).filter((box) => box.width > 0); \
         labels += boxes.length; \
         const caption = [...document.querySelectorAll('.caption:not([hidden])')].map((it) => it.getBoundingClientRect()); \
         covered += boxes.filter((a, i) => [...caption, ...boxes.slice(i + 1)].some((b) => meet(a, b))).length; }} \
         return [labels, covered]; }})()"
    );
    let seen = page.evaluate(&script).await;
    assert!(number(&seen[0]) > 0.0, "some messages have labels");
    assert_eq!(number(&seen[1]), 0.0, "some labels overlap");
    page.close().await;
}

#[tokio::test]
async fn where_less_motion_is_preferred_time_goes_in_steps() {
    let Some(page) = Lab::open().await else { return };
    page.prefer("prefers-reduced-motion", "reduce").await;
    page.visit("#scene=pre-vote").await;
    assert_eq!(page.evaluate("document.body.dataset.playing").await, "false");
    page.record("Number(document.getElementById('scrub').value)").await;
    page.press(" ").await;
    // The first step is the first event: nothing is shown between the two.
    page.until("recorded.length > 1").await;
    assert_eq!(number(&page.evaluate("recorded[1]").await), 500_000.0);
    page.close().await;
}
