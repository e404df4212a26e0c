//! The connections between the nodes of an openraft cluster. All clients of a node share one
//! connection to each other node.

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, PoisonError};

use tokio::net::TcpListener;

use crate::link::Link;

/// The addresses of the nodes. Clones share the same table.
#[derive(Clone, Default)]
pub(crate) struct AddressTable(Arc<Mutex<BTreeMap<u64, SocketAddr>>>);

impl AddressTable {
    /// Opens a listener for this node, and records its address.
    pub(crate) async fn listen(&self, id: u64) -> io::Result<TcpListener> {
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        let at = listener.local_addr()?;
        self.0.lock().unwrap_or_else(PoisonError::into_inner).insert(id, at);
        Ok(listener)
    }

    fn of(&self, id: u64) -> io::Result<SocketAddr> {
        let addresses = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        addresses.get(&id).copied().ok_or_else(|| io::ErrorKind::NotFound.into())
    }
}

/// One node's connections to the others.
#[derive(Clone)]
pub(crate) struct Connections {
    addresses: AddressTable,
    links: Arc<tokio::sync::Mutex<BTreeMap<u64, Link>>>,
}

impl Connections {
    pub(crate) fn new(addresses: &AddressTable) -> Connections {
        Connections { addresses: addresses.clone(), links: Arc::default() }
    }

    pub(crate) fn to(&self, to: u64) -> Connection {
        Connection { connections: self.clone(), link: None, to }
    }

    async fn link(&self, to: u64) -> io::Result<Link> {
        let mut links = self.links.lock().await;
        if let Some(link) = links.get(&to) {
            return Ok(link.clone());
        }
        let link = Link::open(self.addresses.of(to)?).await?;
        links.insert(to, link.clone());
        Ok(link)
    }
}

/// The connection to one node.
pub(crate) struct Connection {
    connections: Connections,
    link: Option<Link>,
    pub(crate) to: u64,
}

impl Connection {
    /// Sends a request and waits for the reply.
    pub(crate) async fn ask(&mut self, request: Vec<u8>) -> io::Result<Vec<u8>> {
        let link = match &self.link {
            Some(link) => link,
            None => self.link.insert(self.connections.link(self.to).await?),
        };
        link.ask(request).await
    }
}
