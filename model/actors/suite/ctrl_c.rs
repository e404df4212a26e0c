//! What the program prints after Ctrl-C, and how it ends.

#![cfg(unix)]

use std::io::{BufRead, BufReader, Read};
use std::os::unix::process::ExitStatusExt;
use std::process::{Child, Command, Stdio};
use std::sync::{Arc, Once};
use std::thread;
use std::time::Duration;

use serde_json::Value;
use signal_hook::consts::SIGINT;

use crate::actors_path;

/// `wipe` ends at once, and so does `reload`. Only Ctrl-C ends the walk between them.
const ENDLESS: &str = "wipe walk3 reload Refines --steps 4000000000";

/// A running check. A test that fails must not leave it running.
struct Check(Child);

impl Check {
    /// Returns when a line of progress names this scenario. With one thread, all scenarios
    /// before it have ended by then.
    fn at(scenario: &str, arguments: &str) -> Check {
        stop_ignoring_sigint();

        let mut command = Command::new(actors_path());
        command.arg("--threads=1").args(arguments.split(' '));
        command.stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut check = Check(command.spawn().expect("the program starts"));

        let progress = BufReader::new(check.0.stderr.as_mut().expect("a pipe")).lines();
        let is_reached = progress.map_while(Result::ok).any(|line| line.contains(scenario));
        assert!(is_reached, "the check has ended before {scenario}");
        check
    }

    fn press_ctrl_c(&self) {
        let status = Command::new("kill").args(["-INT", &self.0.id().to_string()]).status();
        assert!(status.expect("kill starts").success());
    }

    /// All that the program prints. It must end by SIGINT, so that a shell's loop ends too.
    fn output(mut self) -> String {
        let mut text = String::new();
        self.0.stdout.as_mut().expect("a pipe").read_to_string(&mut text).expect("text");

        assert_eq!(self.0.wait().expect("the program ends").signal(), Some(SIGINT), "{text}");
        text
    }
}

impl Drop for Check {
    fn drop(&mut self) {
        let _ = self.0.kill().and_then(|()| self.0.wait());
    }
}

/// A script may have started these tests in the background. A child inherits an ignored signal, but no handler.
fn stop_ignoring_sigint() {
    static ONCE: Once = Once::new();
    ONCE.call_once(|| {
        let always = Arc::new(true.into());
        signal_hook::flag::register_conditional_default(SIGINT, always).expect("a known signal");
    });
}

fn interrupted_at(scenario: &str, arguments: &str) -> String {
    let check = Check::at(scenario, arguments);
    check.press_ctrl_c();
    check.output()
}

#[test]
fn the_report_has_the_finished_scenarios_and_blames_no_time_limit() {
    let text = interrupted_at("walk3", ENDLESS);

    for part in [
        "states, in the scenario `wipe`",
        "\nCtrl-C ended `walk3` after ",
        "\nCtrl-C came before 1 scenario could begin.",
        "\nIncomplete: no violation so far.\n",
    ] {
        assert!(text.contains(part), "{part:?} is not in: {text}");
    }
    assert!(!text.contains("Passed") && !text.contains("time limit"), "{text}");
}

#[test]
fn the_json_is_whole_and_does_not_pass() {
    let text = interrupted_at("walk3", &format!("{ENDLESS} --json"));
    let report: Value = serde_json::from_str(&text).expect(&text);

    assert_eq!(report["passed"], false);
    assert_eq!(report["scenarios"][0]["exhausted"], true);
    assert_eq!(report["walks"][0]["finished"], false);
    assert_eq!(report["scenarios"][1]["exhausted"], false);
    assert_eq!(report["failures"][1], "Ctrl-C came before `reload` could begin.");
}

#[test]
fn a_violation_that_was_already_found_is_reported() {
    // The short walk comes first. A search for one property goes on when another fails.
    let text =
        interrupted_at("five", "five walk3 NoPreVote ElectionSafety --in-flight 16 --steps 20000");
    assert!(text.contains("Failed: NonDisruption is violated in the scenario `walk3`"), "{text}");

    assert!(text.contains("\nCtrl-C ended `five` after "), "{text}");
    assert!(text.contains("\nSo the search for ElectionSafety is incomplete.\n"), "{text}");
    assert!(text.lines().last().is_some_and(|line| line.starts_with("Failed: ")), "{text}");
}

#[test]
fn a_walk_that_had_only_its_short_beginning_has_all_figures_of_that_beginning() {
    let walk_in = |text: &str| serde_json::from_str::<Value>(text).expect(text)["walks"][0].take();
    let arguments = "race3 --in-flight 16 --steps 5000 --json";

    // The search of `five` never ends, so the full walk never begins.
    let short = walk_in(&interrupted_at("five", &format!("five {arguments}")));
    assert_eq!(short["finished"], false);

    let mut program = Command::new(actors_path());
    let output = program.args(arguments.split(' ')).output().expect("the program starts");
    let full = walk_in(&String::from_utf8_lossy(&output.stdout));

    for figure in ["steps", "walks", "highest_term"] {
        assert!(short[figure].as_u64() > Some(0), "{short}");
        assert_eq!(short[figure], full[figure], "{figure}");
    }
}

/// A shell script starts its background jobs so.
#[test]
#[cfg(target_os = "linux")]
fn a_check_goes_on_after_a_sigint_that_its_parent_ignores() {
    let mut shell = Command::new("sh");
    shell.args(["-c", r#"trap '' INT; echo >&2; exec "$0" "$@""#]);
    shell.arg(actors_path()).args(ENDLESS.split(' '));
    shell.args(["--threads=1", "--time-limit=1"]).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut check = Check(shell.spawn().expect("the shell starts"));

    // The shell writes a line once it ignores the signal.
    check.0.stderr.as_mut().expect("a pipe").read_exact(&mut [0]).expect("the shell writes");

    let status = loop {
        check.press_ctrl_c();
        thread::sleep(Duration::from_millis(20));
        if let Some(status) = check.0.try_wait().expect("the program is a child") {
            break status;
        }
    };

    let mut text = String::new();
    check.0.stdout.as_mut().expect("a pipe").read_to_string(&mut text).expect("text");
    assert_eq!(status.code(), Some(3), "{text}");
    assert!(text.contains("The time limit ") && !text.contains("Ctrl-C"), "{text}");
}

#[test]
fn a_second_ctrl_c_ends_a_program_that_cannot_print() {
    // Nobody reads this report, and it does not fit into a pipe.
    let mut check = Check::at("walk3", &format!("{ENDLESS} every-change --json"));

    let has_ended = (0..1_200).any(|_| {
        check.press_ctrl_c();
        thread::sleep(Duration::from_millis(50));
        check.0.try_wait().expect("the program is a child").is_some()
    });

    assert!(has_ended, "Ctrl-C does not end the program");
    assert!(serde_json::from_str::<Value>(&check.output()).is_err());
}
