//! An encrypted connection that fails as soon as a reload takes the trust in its other side away.

use std::future::pending;
use std::io::{self, IoSlice};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;
use tokio::sync::watch;
use tokio_rustls::TlsStream;
use tokio_rustls::rustls::Error;
use tokio_rustls::rustls::pki_types::{CertificateDer, UnixTime};
use webpki::KeyUsage;

use super::credentials::Credentials;
use super::verifier::distrust;

/// Every connection of nodes and operators with TLS. A read or a write that waits fails too.
pub(crate) struct TrustedStream {
    stream: TlsStream<TcpStream>,
    distrusted: Pin<Box<dyn Future<Output = Error> + Send + Sync>>,
    /// The result of `distrusted`, once it has one.
    verdict: Option<Error>,
}

impl TrustedStream {
    /// `reloads` has last seen the credentials of the handshake. So a reload during the handshake counts too.
    pub(super) fn new(
        stream: TlsStream<TcpStream>,
        reloads: watch::Receiver<Arc<Credentials>>,
    ) -> TrustedStream {
        let usage = match stream {
            TlsStream::Client(_) => KeyUsage::server_auth(),
            TlsStream::Server(_) => KeyUsage::client_auth(),
        };
        let chain = stream.get_ref().1.peer_certificates().unwrap_or_default().to_vec();
        let distrusted = Box::pin(distrusted(reloads, chain, UnixTime::now(), usage));
        TrustedStream { stream, distrusted, verdict: None }
    }

    /// The certificate of the other side.
    pub(crate) fn shown(&self) -> Option<&CertificateDer<'static>> {
        self.stream.get_ref().1.peer_certificates()?.first()
    }

    fn if_trusted(&mut self, cx: &mut Context<'_>) -> io::Result<Pin<&mut TlsStream<TcpStream>>> {
        if self.verdict.is_none()
            && let Poll::Ready(error) = self.distrusted.as_mut().poll(cx)
        {
            self.verdict = Some(error);
        }

        match &self.verdict {
            Some(error) => Err(io::Error::new(io::ErrorKind::PermissionDenied, error.clone())),
            None => Ok(Pin::new(&mut self.stream)),
        }
    }
}

/// Waits for a reload after which the chain would not have passed its handshake. The dates count as of `opened`,
/// because an expiry closes no connection.
async fn distrusted(
    mut reloads: watch::Receiver<Arc<Credentials>>,
    chain: Vec<CertificateDer<'static>>,
    opened: UnixTime,
    usage: KeyUsage,
) -> Error {
    let Some((certificate, intermediates)) = chain.split_first() else {
        return Error::NoCertificatesPresented;
    };

    while reloads.changed().await.is_ok() {
        let trust = Arc::clone(&reloads.borrow_and_update().trust);
        if let Err(error) = trust.verify(certificate, intermediates, opened, usage) {
            return distrust(error);
        }
    }
    pending().await
}

impl AsyncRead for TrustedStream {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        self.if_trusted(cx)?.poll_read(cx, buffer)
    }
}

impl AsyncWrite for TrustedStream {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.if_trusted(cx)?.poll_write(cx, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        self.if_trusted(cx)?.poll_write_vectored(cx, slices)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.if_trusted(cx)?.poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.if_trusted(cx)?.poll_shutdown(cx)
    }
}
