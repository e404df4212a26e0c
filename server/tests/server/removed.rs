//! A removed member gets no more entries, so it must answer no linearizable read from its own keys.

use crate::backup_files::write;
use crate::client::Client;
use crate::cluster::{Cluster, eventually};
use crate::links::Links;

const OLD: &str = "$3\r\nold\r\n";
const NEW: &str = "$3\r\nnew\r\n";
const READS: [&str; 2] = ["GET colour", "EVAL return(redis.call('GET',KEYS[1])) 1 colour"];

/// Removes node 1, changes a key at the others, and reads that key at node 1.
fn read_after_removal(flags: &[&str], leader: &str, is_cut_off: bool) {
    let mut cluster = Cluster::plan_founding("removed", &[1, 2, 3]);
    (1..=3).for_each(|id| cluster.add_arguments(id, flags));
    let links = Links::between(&mut cluster);
    cluster.start_all();
    cluster.operate(2, &["transfer", leader]);
    write(&cluster, 1, "SET colour old");

    let mut clients = READS.map(|read| (read, Client::new(cluster.port(1))));
    for (read, client) in &mut clients {
        assert_eq!(client.insist(read), OLD, "a member serves {read}");
    }

    // Node 1 then never learns of its removal.
    if is_cut_off {
        links.cut_off(1);
    }
    eventually("node 1 is removed", || {
        // A request to a leader that is cut off fails, and the change may have happened all the same.
        let _ = cluster.quorate(2, &["members", "remove", "1", "--timeout", "5"]);
        let status = cluster.status(2);
        (status["voters"] == serde_json::json!([2, 3]) && status["is_joint"] == false).then_some(())
    });
    write(&cluster, 2, "SET colour new");

    for (read, client) in &mut clients {
        let reply = client.call(read);
        let is_right = reply.starts_with("-TRYAGAIN") || reply == NEW;
        assert!(is_right, "{read} under leader {leader}, cut off: {is_cut_off}: {reply}");
    }
    assert_eq!(Client::new(cluster.port(3)).insist("GET colour"), NEW);
}

fn no_removed_member_reads_stale(flags: &[&str]) {
    for (leader, is_cut_off) in [("1", false), ("2", false), ("1", true), ("2", true)] {
        read_after_removal(flags, leader, is_cut_off);
    }
}

#[test]
fn a_removed_member_serves_no_stale_read() {
    no_removed_member_reads_stale(&[]);
}

#[test]
fn a_removed_member_serves_no_stale_read_under_leases() {
    no_removed_member_reads_stale(&["--clock-drift", "500"]);
}
