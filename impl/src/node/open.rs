//! Opens a complete node: its log in a directory, TCP to its peers, and your state machine.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;

use quorate_spec::{Configuration, NodeId};
use thiserror::Error;
use tokio::net::TcpListener;

use crate::client::handle::Handle;
use crate::client::replica::Replica;
use crate::disk::{DiskOptions, DiskStorage, OpenError};
use crate::driver::errors::StopReason;
use crate::machine::StateMachine;
use crate::machine::pending::LONGEST_STAMP;
use crate::machine::sessions::pieces::ENTRY;
use crate::machine::typed::{State, TypedMachine};
use crate::node::builder::Builder;
use crate::node::directory::OpenedDirectory;
use crate::node::{RunningNode, StartError};
use crate::runtime::advice::{RECOVER, REPLACE};
use crate::runtime::host::Process;
use crate::storage::Storage;
use crate::tcp::{Addresses, ClusterId, Security, TcpOptions, TcpTransport, TransportError};
use crate::transport::Wire;

/// A socket for the peers, and its address.
type Listening = (TcpListener, SocketAddr);

/// Where a node runs, and how it finds its peers.
#[derive(Clone, Debug)]
pub struct Site {
    /// The name of the cluster. All its nodes use the same name, and no other cluster may use it.
    pub cluster: ClusterId,
    /// The node's data directory. It belongs to this node's id and to no other.
    pub directory: PathBuf,
    /// The address on which to listen for the other nodes, as `host:port`.
    pub listen: String,
    /// The addresses that you know. A founder needs the other founders. The node learns all others, and
    /// saves them. If peers cannot reach this node at `listen`, list its own address too.
    pub peers: Addresses,
    /// Whether connections are encrypted, with certificates on both sides.
    pub security: Security,
    /// How the node starts on an empty directory.
    pub begin: Begin,
}

/// How a node starts on an empty directory, or on one whose first start was interrupted. In a
/// complete directory the node always continues, whatever you choose here.
///
/// A node whose disk was lost no longer knows its votes, so it must never start again under its old
/// id. The nodes that have met it refuse it: see
/// [`Objection::OtherDirectory`](crate::tcp::Objection::OtherDirectory). If this could happen by
/// mistake, for example with a disk that is not mounted, use [`Begin::Resume`] after the first start, or
/// [`Begin::Wait`] at every start.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Begin {
    /// Founds a new cluster with these first members, the founders. This node must be one of them,
    /// and all founders need the same list. The cluster begins once all founders have confirmed
    /// each other. Until then the node sees no leader, and [`TransportStatus::missing_founders`]
    /// names the founders that it waits for.
    ///
    /// The cluster begins with the data that the founders' state machines hold, which must be equal.
    /// [`Builder::found_from_export`] and [`Builder::found_from_machine`] choose another first state.
    ///
    /// [`TransportStatus::missing_founders`]: crate::tcp::TransportStatus::missing_founders
    Found(BTreeSet<NodeId>),
    /// Like [`Begin::Found`], but the cluster begins only when you call [`TcpTransport::init`] at one founder. So
    /// nodes that start without their disks found no second cluster.
    Wait(BTreeSet<NodeId>),
    /// Joins an existing cluster. The node waits until you add it, with [`Handle::add_member`]
    /// on one of the cluster's nodes.
    Join,
    /// Continues an existing node. An empty or incomplete directory is refused.
    Resume,
}

impl Begin {
    /// See [`Begin::Found`].
    #[must_use]
    pub fn found(members: impl IntoIterator<Item = NodeId>) -> Begin {
        Begin::Found(members.into_iter().collect())
    }

    /// See [`Begin::Wait`].
    #[must_use]
    pub fn wait(members: impl IntoIterator<Item = NodeId>) -> Begin {
        Begin::Wait(members.into_iter().collect())
    }

    fn founders(&self) -> Option<&BTreeSet<NodeId>> {
        match self {
            Begin::Found(founders) | Begin::Wait(founders) => Some(founders),
            Begin::Join | Begin::Resume => None,
        }
    }
}

/// Why a node was not opened, and what to do next. Nothing has changed, with one exception: a new
/// directory may now belong to the node and have founded its cluster. Even this does not happen if
/// the list of members or the address was wrong.
#[derive(Debug, Error)]
pub enum NodeError {
    /// The directory cannot be opened.
    #[error(transparent)]
    Directory(#[from] OpenError),
    /// The directory belongs to another cluster.
    #[error(
        "{} does not belong to cluster {cluster}: check the path, and use the cluster name of this \
         node's first start. Keep the directory, because only a backup moves its data to another \
         name. A node that has never stored a write can take a new directory on the same volume",
        .directory.display()
    )]
    OtherCluster {
        /// The directory.
        directory: PathBuf,
        /// The cluster in the node's [`Site`].
        cluster: ClusterId,
    },
    /// The network cannot be started.
    #[error(transparent)]
    Network(#[from] TransportError),
    /// The node's parameters are invalid, or its snapshot is unusable.
    #[error(transparent)]
    Start(#[from] StartError),
    /// The node should found a cluster, but is not in the list of founders.
    #[error(
        "node {0} is not among the founders of the cluster: add it to the list, or let it join"
    )]
    NotAFounder(NodeId),
    /// The address of another founder is missing.
    #[error("node {0} is a founder of the cluster, but has no address here: add its address")]
    NoAddress(NodeId),
    /// The node should continue, but its directory contains no node.
    #[error(
        "{} contains no node: is its disk mounted? Check the path too. {REPLACE}. {RECOVER}",
        .0.display()
    )]
    NothingThere(PathBuf),
    /// [`Builder::create_directory`] has found the directory of a node.
    #[error(
        "{} already contains a node. Create a directory only once, and start the node without this \
         call from then on",
        .0.display()
    )]
    AlreadyThere(PathBuf),
    /// The node should join a cluster, but its directory was created with [`Begin::Wait`], and still waits.
    #[error(
        "{} was created to found a cluster, which has not begun, so the node cannot join another one on \
         it. Give the node a new directory. Or start it as a founder again",
        .0.display()
    )]
    WaitsToFound(PathBuf),
    /// The node should continue, but its first start was interrupted.
    #[error(
        "the first start of the node in {} was interrupted, so there is nothing to resume: start \
         it again as the first time, to found or to join a cluster",
        .0.display()
    )]
    Unfinished(PathBuf),
}

/// A node with its log on disk and its peers on TCP.
///
/// ```no_run
/// use quorate::tcp::{Addresses, ClusterId, Security};
/// use quorate::{Begin, NodeId, ReadLevel, Site, StateMachine, TcpNode};
///
/// # async fn run(machine: impl StateMachine, is_first_start: bool) -> Result<(), Box<dyn std::error::Error>> {
/// let peers = [(1, "10.0.0.1:7000"), (2, "10.0.0.2:7000"), (3, "10.0.0.3:7000")];
/// let site = Site {
///     cluster: ClusterId::new("shop-4f1c09")?,
///     directory: "/var/lib/shop".into(),
///     listen: "0.0.0.0:7000".to_owned(),
///     peers: Addresses::new(peers.map(|(id, address)| (NodeId(id), address))),
///     security: Security::Open,
///     begin: if is_first_start { Begin::found([1, 2, 3].map(NodeId)) } else { Begin::Resume },
/// };
/// let node = TcpNode::open(NodeId(1), site, machine).await?;
/// node.handle().propose("set a 1").await?;
/// node.handle().read(ReadLevel::ReadIndex).await?;
/// println!("{:?}", node.network().status());
/// node.shutdown().await;
/// # Ok(())
/// # }
/// ```
#[derive(Debug)]
pub struct TcpNode {
    running: RunningNode,
    network: Arc<TcpTransport>,
}

impl TcpNode {
    /// Opens the node on the current tokio runtime. The node reads its whole directory, listens,
    /// restores its state machine from the latest snapshot, and takes part in the cluster. For a
    /// new cluster, this method returns before the cluster has begun: see [`Begin::Found`]. To
    /// change other parameters, use [`Builder::open`].
    ///
    /// # Errors
    /// [`NodeError`] says what is wrong, and what to do next.
    ///
    /// # Panics
    /// Outside a tokio runtime.
    pub async fn open<M: StateMachine>(
        id: NodeId,
        site: Site,
        machine: M,
    ) -> Result<TcpNode, NodeError> {
        Builder::new(id).open(site, machine).await
    }

    /// The handle that controls the node.
    #[must_use]
    pub fn handle(&self) -> &Handle {
        self.running.handle()
    }

    /// The node's transport. It shows connected and refused nodes, and lets you change addresses.
    #[must_use]
    pub fn network(&self) -> &Arc<TcpTransport> {
        &self.network
    }

    /// Shuts the node down like [`RunningNode::shutdown`], then releases its directory and its
    /// address.
    pub async fn shutdown(self) -> StopReason {
        if let Some(book) = self.running.handle().shared.book.clone() {
            // After a failure, the node has the history of its last periodic save.
            let _ = on_a_thread(move || book.save_history()).await;
        }

        let reason = self.running.shutdown().await;
        self.network.shutdown().await;
        reason
    }
}

impl<S: State> Replica<S> {
    /// Opens a node with a disk and TCP: see [`TcpNode::open`]. Keep the [`TcpNode`] for the shutdown.
    ///
    /// # Errors
    /// [`NodeError`] says what is wrong, and what to do next.
    ///
    /// # Panics
    /// Outside a tokio runtime.
    pub async fn open(builder: Builder, site: Site) -> Result<(Self, TcpNode), NodeError> {
        let node = builder.open(site, TypedMachine::<S>::default()).await?;
        Ok((Replica::of(node.handle()).expect("the machine has this type"), node))
    }
}

impl Builder {
    /// Opens the node with these parameters: see [`TcpNode::open`].
    ///
    /// # Errors
    /// [`NodeError`] says what is wrong, and what to do next.
    ///
    /// # Panics
    /// Outside a tokio runtime.
    pub async fn open<M: StateMachine>(
        mut self,
        site: Site,
        mut machine: M,
    ) -> Result<TcpNode, NodeError> {
        self.adopt_level(&machine);
        warn_of_untested_system(self.id);
        self.validate_network_limits()?;

        let mut options =
            DiskOptions::new(site.cluster.number(), self.id, Configuration::default());
        options.recent_bytes = self.recent_bytes.unwrap_or(options.recent_bytes);

        // A new node listens first, so that a wrong address leaves no directory behind. An existing directory is
        // opened first: if another process uses both, the error should name the directory.
        let mut listening = None;
        DiskStorage::refuse_lost_identity(&site.directory)?;
        if !DiskStorage::is_at(&site.directory) {
            options.configuration = first_members(self.id, &site)?;
            listening = Some(self.listen(&site).await?);
            let needs_init = matches!(site.begin, Begin::Wait(_));
            machine = self
                .create_with_state(&site.directory, options.clone(), needs_init, machine)
                .await?;
        }

        let storage = open_storage(&site, options).await?;
        match self.start_network(site, listening, &storage).await {
            Ok((network, wire)) => self.start_over_tcp(storage, network, wire, machine).await,
            Err(error) => {
                // Releases the directory, so that the caller can try again.
                storage.close().await;
                Err(error)
            }
        }
    }

    /// Checks that the transport can carry the longest request.
    fn validate_network_limits(&self) -> Result<(), StartError> {
        let mut longest = self.limits;
        if self.stamper.is_some() {
            // A request holds at least one entry, with its stamp.
            longest.bytes_per_request = longest.bytes_per_request.max(ENTRY + LONGEST_STAMP);
        }
        longest.validate_with(&self.network).map_err(StartError::Limits)
    }

    async fn listen(&self, site: &Site) -> Result<Listening, TransportError> {
        TcpTransport::listen(&site.cluster, self.id, &site.listen, &site.security, &self.network)
            .await
    }

    /// Checks the directory, saves the settings, and starts the transport. That begins to listen now, unless it is
    /// `listening` already.
    async fn start_network(
        &mut self,
        site: Site,
        listening: Option<Listening>,
        storage: &DiskStorage,
    ) -> Result<(Arc<TcpTransport>, Wire), NodeError> {
        if site.begin == Begin::Join && storage.register().waits_for_init() {
            return Err(NodeError::WaitsToFound(site.directory));
        }

        let founders = site.begin.founders();
        if let Some(founders) = founders {
            warn_of_other_founders(self.id, founders, storage);
        }
        self.check_source(storage, founders.is_some_and(|it| it.contains(&self.id)))?;
        self.reconcile(storage).await?;

        let listening = match listening {
            Some(listening) => listening,
            None => self.listen(&site).await?,
        };

        let options = TcpOptions {
            cluster: site.cluster,
            id: self.id,
            listen: site.listen,
            addresses: site.peers,
            security: site.security,
            limits: self.network,
            register: storage.register(),
            chunks: storage.chunks(),
        };
        let members = storage.recovered().log.configuration().members().collect();
        let (network, arrivals) =
            TcpTransport::start_on(listening, options, Some(members), self.screen.clone())?;

        let network = Arc::new(network);
        let wire = Wire {
            transport: network.clone(),
            packets: arrivals.packets,
            letters: Some(arrivals.letters),
        };
        Ok((network, wire))
    }

    /// Starts the node. After an error, the directory and the address are free again.
    async fn start_over_tcp<M: StateMachine>(
        self,
        storage: DiskStorage,
        network: Arc<TcpTransport>,
        wire: Wire,
        machine: M,
    ) -> Result<TcpNode, NodeError> {
        let mut progress = storage.progress();
        // The machine was asked for its first state when the directory was created.
        let directory = OpenedDirectory { is_uncreated: false, ..OpenedDirectory::of(&storage) };
        let launch = || {
            self.check_machine(&machine, &storage)?;
            self.launch(Process, Box::new(storage), Some(directory), wire, machine)
        };

        match on_a_thread(launch).await {
            Ok(running) => Ok(TcpNode { running, network }),
            Err(error) => {
                // Waits until the directory is released. The storage is dropped by now, and its
                // last thread ends this loop.
                while progress.changed().await.is_ok() {}
                network.shutdown().await;
                Err(error.into())
            }
        }
    }
}

/// Opens the site's directory, and creates it if there is none.
async fn open_storage(site: &Site, options: DiskOptions) -> Result<DiskStorage, NodeError> {
    let directory = site.directory.clone();
    let opened = on_a_thread(|| DiskStorage::open_repairable(directory, options)).await;

    opened.map_err(|error| match error {
        // The directory only contains a number, but an operator knows the name.
        OpenError::OtherCluster { path, .. } => {
            NodeError::OtherCluster { directory: path, cluster: site.cluster.clone() }
        }
        error => error.into(),
    })
}

/// Does the work on a thread that may wait for the disk.
pub(super) async fn on_a_thread<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> T {
    let done = tokio::task::spawn_blocking(work);
    done.await.unwrap_or_else(|ended| match ended.try_into_panic() {
        Ok(panic) => std::panic::resume_unwind(panic),
        // Only a runtime that is shutting down cancels the thread, and then this task ends as well.
        Err(cancelled) => unreachable!("{cancelled}"),
    })
}

fn warn_of_untested_system(id: NodeId) {
    if !cfg!(target_os = "linux") {
        tracing::warn!(
            node = %id, system = std::env::consts::OS,
            "nobody has tested on this system that data survives a crash: use Linux in production"
        );
    }
}

/// Warns if the list of founders names a node that is no member, and was no founder. Either this list or the
/// first one is a mistake, and the node cannot tell which.
fn warn_of_other_founders(id: NodeId, founders: &BTreeSet<NodeId>, storage: &DiskStorage) {
    let members: BTreeSet<NodeId> = storage.recovered().log.configuration().members().collect();
    let is_known = |id: &NodeId| members.contains(id) || storage.register().is_founder(*id);

    if !founders.iter().all(is_known) && !members.is_empty() {
        tracing::warn!(
            node = %id, members = list(&members), founders = list(founders),
            "the directory has other members than the list of founders. That list counts only at the \
             first start, so a longer list adds no member. Keep this directory. To grow this cluster, \
             start each new node on a new directory with `--join`, and run `quorate members add`. \
             Only if this node has never stored a write and its first list was wrong, give it a \
             new directory on the same volume"
        );
    }
}

fn list(ids: &BTreeSet<NodeId>) -> String {
    ids.iter().map(NodeId::to_string).collect::<Vec<_>>().join(" ")
}

/// The configuration with which a new directory begins.
fn first_members(id: NodeId, site: &Site) -> Result<Configuration, NodeError> {
    match &site.begin {
        Begin::Found(founders) | Begin::Wait(founders) => {
            founding_configuration(id, founders.clone(), &site.peers)
        }
        Begin::Join => Ok(Configuration::default()),
        Begin::Resume if DiskStorage::is_unfinished_at(&site.directory) => {
            Err(NodeError::Unfinished(site.directory.clone()))
        }
        Begin::Resume => Err(NodeError::NothingThere(site.directory.clone())),
    }
}

/// The first configuration of a cluster with these members.
fn founding_configuration(
    id: NodeId,
    members: BTreeSet<NodeId>,
    addresses: &Addresses,
) -> Result<Configuration, NodeError> {
    if !members.contains(&id) {
        return Err(NodeError::NotAFounder(id));
    }

    let unknown = members.iter().find(|member| **member != id && !addresses.knows(**member));
    match unknown {
        Some(unknown) => Err(NodeError::NoAddress(*unknown)),
        None => Ok(Configuration::of(members)),
    }
}
