//! The operator's commands beside nodes and files of the last release.

use std::fs;
use std::path::Path;

use super::{released, replace};
use crate::backup_files::{keeps, replaces, write};
use crate::client::Client;
use crate::cluster::{Cluster, QUORATE, text};
use crate::hanging_disks::{node_2_must_stay, prepare_hang};
use crate::init::{MOUNT, UNMOUNT, assert_waits, common_id, exchange_volume};

#[test]
fn a_nightly_backup_goes_on_through_an_upgrade_and_the_release_restores_it() {
    let Some(released) = released() else { return };
    let [mut shop, mut other] =
        ["shop", "other"].map(|it| Cluster::found_with(&released, it, &[1]));
    let [file, foreign] = ["backup", "foreign"].map(|it| shop.folder.path().join(it));
    write(&shop, 1, "MSET a 1 b 2 c 3");
    write(&other, 1, "MSET a 1 y 2 z 3");
    shop.operate(1, &["backup", text(&file)]);
    other.operate(1, &["backup", text(&foreign)]);

    write(&shop, 1, "SET a 2");
    replaces(&shop, 1, &file);
    keeps(&other, &file, "is a backup of another cluster");

    replace(&mut shop, 1, Path::new(QUORATE));
    common_id(&shop, &[1]);
    Client::new(shop.port(1)).check(&[("DEL c", ":1"), ("HSET h x y", ":1")]);
    keeps(&shop, &foreign, "is a backup of another cluster");
    replaces(&shop, 1, &file);

    other.use_operator(&released);
    assert_eq!(other.operate(1, &["restore", text(&file), "--overwrite"])["keys"], 3);
    Client::new(other.port(1)).check(&[("GET a", "$1\r\n2"), ("HGET h x", "$1\r\ny")]);
}

#[test]
fn upgraded_nodes_without_their_volumes_found_nothing_beside_a_released_node() {
    let Some(released) = released() else { return };
    let mut cluster = Cluster::found_with(&released, "bare", &[1, 2, 3]);
    write(&cluster, 3, "SET a 1");

    [1, 2].into_iter().for_each(|id| exchange_volume(&mut cluster, id, UNMOUNT));
    for id in [1, 2] {
        cluster.use_program(id, Path::new(QUORATE));
        cluster.start(id);
        assert_waits(&cluster, id);
    }
    let refused = cluster.quorate(1, &["init"]).expect_err("node 3 has data");
    assert!(refused.contains("Node 3"), "{refused}");
    [1, 2].into_iter().for_each(|id| assert_waits(&cluster, id));

    [1, 2].into_iter().for_each(|id| exchange_volume(&mut cluster, id, MOUNT));
    [1, 2].into_iter().for_each(|id| cluster.start(id));
    cluster.wait_until_ready(1);
    assert_eq!(Client::new(cluster.port(1)).insist("GET a"), "$1\r\n1\r\n");
}

#[test]
fn may_stop_tests_the_disks_of_released_nodes() {
    let Some(released) = released() else { return };
    let mut cluster = Cluster::plan_founding("mixed", &[1, 2, 3]);
    let hang = prepare_hang(&mut cluster, 3);
    [1, 2, 3].into_iter().for_each(|id| cluster.use_program(id, &released));
    cluster.start_all();
    cluster.operate(2, &["may-stop"]);

    replace(&mut cluster, 2, Path::new(QUORATE));
    cluster.operate(1, &["transfer", "1"]);
    cluster.operate(2, &["may-stop"]);

    fs::write(hang, "").unwrap();
    node_2_must_stay(&cluster, 2);
    node_2_must_stay(&cluster, 1);
}
