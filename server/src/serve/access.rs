//! The password and the certificate of the port for Redis clients.

use std::path::{Path, PathBuf};
use std::sync::{Arc, PoisonError, RwLock};

use clap::Args;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::rustls::pki_types::CertificateDer;
use tokio_rustls::rustls::{ServerConfig, crypto};
use tracing::{info, warn};

use super::certificate;
use super::password_file::PasswordSource;
use super::passwords::Passwords;
use crate::CommandError;

/// Who may connect as a Redis client.
#[derive(Args, Clone, Default, Debug)]
pub(crate) struct AccessFiles {
    #[command(flatten)]
    pub(super) password: PasswordSource,
    /// The certificate chain for Redis clients, which then must use TLS (rediss://)
    #[arg(long, requires = "clients_key", value_name = "FILE")]
    clients_certificate: Option<PathBuf>,
    /// The private key of that certificate
    #[arg(long, requires = "clients_certificate", value_name = "FILE")]
    clients_key: Option<PathBuf>,
}

/// What the files held when they were last read.
pub(crate) struct ClientAccess {
    passwords: Option<Passwords>,
    tls: RwLock<Option<Arc<ClientTls>>>,
}

struct ClientTls {
    acceptor: TlsAcceptor,
    /// The first certificate of the chain. Clients may know another way to their authority than the rest.
    own: CertificateDer<'static>,
    /// When the chain expires, as a Unix time.
    expires: Option<u64>,
}

impl ClientAccess {
    pub(crate) fn open(files: &AccessFiles) -> Result<ClientAccess, CommandError> {
        let passwords = Passwords::open(&files.password)?;
        let tls = files.tls().map(|(chain, key)| read_tls(chain, key)).transpose()?;
        Ok(ClientAccess { passwords, tls: RwLock::new(tls.map(Arc::new)) })
    }

    /// Reloads the password and the certificate, each whatever becomes of the other. Logs both outcomes.
    pub(crate) fn reload(&self, files: &AccessFiles) {
        if let Some(passwords) = &self.passwords {
            passwords.reload(&files.password);
        }
        if let Some((chain, key)) = files.tls()
            && let Err(error) = self.reload_certificate(chain, key)
        {
            warn!(%error, "cannot reload the certificate for clients, so the old one stays");
        }
    }

    fn reload_certificate(&self, chain: &Path, key: &Path) -> Result<(), CommandError> {
        let read = read_tls(chain, key)?;
        if self.certificate().is_some_and(|old| old.is_valid()) && !read.is_valid() {
            warn!("the old certificate for clients stays, because it is still valid");
            return Ok(());
        }

        *self.tls.write().unwrap_or_else(PoisonError::into_inner) = Some(Arc::new(read));
        info!(
            "reloaded the certificate for clients from {} and {}",
            chain.display(),
            key.display()
        );
        Ok(())
    }

    pub(crate) fn passwords(&self) -> Option<&Passwords> {
        self.passwords.as_ref()
    }

    pub(super) fn has_password(&self) -> bool {
        self.passwords.is_some()
    }

    pub(super) fn tls(&self) -> Option<TlsAcceptor> {
        self.certificate().map(|tls| tls.acceptor.clone())
    }

    pub(crate) fn certificate_expires(&self) -> Option<u64> {
        self.certificate()?.expires
    }

    fn certificate(&self) -> Option<Arc<ClientTls>> {
        self.tls.read().unwrap_or_else(PoisonError::into_inner).clone()
    }
}

impl ClientTls {
    fn is_valid(&self) -> bool {
        certificate::wrong_date(&self.own).is_none()
    }
}

impl AccessFiles {
    pub(crate) fn is_empty(&self) -> bool {
        self.password.password_file.is_none() && !self.has_certificate()
    }

    pub(super) fn has_certificate(&self) -> bool {
        self.tls().is_some()
    }

    /// The files of the chain and the key.
    fn tls(&self) -> Option<(&Path, &Path)> {
        self.clients_certificate.as_deref().zip(self.clients_key.as_deref())
    }
}

/// A wrong date is no error: the cluster needs this node, and some clients verify no certificate.
fn read_tls(chain: &Path, key: &Path) -> Result<ClientTls, CommandError> {
    let certificates = certificate::read_chain(chain)?;

    let own = certificates[0].clone();
    let expires = certificate::expiry(&certificates);
    if let Some(why) = certificate::wrong_date(&own) {
        warn!("clients would refuse the --clients-certificate {}: {why}", chain.display());
    }

    let private = certificate::read_key(key)?;

    #[allow(deprecated, reason = "docs/internals/dependencies.md says why TLS stays with ring")]
    let builder = ServerConfig::builder_with_provider(Arc::new(crypto::ring::default_provider()));
    let config = builder.with_safe_default_protocol_versions()?.with_no_client_auth();
    let config = config.with_single_cert(certificates, private).map_err(|error| {
        format!("cannot use {} with {}: {error}", chain.display(), key.display())
    })?;
    Ok(ClientTls { acceptor: Arc::new(config).into(), own, expires })
}
