//! The static pages: the scenes run in the browser, and give the same bytes as on this machine.

use std::io::{BufRead, BufReader, Write};
use std::net::{TcpListener, TcpStream};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::LazyLock;
use std::thread;

use quorate_lab::scenes::{SCENES, SceneSetup, run};
use quorate_model::lab::{save, save_pages};
use quorate_test_support::skip::skipped;
use quorate_tests::Page;
use thirtyfour::Key;

/// The most that all files may have together, compressed.
const MOST: usize = 2_000_000;

/// The folder with the pages. The first test builds them.
static SITE: LazyLock<Option<PathBuf>> = LazyLock::new(build);

/// Builds the pages. Without the compiler's target, prints why the test is skipped.
fn build() -> Option<PathBuf> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    let sysroot = Command::new("rustc").args(["--print", "sysroot"]).output().expect("rustc runs");
    let sysroot = String::from_utf8(sysroot.stdout).expect("a path is text");
    let target = Path::new(sysroot.trim()).join("lib/rustlib/wasm32-wasip1");
    if !target.exists() {
        skipped("the static pages need `rustup target add wasm32-wasip1`");
        return None;
    }
    let site = root.join("target/site");
    save(&site).expect("the pages can be written");
    Some(site)
}

/// Serves the folder as any web host would. Returns its address.
fn serve(folder: &Path) -> String {
    let folder = folder.to_owned();
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port is free");
    let at = listener.local_addr().expect("the listener has an address");
    thread::spawn(move || {
        for stream in listener.incoming().flatten() {
            // The browser may have disconnected.
            let _ = answer(&stream, &folder);
        }
    });
    format!("http://{at}/")
}

fn answer(mut stream: &TcpStream, folder: &Path) -> std::io::Result<()> {
    let mut lines = BufReader::new(stream).lines();
    let request = lines.next().unwrap_or_else(|| Ok(String::new()))?;
    while lines.next().transpose()?.is_some_and(|line| !line.is_empty()) {}
    let path = request.split(' ').nth(1).unwrap_or("/").trim_start_matches('/');
    let path = if path.is_empty() { "index.html" } else { path };
    let kind = match path.rsplit('.').next() {
        Some("html") => "text/html",
        Some("css") => "text/css",
        Some("js") => "text/javascript",
        Some("wasm") => "application/wasm",
        _ => "application/json",
    };
    let (status, body) = match std::fs::read(folder.join(path)) {
        Ok(body) => ("200 OK", body),
        Err(_) => ("404 Not Found", Vec::new()),
    };
    write!(
        stream,
        "HTTP/1.1 {status}\r\nContent-Type: {kind}\r\nContent-Length: {}\r\nConnection: close\r\n\r\n",
        body.len()
    )?;
    stream.write_all(&body)
}

#[tokio::test]
async fn the_same_address_gives_the_same_bytes_in_the_browser() {
    let Some(site) = &*SITE else { return };
    let Some(page) = Page::open().await else { return };
    let host = serve(site);
    let own = "scene=own&servers=7&voters=6&seed=11&lanes=psqb_0-VotesForEveryone&script=300.crash.0_\
               700.snapshot.1.300_900.members.0.1.2_1500.rate.2.150_2000.restart.0";
    let addresses =
        SCENES.iter().map(|scene| format!("scene={}", scene.id)).chain([own.to_owned()]);
    page.visit(&format!("{host}#scene=prologue&t=0")).await;
    for address in addresses {
        let there = page
            .evaluate(&format!(
                "import('./engine.js').then((engine) => engine.answer('{address}'))"
            ))
            .await;
        let here = run(&SceneSetup::parse(&address).expect("the address is valid")).json();
        assert!(there == here.as_str(), "{address}: the browser has another run");
    }
    let wrong = "import('./engine.js').then((it) => it.answer('scene=nowhere')).catch((error) => error.message)";
    let wrong = page.evaluate(wrong).await;
    assert!(
        wrong.as_str().is_some_and(|it| it.contains("There is no scene \"nowhere\"")),
        "{wrong}"
    );
    // All rooms work without the local server.
    for address in [
        "scene=storm&t=60000",
        "audit=ElectionSafety",
        "break=HalfIsAQuorum&t=60000",
        "scene=own&t=500",
    ] {
        page.visit(&format!("{host}#{address}")).await;
        assert_eq!(page.evaluate("document.body.dataset.failed").await, "false", "{address}");
    }
    page.press("c").await;
    page.until("document.querySelector('[data-server=\"0\"]').dataset.role === 'down'").await;
    page.says_nothing().await;
    assert_eq!(page.complaints().await, Vec::<String>::new());
    page.close().await;
}

#[tokio::test]
async fn without_their_engine_the_pages_say_so_and_keep_their_other_rooms() {
    let Some(page) = Page::open().await else { return };
    let site = tempfile::tempdir().expect("a folder");
    save_pages(site.path()).expect("the pages can be written");

    page.visit(&format!("{}#audit=ElectionSafety", serve(site.path()))).await;
    page.says_nothing().await;
    assert_eq!(page.evaluate("document.querySelector('.again') === null").await, true);
    page.follow("#break=HalfIsAQuorum&t=60000").await;
    assert!(page.text("[data-lane='0'] .broken").await.contains("ElectionSafety"));
    page.press(Key::Left + "").await;
    assert_eq!(page.evaluate("document.getElementById('result').hidden").await, true);
    assert_eq!(page.complaints().await, Vec::<String>::new());
    page.allow_in_console("/quorate-lab.wasm").await;
    page.follow("#scene=storm").await;
    page.says("quorate-lab.wasm is missing").await;

    // A browser loads no modules from a folder.
    page.allow_in_console("file://").await;
    page.go(&format!("file://{}/index.html", site.path().display())).await;
    page.until("document.body.innerText.includes('It needs JavaScript, and a web server')").await;
    page.close().await;
}

#[test]
fn the_pages_are_small() {
    let Some(site) = &*SITE else { return };
    let packed =
        Command::new("tar").arg("-cz").arg("-C").arg(site).arg(".").stderr(Stdio::null()).output();
    let size = packed.expect("tar runs").stdout.len();
    assert!((100_000..MOST).contains(&size), "{size} bytes");
}
