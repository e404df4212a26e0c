//! Clients and operators that ask for more than there is.

use std::net::TcpStream;
use std::os::unix::fs::PermissionsExt;

use tempfile::TempDir;

use crate::client::Client;
use crate::cluster::{Cluster, QUORATE};

/// The node needs files for its log, its snapshots and its peers, and stops without them.
#[test]
fn clients_cannot_take_the_files_that_the_node_needs() {
    let folder = TempDir::new().expect("the temporary folder is writable");
    let program = folder.path().join("quorate");
    let script = format!("#!/bin/sh\nulimit -n 100\nexec {QUORATE} \"$@\"\n");
    std::fs::write(&program, script).expect("the folder is writable");
    let executable = std::fs::Permissions::from_mode(0o755);
    std::fs::set_permissions(&program, executable).expect("the file is ours");

    let cluster = Cluster::found_with(&program, "files", &[1]);
    let connect = |_| TcpStream::connect(("127.0.0.1", cluster.port(1))).expect("the node listens");
    let mut first = Client::new(cluster.port(1));
    first.check(&[("SET a 1", "+OK\r\n")]);
    let _others: Vec<TcpStream> = (0..100).map(connect).collect();
    first.check(&[("SET a 2", "+OK\r\n")]);
    cluster.operate(1, &["backup", crate::cluster::text(&folder.path().join("backup"))]);
}

#[test]
fn a_member_that_cannot_be_reached_is_not_added() {
    let cluster = Cluster::found("unreachable", &[1]);
    let refused = cluster.quorate(1, &["members", "add", "2=127.0.0.1:1"]);
    let error = refused.expect_err("nobody listens there");
    assert!(error.contains("nothing was changed") && error.contains("node 2"), "{error}");
    let status = cluster.operate(1, &["status"]);
    assert_eq!(status["1"]["node"]["voters"], serde_json::json!([1]));
    Client::new(cluster.port(1)).check(&[("SET a 1", "+OK\r\n")]);
}
