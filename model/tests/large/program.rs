//! `check --checkpoint` and `--memory` as people run them.

use std::path::{Path, PathBuf};
use std::process::{Child, Command, Output, Stdio};
use std::time::Duration;

use serde_json::Value;
use tempfile::tempdir;

use crate::common::refusal;

pub(super) const PROGRAM: &str = env!("CARGO_BIN_EXE_quorate-model");

/// A slice that takes some seconds.
pub(super) const LONG: &str = "node-snapshot";

pub(super) fn pinned(slice: &str) -> u64 {
    quorate_checker::slices::counts::pinned(slice).unwrap()
}

/// Starts `check` in this folder.
pub(super) fn start(program: impl AsRef<Path>, folder: &Path, line: &str) -> Child {
    let mut command = Command::new(program.as_ref());
    command.arg("check").args(line.split(' ')).current_dir(folder);
    command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap()
}

/// The exit code, and all output with single spaces.
pub(super) fn ending(child: Child) -> (Option<i32>, String) {
    said(&child.wait_with_output().unwrap())
}

fn said(output: &Output) -> (Option<i32>, String) {
    let text = String::from_utf8([&output.stdout[..], &output.stderr].concat()).unwrap();
    (output.status.code(), text.split_whitespace().collect::<Vec<_>>().join(" "))
}

/// The report on the only slice of a check that must pass.
pub(super) fn report(folder: &Path, line: &str) -> Value {
    let output = start(PROGRAM, folder, &format!("{line} --json -")).wait_with_output().unwrap();
    assert!(output.status.success(), "{line}: {:?}", said(&output));
    serde_json::from_slice::<Value>(&output.stdout).unwrap()["slices"][0].take()
}

/// Starts a check with the checkpoint `saved`, and waits until every worker has saved some levels.
pub(super) fn under_way(folder: &Path, line: &str) -> Child {
    let mut child = start(PROGRAM, folder, line);
    let has_level = |depth| folder.join(format!("saved/worker-0/manifest-{depth}")).exists();
    while !(4..100).any(has_level) {
        assert_eq!(child.try_wait().unwrap(), None, "{line}");
        std::thread::sleep(Duration::from_millis(2));
    }
    child
}

/// A copy of the program that differs in one byte at its end.
#[cfg(target_os = "linux")]
pub(super) fn another_build(folder: &Path) -> PathBuf {
    // A shell writes it, because a file that this process has open for writing cannot be executed.
    let script = r#"cp "$0" other && printf x >> other"#;
    assert!(
        Command::new("sh")
            .args(["-c", script, PROGRAM])
            .current_dir(folder)
            .status()
            .unwrap()
            .success()
    );
    folder.join("other")
}

#[test]
fn a_killed_check_continues_and_keeps_others_out_meanwhile() {
    let (folder, line) = (tempdir().unwrap(), format!("{LONG} --checkpoint saved"));
    let mut first = under_way(folder.path(), &line);
    first.kill().unwrap();
    assert_eq!(ending(first).0, None);
    let lock = std::fs::File::open(folder.path().join("saved/worker-0/lock")).unwrap();
    lock.lock().unwrap();
    let (code, text) = ending(start(PROGRAM, folder.path(), &line));
    assert!(code == Some(2) && text.contains("in use by another check"), "{text}");
    lock.unlock().unwrap();
    let rest = report(folder.path(), &line);
    assert_eq!(rest["unique_states"], pinned(LONG));
    assert!(rest["continued_from_depth"].as_u64() >= Some(4), "{rest}");
}

#[test]
#[cfg(target_os = "linux")]
fn a_checkpoint_of_another_check_is_refused_and_kept() {
    let folder = tempdir().unwrap();
    let run = |program: &Path, line| {
        ending(start(program, folder.path(), &format!("{line} --checkpoint saved")))
    };
    let (this, other) = (Path::new(PROGRAM), another_build(folder.path()));
    assert_eq!(run(this, "--voters 2 --crashes 1 --max-states 100").0, Some(3));
    for (program, line, why) in [
        (this, "--voters 2 --crashes 2", "other bounds (2 voters"),
        (this, "--voters 2 --crashes 1 --mutant VotesForEveryone", "is of no mutant"),
        (this, "--voters 2 --crashes 1 --claim ElectionSafety", "other claims"),
        (this, "--voters 2 --crashes 1 --max-steps 2", "allow so many steps"),
        (this, "node-late", "other bounds"),
        (this, "node-late single", "checkpoint of a single check"),
        (&other, "--voters 2 --crashes 1", "another build"),
    ] {
        let (code, text) = run(program, line);
        assert!(code == Some(2) && text.contains(why), "{line}: {text}");
    }
    let (code, text) = run(this, "--crashes 1 --voters 2");
    assert!(code == Some(0) && text.contains("continued from its checkpoint"), "{text}");
}

#[test]
fn a_slice_continues_with_other_limits_and_neighbours_but_never_forgets_a_violation() {
    let folder = tempdir().unwrap();
    let run = |line: &str| ending(start(PROGRAM, folder.path(), line));
    assert_eq!(run("node-lease --max-states 500 --checkpoint one").0, Some(3));
    assert_eq!(run("node-lease single --checkpoint two").0, Some(0));
    for line in ["node-lease --checkpoint one", "node-lease --checkpoint two"] {
        assert!(report(folder.path(), line)["continued_from_depth"].as_u64() > Some(0), "{line}");
    }
    let broken = "node-first-election --mutant VotesForEveryone --checkpoint three";
    assert_eq!([run(broken).0, run(broken).0], [Some(12); 2]);
    let (code, text) = run(&format!("{broken} --max-steps 99"));
    assert!(code == Some(2) && text.contains("past a violation"), "{text}");
}

/// A limit on the size of files stands for the full disk.
#[test]
#[cfg(target_os = "linux")]
fn a_full_disk_ends_a_check_as_incomplete_and_keeps_its_checkpoint() {
    let (folder, line) = (tempdir().unwrap(), "node-late --checkpoint saved");
    let script = format!(r#"trap '' XFSZ; ulimit -f 400; exec "$0" check {line}"#);
    let output = Command::new("sh").args(["-c", &script, PROGRAM]).current_dir(&folder).output();
    let (code, text) = said(&output.unwrap());
    assert!(code == Some(3) && text.contains("INCOMPLETE") && text.contains("make room"), "{text}");
    assert!(report(folder.path(), line)["continued_from_depth"].as_u64() > Some(2));
}

#[test]
#[cfg(target_os = "linux")]
fn the_peak_of_memory_stays_below_the_limit() {
    let folder = tempdir().unwrap();
    let peak = |line: &str| report(folder.path(), line)["peak_memory"].as_u64().unwrap() >> 20;
    // The allocator returns memory after a delay, so a slow run has a lower peak. This slice needs
    // 120 MiB even without any delay.
    let free = peak("node-five-transfer --threads 2");
    let limited = peak("node-five-transfer --threads 64 --memory 100MiB");
    assert!(limited <= 100 && free > 100, "{limited} MiB with the limit, {free} MiB without");
}

/// This mutant writes again for each repeated request, and a stalled disk completes no write.
#[test]
#[cfg(target_os = "linux")]
fn writes_that_wait_for_a_stalled_disk_do_not_fill_the_memory() {
    let line =
        "replication --mutant TruncatesAlways --claim CommitProgress --memory 100MiB --json -";
    let output = start(PROGRAM, Path::new("."), line).wait_with_output().unwrap();
    let run = serde_json::from_slice::<Value>(&output.stdout).unwrap()["slices"][0].take();
    assert_eq!(run["verdict"], "VIOLATED CommitProgress");
    assert!(run["peak_memory"].as_u64().unwrap() <= 100 << 20, "{}", run["peak_memory"]);
}

#[test]
#[cfg(target_os = "linux")]
#[ignore = "minutes: .ci/long memory"]
fn nine_million_states_fit_into_512_mib() {
    let run = report(tempdir().unwrap().path(), "grow-to-five --memory 512MiB");
    assert_eq!(run["unique_states"], pinned("grow-to-five"));
    assert!(run["peak_memory"].as_u64().unwrap() <= 512 << 20, "{}", run["peak_memory"]);

    // These counts include the children that have ended. Tiny tables would rewrite their files again and again.
    let counts = std::fs::read_to_string("/proc/self/io").unwrap();
    let written = counts.lines().find_map(|line| line.strip_prefix("wchar: ")).unwrap();
    let written: u64 = written.parse().unwrap();
    println!(
        "{} MiB at most, and {} MiB written",
        run["peak_memory"].as_u64().unwrap() >> 20,
        written >> 20
    );
    assert!(written < 8 << 30, "the search has written {} GiB", written >> 30);
}

#[test]
fn options_that_would_have_no_effect_are_refused() {
    for (line, why) in [
        ("single --memory 512", "with its unit"),
        ("single --memory 1MiB", "at least 64MiB"),
        ("actors --checkpoint saved", "Stateright searches actors"),
        ("--voters 2 --actors --processes 2", "Stateright searches"),
        ("single --stateright --checkpoint saved", "cannot be used with"),
        ("--voters 2 --simulate --processes 2", "cannot be used with"),
        ("--processes 2", "need something to share"),
        ("single --processes 257", "from 1 to 256"),
        ("single --hosts hosts", "--index"),
        ("single --index 0 --processes 2", "cannot be used with"),
        ("links/one-link --checkpoint saved", "has no checkpoint"),
        ("--file /dev/stdin --processes 2", "plain file"),
    ] {
        let text = refusal(&Vec::from_iter(["check"].into_iter().chain(line.split(' '))));
        assert!(text.contains(why), "{line}: {text}");
    }
}
