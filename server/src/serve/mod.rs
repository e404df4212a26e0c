//! Serves Redis clients, and executes their commands and the operators' on the cluster.

pub(crate) mod access;
pub(crate) mod addresses;
mod batching;
pub(crate) mod budget;
mod caller;
mod catalogue;
pub(crate) mod census;
pub(crate) mod certificate;
pub(crate) mod clients;
mod closings;
mod config;
mod connection;
mod connection_commands;
mod counters;
mod doubts;
mod execution;
mod expiry;
pub(crate) mod exposure;
mod gathering;
mod group_queue;
mod info;
pub(crate) mod init_wait;
pub(crate) mod memory;
pub(crate) mod metrics;
mod mixing;
pub(crate) mod neighbours;
pub(crate) mod options;
pub(crate) mod password_file;
pub(crate) mod passwords;
pub(crate) mod planned_stop;
pub(crate) mod proposals;
mod reading;
mod role;
mod scripts;
pub(crate) mod seekers;
pub(crate) mod sentinel;
mod sentinel_events;
pub(crate) mod sentinel_port;
pub(crate) mod sentinel_view;
mod socket;
mod subscriber_care;
mod subscriptions;
pub(crate) mod tls_files;
mod transaction;
mod writing;

use std::sync::Arc;

use quorate::Handle;
use tokio::sync::mpsc;
use tokio::task::JoinSet;

use self::budget::ClientBudget;
use self::certificate::AuthorityExpiry;
use self::counters::ClientCounters;
use self::info::ServerFacts;
use self::init_wait::InitWait;
use self::options::ServeOptions;
use self::proposals::Proposals;
use self::sentinel::Sentinel;
use self::sentinel_port::SentinelPort;
use crate::script::worker::ScriptWorker;
use crate::store::Store;
use crate::time::ClusterClock;

/// What clients need of an open node.
pub(crate) struct NodeParts {
    pub(crate) node: Handle,
    pub(crate) init_wait: InitWait,
    /// The name of the master, for Sentinel clients.
    pub(crate) service: String,
    pub(crate) sentinel: Option<Arc<SentinelPort>>,
    pub(crate) store: Store,
    pub(crate) clock: Arc<ClusterClock>,
    pub(crate) authority: AuthorityExpiry,
    /// The bytes for the whole process, and for the data.
    pub(crate) allowed_memory: u64,
    pub(crate) max_memory: u64,
    /// The port for data, and the most clients at a time.
    pub(crate) port: u16,
    pub(crate) most_clients: usize,
}

/// Starts the tasks that execute commands, and those that look after expiry and subscribers.
pub(crate) fn start(
    parts: NodeParts,
    options: &ServeOptions,
    tasks: &mut JoinSet<()>,
) -> Arc<Proposals> {
    let facts = ServerFacts::new(parts.port, parts.most_clients);
    let NodeParts {
        node,
        init_wait,
        service,
        sentinel,
        store,
        clock,
        authority,
        allowed_memory,
        max_memory,
        ..
    } = parts;
    let (scripts, jobs) = mpsc::unbounded_channel();
    let sentinel = Sentinel::new(node.id(), service, sentinel, Arc::clone(store.subscribers()));

    let proposals = Arc::new(Proposals {
        node,
        init_wait,
        store,
        clock,
        budget: Arc::new(ClientBudget::new(memory::for_clients(allowed_memory))),
        reads: options.reads(),
        max_memory,
        idle: Default::default(),
        has_caught_up: false.into(),
        patience: caller::PATIENCE.max(4 * options.election_timeout),
        counters: ClientCounters::new(),
        facts,
        writers: Default::default(),
        readers: Default::default(),
        scripts,
        sentinel,
        authority,
        script_time: Default::default(),
        message_turns: Default::default(),
        census_turns: Default::default(),
    });

    tasks.spawn(expiry::remove_expired(Arc::clone(&proposals)));
    tasks.spawn(subscriber_care::close_if_cut_off(Arc::clone(&proposals)));
    tasks.spawn(subscriber_care::hasten_expiry(Arc::clone(&proposals)));
    tasks.spawn(seekers::watch_cluster(Arc::clone(&proposals), options.election_timeout));
    tasks.spawn(gathering::share_entries(Arc::clone(&proposals)));
    tasks.spawn(gathering::share_reads(Arc::clone(&proposals)));
    tasks.spawn(info::sample_load(Arc::clone(&proposals)));

    let described = Arc::clone(&proposals);
    let describe = Box::new(move || described.info(false));
    let worker = ScriptWorker::new(options.allow_unconfined_scripts, describe);
    tasks.spawn(scripts::run(Arc::clone(&proposals), jobs, worker));
    proposals
}
