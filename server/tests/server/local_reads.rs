//! Reads after `READONLY` never go back, even when their node restarts.

use crate::backup_files::write;
use crate::client::Client;
use crate::cluster::{Cluster, eventually};

const VALUE: &str = "$4\r\nblue\r\n";

fn local_read(cluster: &Cluster) -> String {
    let mut client = eventually("node 3 listens", || Client::try_new(cluster.port(3)).ok());
    assert_eq!(client.call("READONLY"), "+OK\r\n");
    client.call("GET colour")
}

/// Until the value comes, only errors may.
fn await_value(cluster: &Cluster) {
    let reply = eventually("node 3 answers", || {
        Some(local_read(cluster)).filter(|it| !it.starts_with("-TRYAGAIN"))
    });
    assert_eq!(reply, VALUE);
}

#[test]
fn a_restarted_node_shows_a_key_that_it_has_shown_or_fails() {
    let mut cluster = Cluster::found("local", &[1, 2, 3]);
    write(&cluster, 3, "SET colour blue");
    eventually("node 3 shows the key", || (local_read(&cluster) == VALUE).then_some(()));

    cluster.kill(3);
    cluster.start(3);
    await_value(&cluster);

    [1, 2].into_iter().for_each(|id| cluster.kill(id));
    assert_eq!(local_read(&cluster), VALUE, "a local read needs no majority");
    cluster.kill(3);
    cluster.start(3);
    let refused = local_read(&cluster);
    assert!(refused.starts_with("-TRYAGAIN") && refused.contains("no majority"), "{refused}");

    cluster.start(2);
    await_value(&cluster);
}
