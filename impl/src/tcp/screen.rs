//! Lets a program refuse a connection between nodes by its two addresses, before the handshake.

use std::fmt;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;

use tokio::io::Interest;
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

    /// A connection that is reset needs no verdict. The judge might wait long for its other end.
    pub(crate) async fn check(&self, stream: &TcpStream) -> Result<(), Fault> {
        let Some(judge) = &self.0 else { return Ok(()) };

        let own = stream.local_addr().map_err(Fault::of_io)?;
        let other = stream.peer_addr().map_err(Fault::of_io)?;
        tokio::select! {
            verdict = judge(own, other) => verdict.map_err(Fault::Screened),
            _ = stream.ready(Interest::ERROR) => Err(Fault::Closed),
        }
    }
}

impl fmt::Debug for PeerScreen {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("PeerScreen").finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use std::future::pending;
    use std::time::Duration;

    use tokio::net::TcpListener;
    use tokio::time::{sleep, timeout};

    use super::*;

    #[tokio::test]
    async fn only_a_reset_ends_the_wait_for_a_verdict() -> std::io::Result<()> {
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        let stream = TcpStream::connect(listener.local_addr()?).await?;
        let slow = PeerScreen::new(|_, _| async {
            sleep(Duration::from_millis(50)).await;
            Ok(())
        });
        assert_eq!(slow.check(&stream).await, Ok(()));

        let endless = PeerScreen::new(|_, _| pending());
        let check = timeout(Duration::from_secs(60), endless.check(&stream));
        // Closing a listener resets the connections that it has not accepted.
        let close = async { drop(listener) };
        let (checked, ()) = tokio::join!(biased; check, close);
        assert_eq!(checked, Ok(Err(Fault::Closed)));
        Ok(())
    }
}
