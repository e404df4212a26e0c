//! Runs the commands of `docs/embed/tutorial.md` in one shell. The library's example `notes` stands for what cargo builds there.

use std::fs::{self, File};
use std::os::unix::fs::symlink;
use std::os::unix::process::CommandExt;
use std::process::{Child, Command};

use quorate_test_support::manual;
use rustix::process::{Pid, Signal, kill_process_group};
use tempfile::TempDir;

use crate::page::{examples, is_as_shown};
use crate::patience::eventually;

const PAGE: &str = include_str!("../../docs/embed/tutorial.md");

/// A shell, which ends together with the nodes that it has started.
struct Shell(Child);

impl Drop for Shell {
    fn drop(&mut self) {
        // All may have ended already.
        let _ = kill_process_group(Pid::from_child(&self.0), Signal::KILL);
        let _ = self.0.wait();
    }
}

#[test]
fn the_page_shows_the_example() {
    let program = include_str!("../../impl/examples/notes.rs");
    assert!(PAGE.contains("cp ../quorate/impl/examples/notes.rs src/main.rs\n"));
    let (_, rest) = PAGE.split_once("```rust\nuse quorate::State;\n").unwrap();
    let (state, _) = rest.split_once("```").unwrap();
    assert!(state.contains("impl State"), "the page shows no state");
    assert!(program.contains(state), "copy the example's state into the page");
}

#[tokio::test]
async fn the_notes_survive_a_killed_leader_and_a_restart() {
    let released = manual::of_last_release().map(|folder| folder.join("notes"));
    let program = released.unwrap_or_else(|| env!("CARGO_BIN_EXE_notes").into());
    let folder = TempDir::new().unwrap();
    fs::create_dir_all(folder.path().join("target/debug")).unwrap();
    symlink(program, folder.path().join("target/debug/notes")).unwrap();

    let examples =
        examples(&fs::read_to_string(manual::root().join("docs/embed/tutorial.md")).unwrap());
    let script: Vec<_> = examples.iter().map(|it| format!("{}\necho ---\n", it.command)).collect();
    assert!(script.concat().contains("kill -9"), "the page kills no node");
    // No other test has this process id at the same time.
    let process = std::process::id();
    let host = format!("127.{}.{}.200", 1 + process / 250 % 250, 1 + process % 250);
    let (mut bash, output) = (Command::new("bash"), folder.path().join("output"));
    bash.args(["-ec", &script.concat()]).current_dir(folder.path()).env("NOTES_HOST", host);
    bash.stdout(File::create(&output).unwrap()).process_group(0);
    let mut shell = Shell(bash.spawn().unwrap());
    let status = eventually("the commands end", || shell.0.try_wait().unwrap()).await;

    let printed = fs::read_to_string(output).unwrap();
    assert!(status.success(), "a command failed after:\n{printed}");
    assert_eq!(printed.matches("---\n").count(), examples.len());
    for (example, printed) in examples.iter().zip(printed.split("---\n")) {
        assert!(is_as_shown(&example.output, printed), "{} printed {printed}", example.command);
    }
}
