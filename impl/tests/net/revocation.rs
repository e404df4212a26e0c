//! Revocation lists and removed authorities count for nodes and operators, on new and on open connections.

use std::assert_matches;

use quorate::tcp::{
    Fault, NetLimits, Security, TcpOptions, Tls, TlsError, TlsFault, operator_name,
};
use quorate::transport::Transport;
use quorate_spec::NodeId;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

use crate::certificates::{handshake, named};
use crate::pem::warnings;
use crate::rig::{Authority, End, cluster, eventually, limits, options, soon, tls};
use crate::snapshots::{install, state};

const ONE: NodeId = NodeId(1);
const TWO: NodeId = NodeId(2);
const THREE: NodeId = NodeId(3);
/// The serial number of the operator's certificate. Its first byte needs a zero before it in DER.
const OPERATOR: u64 = 0x80;
const NEVER: i32 = 4000;

fn operator_pem(authority: &Authority, serial: u64) -> (String, String) {
    authority.changed_pem(serial, named(&operator_name(&cluster())))
}

/// Node 1 knows nodes 2 and 3, and they know it.
async fn star(files: [Tls; 3]) -> [End; 3] {
    let [one, two, three] = files.map(Security::Tls);
    let one = End::start(options(1, one)).await;
    let two = End::start(options(2, two)).await;
    let three = End::start(options(3, three)).await;
    for other in [&two, &three] {
        one.learn(other);
        other.learn(&one);
    }
    [one, two, three]
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_revoked_node_is_refused_in_both_directions_and_learns_why() {
    let authority = Authority::new();
    let listed =
        tls(&(authority.root_pem() + &authority.list(&[2], NEVER)), authority.pem(1, NEVER));
    let [mut one, mut two, mut three] =
        star([listed, authority.vouches(2), authority.vouches(3)]).await;

    one.transport.send(install(1, 5, &state(1 << 10)));
    one.down(TWO, |fault| *fault == Fault::Tls(TlsFault::Revoked)).await;
    two.down(ONE, |fault| *fault == Fault::Tls(TlsFault::OwnRefused("it is revoked"))).await;

    one.reaches(&mut three).await;
    three.reaches(&mut one).await;
    assert!(two.transport.status().heard.is_empty());
    tokio::select! {
        biased;
        _ = two.packets.recv() => panic!("the revoked node has got a packet"),
        () = std::future::ready(()) => {}
    }
}

#[tokio::test]
async fn every_list_counts_whatever_its_date_and_place_but_only_for_its_own_authority() {
    let authority = Authority::new();
    let namesake = Authority::new();
    let root = authority.root_pem();
    let list = authority.list(&[7, OPERATOR], NEVER);
    let operator = tls(&root, operator_pem(&authority, OPERATOR));

    for (case, rest, is_admitted) in [
        ("no list", String::new(), true),
        ("an empty list", authority.list(&[], NEVER), true),
        ("a list of others", authority.list(&[7], NEVER), true),
        ("an expired list of others", authority.list(&[7], 2001), true),
        (
            "another authority's list",
            namesake.root_pem() + &namesake.list(&[OPERATOR], NEVER),
            true,
        ),
        ("its list", list.clone(), false),
        ("an expired list", authority.list(&[OPERATOR], 2001), false),
        ("a list after an older one", authority.list(&[7], NEVER) + &list, false),
        ("a list before an older one", list.clone() + &authority.list(&[], NEVER), false),
        ("a list of an unknown signer", namesake.list(&[OPERATOR], NEVER), false),
    ] {
        let node = tls(&[root.trim_end(), &rest].concat(), authority.pem(1, NEVER));
        assert_eq!(handshake(&node, &operator).await.0, is_admitted, "{case}");
    }

    let wary = tls(&(root + &authority.list(&[1], NEVER)), operator_pem(&authority, OPERATOR));
    assert!(!handshake(&authority.vouches(1), &wary).await.1, "an operator refuses a revoked node");
}

#[tokio::test]
async fn an_intermediate_authority_revokes_and_is_revoked() {
    let root = Authority::new();
    let middle = root.intermediate(50);
    let (own, key) = operator_pem(&middle, OPERATOR);
    let operator = tls(&root.root_pem(), (own + &middle.root_pem(), key));

    for (rest, is_admitted) in [
        (root.list(&[OPERATOR], NEVER) + &middle.list(&[50], NEVER), true),
        (middle.list(&[OPERATOR], NEVER), false),
        (middle.root_pem() + &middle.list(&[OPERATOR], NEVER), false),
        (root.list(&[50], NEVER), false),
        (middle.root_pem() + &root.list(&[50], NEVER), false),
    ] {
        let node = tls(&(root.root_pem() + &rest), root.pem(1, NEVER));
        assert_eq!(handshake(&node, &operator).await.0, is_admitted, "{rest}");
    }
}

/// All intermediate authorities here have one name, and so have all roots.
#[tokio::test]
async fn a_revocation_reaches_all_that_descends_from_it_and_nothing_else() {
    let root = Authority::new();
    let middle = root.intermediate(50);
    let lower = middle.intermediate(51);
    let lowest = lower.intermediate(52);
    let sibling = root.intermediate(53);
    let namesake = Authority::new();
    let family = [&middle, &lower, &lowest, &sibling];
    let mut certificates =
        Vec::from_iter(family.iter().chain([&&root, &&namesake]).map(|it| it.root_pem()));

    // An operator may show its own certificate alone, or the authorities above it too.
    let operator = |at: usize, shown: &[&Authority]| {
        let (own, key) = operator_pem(family[at], OPERATOR);
        let above: String = shown.iter().map(|it| it.root_pem()).collect();
        (at, tls(&root.root_pem(), (own + &above, key)))
    };
    let mut operators = Vec::from_iter((0..family.len()).map(|at| operator(at, &[])));
    operators.push(operator(2, &[&lowest, &lower, &middle]));

    for (list, admitted) in [
        (root.list(&[7], NEVER), [true; 4]),
        (root.list(&[50], NEVER), [false, false, false, true]),
        (middle.list(&[51], NEVER), [true, false, false, true]),
        (namesake.list(&[50], NEVER), [true; 4]),
        (sibling.list(&[51], NEVER), [true; 4]),
    ] {
        // The order in the file does not matter.
        certificates.reverse();
        let node = tls(&(certificates.concat() + &list), root.pem(1, NEVER));
        for (at, operator) in &operators {
            assert_eq!(handshake(&node, operator).await.0, admitted[*at], "{at} of {admitted:?}");
        }
    }
}

#[test]
fn an_authority_that_does_not_count_or_escapes_a_list_gets_a_warning() {
    let root = Authority::new();
    let middle = root.intermediate(50);
    let (chain, key) = root.pem(1, NEVER);
    let with =
        |rest: &[String]| warnings(&[root.root_pem() + &rest.concat(), chain.clone(), key.clone()]);

    assert_eq!(with(&[middle.root_pem(), root.list(&[7], NEVER)]), [""; 0]);
    let lines =
        with(&[middle.root_pem(), middle.intermediate(51).root_pem(), root.list(&[50], NEVER)]);
    assert!(lines.len() == 2 && lines.iter().all(|it| it.contains("is revoked, so")), "{lines:?}");

    let orphan = middle.named_intermediate("lower", 51).root_pem();
    assert_eq!(with(std::slice::from_ref(&orphan)), [""; 0]);
    let lines = with(&[orphan, root.list(&[50], NEVER)]);
    assert!(lines.len() == 1 && lines[0].contains("lacks the issuer"), "{lines:?}");
}

#[test]
fn a_list_of_an_unknown_signer_gets_a_warning_and_a_damaged_list_is_refused() {
    let authority = Authority::new();
    let (chain, key) = authority.pem(1, NEVER);
    let with = |list: &str| [authority.root_pem() + list, chain.clone(), key.clone()];

    let list = authority.list(&[2], NEVER);
    assert_eq!(warnings(&with(&list)), [""; 0]);
    let lines = warnings(&with(&Authority::new().list(&[2], NEVER)));
    assert!(lines.len() == 1 && lines[0].contains("no authority in this file"), "{lines:?}");

    let [damaged, ..] = with(&list.replace(list.lines().nth(2).expect("it is longer"), ""));
    let refused = Tls::from_pem(damaged.as_bytes(), chain.as_bytes(), key.as_bytes());
    assert!(refused.is_err_and(|error| error.to_string().contains("is damaged")));
}

#[tokio::test]
async fn a_node_does_not_start_with_a_revoked_certificate() {
    let authority = Authority::new();
    let files =
        tls(&(authority.root_pem() + &authority.list(&[1], NEVER)), authority.pem(1, NEVER));
    let started = quorate::tcp::TcpTransport::start(options(1, Security::Tls(files))).await;
    assert!(started.is_err_and(|error| error.to_string().contains("revokes it")));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_reload_closes_only_the_links_that_it_distrusts_even_if_the_own_key_is_unusable() {
    let kept = Authority::new();
    let other = Authority::new();
    let both = kept.root_pem() + &other.root_pem();

    for (authority, cause) in [
        (kept.root_pem(), TlsFault::ForeignAuthority),
        (both.clone() + &other.list(&[2], NEVER), TlsFault::Revoked),
    ] {
        let files = kept.trusting(1, &other);
        let [mut one, two, mut three] =
            star([files.clone(), other.trusting(2, &kept), kept.vouches(3)]).await;
        let with_two = one.exchanges_letters(TWO).await;
        let with_three = one.exchanges_letters(THREE).await;
        three.reaches(&mut one).await;
        two.reaches(&mut one).await;
        let heard = |id| one.transport.status().heard[&id].clone();
        let from_three = heard(THREE).from;

        let reloaded = files.reload(authority.as_bytes(), kept.pem(1, NEVER).0.as_bytes(), b"");
        assert_matches!(reloaded, Err(TlsError::Pem { .. }));
        soon("the letters end", with_two).await;
        one.down(TWO, |fault| *fault == Fault::Tls(cause.clone())).await;
        let ended = eventually("the link from node 2 ends", || heard(TWO).ended).await;
        assert_eq!(ended, Fault::Tls(cause));

        assert_eq!((heard(THREE).from, heard(THREE).ended), (from_three, None));
        tokio::select! {
            biased;
            () = with_three => panic!("a trusted link has closed"),
            () = one.reaches(&mut three) => {}
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_reload_ends_a_snapshot_transfer_at_either_side() {
    let authority = Authority::new();
    for (reloader, revoked) in [(0, 2), (1, 1)] {
        let files = [authority.vouches(1), authority.vouches(2)];
        let limits = NetLimits { snapshot_rate: 128 << 10, ..limits() };
        let start = |id, tls: &Tls| {
            End::start(TcpOptions { limits, ..options(id, Security::Tls(tls.clone())) })
        };
        let one = start(1, &files[0]).await;
        let two = start(2, &files[1]).await;
        one.learn(&two);
        two.learn(&one);

        let transfer = || one.transport.status().peers.get(&TWO)?.snapshot.clone();
        one.transport.send(install(1, 5, &state(16 << 20)));
        eventually("the transfer runs", || two.transport.status().receiving.remove(&ONE)).await;

        let listed = authority.root_pem() + &authority.list(&[revoked], NEVER);
        files[reloader].reload_authority(listed.as_bytes()).expect("the file is valid");
        eventually("the transfer ends", || transfer()?.interrupted).await;
    }
}

/// Both ends of an operator's connection: the node's and the operator's.
async fn connect(
    node: &Tls,
    operator: &Tls,
) -> (impl AsyncRead + Unpin + use<>, impl AsyncWrite + Unpin + use<>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port is free");
    let out = TcpStream::connect(listener.local_addr().expect("it is bound")).await;
    let (incoming, _) = listener.accept().await.expect("a client waits");
    let cluster = cluster();
    let (accepted, connected) = tokio::join!(
        node.accept_operator(incoming, &cluster),
        operator.connect_operator(out.expect("it listens"), &cluster, ONE)
    );
    let accepted: Box<dyn AsyncRead + Unpin> = Box::new(accepted.expect("the node accepts"));
    let connected: Box<dyn AsyncWrite + Unpin> = Box::new(connected.expect("the operator accepts"));
    (accepted, connected)
}

#[tokio::test]
async fn a_reload_ends_the_waiting_read_of_a_revoked_operator_and_of_no_other() {
    let authority = Authority::new();
    let node = authority.vouches(1);
    let operator = |serial| tls(&authority.root_pem(), operator_pem(&authority, serial));
    let (mut revoked, _silent) = connect(&node, &operator(OPERATOR)).await;
    let (mut trusted, mut talking) = connect(&node, &operator(7)).await;

    let reload = async {
        tokio::task::yield_now().await;
        node.reload_authority(
            (authority.root_pem() + &authority.list(&[OPERATOR], NEVER)).as_bytes(),
        )
    };
    let (read, reloaded) =
        soon("the read ends", async { tokio::join!(revoked.read_u8(), reload) }).await;
    assert_eq!(reloaded, Ok(()));
    assert!(read.is_err_and(|error| error.to_string().contains("Revoked")));

    talking.write_u8(42).await.and(talking.flush().await).expect("the connection is open");
    assert_eq!(trusted.read_u8().await.ok(), Some(42));
}
