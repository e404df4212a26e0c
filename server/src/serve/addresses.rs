//! The library keeps the addresses of the members. Earlier versions of the server kept them in the log and
//! in a file. This module imports those.

use std::net::{IpAddr, SocketAddr, UdpSocket};
use std::path::Path;
use std::sync::Arc;

use quorate::disk::{DiskStorage, OpenError};
use quorate::tcp::TcpTransport;
use quorate::{Begin, NodeId, Site};
use tracing::warn;

use super::options::MemberAddress;
use crate::CommandError;
use crate::settings::WrongSetting;
use crate::store::Store;

/// Refuses to found a cluster in which two nodes have one address. Later, the list may name a node and
/// its successor.
pub(crate) fn check_founders(site: &Site) -> Result<(), CommandError> {
    let Begin::Wait(founders) = &site.begin else { return Ok(()) };
    let address = |id: &NodeId| site.peers.of(*id).map(|it| it.to_ascii_lowercase());

    let mut pairs =
        founders.iter().flat_map(|one| founders.range(..one).map(move |other| (other, one)));
    match pairs.find(|(one, other)| address(one) == address(other)) {
        Some((one, other)) if !DiskStorage::is_at(&site.directory) => Err(WrongSetting(format!(
            "nodes {one} and {other} have the same address in --members: give each node its own"
        ))
        .into()),
        _ => Ok(()),
    }
}

/// Warns if this node's address in `members` is on loopback, while a member is on another machine.
/// Debian maps a machine's own name to 127.0.1.1.
pub(crate) async fn warn_of_loopback(listen: String, members: Vec<String>) {
    // Any other address in `--listen` is the operator's choice, for example behind a proxy.
    if !members.contains(&listen) || !resolve(&listen).await.is_some_and(|ip| ip.is_loopback()) {
        return;
    }

    // A machine can bind only its own addresses.
    let is_remote = |ip: IpAddr| !ip.is_loopback() && UdpSocket::bind((ip, 0)).is_err();
    for member in members {
        if resolve(&member).await.is_some_and(is_remote) {
            let advice = "set --listen, or correct /etc/hosts";
            warn!("{listen} is a loopback address here, so {member} cannot reach it: {advice}");
            return;
        }
    }
}

/// The first address of this name, which is the one that a listener takes.
async fn resolve(address: &str) -> Option<IpAddr> {
    let first = tokio::net::lookup_host(address).await.ok()?.next()?;
    Some(first.ip().to_canonical())
}

/// The addresses in the file of an earlier version.
pub(crate) fn remembered(data: &Path) -> Result<Vec<MemberAddress>, CommandError> {
    let file = data.join("members");
    let text = match std::fs::read_to_string(&file) {
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(Vec::new()),
        Err(source) => return Err(OpenError::Io { action: "read", path: file, source }.into()),
        Ok(text) => text,
    };

    let mut members = Vec::new();
    for line in text.lines() {
        members.push(line.parse().map_err(|error| format!("{}: {error}", file.display()))?);
    }
    Ok(members)
}

/// Gives the library these addresses, and then each one that the log names.
pub(crate) async fn import(
    remembered: Vec<MemberAddress>,
    store: Store,
    network: Arc<TcpTransport>,
) {
    remembered.iter().for_each(|member| network.import_address(member.id, &member.address));

    let mut nodes = store.watch_nodes();
    loop {
        let logged = Arc::clone(&nodes.borrow_and_update());
        logged.iter().for_each(|(id, address)| network.import_address(NodeId(*id), address));
        if nodes.changed().await.is_err() {
            return;
        }
    }
}

/// The address under which others reach a listener. It keeps the name that was `typed`, because a certificate may
/// have only that. A listener on all addresses of the machine gets the host of `fallback`.
pub(crate) fn reachable(listening: SocketAddr, typed: &str, fallback: &str) -> String {
    let is_everywhere = listening.ip().is_unspecified();
    let source = if is_everywhere { fallback } else { typed };
    let Some((host, _)) = source.rsplit_once(':') else { return listening.to_string() };

    let is_name = typed.parse::<SocketAddr>().is_err() && !host.contains(':');
    if is_everywhere || is_name {
        format!("{host}:{}", listening.port())
    } else {
        listening.to_string()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_typed_name_stays_and_gets_the_listeners_port() -> Result<(), std::net::AddrParseError> {
        for (listening, typed, expected) in [
            ("10.0.0.1:7", "node.example:0", "node.example:7"),
            ("10.0.0.1:7", "10.0.0.1:7", "10.0.0.1:7"),
            ("[::1]:7", "::1:7", "[::1]:7"),
            ("0.0.0.0:7", "0.0.0.0:7", "peer.example:7"),
        ] {
            assert_eq!(reachable(listening.parse()?, typed, "peer.example:9"), expected);
        }
        Ok(())
    }
}
