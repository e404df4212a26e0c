//! Lets a program refuse a connection between nodes by its two addresses, before the handshake.

use std::fmt;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;

use tokio::net::TcpStream;

use super::fault::Fault;

type Verdict = Pin<Box<dyn Future<Output = Result<(), String>> + Send>>;

/// Judges each connection to or from another node. The default accepts all.
#[derive(Clone, Default)]
pub(crate) struct PeerScreen(Option<Arc<dyn Fn(SocketAddr, SocketAddr) -> Verdict + Send + Sync>>);

impl PeerScreen {
    pub(crate) fn new<F>(
        judge: impl Fn(SocketAddr, SocketAddr) -> F + Send + Sync + 'static,
    ) -> PeerScreen
    where
        F: Future<Output = Result<(), String>> + Send + 'static,
    {
        PeerScreen(Some(Arc::new(move |own, other| Box::pin(judge(own, other)))))
    }

    pub(crate) fn is_set(&self) -> bool {
        self.0.is_some()
    }

    pub(crate) async fn check(&self, stream: &TcpStream) -> Result<(), Fault> {
        let Some(judge) = &self.0 else { return Ok(()) };

        let own = stream.local_addr().map_err(Fault::of_io)?;
        let other = stream.peer_addr().map_err(Fault::of_io)?;
        judge(own, other).await.map_err(Fault::Screened)
    }
}

impl fmt::Debug for PeerScreen {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("PeerScreen").finish_non_exhaustive()
    }
}
