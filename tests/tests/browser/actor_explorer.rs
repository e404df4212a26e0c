//! Starts `explore` of the actor model's two programs, and uses their page.

use std::io::{BufRead, BufReader};
use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::sync::LazyLock;

use quorate_test_support::cargo::actors_program;
use quorate_tests::Page;

pub(crate) const ACTORS: &str = "quorate-actors";
pub(crate) const PHANTOM: &str = "phantom-leader";

static PROGRAM: LazyLock<PathBuf> = LazyLock::new(actors_program);

pub(crate) fn command(name: &str) -> Command {
    Command::new(PROGRAM.with_file_name(name))
}

/// The program, which ends with the test.
pub(crate) struct ActorExplorer {
    program: Child,
    pub(crate) address: SocketAddr,
    /// The hash of the link that it has printed.
    pub(crate) hash: String,
}

impl ActorExplorer {
    pub(crate) fn start(name: &str, arguments: &str) -> ActorExplorer {
        let mut command = command(name);
        command.current_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/.."));
        command.arg("explore").args(arguments.split_whitespace());
        command.args(["--address", "127.0.0.1:0"]);
        let mut program = command.stdout(Stdio::piped()).spawn().expect("the program starts");

        let lines = BufReader::new(program.stdout.as_mut().expect("a pipe")).lines();
        let link = lines.map_while(Result::ok).find(|line| line.starts_with("http://"));
        let link = link.unwrap_or_else(|| panic!("`{name} explore {arguments}` prints no link"));
        let (address, hash) = link["http://".len()..].split_once('/').expect("a link has a path");
        ActorExplorer { program, address: address.parse().expect(address), hash: hash.to_owned() }
    }

    pub(crate) fn link(&self) -> String {
        format!("http://{}/{}", self.address, self.hash)
    }

    /// Sends the program a signal, such as `-STOP`.
    pub(crate) fn signal(&self, signal: &str) {
        let status = Command::new("kill").args([signal, &self.program.id().to_string()]).status();
        assert!(status.expect("kill starts").success());
    }
}

impl Drop for ActorExplorer {
    fn drop(&mut self) {
        let _ = self.program.kill().and_then(|()| self.program.wait());
    }
}

/// Waits until this text is visible.
pub(crate) async fn shows(page: &Page, text: &str) {
    page.until(&format!("document.body?.innerText.includes({text:?})")).await;
}

/// Whether this text is visible now.
pub(crate) async fn is_shown(page: &Page, text: &str) -> bool {
    page.evaluate(&format!("document.body.innerText.includes({text:?})")).await == true
}

pub(crate) async fn hash(page: &Page) -> String {
    page.evaluate("location.hash").await.as_str().expect("a text").to_owned()
}

/// Clicks on the first link below this element whose text has this beginning, and waits for the page.
pub(crate) async fn click(page: &Page, parent: &str, text: &str) {
    let links = format!("[...document.querySelectorAll('{parent} a')]");
    let link = format!("{links}.find((it) => it.textContent.startsWith({text:?}))");
    page.evaluate(&format!("document.body.dataset.ready = 'false', {link}.click()")).await;
    page.ready().await;
}

/// Takes the first offered action with this beginning.
pub(crate) async fn take(page: &Page, action: &str) {
    click(page, "#next", action).await;
}

/// Waits until the page has searched for all runs that it links to.
pub(crate) async fn end_of_searches(page: &Page) {
    page.until("document.querySelector('#pending') === null").await;
}
