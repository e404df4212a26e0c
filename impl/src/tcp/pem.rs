//! Reads certificates, keys and revocation lists from PEM files, as people and OpenSSL save them.
//!
//! A file may be joined from several, with or without a line end between them. A block behind `#`, `//` or `;`
//! does not count, and gets a warning. Any other mark of a comment is an error, and so is a damaged block.
//! Any file may hold a private key, so no error quotes a file.

use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer};
use tracing::warn;

use super::pem_blocks::{PemBlock, blocks};
use super::revocation::RevocationList;
use super::tls::TlsError;

pub(super) const AUTHORITY_FILE: &str = "file of the authority";

/// Reads a certificate and its intermediate ones. Returns at least one.
///
/// # Errors
/// The file is damaged, or has no certificate.
pub fn certificate_chain(pem: &[u8]) -> Result<Vec<CertificateDer<'static>>, TlsError> {
    let file = "file of the certificate";

    Ok(PemContents::without_lists(file, pem)?.with_certificates(file)?.certificates)
}

/// Reads an unencrypted private key.
///
/// # Errors
/// The file is damaged, or does not have exactly one such key.
pub fn private_key(pem: &[u8]) -> Result<PrivateKeyDer<'static>, TlsError> {
    let file = "file of the private key";

    let mut keys = PemContents::without_lists(file, pem)?.keys.into_iter();
    let error = match (keys.next(), keys.next()) {
        (Some(key), None) => return Ok(key),
        (None, _) => "the file contains no unencrypted private key",
        _ => "the file contains several private keys: keep only the one of the certificate",
    };
    Err(TlsError::Pem { file, error: error.to_owned() })
}

/// What a file holds. One file may serve as the authority, the certificate and the key.
#[derive(Default)]
pub(super) struct PemContents {
    pub(super) certificates: Vec<CertificateDer<'static>>,
    pub(super) lists: Vec<RevocationList>,
    keys: Vec<PrivateKeyDer<'static>>,
}

impl PemContents {
    /// Has at least one certificate.
    pub(super) fn of_authority(pem: &[u8]) -> Result<PemContents, TlsError> {
        PemContents::read(AUTHORITY_FILE, pem)?.with_certificates(AUTHORITY_FILE)
    }

    fn without_lists(file: &'static str, pem: &[u8]) -> Result<PemContents, TlsError> {
        let mut contents = PemContents::read(file, pem)?;
        for RevocationList { line, .. } in contents.lists.drain(..) {
            warn!(file, line, "a revocation list counts only in the file of the authority");
        }
        Ok(contents)
    }

    fn read(file: &'static str, pem: &[u8]) -> Result<PemContents, TlsError> {
        let mut contents = PemContents::default();
        for block in blocks(file, pem).map_err(|error| TlsError::Pem { file, error })? {
            let line = block.line;
            contents.add(file, &block).map_err(|why| TlsError::Pem {
                file,
                error: format!("the block at line {line} {why}"),
            })?;
        }
        Ok(contents)
    }

    fn with_certificates(self, file: &'static str) -> Result<PemContents, TlsError> {
        if self.certificates.is_empty() {
            return Err(TlsError::Pem { file, error: "the file contains no certificate".into() });
        }
        Ok(self)
    }

    /// An error continues the words "the block".
    fn add(&mut self, file: &str, block: &PemBlock) -> Result<(), &'static str> {
        let der = block.pem.contents().to_vec();
        match block.pem.tag() {
            "CERTIFICATE" => {
                // A certificate that has lost a whole line is still valid base64.
                let certificate = CertificateDer::from(der);
                webpki::anchor_from_trusted_cert(&certificate).map_err(
                    |_| "is damaged, or an unsupported certificate: copy it again, or replace it",
                )?;
                self.certificates.push(certificate);
            }
            "X509 CRL" => self.lists.push(RevocationList::from_der(&der, block.line)?),
            "PRIVATE KEY" => self.keys.push(PrivateKeyDer::Pkcs8(der.into())),
            "RSA PRIVATE KEY" => self.keys.push(PrivateKeyDer::Pkcs1(der.into())),
            "EC PRIVATE KEY" => self.keys.push(PrivateKeyDer::Sec1(der.into())),
            // `openssl ecparam -genkey` writes this block before the key, which names its curve too.
            "EC PARAMETERS" => {}
            "ENCRYPTED PRIVATE KEY" | "CERTIFICATE REQUEST" | "PUBLIC KEY" | "DH PARAMETERS" => {
                let kind = block.pem.tag();
                warn!(file, line = block.line, kind, "a PEM block of this kind does not count");
            }
            _ => {
                return Err("is no CERTIFICATE, X509 CRL or PRIVATE KEY: convert it with \
                            openssl, or delete it");
            }
        }
        Ok(())
    }
}
