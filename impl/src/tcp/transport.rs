//! The TCP transport. It listens, keeps a connection to every node whose address is known, and
//! passes received packets to its own node.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use quorate_spec::{Configuration, NodeId};
use quorate_sync::Seats;
use thiserror::Error;
use tokio::net::TcpListener;
use tokio::sync::{Semaphore, broadcast};
use tokio::task::{JoinHandle, JoinSet};

use super::failures::Failures;
use super::founding::{self, InitError};
use super::frame_budget::FrameBudget;
use super::greeting::Purpose;
use super::half_open::HalfOpen;
use super::identity::{ClusterId, Identity, Incarnation, NoRandomness};
use super::limits::NetLimits;
use super::log_limit::LogLimit;
use super::peer::{self, Peer};
use super::screen::PeerScreen;
use super::shared::{TransportState, Visits};
use super::snapshot::{Receiving, TransferPermits};
use super::status::TransportStatus;
use super::tls::{Security, TlsError};
use super::trouble::LinkTrouble;
use super::{incoming, introductions};
use crate::peers::addresses::Addresses;
use crate::peers::founding::FoundingId;
use crate::peers::{AddressBook, Register};
use crate::runtime::limits::LimitsError;
use crate::runtime::lock::{PlainLock, lock};
use crate::runtime::task::{AbortOnDrop, panics};
use crate::storage::ChunkStore;
use crate::storage::record::Payload;
use crate::telemetry::traffic::Traffic;
use crate::transport::inbox::{Inbox, inbox};
use crate::transport::{Disconnection, Packet, Transport};

/// The options of a TCP transport.
#[derive(Clone, Debug)]
pub struct TcpOptions {
    /// The node's cluster.
    pub cluster: ClusterId,
    /// The node's id.
    pub id: NodeId,
    /// The address on which to listen, as `host:port`. With port 0, the system chooses a port.
    pub listen: String,
    /// The addresses of the other nodes.
    pub addresses: Addresses,
    /// Whether connections are encrypted.
    pub security: Security,
    /// The transport's limits and timeouts.
    pub limits: NetLimits,
    /// The register of the node's [`DiskStorage`](crate::disk::DiskStorage), which remembers the
    /// directories of other nodes. The default is for a node without a directory. Nothing keeps
    /// such a node from voting twice after a restart.
    pub register: Register,
    /// Where received snapshots are stored: [`Storage::chunks`](crate::storage::Storage::chunks) of
    /// the node's storage. The default is in memory.
    pub chunks: ChunkStore,
}

/// Why a transport did not start.
#[derive(Debug, Error)]
pub enum TransportError {
    /// The transport cannot listen on this address.
    #[error(
        "cannot listen on {address}: {error}. Choose an address of this machine that no other \
         program uses"
    )]
    Listen {
        /// The address.
        address: String,
        /// The system's error.
        error: io::Error,
    },
    /// Peers would refuse this node's certificate.
    #[error("{0}")]
    Certificate(#[from] TlsError),
    /// The limits are invalid.
    #[error("{0}")]
    Limits(#[from] LimitsError),
    /// The system has no random numbers.
    #[error("{0}")]
    Randomness(#[from] NoRandomness),
}

/// The inboxes of a node. If the node drops one of them, its packets or letters are no longer
/// accepted.
#[derive(Debug)]
pub struct Arrivals {
    /// Packets of the protocol.
    pub packets: Inbox<Packet>,
    /// Letters from other nodes, with their senders.
    pub letters: Inbox<(NodeId, Payload)>,
}

/// A transport that connects nodes over TCP. Dropping it closes all connections.
pub struct TcpTransport {
    shared: Arc<TransportState>,
    root: PlainLock<Option<JoinHandle<()>>>,
}

impl TcpTransport {
    /// Starts to listen and to connect, on the current tokio runtime.
    ///
    /// # Errors
    /// The address is unavailable, peers would refuse the certificate, or the limits are invalid.
    ///
    /// # Panics
    /// Outside a tokio runtime.
    pub async fn start(options: TcpOptions) -> Result<(TcpTransport, Arrivals), TransportError> {
        let TcpOptions { cluster, id, listen, security, limits, .. } = &options;
        let listening = Self::listen(cluster, *id, listen, security, limits).await?;
        Self::start_on(listening, options, None, PeerScreen::default())
    }

    /// Listens on the address, and checks everything else that can be wrong. A new directory is
    /// only created after this: a directory that was left by a mistake would have founded a
    /// cluster.
    pub(crate) async fn listen(
        cluster: &ClusterId,
        id: NodeId,
        listen: &str,
        security: &Security,
        limits: &NetLimits,
    ) -> Result<(TcpListener, SocketAddr), TransportError> {
        limits.validate()?;
        if let Security::Tls(tls) = security {
            tls.claim(cluster, id)?;
        }

        let failed = |error| TransportError::Listen { address: listen.to_owned(), error };
        let listener = TcpListener::bind(listen).await.map_err(failed)?;
        let listening = listener.local_addr().map_err(failed)?;
        Ok((listener, listening))
    }

    /// Starts the transport on this listener. A node names its `members` at once, because introductions arrive
    /// while its machine still restores.
    pub(crate) fn start_on(
        (listener, listening): (TcpListener, SocketAddr),
        options: TcpOptions,
        members: Option<BTreeSet<NodeId>>,
        screen: PeerScreen,
    ) -> Result<(TcpTransport, Arrivals), TransportError> {
        let TcpOptions { cluster, id, listen: _, addresses, security, limits, register, chunks } =
            options;
        let incarnation = Incarnation::draw()?;
        let directory = register.own();
        let me = Identity { cluster, id, incarnation, directory, founders: register.founders() };
        log_start(&me, listening, &security, &screen);

        chunks.set_patience(limits.snapshot_patience);
        let (packets_in, packets) = inbox(limits.inbox, limits.inbox_bytes);
        let (letters_in, letters) = inbox(limits.inbox, limits.inbox_bytes);

        // A node that listens on all addresses learns from its first connection which one to announce.
        let own = if listening.ip().is_unspecified() { None } else { Some(listening.to_string()) };
        let book = AddressBook::open_at(id, register.clone(), &addresses, own);
        if let Some(members) = members {
            book.set_members(members);
        }

        let shared = Arc::new(TransportState {
            me,
            listening,
            book,
            security,
            screen,
            limits,
            addresses,
            register,
            noting: Arc::new(Semaphore::new(1)),
            inbox: packets_in,
            letters: letters_in,
            lost_peers: broadcast::Sender::new(Configuration::MAX_MEMBERS),
            frame_budget: FrameBudget::new(limits.inbox_bytes),
            seats: Seats::default(),
            chunks,
            transfers: TransferPermits::default(),
            receiving: Receiving::default(),
            peers: PlainLock::default(),
            visits: Visits::default(),
            failures: Failures::new(id, limits.silence),
            strangers: Arc::new(Semaphore::new(limits.connections)),
            log_limit: LogLimit::default(),
        });

        let mut tasks = PeerTasks::default();
        tasks.follow(&shared);
        let state = Arc::clone(&shared);
        let root = tokio::spawn(async move {
            while panics(state.me.id, "accepting peers", run(&state, &listener, &mut tasks)).await {
            }
        });
        let root = PlainLock::new(Some(root));
        Ok((TcpTransport { shared, root }, Arrivals { packets, letters }))
    }

    /// The address on which this node listens.
    #[must_use]
    pub fn listening(&self) -> SocketAddr {
        self.shared.listening
    }

    /// This node's identity.
    #[must_use]
    pub fn identity(&self) -> &Identity {
        &self.shared.me
    }

    /// Your program's list of addresses. You can change it at any time.
    #[must_use]
    pub fn addresses(&self) -> &Addresses {
        &self.shared.addresses
    }

    /// Hands over an address that your program has stored itself. The node saves it and tells it to its
    /// peers. Unlike [`Addresses::set`], this never overrules the address to which a node has moved.
    pub fn import_address(&self, id: NodeId, address: &str) {
        self.shared.book.import(id, address);
    }

    /// Founds the cluster whose founders have begun with [`Begin::Wait`](crate::Begin::Wait). Call it once, at any
    /// founder. All founders must answer within ten seconds, and none may belong to a cluster.
    ///
    /// **Call this on an operator's word, and never because a node waits.** Its disk may be missing.
    ///
    /// # Errors
    /// [`InitError`] says why no cluster was founded.
    pub async fn init(&self) -> Result<FoundingId, InitError> {
        founding::init(&self.shared).await
    }

    /// The current status.
    #[must_use]
    pub fn status(&self) -> TransportStatus {
        let (turned_away, last_turned_away) = self.shared.visits.refusals();
        let peers = self.shared.peers();
        let inbox = self.shared.inbox.level();

        TransportStatus {
            identity: self.shared.me.clone(),
            listening: self.shared.listening,
            encrypted: matches!(self.shared.security, Security::Tls(_)),
            peers: peers.iter().map(|(id, peer)| (*id, peer.shown_status(&self.shared))).collect(),
            heard: self.shared.visits.heard(),
            receiving: self.shared.receiving.all(),
            inbox: inbox.items(),
            inbox_bytes: inbox.bytes(),
            missing_founders: self.shared.register.missing_founders(),
            waits_for_init: self.shared.register.waits_for_init(),
            turned_away,
            last_turned_away,
        }
    }

    /// The links between this node and its peers that do not work, in either direction. Restarts and short
    /// outages do not count.
    ///
    /// A link is listed once it has been down for twice [`NetLimits::silence`], or has failed three times over
    /// that long. Such failures are forgotten after ten times `silence` without another one. Those of a snapshot
    /// are forgotten once it arrives, or after thirty times `silence`.
    #[must_use]
    pub fn troubles(&self) -> Vec<LinkTrouble> {
        let peers = Vec::from_iter(self.shared.peers().values().cloned());
        let outages = peers.iter().filter_map(|peer| peer.outage(&self.shared));
        outages.chain(self.shared.failures.troubles()).collect()
    }

    /// The peers whose process is gone: their connections have ended, and nothing listens where they have answered.
    /// A firewall that refuses connections looks the same.
    #[must_use]
    pub fn gone_peers(&self) -> BTreeSet<NodeId> {
        self.shared.peers().values().filter(|it| it.process.is_gone()).map(|it| it.id).collect()
    }

    /// Closes all connections and stops listening. Drops everything that was not sent yet.
    pub async fn shutdown(&self) {
        let root = lock(&self.root).take();
        if let Some(root) = root {
            root.abort();
            // Returns an error, because the task was aborted.
            let _ = root.await;
        }
        self.shared.peers().clear();
    }
}

impl Transport for TcpTransport {
    fn send(&self, packet: Packet) {
        if let Some(peer) = self.shared.peer(packet.envelope.to) {
            peer.send(packet);
        }
    }

    fn knows(&self, id: NodeId) -> bool {
        self.shared.addresses.knows(id) || !self.shared.book.addresses(id).is_empty()
    }

    fn address_book(&self) -> Option<AddressBook> {
        Some(self.shared.book.clone())
    }

    fn lost_peers(&self) -> Option<broadcast::Receiver<NodeId>> {
        Some(self.shared.lost_peers.subscribe())
    }

    fn is_congested(&self, to: NodeId) -> bool {
        self.shared.peer(to).is_some_and(|peer| peer.is_congested())
    }

    fn moved(&self, to: NodeId) -> u64 {
        self.shared.peer(to).map_or(0, |peer| peer.snapshot.moved())
    }

    fn traffic(&self) -> Traffic {
        let mut traffic = Traffic::new();
        for (id, peer) in self.shared.peers().iter() {
            traffic.insert(*id, peer.traffic());
        }
        // Includes snapshots from nodes whose address is unknown.
        for (id, moved) in self.shared.receiving.all() {
            traffic.entry(id).or_default().receiving = Some(moved);
        }
        traffic
    }

    fn certificate_expires(&self) -> Option<std::time::SystemTime> {
        match &self.shared.security {
            Security::Open => None,
            Security::Tls(tls) => tls.expires(),
        }
    }

    /// Letters are sent in order, on a connection of their own. If this connection breaks, the
    /// letter is lost: sending it again could deliver it twice.
    fn send_letter(&self, to: NodeId, letter: Payload) -> bool {
        self.shared.peer(to).is_some_and(|peer| peer.letters.put(letter))
    }

    fn watch_connection(&self, with: NodeId) -> Option<Disconnection> {
        let mut there = self.shared.peer(with)?.letters.connection()?;
        let back = self.shared.seats.disconnection((with, Purpose::Letters))?;
        Some(Box::pin(async move {
            tokio::select! {
                _ = there.changed() => {}
                () = back => {}
            }
        }))
    }
}

impl Drop for TcpTransport {
    fn drop(&mut self) {
        if let Some(root) = lock(&self.root).take() {
            root.abort();
        }
    }
}

impl fmt::Debug for TcpTransport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("TcpTransport")
            .field("identity", &self.shared.me)
            .field("listening", &self.shared.listening)
            .finish_non_exhaustive()
    }
}

fn log_start(me: &Identity, listening: SocketAddr, security: &Security, screen: &PeerScreen) {
    match security {
        Security::Open if screen.is_set() => tracing::info!(
            node = %me.id, cluster = %me.cluster, %listening, "listening without TLS, for screened peers only"
        ),
        Security::Open => tracing::warn!(
            node = %me.id, cluster = %me.cluster, %listening,
            "OPEN: connections are neither encrypted nor authenticated. Anyone who can reach this \
             address can read and change everything: use TLS unless nobody else is on this network"
        ),
        Security::Tls(_) => {
            tracing::info!(node = %me.id, cluster = %me.cluster, %listening, "listening with TLS");
        }
    }
}

/// Accepts connections, and follows changes of the addresses. All other tasks of the transport
/// belong to this one and end with it.
async fn run(shared: &Arc<TransportState>, listener: &TcpListener, tasks: &mut PeerTasks) {
    let limits = &shared.limits;
    let half_open = Arc::new(HalfOpen::new(limits.handshakes));
    let mut visitors = JoinSet::new();
    let mut chores = std::pin::pin!(chores(shared));
    let mut addresses = shared.addresses.watch();
    let mut book = shared.book.watch();
    let sweep_interval = limits.snapshot_patience.max(Duration::from_secs(1)) / 2;
    let mut sweeps = tokio::time::interval(sweep_interval);

    loop {
        // The addresses may have changed since the transport was started.
        tasks.follow(shared);
        tokio::select! {
            accepted = listener.accept() => match accepted {
                Ok((stream, from)) => {
                    let place = half_open.enter(from.ip(), shared.is_peer_at(from.ip()));
                    visitors.spawn(incoming::serve(Arc::clone(shared), stream, from, place));
                }
                Err(error) => {
                    if let Some(suppressed) = shared.log_limit.admit() {
                        tracing::warn!(
                            node = %shared.me.id, %error, suppressed, "cannot accept a connection, and tries again"
                        );
                    }
                    tokio::time::sleep(Duration::from_millis(50)).await;
                }
            },
            Some(_) = visitors.join_next() => {}
            _ = sweeps.tick() => {
                let chunks = shared.chunks.clone();
                // The disk may be slow.
                drop(tokio::task::spawn_blocking(move || chunks.sweep()));
            }
            // Cannot fail, because `shared` contains the sender.
            _ = addresses.changed() => {}
            _ = book.changed() => {}
            () = &mut chores => {}
        }
    }
}

/// Saves addresses and warns of problems, forever.
async fn chores(shared: &Arc<TransportState>) {
    let expiry = async {
        if let Security::Tls(tls) = &shared.security {
            super::expiry::warn_of_expiry(shared.me.id, tls.clone()).await;
        }
    };
    let missing = founding::warn_while_founding(Arc::clone(shared));
    let history = introductions::keep_saving_history(shared);
    tokio::join!(introductions::keep_saving(Arc::clone(shared)), history, missing, expiry);
}

/// The tasks that keep a connection to each peer.
#[derive(Default)]
struct PeerTasks {
    tasks: BTreeMap<NodeId, PeerTask>,
    /// See [`AddressBook::has_changed`].
    changes: u64,
}

struct PeerTask {
    peer: Arc<Peer>,
    addresses: Vec<String>,
    _running: AbortOnDrop,
}

impl PeerTasks {
    /// Starts and ends tasks until there is exactly one for each node to connect to. A task starts again
    /// if there is a new address to try. A snapshot that waits for a peer is sent to the new address.
    fn follow(&mut self, shared: &Arc<TransportState>) {
        if !shared.book.has_changed_with_list(&mut self.changes) {
            return;
        }

        let wanted = shared.book.wanted();
        let mut snapshots = BTreeMap::new();
        let mut peers = shared.peers();
        self.tasks.retain(|id, PeerTask { peer, addresses, .. }| {
            let now = wanted.get(id).map(Vec::as_slice).unwrap_or_default();
            let has_news = now.iter().any(|address| !addresses.contains(address));
            let stays = now.contains(&peer.address()) && (peer.is_connected() || !has_news);
            if !stays && let Some(ended) = peers.remove(id) {
                snapshots.insert(*id, Arc::clone(&ended.snapshot));
            }
            *addresses = now.to_vec();
            stays
        });

        for (id, addresses) in wanted {
            self.tasks.entry(id).or_insert_with(|| {
                let snapshot = snapshots.remove(&id).unwrap_or_default();
                let peer = Arc::new(Peer::new(id, addresses[0].clone(), snapshot, shared));
                peers.insert(id, Arc::clone(&peer));
                let task = tokio::spawn(peer::run(Arc::clone(shared), Arc::clone(&peer)));
                PeerTask { peer, addresses, _running: AbortOnDrop(task.abort_handle()) }
            });
        }
    }
}
