//! Refuses to open a port to other machines unless a credential guards it, or its network is trusted.

use std::io;
use std::net::{SocketAddr, UdpSocket};
use std::time::Duration;

use clap::{Args, CommandFactory};
use tokio::net::{TcpListener, lookup_host};
use tokio::task::JoinSet;
use tokio::time::timeout;
use tracing::warn;

use super::options::ServeOptions;
use super::password_file::VARIABLE;
use crate::settings::{WrongSetting, unknown_variables};
use crate::{CommandError, CommandLine};

/// How long the start waits for the names of the members. `neighbours.rs` judges each connection anyway.
const LOOK_UP: Duration = Duration::from_secs(2);

/// The remedy for a node that deals with other machines without TLS.
pub(super) const NODES_NEED_TLS: &str = "Give all nodes --authority, --certificate and --key. Or set \
                                         --trust-node-network, if only the nodes can reach these ports";

/// The networks on which a port may lack a guard.
#[derive(Args, Clone, Copy, Default, Debug)]
pub(crate) struct TrustedNetworks {
    /// Lets `--clients` and `--sentinel` face other machines without TLS. They still need the password, which
    /// everybody who sees their traffic can then read
    #[arg(long)]
    pub(crate) allow_unencrypted_clients: bool,
    /// Lets `--clients` and `--sentinel` face other machines without TLS and without a password. A password that
    /// is set still counts. Without one, everybody who reaches these ports can read and write
    #[arg(long)]
    pub(crate) trust_client_network: bool,
    /// Lets this node deal with other machines without TLS. Everybody who reaches its port for nodes can then
    /// read and change the data
    #[arg(long)]
    pub(crate) trust_node_network: bool,
}

/// The addresses that a flag means. They are looked up once, so the node binds what it has judged.
pub(crate) struct PortAddress {
    flag: &'static str,
    typed: String,
    found: Vec<SocketAddr>,
}

/// The ports of a node, which may all be opened.
pub(crate) struct PortPlan {
    pub(crate) clients: PortAddress,
    pub(crate) sentinel: Option<PortAddress>,
    pub(crate) admin: PortAddress,
    pub(crate) monitor: Option<PortAddress>,
    /// Where the library listens for other nodes.
    pub(crate) nodes: String,
}

impl PortPlan {
    /// # Errors
    /// A [`WrongSetting`] that names every port that lacks its guard, with one problem on each line.
    pub(crate) async fn judge(options: &ServeOptions) -> Result<PortPlan, CommandError> {
        let mut plan = PortPlan {
            clients: PortAddress::resolve("--clients", &options.clients).await?,
            sentinel: PortAddress::resolve_if_set("--sentinel", &options.sentinel).await?,
            admin: PortAddress::resolve("--admin", &options.admin).await?,
            monitor: PortAddress::resolve_if_set("--monitor", &options.monitor).await?,
            nodes: options.node_address()?,
        };

        let mut refusals = plan.refusals(options);
        if options.keeps_nodes_local() {
            let flag = if options.listen.is_some() { "--listen" } else { "--members" };
            let own = PortAddress::resolve(flag, &plan.nodes).await?;
            refusals.extend(refusal_for_nodes(&own, options).await);
            if refusals.is_empty() {
                plan.nodes = own.first_usable();
            }
        }
        if !refusals.is_empty() {
            refusals.extend(idle_variables());
            return Err(WrongSetting(refusals.join(".\n")).into());
        }
        Ok(plan)
    }

    /// Warns if `--trust-client-network` has opened the data to other machines.
    pub(crate) fn warn_if_open(&self, options: &ServeOptions) {
        if let Some(public) = self.public_for_clients()
            && !options.access.password.is_set()
        {
            warn!(
                "OPEN: clients need no password. Anyone who can reach {public} can read and change the \
                 data: set --password-file or {VARIABLE}, unless only your clients are on this network"
            );
        }
    }

    /// The flags and values of the ports for clients that lie outside loopback.
    fn public_for_clients(&self) -> Option<String> {
        let ports = [&self.clients].into_iter().chain(&self.sentinel);
        let public = Vec::from_iter(ports.filter_map(PortAddress::public));
        (!public.is_empty()).then(|| public.join(" and "))
    }

    /// For the ports of clients and operators.
    fn refusals(&self, options: &ServeOptions) -> Vec<String> {
        let mut refusals = Vec::new();
        refusals.extend(self.public_for_clients().and_then(|it| refusal_for_clients(&it, options)));

        if let Some(public) = self.admin.public().filter(|_| options.tls.authority.is_none()) {
            refusals.push(format!(
                "Other machines can reach {public}, and could change the cluster without certificates. \
                 Choose an address like 127.0.0.1:8379, or use --authority, --certificate and --key"
            ));
        }
        refusals
    }
}

/// One refusal covers the password and TLS, because `--trust-client-network` waives both.
fn refusal_for_clients(public: &str, options: &ServeOptions) -> Option<String> {
    if options.trust.trust_client_network {
        return None;
    }

    let lacks_tls = !options.access.has_certificate() && !options.trust.allow_unencrypted_clients;
    if !options.access.password.is_set() {
        let tls = if lacks_tls { ", with --clients-certificate and --clients-key" } else { "" };
        return Some(format!(
            "Other machines can reach {public}, and could read and write without a password. Set \
             --password-file or {VARIABLE}{tls}. Or set --trust-client-network instead, if only your \
             clients can reach this network"
        ));
    }
    lacks_tls.then(|| {
        format!(
            "Clients would send the password and the data unencrypted to {public}. Set \
             --clients-certificate and --clients-key. Or set --allow-unencrypted-clients, if nobody \
             else can see this network's traffic"
        )
    })
}

/// A node on loopback would still send its data to a member elsewhere.
async fn refusal_for_nodes(own: &PortAddress, options: &ServeOptions) -> Option<String> {
    if let Some(public) = own.public() {
        return Some(format!(
            "Other machines can reach the port for nodes at {public}, and could read and change the data \
             there without any password. {NODES_NEED_TLS}"
        ));
    }

    let mut look_ups = JoinSet::new();
    for address in options.members().ok()?.into_values() {
        look_ups.spawn(async move {
            timeout(LOOK_UP, PortAddress::resolve("--members", &address)).await.ok()?.ok()?.public()
        });
    }
    let public = look_ups.join_all().await.into_iter().flatten().min()?;
    Some(format!(
        "{public} is no loopback address, so the data would travel there unprotected. {NODES_NEED_TLS}"
    ))
}

/// A sentence for each variable that seems meant for the node, but sets nothing.
fn idle_variables() -> Vec<String> {
    let unknown = unknown_variables(&CommandLine::command());
    let mut sentences = Vec::new();
    for (name, value) in std::env::vars_os() {
        let name = name.to_string_lossy().into_owned();
        let upper = name.to_uppercase();
        let is_related =
            ["QUOR", "PASSW", "PASW", "REQUIREPASS", "TRUST_NODE", "TRUST_CLIENT", "UNENCRYPTED"]
                .iter()
                .any(|part| upper.contains(part));
        // Any other name may hold its value, after a mistyped `=`.
        let is_plain =
            name.trim().chars().all(|it| it.is_ascii_alphanumeric() || "_-".contains(it));
        if !is_related || !is_plain {
            continue;
        }

        let is_exact = name.starts_with("QUORATE_") && name == upper.replace('-', "_");
        if !is_exact || unknown.contains(&name) {
            sentences.push(format!("The variable {name} sets nothing: check its spelling"));
        } else if value.is_empty() {
            sentences.push(format!("The variable {name} is empty"));
        }
    }
    sentences.sort();
    sentences
}

/// Also true for an IPv4 address in the form of IPv6.
pub(crate) fn is_loopback(address: &SocketAddr) -> bool {
    address.ip().to_canonical().is_loopback()
}

impl PortAddress {
    async fn resolve(flag: &'static str, typed: &str) -> Result<PortAddress, CommandError> {
        let mut address = PortAddress { flag, typed: typed.to_owned(), found: Vec::new() };
        address.found = lookup_host(typed).await.map_err(|it| address.unusable(&it))?.collect();
        Ok(address)
    }

    async fn resolve_if_set(
        flag: &'static str,
        typed: &Option<String>,
    ) -> Result<Option<PortAddress>, CommandError> {
        let Some(typed) = typed else { return Ok(None) };
        PortAddress::resolve(flag, typed).await.map(Some)
    }

    /// The flag and its value, if any of its addresses lies outside loopback.
    fn public(&self) -> Option<String> {
        let PortAddress { flag, typed, found } = self;
        let public = found.iter().find(|it| !is_loopback(it))?;
        Some(match public.to_string() == *typed {
            true => format!("{flag} {typed}"),
            false => format!("{flag} {typed} ({})", public.ip()),
        })
    }

    /// The library takes one address. `localhost` may begin with `::1` on a machine without IPv6.
    fn first_usable(&self) -> String {
        let usable = self.found.iter().find(|it| UdpSocket::bind((it.ip(), 0)).is_ok());
        usable.or(self.found.first()).map(SocketAddr::to_string).unwrap_or_default()
    }

    pub(crate) async fn listen(&self) -> Result<TcpListener, CommandError> {
        TcpListener::bind(&self.found[..]).await.map_err(|error| self.unusable(&error))
    }

    fn unusable(&self, error: &io::Error) -> CommandError {
        let advice = "Choose an address of this machine that no other program uses";
        format!("cannot listen on {}: {error}. {advice}, with {}", self.typed, self.flag).into()
    }
}
