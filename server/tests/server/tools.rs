//! The operator's commands and signals, used in ways that could do harm.

use std::fs;
use std::io::Write;
use std::net::TcpStream;
use std::os::unix::fs::PermissionsExt;
use std::process::{Command, Stdio};

use crate::client::{Client, request};
use crate::cluster::{Cluster, Process, QUORATE, eventually, has_openssl_3, text};

/// What a command that must fail prints.
fn refusal(command: &mut Command) -> String {
    let output = command.stdin(Stdio::null()).output().expect("the program runs");
    assert!(!output.status.success(), "{command:?} has succeeded");
    String::from_utf8_lossy(&output.stderr).into_owned()
}

#[test]
fn a_command_for_another_cluster_does_nothing() {
    let mut cluster = Cluster::found("production", &[1]);
    let two = cluster.join(2);
    cluster.operate(1, &["members", "add", "--learner", &format!(" {two}, ")]);
    let admin = format!("--admin=127.0.0.1:{}", cluster.admin_port(1));
    let remove = ["members", "remove", "2", &admin];
    let error = refusal(Command::new(QUORATE).args(remove).arg("--cluster=staging"));
    assert!(error.contains(r#"cluster "production", not "staging""#), "{error}");
    assert_eq!(cluster.status(1)["learners"], serde_json::json!([2]));
    let unnamed = Command::new(QUORATE).args(remove).output().expect("the program runs");
    assert_eq!(unnamed.stdout, b"The voters are now 1.\n");

    cluster.stop(1);
    let mut forget = Command::new(QUORATE);
    forget.args(["forget", "2", "--json", "--data", text(&cluster.directory(1))]);
    let outputs = [(); 2].map(|()| forget.output().expect("the program runs").stdout);
    assert_eq!(outputs, [&b"{\"forgotten\":true}\n"[..], b"{\"forgotten\":false}\n"]);
}

#[test]
fn a_node_forgets_a_member_only_if_the_operator_insists() {
    let mut cluster = Cluster::found("remembering", &[1, 2]);
    cluster.stop(1);
    let mut forget = Command::new(QUORATE);
    forget.args(["forget", "2", "--data", text(&cluster.directory(1))]);
    let error = refusal(&mut forget);
    assert!(error.contains("node 2 is a member") && error.contains("members replace 2"), "{error}");

    let insisted = forget.arg("--even-if-writes-are-lost").output().expect("the program runs");
    assert_eq!(insisted.stdout, b"Forgot node 2.\n");
}

#[test]
fn a_restore_that_breaks_off_leaves_no_key() {
    let cluster = Cluster::found("interrupted", &[1]);
    let (mut client, file) = (Client::new(cluster.port(1)), cluster.folder.path().join("backup"));
    let keys = || (0..3_000).map(|key| key.to_string());
    client.send(request(
        ["MSET".to_owned()].into_iter().chain(keys().flat_map(|key| [key, "x".repeat(1_000)])),
    ));
    assert_eq!(client.reply(), "+OK\r\n");
    cluster.operate(1, &["backup", text(&file)]);
    client.send(request(["DEL".to_owned()].into_iter().chain(keys())));
    assert_eq!(client.reply(), ":3000\r\n");

    // No moment of a restore shows some of the keys, so no Ctrl-C can leave some.
    let restore = cluster.command(1, &["restore", text(&file)]).stdout(Stdio::null()).spawn();
    let _restore = Process(restore.expect("the program runs"));
    let first =
        eventually("there are keys", || Some(client.insist("DBSIZE")).filter(|it| it != ":0\r\n"));
    assert_eq!(first, ":3000\r\n");
    client.send(request(["DEL".to_owned()].into_iter().chain(keys())));
    assert_eq!(client.reply(), ":3000\r\n");

    let mut backup = fs::read(&file).expect("the backup exists");
    let head = format!(
        "POST /restore HTTP/1.1\r\nHost: localhost\r\nContent-Length: {}\r\n\r\n",
        backup.len()
    );
    let mut tool =
        TcpStream::connect(("127.0.0.1", cluster.admin_port(1))).expect("the node listens");
    tool.write_all(&[head.as_bytes(), &backup[..backup.len() - 1]].concat())
        .expect("the node reads");
    let memory = || cluster.metric(1, "quorate_data_bytes");
    eventually("the node holds most keys", || memory().filter(|bytes| *bytes > 2e6));
    client.check(&[("DBSIZE", ":0\r")]);
    drop(tool);
    eventually("the node drops them", || memory().filter(|bytes| *bytes == 0.0));

    backup[2_000_000] ^= 1;
    let answer = cluster.http(1, "POST /restore", "localhost", &backup).expect("the node answers");
    assert!(answer.contains("nothing was restored"), "{answer}");
    client.check(&[("DBSIZE", ":0\r")]);

    assert_eq!(cluster.operate(1, &["restore", text(&file)])["keys"], 3_000);
    client.check(&[("DBSIZE", ":3000\r"), ("SET 7 new", "+OK"), ("SET other 1", "+OK")]);
    let error = cluster.quorate(1, &["restore", text(&file)]).expect_err("the cluster has keys");
    assert!(error.contains("--overwrite"), "{error}");
    cluster.operate(1, &["restore", text(&file), "--overwrite"]);
    client.check(&[("DBSIZE", ":3001\r"), ("GET 7", "$1000")]);
}

#[test]
fn a_backup_is_private_and_touches_no_other_file() {
    let cluster = Cluster::found("private", &[1]);
    let folder = cluster.folder.path().join("backups");
    let (file, other) = (folder.join("shop.monday"), folder.join("shop.part"));
    fs::create_dir(&folder)
        .and_then(|()| fs::write(&other, "mine"))
        .expect("the folder is writable");
    for _ in 0..2 {
        cluster.operate(1, &["backup", text(&file)]);
        assert_eq!(fs::read_to_string(&other).ok().as_deref(), Some("mine"));
        assert_eq!(fs::metadata(&file).expect("it exists").permissions().mode() & 0o777, 0o600);
    }
    assert!(cluster.quorate(1, &["backup", text(&folder)]).is_err());
    assert_eq!(fs::read_dir(&folder).expect("it exists").count(), 2);
}

#[test]
fn commands_give_a_frozen_node_up() {
    let cluster = Cluster::found("frozen", &[1]);
    let folder = tempfile::tempdir().expect("the temporary folder is writable");
    let file = folder.path().join("backup");
    let mut waiting = cluster.command(1, &["members", "add", "2=127.0.0.1:1", "--timeout", "3"]);
    let error = refusal(&mut waiting);
    assert!(error.contains("--timeout") || error.contains("does not answer"), "{error}");
    cluster.signal(1, "STOP");
    std::thread::scope(|scope| {
        for command in [vec!["status"], vec!["backup", text(&file)]] {
            let cluster = &cluster;
            scope.spawn(move || {
                let error = cluster.quorate(1, &command).expect_err("the node is frozen");
                assert!(error.contains("does not answer"), "{error}");
            });
        }
    });
    assert_eq!(fs::read_dir(folder.path()).expect("it exists").count(), 0, "a draft is left");
}

#[test]
fn lists_may_have_spaces_and_an_address_has_no_scheme() {
    let mut cluster = Cluster::plan_founding("lists", &[1, 2]);
    let members = format!("{}, ", cluster.members().replace(',', ", "));
    [1, 2].into_iter().for_each(|id| cluster.set_argument(id, "--members", &members));
    cluster.start_all();
    let mut serve = Command::new(QUORATE);
    serve.args(["serve", "--id=1", "--clients=127.0.0.1:0", "--admin=127.0.0.1:0"]);
    let error = refusal(
        serve.arg("--members=1=http://127.0.0.1:1").arg("--data").arg(cluster.directory(9)),
    );
    assert!(error.contains("an address is no URL"), "{error}");
    let error = refusal(Command::new(QUORATE).args(["status", "--admin=http://127.0.0.1:1/"]));
    assert!(error.contains("an address is no URL"), "{error}");
}

#[test]
fn a_closed_or_stuck_stderr_costs_only_lines() {
    let mut cluster = Cluster::plan_founding("stderr", &[1, 2, 3]);
    let fifo = cluster.folder.path().join("fifo");
    cluster.set_shell(1, "exec 2> >(true); wait $!");
    cluster.set_shell(2, "exec 2>/dev/full");
    // A full pipe that nobody reads.
    let fill = "dd if=/dev/zero of=$F bs=1 oflag=nonblock 2>/dev/null";
    cluster.set_shell(3, &format!("F={}; mkfifo $F; exec 2<>$F; {fill}", text(&fifo)));
    cluster.start_all();
    for id in [1, 2, 3] {
        cluster.operate(id, &["transfer", &id.to_string()]);
        cluster.signal(id, "HUP");
        assert_eq!(Client::new(cluster.port(id)).insist("SET a 1"), "+OK\r\n");
    }
    for id in [1, 2] {
        assert!(cluster.metric(id, "quorate_dropped_log_lines_total") > Some(0.0));
    }
    (1..=3).for_each(|id| cluster.stop(id));
}

#[test]
fn sighup_reloads_certificates_as_an_editor_has_saved_them() {
    if !has_openssl_3() {
        return;
    }
    let mut cluster = Cluster::plan_founding("reload", &[1]);
    let folder = cluster.folder.path().to_owned();
    let issue = || {
        let script = r#"set -e
            new="openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes"
            $new -subj /CN=$RANDOM -keyout authority.key -out authority.pem
            for name in node-1 operator; do
                $new -subj /CN=$name -addext subjectAltName=DNS:$name.reload.quorate -CA authority.pem \
                    -addext basicConstraints=critical,CA:false -CAkey authority.key -keyout $name.key -out $name.pem
            done"#;
        let issued = Command::new("bash").args(["-c", script]).current_dir(&folder).output();
        for name in ["authority.pem", "node-1.pem", "node-1.key", "operator.key"] {
            let pem = fs::read_to_string(folder.join(name)).ok()?.replace('\n', " \r\n");
            fs::write(folder.join(name), format!("\u{feff}{pem}")).ok()?;
        }
        issued.ok().filter(|issued| issued.status.success())
    };
    issue().expect("openssl issues the certificates");
    let files = |name: &str| {
        let names = [
            ("authority", "authority.pem".to_owned()),
            ("certificate", format!("{name}.pem")),
            ("key", format!("{name}.key")),
        ];
        names.map(|(option, file)| format!("--{option}={}", text(&folder.join(file))))
    };
    cluster.add_arguments(1, &files("node-1").each_ref().map(String::as_str));
    cluster.start(1);
    let mut status = Command::new(QUORATE);
    status.args([
        "status",
        "--cluster=reload",
        &format!("--admin=1=127.0.0.1:{}", cluster.admin_port(1)),
    ]);
    status.args(files("operator"));
    let mut is_accepted = || status.output().expect("the program runs").status.success();
    eventually("the node accepts the operator", || is_accepted().then_some(()));

    fs::write(folder.join("node-1.key"), "half a file").expect("the folder is writable");
    cluster.signal(1, "HUP");
    eventually("the node complains", || cluster.log(1).contains("the old one stays").then_some(()));
    eventually("it still accepts the operator", || is_accepted().then_some(()));

    issue().expect("it has worked before");
    assert!(!is_accepted(), "the node has the old authority");
    cluster.signal(1, "HUP");
    eventually("the node accepts the new authority", || is_accepted().then_some(()));
}
