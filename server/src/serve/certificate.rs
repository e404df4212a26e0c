//! Reads the certificate and the key for clients, and the dates of certificates.

use std::path::Path;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use quorate::tcp::{Security, TlsError, pem};
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer, UnixTime};
use tracing::{warn, warn_span};
use webpki::{EndEntityCert, Error, KeyUsage};

use crate::secrets::read_secret;

/// Returns at least one certificate.
pub(super) fn read_chain(file: &Path) -> Result<Vec<CertificateDer<'static>>, String> {
    read_pem("--clients-certificate", file, pem::certificate_chain)
}

pub(super) fn read_key(file: &Path) -> Result<PrivateKeyDer<'static>, String> {
    read_pem("--clients-key", file, pem::private_key)
}

/// Adds the file's name to errors and warnings.
fn read_pem<T>(
    flag: &str,
    file: &Path,
    parse: fn(&[u8]) -> Result<T, TlsError>,
) -> Result<T, String> {
    let bytes = read_secret(flag, file)?;
    let parsed = warn_span!("reading", file = %file.display()).in_scope(|| parse(&bytes));
    parsed.map_err(|error| format!("{flag} {}: {error}", file.display()))
}

/// When the first of the authority's certificates expires, as a Unix time. Clones share it.
#[derive(Clone, Default)]
pub(crate) struct AuthorityExpiry(Arc<Mutex<Option<u64>>>);

impl AuthorityExpiry {
    /// Takes the dates from the authority's file. Nodes trust an authority whatever its dates, so a wrong one
    /// stops no node.
    pub(crate) fn read(&self, security: &Security) {
        let Security::Tls(tls) = security else { return };

        let all = tls.authorities();
        for (number, certificate) in (1..).zip(&all) {
            if let Some(why) = wrong_date(certificate) {
                warn!(
                    "nodes accept certificate {number} in --authority, which other programs refuse: {why}"
                );
            }
        }
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) = expiry(&all);
    }

    pub(super) fn get(&self) -> Option<u64> {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// When the first of these certificates expires, as a Unix time.
pub(super) fn expiry(chain: &[CertificateDer<'_>]) -> Option<u64> {
    chain.iter().filter_map(end).min()
}

/// Why the certificate is not valid now, if its dates are the reason.
pub(super) fn wrong_date(certificate: &CertificateDer<'_>) -> Option<String> {
    let now = UnixTime::now();
    let hours = |time: UnixTime| time.as_secs().abs_diff(now.as_secs()).div_ceil(3_600);
    match objection(certificate, now)? {
        Error::CertExpired { not_after, .. } => {
            Some(format!("it expired up to {} h ago. Renew it, or set the clock", hours(not_after)))
        }
        Error::CertNotValidYet { not_before, .. } => Some(format!(
            "it is not valid yet, for up to {} h. Wait, or set the clock",
            hours(not_before)
        )),
        _ => None,
    }
}

/// The verifier names the last valid date only in an error, so this asks it about the end of time.
fn end(certificate: &CertificateDer<'_>) -> Option<u64> {
    match objection(certificate, UnixTime::since_unix_epoch(Duration::MAX))? {
        Error::CertExpired { not_after, .. } => Some(not_after.as_secs()),
        _ => None,
    }
}

/// The verifier checks the dates first, so it needs no authority for that.
fn objection(certificate: &CertificateDer<'_>, at: UnixTime) -> Option<Error> {
    let parsed = EndEntityCert::try_from(certificate).ok()?;
    parsed.verify_for_usage(&[], &[], &[], at, KeyUsage::server_auth(), None, None).err()
}
