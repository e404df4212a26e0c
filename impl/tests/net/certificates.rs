//! A node verifies its own certificate, counts only exact names, and reloads its files.

use std::assert_matches;
use std::time::{Duration, UNIX_EPOCH};

use quorate::tcp::{Fault, Security, TcpTransport, Tls, TlsError, TlsFault, operator_name};
use quorate::testing::NoState;
use quorate::{Begin, Site, TcpNode};
use quorate_spec::NodeId;
use rcgen::{CertificateParams, ExtendedKeyUsagePurpose, SanType, date_time_ymd};
use tokio::net::{TcpListener, TcpStream};

use crate::rig::{Authority, End, cluster, options, soon, tls};

pub(crate) fn named(name: &str) -> impl FnOnce(&mut CertificateParams) {
    move |it| it.subject_alt_names = vec![SanType::DnsName(name.try_into().expect("it is ASCII"))]
}

const WILDCARD: &str = "*.test-7f.quorate";

#[tokio::test]
async fn a_node_does_not_start_with_a_certificate_that_peers_would_refuse() {
    let authority = Authority::new();
    let only = |usage| authority.issues(1, |it| it.extended_key_usages = vec![usage]);
    for (tls, cause) in [
        (authority.issues(1, |it| it.not_after = date_time_ymd(2001, 1, 1)), "it expired"),
        (authority.issues(1, |it| it.not_before = date_time_ymd(3999, 1, 1)), "not valid yet"),
        (
            tls(&authority.root_pem(), Authority::new().pem(1, 4000)),
            "the authority has not signed it",
        ),
        (only(ExtendedKeyUsagePurpose::ServerAuth), "both serverAuth and clientAuth"),
        (only(ExtendedKeyUsagePurpose::ClientAuth), "both serverAuth and clientAuth"),
        (authority.issues(1, named(WILDCARD)), "does not have the name node-1.test-7f.quorate"),
    ] {
        let started = TcpTransport::start(options(1, Security::Tls(tls))).await;
        let said = started.map(drop).expect_err(cause).to_string();
        assert!(said.contains(cause), "{said}");
    }
}

/// Whether the node accepts the operator, and whether the operator takes the node for node 1.
pub(crate) async fn handshake(node: &Tls, operator: &Tls) -> (bool, bool) {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port is free");
    let out =
        TcpStream::connect(listener.local_addr().expect("it is bound")).await.expect("it listens");
    let ((incoming, _), cluster) = (listener.accept().await.expect("a client waits"), cluster());
    let both = async {
        tokio::join!(
            node.accept_operator(incoming, &cluster),
            operator.connect_operator(out, &cluster, NodeId(1))
        )
    };
    let (accepted, connected) = soon("the handshake ends", both).await;
    (accepted.is_ok(), connected.is_ok())
}

#[tokio::test]
async fn a_wildcard_counts_for_no_node_and_no_operator() {
    let authority = Authority::new();
    let (node, wildcard) = (authority.vouches(1), authority.issues(1, named(WILDCARD)));
    let operator = authority.issues(1, named(&operator_name(&cluster())));
    assert_eq!(handshake(&node, &operator).await, (true, true));
    assert!(!handshake(&node, &wildcard).await.0);
    assert!(!handshake(&wildcard, &operator).await.1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_running_node_takes_new_files_only_if_they_are_valid() {
    let (old, new) = (Authority::new(), Authority::new());
    let files = old.vouches(2);
    let mut one = End::start(options(1, Security::Tls(new.vouches(1)))).await;
    let two = End::start(options(2, Security::Tls(files.clone()))).await;
    one.learn(&two);
    two.learn(&one);
    two.down(NodeId(1), |fault| *fault == Fault::Tls(TlsFault::ForeignAuthority)).await;

    let reload = |(chain, key): (String, String)| {
        files.reload(new.root_pem().as_bytes(), chain.as_bytes(), key.as_bytes())
    };
    let before = files.expires();
    assert_matches!(reload(new.pem(3, 3000)), Err(TlsError::OtherNode(_)));
    assert_matches!(reload(new.pem(2, 2001)), Err(TlsError::Mismatch(_)));
    assert_eq!(files.expires(), before);
    assert_eq!(reload(new.pem(2, 3000)), Ok(()));
    assert_eq!(files.expires(), Some(UNIX_EPOCH + Duration::from_secs(32_503_680_000)));
    two.reaches(&mut one).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_metrics_show_the_expiry() {
    let (folder, authority) = (tempfile::tempdir().expect("there is room"), Authority::new());
    let site = Site {
        cluster: cluster(),
        directory: folder.path().into(),
        listen: "127.0.0.1:0".to_owned(),
        peers: options(1, Security::Open).addresses,
        security: Security::Tls(tls(&authority.root_pem(), authority.pem(1, 3000))),
        begin: Begin::Join,
    };
    let node = TcpNode::open(NodeId(1), site, NoState).await.expect("the directory is new");
    let metrics = node.handle().metrics();
    assert!(
        metrics.contains("quorate_certificate_expiry_timestamp_seconds{node=\"1\"} 32503680000\n"),
        "{metrics}"
    );
    node.shutdown().await;
}
