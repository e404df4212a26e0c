//! A node loses its snapshot during an upgrade, and a node of the other release repairs it.

use std::path::Path;

use super::{released, replace};
use crate::client::Client;
use crate::cluster::{Cluster, QUORATE, eventually};
use crate::damage::{fill, has_all_keys, rot_snapshot};

const ALL: [u64; 3] = [1, 2, 3];

/// The helper's log is behind, so it cannot lead. Its snapshot therefore travels as a copy.
fn repair(cluster: &mut Cluster, damaged: u64, helper: u64) {
    cluster.stop(helper);
    assert_eq!(Client::new(cluster.port(damaged)).insist("SET later 1"), "+OK\r\n");
    cluster.kill(3);
    cluster.kill(damaged);

    rot_snapshot(cluster, damaged);
    cluster.start(damaged);
    let is_lost = |cluster: &Cluster| cluster.status(damaged)["has_lost_snapshot"] == true;
    eventually("the node notices its loss", || is_lost(cluster).then_some(()));

    cluster.start(helper);
    has_all_keys(cluster, damaged);
    eventually("the loss ends", || (!is_lost(cluster)).then_some(()));
    cluster.start(3);
}

#[test]
fn a_follower_of_either_release_repairs_the_snapshot_of_the_other() {
    let Some(released) = released() else { return };
    let new = Path::new(QUORATE);

    for (damaged, helper) in [(1, 2), (2, 1)] {
        let mut cluster = fill(Cluster::found_with(&released, "repair", &ALL), &ALL);
        replace(&mut cluster, 1, new);
        repair(&mut cluster, damaged, helper);

        for id in [2, 3] {
            replace(&mut cluster, id, new);
        }
        for id in ALL {
            has_all_keys(&cluster, id);
        }
    }
}
