//! What programs may rely on: every line of `fixtures/interface.txt` must stay true.

use std::fs;
use std::path::Path;
use std::process::Command;

use serde_json::Value;

use crate::client::Client;
use crate::cluster::{Cluster, QUORATE, eventually, text};
use crate::facts::{Facts, fields, flags, hold};

const RECORDED: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/fixtures/interface.txt");

#[test]
fn nothing_that_a_release_offered_is_removed_or_renamed() {
    hold(Path::new(RECORDED), QUORATE, offered);
}

fn offered(program: &Path, questions: &[&str]) -> Facts {
    let (mut cluster, mut facts) = (Cluster::found_with(program, "interface", &[1]), Facts::new());
    cluster.use_operator(program);
    flags(program, "quorate", &mut facts);
    outputs(&mut cluster, program, &mut facts);
    for question in questions {
        let answer = match question.split_once(' ') {
            Some(("redis", requests)) => last_reply(&cluster, requests),
            Some(("route", request)) => status(&cluster, request, &mut facts),
            Some(("exit", arguments)) => exit_code(&cluster, arguments),
            _ => continue,
        };
        facts.insert(format!("{question} -> {answer}"));
    }
    cluster.stop(1);
    settings(&mut cluster, program, &mut facts);
    for command in ["recover backup --id=1 --cluster=interface --yes", "forget 2"] {
        let mut run = Command::new(program);
        run.args(command.split(' ')).args(["--data=1", "--json"]).current_dir(&cluster.folder);
        let output = run.output().expect("the program runs").stdout;
        let (name, result) = (command.split(' ').next(), serde_json::from_slice(&output));
        let path = format!("json {} ", name.unwrap_or_default());
        fields(&path, &result.expect("it is JSON"), &mut facts);
    }
    // Whether the leader has noticed a lost node yet depends on time.
    facts.retain(|fact| !fact.contains(".unreachable.ID"));
    facts
}

/// The flags that are also keys of the configuration file and variables, and the fields of a log line.
fn settings(cluster: &mut Cluster, program: &Path, facts: &mut Facts) {
    let flags = facts.iter().filter(|fact| fact.starts_with("flag "));
    let names = flags.filter_map(|fact| fact.split_once(" --")?.1.split(' ').next());
    let names: Facts = names.chain(["no-such-flag"]).map(str::to_owned).collect();
    for key in names.iter().flat_map(|name| [name.clone(), name.replace('-', "_")]) {
        let file = cluster.folder.path().join("settings.toml");
        fs::write(&file, format!("{key} = 1")).expect("the folder is writable");
        // The command line overrides each key that this command has. It fails later, with 1.
        let mut forget = Command::new(program);
        forget.args("forget 9 --data=none --json --log=warn --log-format=text".split(' '));
        let output = forget.arg("--config").arg(file).current_dir(&cluster.folder).output();
        if output.expect("the program runs").status.code() == Some(1) {
            facts.insert(format!("key {key}"));
        }
    }

    // An empty variable sets nothing, and the node warns of each unknown one.
    let variable = |name: &String| format!("QUORATE_{}", name.to_uppercase().replace('-', "_"));
    let variables: Vec<String> = names.iter().map(variable).collect();
    let exports = format!("export {}= QUORATE_PASSWORD=secret", variables.join("= "));
    cluster.set_shell(1, &format!("{exports} QUORATE_LOG_FORMAT=json"));
    cluster.start(1);
    cluster.wait_until_ready(1);
    let reply = last_reply(cluster, "PING");
    facts.extend((reply == "-NOAUTH").then(|| "variable QUORATE_PASSWORD".to_owned()));
    cluster.stop(1);
    let log = cluster.log(1);
    let lines = log.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok());
    let warnings: Vec<Value> = lines.filter(|line| line["variable"].is_string()).collect();
    warnings.iter().for_each(|line| fields("json log ", line, facts));
    let known = variables.iter().filter(|name| warnings.iter().all(|it| it["variable"] != **name));
    facts.extend(known.map(|name| format!("variable {name}")));
    for control in ["key no-such-flag", "variable QUORATE_NO_SUCH_FLAG"] {
        assert!(!facts.contains(control), "this test takes anything for a setting: {control}");
    }
}

/// The JSON fields of the operator's commands, the lines of `INFO`, and the metrics.
fn outputs(cluster: &mut Cluster, program: &Path, facts: &mut Facts) {
    let (two, file) = (cluster.plan(2), cluster.folder.path().join("backup"));
    cluster.use_program(2, program);
    cluster.start(2);
    for command in [
        &["backup", text(&file)][..],
        &["restore", text(&file)],
        &["transfer", "1"],
        &["snapshot"],
        &["members", "add", "--learner", &two],
    ] {
        fields(&format!("json {} ", command[0]), &cluster.operate(1, command), facts);
    }
    cluster.wait_until_ready(2);
    for command in [&["may-stop", "2"][..], &["readmit", "1", "--yes"]] {
        fields(&format!("json {} ", command[0]), &cluster.operate(1, command), facts);
    }
    cluster.lose(2);
    // This field appears only once a link has been down for some seconds.
    eventually("the node reports the link", || cluster.status(1).get("troubles").map(drop));
    fields("json status ", &cluster.operate(1, &["status"]), facts);

    let info = Client::new(cluster.port(1)).call("INFO");
    let names = info.lines().filter_map(|line| line.split_once(':'));
    facts.extend(names.map(|(name, _)| format!("info {name}")));
    let metrics = cluster.http_get(1, "/metrics").expect("the node answers");
    for line in metrics.lines() {
        if let Some(metric) = line.strip_prefix("# TYPE ") {
            facts.insert(format!("metric {metric}"));
        } else if let Some((series, _)) = line.split_once('}').filter(|_| !line.starts_with('#')) {
            let (name, labels) = series.split_once('{').expect("labels are in braces");
            // Of the labels that hold a number, only the name is promised.
            facts.extend(labels.split(',').map(|label| match label.split_once('=') {
                Some((label @ ("node" | "peer" | "le"), _)) => format!("label {name} {label}"),
                _ => format!("label {name} {label}"),
            }));
        }
    }
}

/// The first line of the reply to the last request. Digits of numbers and lengths vary.
fn last_reply(cluster: &Cluster, requests: &str) -> String {
    let mut client = Client::new(cluster.port(1));
    let replies: Vec<String> = requests.split("; ").map(|request| client.call(request)).collect();
    let first = replies.last().and_then(|reply| reply.split_whitespace().next());
    first.unwrap_or_default().trim_end_matches(|it: char| it.is_ascii_digit()).to_owned()
}

/// The HTTP status of `METHOD PATH [BODY]`. The JSON fields of the answer go to `facts`.
fn status(cluster: &Cluster, request: &str, facts: &mut Facts) -> String {
    let mut parts = request.splitn(3, ' ');
    let [method, path, body] = [(); 3].map(|()| parts.next().unwrap_or_default());
    let body = match body.strip_prefix('@') {
        Some(file) => fs::read(cluster.folder.path().join(file)).expect("the test has written it"),
        None => body.into(),
    };
    let answer = cluster.http(1, &format!("{method} {path}"), "127.0.0.1", &body);
    let answer = answer.expect("the node answers");
    let status = answer.split(' ').nth(1).unwrap_or_default();
    if let Some(json) = answer.split_once("\r\n\r\n").and_then(|(_, it)| it.parse().ok()) {
        fields(&format!("json {method} {path} {status} "), &json, facts);
    }
    status.to_owned()
}

/// The exit code of `[VARIABLE=VALUE…] ARGUMENTS`.
fn exit_code(cluster: &Cluster, arguments: &str) -> String {
    let (variables, words): (Vec<_>, Vec<_>) =
        arguments.split(' ').partition(|word| word.starts_with("QUORATE_"));
    let mut command = cluster.command(1, &words);
    let output = command.envs(variables.iter().filter_map(|it| it.split_once('='))).output();
    output.expect("the program runs").status.code().map_or_else(String::new, |it| it.to_string())
}
