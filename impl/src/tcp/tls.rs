//! Encrypts connections and proves the identity of both sides, with mutual TLS 1.3.
//!
//! All nodes of a cluster trust the same certificate authority, and nothing else. The authority
//! signs the certificate of each node. The certificate must have the name from
//! [`certificate_name`], such as `node-7.shop-4f1c09.quorate`, as a DNS subject alternative name.
//! A wildcard does not count. The certificate must be valid for clients and for servers. A node checks
//! all this and the dates when it starts. The name is never looked up in the DNS, so a node
//! can move to any address with its certificate. A connection is refused if the certificate does
//! not have the name of the node that the handshake claims.
//!
//! The file of the authority may also hold revocation lists. Sessions are not resumed, so every connection checks
//! the certificate again. After [`Tls::reload`], the open connections do so too.

use std::collections::BTreeSet;
use std::fmt;
use std::io;
use std::ops::Range;
use std::sync::Arc;
use std::time::SystemTime;

use quorate_spec::NodeId;
use thiserror::Error;
use tokio::net::TcpStream;
use tokio::sync::watch;
use tokio_rustls::rustls::pki_types::{CertificateDer, ServerName};
use tokio_rustls::rustls::{AlertDescription, CertificateError, Error};

use super::credentials::{Credentials, has_name};
use super::identity::ClusterId;
use super::trust::Trust;
use super::trusted_stream::TrustedStream;
use crate::runtime::lock::{PlainLock, lock};

/// Whether connections are encrypted. It must be the same on all nodes.
#[derive(Clone, Debug)]
pub enum Security {
    /// Connections are not encrypted. Anyone who can reach a node can read, write, and pretend to
    /// be any node. Use this only on a machine or a network that nobody else uses. The node logs
    /// this when it starts.
    Open,
    /// Connections are encrypted, and both sides prove their identity.
    Tls(Tls),
}

/// This node's certificate and key, and the authority that it trusts. Clones share them, so
/// [`Tls::reload`] reaches a running node.
#[derive(Clone)]
pub struct Tls(Arc<PlainLock<TlsState>>);

struct TlsState {
    /// Each open connection follows the changes.
    credentials: watch::Sender<Arc<Credentials>>,
    /// The names of the nodes that were started with these files. New files must have them too.
    names: BTreeSet<String>,
}

/// The name that a node's certificate must have.
#[must_use]
pub fn certificate_name(cluster: &ClusterId, id: NodeId) -> String {
    format!("node-{id}.{cluster}.quorate")
}

/// Why the certificate files are unusable.
#[derive(Clone, PartialEq, Eq, Debug, Error)]
pub enum TlsError {
    /// A file is not valid PEM, or does not contain what it should.
    #[error("cannot read the {file}, which must be in the PEM format: {error}")]
    Pem {
        /// The purpose of the file.
        file: &'static str,
        /// What is wrong with the file. It never quotes the file.
        error: String,
    },
    /// The files do not match each other, or peers would refuse the certificate: for its authority, its
    /// dates or its usage.
    #[error("the certificate is unusable: {0}")]
    Mismatch(String),
    /// The certificate belongs to another node.
    #[error(
        "this node's certificate does not have the name {0}: create a certificate with this name"
    )]
    OtherNode(String),
}

impl Tls {
    /// Reads the certificates from PEM files: those of the authority, this node's chain with its
    /// own certificate first, and this node's private key. The file of the authority may also hold revocation
    /// lists. See [`pem`](super::pem) for the text that a file may have.
    ///
    /// # Errors
    /// A file is unreadable, or the files do not match each other.
    pub fn from_pem(authority: &[u8], chain: &[u8], key: &[u8]) -> Result<Tls, TlsError> {
        let credentials = Credentials::from_pem(Trust::from_pem(authority)?.into(), chain, key)?;
        let credentials = watch::Sender::new(Arc::new(credentials));
        Ok(Tls(Arc::new(PlainLock::new(TlsState { credentials, names: BTreeSet::new() }))))
    }

    /// Replaces the files of [`Tls::from_pem`] while the node runs: first [the authority](Tls::reload_authority),
    /// and then [the certificate](Tls::reload_certificate).
    ///
    /// # Errors
    /// The node could not start with these files. It keeps its old certificate and key then. A valid file of the
    /// authority counts all the same.
    pub fn reload(&self, authority: &[u8], chain: &[u8], key: &[u8]) -> Result<(), TlsError> {
        self.reload_authority(authority)?;
        self.reload_certificate(chain, key)
    }

    /// Replaces the authorities and the revocation lists. An open connection of a node or an operator closes if
    /// the other side's certificate is not trusted any more. The other connections stay.
    ///
    /// # Errors
    /// The file is unusable. The node keeps the old one then.
    pub fn reload_authority(&self, authority: &[u8]) -> Result<(), TlsError> {
        let trust = Trust::from_pem(authority)?;

        let state = lock(&self.0);
        let credentials = state.credentials.borrow().with_trust(trust)?;
        state.credentials.send_replace(Arc::new(credentials));
        Ok(())
    }

    /// Replaces this node's certificate and key, for new connections.
    ///
    /// # Errors
    /// The node could not start with these files. It keeps the old ones then.
    pub fn reload_certificate(&self, chain: &[u8], key: &[u8]) -> Result<(), TlsError> {
        let state = lock(&self.0);
        let trust = Arc::clone(&state.credentials.borrow().trust);

        let credentials = Credentials::from_pem(trust, chain, key)?;
        state.names.iter().try_for_each(|name| credentials.verify(name))?;
        state.credentials.send_replace(Arc::new(credentials));
        Ok(())
    }

    /// The certificates in the file of the authority, in their order.
    #[must_use]
    pub fn authorities(&self) -> Vec<CertificateDer<'static>> {
        self.credentials().0.trust.certificates.clone()
    }

    /// When the certificate or an intermediate one expires. `None` if the authority has not signed it.
    #[must_use]
    pub fn expires(&self) -> Option<SystemTime> {
        self.validity().map(|validity| validity.end)
    }

    pub(super) fn validity(&self) -> Option<Range<SystemTime>> {
        self.credentials().0.validity.clone()
    }

    /// The present credentials, and the reloads after them.
    fn credentials(&self) -> (Arc<Credentials>, watch::Receiver<Arc<Credentials>>) {
        let mut reloads = lock(&self.0).credentials.subscribe();
        let present = Arc::clone(&reloads.borrow_and_update());
        (present, reloads)
    }

    /// Checks that peers will accept this certificate from the node `id`, and holds later files to that.
    pub(crate) fn claim(&self, cluster: &ClusterId, id: NodeId) -> Result<(), TlsError> {
        let name = certificate_name(cluster, id);
        let mut state = lock(&self.0);
        state.credentials.borrow().verify(&name)?;
        state.names.insert(name);
        Ok(())
    }

    /// Connects to the node, and checks that its certificate belongs to it.
    pub(crate) async fn connect(
        &self,
        stream: TcpStream,
        cluster: &ClusterId,
        id: NodeId,
    ) -> io::Result<TrustedStream> {
        let name = ServerName::try_from(certificate_name(cluster, id)).map_err(io::Error::other)?;
        let (credentials, reloads) = self.credentials();
        let stream = credentials.connector.connect(name, stream).await?;
        let stream = TrustedStream::new(stream.into(), reloads);

        // rustls also accepts a wildcard.
        match stream.shown() {
            Some(shown) if proves(shown, cluster, id) => Ok(stream),
            _ => {
                Err(io::Error::other(Error::InvalidCertificate(CertificateError::NotValidForName)))
            }
        }
    }

    /// Accepts a connection from a client whose certificate the authority has signed. If that
    /// fails, the stream is returned: the client was sent the reason, and needs a moment to read
    /// it.
    pub(crate) async fn accept(
        &self,
        stream: TcpStream,
    ) -> Result<TrustedStream, (io::Error, TcpStream)> {
        let (credentials, reloads) = self.credentials();
        let stream = credentials.acceptor.accept(stream).into_fallible().await?;
        Ok(TrustedStream::new(stream.into(), reloads))
    }
}

impl fmt::Debug for Tls {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Tls").finish_non_exhaustive()
    }
}

/// Whether the other side's certificate belongs to the node `id`.
pub(crate) fn proves(certificate: &CertificateDer<'_>, cluster: &ClusterId, id: NodeId) -> bool {
    has_name(certificate, &certificate_name(cluster, id))
}

/// Why an encrypted connection failed.
#[derive(Clone, PartialEq, Eq, Debug, Error)]
pub enum TlsFault {
    /// The authority of this node has not signed the other side's certificate.
    #[error(
        "TLS: the other side's certificate is not signed by this node's authority: use one authority for \
         all nodes"
    )]
    ForeignAuthority,
    /// The other side's certificate has expired, or is not valid yet.
    #[error(
        "TLS: the other side's certificate has expired, or is not valid yet: renew it, or set the clocks"
    )]
    Expired,
    /// A revocation list of this node names the other side's certificate.
    #[error(
        "TLS: the other side's certificate is revoked: remove that node, or give it a new key and certificate"
    )]
    Revoked,
    /// The other side's certificate belongs to another node.
    #[error(
        "TLS: the certificate belongs to another node than expected: check the address and the certificate"
    )]
    OtherNode,
    /// The other side showed no certificate.
    #[error("TLS: the other side has no certificate: check which program connects")]
    NoCertificate,
    /// The other side refuses this node's certificate.
    #[error("TLS: the other side refuses this node's certificate: {0}")]
    OwnRefused(&'static str),
    /// The other side does not speak TLS.
    #[error("TLS: the other side does not use TLS: use TLS on all nodes or on none")]
    NotSpoken,
    /// Any other TLS error.
    #[error("TLS: {0}")]
    Other(String),
}

impl TlsFault {
    /// The TLS error inside an I/O error, if there is one.
    pub(crate) fn of_io(error: &io::Error) -> Option<TlsFault> {
        let error = error.get_ref()?.downcast_ref::<Error>()?;
        Some(match error {
            Error::InvalidCertificate(why) => match why {
                CertificateError::UnknownIssuer | CertificateError::BadSignature => {
                    TlsFault::ForeignAuthority
                }
                CertificateError::Expired
                | CertificateError::ExpiredContext { .. }
                | CertificateError::NotValidYet
                | CertificateError::NotValidYetContext { .. } => TlsFault::Expired,
                CertificateError::Revoked => TlsFault::Revoked,
                CertificateError::NotValidForName
                | CertificateError::NotValidForNameContext { .. } => TlsFault::OtherNode,
                _ => TlsFault::Other(error.to_string()),
            },
            Error::NoCertificatesPresented => TlsFault::NoCertificate,
            Error::InvalidMessage(_) => TlsFault::NotSpoken,
            Error::AlertReceived(alert) => match alert {
                AlertDescription::UnknownCA | AlertDescription::DecryptError => {
                    TlsFault::OwnRefused("it is not signed by the other side's authority")
                }
                AlertDescription::CertificateExpired => {
                    TlsFault::OwnRefused("it has expired, or is not valid yet")
                }
                AlertDescription::CertificateRevoked => TlsFault::OwnRefused("it is revoked"),
                AlertDescription::BadCertificate => {
                    TlsFault::OwnRefused("it belongs to another node, or is damaged")
                }
                AlertDescription::CertificateRequired => TlsFault::OwnRefused("none was sent"),
                _ => TlsFault::Other(error.to_string()),
            },
            _ => TlsFault::Other(error.to_string()),
        })
    }
}
