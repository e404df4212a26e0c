//! Writes an export in the Informal Trace Format (ITF), which Apalache and Quint use.

use std::collections::BTreeSet;

use serde_json::{Map, Value, json};

/// Each variable that maps a server to a value, with its field in the export.
const OF_SERVERS: [(&str, &str); 8] = [
    ("role", "role"),
    ("currentTerm", "term"),
    ("votedFor", "vote"),
    ("commitIndex", "commit"),
    ("durableIndex", "durable"),
    ("snapshotIndex", "base"),
    ("members", "members"),
    ("log", "log"),
];

/// The variables about the whole cluster.
const OF_CLUSTER: [&str; 5] = ["leaseHolders", "messages", "cutLinks", "committed", "falseClaims"];

/// The trace of a document that [`export`](crate::explorer::export()) has made. Its `#meta` has all that an import
/// needs.
#[must_use]
pub fn itf(export: &Value) -> Value {
    let served = &export["served"];
    let vars: Vec<&str> = OF_SERVERS.map(|(name, _)| name).into_iter().chain(OF_CLUSTER).collect();
    let states = items(&export["path"]).enumerate().map(|(index, visited)| state(index, visited));

    json!({
        "#meta": {
            "format": "ITF",
            "release": export["release"],
            "source": served["slice"],
            "description": served["bounds"],
            // Some readers take only strings here.
            "quorate": json!({ "served": served, "link": export["link"] }).to_string(),
        },
        "vars": vars,
        "states": states.collect::<Vec<_>>(),
    })
}

fn state(index: usize, visited: &Value) -> Value {
    let state = &visited["state"];
    let mut vars = Map::new();
    let action = visited["step"]["sentence"].as_str().unwrap_or("the start");
    vars.insert("#meta".to_owned(), json!({ "index": index, "action": action }));

    for (name, field) in OF_SERVERS {
        let pair = |node: &Value| json!([node["name"], of_server(field, &node[field])]);
        let pairs: Vec<Value> = items(&state["nodes"]).map(pair).collect();
        vars.insert(name.to_owned(), json!({ "#map": pairs }));
    }

    let holders = items(&state["nodes"]).filter(|node| !node["lease"].is_null());
    let broken = items(&state["claims"]).filter(|verdict| verdict["holds"] == false);
    let values = [
        set(holders.map(|node| node["name"].clone())),
        set(items(&state["messages"]).map(message)),
        set(items(&state["cut"]).cloned()),
        items(&state["committed"]).map(entry).collect(),
        set(broken.map(|verdict| verdict["claim"].clone())),
    ];
    vars.extend(OF_CLUSTER.map(str::to_owned).into_iter().zip(values));
    Value::Object(vars)
}

/// The format has no null, so a vote is a set of at most one server. It writes every integer as text.
fn of_server(field: &str, value: &Value) -> Value {
    match (field, value) {
        ("vote", _) => set(value.as_str().into_iter().map(Value::from)),
        (_, Value::Array(log)) => log.iter().map(entry).collect(),
        (_, Value::Number(_)) => integer(value),
        _ => value.clone(),
    }
}

/// Readers in Python cannot have a field `from`.
fn message(it: &Value) -> Value {
    json!({ "sender": it["from"], "receiver": it["to"], "kind": it["kind"], "text": it["says"] })
}

fn entry(entry: &Value) -> Value {
    json!({ "index": integer(&entry["index"]), "term": integer(&entry["term"]) })
}

fn integer(number: &Value) -> Value {
    json!({ "#bigint": number.to_string() })
}

/// Two messages that differ only in their timestamps read the same, and appear once.
fn set(values: impl Iterator<Item = Value>) -> Value {
    let mut seen = BTreeSet::new();
    json!({ "#set": values.filter(|it| seen.insert(it.to_string())).collect::<Vec<_>>() })
}

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}
