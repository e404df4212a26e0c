//! The operator's commands give the password to no other user who listens on the node's port.

use std::fs::{self, File};
use std::os::unix::fs::chown;
use std::process::{Command, Stdio};

use crate::cluster::{Cluster, Process, eventually, has, skipped, text};

const NOBODY: u32 = 65_534;
/// That user may ignore the permissions of files, to reach the program and the test's folder.
pub(crate) const AS_NOBODY: &str =
    "setpriv --reuid=65534 --inh-caps=+dac_override --ambient-caps=+dac_override";
/// Stands in for the node, and prints what each connection has sent.
const LISTENER: &str = "
const server = require('node:net').createServer((socket) => {
  let sent = '';
  socket.on('data', (bytes) => { sent += bytes; socket.end(); });
  socket.on('close', () => console.log(`got [${sent}]`));
});
server.listen(Number(process.argv[1]), '127.0.0.1', () => console.log('listening'));
";

pub(crate) fn can_become_nobody() -> bool {
    let tried = Command::new("env").args(AS_NOBODY.split(' ')).arg("true").output();
    let can = tried.is_ok_and(|it| it.status.success());
    if !can {
        skipped("this test needs `setpriv`, and the right to become another user");
    }
    can
}

/// Runs the command against a listener that `prefix` starts. Returns what that got, and the command's error.
fn overheard(prefix: &str, arguments: &[&str]) -> (String, String) {
    let mut cluster = Cluster::plan_founding("down", &[1]);
    cluster.give_password(1, "s3cret");
    let log = cluster.folder.path().join("heard");
    let mut listener = Command::new("env");
    listener.args(prefix.split_whitespace());
    listener.args(["node", "--eval", LISTENER, &cluster.admin_port(1).to_string()]);
    listener.stdin(Stdio::null()).stdout(File::create(&log).unwrap());
    let _listener = Process(listener.spawn().unwrap());
    let wait_for =
        |word| eventually(word, || fs::read_to_string(&log).ok().filter(|it| it.contains(word)));

    wait_for("listening");
    let error = eventually("the listener accepts in time", || {
        cluster.quorate(1, arguments).err().filter(|it| !it.contains("does not answer"))
    });
    (wait_for("got"), error)
}

#[test]
fn another_user_at_the_port_of_a_stopped_node_gets_nothing() {
    if !(can_become_nobody() && has("node", "nodejs")) {
        return;
    }

    for arguments in [&["status"][..], &["snapshot"], &["members", "remove", "2"]] {
        let (heard, error) = overheard(AS_NOBODY, arguments);
        assert!(heard.lines().skip(1).all(|it| it == "got []"), "{heard}");
        assert!(error.contains("runs as the user 65534") && !error.contains("s3cret"), "{error}");
        assert!(error.starts_with("error: the program at 127.0.0.1:"), "{error}");
        assert!(error.contains("Otherwise another user holds the node's port"), "{error}");
    }
    let (heard, _) = overheard("", &["status"]);
    assert!(heard.contains("authorization: Basic"), "the command's own user gets it: {heard}");
}

/// As under the systemd unit, where root gives commands the node's own settings.
#[test]
fn a_node_of_another_user_gets_the_password_from_that_user_or_from_that_users_file() {
    if !can_become_nobody() {
        return;
    }
    let mut cluster = Cluster::plan_founding("service", &[1]);
    let file = cluster.folder.path().join("password");
    fs::write(&file, "s3cret").unwrap();
    cluster.add_arguments(1, &["--password-file", text(&file)]);
    cluster.set_shell(1, &format!("set -- {AS_NOBODY} \"$@\""));
    cluster.start_all();

    let with_file = ["status", "--password-file", text(&file)];
    eventually("root's file is not for that user", || {
        cluster.quorate(1, &with_file).expect_err("it is refused").find("the user 65534")
    });
    chown(&file, Some(NOBODY), None).unwrap();
    cluster.operate(1, &with_file);

    let status = cluster.command(1, &["status"]);
    let mut as_node = Command::new("env");
    as_node.args(AS_NOBODY.split(' ')).arg(status.get_program()).args(status.get_args());
    as_node.env("QUORATE_PASSWORD", "s3cret");
    eventually("that user asks", || as_node.output().unwrap().status.success().then_some(()));
}
