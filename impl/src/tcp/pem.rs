//! Reads PEM files. Any of them may hold a private key, so no error quotes a file.

use tokio_rustls::rustls::RootCertStore;
use tokio_rustls::rustls::pki_types::pem::{Error, PemObject};
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer};
use tracing::warn;

use super::tls::TlsError;

const BEGIN: &str = "-----BEGIN ";
const END: &str = "-----END ";
const BYTE_ORDER_MARK: char = '\u{feff}';
/// What may stand between two files that were joined without a line end.
const BLANKS: [char; 3] = [' ', '\t', BYTE_ORDER_MARK];

pub(super) fn authorities(pem: &[u8]) -> Result<RootCertStore, TlsError> {
    let file = "file of the authority";

    let mut roots = RootCertStore::empty();
    for (number, root) in (1..).zip(certificates(file, pem)?) {
        roots.add(root).map_err(|_| TlsError::Pem { file, error: damaged(number) })?;
    }
    Ok(roots)
}

/// Returns at least one certificate.
pub(super) fn certificate_chain(pem: &[u8]) -> Result<Vec<CertificateDer<'static>>, TlsError> {
    let file = "file of the certificate";

    let chain = certificates(file, pem)?;
    for (number, certificate) in (1..).zip(&chain) {
        // No error, because peers ignore a certificate that they do not need. OpenSSL refuses the chain.
        if !is_readable(certificate) {
            warn!(file, "{}", damaged(number));
        }
    }
    Ok(chain)
}

pub(super) fn private_key(pem: &[u8]) -> Result<PrivateKeyDer<'static>, TlsError> {
    let file = "file of the private key";

    let key = PrivateKeyDer::from_pem_slice(&separate(Some(file), pem));
    key.map_err(|error| unreadable(file, &error))
}

fn certificates(file: &'static str, pem: &[u8]) -> Result<Vec<CertificateDer<'static>>, TlsError> {
    if String::from_utf8_lossy(pem).contains("-----BEGIN X509 CRL-----") {
        warn!(file, "skipping a revocation list: to refuse a certificate, replace its authority");
    }

    let all: Result<Vec<_>, _> =
        CertificateDer::pem_slice_iter(&separate(Some(file), pem)).collect();
    let all = all.map_err(|error| unreadable(file, &error))?;
    if all.is_empty() {
        return Err(TlsError::Pem { file, error: "the file contains no certificate".into() });
    }
    Ok(all)
}

/// Adds the line end that is missing where `cat` has joined two PEM files. Without it, rustls skips
/// the second file. A damaged second file stays skipped, with a warning. So does a part that has
/// other text before its BEGIN.
///
/// [`Tls`](super::Tls) does this itself. Call it for files that you give to rustls.
#[must_use]
pub fn separate_pem(pem: &[u8]) -> Vec<u8> {
    separate(None, pem)
}

/// Each warning names the file itself. Under tracing's feature `log`, a span would be a warning too.
fn separate(file: Option<&str>, pem: &[u8]) -> Vec<u8> {
    let text = String::from_utf8_lossy(pem);
    let mut parts = text.split(BEGIN);
    let mut separated = parts.next().unwrap_or_default().to_owned();

    for part in parts {
        let section = format!("{BEGIN}{part}");

        let before = separated.rsplit(['\n', '\r']).next().unwrap_or_default();
        let is_joined = is_between_files(before);

        if is_joined && is_intact(&section) {
            separated.push('\n');
        } else if is_joined {
            // Release 8 accepts such a file, so this is no error.
            warn!(file, "skipping a damaged part of a PEM file: check the certificate files");
        } else if !before.is_empty() && is_intact(&section) {
            warn!(
                file,
                "skipping a part of a PEM file that has text before -----BEGIN: delete that part, \
                 or put -----BEGIN at the start of a line"
            );
        }
        separated.push_str(&section);
    }
    separated.into_bytes()
}

/// Whether a line's text before BEGIN is only the end of one file, or the byte order mark of the next.
/// Anything else may be meant to disable a certificate, even one further dash.
fn is_between_files(before: &str) -> bool {
    let text = before.trim_matches(BLANKS);
    if text.is_empty() {
        return before.contains(BYTE_ORDER_MARK);
    }

    // A damaged file may stand on this line as a whole. It must not hide the file after it.
    let mut pieces = text.split(BEGIN);
    let first = pieces.next().unwrap_or_default();
    let is_whole = |piece: &str| piece.find(END).is_some_and(|at| is_end_marker(&piece[at..]));
    (first.is_empty() || is_end_marker(first)) && pieces.all(is_whole)
}

/// Whether the text is `-----END LABEL-----`, with only blanks after it.
fn is_end_marker(text: &str) -> bool {
    let label_and_rest = text.strip_prefix(END).and_then(|end| end.split_once("-----"));
    label_and_rest.is_some_and(|(_, rest)| rest.trim_matches(BLANKS).is_empty())
}

/// The parser also decodes a section that is no certificate, and reports its damage.
fn is_intact(section: &str) -> bool {
    let mut found = CertificateDer::pem_slice_iter(section.as_bytes());
    found.all(|it| it.is_ok_and(|der| is_readable(&der)))
}

/// A certificate that has lost a whole line is still valid base64, so only its parser notices.
fn is_readable(certificate: &CertificateDer<'_>) -> bool {
    webpki::anchor_from_trusted_cert(certificate).is_ok()
}

fn damaged(number: usize) -> String {
    format!("certificate {number} is damaged or unsupported: copy it again, or replace it")
}

/// The parser's own errors quote the file, as numbers.
fn unreadable(file: &'static str, error: &Error) -> TlsError {
    let cause = match error {
        Error::NoItemsFound => "the file contains no unencrypted private key",
        Error::Base64Decode(_) => "the text between BEGIN and END is damaged or encrypted",
        _ => {
            "the file is damaged or truncated. BEGIN and END must each stand on a line of their own"
        }
    };
    TlsError::Pem { file, error: cause.into() }
}
