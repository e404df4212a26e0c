//! No spelling of `--data` starts an empty node beside the data. `mistakes.rs` has a `--data` that is too deep.

use std::fs;

use crate::cluster::{Cluster, text};
use crate::damage::{filled, has_all_keys};

/// A stopped node with keys, whose data lies at this path below its working directory.
fn with_data_in(name: &str, path: &str) -> Cluster {
    let mut cluster = filled(name, &[1]);
    cluster.stop(1);

    let folder = cluster.folder.path().to_owned();
    fs::create_dir_all(folder.join(path)).unwrap();
    fs::rename(cluster.directory(1), folder.join(path)).unwrap();
    cluster.set_shell(1, &format!("cd {0}; export HOME={0}/home", text(&folder)));
    cluster
}

/// What the node says to this `--data`. It must create nothing.
fn refusal(cluster: &mut Cluster, data: &str) -> String {
    let entries = |cluster: &Cluster| fs::read_dir(&cluster.folder).unwrap().count();
    let logged = cluster.log(1).len();
    let before = entries(cluster);

    cluster.set_argument(1, "--data", data);
    cluster.start(1);
    assert!(!cluster.ends(1));
    assert_eq!(entries(cluster), before, "{data}");
    cluster.log(1).split_off(logged)
}

fn assert_serves_the_keys(cluster: &mut Cluster, data: &str) {
    cluster.set_argument(1, "--data", data);
    cluster.start(1);
    has_all_keys(cluster, 1);
    cluster.stop(1);
}

#[test]
fn data_below_a_folder_named_tilde_is_not_left_behind() {
    let mut cluster = with_data_in("tilde", "~/data");
    let message = refusal(&mut cluster, "~/data");
    assert!(message.contains("Write `./` before the `~`"), "{message}");
    assert_serves_the_keys(&mut cluster, "./~/data");

    let folder = cluster.folder.path().to_owned();
    fs::rename(folder.join("~"), folder.join("home")).unwrap();
    fs::create_dir_all(folder.join("~/data")).unwrap();
    assert_serves_the_keys(&mut cluster, "~/data");
}

#[test]
fn data_in_a_placeholder_folder_is_not_left_behind() {
    for (placeholder, data) in [
        ("-----PEM text in place of a file name-----", "API-KEY-----a"),
        ("redis:/HOST:PORT", "redis://:word@host"),
    ] {
        let mut cluster = with_data_in("placeholder", placeholder);
        let folder = cluster.folder.path().to_owned();

        for _ in ["the folder is missing", "the folder is empty"] {
            let message = refusal(&mut cluster, data);
            assert!(message.contains(placeholder) && message.contains("Rename"), "{message}");
            assert!(!message.contains(data), "{message}");
            fs::create_dir_all(folder.join(data)).unwrap();
        }

        fs::rename(folder.join(placeholder), folder.join("renamed")).unwrap();
        assert_serves_the_keys(&mut cluster, "renamed");
    }
}

#[test]
fn a_value_that_looks_like_a_secret_counts_only_if_its_folder_exists() {
    let mut cluster = with_data_in("secret", "API-KEY-----a");
    let message = refusal(&mut cluster, "API-KEY-----b");
    assert!(message.contains("looks like a key") && !message.contains("API"), "{message}");
    assert_serves_the_keys(&mut cluster, "API-KEY-----a");
}

#[test]
fn quotes_spaces_and_line_ends_around_a_path_start_no_new_node() {
    let mut cluster = with_data_in("quoted", "the data");
    for data in ["the data\r", "the data ", " the data", "\"the data\"", "'the data'"] {
        let message = refusal(&mut cluster, data);
        assert!(message.contains("around it"), "{data:?}: {message}");
    }
    assert_serves_the_keys(&mut cluster, "the data");
}
