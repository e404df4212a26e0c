//! A cluster of release 17 gets its founding id through the log, and its nightly export goes on.

use std::fs;

use quorate::tcp::{Addresses, ClusterId};
use quorate::{Begin, FoundingId, NodeId, ReadLevel, Site, TcpNode};
use tempfile::TempDir;

use crate::first_state::{Place, add, notes, read};
use crate::rig::{builder, eventually, propose, site};
use crate::sqlite::example::store::Store;

/// `impl/tests/samples/README.md` describes the sample.
struct OldCluster {
    folder: TempDir,
    peers: Addresses,
}

impl OldCluster {
    fn unpack(name: &str) -> OldCluster {
        let folder = tempfile::tempdir().expect("a temporary directory can be created");
        let sample = format!("{}/../tests/samples/{name}.tar.gz", env!("CARGO_MANIFEST_DIR"));
        crate::durable::tar(folder.path(), &["--no-same-owner", "-xzf", &sample]);
        OldCluster {
            folder,
            peers: Addresses::new([0, 1, 2].map(|id| (NodeId(id), "127.0.0.1:1"))),
        }
    }

    async fn open(&self, id: u64) -> (TcpNode, Store) {
        let folder = self.folder.path().join(id.to_string());
        fs::create_dir_all(&folder).expect("there is room");
        let store = Store::open(&folder.join("notes.db")).expect("the database opens");
        let cluster = ClusterId::new(NAME).expect("the name is valid");
        let peers = self.peers.clone();
        let site = Site { cluster, peers, begin: Begin::Join, ..site(&folder.join("node")) };

        let node = builder(id).open(site, store.clone()).await.expect("the node opens");
        self.peers.set(NodeId(id), node.network().listening().to_string());
        (node, store)
    }
}

const NAME: &str = "notes";
const RELEASE_17: &str = "sqlite-d85b32f3";

async fn id_of(node: &TcpNode) -> FoundingId {
    eventually("the node has a founding id", || node.handle().founding()).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_old_cluster_adopts_an_id_once_all_members_run_and_still_replaces_its_export() {
    let old = OldCluster::unpack(RELEASE_17);
    let file = old.folder.path().join("export");
    let of_release_17 = fs::read(&file).expect("it exists");
    let mut nodes = vec![old.open(0).await, old.open(1).await];
    propose(&nodes[0].0, "5").await;

    // Node 2 may still run release 17, which must be able to read the export.
    read(&nodes[0].0).await;
    nodes[0].0.handle().export(ReadLevel::Stale, &file).await.expect("the file is older");
    assert!(fs::read(&file).expect("it exists").starts_with(b"QEXPORT1"));
    assert!(nodes.iter().all(|it| it.0.handle().founding().is_none()));

    nodes.push(old.open(2).await);
    let id = id_of(&nodes[0].0).await;
    assert!(id.is_adopted());
    nodes.push(old.open(3).await);
    add(&nodes[0].0, &nodes[3].0).await;
    for node in &nodes {
        assert_eq!((id_of(&node.0).await, notes(node).await.len()), (id, 5));
        fs::write(&file, &of_release_17).expect("there is room");
        node.0.handle().export(ReadLevel::Stale, &file).await.expect("the file is its own");
    }

    // A node finds its id again, even without the file for it.
    nodes.remove(1).0.shutdown().await;
    fs::remove_file(old.folder.path().join("1/node/founding")).expect("it exists");
    assert_eq!(old.open(1).await.0.handle().founding(), Some(id));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_new_cluster_takes_neither_a_member_nor_the_export_of_an_old_one() {
    let old = OldCluster::unpack(RELEASE_17);
    let (member, _) = old.open(2).await;
    let place = Place::new(NAME, 1);
    let (new, _) = place.open(1).await;
    for _ in 0..30 {
        propose(&new, "new").await;
    }

    let export = new.handle().export(ReadLevel::Stale, old.folder.path().join("export")).await;
    let address = member.network().listening().to_string();
    let added = new.handle().add_member(NodeId(2), address).await;
    for error in [
        export.expect_err("it is kept").to_string(),
        added.expect_err("it has a cluster").to_string(),
    ] {
        assert!(error.contains("a cluster that was founded before release 18"), "{error}");
    }
}

/// Node 0 has the id in its file `founding`. Without that file, node 1 finds the id in its store or its log.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_stored_adoption_opens_with_its_id() {
    let old = OldCluster::unpack("adopted-1241add2");
    let recorded = fs::read_to_string(old.folder.path().join("id")).expect("it exists");
    fs::remove_file(old.folder.path().join("1/node/founding")).expect("it exists");

    let first = old.open(0).await;
    assert_eq!(first.0.handle().founding().map(|id| id.to_string()), Some(recorded.clone()));

    let second = old.open(1).await;
    assert_eq!(notes(&second).await.len(), 4);
    assert_eq!(id_of(&second.0).await.to_string(), recorded);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "writes the sample of a new release: see impl/tests/samples/README.md"]
async fn write_sample() {
    let old = OldCluster::unpack(RELEASE_17);
    let nodes = [old.open(0).await, old.open(1).await, old.open(2).await];
    for (node, _) in &nodes {
        let id = id_of(node).await.to_string();
        fs::write(old.folder.path().join("id"), id).expect("there is room");
    }
    for (node, _) in nodes {
        node.shutdown().await;
    }

    let sample = std::env::var("QUORATE_SAMPLE").expect("QUORATE_SAMPLE names the archive");
    crate::durable::tar(old.folder.path(), &["-czf", &sample, "0", "1", "2", "id"]);
}
