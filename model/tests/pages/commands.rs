//! Each `explore` and `lab` command of the manual and of `--help` opens a page that works.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::Command;

use quorate_lab::scenes::SCENES;
use quorate_test_support::manual;
use quorate_tests::Page;

use crate::{PROGRAM, Running, leave_without_complaint};

/// How a command of this program begins in a text. `…` stands for the program in printed advice.
const BEGINNINGS: [&str; 4] =
    ["quorate-model ", "cargo run --release -p quorate-model -- ", "just ", "… "];

/// The pages in which a command may also begin with `explore` or `lab`.
const OWN_PAGES: [&str; 2] = ["docs/check/explorer.md", "docs/check/lab.md"];

/// What the reader puts in place of a placeholder. Without `--steps`, the program searches for the run.
const PLACEHOLDERS: [(&str, &str); 2] =
    [("--trace FILE", "--trace model/tests/fixtures/548223e5/export.json"), (" --steps …", "")];

/// A command with one of these only writes or prints. `documents.rs` and the lab's `site.rs` test that.
const WITHOUT_PAGE: [&str; 3] = ["--export", "--site", "fixtures/violations/"];

/// The arguments of the commands in a text: in whole lines, and between backticks.
fn commands_in(text: &str, is_own_page: bool) -> Vec<String> {
    let mut commands = Vec::new();
    let mut mutant = None;
    for line in text.lines().map(str::trim) {
        // After this comment, the reader has broken a rule by hand. The mutant does the same.
        if let Some(name) = line.strip_prefix("<!-- broken by ") {
            mutant = name.strip_suffix(" -->");
        } else if line == "```" {
            mutant = None;
        }

        let quoted = line.split('`').skip(1).step_by(2).map(|code| (code, is_own_page));
        for (code, may_be_bare) in quoted.chain([(line.trim_start_matches("$ "), false)]) {
            let arguments = BEGINNINGS.iter().find_map(|it| code.strip_prefix(it));
            let Some(arguments) = arguments.or(may_be_bare.then_some(code)) else { continue };
            if matches!(arguments.split(' ').next(), Some("explore" | "lab")) {
                let broken = mutant.map_or(String::new(), |name| format!(" --mutant {name}"));
                commands.push(format!("{arguments}{broken}"));
            }
        }
    }
    commands
}

fn pages_below(folder: &Path) -> Vec<PathBuf> {
    let entries = std::fs::read_dir(folder).expect("the folder exists");
    let paths = entries.map(|entry| entry.expect("the entry can be read").path());
    let all = paths.flat_map(|path| if path.is_dir() { pages_below(&path) } else { vec![path] });
    all.filter(|path| path.extension().is_some_and(|it| it == "md")).collect()
}

fn help(command: &[&str]) -> String {
    let output = Command::new(PROGRAM).args(command).arg("--help").output();
    String::from_utf8(output.expect("the program starts").stdout).expect("the help is text")
}

/// The arguments of each command with a page that the manual or `--help` shows.
fn shown_commands() -> BTreeSet<String> {
    let root = manual::root();
    let mut pages = pages_below(&root.join("docs"));
    pages.extend(["README.md", "model/README.md"].map(|page| root.join(page)));

    let mut commands = Vec::new();
    for page in pages {
        let text = std::fs::read_to_string(&page).expect("the page can be read");
        commands.extend(commands_in(&text, OWN_PAGES.iter().any(|own| page.ends_with(own))));
    }
    for command in [&[][..], &["explore"], &["lab"]] {
        commands.extend(commands_in(&help(command), true));
    }

    let scenes = help(&["lab"]);
    for scene in SCENES.iter().map(|scene| scene.id).chain(["audit"]) {
        assert!(scenes.contains(scene), "`lab --help` does not name {scene}");
        commands.push(format!("lab {scene}"));
    }

    commands.retain(|command| !WITHOUT_PAGE.iter().any(|it| command.contains(it)));
    let filled = |command| PLACEHOLDERS.iter().fold(command, |it: String, (a, b)| it.replace(a, b));
    commands.into_iter().map(filled).collect()
}

/// Takes a step on the open page, and waits for the result.
async fn take_a_step(page: &Page) {
    let has = |id: &str| format!("document.getElementById('{id}')?.checkVisibility() === true");
    let click = |selector: &str| format!("document.querySelector({selector:?}).click()");

    if page.evaluate(&has("audit")).await == true {
        page.evaluate(&click(".watch a")).await;
        page.until(&has("stage")).await;
    }

    if page.evaluate(&has("stage")).await == true {
        page.click("#first").await;
        page.click("#player #next").await;
        page.until("Number(document.getElementById('scrub').value) > 0").await;
    } else if page.evaluate(&has("stepper")).await == true {
        page.evaluate(&click("#path a")).await;
        page.until("document.body.dataset.step === '0'").await;
        page.evaluate(&click("#next a")).await;
        page.until("document.getElementById('position').textContent === 'Step 1 of 1'").await;
    } else {
        page.evaluate(&click(".path-list li:nth-child(2) a")).await;
        page.until("app.selectedStep().pathSteps().length === 2").await;
        page.evaluate(&click(".main-flex-left > ul:last-child a[href]")).await;
        page.until("app.selectedStep().pathSteps().length === 3").await;
    }
}

#[tokio::test]
async fn each_command_opens_a_page_that_takes_a_step() {
    let commands = shown_commands();
    let explores = commands.iter().filter(|it| it.starts_with("explore")).count();
    assert!(explores >= 12 && commands.len() - explores >= 11, "{commands:#?}");

    let Some(page) = Page::open().await else { return };
    for command in commands {
        println!("{command}");
        let program = Running::start(&command);
        page.visit(&program.link).await;
        page.says_nothing().await;
        take_a_step(&page).await;
        leave_without_complaint(&page, &command).await;
    }
    page.close().await;
}

#[test]
fn commands_are_found_in_blocks_and_in_sentences() {
    let text = "Run `quorate-model lab own`, or `explore --actors`, but not `quorate-model check`.\n\
                <!-- broken by M -->\n```console\n$ quorate-model explore one\n```\n\
                … explore two\ncargo run -p quorate-actors -- explore elect\nexplore the page";
    assert_eq!(commands_in(text, false), ["lab own", "explore one --mutant M", "explore two"]);
    assert_eq!(commands_in(text, true)[1], "explore --actors");
}
