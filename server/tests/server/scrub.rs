//! How often the scrub reads, and that it reads from the disk.

use std::fs::{self, File};
use std::os::unix::fs::FileExt;
use std::process::Command;

use crate::client::Client;
use crate::cluster::{Cluster, eventually, skipped, text};

fn hasty(name: &str) -> Cluster {
    let mut cluster = Cluster::plan_founding(name, &[1]);
    cluster.add_arguments(1, &["--election-timeout", "100ms"]);
    cluster
}

fn wait_above(cluster: &Cluster, metric: &str, value: f64) -> f64 {
    eventually(metric, || cluster.metric(1, metric).filter(|it| *it > value))
}

#[test]
fn an_idle_node_reads_its_data_once_in_a_period_and_after_damage() {
    let mut cluster = hasty("idle");
    cluster.start_all();
    Client::new(cluster.port(1)).insist(&format!("SET a {}", "x".repeat(200_000)));
    cluster.stop(1);
    cluster.start_all();
    wait_above(&cluster, "quorate_scrubs_total", 0.0);
    // The looks at the small files go on. Each reads the 4 KiB of the mark.
    (0..12)
        .fold(0.0, |read, _| wait_above(&cluster, "quorate_scrubbed_bytes_total", read + 4_000.0));
    assert_eq!(cluster.metric(1, "quorate_scrubs_total"), Some(1.0));
    fs::remove_file(cluster.directory(1).join("node/settings")).unwrap();
    wait_above(&cluster, "quorate_scrubs_total", 1.0);

    cluster.stop(1);
    cluster.add_arguments(1, &["--scrub-period", "100ms"]);
    cluster.start_all();
    wait_above(&cluster, "quorate_scrubs_total", 2.0);
}

#[test]
fn a_mark_that_is_damaged_below_the_page_cache_is_repaired() {
    let mut cluster = hasty("mark");
    let (image, data) = (cluster.folder.path().join("image"), cluster.directory(1));
    let mount = format!("mount -o loop {} {}", text(&image), text(&data));
    let prepare = format!("mkdir 1 && mkfs.ext4 -q -b 4096 image 64M && unshare --mount {mount}");
    let prepared = Command::new("sh").args(["-c", &prepare]).current_dir(&cluster.folder).output();
    if !prepared.is_ok_and(|it| it.status.success()) {
        return skipped("a disk of its own needs e2fsprogs, a loop device and root");
    }
    // The mount ends with the node.
    cluster
        .set_shell(1, &format!(r#"set -- unshare --mount sh -c '{mount} && exec "$@"' sh "$@""#));
    cluster.start_all();
    Client::new(cluster.port(1)).insist("SET a 1");
    let mark = format!("/proc/{}/root{}/node/log/mark", cluster.process_id(1), text(&data));
    File::open(&mark).unwrap().sync_all().unwrap();
    let (cached, disk) =
        (fs::read(&mark).unwrap(), File::options().write(true).open(&image).unwrap());
    let mut harmed = 0;
    for (number, block) in (0..).zip(fs::read(&image).unwrap().chunks(4_096)) {
        if cached.chunks(4_096).any(|page| block.starts_with(page)) {
            disk.write_all_at(&[0xff; 4_096], number * 4_096).unwrap();
            harmed += 1;
        }
    }
    assert_eq!(harmed, 2);
    wait_above(&cluster, "quorate_repairs_total", 0.0);
    cluster.stop(1);
    cluster.start_all();
    assert_eq!(Client::new(cluster.port(1)).insist("GET a"), "$1\r\n1\r\n");
}
