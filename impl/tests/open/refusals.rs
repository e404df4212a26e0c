//! An unusable directory, certificate or peer is refused with a clear reason, and no data is lost.

use std::fs;
use std::io::{self, Read, Write};
use std::path::{Path, PathBuf};

use quorate::disk::OpenError;
use quorate::tcp::tls::certificate_name;
use quorate::tcp::{
    Addresses, ClusterId, Fault, LinkState, NetLimits, Objection, Security, Tls, TlsError,
    TlsFault, TransportError,
};
use quorate::{
    Begin, Builder, Command, Limits, NodeError, Response, Site, StartError, StateMachine, TcpNode,
};
use quorate_spec::{Duration, NodeId, Params};
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, IsCa, KeyPair};

use crate::rig::{Journal, cluster, eventually, open, propose, site, soon};

async fn refused(id: u64, site: Site) -> NodeError {
    open(id, site, &Journal::default()).await.expect_err("the node is refused")
}

/// A closed directory of node 1, which contains one command.
async fn used(folder: &Path) -> Site {
    let node = open(1, site(folder), &Journal::default()).await.expect("the directory is new");
    propose(&node, "remember this").await;
    node.shutdown().await;
    site(folder)
}

/// After a refusal, the node still starts and has all its data.
async fn nothing_is_lost(site: Site) {
    let journal = Journal::default();
    let node = open(1, site, &journal).await.expect("the directory is closed and intact");
    propose(&node, "and that").await;
    let expected = [b"remember this".as_slice(), b"and that"];
    assert!(journal.lines().iter().eq(expected), "{:?}", journal.lines());
    node.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_directory_of_another_node_or_cluster_is_refused_unchanged() {
    let folder = tempfile::tempdir().expect("a temporary directory can be created");
    let used = used(folder.path()).await;

    let error = refused(2, Site { begin: Begin::Join, ..used.clone() }).await;
    assert!(matches!(error, NodeError::Directory(OpenError::OtherNode { .. })), "{error}");
    assert!(error.to_string().contains("belongs to node 1, not to node 2"), "{error}");

    let other = ClusterId::new("other").expect("the name of the cluster is valid");
    let error = refused(1, Site { cluster: other, ..used.clone() }).await;
    assert!(matches!(error, NodeError::OtherCluster { .. }), "{error}");
    assert!(error.to_string().contains("does not belong to cluster other"), "{error}");

    let running = open(1, used.clone(), &Journal::default())
        .await
        .expect("the directory belongs to this node");
    let error = refused(1, used.clone()).await;
    assert!(matches!(error, NodeError::Directory(OpenError::InUse(_))), "{error}");
    running.shutdown().await;

    nothing_is_lost(used).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_directory_with_foreign_files_is_refused_unchanged() {
    let folder = tempfile::tempdir().expect("a temporary directory can be created");
    fs::write(folder.path().join("thesis.tex"), "").expect("the file can be written");
    let error = refused(1, site(folder.path())).await;
    assert!(matches!(error, NodeError::Directory(OpenError::NotOurs { .. })), "{error}");
    assert!(error.to_string().contains("Choose an empty directory for the node"), "{error}");
    assert_eq!(fs::read_dir(folder.path()).expect("the directory can be read").count(), 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn resume_refuses_a_missing_directory() {
    let folder = tempfile::tempdir().expect("a temporary directory can be created");
    let directory = folder.path().join("not mounted");
    let error = refused(1, Site { begin: Begin::Resume, ..site(&directory) }).await;
    assert!(matches!(error, NodeError::NothingThere(_)), "{error}");
    assert!(error.to_string().contains("is its disk mounted?"), "{error}");
    assert!(!directory.exists(), "no directory was created");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_founder_needs_its_own_id_and_all_addresses_in_the_list() {
    let folder = tempfile::tempdir().expect("a temporary directory can be created");
    let alone = site(&folder.path().join("new"));
    let error = refused(1, Site { begin: Begin::found([NodeId(2)]), ..alone.clone() }).await;
    assert!(matches!(error, NodeError::NotAFounder(NodeId(1))), "{error}");
    let error = refused(1, Site { begin: Begin::found([1, 2].map(NodeId)), ..alone.clone() }).await;
    assert!(matches!(error, NodeError::NoAddress(NodeId(2))), "{error}");
    assert!(!alone.directory.exists(), "no directory was created");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_address_in_use_is_reported_and_the_directory_is_closed() {
    let folder = tempfile::tempdir().expect("a temporary directory can be created");
    let used = used(folder.path()).await;
    let taken = std::net::TcpListener::bind("127.0.0.1:0").expect("a port is free");
    let listen = taken.local_addr().expect("the listener has an address").to_string();
    let error = refused(1, Site { listen: listen.clone(), ..used.clone() }).await;
    assert!(matches!(error, NodeError::Network(TransportError::Listen { .. })), "{error}");
    assert!(error.to_string().contains(&listen), "{error}");
    nothing_is_lost(used).await;
    // No new directory is created either. It would have founded a cluster.
    for listen in [listen, "127.0.0.1".to_owned()] {
        let new = Site { listen, ..site(&folder.path().join("new")) };
        let error = refused(1, new.clone()).await;
        assert!(matches!(error, NodeError::Network(TransportError::Listen { .. })), "{error}");
        assert!(!new.directory.exists(), "no directory was created");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_failed_start_closes_the_directory() {
    let folder = tempfile::tempdir().expect("a temporary directory can be created");
    let used = used(folder.path()).await;
    for _ in 0..5 {
        let nothing = Params::new(Duration(0), Duration(0));
        let builder = Builder::new(NodeId(1)).params(nothing);
        let error = builder
            .open(used.clone(), Journal::default())
            .await
            .expect_err("the timeouts are zero");
        assert!(matches!(error, NodeError::Start(StartError::Params(_))), "{error}");
    }
    nothing_is_lost(used).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn unusable_limits_are_refused_before_a_directory_is_created() {
    let folder = tempfile::tempdir().expect("a temporary directory can be created");
    let directory = folder.path().join("node");
    let (zero, short) = (
        Builder::new(NodeId(1)).limits(Limits { entries_per_batch: 0, ..Limits::default() }),
        Builder::new(NodeId(1)).network(NetLimits { max_frame: 1 << 20, ..NetLimits::default() }),
    );
    for (builder, why) in [(zero, "`entries_per_batch` is 0"), (short, "`max_frame` is 1048576")] {
        let error = builder.open(site(&directory), Journal::default()).await.expect_err("unfit");
        assert!(matches!(error, NodeError::Start(StartError::Limits(_))), "{error}");
        assert!(error.to_string().contains(why), "{error}");
        assert!(!directory.exists(), "no directory was created");
    }
}

/// A state machine that cannot read any snapshot.
struct Illiterate;

impl StateMachine for Illiterate {
    fn apply(&mut self, commands: &[Command<'_>]) -> Vec<Response> {
        commands.iter().map(|_| Vec::new()).collect()
    }

    fn snapshot(&self) -> impl FnOnce(&mut dyn Write) -> io::Result<()> + Send + 'static {
        |_: &mut dyn Write| Ok(())
    }

    fn restore(&mut self, _: &mut dyn Read) -> io::Result<()> {
        Err(io::ErrorKind::InvalidData.into())
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_state_machine_that_cannot_restore_leaves_the_directory_closed() {
    let folder = tempfile::tempdir().expect("a temporary directory can be created");
    let node =
        open(1, site(folder.path()), &Journal::default()).await.expect("the directory is new");
    let with_a_snapshot = async {
        while node.handle().status().await.expect("the node runs").base.index.0 == 0 {
            propose(&node, "more").await;
        }
    };
    soon("a snapshot", with_a_snapshot).await;
    node.shutdown().await;
    for _ in 0..3 {
        let opened = Builder::new(NodeId(1)).open(site(folder.path()), Illiterate).await;
        let error = opened.expect_err("the state machine cannot read the snapshot");
        assert!(matches!(error, NodeError::Start(StartError::NotRestored { .. })), "{error}");
    }
    let journal = Journal::default();
    open(1, site(folder.path()), &journal).await.expect("the directory is closed").shutdown().await;
    assert!(!journal.lines().is_empty());
}

/// Waits until the connection between two nodes is down for this reason.
async fn down(from: &TcpNode, to: u64, reason: &Fault) {
    eventually("the connection is refused", || {
        let status = from.network().status();
        let link = &status.peers.get(&NodeId(to))?.link;
        (*link == LinkState::Down(reason.clone())).then_some(())
    })
    .await;
}

/// Nodes 1 and 2. Each is a cluster of its own, and each has the other one as a peer.
async fn strangers(folder: &Path, first: Site, second: Site) -> (TcpNode, TcpNode) {
    let peers = Addresses::new([] as [(NodeId, String); 0]);
    let first = Site { directory: folder.join("1"), peers: peers.clone(), ..first };
    let begin = Begin::found([NodeId(2)]);
    let second = Site { directory: folder.join("2"), peers: peers.clone(), begin, ..second };
    let one = open(1, first, &Journal::default()).await.expect("the node opens");
    let two = open(2, second, &Journal::default()).await.expect("the node opens");
    peers.set(NodeId(1), one.network().listening().to_string());
    peers.set(NodeId(2), two.network().listening().to_string());
    (one, two)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nodes_of_different_clusters_refuse_each_other_and_continue() {
    let folder = tempfile::tempdir().expect("a temporary directory can be created");
    let other = ClusterId::new("other").expect("the name of the cluster is valid");
    let mine = site(folder.path());
    let (one, two) = strangers(folder.path(), mine.clone(), Site { cluster: other, ..mine }).await;
    let reason = Fault::Refused(Objection::ForeignCluster);
    assert!(reason.to_string().contains("different clusters"), "{reason}");
    down(&one, 2, &reason).await;
    down(&two, 1, &reason).await;
    for node in [one, two] {
        propose(&node, "going on").await;
        node.shutdown().await;
    }
}

type Authority = CertifiedIssuer<'static, KeyPair>;

fn authority() -> Authority {
    let mut params = CertificateParams::new(Vec::new()).expect("an empty list of names is valid");
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    let key = KeyPair::generate().expect("the system has random numbers");
    CertifiedIssuer::self_signed(params, key).expect("the certificate can be signed")
}

/// A certificate from this authority, which the node also trusts.
fn certified(authority: &Authority, id: u64) -> Security {
    let name = certificate_name(&cluster(), NodeId(id));
    let params = CertificateParams::new(vec![name]).expect("the name is a DNS name");
    let key = KeyPair::generate().expect("the system has random numbers");
    let chain = params.signed_by(&key, authority).expect("the certificate can be signed").pem();
    let (root, key) = (authority.pem(), key.serialize_pem());
    let tls = Tls::from_pem(root.as_bytes(), chain.as_bytes(), key.as_bytes());
    Security::Tls(tls.expect("the key belongs to the certificate"))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_certificate_of_another_node_is_refused_before_anything_is_sent() {
    let folder = tempfile::tempdir().expect("a temporary directory can be created");
    let used = used(folder.path()).await;
    let authority = authority();
    let error = refused(1, Site { security: certified(&authority, 2), ..used.clone() }).await;
    let is_named = matches!(
        &error,
        NodeError::Network(TransportError::Certificate(TlsError::OtherNode(name)))
            if *name == certificate_name(&cluster(), NodeId(1))
    );
    assert!(is_named, "{error}");
    nothing_is_lost(Site { security: certified(&authority, 1), ..used }).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nodes_with_certificates_of_different_authorities_refuse_each_other() {
    let folder = tempfile::tempdir().expect("a temporary directory can be created");
    let mine = site(folder.path());
    let first = Site { security: certified(&authority(), 1), ..mine.clone() };
    let second = Site { security: certified(&authority(), 2), ..mine };
    let (one, two) = strangers(folder.path(), first, second).await;
    let reason = Fault::Tls(TlsFault::ForeignAuthority);
    down(&one, 2, &reason).await;
    down(&two, 1, &reason).await;
    for node in [one, two] {
        propose(&node, "going on").await;
        node.shutdown().await;
    }
}

/// Every file in a directory.
fn files(folder: &Path) -> Vec<PathBuf> {
    let listed = fs::read_dir(folder)
        .expect("the directory can be read")
        .map(|file| file.expect("the entry can be read").path());
    let inside = |path: PathBuf| if path.is_dir() { files(&path) } else { vec![path] };
    listed.flat_map(inside).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_rotten_record_is_refused_and_not_truncated() {
    let folder = tempfile::tempdir().expect("a temporary directory can be created");
    let used = used(folder.path()).await;
    let mut flipped = Vec::new();
    for path in files(folder.path()) {
        let mut bytes = fs::read(&path).expect("the file exists");
        let at = bytes.windows(13).position(|window| window == b"remember this");
        if let Some(at) = at {
            bytes[at] ^= 1;
            fs::write(&path, &bytes).expect("the file can be written");
            flipped.push((path, at));
        }
    }
    assert!(!flipped.is_empty(), "a file contains the record");
    let error = refused(1, used.clone()).await;
    assert!(matches!(error, NodeError::Directory(OpenError::Damaged { .. })), "{error}");
    assert!(error.to_string().contains("must not vote"), "{error}");
    // The refusal changed nothing: after the bit is repaired, the directory is intact.
    for (path, at) in flipped {
        let mut bytes = fs::read(&path).expect("the file exists");
        bytes[at] ^= 1;
        fs::write(&path, &bytes).expect("the file can be written");
    }
    nothing_is_lost(used).await;
}
