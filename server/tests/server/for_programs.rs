//! The exit codes, status codes and JSON fields that the manual documents for programs.

use serde_json::{Value, json};

use crate::client::Client;
use crate::cluster::{Cluster, eventually, text};

/// `/status` has these only while something is wrong. `warnings` and `damage` test them.
const ONLY_IN_TROUBLE: [&str; 2] = ["troubles", "commit_obstacle"];

/// The status code of `METHOD PATH`, and its body if that is JSON.
fn ask(cluster: &Cluster, request: &str, body: &str) -> (u16, Value) {
    let answer = cluster.http(1, request, "127.0.0.1", body.as_bytes()).expect("the node answers");
    let (head, body) = answer.split_once("\r\n\r\n").expect("the head ends");
    (head.split(' ').nth(1).unwrap().parse().unwrap(), body.parse().unwrap_or_default())
}

/// Node 1 leads, and node 2 is its learner.
fn leader_and_learner() -> Cluster {
    let mut cluster = Cluster::found("fields", &[1]);
    let two = cluster.join(2);
    let members = cluster.operate(1, &["members", "add", "--learner", &two]);
    assert_eq!((&members["voters"], &members["learners"]), (&json!([1]), &json!([2])));
    cluster.wait_until_ready(2);
    cluster
}

/// The names in the first column of the manual's table for `/status`.
fn documented_fields() -> Vec<&'static str> {
    let page = include_str!("../../../docs/reference/admin-routes.md");
    let (_, section) = page.split_once("### `GET /status`").expect("the page has this route");
    let rows = section.lines().take_while(|line| !line.starts_with('#'));
    let first_cells = rows.filter_map(|row| row.strip_prefix("| ")?.split(" | ").next());
    first_cells.flat_map(|cell| cell.split('`').skip(1).step_by(2)).collect()
}

#[test]
fn the_status_has_each_field_of_the_manual() {
    let cluster = leader_and_learner();
    Client::new(cluster.port(1)).check(&[("SET a 1", "+OK")]);
    let status = eventually("the learner has the whole log", || {
        Some(cluster.status(1)).filter(|it| it["followers"]["2"]["matched"] == it["last"])
    });

    let fields = documented_fields();
    assert!(fields.len() > 25, "the table has moved: {fields:?}");
    for field in fields.into_iter().filter(|field| !ONLY_IN_TROUBLE.contains(field)) {
        let pointer = format!("/{}", field.replace(".ID.", "/2/"));
        assert!(status.pointer(&pointer).is_some(), "{field} is missing: {status}");
    }

    let expected = json!({
        "id": 1, "cluster": "fields", "version": env!("CARGO_PKG_VERSION"), "role": "leader",
        "clients": format!("127.0.0.1:{}", cluster.port(1)), "leader": 1, "keys": 1,
        "voters": [1], "learners": [2], "is_changing": false, "is_joint": false,
        "is_removed": false, "missing_founders": [], "old_copies": [], "diverged_leader": null,
        "has_lost_snapshot": false,
        "state_differs": false, "contradicts_log": false, "waits_for_init": false,
    });
    for (field, value) in expected.as_object().unwrap() {
        assert_eq!(&status[field], value, "{field}");
    }
    for field in ["term", "last", "durable", "committed", "applied", "disk_bytes", "known_level"] {
        assert!(status[field].as_u64() > Some(0), "{field}: {status}");
    }
    assert!(status["followers"]["2"]["silent_seconds"].is_number(), "{status}");
}

#[test]
fn the_list_of_nodes_has_a_status_or_a_reason_for_each_member() {
    let mut cluster = leader_and_learner();
    cluster.kill(2);
    let (code, nodes) = ask(&cluster, "GET /nodes", "");
    assert_eq!(code, 200);
    for nodes in [nodes, cluster.operate(1, &["status"])] {
        assert_eq!(nodes["1"]["node"]["role"], "leader", "{nodes}");
        assert!(nodes["2"]["unreachable"].is_string(), "{nodes}");
    }
}

#[test]
fn each_change_answers_with_its_result() {
    let cluster = leader_and_learner();
    assert_eq!(ask(&cluster, "POST /transfer", r#"{"to":1}"#), (200, json!({ "leader": 1 })));
    assert_eq!(cluster.operate(1, &["transfer", "1"])["leader"], 1);
    let members = json!({ "voters": [1], "learners": [] });
    assert_eq!(ask(&cluster, "POST /members", r#"{"remove":[2]}"#), (200, members));

    for snapshot in [ask(&cluster, "POST /snapshot", "").1, cluster.operate(1, &["snapshot"])] {
        assert!(snapshot["id"] == 1 && snapshot["snapshot"].as_u64() > Some(0), "{snapshot}");
    }
    let file = cluster.folder.path().join("backup");
    let backup = cluster.operate(1, &["backup", text(&file)]);
    assert_eq!(backup["file"], text(&file));
    assert_eq!(backup["bytes"], file.metadata().unwrap().len());
}

#[test]
fn each_refusal_has_its_status_code() {
    let cluster = Cluster::found("refusals", &[1]);
    for (request, body, expected) in [
        ("POST /transfer", "to 2", 400),
        ("GET /no-such-route", "", 404),
        ("GET /transfer", "", 405),
        ("POST /transfer", r#"{"to":"two"}"#, 422),
        ("POST /transfer", r#"{"to":9}"#, 409),
        ("POST /members", r#"{"remove":[9]}"#, 409),
        ("POST /campaign", "", 409),
        ("POST /init", "", 409),
        ("POST /readmit", r#"{"id":9}"#, 409),
        ("POST /restore", "no backup", 409),
    ] {
        let (code, answer) = ask(&cluster, request, body);
        assert_eq!(code, expected, "{request} {body}: {answer}");
        assert!(code != 409 || answer["error"].is_string(), "{request} {body}: {answer}");
    }
}

#[test]
fn the_exit_code_tells_a_failure_from_a_wrong_setting() {
    let cluster = Cluster::found("codes", &[1]);
    for (variable, line, expected) in [
        (None, "status", 0),
        (Some(("QUORATE_TIMEOUT", "60")), "status", 0),
        (None, "members remove 9", 1),
        (None, "may-stop 1", 1),
        (None, "status --no-such-flag", 2),
        (Some(("QUORATE_TIMEOUT", "soon")), "status", 2),
        (None, "status --config no-such-file", 2),
    ] {
        let mut command = cluster.command(1, &Vec::from_iter(line.split(' ')));
        let output = command.envs(variable).output().expect("the program runs");
        assert_eq!(output.status.code(), Some(expected), "{variable:?} {line}: {output:?}");
    }
}
