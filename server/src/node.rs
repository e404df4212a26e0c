//! Runs a node with its state machine, and serves Redis clients and operators.

use std::net::SocketAddr;
use std::num::NonZeroUsize;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use quorate::tcp::{ClusterId, InitError, Security};
use quorate::{FoundingId, NodeId, Site, StopReason, TcpNode};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use tokio::net::TcpListener;
use tokio::sync::{Semaphore, watch};
use tokio::task::{JoinError, JoinHandle, JoinSet};
use tokio::time::timeout;
use tracing::{info, warn};

use crate::admin::lineage::StoredLineage;
use crate::admin::listener::{self, MOST_MONITORS, MOST_OPERATORS};
use crate::admin::{Admin, MOST_TRANSFERS};
use crate::serve::access::ClientAccess;
use crate::serve::certificate::AuthorityExpiry;
use crate::serve::exposure::{PortAddress, PortPlan};
use crate::serve::init_wait::InitWait;
use crate::serve::options::{MemberAddress, ServeOptions};
use crate::serve::planned_stop::PlannedStop;
use crate::serve::proposals::Proposals;
use crate::serve::sentinel_port::SentinelPort;
use crate::serve::{self, NodeParts, addresses, clients, memory};
use crate::store::Store;
use crate::store::entry::LeaderStamp;
use crate::time::{self, ClusterClock};
use crate::{CommandError, advice, data_flag};

/// How long a stopping server waits for clients that do not read their replies.
const FAREWELL: Duration = Duration::from_secs(5);

/// A running node, its clients and its operators.
pub(crate) struct KeyValueServer {
    node: TcpNode,
    credentials: Credentials,
    proposals: Arc<Proposals>,
    clients: JoinHandle<()>,
    /// Everything else, which ends with this value.
    tasks: JoinSet<()>,
    stop: Arc<PlannedStop>,
}

impl KeyValueServer {
    /// Opens the node, and begins to accept clients and operators.
    pub(crate) async fn start(options: &ServeOptions) -> Result<KeyValueServer, CommandError> {
        data_flag::check(&options.data)?;

        let plan = PortPlan::judge(options).await?;
        let (ports, credentials) = open_ports(&plan, options).await?;
        plan.warn_if_open(options);
        let memory = MemoryLimits::choose(options);

        let site = options.site(plan.nodes, credentials.security.clone())?;
        let remembered = addresses::remembered(&options.data)?;
        addresses::check_founders(&site)?;

        // Operators and monitors get answers while the node opens.
        let mut startup = Startup::new(options, credentials, memory, &site);
        let started = startup.serve_admin(ports.operators, ports.monitors);

        // A name server may be slow, so the start does not wait for this.
        let members = options.members()?.into_values().collect();
        startup.tasks.spawn(addresses::warn_of_loopback(options.node_address()?, members));

        let opened = startup.open_node(site).await?;
        startup.log_start(ports.client_address, ports.admin_address);

        let advertised = startup.advertised(ports.client_address);
        let sentinel = sentinel_port(ports.sentinels.as_ref(), options, &advertised)?;
        let proposals = startup.execute_commands(&opened, sentinel, ports.client_address.port());
        startup.import_addresses(&opened, remembered);

        let admin = startup.run_admin(&opened, &proposals, advertised);
        started.send_replace(Some(admin));

        let stop = Arc::new(PlannedStop::default());
        let clients =
            startup.accept_clients(ports.clients, ports.sentinels, Arc::clone(&proposals), &stop);

        let Startup { credentials, tasks, .. } = startup;
        Ok(KeyValueServer { node: opened.node, credentials, proposals, clients, tasks, stop })
    }

    pub(crate) fn waits_for_init(&self) -> bool {
        self.proposals.init_wait.lasts()
    }

    /// Does what `quorate init` does.
    pub(crate) async fn init(&self) -> Result<FoundingId, InitError> {
        self.node.network().init().await
    }

    /// Reads the password and the certificates again. An error keeps only the credential that it concerns.
    pub(crate) fn reload(&self, options: &ServeOptions) {
        let Credentials { security, access, authority } = &self.credentials;

        access.reload(&options.access);

        if let Security::Tls(used) = security {
            options.tls.reload(used);
            authority.read(security);
        } else if options.access.is_empty() {
            warn!(
                "the node has no file to reload: it started without a password file or a certificate"
            );
        }

        info!("the reload has ended. Changed settings need a restart");
    }

    /// Waits until the node stops by itself, for example because its disk is full, or until a task of the server fails.
    pub(crate) async fn stopped(&mut self) -> CommandError {
        let handle = self.node.handle();
        tokio::select! {
            biased;
            reason = handle.stopped() => match handle.verify_error() {
                Some(error) => error.clone().into(),
                None => reason.into(),
            },
            failure = failure(&mut self.clients, &mut self.tasks) => {
                let why = failure.map_or_else(|| "it has ended".to_owned(), |it| it.to_string());
                format!("a task of the server has failed, so the node stops: {why}. Start the node again").into()
            }
        }
    }

    /// Hands leadership over if this node leads, so that clients need not wait for an election.
    pub(crate) async fn hand_over(&self) {
        let handle = self.node.handle();
        if handle.view().leader != Some(handle.id()) {
            return;
        }

        // Nobody waits for an election where there is only one voter.
        let voters = handle.status().await.map(|status| status.configuration.voters.len());
        if voters == Ok(1) {
            return;
        }

        if let Err(error) = handle.transfer(None).await {
            warn!(%error, "no other node took over, so the others have to elect a leader");
        }
    }

    /// Answers what clients have asked, and stops. The node may still fail meanwhile.
    pub(crate) async fn stop(self) -> Result<(), StopReason> {
        self.proposals.sentinel.resign(&self.stop).await;
        self.stop.close();
        if timeout(FAREWELL, self.clients).await.is_err() {
            warn!("some clients did not read their last replies");
        }

        match self.node.shutdown().await {
            StopReason::Shutdown => info!("the node has stopped"),
            failure => return Err(failure),
        }
        Ok(())
    }
}

/// Waits until the task that accepts clients ends, or until another task fails.
async fn failure(clients: &mut JoinHandle<()>, tasks: &mut JoinSet<()>) -> Option<JoinError> {
    loop {
        tokio::select! {
            ended = &mut *clients => return ended.err(),
            Some(ended) = tasks.join_next() => {
                if let Err(error) = ended {
                    return Some(error);
                }
            }
        }
    }
}

/// The sockets on which the server listens, apart from the node's own.
struct ServerPorts {
    clients: TcpListener,
    operators: TcpListener,
    monitors: Option<TcpListener>,
    sentinels: Option<TcpListener>,
    client_address: SocketAddr,
    admin_address: SocketAddr,
}

/// The password and the certificates.
struct Credentials {
    security: Security,
    access: Arc<ClientAccess>,
    authority: AuthorityExpiry,
}

/// The bytes for the whole process, and for the data.
#[derive(Clone, Copy)]
struct MemoryLimits {
    allowed: u64,
    for_data: u64,
}

impl MemoryLimits {
    /// Also warns of the options that are doubtful.
    fn choose(options: &ServeOptions) -> MemoryLimits {
        let allowed = memory::allowed();
        for doubt in options.doubts(allowed) {
            warn!("{doubt}");
        }
        MemoryLimits { allowed, for_data: options.max_memory.unwrap_or(memory::for_data(allowed)) }
    }
}

/// What the steps of [`KeyValueServer::start`] share.
struct Startup<'a> {
    options: &'a ServeOptions,
    credentials: Credentials,
    memory: MemoryLimits,
    cluster: ClusterId,
    directory: PathBuf,
    /// Where the other nodes reach this one.
    peer_address: String,
    /// The result of [`files_for_clients`].
    files: usize,
    tasks: JoinSet<()>,
}

/// A node, with its state machine and the clock that stamps its entries.
struct OpenedNode {
    node: TcpNode,
    store: Store,
    clock: Arc<ClusterClock>,
    lineage: Arc<StoredLineage>,
}

impl<'a> Startup<'a> {
    fn new(
        options: &'a ServeOptions,
        credentials: Credentials,
        memory: MemoryLimits,
        site: &Site,
    ) -> Startup<'a> {
        Startup {
            options,
            credentials,
            memory,
            cluster: site.cluster.clone(),
            directory: site.directory.clone(),
            peer_address: site.peers.of(NodeId(options.id)).unwrap_or_default(),
            files: files_for_clients(options.max_clients),
            tasks: JoinSet::new(),
        }
    }

    /// Serves operators and monitors from now on. Send the admin interface once the node has started.
    fn serve_admin(
        &mut self,
        operators: TcpListener,
        monitors: Option<TcpListener>,
    ) -> watch::Sender<Option<Arc<Admin>>> {
        let (started, admin) = watch::channel(None);
        let owner = (self.cluster.clone(), NodeId(self.options.id));

        if let Some(monitors) = monitors {
            let most = (self.files / 16).clamp(4, MOST_MONITORS);
            self.tasks.spawn(listener::serve_monitors(
                monitors,
                owner.clone(),
                admin.clone(),
                most,
            ));
        }

        let security = self.credentials.security.clone();
        let most = (self.files / 4).clamp(4, MOST_OPERATORS);
        self.tasks.spawn(listener::serve_operators(operators, security, owner, admin, most));
        started
    }

    async fn open_node(&self, site: Site) -> Result<OpenedNode, CommandError> {
        let events = self.options.notify_keyspace_events.unwrap_or_default();
        let store = Store::new(events, memory::for_clients(self.memory.allowed));
        let clock = Arc::new(ClusterClock::open(&self.options.data, store.clone()));

        let max_memory = self.memory.for_data;
        let stamp_clock = Arc::clone(&clock);
        let stamp = move || {
            let stamp = LeaderStamp { time: stamp_clock.now()?, wall: time::now(), max_memory };
            Some(stamp.to_bytes())
        };

        let opened = self.options.builder().stamp(stamp).open(site, store.clone()).await;
        let node = opened.map_err(advice::for_serve)?;
        let lineage = Arc::new(StoredLineage::open(&self.options.data, node.handle()));
        Ok(OpenedNode { node, store, clock, lineage })
    }

    fn log_start(&self, clients: SocketAddr, admin: SocketAddr) {
        let max_memory = self.memory.for_data;
        info!(node = self.options.id, %clients, %admin, max_memory, "the node runs");
    }

    /// The address at which clients reach the node's data.
    fn advertised(&self, listening: SocketAddr) -> String {
        match &self.options.advertise_clients {
            Some(address) => address.clone(),
            None => addresses::reachable(listening, &self.options.clients, &self.peer_address),
        }
    }

    fn execute_commands(
        &mut self,
        opened: &OpenedNode,
        sentinel: Option<Arc<SentinelPort>>,
        port: u16,
    ) -> Arc<Proposals> {
        let parts = NodeParts {
            sentinel,
            node: opened.node.handle().clone(),
            init_wait: InitWait::new(Arc::clone(opened.node.network())),
            service: self.cluster.to_string(),
            store: opened.store.clone(),
            clock: Arc::clone(&opened.clock),
            authority: self.credentials.authority.clone(),
            allowed_memory: self.memory.allowed,
            max_memory: self.memory.for_data,
            port,
            most_clients: self.most_clients(),
        };
        serve::start(parts, self.options, &mut self.tasks)
    }

    fn import_addresses(&mut self, opened: &OpenedNode, remembered: Vec<MemberAddress>) {
        let network = Arc::clone(opened.node.network());
        self.tasks.spawn(addresses::import(remembered, opened.store.clone(), network));
    }

    /// Creates the admin interface, and starts its tasks.
    fn run_admin(
        &mut self,
        OpenedNode { node, lineage, .. }: &OpenedNode,
        proposals: &Arc<Proposals>,
        advertised: String,
    ) -> Arc<Admin> {
        let admin = Arc::new(Admin {
            cluster: self.cluster.clone(),
            security: self.credentials.security.clone(),
            node: node.handle().clone(),
            network: Arc::clone(node.network()),
            proposals: Arc::clone(proposals),
            directory: self.directory.clone(),
            lineage: Arc::clone(lineage),
            clients: advertised,
            findings: Default::default(),
            has_met_peers: false.into(),
            access: Arc::clone(&self.credentials.access),
            transfers: Arc::new(Semaphore::new(MOST_TRANSFERS)),
        });

        self.tasks.spawn(Arc::clone(&admin).serve_nodes());
        self.tasks.spawn(Arc::clone(&admin).keep_time());
        self.tasks.spawn(Arc::clone(&admin).share_seekers());
        self.tasks.spawn(Arc::clone(&admin).watch_sentinels(self.options.election_timeout));
        admin
    }

    fn most_clients(&self) -> usize {
        self.options.max_clients.get().min(self.files)
    }

    fn accept_clients(
        &self,
        listener: TcpListener,
        sentinels: Option<TcpListener>,
        proposals: Arc<Proposals>,
        stop: &Arc<PlannedStop>,
    ) -> JoinHandle<()> {
        let access = Arc::clone(&self.credentials.access);
        let most = self.most_clients();
        tokio::spawn(clients::accept(
            listener,
            sentinels,
            proposals,
            access,
            Arc::clone(stop),
            most,
        ))
    }
}

/// Reads the credentials, and listens on all ports.
async fn open_ports(
    plan: &PortPlan,
    options: &ServeOptions,
) -> Result<(ServerPorts, Credentials), CommandError> {
    let security = options.tls.security()?;
    let authority = AuthorityExpiry::default();
    authority.read(&security);
    let access = Arc::new(ClientAccess::open(&options.access)?);

    let clients = plan.clients.listen().await?;
    let operators = plan.admin.listen().await?;
    let monitors = listen_if_set(plan.monitor.as_ref()).await?;
    let sentinels = listen_if_set(plan.sentinel.as_ref()).await?;

    let client_address = clients.local_addr()?;
    let admin_address = operators.local_addr()?;
    let ports =
        ServerPorts { clients, operators, monitors, sentinels, client_address, admin_address };
    Ok((ports, Credentials { security, access, authority }))
}

async fn listen_if_set(address: Option<&PortAddress>) -> Result<Option<TcpListener>, CommandError> {
    let Some(address) = address else { return Ok(None) };
    address.listen().await.map(Some)
}

/// `clients` is the address at which clients reach the node's data.
fn sentinel_port(
    listener: Option<&TcpListener>,
    options: &ServeOptions,
    clients: &str,
) -> std::io::Result<Option<Arc<SentinelPort>>> {
    let Some(listener) = listener else { return Ok(None) };

    let typed = options.sentinel.as_deref().unwrap_or_default();
    let reachable = addresses::reachable(listener.local_addr()?, typed, clients);
    let address = options.advertise_sentinel.clone().unwrap_or(reachable);

    Ok(Some(Arc::new(SentinelPort::new(address))))
}

/// How many clients the limit of open files allows. Each takes a file, and half of the files are for the node
/// itself: it stops if it cannot write to a new one.
fn files_for_clients(wanted: NonZeroUsize) -> usize {
    let files = getrlimit(Resource::Nofile);
    // Systems start programs with a low limit, which they may raise themselves.
    let raised = setrlimit(Resource::Nofile, Rlimit { current: files.maximum, ..files });
    let most = if raised.is_ok() { files.maximum } else { files.current };

    let half = most.and_then(|most| usize::try_from(most / 2).ok()).unwrap_or(usize::MAX);
    if half < wanted.get() {
        warn!(
            clients = half,
            "this process may open few files, so it serves fewer clients than --max-clients: raise `ulimit -n`"
        );
    }
    half
}
