//! Reads a certificate revocation list (RFC 5280, section 5), and says which certificates it names.
//!
//! The verifier of rustls takes such lists too, but obeys only the first list of each issuer's name. It also
//! refuses version 1, which `openssl ca` writes by default, and confuses two authorities of one name.

use std::collections::BTreeSet;

use tokio_rustls::rustls::pki_types::{SubjectPublicKeyInfoDer, TrustAnchor};
use webpki::{Cert, RawPublicKeyEntity};
use yasna::{construct_der, parse_der};

use super::credentials::provider;

/// The first bytes of two types in DER.
const INTEGER: u8 = 0x02;
const SEQUENCE: u8 = 0x30;
/// The extension by which an entry names a certificate of another issuer than the list's.
const CERTIFICATE_ISSUER: [u8; 5] = [0x06, 0x03, 0x55, 0x1d, 0x1d];

/// The dates of a list do not matter: a revoked certificate stays revoked, and a late list locks nobody out.
#[derive(Debug)]
pub(super) struct RevocationList {
    /// Where the list begins in its file.
    pub(super) line: usize,
    issuer: Vec<u8>,
    serials: BTreeSet<Vec<u8>>,
    signed: Vec<u8>,
    signature: Vec<u8>,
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
        let [signed, _algorithm, signature] = <[_; 3]>::try_from(items(der)?).ok()?;
        let (signature, _) = parse_der(&signature, |it| it.read_bitvec_bytes()).ok()?;

        // The other fields are the version, the dates and the extensions.
        let mut sequences = items(&signed)?.into_iter().filter(|it| it.starts_with(&[SEQUENCE]));
        let issuer = contents(&sequences.nth(1)?)?;
        let entries = sequences.next().map_or(Some(Vec::new()), |it| items(&it))?;

        let serials = entries.iter().map(|entry| serial(entry)).collect::<Option<_>>()?;
        Some(RevocationList { line, issuer, serials, signed, signature, signer: None })
    }

    /// Notes which of these authorities has signed the list. Returns whether one has.
    pub(super) fn find_signer(&mut self, authorities: &[TrustAnchor<'_>]) -> bool {
        let named = authorities.iter().filter(|it| it.subject.as_ref() == self.issuer.as_slice());
        self.signer = named.map(key_of).find(|key| self.is_signed_by(key));
        self.signer.is_some()
    }

    fn is_signed_by(&self, key: &SubjectPublicKeyInfoDer<'_>) -> bool {
        let Ok(key) = RawPublicKeyEntity::try_from(key) else { return false };
        let algorithms = provider().signature_verification_algorithms.all;
        algorithms.iter().any(|it| key.verify_signature(*it, &self.signed, &self.signature).is_ok())
    }

    /// Whether the list has the certificate's issuer and serial number.
    pub(super) fn names(&self, certificate: &Cert<'_>) -> bool {
        certificate.issuer() == self.issuer.as_slice()
            && self.serials.contains(certificate.serial())
    }

    /// An old and a new authority may share their name and their serial numbers, so the key decides. A list of an
    /// unknown signer counts for every key: it stands in a trusted file, and can only take access away.
    pub(super) fn speaks_for(&self, issuer: &SubjectPublicKeyInfoDer<'_>) -> bool {
        self.signer.as_ref().is_none_or(|signer| signer.as_ref() == issuer.as_ref())
    }
}

/// An anchor has its key without the sequence around it.
pub(super) fn key_of(authority: &TrustAnchor<'_>) -> SubjectPublicKeyInfoDer<'static> {
    let inside = authority.subject_public_key_info.as_ref();
    construct_der(|writer| writer.write_sequence(|fields| fields.next().write_der(inside))).into()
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

/// The items of a sequence, each in DER.
fn items(sequence: &[u8]) -> Option<Vec<Vec<u8>>> {
    parse_der(sequence, |reader| reader.collect_sequence_of(|item| item.read_der())).ok()
}

/// A value without its type and length.
fn contents(value: &[u8]) -> Option<Vec<u8>> {
    parse_der(value, |reader| reader.read_tagged_der()).ok().map(|it| it.value().to_vec())
}
