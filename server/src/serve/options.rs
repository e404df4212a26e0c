//! The options of a node, and what they mean for the library.

use std::collections::BTreeMap;
use std::net::{Ipv6Addr, SocketAddr};
use std::num::NonZeroUsize;
use std::path::PathBuf;
use std::str::FromStr;
use std::time::Duration;

use clap::Args;
use quorate::clock::span;
use quorate::tcp::{Addresses, ClusterId, Security};
use quorate::{Begin, Builder, Limits, NodeId, Params, ReadLevel, SessionLimits, Site};

use super::access::AccessFiles;
use super::exposure::TrustedNetworks;
use super::tls_files::TlsFiles;
use super::{memory, neighbours};
use crate::CommandError;
use crate::secrets::BadValue;
use crate::store::SHORT_REPLIES;
use crate::store::entry::LEVEL;
use crate::store::keyspace_events::KeyspaceEvents;

pub(crate) const DEFAULT_CLIENTS: NonZeroUsize = NonZeroUsize::new(4_000).expect("it is not 0");

/// The options of `quorate serve`.
#[derive(Args, Clone, Debug)]
pub(crate) struct ServeOptions {
    /// The node's number. Never use it again for a node on another disk
    #[arg(long)]
    pub(crate) id: u64,
    /// The node's data directory
    #[arg(long, value_name = "DIRECTORY")]
    pub(crate) data: PathBuf,
    /// The address of every node for the other nodes, as 1=HOST:PORT,2=HOST:PORT,3=HOST:PORT
    #[arg(long, required = true, value_name = "LIST")]
    pub(crate) members: Vec<CommaList<MemberAddress>>,
    /// Waits until `quorate members add` adds this node to a cluster that exists. Without this flag, a node with
    /// an empty directory waits for `quorate init`
    #[arg(long)]
    pub(crate) join: bool,
    /// The address for Redis clients. One that other machines reach needs a password and a certificate
    #[arg(long, default_value = "127.0.0.1:6379", value_name = "HOST:PORT", value_parser = address)]
    pub(crate) clients: String,
    /// The address that SENTINEL and `status` give to clients, if they cannot reach this node at `--clients`
    #[arg(long, value_name = "HOST:PORT", value_parser = address)]
    pub(crate) advertise_clients: Option<String>,
    /// An address that answers only as a Redis Sentinel, with the password and the certificate for clients
    #[arg(long, value_name = "HOST:PORT", value_parser = address)]
    pub(crate) sentinel: Option<String>,
    /// The address that the other Sentinels give to clients, if they cannot reach this node at `--sentinel`
    #[arg(long, value_name = "HOST:PORT", value_parser = address)]
    pub(crate) advertise_sentinel: Option<String>,
    /// The address for operators. One that other machines reach needs certificates
    #[arg(long, default_value = "127.0.0.1:8379", value_name = "HOST:PORT", value_parser = address)]
    pub(crate) admin: String,
    /// An address that serves only /metrics, /health and /ready, without TLS or a password
    #[arg(long, value_name = "HOST:PORT", value_parser = address)]
    pub(crate) monitor: Option<String>,
    /// The address for the other nodes, if it is not the one in `--members`. One that other machines reach needs
    /// certificates
    #[arg(long, value_name = "HOST:PORT", value_parser = address)]
    pub(crate) listen: Option<String>,
    /// The name of the cluster. No other cluster that this node can reach may have it
    #[arg(long, default_value = "quorate", value_name = "NAME")]
    pub(crate) cluster: String,
    /// Serves reads from the leader's lease, without asking the others. The clocks must drift by less
    /// than this, in parts per million. Reads ask the others while a member runs without it
    #[arg(long, value_name = "PPM")]
    pub(crate) clock_drift: Option<u32>,
    /// While this node leads, refuses writes that would let the data grow beyond this size, such as 8GiB.
    /// 0 is no limit. The default follows the memory that the process may use
    #[arg(long, value_name = "SIZE", value_parser = memory::size)]
    pub(crate) max_memory: Option<u64>,
    /// The most connections at a time, at `--clients` and `--sentinel` together
    #[arg(long, default_value_t = DEFAULT_CLIENTS, value_name = "NUMBER", value_parser = clients)]
    pub(crate) max_clients: NonZeroUsize,
    /// Checks each step of the protocol against the proof before the step takes effect. If a step
    /// fails, the node stops and saves the step in the data directory
    #[arg(long)]
    pub(crate) verify: bool,
    /// The time without a leader after which the others elect one. Choose at least ten round trips
    /// between the nodes
    #[arg(long, default_value = "1s", value_name = "TIME", value_parser = duration)]
    pub(crate) election_timeout: Duration,
    /// The time between two heartbeats of a leader. The default is a tenth of the election timeout
    #[arg(long, value_name = "TIME", value_parser = duration)]
    pub(crate) heartbeat: Option<Duration>,
    /// How often the node reads all its files to find damage, such as 30min or 7d. The default is 6h
    #[arg(long, value_name = "TIME", value_parser = period)]
    pub(crate) scrub_period: Option<Duration>,
    /// The keyspace notifications that this node sends to its subscribers, in the letters of Redis:
    /// KEA for all, Ex for keys that expire
    #[arg(long, value_name = "LETTERS")]
    pub(crate) notify_keyspace_events: Option<KeyspaceEvents>,
    /// Runs scripts even where no seccomp filter can confine them. A bug in Lua could then let a client
    /// harm the node's files
    #[arg(long)]
    pub(crate) allow_unconfined_scripts: bool,
    #[command(flatten)]
    pub(crate) access: AccessFiles,
    #[command(flatten)]
    pub(crate) tls: TlsFiles,
    #[command(flatten)]
    pub(crate) trust: TrustedNetworks,
}

/// The id of a node and its address.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct MemberAddress {
    pub(crate) id: NodeId,
    pub(crate) address: String,
}

impl FromStr for MemberAddress {
    type Err = BadValue;

    fn from_str(text: &str) -> Result<MemberAddress, BadValue> {
        let wrong = BadValue("write each node as ID=HOST:PORT, for example 1=10.0.0.1:7000");
        let (id, host) = text.split_once('=').ok_or(wrong)?;
        let id = NodeId(id.trim().parse().map_err(|_| wrong)?);
        Ok(MemberAddress { id, address: address(host)? })
    }
}

/// Items with commas between them. Spaces around an item, and empty items, do not count.
#[derive(Clone, Debug)]
pub(crate) struct CommaList<T>(pub(crate) Vec<T>);

impl<T: FromStr> FromStr for CommaList<T> {
    type Err = T::Err;

    fn from_str(text: &str) -> Result<CommaList<T>, T::Err> {
        let items = text.split([',', '\n']).map(str::trim).filter(|item| !item.is_empty());
        items.map(str::parse).collect::<Result<_, _>>().map(CommaList)
    }
}

/// Checks that the text is `HOST:PORT`, and drops spaces around it.
pub(crate) fn address(text: &str) -> Result<String, BadValue> {
    let text = text.trim();
    if text.contains("://") {
        return Err(BadValue("an address is no URL: write HOST:PORT"));
    }

    let is_named = text
        .rsplit_once(':')
        .is_some_and(|(host, port)| is_host(host) && port.parse::<u16>().is_ok());
    match is_named || text.parse::<SocketAddr>().is_ok() {
        true => Ok(text.to_owned()),
        false => Err(BadValue("write HOST:PORT, for example 10.0.0.1:7000")),
    }
}

fn is_host(text: &str) -> bool {
    let is_name = !text.contains(|it: char| it.is_whitespace() || "/=,@:".contains(it));
    !text.is_empty() && is_name || text.parse::<Ipv6Addr>().is_ok()
}

fn clients(text: &str) -> Result<NonZeroUsize, BadValue> {
    text.trim().parse().map_err(|_| BadValue("write a whole number above zero, for example 10000"))
}

/// Reads a time such as `500ms` or `3s`.
fn duration(text: &str) -> Result<Duration, BadValue> {
    let range = Duration::from_millis(10)..=Duration::from_secs(60);
    let time = humantime::parse_duration(text.trim()).ok().filter(|time| range.contains(time));
    time.ok_or(BadValue("write a time from 10ms to 60s, for example 500ms or 3s"))
}

/// Reads a time such as `6h`. Zero is refused, because it could mean both always and never.
fn period(text: &str) -> Result<Duration, BadValue> {
    if text.contains('M') {
        return Err(BadValue("the unit `M` could mean minutes or months: write `min` or `months`"));
    }

    let time = humantime::parse_duration(text.trim()).ok().filter(|time| !time.is_zero());
    time.ok_or(BadValue("write a time above zero, for example 30min or 6h"))
}

/// The end of the log that stays in memory. It holds about 100,000 writes of short keys.
const RECENT_BYTES: usize = 16 << 20;

/// Nodes of all versions need the same limits, whatever the library's default becomes.
pub(crate) const SESSIONS: SessionLimits =
    SessionLimits { sessions: 4_096, open_commands: 64, answer_bytes: SHORT_REPLIES };

impl ServeOptions {
    /// What is wrong with the flags, beyond what their parsers see.
    pub(crate) fn check(&self) -> Result<(), String> {
        ClusterId::new(&self.cluster).map_err(|error| error.to_string())?;
        if self.heartbeat.is_some_and(|heartbeat| 2 * heartbeat > self.election_timeout) {
            return Err("--heartbeat may be at most half of --election-timeout".to_owned());
        }
        self.params().validate().map_err(|error| {
            format!(
                "--clock-drift, --election-timeout and --heartbeat do not fit together: {error}"
            )
        })?;
        self.members().map(drop)
    }

    /// The address of each member. This node is one of them.
    pub(crate) fn members(&self) -> Result<BTreeMap<NodeId, String>, String> {
        let mut members = BTreeMap::new();
        for MemberAddress { id, address } in self.members.iter().flat_map(|list| &list.0) {
            if members.insert(*id, address.clone()).is_some() {
                return Err(format!("node {id} is listed twice in --members"));
            }
        }

        match members.contains_key(&NodeId(self.id)) {
            true => Ok(members),
            false => Err(format!("node {0} is not in --members: add {0}=HOST:PORT", self.id)),
        }
    }

    /// The configuration of the node.
    pub(crate) fn builder(&self) -> Builder {
        let limits = Limits { sessions: SESSIONS, ..Limits::default() };
        let mut node = Builder::new(NodeId(self.id)).recent_bytes(RECENT_BYTES);
        if self.verify {
            node = node.verify(&self.data);
        }
        if let Some(period) = self.scrub_period {
            node = node.scrub_period(period);
        }
        if self.keeps_nodes_local() {
            let has_password = self.access.password.is_set();
            node = node.screen_peers(move |own, other| neighbours::judge(own, other, has_password));
        }
        node.level(LEVEL).limits(limits).params(self.params())
    }

    fn params(&self) -> Params {
        let heartbeat = self.heartbeat.unwrap_or(self.election_timeout / 10);
        let params = Params::new(span(self.election_timeout), span(heartbeat));
        let uncertainty = span(Duration::from_millis(1));
        match self.clock_drift {
            Some(drift) => params.with_lease(drift, uncertainty),
            None => params,
        }
    }

    /// How linearizable reads are served.
    pub(crate) fn reads(&self) -> ReadLevel {
        if self.clock_drift.is_some() { ReadLevel::Lease } else { ReadLevel::ReadIndex }
    }

    /// Whether nothing protects the connections between nodes, so that they must stay on this machine.
    pub(super) fn keeps_nodes_local(&self) -> bool {
        self.tls.authority.is_none() && !self.trust.trust_node_network
    }

    /// Where the node listens for other nodes, as it was typed.
    pub(crate) fn node_address(&self) -> Result<String, String> {
        let members = self.members()?;
        Ok(self.listen.as_ref().unwrap_or(&members[&NodeId(self.id)]).clone())
    }

    /// Where the node runs.
    pub(crate) fn site(&self, listen: String, security: Security) -> Result<Site, CommandError> {
        let members = self.members()?;
        let begin = if self.join { Begin::Join } else { Begin::wait(members.keys().copied()) };

        Ok(Site {
            cluster: ClusterId::new(&self.cluster)?,
            directory: self.data.join("node"),
            listen,
            peers: Addresses::new(members),
            security,
            begin,
        })
    }
}
