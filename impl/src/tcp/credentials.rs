//! Reads a node's certificate, key and authority, and verifies them as its peers will.

use std::fmt;
use std::ops::Range;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use tokio_rustls::rustls::client::Resumption;
use tokio_rustls::rustls::crypto::CryptoProvider;
use tokio_rustls::rustls::pki_types::{CertificateDer, UnixTime};
use tokio_rustls::rustls::server::{NoServerSessionStorage, WebPkiClientVerifier};
use tokio_rustls::rustls::version::TLS13;
use tokio_rustls::rustls::{ClientConfig, RootCertStore, ServerConfig};
use tokio_rustls::{TlsAcceptor, TlsConnector};
use webpki::{EndEntityCert, KeyUsage};

use super::pem::{authorities, certificate_chain, private_key};
use super::tls::TlsError;

pub(super) struct Credentials {
    pub(super) connector: TlsConnector,
    pub(super) acceptor: TlsAcceptor,
    /// When the whole chain is valid. `None` if it never is.
    pub(super) validity: Option<Range<SystemTime>>,
    chain: Chain,
}

/// The own certificate and its intermediate ones, with the trusted authorities.
struct Chain {
    certificates: Vec<CertificateDer<'static>>,
    roots: Arc<RootCertStore>,
}

impl Credentials {
    pub(super) fn from_pem(authority: &[u8], chain: &[u8], key: &[u8]) -> Result<Self, TlsError> {
        let roots = Arc::new(authorities(authority)?);
        let certificates = certificate_chain(chain)?;
        let key = private_key(key)?;
        let provider = Arc::new(provider());

        let verifier =
            WebPkiClientVerifier::builder_with_provider(Arc::clone(&roots), Arc::clone(&provider));
        let mut server = ServerConfig::builder_with_provider(Arc::clone(&provider))
            .with_protocol_versions(&[&TLS13])
            .map_err(mismatch)?
            .with_client_cert_verifier(verifier.build().map_err(mismatch)?)
            .with_single_cert(certificates.clone(), key.clone_key())
            .map_err(mismatch)?;
        server.session_storage = Arc::new(NoServerSessionStorage {});
        server.send_tls13_tickets = 0;

        let mut client = ClientConfig::builder_with_provider(provider)
            .with_protocol_versions(&[&TLS13])
            .map_err(mismatch)?
            .with_root_certificates(Arc::clone(&roots))
            .with_client_auth_cert(certificates.clone(), key)
            .map_err(mismatch)?;
        client.resumption = Resumption::disabled();

        let chain = Chain { certificates, roots };
        Ok(Credentials {
            connector: TlsConnector::from(Arc::new(client)),
            acceptor: TlsAcceptor::from(Arc::new(server)),
            validity: chain.validity(),
            chain,
        })
    }

    /// Checks that a peer with the same authority accepts the certificate now, under this name.
    pub(super) fn verify(&self, name: &str) -> Result<(), TlsError> {
        if !has_name(&self.chain.certificates[0], name) {
            return Err(TlsError::OtherNode(name.to_owned()));
        }

        let now = UnixTime::now();
        for usage in [KeyUsage::server_auth(), KeyUsage::client_auth()] {
            self.chain
                .verify(now, usage)
                .map_err(|error| TlsError::Mismatch(explain(error, now)))?;
        }
        Ok(())
    }
}

/// Says why peers refuse the certificate, and what to do.
fn explain(error: webpki::Error, now: UnixTime) -> String {
    match error {
        webpki::Error::CertExpired { not_after, .. } => {
            let hours = hours_between(not_after, now);
            format!("it expired up to {hours} h ago. Renew it, or set the clock")
        }
        webpki::Error::CertNotValidYet { not_before, .. } => {
            let hours = hours_between(now, not_before);
            format!("it is not valid yet, for up to {hours} h. Wait, or set the clock")
        }
        webpki::Error::RequiredEkuNotFoundContext(_) => {
            "its extended key usage must allow both serverAuth and clientAuth".to_owned()
        }
        webpki::Error::UnknownIssuer | webpki::Error::InvalidSignatureForPublicKey => {
            "the authority has not signed it. Use the right authority, or append the intermediate \
             certificates"
                .to_owned()
        }
        other => format!("peers would refuse it with the error {other}"),
    }
}

fn hours_between(from: UnixTime, to: UnixTime) -> u64 {
    to.as_secs().saturating_sub(from.as_secs()).div_ceil(3600)
}

impl Chain {
    fn verify(&self, at: UnixTime, usage: KeyUsage) -> Result<(), webpki::Error> {
        let own = EndEntityCert::try_from(&self.certificates[0])?;
        let intermediates = &self.certificates[1..];
        let algorithms = provider().signature_verification_algorithms.all;
        own.verify_for_usage(algorithms, &self.roots.roots, intermediates, at, usage, None, None)
            .map(drop)
    }

    /// The verifier tells a date only when that date is violated. So this starts at each end of time, and
    /// follows the errors.
    fn validity(&self) -> Option<Range<SystemTime>> {
        Some(self.nearest_valid(0)?..self.nearest_valid(u64::MAX)?)
    }

    /// The moment of the chain's validity that is nearest to this Unix time.
    fn nearest_valid(&self, seconds: u64) -> Option<SystemTime> {
        let mut at = UnixTime::since_unix_epoch(Duration::from_secs(seconds));
        for _ in 0..=self.certificates.len() {
            at = match self.verify(at, KeyUsage::client_auth()) {
                Ok(()) => {
                    return SystemTime::UNIX_EPOCH.checked_add(Duration::from_secs(at.as_secs()));
                }
                Err(webpki::Error::CertExpired { not_after, .. }) => not_after,
                Err(webpki::Error::CertNotValidYet { not_before, .. }) => not_before,
                Err(_) => break,
            };
        }
        None
    }
}

/// Whether a certificate has exactly this DNS subject alternative name. A wildcard would let one key stand
/// for every node, and for the operator.
pub(super) fn has_name(certificate: &CertificateDer<'_>, name: &str) -> bool {
    let certificate = EndEntityCert::try_from(certificate);
    certificate.is_ok_and(|it| it.valid_dns_names().any(|found| found.eq_ignore_ascii_case(name)))
}

/// Newer versions of rustls call it deprecated, because it has no post-quantum algorithms. The provider that
/// has them needs more than a C compiler.
#[allow(deprecated)]
fn provider() -> CryptoProvider {
    tokio_rustls::rustls::crypto::ring::default_provider()
}

fn mismatch(error: impl fmt::Display) -> TlsError {
    TlsError::Mismatch(format!("it does not match its key or the authority: {error}"))
}
