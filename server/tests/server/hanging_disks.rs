//! A node whose syncs hang still answers its peers. No operator's command may count on that node.

use std::fs;
use std::path::PathBuf;
use std::process::Command;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use serde_json::json;

use crate::backup_files::write;
use crate::client::Client;
use crate::cluster::{Cluster, eventually, text};

/// Makes `fdatasync` wait while the file `HANG` exists.
const LIBRARY: &str = r"
#include <sys/syscall.h>
#include <unistd.h>
int fdatasync(int file) {
    while (access(HANG, F_OK) == 0) usleep(10000);
    return syscall(SYS_fdatasync, file);
}";

/// From its next start, the node's syncs hang while the returned file exists.
pub(crate) fn prepare_hang(cluster: &mut Cluster, id: u64) -> PathBuf {
    let [source, library, hang] =
        ["hang.c", "hang.so", "hang"].map(|it| cluster.folder.path().join(it));
    fs::write(&source, format!("#define HANG {:?}{LIBRARY}", text(&hang))).unwrap();
    let built =
        Command::new("cc").args(["-shared", "-fPIC", "-o", text(&library), text(&source)]).status();
    assert!(built.expect("there is a C compiler").success());

    cluster.set_shell(id, &format!("export LD_PRELOAD={}", text(&library)));
    hang
}

/// `may-stop 2` must fail because of node 3.
pub(crate) fn node_2_must_stay(cluster: &Cluster, asked: u64) {
    eventually("the command names node 3", || {
        let error = cluster.quorate(asked, &["may-stop", "2"]).expect_err("node 3 stores nothing");
        error.find("Node 3 has not synced")
    });
}

/// An idle cluster in which the syncs of node 3 have just begun to hang, and the file that causes that.
fn idle_with_a_hanging_disk() -> (Cluster, PathBuf) {
    let mut cluster = Cluster::plan_founding("hanging", &[1, 2, 3]);
    let hang = prepare_hang(&mut cluster, 3);
    cluster.start_all();
    cluster.operate(1, &["transfer", "1"]);
    assert_eq!(cluster.operate(1, &["may-stop", "2"])["remaining"], json!([1, 3]));

    fs::write(&hang, "").unwrap();
    (cluster, hang)
}

fn is_ready_for_peers(cluster: &Cluster, id: u64) -> bool {
    cluster.http_get(id, "/ready?peers").unwrap().starts_with("HTTP/1.1 200")
}

#[test]
fn beside_a_hanging_disk_only_that_node_may_stop() {
    let (cluster, hang) = idle_with_a_hanging_disk();
    node_2_must_stay(&cluster, 1);
    (0..20).for_each(|key| write(&cluster, 1, &format!("SET {key} 1")));
    node_2_must_stay(&cluster, 2);
    assert_eq!(cluster.operate(3, &["may-stop"])["remaining"], json!([1, 2]));

    fs::remove_file(hang).unwrap();
    assert_eq!(cluster.operate(1, &["may-stop", "2"])["remaining"], json!([1, 3]));
}

#[test]
fn a_node_with_a_hanging_disk_is_not_ready_for_its_peers() {
    let (cluster, hang) = idle_with_a_hanging_disk();
    assert!(!is_ready_for_peers(&cluster, 3));
    eventually("node 2 is ready", || is_ready_for_peers(&cluster, 2).then_some(()));

    fs::remove_file(&hang).unwrap();
    eventually("node 3 is ready", || is_ready_for_peers(&cluster, 3).then_some(()));
    fs::write(hang, "").unwrap();
    write(&cluster, 1, "SET a 1");
    assert!(!is_ready_for_peers(&cluster, 3));
    cluster.wait_until_ready(3);
}

#[test]
fn any_node_of_a_busy_cluster_may_stop() {
    let cluster = Cluster::found("busy", &[1, 2, 3]);
    let is_done = AtomicBool::new(false);
    std::thread::scope(|scope| {
        let asking =
            scope.spawn(|| [1, 2, 3].map(|id| cluster.operate(id, &["may-stop"])["id"].clone()));
        for id in [1, 2, 3] {
            let mut client = Client::new(cluster.port(id));
            let is_done = &is_done;
            scope.spawn(move || {
                while !is_done.load(Relaxed) {
                    client.call("INCR busy");
                }
            });
        }

        let answers = asking.join();
        is_done.store(true, Relaxed);
        assert_eq!(answers.unwrap(), [1, 2, 3]);
    });
}
