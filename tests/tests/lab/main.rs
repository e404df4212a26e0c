//! Tests the lab's pages in a browser: the stage, the audit room, and the static pages in which the
//! scenes run as WebAssembly.

#![cfg(unix)]
#![allow(missing_docs)]

mod failures;
mod harm;
mod recording;
mod rooms;
mod site;
mod stage;
mod truth;

use std::net::SocketAddr;
use std::ops::Deref;
use std::path::PathBuf;
use std::thread;

use quorate_lab::scenes::{SCENES, SceneRun, SceneSetup, run};
use quorate_model::explorer::choose;
use quorate_model::lab::{LiveCheck, bind};
use quorate_tests::Page;
use serde_json::Value;

fn told(scene: &str) -> SceneRun {
    run(&SceneSetup::parse(&format!("scene={scene}")).expect("the scene exists"))
}

/// The scenes that end with a conclusion: all except the sandbox.
fn scenes() -> impl Iterator<Item = &'static str> {
    SCENES.iter().map(|scene| scene.id).filter(|scene| *scene != "own")
}

fn number(value: &Value) -> f64 {
    value.as_f64().unwrap_or_else(|| panic!("{value} is not a number"))
}

/// Starts a lab, and returns its address.
fn serve(check: LiveCheck) -> SocketAddr {
    let at = choose("127.0.0.1:0", false).expect("a port is free");
    let bound = bind(at).expect("the port is still free").checking(check);
    thread::spawn(move || bound.serve());
    at
}

/// A lab of its own for one test, in a browser.
struct Lab {
    page: Page,
    at: SocketAddr,
}

impl Deref for Lab {
    type Target = Page;

    fn deref(&self) -> &Page {
        &self.page
    }
}

impl Lab {
    async fn open() -> Option<Lab> {
        let page = Page::open().await?;
        page.size(1440, 900).await;
        Some(Lab { page, at: serve(LiveCheck::default()) })
    }

    /// Opens this address of the lab in a fresh page.
    async fn visit(&self, hash: &str) {
        self.page.visit(&format!("http://{}/{hash}", self.at)).await;
    }

    async fn close(self) {
        self.page.close().await;
    }
}

/// Shows this time, in microseconds.
async fn show(page: &Page, time: i64) {
    let script = format!(
        "(() => {{ const scrub = document.getElementById('scrub'); scrub.value = {time}; \
         scrub.dispatchEvent(new Event('input')); }})()"
    );
    page.evaluate(&script).await;
}

/// Not a test: takes the pictures for a look at the design.
#[tokio::test]
#[ignore = "writes target/pictures: PICTURES=scene=storm cargo test -p quorate-tests --test lab pictures -- --ignored"]
async fn pictures() {
    let page = Lab::open().await.expect("a browser is installed");
    let folder = PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("../target/pictures");
    std::fs::create_dir_all(&folder).expect("the folder can be created");
    let sizes =
        [(1440, 900, "light"), (390, 844, "light"), (1440, 900, "dark"), (390, 844, "dark")];
    let wanted = std::env::var("PICTURES").unwrap_or_default();
    for (width, height, scheme) in sizes {
        page.size(width, height).await;
        page.prefer("prefers-color-scheme", scheme).await;
        for address in wanted.split(' ').filter(|address| !address.is_empty()) {
            page.visit(&format!("#{address}")).await;
            let name = address.replace(['=', '&'], "-");
            page.picture(&folder.join(format!("{name}-{width}-{scheme}.png"))).await;
        }
    }
    page.close().await;
}
