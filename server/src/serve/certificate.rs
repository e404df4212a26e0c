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
        for why in all.chunks(1).filter_map(|one| expiry(one, UnixTime::now()).err()) {
            warn!("nodes accept a certificate in --authority that other programs refuse: {why}");
        }
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) = all.iter().filter_map(end).min();
    }

    pub(super) fn get(&self) -> Option<u64> {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// When the chain expires, as a Unix time, or why clients would refuse it at `now`. Only the first certificate
/// must be valid: clients may know another way to their authority than the rest of the chain.
pub(super) fn expiry(chain: &[CertificateDer<'_>], now: UnixTime) -> Result<Option<u64>, String> {
    let hours = |time: UnixTime| time.as_secs().abs_diff(now.as_secs()).div_ceil(3_600);
    match chain.first().and_then(|own| objection(own, now)) {
        Some(Error::CertExpired { not_after, .. }) => {
            Err(format!("it expired up to {} h ago. Renew it, or set the clock", hours(not_after)))
        }
        Some(Error::CertNotValidYet { not_before, .. }) => Err(format!(
            "it is not valid yet, for up to {} h. Wait, or set the clock",
            hours(not_before)
        )),
        _ => Ok(chain.iter().filter_map(end).min()),
    }
}

/// The verifier tells a date only when that date is violated.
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
