//! What release 18 stores about a cluster's founding opens whole: see `../fixtures/README.md`.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::backup_files::{keeps, replaces, write};
use crate::client::Client;
use crate::cluster::{Cluster, eventually, text};
use crate::released::{EARLY_18, fixture};

fn tar(cluster: &Cluster, action: &str, archive: &Path) {
    let mut tar = Command::new("tar");
    tar.args(["--no-same-owner", action]).arg(archive).arg("1").current_dir(cluster.folder.path());
    assert!(tar.status().expect("there is tar").success());
}

fn started_on(archive: &str) -> Cluster {
    let mut cluster = Cluster::plan_founding("sample", &[1]);
    tar(&cluster, "-xzf", &fixture(EARLY_18, archive));
    cluster.start(1);
    cluster
}

fn copy_of(cluster: &Cluster, backup: &str) -> PathBuf {
    let file = cluster.folder.path().join(backup);
    fs::copy(fixture(EARLY_18, backup), &file).expect("the folder is writable");
    file
}

#[test]
fn a_directory_that_waited_for_init_still_waits_and_is_then_founded() {
    let cluster = started_on("waiting.tar.gz");
    assert_eq!(cluster.status(1)["waits_for_init"], true);

    cluster.operate(1, &["init"]);
    write(&cluster, 1, "SET a 1");
}

/// Only the file `lineage` says that this cluster descends from the backup's founding.
#[test]
fn a_restored_directory_still_replaces_the_backup_that_it_came_from() {
    let cluster = started_on("restored.tar.gz");
    replaces(&cluster, 1, &copy_of(&cluster, "backup-1"));

    let stranger = Cluster::found("sample", &[1]);
    keeps(&stranger, &copy_of(&stranger, "backup-1"), "another");
}

#[test]
fn the_backup_of_a_differing_node_is_kept_and_can_be_restored() {
    let cluster = Cluster::found("differing", &[1]);
    let file = copy_of(&cluster, "backup-differing");
    cluster.operate(1, &["restore", text(&file)]);
    Client::new(cluster.port(1)).check(&[("GET payer", "$5\r\ncarol")]);

    keeps(&cluster, &file, "the other side");
}

#[test]
#[ignore = "writes the samples of a new release: see tests/fixtures/README.md"]
fn write_founding_samples() {
    let folder = PathBuf::from(std::env::var_os("QUORATE_SAMPLE").expect("QUORATE_SAMPLE"));
    let mut cluster = Cluster::plan_founding("sample", &[1]);
    cluster.start(1);
    eventually("the node waits", || (cluster.status(1)["waits_for_init"] == true).then_some(()));
    cluster.kill(1);
    tar(&cluster, "-czf", &folder.join("waiting.tar.gz"));

    cluster.start_all();
    cluster.operate(1, &["restore", text(&folder.join("backup-1"))]);
    cluster.kill(1);
    tar(&cluster, "-czf", &folder.join("restored.tar.gz"));
}
