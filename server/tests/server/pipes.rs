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

/// Runs the line on a terminal. Returns its exit code, and what the terminal has shown.
fn on_terminal(cluster: &Cluster, line: &str) -> (Option<i32>, String) {
    let output = shell(cluster, &format!("script -qec '{line}' /dev/null")).output().unwrap();
    (output.status.code(), String::from_utf8(output.stdout).unwrap())
}

#[test]
fn a_dash_is_refused_if_the_standard_output_is_a_terminal() {
    if !has("script", "bsdutils") {
        return;
    }
    let mut cluster = node_with_a_key();
    let backup = on_terminal(&cluster, "$Q backup -");

    cluster.stop(1);
    let confirmed = on_terminal(&cluster, "$Q recover - --id 1 --data 1 --yes");
    let unconfirmed = on_terminal(&cluster, "echo yes | $Q recover - --id 1 --data 1");

    for (code, shown) in [backup, confirmed, unconfirmed] {
        assert_eq!(code, Some(1), "{shown}");
        assert!(shown.contains("ssh -t") && shown.contains("./-"), "{shown}");
        assert!(!shown.contains("Type yes"), "{shown}");
    }
    assert!(!cluster.folder.path().join("-").exists());
}

#[test]
fn a_terminal_refuses_neither_a_named_file_nor_a_redirected_output() {
    if !has("script", "bsdutils") {
        return;
    }
    let saves_the_backup = |cluster: &Cluster, command: &str| {
        for (rest, file) in [("./-", "-"), ("- > copy", "copy"), ("- | cat > copy", "copy")] {
            let (code, shown) = on_terminal(cluster, &format!("rm -f ./{file}; {command} {rest}"));
            assert_eq!(code, Some(0), "{shown}");
            assert_eq!(content(cluster, file), content(cluster, "expected"), "{command} {rest}");
        }
    };

    let mut cluster = node_with_a_key();
    saves_the_backup(&cluster, "$Q backup");

    cluster.stop(1);
    saves_the_backup(&cluster, "$Q recover --id 1 --data 1 --yes");
}

#[test]
fn a_restore_blames_the_terminal_only_for_a_dash_on_it() {
    if !has("script", "bsdutils") {
        return;
    }
    let cluster = Cluster::plan_founding("pipes", &[1]);

    for line in ["$Q restore -", "echo > ./-; $Q restore -"] {
        let (code, shown) = on_terminal(&cluster, line);
        assert_eq!(code, Some(1), "{shown}");
        assert!(shown.contains("input is a terminal") && shown.contains("ssh -t"), "{shown}");
    }

    for line in ["$Q restore ./-", "echo | $Q restore -"] {
        let (code, shown) = on_terminal(&cluster, line);
        assert!(code == Some(1) && !shown.contains("terminal"), "{line}: {shown}");
    }
}

/// No file can grow after these words, as on a full disk. Pipes still work.
const WITHOUT_ROOM: &str = "trap '' XFSZ; ulimit -f 0;";

#[test]
fn an_error_names_tmpdir_if_that_folder_has_no_room() {
    let names_tmpdir = |cluster: &Cluster, line: &str| {
        let error = error_of(&mut shell(cluster, &format!("{WITHOUT_ROOM} {line}")));
        assert!(error.contains("TMPDIR"), "{line}: {error}");
    };

    let mut cluster = node_with_a_key();
    names_tmpdir(&cluster, "$Q backup -");
    names_tmpdir(&cluster, "$Q restore - --overwrite < expected");

    cluster.stop(1);
    names_tmpdir(&cluster, "$Q recover - --id 1 --data 1 --yes");
}

#[test]
fn an_error_of_another_file_does_not_name_tmpdir() {
    let cluster = node_with_a_key();
    let named_file = format!("{WITHOUT_ROOM} $Q backup copy");

    for (line, cause) in [
        (named_file.as_str(), "File too large"),
        ("$Q backup - > /dev/full", "No space left"),
        ("$Q restore - < .", "Is a directory"),
    ] {
        let error = error_of(&mut shell(&cluster, line));
        assert!(error.contains(cause) && !error.contains("TMPDIR"), "{line}: {error}");
    }
}

#[test]
fn a_backup_replaces_an_ordinary_link_and_leaves_its_target() {
    let cluster = node_with_a_key();
    Client::new(cluster.port(1)).insist("SET colour red");
    let output = succeed(&cluster, "cp expected older; ln -s older latest; $Q backup latest");
    assert!(output.stdout.starts_with(b"Saved "));
    assert!(content(&cluster, "latest").windows(9).any(|it| it == b"colourred"));
    assert_eq!(content(&cluster, "older"), content(&cluster, "expected"));
}
