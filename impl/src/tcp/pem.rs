//! Reads PEM files. Any of them may hold a private key, so no error quotes a file.

use tokio_rustls::rustls::pki_types::pem::{Error, PemObject};
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer};

use super::tls::TlsError;

const BEGIN: &str = "-----BEGIN ";

/// Returns at least one certificate.
pub(super) fn certificates(
    file: &'static str,
    pem: &[u8],
) -> Result<Vec<CertificateDer<'static>>, TlsError> {
    let all: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(&separate_pem(pem)).collect();
    let all = all.map_err(|error| unreadable(file, &error))?;
    if all.is_empty() {
        return Err(TlsError::Pem { file, error: "the file contains no certificate".into() });
    }
    Ok(all)
}

pub(super) fn private_key(pem: &[u8]) -> Result<PrivateKeyDer<'static>, TlsError> {
    let key = PrivateKeyDer::from_pem_slice(&separate_pem(pem));
    key.map_err(|error| unreadable("file of the private key", &error))
}

/// Adds the line end that is missing where `cat` has joined two PEM files. Without it, rustls skips
/// the second file. A damaged second file stays skipped, with a warning.
///
/// [`Tls`](super::Tls) does this itself. Call it for files that you give to rustls.
#[must_use]
pub fn separate_pem(pem: &[u8]) -> Vec<u8> {
    let text = String::from_utf8_lossy(pem);
    let mut parts = text.split(BEGIN);
    let mut separated = parts.next().unwrap_or_default().to_owned();

    for part in parts {
        let section = format!("{BEGIN}{part}");

        // A file may begin with a byte order mark. Any other text before BEGIN makes it a comment.
        let before = separated.trim_end_matches([' ', '\t']);
        let is_joined = before.ends_with("-----") || before.ends_with('\u{feff}');

        if is_joined && is_intact(&section) {
            separated.push('\n');
        } else if is_joined {
            // Release 8 accepts such a file, so this is no error.
            tracing::warn!("skipping a damaged part of a PEM file: check the certificate files");
        }
        separated.push_str(&section);
    }
    separated.into_bytes()
}

/// The parser also decodes a section that is no certificate, and reports its damage.
fn is_intact(section: &str) -> bool {
    let mut found = CertificateDer::pem_slice_iter(section.as_bytes());
    found.all(|it| it.is_ok_and(|der| webpki::anchor_from_trusted_cert(&der).is_ok()))
}

/// The parser's own errors quote the file, as numbers.
fn unreadable(file: &'static str, error: &Error) -> TlsError {
    let cause = match error {
        Error::NoItemsFound => "the file contains no unencrypted private key",
        Error::Base64Decode(_) => "the text between BEGIN and END is damaged or encrypted",
        _ => "BEGIN and END must each stand on a line of their own",
    };
    TlsError::Pem { file, error: cause.into() }
}
