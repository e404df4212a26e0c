//! Drives Chromium in a test. Finds the browser and its driver at run time, and skips the test
//! without them.

use std::io::{BufRead, BufReader};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::thread;
use std::time::{Duration, Instant};

use quorate_test_support::skip::skipped;
use serde_json::{Value, json};
use thirtyfour::prelude::*;
use thirtyfour::{ChromiumLikeCapabilities, LoggingPrefsLogLevel};
use tokio::sync::{Mutex, MutexGuard};

use crate::switch::is_broken_by_a_switch;

/// Much longer than any step takes, even on a slow machine. This limit only turns a hang into a failure.
pub const PATIENCE: Duration = Duration::from_secs(120);

/// The machine that runs the tests may have no screen, and the tests need no network.
const ARGUMENTS: [&str; 12] = [
    "--headless",
    "--no-sandbox",
    "--disable-gpu",
    "--disable-quic",
    "--disable-dev-shm-usage",
    "--disable-renderer-backgrounding",
    "--disable-background-timer-throttling",
    "--disable-backgrounding-occluded-windows",
    "--no-first-run",
    "--disable-background-networking",
    "--disable-component-update",
    "--disable-sync",
];

/// Only one browser runs at a time. Two would compete for the processors, and one could time out.
static ALONE: Mutex<()> = Mutex::const_new(());

/// A page in a browser.
pub struct Page {
    driver: WebDriver,
    allowed: Mutex<Vec<&'static str>>,
    _chromedriver: Chromedriver,
    _alone: MutexGuard<'static, ()>,
}

/// The driver's process. Dropping this ends the process and its browsers, even if a test fails.
struct Chromedriver(Child);

impl Drop for Chromedriver {
    fn drop(&mut self) {
        // The driver leads its own process group. If the group cannot be ended, it has already
        // ended.
        let group = format!("-{}", self.0.id());
        let _ = Command::new("kill").args(["-TERM", "--", &group]).stderr(Stdio::null()).status();
        let _ = self.0.wait();
    }
}

impl Drop for Page {
    fn drop(&mut self) {
        // After a panic, the client would wait two minutes for its own runtime to end the session.
        let _ = self.driver.clone().leak();
    }
}

/// The paths of the browser and its driver, or what is missing.
fn installed() -> Result<(PathBuf, PathBuf), String> {
    let path = std::env::var_os("PATH").unwrap_or_default();
    let found = |names: &[&str]| {
        let folders = || std::env::split_paths(&path);
        let mut places = names.iter().flat_map(|name| folders().map(move |it| it.join(name)));
        places.find(|place| place.is_file())
    };
    // The shell has no windows or toolbars, so it needs half the processor time.
    let browsers = ["chromium-headless-shell", "chromium", "chromium-browser", "google-chrome"];
    let browser = found(&browsers).ok_or_else(|| format!("none of {browsers:?} is on PATH"))?;
    let driver = found(&["chromedriver"]).ok_or("no chromedriver on PATH")?;
    Ok((browser, driver))
}

impl Page {
    /// Starts a browser. Without one, prints why the test is skipped and returns none.
    ///
    /// # Panics
    /// If the browser does not start.
    pub async fn open() -> Option<Page> {
        let (browser, driver) = match installed() {
            Ok(found) => found,
            Err(reason) => {
                skipped(&reason);
                return None;
            }
        };
        let alone = ALONE.lock().await;
        let (chromedriver, port) = start(&driver);
        let mut wishes = DesiredCapabilities::chrome();
        wishes.set_binary(&browser.to_string_lossy()).expect("a path");
        ARGUMENTS.iter().for_each(|argument| wishes.add_arg(argument).expect("an argument"));
        wishes.set_browser_log_level(LoggingPrefsLogLevel::All).expect("a level");
        let driver = WebDriver::new(format!("http://127.0.0.1:{port}"), wishes).await;
        let driver = driver.expect("the browser starts");
        driver.set_script_timeout(PATIENCE).await.expect("the timeout can be set");
        let page =
            Page { driver, allowed: Mutex::default(), _chromedriver: chromedriver, _alone: alone };
        page.size(1400, 900).await;
        Some(page)
    }

    /// Opens the link in a fresh page, and waits until the page shows something.
    pub async fn visit(&self, link: &str) {
        self.go(link).await;
        self.ready().await;
    }

    /// Opens the link in a fresh page.
    pub async fn go(&self, link: &str) {
        // The browser would not reload an address that differs only in its hash.
        self.driver.goto("about:blank").await.expect("the empty page opens");
        self.driver.goto(link).await.expect("the page opens");
    }

    /// Follows a link within the page, without loading the page again.
    pub async fn follow(&self, hash: &str) {
        self.evaluate(&format!("document.body.dataset.ready = 'false', location.hash = {hash:?}"))
            .await;
        self.ready().await;
    }

    /// Waits until the page shows the state that its address names.
    pub async fn ready(&self) {
        self.until("document.body && document.body.dataset.ready === 'true'").await;
    }

    /// Waits until this JavaScript condition is true.
    pub async fn until(&self, condition: &str) {
        let start = Instant::now();
        while self.evaluate(condition).await != Value::Bool(true) {
            if start.elapsed() > PATIENCE {
                panic!("never: {condition}. The console has: {:?}", self.complaints().await);
            }
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }

    /// Waits until the page's message has these words, and asserts that the message is in view.
    pub async fn says(&self, words: &str) {
        let message = "document.querySelector('#message:not([hidden])')?.textContent";
        self.until(&format!("{message}?.includes({words:?})")).await;
        assert!(self.has_in_view("#message").await, "{words:?} is out of view");
    }

    /// Asserts that the page has no message.
    pub async fn says_nothing(&self) {
        let is_hidden = self.evaluate("document.getElementById('message').hidden").await;
        assert_eq!(is_hidden, true, "{}", self.text("#message").await);
    }

    /// Whether the first element that matches this selector begins in the window, and nothing covers it there.
    pub async fn has_in_view(&self, selector: &str) -> bool {
        let script = format!(
            "(() => {{ const it = document.querySelector({selector:?}); \
             const {{ left, top }} = it.getBoundingClientRect(); \
             return it.contains(document.elementFromPoint(left + 12, top + 12)); }})()"
        );
        self.evaluate(&script).await == true
    }

    /// Records every value of this expression from now on in the page, as `recorded`. A value may be gone
    /// before a test that asks from outside sees it.
    pub async fn record(&self, expression: &str) {
        let script = format!(
            "(() => {{ const now = () => ({expression}); window.recorded = [now()]; \
             new MutationObserver(() => {{ if (now() !== recorded.at(-1)) recorded.push(now()); }})\
             .observe(document.body, \
             {{ subtree: true, childList: true, characterData: true, attributes: true }}); }})()"
        );
        self.evaluate(&script).await;
    }

    /// The value of this JavaScript expression in the page.
    pub async fn evaluate(&self, expression: &str) -> Value {
        let script = format!("return ({expression});");
        let answer = self.driver.execute(script, Vec::<Value>::new()).await;
        answer.unwrap_or_else(|error| panic!("{expression}: {error}")).json().clone()
    }

    /// The text of the first element that matches this selector.
    pub async fn text(&self, selector: &str) -> String {
        let text =
            self.evaluate(&format!("document.querySelector({selector:?}).textContent")).await;
        text.as_str().unwrap_or_else(|| panic!("{selector} has no text")).to_owned()
    }

    /// Presses keys, one after the other, in the element that has the focus.
    pub async fn press(&self, keys: impl Into<TypingData>) {
        let chain = self.driver.action_chain().send_keys(keys);
        chain.perform().await.expect("keys can be pressed");
    }

    /// Clicks with the mouse in the middle of the first element that matches this selector. Does not
    /// scroll: the element must be in the window.
    pub async fn click(&self, selector: &str) {
        let element = self.driver.find(By::Css(selector)).await.expect("the element exists");
        let chain = self.driver.action_chain().move_to_element_center(&element).click();
        chain.perform().await.unwrap_or_else(|error| panic!("{selector}: {error}"));
    }

    /// Sets the size of the page, even beyond the largest window.
    pub async fn size(&self, width: u32, height: u32) {
        let wish =
            json!({ "width": width, "height": height, "deviceScaleFactor": 1, "mobile": false });
        self.tell("Emulation.setDeviceMetricsOverride", wish).await;
    }

    /// Sets a preference of the user, such as `prefers-reduced-motion`.
    pub async fn prefer(&self, feature: &str, value: &str) {
        let wish = json!({ "features": [{ "name": feature, "value": value }] });
        self.tell("Emulation.setEmulatedMedia", wish).await;
    }

    async fn tell(&self, command: &str, wish: Value) {
        let told = self.driver.cdp().send_raw(command, wish).await;
        told.unwrap_or_else(|error| panic!("{command}: {error}"));
    }

    /// The messages that the browser has logged since the last call.
    pub async fn complaints(&self) -> Vec<String> {
        let log = self.driver.browser_log().await.expect("the browser keeps a log");
        let bad =
            log.into_iter().filter(|entry| ["SEVERE", "WARNING"].contains(&entry.level.as_str()));
        bad.map(|entry| entry.message).collect()
    }

    /// Lets [`Page::close`] accept the lines of the console with these words, for a failure that the test causes.
    pub async fn allow_in_console(&self, words: &'static str) {
        self.allowed.lock().await.push(words);
    }

    /// The accessibility rules that the page breaks according to axe, with the elements.
    pub async fn violations(&self, axe: &str) -> Vec<String> {
        let script = format!(
            "if (!window.axe) {{ {axe}\n}} const done = arguments[arguments.length - 1]; \
             window.axe.run(document, {{ resultTypes: ['violations'] }}).then((result) => done(\
             result.violations.map((it) => it.id + ': ' + it.nodes.map((node) => node.html).join(' | '))));"
        );
        let found = self.driver.execute_async(script, Vec::<Value>::new()).await;
        found.expect("axe runs").convert().expect("the result is a list of texts")
    }

    /// Saves a screenshot of the page.
    pub async fn picture(&self, file: &Path) {
        self.driver.screenshot(file).await.expect("the screenshot can be taken");
    }

    /// Closes the browser, and asserts that its console has no error and no warning. A request that a
    /// [`Switch`](crate::Switch) has broken off does not count.
    pub async fn close(self) {
        let mut complaints = self.complaints().await;
        let allowed = self.allowed.lock().await.clone();
        complaints.retain(|it| !is_broken_by_a_switch(it));
        complaints.retain(|it| !allowed.iter().any(|words| it.contains(words)));
        assert_eq!(complaints, Vec::<String>::new(), "the browser's console");
        self.driver.clone().quit().await.expect("the browser can be closed");
    }
}

/// Starts the driver on a free port. It chooses a port that is free for IPv4, and exits if another
/// program has the same port for IPv6.
fn start(driver: &Path) -> (Chromedriver, u16) {
    let started = (0..10).find_map(|_| attempt(driver));
    started.expect("chromedriver starts and prints its port")
}

/// Starts the driver, and reads the port from its output.
fn attempt(driver: &Path) -> Option<(Chromedriver, u16)> {
    let child = Command::new(driver)
        .arg("--port=0")
        .stdout(Stdio::piped())
        .stderr(Stdio::null())
        .process_group(0)
        .spawn()
        .expect("chromedriver starts");
    let mut driver = Chromedriver(child);
    let mut lines = BufReader::new(driver.0.stdout.take().expect("the output is piped")).lines();
    let port = loop {
        let line = lines.next()?.expect("the output is UTF-8");
        if let Some((_, rest)) = line.split_once("started successfully on port ") {
            break rest.trim_end_matches('.').parse().expect("a port is a number");
        }
    };
    // Keep reading the output, or the driver would block once the pipe is full.
    thread::spawn(move || lines.for_each(drop));
    Some((driver, port))
}

/// The code of axe-core. It is not in the repository, and CI downloads it. If it is missing, prints
/// why the check is skipped.
#[must_use]
pub fn axe() -> Option<String> {
    let place = Path::new(env!("CARGO_MANIFEST_DIR")).join("../target/axe/package/axe.min.js");
    let found = std::fs::read_to_string(place).ok();
    if found.is_none() {
        skipped("no target/axe: `npm pack axe-core`, as .ci/run does, puts it there");
    }
    found
}
