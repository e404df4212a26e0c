//! Learns the addresses of other nodes from the log, and tells them the one of this node.
//!
//! An address from `--members` stays in force: whoever moves a cluster changes it there. The log adds
//! the nodes that came later. They are also kept in a file, because a node needs them before it can
//! read the log again.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use quorate::NodeId;
use quorate::tcp::TcpTransport;
use tokio::time::sleep;
use tracing::{info, warn};

use super::options::MemberAddress;
use super::proposals::{Caller, Proposals};
use crate::store::Store;
use crate::store::operation::StoreOperation;
use crate::{CommandError, files};

/// The file with the addresses from the log, beside the node's own directory.
pub(super) fn file(data: &Path) -> PathBuf {
    data.join("members")
}

/// The addresses that this node has learned before.
pub(super) fn remembered(file: &Path) -> Result<BTreeMap<NodeId, String>, CommandError> {
    let text = match std::fs::read_to_string(file) {
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(BTreeMap::new()),
        text => text.map_err(|error| format!("cannot read {}: {error}", file.display()))?,
    };
    let member = |line: &str| {
        let member: MemberAddress =
            line.parse().map_err(|error| format!("{}: {error}", file.display()))?;
        Ok((member.id, member.address))
    };
    text.lines().map(member).collect()
}

/// Gives the transport the addresses of all nodes that are not `listed`, and remembers them.
pub(super) async fn learn(
    store: Store,
    network: Arc<TcpTransport>,
    listed: BTreeSet<NodeId>,
    file: PathBuf,
) {
    let (mut nodes, mut known) = (store.watch_nodes(), BTreeSet::new());
    loop {
        let now = Arc::clone(&nodes.borrow_and_update());
        let others = now.iter().map(|(id, address)| (NodeId(*id), address));
        let others: BTreeMap<_, _> = others.filter(|(id, _)| !listed.contains(id)).collect();
        others.iter().for_each(|(id, address)| network.addresses().set(*id, address.as_str()));
        let ids = others.keys().copied().collect();
        known.difference(&ids).for_each(|gone| network.addresses().remove(*gone));
        known = ids;
        let text: String = others.iter().map(|(id, it)| format!("{id}={it}\n")).collect();
        if let Err(error) = tokio::task::block_in_place(|| files::replace(&file, &text)) {
            warn!(%error, file = %file.display(), "cannot save the addresses of the members");
        }
        if nodes.changed().await.is_err() {
            return;
        }
    }
}

/// Writes this node's address to the log, unless it is there.
pub(super) async fn announce(proposals: Arc<Proposals>, own: String) {
    let id = proposals.node.id().0;
    while proposals.store.nodes().get(&id) != Some(&own) {
        // A node that has just started does not know yet what the log says.
        if proposals.catch_up(&Caller::server()).await.is_ok()
            && proposals.store.nodes().get(&id) != Some(&own)
        {
            info!(address = own, "telling the other nodes a new address");
            let set = StoreOperation::SetNode { id, address: Some(&own) };
            // After an error the loop tries again.
            let _ = proposals.write(vec![set]).await;
        }
        sleep(Duration::from_millis(100)).await;
    }
}

/// The address under which others reach this listener. If it listens on all addresses of the machine,
/// that is the host under which the other nodes know this one.
pub(super) fn reachable(listening: SocketAddr, peers: &str) -> String {
    match peers.rsplit_once(':') {
        Some((host, _)) if listening.ip().is_unspecified() => {
            format!("{host}:{}", listening.port())
        }
        _ => listening.to_string(),
    }
}
