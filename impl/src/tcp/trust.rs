//! Decides whether a certificate is trusted: an authority has signed it, and no list revokes it.

use std::iter::once;
use std::sync::Arc;

use tokio_rustls::rustls::RootCertStore;
use tokio_rustls::rustls::pki_types::{CertificateDer, UnixTime};
use tracing::warn;
use webpki::{Cert, EndEntityCert, Error, KeyUsage, VerifiedPath};

use super::credentials::provider;
use super::pem::{AUTHORITY_FILE, PemContents};
use super::revocation::{RevocationList, key_of};
use super::tls::TlsError;

/// What the file of the authority says.
#[derive(Debug)]
pub(super) struct Trust {
    pub(super) certificates: Vec<CertificateDer<'static>>,
    pub(super) roots: Arc<RootCertStore>,
    lists: Vec<RevocationList>,
}

impl Trust {
    pub(super) fn from_pem(authority: &[u8]) -> Result<Trust, TlsError> {
        let file = AUTHORITY_FILE;
        let PemContents { certificates, mut lists, .. } = PemContents::of_authority(authority)?;

        let all = store(certificates.iter());
        for list in &mut lists {
            if !list.find_signer(&all.roots) {
                warn!(
                    file,
                    line = list.line,
                    "no authority in this file has signed the revocation list at this line. It counts for \
                     every issuer of its name: add the certificate of its signer, or delete an outdated list"
                );
            }
        }

        let roots = store(certificates.iter().filter(|it| !is_revoked_intermediate(it, &lists)));
        if roots.is_empty() {
            return Err(TlsError::Pem {
                file,
                error: "each of its certificates is revoked".into(),
            });
        }
        Ok(Trust { certificates, roots: Arc::new(roots), lists })
    }

    /// Verifies a certificate with its intermediate ones, but not its name.
    pub(super) fn verify(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        at: UnixTime,
        usage: KeyUsage,
    ) -> Result<(), Error> {
        let certificate = EndEntityCert::try_from(certificate)?;
        let algorithms = provider().signature_verification_algorithms.all;
        let unrevoked = |path: &VerifiedPath<'_>| self.check_lists(path);

        let roots = &self.roots.roots;
        certificate
            .verify_for_usage(algorithms, roots, intermediates, at, usage, None, Some(&unrevoked))
            .map(drop)
    }

    fn check_lists(&self, path: &VerifiedPath<'_>) -> Result<(), Error> {
        let first: &Cert<'_> = path.end_entity();
        let certificates = once(first).chain(path.intermediate_certificates());
        let issuers = path.intermediate_certificates().map(Cert::subject_public_key_info);

        for (certificate, issuer) in certificates.zip(issuers.chain([key_of(path.anchor())])) {
            if self.lists.iter().any(|list| list.names(certificate) && list.speaks_for(&issuer)) {
                return Err(Error::CertRevoked);
            }
        }
        Ok(())
    }
}

/// The reader of the file has parsed each certificate already, so none is left out.
fn store<'a>(certificates: impl Iterator<Item = &'a CertificateDer<'static>>) -> RootCertStore {
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(certificates.cloned());
    roots
}

/// A path ends at an intermediate authority that stands in the file, so no path would show its revocation.
fn is_revoked_intermediate(certificate: &CertificateDer<'_>, lists: &[RevocationList]) -> bool {
    EndEntityCert::try_from(certificate)
        .is_ok_and(|it| it.issuer() != it.subject() && lists.iter().any(|list| list.names(&it)))
}
