//! Reads the DER that certificates and revocation lists share: a list of fields, and its signature.

use tokio_rustls::rustls::pki_types::{SubjectPublicKeyInfoDer, TrustAnchor};
use webpki::RawPublicKeyEntity;
use yasna::{construct_der, parse_der};

use super::credentials::provider;

/// The first bytes of two types in DER.
pub(super) const INTEGER: u8 = 0x02;
pub(super) const SEQUENCE: u8 = 0x30;

#[derive(Debug)]
pub(super) struct SignedFields {
    fields: Vec<u8>,
    signature: Vec<u8>,
}

impl SignedFields {
    pub(super) fn from_der(der: &[u8]) -> Option<SignedFields> {
        let [fields, _algorithm, signature] = <[_; 3]>::try_from(items(der)?).ok()?;
        let (signature, _) = parse_der(&signature, |it| it.read_bitvec_bytes()).ok()?;
        Some(SignedFields { fields, signature })
    }

    /// The fields of this type, each in DER.
    pub(super) fn of_type(&self, kind: u8) -> Option<impl Iterator<Item = Vec<u8>>> {
        Some(items(&self.fields)?.into_iter().filter(move |it| it.starts_with(&[kind])))
    }

    /// The signer's name, which follows the algorithm.
    pub(super) fn issuer(&self) -> Option<Vec<u8>> {
        contents(&self.of_type(SEQUENCE)?.nth(1)?)
    }

    pub(super) fn is_signed_by(&self, key: &SubjectPublicKeyInfoDer<'_>) -> bool {
        let Ok(key) = RawPublicKeyEntity::try_from(key) else { return false };
        let algorithms = provider().signature_verification_algorithms.all;
        algorithms.iter().any(|it| key.verify_signature(*it, &self.fields, &self.signature).is_ok())
    }
}

/// An anchor has its key without the sequence around it.
pub(super) fn key_of(authority: &TrustAnchor<'_>) -> SubjectPublicKeyInfoDer<'static> {
    let inside = authority.subject_public_key_info.as_ref();
    construct_der(|writer| writer.write_sequence(|fields| fields.next().write_der(inside))).into()
}

/// The items of a sequence, each in DER.
pub(super) fn items(sequence: &[u8]) -> Option<Vec<Vec<u8>>> {
    parse_der(sequence, |reader| reader.collect_sequence_of(|item| item.read_der())).ok()
}

/// A value without its type and length.
pub(super) fn contents(value: &[u8]) -> Option<Vec<u8>> {
    parse_der(value, |reader| reader.read_tagged_der()).ok().map(|it| it.value().to_vec())
}
