//! Reads a node's certificate, key and authority, and verifies them as its peers will.

use std::fmt;
use std::ops::Range;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use tokio_rustls::rustls::client::danger::ServerCertVerifier;
use tokio_rustls::rustls::client::{Resumption, WebPkiServerVerifier};
use tokio_rustls::rustls::crypto::CryptoProvider;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer, UnixTime};
use tokio_rustls::rustls::server::{NoServerSessionStorage, WebPkiClientVerifier};
use tokio_rustls::rustls::version::TLS13;
use tokio_rustls::rustls::{
    ClientConfig, ConfigBuilder, ConfigSide, ServerConfig, WantsVerifier, WantsVersions,
};
use tokio_rustls::{TlsAcceptor, TlsConnector};
use webpki::{EndEntityCert, KeyUsage};

use super::pem::{certificate_chain, private_key};
use super::tls::TlsError;
use super::trust::Trust;
use super::verifier::RevokingVerifier;

pub(super) struct Credentials {
    pub(super) connector: TlsConnector,
    pub(super) acceptor: TlsAcceptor,
    pub(super) trust: Arc<Trust>,
    /// When the whole chain is valid. `None` if it never is.
    pub(super) validity: Option<Range<SystemTime>>,
    /// The own certificate and its intermediate ones.
    chain: Vec<CertificateDer<'static>>,
    key: PrivateKeyDer<'static>,
}

impl Credentials {
    pub(super) fn from_pem(trust: Arc<Trust>, chain: &[u8], key: &[u8]) -> Result<Self, TlsError> {
        Credentials::new(trust, certificate_chain(chain)?, private_key(key)?)
    }

    /// The same certificate under other authorities. Its dates stay known, even if none of them has signed it.
    pub(super) fn with_trust(&self, trust: Trust) -> Result<Self, TlsError> {
        let mut changed = Credentials::new(trust.into(), self.chain.clone(), self.key.clone_key())?;
        changed.validity = changed.validity.take().or_else(|| self.validity.clone());
        Ok(changed)
    }

    fn new(
        trust: Arc<Trust>,
        chain: Vec<CertificateDer<'static>>,
        key: PrivateKeyDer<'static>,
    ) -> Result<Self, TlsError> {
        let mut credentials = Credentials {
            connector: connector(&trust, &chain, &key)?,
            acceptor: acceptor(&trust, &chain, &key)?,
            trust,
            validity: None,
            chain,
            key,
        };
        credentials.validity = credentials.find_validity();
        Ok(credentials)
    }

    /// Checks that a peer with the same authority accepts the certificate now, under this name.
    pub(super) fn verify(&self, name: &str) -> Result<(), TlsError> {
        if !has_name(&self.chain[0], name) {
            return Err(TlsError::OtherNode(name.to_owned()));
        }

        let now = UnixTime::now();
        for usage in [KeyUsage::server_auth(), KeyUsage::client_auth()] {
            self.verify_at(now, usage).map_err(|error| TlsError::Mismatch(explain(error, now)))?;
        }
        Ok(())
    }

    fn verify_at(&self, at: UnixTime, usage: KeyUsage) -> Result<(), webpki::Error> {
        self.trust.verify(&self.chain[0], &self.chain[1..], at, usage)
    }

    /// The verifier tells a date only when that date is violated. So this starts at each end of time, and
    /// follows the errors.
    fn find_validity(&self) -> Option<Range<SystemTime>> {
        Some(self.nearest_valid(0)?..self.nearest_valid(u64::MAX)?)
    }

    /// The moment of the chain's validity that is nearest to this Unix time.
    fn nearest_valid(&self, seconds: u64) -> Option<SystemTime> {
        let mut at = UnixTime::since_unix_epoch(Duration::from_secs(seconds));
        for _ in 0..=self.chain.len() {
            at = match self.verify_at(at, KeyUsage::client_auth()) {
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

fn acceptor(
    trust: &Arc<Trust>,
    chain: &[CertificateDer<'static>],
    key: &PrivateKeyDer<'static>,
) -> Result<TlsAcceptor, TlsError> {
    let usual =
        WebPkiClientVerifier::builder_with_provider(Arc::clone(&trust.roots), provider().into());
    let verifier =
        RevokingVerifier { usual: usual.build().map_err(mismatch)?, trust: Arc::clone(trust) };

    let mut server = only_tls_13(ServerConfig::builder_with_provider)?
        .with_client_cert_verifier(Arc::new(verifier))
        .with_single_cert(chain.to_vec(), key.clone_key())
        .map_err(mismatch)?;
    server.session_storage = Arc::new(NoServerSessionStorage {});
    server.send_tls13_tickets = 0;
    Ok(Arc::new(server).into())
}

fn connector(
    trust: &Arc<Trust>,
    chain: &[CertificateDer<'static>],
    key: &PrivateKeyDer<'static>,
) -> Result<TlsConnector, TlsError> {
    let usual =
        WebPkiServerVerifier::builder_with_provider(Arc::clone(&trust.roots), provider().into());
    let usual: Arc<dyn ServerCertVerifier> = usual.build().map_err(mismatch)?;

    let mut client = only_tls_13(ClientConfig::builder_with_provider)?
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(RevokingVerifier {
            usual,
            trust: Arc::clone(trust),
        }))
        .with_client_auth_cert(chain.to_vec(), key.clone_key())
        .map_err(mismatch)?;
    client.resumption = Resumption::disabled();
    Ok(Arc::new(client).into())
}

/// Begins the configuration of either side.
fn only_tls_13<S: ConfigSide>(
    begin: fn(Arc<CryptoProvider>) -> ConfigBuilder<S, WantsVersions>,
) -> Result<ConfigBuilder<S, WantsVerifier>, TlsError> {
    begin(provider().into()).with_protocol_versions(&[&TLS13]).map_err(mismatch)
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
        webpki::Error::CertRevoked => {
            "a list in the file of the authority revokes it. Use a new key and certificate"
                .to_owned()
        }
        other => format!("peers would refuse it with the error {other}"),
    }
}

fn hours_between(from: UnixTime, to: UnixTime) -> u64 {
    to.as_secs().saturating_sub(from.as_secs()).div_ceil(3600)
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
pub(super) fn provider() -> CryptoProvider {
    tokio_rustls::rustls::crypto::ring::default_provider()
}

fn mismatch(error: impl fmt::Display) -> TlsError {
    TlsError::Mismatch(format!("it does not match its key or the authority: {error}"))
}
