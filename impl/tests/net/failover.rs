//! When the transport reports a peer's process as gone, and that a cluster then waits for no timeout.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use quorate::clock::{Clock, MonotonicClock, span};
use quorate::memory::MemoryDisk;
use quorate::tcp::{Fault, LinkState, NetLimits, Security, TcpOptions, TcpTransport};
use quorate::transport::{Transport, Wire};
use quorate::{Builder, RunningNode};
use quorate_spec::{Configuration, Instant, NodeId, Params, Term};
use tokio::io::AsyncReadExt;
use tokio::net::{TcpListener, TcpSocket, TcpStream};

use crate::journal::Journal;
use crate::proxy::{Proxy, Weather};
use crate::rig::{Authority, End, eventually, eventually_async, options, pair, soon};

const TWO: NodeId = NodeId(2);

/// No test waits for so long.
const ELECTION_TIMEOUT: Duration = Duration::from_secs(3_600);

const GREETING_BYTES: u64 = 114;

/// Passes the first greeting of each connection on, and then closes the connection.
struct Cutter {
    address: String,
    calls: Arc<AtomicU64>,
}

impl Cutter {
    async fn before(end: &End) -> Cutter {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port is free");
        let address = listener.local_addr().expect("it listens").to_string();
        let calls = Arc::<AtomicU64>::default();
        let counted = Arc::clone(&calls);
        let behind = end.address();

        tokio::spawn(async move {
            while let Ok((caller, _)) = listener.accept().await {
                counted.fetch_add(1, Ordering::SeqCst);
                let mut called = TcpStream::connect(&behind).await?;
                tokio::io::copy(&mut caller.take(GREETING_BYTES), &mut called).await?;
                called.read_u8().await?;
            }
            std::io::Result::Ok(())
        });
        Cutter { address, calls }
    }

    fn calls(&self) -> u64 {
        self.calls.load(Ordering::SeqCst)
    }
}

fn with_endless_pauses(id: u64) -> TcpOptions {
    let pause = ELECTION_TIMEOUT;
    let limits = NetLimits { first_backoff: pause, longest_backoff: pause, ..NetLimits::default() };
    TcpOptions { limits, ..options(id, Security::Open) }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_peer_that_connects_is_called_back_without_a_pause() -> std::io::Result<()> {
    // This socket keeps the port, and refuses connections.
    let refusing = TcpSocket::new_v4()?;
    refusing.set_reuseaddr(true)?;
    refusing.bind(([127, 0, 0, 1], 0).into())?;
    let address = refusing.local_addr()?.to_string();

    let one = End::start(with_endless_pauses(1)).await;
    one.transport.addresses().set(TWO, address.clone());
    one.down(TWO, |fault| matches!(fault, Fault::Unreachable { .. })).await;

    let two = End::start(TcpOptions { listen: address, ..options(2, Security::Open) }).await;
    two.learn(&one);
    // Node 2 may still refuse node 1 as unverified, so any answer counts.
    let has_reached = |link| !matches!(link, LinkState::Down(Fault::Unreachable { .. }));
    eventually("node 1 calls back", || one.link(TWO).is_some_and(has_reached).then_some(())).await;
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn two_nodes_that_refuse_each_other_still_pause() {
    let one = End::start(with_endless_pauses(1)).await;
    let two = End::start(with_endless_pauses(2)).await;
    let to_one = Cutter::before(&one).await;
    let to_two = Cutter::before(&two).await;
    one.transport.addresses().set(TWO, to_two.address.clone());
    two.transport.addresses().set(one.id(), to_one.address.clone());

    eventually("a node calls back", || (to_two.calls() > 1 || to_one.calls() > 1).then_some(()))
        .await;
    tokio::time::sleep(Duration::from_millis(500)).await;
    assert!(to_one.calls() <= 2 && to_two.calls() <= 2);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_peer_is_gone_until_another_process_answers_at_its_address() {
    let (one, mut two) = pair().await;
    let mut lost = one.transport.lost_peers().expect("TCP reports them");
    one.reaches(&mut two).await;
    assert!(one.transport.gone_peers().is_empty());

    let listen = two.address();
    two.transport.shutdown().await;
    assert_eq!(soon("the loss is reported", lost.recv()).await, Ok(TWO));
    assert_eq!(one.transport.gone_peers(), [TWO].into());

    let mut two = End::start(TcpOptions { listen, ..options(2, Security::Open) }).await;
    two.learn(&one);
    one.reaches(&mut two).await;
    assert!(one.transport.gone_peers().is_empty());
    assert!(lost.is_empty(), "the new process may lead already");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_peer_behind_a_proxy_is_reported_once_another_process_answers() {
    let (one, mut two) = pair().await;
    let network = Proxy::to(two.address()).await;
    one.transport.addresses().set(TWO, network.address());
    eventually("the proxy is in use", || (network.carried() > 0).then_some(())).await;
    one.reaches(&mut two).await;
    let mut lost = one.transport.lost_peers().expect("TCP reports them");

    // The same process after a broken connection is no loss.
    network.turn(Weather::Cut);
    one.down(TWO, |_| true).await;
    network.turn(Weather::Fair);
    one.reaches(&mut two).await;
    assert!(lost.is_empty());

    let listen = two.address();
    two.transport.shutdown().await;
    let two = End::start(TcpOptions { listen, ..options(2, Security::Open) }).await;
    two.learn(&one);
    assert_eq!(soon("the loss is reported", lost.recv()).await, Ok(TWO));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_peer_that_still_sends_is_not_gone_although_its_address_refuses() {
    let (mut one, mut two) = pair().await;
    let firewall = Proxy::to(two.address()).await;
    one.transport.addresses().set(TWO, firewall.address());
    eventually("the proxy is in use", || (firewall.carried() > 0).then_some(())).await;
    one.reaches(&mut two).await;
    two.reaches(&mut one).await;
    let lost = one.transport.lost_peers().expect("TCP reports them");

    firewall.turn(Weather::Cut);
    drop(firewall);
    one.down(TWO, |fault| matches!(fault, Fault::Unreachable { .. })).await;
    assert!(lost.is_empty() && one.transport.gone_peers().is_empty());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_address_at_which_the_peer_has_never_answered_shows_no_loss() {
    let (one, two) = (End::open(1).await, End::open(2).await);
    let lost = one.transport.lost_peers().expect("TCP reports them");
    two.transport.shutdown().await;

    one.learn(&two);
    one.down(TWO, |fault| matches!(fault, Fault::Unreachable { .. })).await;
    assert!(lost.is_empty() && one.transport.gone_peers().is_empty());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_refused_certificate_shows_no_loss() {
    let (authority, other) = (Authority::new(), Authority::new());
    let one = End::start(options(1, Security::Tls(authority.vouches(1)))).await;
    let mut two = End::start(options(2, Security::Tls(authority.vouches(2)))).await;
    let network = Proxy::to(two.address()).await;
    two.learn(&one);
    one.transport.addresses().set(TWO, network.address());
    one.reaches(&mut two).await;
    let lost = one.transport.lost_peers().expect("TCP reports them");

    let foreign = End::start(options(2, Security::Tls(other.vouches(2)))).await;
    network.turn(Weather::Cut);
    one.down(TWO, |_| true).await;
    two.transport.shutdown().await;
    network.lead_to(foreign.address());
    network.turn(Weather::Fair);

    one.down(TWO, |fault| matches!(fault, Fault::Tls(_))).await;
    assert!(lost.is_empty() && one.transport.gone_peers().is_empty());
}

/// The system's clock, which a test can set forward.
struct SkippingClock {
    system: MonotonicClock,
    skipped: AtomicU64,
}

impl Clock for SkippingClock {
    fn now(&self) -> Instant {
        Instant(self.system.now().0 + self.skipped.load(Ordering::SeqCst))
    }

    fn counts_suspended_time(&self) -> bool {
        true
    }
}

/// Three nodes that n1 leads. Their promises from the start have ended, and no election timer ends soon.
async fn led_by_the_first() -> Vec<(RunningNode, Arc<TcpTransport>)> {
    let ids = [1, 2, 3].map(NodeId);
    let clock = Arc::new(SkippingClock { system: MonotonicClock::new(), skipped: 0.into() });
    let params = Params {
        election_jitter: span(1_000 * ELECTION_TIMEOUT),
        ..Params::new(span(ELECTION_TIMEOUT), span(Duration::from_millis(100)))
    };

    let ends = [End::open(1).await, End::open(2).await, End::open(3).await];
    for (from, to) in [(0, 1), (0, 2), (1, 0), (1, 2), (2, 0), (2, 1)] {
        ends[from].learn(&ends[to]);
    }
    for (from, to) in [(1, 0), (2, 0)] {
        ends[from].connected(ends[to].id()).await;
    }

    let mut nodes = Vec::new();
    for (id, End { transport, packets, letters }) in ids.into_iter().zip(ends) {
        let wire = Wire { transport: transport.clone(), packets, letters: Some(letters) };
        let disk = MemoryDisk::new(Configuration::of(ids));
        let builder = Builder::new(id).params(params).seed(id.0).clock(clock.clone());
        let node = builder.start(disk.open(), wire, Journal::default()).expect("the node starts");
        nodes.push((node, transport));
    }

    clock.skipped.store(span(ELECTION_TIMEOUT).0, Ordering::SeqCst);
    eventually_async("n1 campaigns", async || nodes[0].0.handle().campaign().await.ok()).await;
    for (node, _) in &nodes {
        assert_eq!(
            soon("the node knows a leader", node.handle().wait_for_leader()).await,
            Ok(ids[0])
        );
    }
    nodes
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_write_follows_a_killed_leader_without_an_election_timeout() {
    let mut nodes = led_by_the_first().await;
    let client = nodes[2].0.handle().clone();
    let session =
        eventually_async("a session opens", async || client.open_session().await.ok()).await;

    let (leader, transport) = nodes.remove(0);
    leader.kill().await;
    transport.shutdown().await;

    // A split vote would cost a timeout, so the operator's request ends one on a machine that is too busy for turns.
    eventually("the term ends", || (client.view().term > Term(1)).then_some(())).await;
    eventually_async("there is a new leader", async || match client.view().leader {
        Some(leader) => Some(leader),
        None => client.campaign().await.ok().and(None),
    })
    .await;
    soon("the write ends", session.propose(&client, "write"))
        .await
        .expect("the new leader commits");
}
