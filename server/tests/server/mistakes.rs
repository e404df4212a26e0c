//! An operator makes an ordinary mistake, obeys the message, and loses no key. `damage.rs` has lost files.

use std::fs;
use std::path::Path;
use std::process::Command;

use quorate_test_support::privileges::without_privileges;

use crate::client::Client;
use crate::cluster::{Cluster, QUORATE, eventually, text};
use crate::damage::{filled, has_all_keys, paths_of, recover, refusal};

const ALL: [u64; 3] = [1, 2, 3];

/// Waits until the node logs a line with this symptom.
pub(crate) fn logged(cluster: &Cluster, id: u64, symptom: &str) -> String {
    eventually(&format!("node {id} logs `{symptom}`"), || {
        cluster.log(id).lines().find(|line| line.contains(symptom)).map(str::to_owned)
    })
}

/// The message has these remedies in this order, and advises no deletion.
#[track_caller]
pub(crate) fn assert_advises(message: &str, remedies: &[&str]) {
    let mut rest = message;
    for remedy in remedies {
        let Some((_, after)) = rest.split_once(remedy) else { panic!("{remedy}: {message}") };
        rest = after;
    }

    for harm in ["remove", "delete", "empty directory", "forget"] {
        assert!(!message.to_lowercase().contains(harm), "{harm}: {message}");
    }
}

fn use_new_directory(cluster: &mut Cluster, id: u64) {
    let new = cluster.directory(id).join("second");
    cluster.set_argument(id, "--data", text(&new));
}

fn set(cluster: &Cluster, id: u64, key: &str) {
    assert_eq!(Client::new(cluster.port(id)).insist(&format!("SET {key} 1")), "+OK\r\n");
}

fn has_key(cluster: &Cluster, id: u64, key: &str) -> bool {
    Client::new(cluster.port(id)).insist(&format!("GET {key}")) == "$1\r\n1\r\n"
}

#[test]
fn after_a_longer_list_of_members_the_new_nodes_join() {
    let mut cluster = filled("longer", &[1]);
    cluster.stop(1);

    let added = [2, 3].map(|id| cluster.plan(id));
    for id in ALL {
        cluster.set_argument(id, "--members", &cluster.members());
        cluster.remove_flag(id, "--join");
        cluster.start(id);
    }

    assert_advises(
        &logged(&cluster, 1, "other members than the list of founders"),
        &["adds no member", "Keep this directory", "new directory with `--join`", "members add"],
    );
    for id in ALL {
        assert_advises(
            &logged(&cluster, id, "different lists of founders"),
            &[
                "keep all directories",
                "never stored a write",
                "new directory",
                "--join",
                "members add",
            ],
        );
    }

    for id in [2, 3] {
        cluster.kill(id);
        use_new_directory(&mut cluster, id);
        cluster.add_arguments(id, &["--join"]);
        cluster.start(id);
    }
    cluster.operate(1, &["members", "add", &added[0], &added[1]]);
    ALL.into_iter().for_each(|id| has_all_keys(&cluster, id));
}

#[test]
fn one_founder_with_a_wrong_list_or_name_gets_a_new_directory() {
    for flag in ["--members", "--cluster"] {
        let mut cluster = Cluster::plan_founding("right", &ALL);
        let members = cluster.members();
        let (wrong, right, refused, corrected) = match flag {
            "--members" => {
                (members.split(',').next().unwrap(), &*members, "different lists", "other members")
            }
            _ => ("wrong", "right", "different clusters", "does not belong to cluster"),
        };

        cluster.set_argument(1, flag, wrong);
        ALL.into_iter().for_each(|id| cluster.start(id));
        ALL.into_iter().for_each(|id| drop(logged(&cluster, id, refused)));

        // The right flag alone does not help.
        cluster.kill(1);
        cluster.set_argument(1, flag, right);
        cluster.start(1);
        assert_advises(
            &logged(&cluster, 1, corrected),
            &["never stored a write", "new directory on the same volume"],
        );

        cluster.kill(1);
        use_new_directory(&mut cluster, 1);
        cluster.start(1);
        cluster.init(1);
        ALL.into_iter().for_each(|id| cluster.wait_until_ready(id));
        set(&cluster, 1, "founded");
        assert!(has_key(&cluster, 3, "founded"));
    }
}

#[test]
fn after_an_init_without_the_volumes_each_node_gets_its_volume_back() {
    const SYMPTOM: &str = "the other node belongs to the founding";

    fn mount(cluster: &mut Cluster, id: u64) {
        let path = cluster.directory(id);
        cluster.kill(id);
        fs::rename(&path, path.with_extension("meanwhile")).unwrap();
        fs::rename(path.with_extension("volume"), &path).unwrap();
        cluster.start(id);
    }

    let mut cluster = filled("unmounted", &ALL);
    for id in ALL {
        cluster.kill(id);
        fs::rename(cluster.directory(id), cluster.directory(id).with_extension("volume")).unwrap();
    }
    cluster.start_all();
    set(&cluster, 1, "meanwhile");

    // The only node with the data is now a minority.
    mount(&mut cluster, 1);
    let status = eventually("the status names the refusal", || {
        let printed = cluster.command(2, &["status"]).output().ok()?.stdout;
        String::from_utf8(printed).ok().filter(|it| it.contains(SYMPTOM))
    });
    for message in [status, logged(&cluster, 1, SYMPTOM), logged(&cluster, 2, SYMPTOM)] {
        assert_advises(&message, &["keep all directories", "the mounts", "back up its data"]);
    }

    let backup = cluster.folder.path().join("meanwhile.backup");
    cluster.operate(2, &["backup", text(&backup)]);
    mount(&mut cluster, 2);
    mount(&mut cluster, 3);
    ALL.into_iter().for_each(|id| has_all_keys(&cluster, id));

    assert!(!has_key(&cluster, 1, "meanwhile"));
    let refused = eventually("the cluster refuses the restore", || {
        cluster.quorate(1, &["restore", text(&backup)]).err().filter(|it| it.contains("6 keys"))
    });
    assert_advises(&refused, &["--overwrite", "replaces newer values", "back up"]);

    cluster.operate(1, &["restore", text(&backup), "--overwrite"]);
    assert!(has_key(&cluster, 1, "meanwhile"));
    has_all_keys(&cluster, 1);
}

fn chmod(mode: &str, path: &Path) {
    // Depth first, because a user cannot enter a folder that has lost its `x`.
    let changed =
        Command::new("find").arg(path).args(["-depth", "-exec", "chmod", mode, "{}", ";"]).status();
    assert!(changed.unwrap().success());
}

#[test]
fn a_directory_without_permissions_is_neither_foreign_nor_damaged() {
    const REMEDY: [&str; 2] = ["Permission denied", "chmod -R u+rwX"];

    let Some(limited) = without_privileges(QUORATE) else { return };
    let mut cluster = filled("denied", &[1]);
    cluster.set_shell(1, &format!("set -- {limited} \"$@\""));
    let data = cluster.directory(1);

    for part in ["", "node", "node/log", "node/states"] {
        cluster.stop(1);
        chmod("600", &data.join(part));

        let mut recover = Command::new("env");
        recover.args(limited.split(' ')).args([QUORATE, "recover", "-", "--yes", "--intact-part"]);
        recover.args(["--id=1", "--cluster=denied", "--data"]).arg(&data);
        let of_recover = String::from_utf8(recover.output().unwrap().stderr).unwrap();

        for message in [refusal(&mut cluster), of_recover] {
            assert_advises(&message, &REMEDY);
            assert!(!message.contains("new id"), "{message}");
        }

        assert!(Command::new("chmod").args(["-R", "u+rwX"]).arg(&data).status().unwrap().success());
        cluster.start(1);
        has_all_keys(&cluster, 1);
    }
}

#[test]
fn an_unreadable_chunk_of_the_snapshot_needs_only_its_permissions() {
    let Some(limited) = without_privileges(QUORATE) else { return };
    let mut cluster = filled("unreadable", &[1]);
    cluster.set_shell(1, &format!("set -- {limited} \"$@\""));
    cluster.stop(1);

    let chunks = paths_of(&cluster, 1, "chunk");
    chunks.iter().for_each(|chunk| chmod("000", chunk));
    assert_advises(&refusal(&mut cluster), &["Permission denied", "the permissions", "new id"]);

    chunks.iter().for_each(|chunk| chmod("600", chunk));
    cluster.start(1);
    has_all_keys(&cluster, 1);
}

#[test]
fn after_a_later_name_the_nodes_use_the_name_of_their_first_start() {
    let mut cluster = filled("quorate", &ALL);
    ALL.into_iter().for_each(|id| cluster.kill(id));

    for id in ALL {
        cluster.set_argument(id, "--cluster", "shop");
        cluster.start(id);
        assert!(!cluster.ends(id));

        let said = logged(&cluster, id, "does not belong to cluster shop");
        assert_advises(
            &said,
            &["name of this node's first start", "`quorate`", "Keep the directory"],
        );
        cluster.set_argument(id, "--cluster", "quorate");
    }

    let (is_saved, said) = recover(&cluster, 1, "shop", &[]);
    assert!(!is_saved);
    assert_advises(&said, &["does not belong to cluster shop", "first start", "`quorate`"]);

    cluster.start_all();
    ALL.into_iter().for_each(|id| has_all_keys(&cluster, id));
}

#[test]
fn a_new_node_that_had_a_wrong_id_gets_a_new_directory() {
    let mut cluster = Cluster::plan_founding("misnumbered", &ALL);
    cluster.set_argument(1, "--id", "2");
    [1, 3].into_iter().for_each(|id| cluster.start(id));
    eventually("node 3 remembers the wrong node", || {
        fs::read_to_string(cluster.directory(3).join("node/register")).ok()?.find("\nnode 2 ")
    });
    [1, 3].into_iter().for_each(|id| cluster.kill(id));

    cluster.set_argument(1, "--id", "1");
    assert_advises(
        &refusal(&mut cluster),
        &["check the id", "Keep the directory", "never stored a write", "each founder a new"],
    );

    // `recover` saves data, so a new directory is no remedy there.
    let (is_saved, said) = recover(&cluster, 1, "misnumbered", &[]);
    assert!(!is_saved && !said.contains("new directory"), "{said}");
    assert_advises(&said, &["belongs to node 2", "--id"]);

    ALL.into_iter().for_each(|id| use_new_directory(&mut cluster, id));
    cluster.start_all();
    set(&cluster, 1, "founded");
    assert!(ALL.into_iter().all(|id| has_key(&cluster, id, "founded")));
}

const TOO_DEEP: &str = "one level too deep";

/// Every file and folder below this one, with its size and its time.
fn listing(folder: &Path) -> Vec<u8> {
    Command::new("ls").args(["-lAR", "--full-time"]).arg(folder).output().unwrap().stdout
}

/// Gives the node the `--data` that this message names.
fn use_advised_data(cluster: &mut Cluster, id: u64, message: &str) {
    let (_, advised) = message.split_once("Use --data ").expect(message);
    let (advised, _) = advised.split_once(". ").unwrap_or((advised, ""));
    cluster.set_argument(id, "--data", advised);
}

#[test]
fn the_folder_node_as_data_is_refused_under_each_of_its_names() {
    let mut cluster = filled("deep", &[1]);
    let data = cluster.directory(1);
    let node = data.join("node");
    let link = cluster.folder.path().join("link");
    std::os::unix::fs::symlink(&node, &link).unwrap();

    cluster.set_shell(1, &format!("cd {}", text(&node)));
    for spelling in [text(&node), &format!("{}/", text(&node)), ".", "log/..", text(&link)] {
        cluster.stop(1);
        let before = listing(&data);

        cluster.set_argument(1, "--data", spelling);
        let message = refusal(&mut cluster);
        assert_advises(&message, &[TOO_DEEP, "Use --data"]);
        assert_eq!(listing(&data), before, "{spelling}");

        use_advised_data(&mut cluster, 1, &message);
        cluster.start(1);
        has_all_keys(&cluster, 1);
    }

    cluster.stop(1);
    for command in ["recover - --yes --id 1 --cluster deep", "forget 2"] {
        let output =
            Command::new(QUORATE).args(command.split(' ')).arg("--data").arg(&node).output();
        let output = output.unwrap();
        assert_eq!(output.status.code(), Some(2));
        assert_advises(&String::from_utf8(output.stderr).unwrap(), &[TOO_DEEP, "Use --data"]);
    }
}

#[test]
fn the_files_of_a_node_under_another_name_move_into_a_folder_node() {
    let mut cluster = filled("moved", &[1]);
    cluster.stop(1);
    let volume = cluster.folder.path().join("volume");
    fs::rename(cluster.directory(1).join("node"), &volume).unwrap();

    cluster.set_argument(1, "--data", text(&volume));
    assert_advises(
        &refusal(&mut cluster),
        &[TOO_DEEP, "the mount", "move the contents", "new folder `node`"],
    );

    let names: Vec<_> = fs::read_dir(&volume).unwrap().map(|it| it.unwrap().file_name()).collect();
    fs::create_dir(volume.join("node")).unwrap();
    for name in names {
        fs::rename(volume.join(&name), volume.join("node").join(&name)).unwrap();
    }

    cluster.start(1);
    has_all_keys(&cluster, 1);
}

/// Release 14 has accepted such a `--data`, and has founded a second cluster there.
#[test]
fn a_cluster_that_began_one_level_too_deep_is_refused_and_its_keys_can_be_merged() {
    let mut cluster = filled("nested", &ALL);
    let outer = ALL.map(|id| cluster.directory(id).join("node"));
    let beside = ALL.map(|id| cluster.directory(id).join("second"));

    ALL.into_iter().for_each(|id| cluster.kill(id));
    ALL.into_iter().for_each(|id| use_new_directory(&mut cluster, id));
    cluster.start_all();
    set(&cluster, 1, "meanwhile");

    for (at, id) in ALL.into_iter().enumerate() {
        cluster.kill(id);
        assert!(!cluster.log(id).contains(TOO_DEEP), "a new directory is no mistake");
        fs::rename(beside[at].join("node"), outer[at].join("node")).unwrap();
        cluster.set_argument(id, "--data", text(&outer[at]));
        cluster.start(id);
        assert!(!cluster.ends(id));

        let remedies =
            ["Keep both", "move", "new folder outside", "give that new folder", "Use --data"];
        assert_advises(&logged(&cluster, id, TOO_DEEP), &remedies);
        fs::rename(outer[at].join("node"), beside[at].join("node")).unwrap();
        use_new_directory(&mut cluster, id);
    }
    cluster.start_all();
    assert!(has_key(&cluster, 1, "meanwhile") && !has_key(&cluster, 1, "0"));

    let backup = cluster.folder.path().join("meanwhile.backup");
    cluster.operate(1, &["backup", text(&backup)]);
    for id in ALL {
        cluster.kill(id);
        let message = logged(&cluster, id, TOO_DEEP);
        use_advised_data(&mut cluster, id, &message);
    }

    cluster.start_all();
    cluster.operate(1, &["restore", text(&backup), "--overwrite"]);
    assert!(has_key(&cluster, 1, "meanwhile"));
    ALL.into_iter().for_each(|id| has_all_keys(&cluster, id));
}

#[test]
fn a_folder_inside_the_files_of_a_node_is_refused() {
    let mut cluster = filled("inside", &[1]);
    let data = cluster.directory(1);
    let node = data.join("node");
    cluster.stop(1);

    // This path only passes through the node's folder.
    cluster.set_argument(1, "--data", text(&node.join("../second")));
    cluster.start_all();
    cluster.stop(1);
    assert!(!cluster.log(1).contains("too deep"));

    for inner in ["log", "log/new/folder"] {
        cluster.set_argument(1, "--data", text(&node.join(inner)));
        let before = listing(&data);
        let message = refusal(&mut cluster);
        assert_advises(&message, &["too deep", "Use --data"]);
        assert_eq!(listing(&data), before, "{inner}");

        use_advised_data(&mut cluster, 1, &message);
        cluster.start(1);
        has_all_keys(&cluster, 1);
        cluster.stop(1);
    }
}

#[test]
fn a_file_identity_of_another_program_is_no_mistake() {
    let mut cluster = Cluster::plan_founding("foreign", &[1]);
    fs::create_dir(cluster.directory(1)).unwrap();
    fs::write(cluster.directory(1).join("identity"), "this machine is called alpha\n").unwrap();

    cluster.start_all();
    cluster.stop(1);
    assert!(!cluster.log(1).contains(TOO_DEEP));
}
