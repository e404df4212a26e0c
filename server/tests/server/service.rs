//! The node as a service: its settings, its logs, its exit codes, and the files in `server/deploy`.

use std::os::unix::fs::MetadataExt;
use std::process::{Command, Stdio};

use serde_json::Value;

use crate::client::Client;
use crate::cluster::{Cluster, QUORATE, eventually, free_port, has, has_openssl_3, text};

const DEPLOY: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/deploy");

fn deployed(name: &str) -> String {
    std::fs::read_to_string(format!("{DEPLOY}/{name}")).expect("the file exists")
}

#[test]
fn a_flag_overrides_a_variable_and_that_overrides_the_file() {
    let mut cluster = Cluster::plan_founding("settings", &[1]);
    let file = cluster.folder.path().join("quorate.toml");
    let settings = "\u{feff}id = 9\r\nmax_memory = 1_000\r\nlog-format = 'json'\r\njoin = false\r\nelection-timeout = '3s'\r\n";
    std::fs::write(&file, settings).expect("the folder is writable");
    for (variables, expected) in
        [("", 1_000.0), ("QUORATE_MAX_MEMORY=2k QUORATE_ID=8 QUORATE_VERSION=a", 2_000.0)]
    {
        cluster.set_shell(1, &format!("export QUORATE_CONFIG={} {variables}", text(&file)));
        cluster.start_all();
        assert_eq!(cluster.metric(1, r#"quorate_max_memory_bytes{node="1"}"#), Some(expected));
        cluster.stop(1);
    }
    cluster.set_argument(1, "--cluster", "another");
    cluster.start(1);
    assert!(!cluster.ends(1));
    let parse = |line| serde_json::from_str(line).unwrap_or_else(|_| panic!("no JSON: {line}"));
    let log = cluster.log(1);
    let lines: Vec<Value> = log.lines().map(parse).collect();
    assert!(lines.iter().any(|line| line["message"] == "the node runs" && line["node"] == 1));
    assert_eq!(lines[0]["file"], text(&file), "{log}");
    let is_warned = |name| lines.iter().any(|line| line["variable"] == name);
    assert!(
        is_warned("QUORATE_VERSION") && !is_warned("QUORATE_ID") && !is_warned("QUORATE_CONFIG")
    );
    assert_eq!(lines[lines.len() - 1]["level"], "ERROR");
}

#[test]
fn only_a_node_logs_its_error_as_json() {
    let folder = tempfile::tempdir().expect("the temporary folder is writable");
    let settings = "log-format = 'json'\nid = 1\ndata = 'data'\nmembers = '1=127.0.0.1:0'\n\
                    clients = '0.0.0.0:0'\nadmin = '127.0.0.1:0'\nlisten = '0.0.0.0:0'";
    std::fs::write(folder.path().join("q.toml"), settings).expect("the folder is writable");
    let error_of = |name| {
        let mut command = Command::new(QUORATE);
        let output = command.args([name, "--config", "q.toml"]).current_dir(&folder).output();
        String::from_utf8(output.expect("the program runs").stderr).expect("it is text")
    };

    let error = error_of("status");
    assert!(error.starts_with("error: cannot reach the node"), "{error}");
    let parse = |line| serde_json::from_str::<Value>(line).expect("each line is an object");
    let log = error_of("serve");
    let levels = Vec::from_iter(log.lines().map(|line| parse(line)["level"].take()));
    assert_eq!(levels, ["INFO", "ERROR"], "{log}");
}

#[test]
fn a_wrong_setting_is_named_with_its_line_and_exits_with_2() {
    let folder = tempfile::tempdir().expect("the temporary folder is writable");
    for (settings, variable, expected) in [
        ("id = 1\n\nmax-memroy = 1", "", "q.toml, line 3: unknown key. Did you mean `max-memory`?"),
        (
            "id = 1\nclients = 'nowhere'",
            "",
            "q.toml, line 2: invalid value for `clients`: write HOST:PORT",
        ),
        ("id = [1, 2]", "", "line 1: `id` takes one value"),
        ("\njoin = 'perhaps'", "", "line 2: `join` must be true or false"),
        ("\npassword = s3cret", "", "q.toml, line 2: "),
        ("password = 's3cret'", "", "password-file"),
        ("max-memory = 1\nmax_memory = 2", "", "line 2: `max-memory` is set twice"),
        ("", "1000", "QUORATE_HEARTBEAT: invalid value for `heartbeat`: write a time"),
        ("id = 1", "", "--data"),
        ("id = 1\ndata = 'd'\nmembers = { 1 = '127.0.0.1:0' }", "900ms", "at most half"),
        ("id = 2\ndata = 'd'\nmembers = { 1 = '127.0.0.1:0' }", "", "2 is not in --members"),
        ("id = 1\ndata = 'd'\nmembers = '1=127.0.0.1:0,1=127.0.0.2:0'", "", "1 is listed twice"),
        ("id = 1\ndata = 'd'\nmembers = '1=127.0.0.1:0'\ncluster = 'Shop'", "", "letters a-z"),
        (
            "id = 1\nscrub-period = '30M'",
            "",
            "line 2: invalid value for `scrub-period`: the unit `M`",
        ),
        ("```toml\nid = 1\n```", "", "line 1: delete this fence"),
        ("id = 1\nport = 6380", "", "line 2: `port` is only for `quorate dev`"),
        ("\nid =\u{a0}1", "", "a no-break space, U+00A0"),
        ("cluster = \u{201c}shop\u{201d}", "", "a curly quote, U+201C"),
    ] {
        std::fs::write(folder.path().join("q.toml"), settings).expect("the folder is writable");
        let mut command = Command::new(QUORATE);
        command
            .args(["serve", "--config", "q.toml"])
            .env("QUORATE_HEARTBEAT", variable)
            .current_dir(&folder);
        let output = command.output().expect("the program runs");
        let error = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.code() == Some(2) && error.contains(expected), "{settings}: {error}");
        assert!(!error.contains("s3cret"), "{error}");
    }
}

/// The unit in `deploy` restarts a node after any other failure. A missing file may still be mounted.
#[test]
fn a_start_that_no_restart_can_repair_exits_with_2() {
    let folder = tempfile::tempdir().expect("the temporary folder is writable");
    for (variable, value, code, expected) in [
        ("QUORATE_ADMIN", "0.0.0.0:0", 2, "without certificates"),
        ("QUORATE_MEMBERS", "1=127.0.0.1:0,2=127.0.0.1:0", 2, "the same address"),
        ("QUORATE_CLOCK_DRIFT", "999999", 2, "--clock-drift"),
        ("QUORATE_PASSWORD", "one\ntwo\nthree", 2, "has 3 passwords, but at most 2 are allowed"),
        ("QUORATE_PASSWORD", "", 2, "no valid password"),
        ("QUORATE_PASSWORD_FILE", "missing", 1, "cannot read the password file"),
    ] {
        let mut command = Command::new(QUORATE);
        command.args("serve --id 1 --data data --clients 127.0.0.1:0".split(' '));
        command.env("QUORATE_ADMIN", "127.0.0.1:0").env("QUORATE_MEMBERS", "1=127.0.0.1:0");
        let output = command.env(variable, value).current_dir(&folder).output();
        let output = output.expect("the program runs");
        let error = String::from_utf8_lossy(&output.stderr);
        assert_eq!(output.status.code(), Some(code), "{variable}: {error}");
        assert!(error.contains(expected), "{variable}: {error}");
        assert!(!folder.path().join("data").exists(), "{variable} has left a directory");
    }
}

#[test]
fn the_example_configuration_runs_a_node_with_every_metric_of_the_alerts() {
    let mut cluster = Cluster::plan_founding("example", &[1]);
    let folder = text(cluster.folder.path()).to_owned();
    let monitor = free_port();
    if !(has_openssl_3() && has("redis-cli", "redis-tools")) {
        return;
    }
    let mut certify = Command::new(format!("{DEPLOY}/quorate-certify"));
    certify.args(["example", "node-1", "clients=127.0.0.1"]).current_dir(&folder);
    assert!(certify.status().expect("it runs").success());
    for made in ["authority.pem", "node-1.pem", "node-1.key", "clients.pem", "clients.key"] {
        let installed = format!("{folder}/{}", made.replace("-1", ""));
        std::fs::copy(format!("{folder}/example/{made}"), installed).expect("it was made");
    }
    let authority = format!("{folder}/authority.pem");
    // The flags of the test replace the file's addresses.
    let file = format!("{folder}/quorate.toml");
    let settings = deployed("quorate.toml").replace("/etc/quorate", &folder);
    for (name, content) in [(&file, &settings[..]), (&format!("{folder}/password"), "word")] {
        std::fs::write(name, content).expect("the folder is writable");
    }
    cluster.add_arguments(1, &["--config", &file, "--monitor", &format!("127.0.0.1:{monitor}")]);
    cluster.start(1);

    // With the flag, the harness adds the node's id to its address.
    cluster.operate(1, &["init", "--config", &file, "--authority", &authority]);
    assert!(!Client::new(cluster.port(1)).try_call("AUTH word").is_ok_and(|it| it == "+OK\r\n"));
    let set = |password: &str| {
        let mut client = Command::new("redis-cli");
        client.args(["--tls", "--cacert", &authority, "-p", &cluster.port(1).to_string()]);
        let output = client.args(["set", "a", "1"]).env("REDISCLI_AUTH", password).output();
        String::from_utf8(output.expect("it runs").stdout).expect("it prints text")
    };
    assert!(set("wrong").starts_with("NOAUTH"));
    eventually("a client writes over TLS", || (set("word") == "OK\n").then_some(()));

    let mut scraper = Client::new(monitor);
    scraper.send("GET /metrics HTTP/1.0\r\n\r\n");
    let metrics = std::io::read_to_string(scraper.stream()).expect("the node answers");
    let alerts = deployed("alerts.yml");
    let words = alerts.split(|it: char| !it.is_ascii_alphanumeric() && it != '_');
    // `access.rs` looks for the metrics of certificates.
    for metric in words.filter(|word| word.starts_with("quorate_") && !word.contains("certificate"))
    {
        assert!(metrics.contains(&format!("\n{metric}{{")), "the node has no {metric}");
    }

    if has("systemd-analyze", "systemd") {
        let unit = cluster.folder.path().join("quorate.service");
        std::fs::write(
            &unit,
            deployed("quorate.service").replace("/usr/local/bin/quorate", QUORATE),
        )
        .expect("the folder is writable");
        let output = Command::new("systemd-analyze")
            .arg("verify")
            .arg(unit)
            .output()
            .expect("it is installed");
        let problems = String::from_utf8_lossy(&output.stderr);
        assert!(!problems.contains("quorate.service"), "{problems}");
    }
}

#[test]
fn the_script_for_certificates_keeps_its_authority_and_hides_its_keys() {
    if !has_openssl_3() {
        return;
    }
    let folder = tempfile::tempdir().expect("the temporary folder is writable");
    let certify = |words: &str| {
        let mut script = Command::new(format!("{DEPLOY}/quorate-certify"));
        script.args(words.split(' ')).current_dir(&folder).output().expect("it runs").status.code()
    };
    let path = |name: &str| folder.path().join("shop").join(name);
    let files =
        || ["authority.pem", "node-1.pem", "node-1.key"].map(|it| std::fs::read(path(it)).ok());

    assert_eq!(["../shop", "shop node1", "shop authority"].map(certify), [Some(2); 3]);
    assert_eq!(certify("shop node-1"), Some(0));
    let first = files();
    assert_eq!((certify("shop node-2 operator"), files()), (Some(0), first.clone()));
    for key in ["authority.key", "node-2.key", "operator.key"] {
        assert_eq!(std::fs::metadata(path(key)).expect("it exists").mode() & 0o077, 0);
    }

    let mut inside = Command::new(format!("{DEPLOY}/quorate-certify"));
    let inside = inside.args(["shop", "operator"]).current_dir(path("")).output().expect("it runs");
    assert_eq!((inside.status.code(), path("shop").exists()), (Some(1), false));

    std::fs::remove_file(path("authority.key")).expect("it exists");
    assert_eq!((certify("shop node-1"), files()), (Some(1), first));
}

#[test]
fn the_certificate_for_clients_names_its_hosts_and_admits_no_operator() {
    if !has_openssl_3() {
        return;
    }
    let folder = tempfile::tempdir().expect("the temporary folder is writable");
    let run = |program: &str, words: &str| {
        let mut command = Command::new(program);
        command.args(words.split(' ')).current_dir(&folder).output().expect("it runs").status.code()
    };
    let certify = |name| run(&format!("{DEPLOY}/quorate-certify"), &format!("shop {name}"));
    let verifies = |demand: &str| {
        let words =
            format!("verify -x509_strict -CAfile shop/authority.pem {demand} shop/clients.pem");
        run("openssl", &words) == Some(0)
    };

    assert_eq!(["clients", "clients=", "clients=a,,b", "clients=a/b"].map(certify), [Some(2); 4]);
    assert_eq!(certify("clients=10.0.0.1,db.example,::1,1st.example"), Some(0));
    for host in ["ip 10.0.0.1", "ip ::1", "hostname db.example", "hostname 1st.example"] {
        assert!(verifies(&format!("-purpose sslserver -verify_{host}")), "{host}");
    }
    for demand in ["-verify_ip 10.0.0.2", "-verify_hostname other.example", "-purpose sslclient"] {
        assert!(!verifies(demand), "{demand}");
    }
}

#[test]
fn a_command_whose_reader_has_gone_ends_with_success() {
    let cluster = Cluster::found("pipe", &[1]);
    for arguments in [&["status"][..], &["status", "--watch"]] {
        let (reader, writer) = std::io::pipe().expect("the system has pipes");
        drop(reader);
        let output = cluster.command(1, arguments).stdout(writer).stderr(Stdio::piped()).output();
        let output = output.expect("the program runs");
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    }
}

#[test]
fn a_node_answers_probes_and_signals_during_a_long_start() {
    let mut cluster = Cluster::plan_founding("starting", &[1]);
    cluster.add_arguments(1, &["--clock-drift", "500", "--election-timeout", "60s"]);
    cluster.start(1);
    eventually("the node runs", || cluster.log(1).contains("the node runs").then_some(()));
    cluster.stop(1);
    // With leases and a shorter timeout, a node first waits until its last promise has ended.
    cluster.set_argument(1, "--election-timeout", "1s");
    cluster.start(1);
    let status = |path| {
        let mut probe =
            eventually("the node listens", || Client::try_new(cluster.admin_port(1)).ok());
        probe.send(format!("GET {path} HTTP/1.1\r\nHost: localhost\r\n\r\n"));
        probe.reply()[9..12].to_owned()
    };
    assert_eq!(["/health", "/ready"].map(status), ["200", "503"]);
    cluster.stop(1);
    assert_eq!(cluster.log(1).matches("the node runs").count(), 1, "the start has ended first");
}

#[test]
fn paths_sizes_and_passwords_are_taken_as_people_type_them() {
    let mut cluster = Cluster::plan_founding("typed", &[1]);
    let home = cluster.folder.path().to_owned();
    for (name, content) in
        [("q.toml", "max-memory = '1.5Gi'\npassword-file = '~/word'"), ("word", "s3cret \n")]
    {
        std::fs::write(home.join(name), content).expect("the folder is writable");
    }
    cluster
        .set_shell(1, &format!("cd {0}; export HOME={0} QUORATE_CONFIG='~/q.toml'", text(&home)));
    cluster.set_argument(1, "--data", "~/data");
    cluster.give_password(1, "s3cret");
    cluster.start_all();
    assert!(home.join("data/node").exists() && !home.join("~").exists());
    assert_eq!(cluster.metric(1, "quorate_max_memory_bytes"), Some(1_610_612_736.0));
    Client::new(cluster.port(1)).check(&[("AUTH s3cret", "+OK"), ("AUTH \"s3cret \"", "+OK")]);
    assert!(cluster.log(1).contains("ends with a space"));
}

#[test]
fn dev_ignores_the_port_that_kubernetes_sets_for_a_service() {
    let folder = tempfile::tempdir().expect("the temporary folder is writable");
    // The file's port counts instead. It is too high, so the command ends before it listens.
    std::fs::write(folder.path().join("q.toml"), "port = 65000").expect("the folder is writable");
    let mut dev = Command::new(QUORATE);
    dev.args(["dev", "--config", "q.toml"]).env("QUORATE_PORT", "tcp://127.0.0.1:6379");
    let output = dev.current_dir(&folder).output().expect("the program runs");
    let error = String::from_utf8_lossy(&output.stderr);
    assert!(error.contains("the port is too high"), "{error}");
}
