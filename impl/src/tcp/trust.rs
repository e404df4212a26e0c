//! Decides whether a certificate is trusted: an authority has signed it, and no list revokes it.

use std::iter::once;
use std::sync::Arc;

use tokio_rustls::rustls::RootCertStore;
use tokio_rustls::rustls::pki_types::{CertificateDer, UnixTime};
use tracing::warn;
use webpki::{Cert, EndEntityCert, Error, KeyUsage, VerifiedPath};

use super::anchors::{ListedAuthority, unrevoked};
use super::credentials::provider;
use super::pem::{AUTHORITY_FILE, PemContents};
use super::revocation::RevocationList;
use super::signed::key_of;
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

        let all: Option<Vec<_>> = certificates.iter().map(ListedAuthority::from_der).collect();
        let damaged =
            || TlsError::Pem { file, error: "a certificate is damaged: copy it again".into() };
        let all = all.ok_or_else(damaged)?;

        let anchors = Vec::from_iter(all.iter().map(|it| it.anchor.clone()));
        for list in &mut lists {
            if !list.find_signer(&anchors) {
                warn!(
                    file,
                    line = list.line,
                    "no authority in this file has signed the revocation list at this line. It counts for \
                     every issuer of its name: add the certificate of its signer, or delete an outdated list"
                );
            }
        }

        let roots = RootCertStore { roots: unrevoked(&all, &lists) };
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
            let names =
                |list: &&RevocationList| list.names(certificate.issuer(), certificate.serial());
            if self.lists.iter().filter(names).any(|list| list.speaks_for(&issuer)) {
                return Err(Error::CertRevoked);
            }
        }
        Ok(())
    }
}
