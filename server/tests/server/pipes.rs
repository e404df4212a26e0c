//! Backups through the standard output and the standard input.

use std::fs;
use std::process::{Command, Output};

use crate::client::Client;
use crate::cluster::{Cluster, QUORATE, has, text};

/// A node with one key. Its folder has its backup as `expected`, and the link `stdout`. That link
/// stands for `/dev/stdout`, which a bug would replace.
fn node_with_a_key() -> Cluster {
    let cluster = Cluster::found("pipes", &[1]);
    assert_eq!(Client::new(cluster.port(1)).insist("SET colour blue"), "+OK\r\n");
    cluster.operate(1, &["backup", text(&cluster.folder.path().join("expected"))]);
    std::os::unix::fs::symlink("/dev/fd/1", cluster.folder.path().join("stdout")).unwrap();
    cluster
}

/// A shell in the cluster's folder, in which `$Q` is the program.
fn shell(cluster: &Cluster, line: &str) -> Command {
    let mut bash = Command::new("bash");
    bash.args(["-o", "pipefail", "-c", line]).current_dir(&cluster.folder).env("Q", QUORATE);
    bash.env("QUORATE_ADMIN", format!("127.0.0.1:{}", cluster.admin_port(1)));
    bash.env("QUORATE_CLUSTER", "pipes");
    bash
}

fn succeed(cluster: &Cluster, line: &str) -> Output {
    let output = shell(cluster, line).output().unwrap();
    assert!(output.status.success(), "{line}: {output:?}");
    output
}

/// What a command that must fail prints to the standard error.
fn error_of(command: &mut Command) -> String {
    let output = command.output().unwrap();
    assert_eq!(output.status.code(), Some(1), "{command:?}: {output:?}");
    assert!(output.stdout.is_empty(), "{command:?}: {output:?}");
    String::from_utf8(output.stderr).unwrap()
}

fn content(cluster: &Cluster, name: &str) -> Vec<u8> {
    fs::read(cluster.folder.path().join(name)).unwrap()
}

fn writes_only_the_backup(cluster: &Cluster, command: &str) {
    for name in ["-", "stdout", "/dev/fd/1"] {
        for (rest, report) in [
            ("> copy", "Saved "),
            (">> copy", "Saved "),
            ("| cat > copy", "Saved "),
            ("--json --keep-existing > copy", "{\""),
            ("--log debug > copy 2>&1", ""),
            ("--json 2>&1 | cat > copy", ""),
        ] {
            let line = format!("rm -f copy; {command} {name} {rest}");
            let errors = String::from_utf8(succeed(cluster, &line).stderr).unwrap();
            assert_eq!(content(cluster, "copy"), content(cluster, "expected"), "{line}");
            assert!(errors.contains(report), "{line}: {errors}");
        }
    }
    assert!(cluster.folder.path().join("stdout").is_symlink());
    assert!(!cluster.folder.path().join("-").exists());
}

#[test]
fn the_standard_output_gets_the_backup_and_nothing_else() {
    let mut cluster = node_with_a_key();
    writes_only_the_backup(&cluster, "$Q backup");

    // This command also prints its risks and a question.
    cluster.stop(1);
    writes_only_the_backup(&cluster, "echo yes | $Q recover --id 1 --data 1");
}

#[test]
fn a_backup_that_does_not_reach_the_standard_output_fails() {
    let mut cluster = node_with_a_key();
    let (reader, writer) = std::io::pipe().unwrap();
    drop(reader);
    assert!(error_of(shell(&cluster, "$Q backup -").stdout(writer)).contains("Broken pipe"));

    for (line, cause) in [
        ("$Q backup - > /dev/full", "No space left"),
        ("$Q backup - 1< expected", "Bad file descriptor"),
        ("TMPDIR=absent $Q backup -", "TMPDIR"),
    ] {
        let error = error_of(&mut shell(&cluster, line));
        assert!(error.contains(cause), "{line}: {error}");
    }

    cluster.stop(1);
    error_of(&mut shell(&cluster, "$Q backup - > copy 2>&1"));
    assert!(content(&cluster, "copy").starts_with(b"error: "));
}

#[test]
fn a_restore_reads_the_standard_input_and_not_an_earlier_file() {
    let cluster = node_with_a_key();
    let mut client = Client::new(cluster.port(1));
    client.insist("SET colour stale");
    succeed(&cluster, "$Q backup ./-");
    client.insist("DEL colour");

    for incomplete in ["true", "head -c -1 expected"] {
        error_of(&mut shell(&cluster, &format!("{incomplete} | $Q restore -")));
        assert_eq!(client.insist("DBSIZE"), ":0\r\n");
    }

    succeed(&cluster, "cat expected | $Q restore -");
    succeed(&cluster, "$Q backup - --keep-existing | $Q restore /dev/stdin --overwrite");
    assert_eq!(client.insist("GET colour"), "$4\r\nblue\r\n");

    succeed(&cluster, "$Q restore ./- --overwrite");
    assert_eq!(client.insist("GET colour"), "$5\r\nstale\r\n");
}

#[test]
fn on_a_terminal_the_dash_is_a_file() {
    if !has("script", "bsdutils") {
        return;
    }
    let cluster = node_with_a_key();
    let line = "script -qec '$Q backup - && $Q restore - --overwrite' /dev/null";
    let shown = String::from_utf8(succeed(&cluster, line).stdout).unwrap();
    assert!(shown.contains("Restored 1 key"), "{shown}");
    assert_eq!(content(&cluster, "-"), content(&cluster, "expected"));
}

#[test]
fn a_backup_replaces_an_ordinary_link_and_leaves_its_target() {
    let cluster = node_with_a_key();
    let output = succeed(&cluster, "echo old > older; ln -s older latest; $Q backup latest");
    assert!(output.stdout.starts_with(b"Saved "));
    assert_eq!(content(&cluster, "latest"), content(&cluster, "expected"));
    assert_eq!(content(&cluster, "older"), b"old\n");
}
