//! The warning of a node whose own name means a loopback address.

use std::fs;
use std::process::Command;

use crate::cluster::{Cluster, eventually, has, skipped, text};

const WARNING: &str = "is a loopback address here";
/// The node's machine is `db1`, and also has the address 192.0.2.1.
const HOSTS: &str = "127.0.1.1 db1\n192.0.2.2 db2\n";
const MACHINE: &str =
    "mount --bind hosts /etc/hosts && ip link set lo up && ip address add 192.0.2.1/32 dev lo";

/// Starts node 1 with its own `/etc/hosts`, in a network that leads nowhere.
fn start(members: &str, flags: &[&str]) -> Option<Cluster> {
    let tried = Command::new("unshare").args(["--mount", "--net", "true"]).output();
    if !has("ip", "iproute2") || !tried.is_ok_and(|it| it.status.success()) {
        skipped("this test needs the right to create namespaces");
        return None;
    }

    let mut cluster = Cluster::plan_founding("loopback", &[1]);
    fs::write(cluster.folder.path().join("hosts"), HOSTS).unwrap();
    let wrapper = format!(r#"unshare --mount --net sh -c '{MACHINE} && exec "$@"' sh"#);
    cluster.set_shell(1, &format!("cd {}; set -- {wrapper} \"$@\"", text(cluster.folder.path())));

    cluster.set_argument(1, "--members", members);
    cluster.add_arguments(1, &["--trust-node-network"]);
    cluster.add_arguments(1, flags);
    cluster.start(1);
    eventually("the node runs", || cluster.log(1).find("the node runs"));
    Some(cluster)
}

#[test]
fn a_node_that_another_machine_cannot_reach_names_the_cause() {
    for flags in [&[][..], &["--listen", "db1:7000"]] {
        let Some(cluster) = start("1=db1:7000,2=db2:7000", flags) else { return };
        let expected = format!("db1:7000 {WARNING}, so db2:7000 cannot reach it: set --listen");
        eventually("the node warns", || cluster.log(1).find(&expected));
    }
}

#[test]
fn nodes_on_one_machine_or_with_another_address_get_no_warning() {
    for (members, flags) in [
        ("1=db1:7000,2=db1:7001,3=127.0.0.3:7000", &[][..]),
        ("1=db1:7000,2=192.0.2.1:7001", &[]),
        ("1=192.0.2.1:7000,2=db2:7000", &[]),
        ("1=db1:7000,2=db2:7000", &["--listen", "0.0.0.0:7000"]),
        ("1=db1:7000,2=db2:7000", &["--listen", "127.0.0.1:7001"]),
    ] {
        let Some(mut cluster) = start(members, flags) else { return };
        cluster.stop(1);
        assert!(!cluster.log(1).contains(WARNING), "{members} {flags:?}");
    }
}
