//! Runs a whole cluster in one process, for a first look.

use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use tokio::task::JoinSet;
use tokio::time::sleep;

use crate::node::KeyValueServer;
use crate::operator::print;
use crate::serve::memory;
use crate::serve::options::{self, CommaList, MemberAddress};
use crate::serve::tls_files::TlsFiles;
use crate::store::keyspace_events::KeyspaceEvents;
use crate::{CommandError, stop_signal};

/// The options of `quorate dev`.
#[derive(Args, Debug)]
pub(crate) struct DevOptions {
    /// The directory for the data of all nodes
    #[arg(long, default_value = "quorate-dev", value_name = "DIRECTORY")]
    data: PathBuf,
    /// Node 1 serves Redis clients on this port, and nodes 2 and 3 on the next two
    #[arg(long, default_value_t = 6379)]
    port: u16,
    /// The keyspace notifications, in the letters of Redis: KEA for all, Ex for keys that expire
    #[arg(long, value_name = "LETTERS")]
    notify_keyspace_events: Option<KeyspaceEvents>,
    /// Runs scripts even where no seccomp filter can confine them. A bug in Lua could then let a client
    /// harm the node's files
    #[arg(long)]
    allow_unconfined_scripts: bool,
}

/// The ports for the other nodes and for operators are this far above those for clients.
const PEERS: u16 = 1_000;
const ADMIN: u16 = 2_000;
/// The time between two looks at the new nodes.
const PAUSE: Duration = Duration::from_millis(10);

pub(crate) async fn run(options: DevOptions) -> Result<(), CommandError> {
    if options.port.checked_add(2 + ADMIN).is_none() {
        return Err("the port is too high: choose one below 63,000".into());
    }

    let mut servers = Vec::new();
    for id in 1..=3 {
        servers.push(KeyValueServer::start(&options.of_node(id)).await?);
    }
    found_if_new(&servers).await?;
    options.print_first_steps();

    stop_signal().await?;
    stop_all(servers).await
}

/// Founds the cluster if no node has data, and waits until all nodes know that.
async fn found_if_new(servers: &[KeyValueServer]) -> Result<(), CommandError> {
    if !servers.iter().all(KeyValueServer::waits_for_init) {
        return Ok(());
    }

    servers[0].init().await?;
    while servers.iter().any(KeyValueServer::waits_for_init) {
        sleep(PAUSE).await;
    }
    Ok(())
}

/// Stops the servers at the same time, and waits for all of them, even after one has failed.
async fn stop_all(servers: Vec<KeyValueServer>) -> Result<(), CommandError> {
    let mut stops = JoinSet::new();
    for server in servers {
        stops.spawn(server.stop());
    }

    for outcome in stops.join_all().await {
        outcome?;
    }
    Ok(())
}

impl DevOptions {
    fn of_node(&self, id: u16) -> options::ServeOptions {
        let member = |id: u16| MemberAddress {
            id: quorate::NodeId(id.into()),
            address: self.address(id, PEERS),
        };

        options::ServeOptions {
            id: id.into(),
            data: self.data.join(id.to_string()),
            members: vec![CommaList((1..=3).map(member).collect())],
            join: false,
            clients: self.address(id, 0),
            advertise_clients: None,
            sentinel: None,
            advertise_sentinel: None,
            admin: self.address(id, ADMIN),
            monitor: None,
            listen: None,
            cluster: "dev".to_owned(),
            clock_drift: None,
            // The three nodes share the memory of one process.
            max_memory: Some(memory::for_data(memory::allowed()) / 3),
            max_clients: options::DEFAULT_CLIENTS,
            verify: false,
            election_timeout: Duration::from_secs(1),
            heartbeat: None,
            scrub_period: None,
            notify_keyspace_events: self.notify_keyspace_events,
            allow_unconfined_scripts: self.allow_unconfined_scripts,
            access: Default::default(),
            tls: TlsFiles::default(),
            trust: Default::default(),
        }
    }

    /// The address that lies so many ports above the node's port for clients.
    fn address(&self, id: u16, distance: u16) -> String {
        format!("127.0.0.1:{}", self.port + id - 1 + distance)
    }

    fn print_first_steps(&self) {
        let port = self.port;
        // The nodes run even if nobody reads this.
        let _ = print(&format!(
            "Three nodes run. Their data is in {}.\n  redis-cli -p {port} set colour blue\n  \
             redis-cli -p {} get colour\n  quorate status --admin 127.0.0.1:{}\nPress Ctrl-C to stop them.",
            self.data.display(),
            port + 2,
            port + ADMIN
        ));
    }
}
