//! No port faces other machines, or other users, without its guard.

use std::fs;
use std::path::Path;
use std::process::{Command, Stdio};

use crate::access::certify_until;
use crate::client::Client;
use crate::cluster::{Cluster, Process, QUORATE, eventually, has, skipped, text};
use crate::other_users::{AS_NOBODY, can_become_nobody};

/// The machine has the address 192.0.2.1, in a network that leads nowhere.
const HOSTS: &str = "127.0.1.1 inner\n192.0.2.1 outer\n127.0.0.1 both\n192.0.2.1 both\n";
const MACHINE: &str =
    "mount --bind hosts /etc/hosts && ip link set lo up && ip address add 192.0.2.1/32 dev lo";
const CLIENT_FLAG: &str = "--trust-client-network";
const PLAIN_FLAG: &str = "--allow-unencrypted-clients";
const NODE_FLAG: &str = "--trust-node-network";

/// A cluster whose folder has a file of hosts. `None` without the right to create namespaces.
fn plan() -> Option<Cluster> {
    let tried = Command::new("unshare").args(["--mount", "--net", "true"]).output();
    if !has("ip", "iproute2") || !tried.is_ok_and(|it| it.status.success()) {
        skipped("this test needs the right to create namespaces");
        return None;
    }

    let cluster = Cluster::plan_founding("exposed", &[1]);
    fs::write(cluster.folder.path().join("hosts"), HOSTS).unwrap();
    Some(cluster)
}

/// Starts a node on a machine of its own, with these flags and `NAME=value` variables. If the node refuses to
/// start, returns its error.
fn try_start(folder: &Path, settings: &str) -> Result<(), String> {
    let mut command = Command::new("unshare");
    command.args(["--mount", "--net", "sh", "-c", &format!("{MACHINE} && exec \"$@\""), "sh"]);
    command.args([QUORATE, "serve", "--id=1", "--data=data", "--cluster=exposed"]);
    command.env_clear().env("PATH", std::env::var_os("PATH").unwrap());
    command.env("QUORATE_MEMBERS", "1=127.0.0.1:7000").current_dir(folder);
    for word in settings.split_whitespace() {
        match word.split_once('=').filter(|_| !word.starts_with('-')) {
            Some((name, value)) => command.env(name, value),
            None => command.arg(word),
        };
    }

    let log = folder.join("log");
    command.stdin(Stdio::null()).stderr(fs::File::create(&log).unwrap());
    let mut node = Process(command.spawn().unwrap());
    let ended = eventually("the node runs or ends", || match node.0.try_wait().unwrap() {
        None => fs::read_to_string(&log).unwrap().contains("the node runs").then_some(None),
        ended => Some(ended),
    });
    drop(node);

    let Some(status) = ended else {
        fs::remove_dir_all(folder.join("data")).unwrap();
        return Ok(());
    };
    let error = fs::read_to_string(log).unwrap();
    assert_eq!(status.code(), Some(2), "{settings}: {error}");
    assert!(!folder.join("data").exists() && !error.contains("s3cret"), "{settings}: {error}");
    Err(error)
}

fn assert_refused(folder: &Path, settings: &str, words: &[&str]) {
    let error = try_start(folder, settings).expect_err(settings);
    assert!(words.iter().all(|it| error.contains(it)), "{settings}: {error}");
}

/// The flags for TLS between nodes.
fn certificates(cluster: &Cluster) -> String {
    let [own, key] = certify_until(cluster, "node-1.exposed.quorate", 2100);
    format!("--authority={own} --certificate={own} --key={key}")
}

/// The flags for TLS for clients.
fn client_certificate(cluster: &Cluster) -> String {
    let [chain, key] = certify_until(cluster, "outer", 2100);
    format!("--clients-certificate={chain} --clients-key={key}")
}

#[test]
fn a_public_port_for_clients_needs_a_password_or_its_flag() {
    let Some(cluster) = plan() else { return };
    let folder = cluster.folder.path();
    let tls = certificates(&cluster);

    for flag in ["--clients", "--sentinel"] {
        for host in ["192.0.2.1", "0.0.0.0", "0", "[::]", "[::ffff:192.0.2.1]", "outer", "both"] {
            let words = [flag, host, "--password-file", CLIENT_FLAG];
            assert_refused(folder, &format!("{flag}={host}:1"), &words);
        }
        for other in [
            NODE_FLAG,
            &tls,
            PLAIN_FLAG,
            &client_certificate(&cluster),
            "QUORATE_TRUST_CLIENT_NETWORK=false",
        ] {
            assert_refused(folder, &format!("{flag}=outer:1 {other}"), &[CLIENT_FLAG]);
        }
    }

    fs::write(folder.join("word"), "s3cret").unwrap();
    fs::write(folder.join("q.toml"), "trust-client-network = true").unwrap();
    let encrypted = format!("--password-file=word {}", client_certificate(&cluster));
    let plain = format!("QUORATE_PASSWORD=s3cret {PLAIN_FLAG}");
    for guard in [&encrypted, &plain, CLIENT_FLAG, "--config=q.toml"] {
        assert_eq!(try_start(folder, &format!("--clients=outer:1 --sentinel=0:2 {guard}")), Ok(()));
    }
}

#[test]
fn a_password_crosses_no_network_unencrypted_without_a_flag() {
    let Some(cluster) = plan() else { return };
    let folder = cluster.folder.path();
    let between_nodes = certificates(&cluster);

    for flag in ["--clients", "--sentinel"] {
        let settings = format!("{flag}=outer:1 QUORATE_PASSWORD=s3cret");
        for other in ["", NODE_FLAG, &between_nodes, "QUORATE_ALLOW_UNENCRYPTED_CLIENTS=false"] {
            let words = [flag, "unencrypted", "--clients-certificate", PLAIN_FLAG];
            assert_refused(folder, &format!("{settings} {other}"), &words);
        }
        for guard in [&client_certificate(&cluster), PLAIN_FLAG, CLIENT_FLAG] {
            assert_eq!(try_start(folder, &format!("{settings} {guard}")), Ok(()));
        }
    }
    assert_eq!(try_start(folder, "--clients=inner:1 QUORATE_PASSWORD=s3cret"), Ok(()));
}

#[test]
fn only_a_public_port_for_clients_without_a_password_gets_a_warning() {
    let Some(cluster) = plan() else { return };
    let folder = cluster.folder.path();

    for (settings, open) in [
        ("--clients=outer:1", Some("--clients outer:1")),
        ("--sentinel=outer:1", Some("--sentinel outer:1")),
        ("--clients=outer:1 QUORATE_PASSWORD=s3cret", None),
        ("--clients=inner:1", None),
    ] {
        assert_eq!(try_start(folder, &format!("{settings} {CLIENT_FLAG}")), Ok(()));
        let log = fs::read_to_string(folder.join("log")).unwrap();
        let warning = log.lines().find(|it| it.contains(" WARN ") && it.contains("OPEN: "));
        assert_eq!(warning.is_some(), open.is_some(), "{settings}: {log}");
        assert!(warning.zip(open).is_none_or(|(line, port)| line.contains(port)), "{log}");
    }
}

#[test]
fn each_refused_port_has_one_line_with_the_flags_that_it_lacks() {
    let Some(cluster) = plan() else { return };
    let folder = cluster.folder.path();

    let error =
        try_start(folder, "--clients=outer:1 --admin=outer:2 --listen=outer:3").unwrap_err();
    let [clients, admin, nodes] = Vec::from_iter(error.lines())[..] else { panic!("{error}") };
    assert!(admin.contains("--admin outer:2") && nodes.contains("--listen outer:3"), "{error}");
    let choice =
        format!("with --clients-certificate and --clients-key. Or set {CLIENT_FLAG} instead");
    assert!(clients.contains(&choice), "{error}");

    let error = try_start(folder, &format!("--clients=outer:1 {PLAIN_FLAG}")).unwrap_err();
    assert!(error.lines().count() == 1 && !error.contains("--clients-certificate"), "{error}");
}

#[test]
fn no_flag_makes_a_password_optional() {
    for flag in [PLAIN_FLAG, CLIENT_FLAG] {
        let mut cluster = Cluster::plan_founding("trusted", &[1]);
        cluster.set_shell(1, "export QUORATE_PASSWORD=word");
        cluster.add_arguments(1, &[flag]);
        cluster.start_all();
        Client::new(cluster.port(1)).check(&[("GET a", "-NOAUTH"), ("AUTH word", "+OK")]);
    }
}

#[test]
fn a_public_port_for_nodes_needs_tls_or_its_flag() {
    let Some(cluster) = plan() else { return };
    let folder = cluster.folder.path();
    let tls = certificates(&cluster);

    for settings in [
        "--members=1=192.0.2.1:7000",
        "--members=1=outer:7000",
        "--listen=0.0.0.0:7000",
        "--members=1=127.0.0.1:7000,2=outer:7001",
        "--members=1=outer:7000 --listen=127.0.0.1:7000",
    ] {
        let wrong_guards = format!("{settings} QUORATE_PASSWORD=s3cret {CLIENT_FLAG}");
        assert_refused(folder, &wrong_guards, &["--authority", NODE_FLAG]);
        for guard in [NODE_FLAG, "QUORATE_TRUST_NODE_NETWORK=true", &tls] {
            assert_eq!(try_start(folder, &format!("{settings} {guard}")), Ok(()));
        }
    }
    assert_refused(folder, "--listen=[::]:7000 --clients=0:1", &[NODE_FLAG, CLIENT_FLAG]);
}

#[test]
fn a_public_port_for_operators_needs_tls_whatever_else_is_set() {
    let Some(cluster) = plan() else { return };
    let folder = cluster.folder.path();

    let settings = format!("--admin=outer:1 QUORATE_PASSWORD=s3cret {CLIENT_FLAG} {NODE_FLAG}");
    assert_refused(folder, &settings, &["--admin outer:1 (192.0.2.1)", "without certificates"]);
    assert_eq!(try_start(folder, &format!("--admin=outer:1 {}", certificates(&cluster))), Ok(()));
}

#[test]
fn loopback_and_the_port_for_monitoring_need_no_guard() {
    let Some(cluster) = plan() else { return };
    let has_ipv6 = Path::new("/proc/net/if_inet6").exists();

    for host in ["127.0.0.9", "inner", "[::1]", "[::ffff:127.0.0.1]"] {
        let ports =
            format!("--clients={host}:1 --sentinel={host}:2 --admin={host}:3 --monitor=0:4");
        if has_ipv6 || !host.starts_with('[') {
            let settings = format!("{ports} --members=1={host}:5,2={host}:6");
            assert_eq!(try_start(cluster.folder.path(), &settings), Ok(()));
        }
    }
}

#[test]
fn the_refusal_names_a_misspelt_or_empty_variable_without_its_value() {
    let Some(cluster) = plan() else { return };
    let folder = cluster.folder.path();

    for (variable, verdict, remedy) in [
        ("QUORATE_PASWORD=s3cret", "QUORATE_PASWORD sets nothing", "to QUORATE_PASSWORD"),
        ("QUORAT_PASSWORD=s3cret", "QUORAT_PASSWORD sets nothing", CLIENT_FLAG),
        ("QUORATE_password=s3cret", "QUORATE_password sets nothing", "to QUORATE_PASSWORD"),
        ("REDIS_PASSWORD=s3cret", "REDIS_PASSWORD sets nothing", CLIENT_FLAG),
        (
            "QUORATE_TRUST_CLIENTS_NETWORK=true",
            "QUORATE_TRUST_CLIENTS_NETWORK sets nothing",
            "to QUORATE_TRUST_CLIENT_NETWORK",
        ),
        ("QUORATE_PASSWORD=", "QUORATE_PASSWORD is empty", CLIENT_FLAG),
        ("QUORATE_PASSWORD_FILE=", "QUORATE_PASSWORD_FILE is empty", CLIENT_FLAG),
    ] {
        let error = try_start(folder, &format!("--clients=outer:1 {variable}")).unwrap_err();
        let refusal = &error[error.rfind("error: ").unwrap()..];
        assert!(refusal.lines().last().unwrap().contains(verdict), "{error}");
        assert!(refusal.lines().next().unwrap().contains(remedy), "{error}");
        assert!(!refusal.contains("QUORATE_MEMBERS"), "{error}");
    }
}

#[test]
fn a_node_on_loopback_deals_with_a_new_member_elsewhere_only_with_its_flag() {
    for flags in [&[][..], &[NODE_FLAG]] {
        let Some(mut cluster) = plan() else { return };
        let wrapper = format!(r#"unshare --mount --net sh -c '{MACHINE} && exec "$@"' sh"#);
        let folder = text(cluster.folder.path()).to_owned();
        cluster.set_shell(1, &format!("cd {folder}; set -- {wrapper} \"$@\""));
        cluster.add_arguments(1, flags);
        cluster.start(1);
        cluster.init_inside(1);

        let enter = format!("--net=/proc/{}/ns/net", cluster.process_id(1));
        cluster.plan(2);
        cluster.set_shell(2, &format!("set -- nsenter {enter} \"$@\""));
        cluster.set_argument(2, "--members", "2=192.0.2.1:7000");
        cluster.add_arguments(2, &[NODE_FLAG]);
        cluster.start(2);

        let add = cluster.command(1, &["members", "add", "2=192.0.2.1:7000"]);
        let mut inside = Command::new("nsenter");
        inside.args([&enter, QUORATE]).args(add.get_args());
        eventually("the change ends as the flags say", || {
            let output = inside.output().unwrap();
            assert!(!(flags.is_empty() && output.status.success()), "node 2 was added");

            let error = String::from_utf8_lossy(&output.stderr);
            let is_refused = error.contains("is no loopback address") && error.contains(NODE_FLAG);
            if flags.is_empty() { is_refused } else { output.status.success() }.then_some(())
        });
    }
}

#[test]
fn a_node_with_a_password_refuses_the_node_of_another_user_unless_it_trusts_the_network() {
    if !can_become_nobody() {
        return;
    }

    let mut cluster = Cluster::plan_founding("users", &[1, 2]);
    cluster.set_shell(1, "export QUORATE_PASSWORD=word");
    cluster.set_shell(2, &format!("set -- {AS_NOBODY} \"$@\""));
    cluster.start(1);
    cluster.start(2);

    let reason = "belongs to the user 65534";
    eventually("node 1 refuses to talk to node 2", || {
        cluster.status(1)["unreachable"]["2"].as_str()?.find(reason)
    });
    eventually("node 1 refuses to listen to node 2", || {
        cluster
            .log(1)
            .lines()
            .position(|it| it.contains("refused a connection") && it.contains(reason))
    });
    assert_eq!(cluster.status(2)["missing_founders"], serde_json::json!([1]));

    cluster.stop(1);
    cluster.add_arguments(1, &[NODE_FLAG]);
    cluster.start(1);
    cluster.init(1);
    cluster.wait_until_ready(2);
}
