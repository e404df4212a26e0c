//! The password and the certificate of the port for Redis clients.

use std::net::SocketAddr;
use std::os::unix::ffi::OsStringExt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, PoisonError, RwLock};

use clap::Args;
use quorate::tcp::tls::separate_pem;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::rustls::pki_types::pem::{self, PemObject};
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer};
use tokio_rustls::rustls::{ServerConfig, crypto};
use tracing::{info, warn, warn_span};

use super::certificate;
use crate::CommandError;
use crate::secrets::{read_pem, read_secret};
use crate::settings::WrongSetting;

/// The password has no flag, because every user of the machine can read a command line.
const VARIABLE: &str = "QUORATE_PASSWORD";
const LONGEST_PASSWORD: usize = 1 << 10;
/// The old password and the new one, during a change.
const MOST_PASSWORDS: usize = 2;

/// Who may connect as a Redis client.
#[derive(Args, Clone, Default, Debug)]
pub(crate) struct AccessFiles {
    /// A file with the password for Redis clients. During a change, a second line has the other password.
    /// Without the file, the variable QUORATE_PASSWORD counts
    #[arg(long, value_name = "FILE")]
    password_file: Option<PathBuf>,
    /// The certificate chain for Redis clients, which then must use TLS (rediss://)
    #[arg(long, requires = "clients_key", value_name = "FILE")]
    clients_certificate: Option<PathBuf>,
    /// The private key of that certificate
    #[arg(long, requires = "clients_certificate", value_name = "FILE")]
    clients_key: Option<PathBuf>,
}

/// What the files held when they were last read.
pub(crate) struct ClientAccess(RwLock<ClientCredentials>);

#[derive(Clone)]
struct ClientCredentials {
    /// Only digests are kept, whose comparison takes constant time: of each password, with and without the spaces
    /// around it.
    password: Option<Arc<[blake3::Hash]>>,
    tls: Option<Arc<ClientTls>>,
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
        Ok(ClientAccess(RwLock::new(files.read()?)))
    }

    /// Logs the names of the files that now count.
    /// Clients that are connected stay. After an error, the old password and certificate stay too.
    pub(crate) fn reload(&self, files: &AccessFiles) -> Result<(), CommandError> {
        let mut read = files.read()?;
        let old = self.now();
        let keeps_certificate = old.has_valid_certificate() && !read.has_valid_certificate();
        if keeps_certificate {
            warn!("the old certificate for clients stays, because it is still valid");
            read.tls = old.tls;
        }

        *self.0.write().unwrap_or_else(PoisonError::into_inner) = read;

        if let Some(file) = &files.password_file {
            info!("reloaded the password from {}", file.display());
        }
        if let (Some(chain), Some(key)) = (&files.clients_certificate, &files.clients_key)
            && !keeps_certificate
        {
            info!(
                "reloaded the certificate for clients from {} and {}",
                chain.display(),
                key.display()
            );
        }
        Ok(())
    }

    /// Says what a port that other machines reach lacks.
    pub(crate) fn warn_if_open(&self, clients: SocketAddr) {
        if !self.has_password() {
            warn!(%clients, "clients need no password, so everybody who reaches this address can read and write: use --password-file");
        } else if self.tls().is_none() {
            warn!(%clients, "clients send the password unencrypted: use --clients-certificate and --clients-key");
        }
    }

    pub(super) fn has_password(&self) -> bool {
        self.now().password.is_some()
    }

    /// As in Redis, there is one user. Without a password, that user may give any.
    pub(super) fn admits(&self, user: &[u8], password: &[u8]) -> bool {
        let is_right = |known: Arc<[blake3::Hash]>| {
            password.len() <= LONGEST_PASSWORD && known.contains(&blake3::hash(password))
        };
        self.now().password.is_none_or(is_right) && user == b"default"
    }

    pub(super) fn tls(&self) -> Option<TlsAcceptor> {
        self.now().tls.map(|tls| tls.acceptor.clone())
    }

    pub(crate) fn certificate_expires(&self) -> Option<u64> {
        self.now().tls?.expires
    }

    fn now(&self) -> ClientCredentials {
        self.0.read().unwrap_or_else(PoisonError::into_inner).clone()
    }
}

impl ClientCredentials {
    fn has_valid_certificate(&self) -> bool {
        self.tls.as_ref().is_some_and(|tls| certificate::wrong_date(&tls.own).is_none())
    }
}

impl AccessFiles {
    pub(crate) fn is_empty(&self) -> bool {
        self.password_file.is_none() && self.clients_certificate.is_none()
    }

    fn read(&self) -> Result<ClientCredentials, CommandError> {
        let password = self.read_password()?;
        let tls = match (&self.clients_certificate, &self.clients_key) {
            (Some(chain), Some(key)) => Some(Arc::new(read_tls(chain, key)?)),
            _ => None,
        };
        Ok(ClientCredentials { password, tls })
    }

    fn read_password(&self) -> Result<Option<Arc<[blake3::Hash]>>, CommandError> {
        if let Some(file) = &self.password_file {
            let text = read_secret("password", file)?;
            return Ok(Some(digests(&text, &file.to_string_lossy())?));
        }

        let Some(text) = std::env::var_os(VARIABLE) else { return Ok(None) };
        Ok(Some(digests(&text.into_vec(), VARIABLE).map_err(WrongSetting)?))
    }
}

/// The digests of the passwords in this text, without what editors add. No error shows the text.
fn digests(text: &[u8], source: &str) -> Result<Arc<[blake3::Hash]>, String> {
    let text = text.strip_prefix("\u{feff}".as_bytes()).unwrap_or(text);
    let mut passwords: Vec<&[u8]> = text.split(|byte| b"\r\n".contains(byte)).collect();

    // Release 5 accepts a password that consists of spaces.
    let has_word = !text.trim_ascii().is_empty();
    passwords.retain(|line| !line.is_empty());
    if has_word {
        passwords.retain(|line| !line.trim_ascii().is_empty());
    }

    let is_valid = |password: &&[u8]| password.len() <= LONGEST_PASSWORD && !password.contains(&0);
    if !(1..=MOST_PASSWORDS).contains(&passwords.len()) || !passwords.iter().all(is_valid) {
        return Err(format!(
            "{source} holds no valid password: write one line of 1 to {LONGEST_PASSWORD} bytes in UTF-8, \
             or two such lines during a change"
        ));
    }
    if passwords.len() > 1 {
        warn!(
            source,
            "each of the two lines is a password: remove the old one once no client uses it"
        );
    }

    let mut digests = Vec::new();
    for password in passwords {
        let trimmed = if has_word { password.trim_ascii() } else { password };
        if trimmed != password {
            warn!(
                source,
                "the password begins or ends with a space, so clients may give it with or without that"
            );
        }
        digests.extend([password, trimmed].map(blake3::hash));
    }
    Ok(digests.into())
}

/// A wrong date is no error: the cluster needs this node, and some clients verify no certificate.
fn read_tls(chain: &Path, key: &Path) -> Result<ClientTls, CommandError> {
    let certificates = read_chain(chain)?;

    let own = certificates[0].clone();
    let expires = certificate::expiry(&certificates);
    if let Some(why) = certificate::wrong_date(&own) {
        warn!("clients would refuse the --clients-certificate {}: {why}", chain.display());
    }

    let private = read_key(key)?;

    #[allow(deprecated, reason = "docs/internals/dependencies.md says why TLS stays with ring")]
    let builder = ServerConfig::builder_with_provider(Arc::new(crypto::ring::default_provider()));
    let config = builder.with_safe_default_protocol_versions()?.with_no_client_auth();
    let config = config.with_single_cert(certificates, private).map_err(|error| {
        format!("cannot use {} with {}: {error}", chain.display(), key.display())
    })?;
    Ok(ClientTls { acceptor: Arc::new(config).into(), own, expires })
}

/// Returns at least one certificate.
fn read_chain(file: &Path) -> Result<Vec<CertificateDer<'static>>, String> {
    let text = read_separated("--clients-certificate", file)?;
    let chain: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(&text).collect();

    let chain = chain.map_err(|_| damaged(file))?;
    if chain.is_empty() {
        return Err(format!("{} holds no certificate in the PEM format", file.display()));
    }

    for (number, certificate) in (1..).zip(&chain) {
        // No error, because some clients ignore a certificate that they do not need.
        if webpki::anchor_from_trusted_cert(certificate).is_err() {
            warn!(
                "certificate {number} in {} is damaged or unsupported: copy it again, or replace it",
                file.display()
            );
        }
    }
    Ok(chain)
}

fn read_key(file: &Path) -> Result<PrivateKeyDer<'static>, String> {
    let text = read_separated("--clients-key", file)?;

    PrivateKeyDer::from_pem_slice(&text).map_err(|error| match error {
        pem::Error::NoItemsFound => {
            format!("{} holds no unencrypted private key in the PEM format", file.display())
        }
        // The older form of an encrypted key has headers, which are no base64.
        pem::Error::Base64Decode(_) => {
            format!("{} is damaged or encrypted: give a whole, unencrypted key", file.display())
        }
        _ => damaged(file),
    })
}

/// A PEM file as rustls needs it. A warning about a skipped part names the file.
fn read_separated(flag: &str, file: &Path) -> Result<Vec<u8>, String> {
    let text = read_pem(flag, file)?;
    Ok(warn_span!("reading", file = %file.display()).in_scope(|| separate_pem(&text)))
}

/// The parser's own errors quote the file, which may hold a private key.
fn damaged(file: &Path) -> String {
    format!("{} is damaged or truncated: copy it again, with its line ends", file.display())
}
