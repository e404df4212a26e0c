//! What programs may rely on: every line of `fixtures/interface.txt` must stay true.

use std::collections::BTreeSet;
use std::fs;
use std::io::Write;
use std::process::Command;

use serde_json::Value;

use crate::client::Client;
use crate::cluster::{Cluster, QUORATE, text};

const RECORDED: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/fixtures/interface.txt");

type Facts = BTreeSet<String>;

#[test]
fn nothing_that_a_release_offered_is_removed_or_renamed() {
    let recorded = fs::read_to_string(RECORDED).expect("the file exists");
    let (mut cluster, mut facts) = (Cluster::found("interface", &[1]), Facts::new());
    flags(&[], &mut facts);
    outputs(&mut cluster, &mut facts);
    for line in recorded.lines() {
        let (question, _) = line.split_once(" -> ").unwrap_or_default();
        let answer = match question.split_once(' ') {
            Some(("redis", requests)) => last_reply(&cluster, requests),
            Some(("route", request)) => status(&cluster, request),
            Some(("exit", arguments)) => exit_code(&cluster, arguments),
            _ => continue,
        };
        facts.insert(format!("{question} -> {answer}"));
    }
    cluster.stop(1);
    let (data, file) = (cluster.directory(1), cluster.folder.path().join("recovered"));
    let mut recover = Command::new(QUORATE);
    recover.args(["recover", text(&file), "--id=1", "--cluster=interface", "--yes", "--json"]);
    let output = recover.arg("--data").arg(data).output().expect("the program runs").stdout;
    fields("json recover ", &serde_json::from_slice(&output).expect("it is JSON"), &mut facts);

    let gone: Vec<&str> = recorded.lines().filter(|line| !facts.remove(*line)).collect();
    assert!(gone.is_empty(), "no longer true: {gone:#?}\nnot recorded: {facts:#?}");
    if std::env::var_os("QUORATE_RECORD").is_some() {
        let mut file = fs::File::options().append(true).open(RECORDED).expect("it is writable");
        facts.iter().for_each(|fact| writeln!(file, "{fact}").expect("it is writable"));
    }
}

/// The flags of this command and of its subcommands, with their defaults.
fn flags(command: &[&str], facts: &mut Facts) {
    let help = Command::new(QUORATE).args(command).arg("-h").env("COLUMNS", "999").output();
    let help = String::from_utf8(help.expect("the program runs").stdout).expect("it prints text");
    let name = [&["quorate"], command].concat().join(" ");
    let (mut section, mut flag) = ("", "");
    for line in help.lines().filter(|line| !line.is_empty()) {
        let mut words = line.split_whitespace();
        let indent = line.len() - line.trim_start().len();
        match (section, indent) {
            (_, 0) => section = line,
            ("Commands:", 2) => match words.next() {
                Some("help") | None => {}
                Some(inner) => flags(&[command, &[inner]].concat(), facts),
            },
            ("Arguments:", 2) => facts.extend(words.next().map(|it| format!("flag {name} {it}"))),
            ("Options:", 2 | 6) => {
                flag = words.find(|word| word.starts_with("--")).unwrap_or_default();
                let takes_value = words.next().is_some_and(|word| word.starts_with('<'));
                let value = if takes_value { " VALUE" } else { "" };
                facts.insert(format!("flag {name} {flag}{value}"));
            }
            _ => {}
        }
        if let Some((_, default)) = line.split_once("[default: ") {
            facts.insert(format!("default {name} {flag} {}", default.trim_end_matches(']')));
        }
    }
}

/// The JSON fields of the operator's commands, the lines of `INFO`, and the metrics.
fn outputs(cluster: &mut Cluster, facts: &mut Facts) {
    let (two, file) = (cluster.join(2), cluster.folder.path().join("backup"));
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
    cluster.lose(2);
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

/// The path and the type of each value. `ID` stands for a node's number.
fn fields(path: &str, value: &Value, facts: &mut Facts) {
    let kind = match value {
        Value::Object(object) => {
            for (name, value) in object {
                let name = if name.parse::<u64>().is_ok() { "ID" } else { name };
                // Whether the leader has noticed a lost node yet depends on time.
                if !path.ends_with("node.unreachable") {
                    fields(&format!("{path}.{name}"), value, facts);
                }
            }
            "object"
        }
        Value::Array(_) => "array",
        Value::Bool(_) => "boolean",
        Value::Number(_) => "number",
        Value::String(_) => "string",
        Value::Null => "null",
    };
    facts.insert(format!("{path} {kind}"));
}

/// The first line of the reply to the last request. Digits of numbers and lengths vary.
fn last_reply(cluster: &Cluster, requests: &str) -> String {
    let mut client = Client::new(cluster.port(1));
    let replies: Vec<String> = requests.split("; ").map(|request| client.call(request)).collect();
    let first = replies.last().and_then(|reply| reply.split_whitespace().next());
    first.unwrap_or_default().trim_end_matches(|it: char| it.is_ascii_digit()).to_owned()
}

/// The HTTP status of `METHOD PATH [BODY]`.
fn status(cluster: &Cluster, request: &str) -> String {
    let mut parts = request.splitn(3, ' ');
    let [method, path, body] = [(); 3].map(|()| parts.next().unwrap_or_default());
    let answer = cluster.http(1, &format!("{method} {path}"), "127.0.0.1", body.as_bytes());
    answer.expect("the node answers").split(' ').nth(1).unwrap_or_default().to_owned()
}

fn exit_code(cluster: &Cluster, arguments: &str) -> String {
    let output = cluster.command(1, &arguments.split(' ').collect::<Vec<_>>()).output();
    output.expect("the program runs").status.code().map_or_else(String::new, |it| it.to_string())
}
