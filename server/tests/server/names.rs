//! A kill is noticed at once, also if the dead node's name has further addresses that lead nowhere.

use std::fs;
use std::process::Command;

use crate::cluster::{Cluster, Process, eventually, has, skipped};

#[test]
fn a_killed_node_is_found_gone_although_its_name_has_an_unusable_address() {
    let tried = Command::new("unshare").args(["--mount", "--net", "true"]).output();
    if !has("ip", "iproute2") || !tried.is_ok_and(|it| it.status.success()) {
        return skipped("this test needs the right to create namespaces");
    }

    let mut cluster = Cluster::plan_founding("names", &[1, 2, 3]);
    let folder = cluster.folder.path().to_owned();
    // The machine has no way to the first address, as if IPv6 were off.
    fs::write(folder.join("hosts"), "2001:db8::1 both\n127.0.0.1 both\n").unwrap();
    let setup =
        "mount --bind hosts /etc/hosts && ip link set lo up && touch ready && exec sleep 600";
    let mut machine = Command::new("unshare");
    machine.args(["--mount", "--net", "sh", "-c", setup]).current_dir(&folder);
    let machine = Process(machine.spawn().unwrap());
    eventually("the machine runs", || folder.join("ready").exists().then_some(()));

    let enter = format!("nsenter --target {} --mount --net", machine.0.id());
    let members = cluster.members().replace("127.0.0.1", "both");
    for id in 1..=3 {
        cluster.set_shell(id, &format!("set -- {enter} \"$@\""));
        cluster.set_argument(id, "--members", &members);
        cluster.set_argument(id, "--clients", &format!("both:{}", cluster.port(id)));
        cluster.add_arguments(id, &["--trust-node-network", "--trust-client-network"]);
        cluster.start(id);
    }
    cluster.init_inside(1);
    let has_logged =
        |cluster: &Cluster, id, words: &str| cluster.log(id).contains(words).then_some(());
    for id in 1..=3 {
        eventually("there is a master", || has_logged(&cluster, id, "Sentinel names this master"));
    }

    cluster.kill(3);
    let words = "a majority finds this node's process gone peer=3";
    eventually("the others agree", || has_logged(&cluster, 1, words));
}
