//! Reads when a certificate is valid: the one for clients, or one of the authority.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use tokio_rustls::rustls::pki_types::pem::PemObject;
use tokio_rustls::rustls::pki_types::{CertificateDer, UnixTime};
use tracing::warn;
use webpki::{EndEntityCert, Error, KeyUsage};

/// When the first of the authority's certificates expires, as a Unix time. Clones share it.
#[derive(Clone, Default)]
pub(crate) struct AuthorityExpiry(Arc<Mutex<Option<u64>>>);

impl AuthorityExpiry {
    /// Takes the dates from the authority's file. Nodes trust an authority whatever its dates, so a wrong one
    /// stops no node.
    pub(crate) fn read(&self, pem: &[u8]) {
        let all: Vec<_> = CertificateDer::pem_slice_iter(pem).flatten().collect();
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
