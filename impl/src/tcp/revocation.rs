//! Reads a certificate revocation list (RFC 5280, section 5), and says which certificates it names.
//!
//! The verifier of rustls takes such lists too, but obeys only the first list of each issuer's name. It also
//! refuses version 1, which `openssl ca` writes by default, and confuses two authorities of one name.

use std::collections::BTreeSet;

use tokio_rustls::rustls::pki_types::{SubjectPublicKeyInfoDer, TrustAnchor};

use super::signed::{INTEGER, SEQUENCE, SignedFields, contents, items, key_of};

/// The extension by which an entry names a certificate of another issuer than the list's.
const CERTIFICATE_ISSUER: [u8; 5] = [0x06, 0x03, 0x55, 0x1d, 0x1d];

/// The dates of a list do not matter: a revoked certificate stays revoked, and a late list locks nobody out.
#[derive(Debug)]
pub(super) struct RevocationList {
    /// Where the list begins in its file.
    pub(super) line: usize,
    issuer: Vec<u8>,
    serials: BTreeSet<Vec<u8>>,
    signed: SignedFields,
    /// The key of the trusted authority that has signed the list, if one has.
    signer: Option<SubjectPublicKeyInfoDer<'static>>,
}

impl RevocationList {
    /// An error continues the words "the block".
    pub(super) fn from_der(der: &[u8], line: usize) -> Result<RevocationList, &'static str> {
        RevocationList::parse(der, line).ok_or(
            "is damaged, or is a revocation list for several issuers: copy it again, or replace it",
        )
    }

    fn parse(der: &[u8], line: usize) -> Option<RevocationList> {
        let signed = SignedFields::from_der(der)?;
        // The entries follow the algorithm and the issuer. An empty list has none.
        let entries = signed.of_type(SEQUENCE)?.nth(2).map_or(Some(Vec::new()), |it| items(&it))?;

        let serials = entries.iter().map(|entry| serial(entry)).collect::<Option<_>>()?;
        Some(RevocationList { line, issuer: signed.issuer()?, serials, signed, signer: None })
    }

    /// Notes which of these authorities has signed the list. Returns whether one has.
    pub(super) fn find_signer(&mut self, authorities: &[TrustAnchor<'_>]) -> bool {
        let named = authorities.iter().filter(|it| it.subject.as_ref() == self.issuer.as_slice());
        self.signer = named.map(key_of).find(|key| self.signed.is_signed_by(key));
        self.signer.is_some()
    }

    pub(super) fn issuer(&self) -> &[u8] {
        &self.issuer
    }

    /// Whether the list has the certificate of this issuer with this serial number.
    pub(super) fn names(&self, issuer: &[u8], serial: &[u8]) -> bool {
        issuer == self.issuer && self.serials.contains(serial)
    }

    /// An old and a new authority may share their name and their serial numbers, so the key decides. A list of an
    /// unknown signer counts for every key: it stands in a trusted file, and can only take access away.
    pub(super) fn speaks_for(&self, issuer: &SubjectPublicKeyInfoDer<'_>) -> bool {
        self.signer.as_ref().is_none_or(|signer| signer.as_ref() == issuer.as_ref())
    }
}

/// `None` if the entry is damaged, or concerns another issuer.
fn serial(entry: &[u8]) -> Option<Vec<u8>> {
    let fields = items(entry)?;
    for extension in fields.get(2).map_or(Some(Vec::new()), |it| items(it))? {
        if *items(&extension)?.first()? == CERTIFICATE_ISSUER {
            return None;
        }
    }
    contents(fields.first().filter(|it| it.starts_with(&[INTEGER]))?)
}
