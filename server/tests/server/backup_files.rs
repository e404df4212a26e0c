//! Which files `backup` and `recover` replace, and which they keep.

use std::fs;
use std::path::{Path, PathBuf};

use crate::client::Client;
use crate::cluster::{Cluster, text};
use crate::damage::recover;

pub(crate) fn write(cluster: &Cluster, id: u64, request: &str) {
    assert_eq!(Client::new(cluster.port(id)).insist(request), "+OK\r\n", "{request}");
}

/// A cluster of one node with three keys, and the file with its backup. [`recover`] writes to that file too.
fn saved_shop() -> (Cluster, PathBuf) {
    let cluster = Cluster::found("shop", &[1]);
    write(&cluster, 1, "MSET a 1 b 2 c 3");
    let file = cluster.folder.path().join("recovered");
    cluster.operate(1, &["backup", text(&file)]);
    (cluster, file)
}

/// A backup at this node must replace the file.
pub(crate) fn replaces(cluster: &Cluster, id: u64, file: &Path) {
    let before = fs::read(file).unwrap();
    cluster.wait_until_ready(id);
    cluster.quorate(id, &["backup", text(file)]).expect("the file may go");
    assert_ne!(fs::read(file).unwrap(), before);
}

/// A backup at node 1 must fail for this reason, and leave the file as it is.
pub(crate) fn keeps(cluster: &Cluster, file: &Path, reason: &str) {
    let before = fs::read(file).unwrap();
    let error = cluster.quorate(1, &["backup", text(file)]).expect_err("the file must stay");
    assert!(error.contains(reason) && error.contains("--replace"), "{error}");
    assert_eq!(fs::read(file).unwrap(), before);
}

/// Like [`keeps`], for `recover` at the stopped node 1.
fn recover_keeps(cluster: &Cluster, reason: &str) {
    let file = cluster.folder.path().join("recovered");
    let before = fs::read(&file).unwrap();
    let (is_saved, said) = recover(cluster, 1, "shop", &[]);
    assert!(!is_saved && said.contains(reason) && said.contains("--replace"), "{said}");
    assert_eq!(fs::read(file).unwrap(), before);
}

#[test]
fn an_empty_cluster_under_the_old_name_keeps_the_backup_until_it_is_restored_from_it() {
    let (mut cluster, file) = saved_shop();
    cluster.kill(1);
    fs::remove_dir_all(cluster.directory(1).join("node")).unwrap();
    cluster.start_all();
    keeps(&cluster, &file, "another cluster, with 3 keys");

    // The new cluster has the same keys, and more writes than the old one.
    (0..5).for_each(|_| write(&cluster, 1, "MSET a 0 b 0 c 0"));
    keeps(&cluster, &file, "another cluster");
    cluster.stop(1);
    recover_keeps(&cluster, "another cluster");

    cluster.start_all();
    cluster.operate(1, &["restore", text(&file), "--overwrite"]);
    cluster.stop(1);
    cluster.start_all();
    replaces(&cluster, 1, &file);
}

#[test]
fn a_new_cluster_keeps_the_backup_of_release_17_with_its_name() {
    let cluster = Cluster::found("sample", &[1]);
    let file = cluster.folder.path().join("backup");
    let sample = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/fixtures/d85b32f3/backup-1");
    fs::copy(sample, &file).unwrap();

    keeps(&cluster, &file, "is a backup of another cluster");
    cluster.operate(1, &["restore", text(&file)]);
    replaces(&cluster, 1, &file);
}

#[test]
fn a_backup_and_a_recovered_file_carry_the_founding_id() {
    let (mut cluster, file) = saved_shop();
    let id = cluster.status(1)["founding"].as_str().unwrap().to_owned();
    let bytes = u64::from_str_radix(&id, 16).unwrap().to_le_bytes();
    let mark = [&b"founding 1"[..], &bytes].concat();
    let has_id = || fs::read(&file).unwrap().windows(mark.len()).any(|it| it == mark);
    assert!(has_id());

    cluster.stop(1);
    fs::remove_file(&file).unwrap();
    let (is_saved, said) = recover(&cluster, 1, "shop", &[]);
    assert!(is_saved && said.contains(&format!("The founding id is {id}.")), "{said}");
    assert!(has_id());
}

#[test]
fn a_restore_frees_the_name_at_every_node_but_not_that_of_a_later_backup() {
    let (old, monday) = saved_shop();
    let [tuesday, wednesday] = ["tuesday", "wednesday"].map(|it| old.folder.path().join(it));
    for file in [&tuesday, &wednesday] {
        write(&old, 1, "SET a later");
        old.operate(1, &["backup", text(file)]);
    }

    let new = Cluster::found("shop-2", &[1, 2]);
    new.operate(1, &["restore", text(&tuesday)]);
    keeps(&new, &wednesday, "another cluster");
    replaces(&new, 2, &tuesday);
    replaces(&new, 2, &monday);
}

#[test]
fn a_nightly_backup_goes_to_one_name_whatever_the_cluster_does() {
    let (mut cluster, file) = saved_shop();
    cluster.quorate(1, &["backup", text(&file)]).expect("an equal backup may go");
    write(&cluster, 1, "FLUSHALL");
    replaces(&cluster, 1, &file);
    cluster.operate(1, &["restore", text(&file)]);
    replaces(&cluster, 1, &file);

    // No node of the last backup is left.
    let two = cluster.join(2);
    cluster.operate(1, &["members", "replace", "1", &two]);
    cluster.lose(1);
    write(&cluster, 2, "SET a 2");
    replaces(&cluster, 2, &file);

    write(&cluster, 2, "SET a 3");
    cluster.stop(2);
    let (is_saved, said) = recover(&cluster, 2, "shop", &[]);
    assert!(is_saved && said.starts_with("Saved 1 key"), "{said}");
}

#[test]
fn the_data_of_a_survivor_that_is_behind_replaces_no_newer_backup() {
    let mut cluster = Cluster::found("shop", &[1, 2, 3]);
    cluster.stop(1);
    write(&cluster, 2, "SET a 1");
    cluster.operate(2, &["backup", text(&cluster.folder.path().join("recovered"))]);

    recover_keeps(&cluster, "a newer backup");
    let (is_saved, said) = recover(&cluster, 1, "shop", &["--replace"]);
    assert!(is_saved && said.starts_with("Saved 0 keys"), "{said}");
}

#[test]
fn a_file_that_is_no_backup_stays_unless_it_is_empty_or_the_operator_insists() {
    let (mut cluster, file) = saved_shop();
    let backup = fs::read(&file).unwrap();
    for content in ["my notes, which are longer than a header", "short"] {
        fs::write(&file, content).unwrap();
        keeps(&cluster, &file, "is no backup");
    }
    let link = cluster.folder.path().join("link");
    std::os::unix::fs::symlink(&file, &link).unwrap();
    keeps(&cluster, &link, "is no backup");
    cluster.quorate(1, &["backup", text(&file), "--replace"]).expect("the operator insists");
    assert_eq!(fs::read(&file).unwrap(), backup);

    fs::write(&file, "").unwrap();
    replaces(&cluster, 1, &file);

    fs::write(&file, "my notes").unwrap();
    cluster.stop(1);
    recover_keeps(&cluster, "is no backup");
}

#[test]
fn a_new_cluster_keeps_a_backup_of_an_earlier_release_until_it_is_restored_from_it() {
    let cluster = Cluster::found("sample", &[1]);
    let file = cluster.folder.path().join("backup");
    let sample = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/fixtures/410e320/backup-1");
    fs::copy(sample, &file).unwrap();

    write(&cluster, 1, "MSET a 0 b 0 gone 0 ends 0");
    keeps(&cluster, &file, "nothing shows that it comes from this cluster");
    cluster.operate(1, &["restore", text(&file), "--overwrite"]);
    replaces(&cluster, 1, &file);
}
