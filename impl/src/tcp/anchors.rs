//! Decides which certificates in the file of the authority may end a chain: those that descend from no revoked one.
//!
//! The TLS library judges a chain only up to the first certificate that stands in the file. It would judge the
//! rest if only roots were anchors, but an expired intermediate authority would then lock all nodes out.

use tokio_rustls::rustls::pki_types::{CertificateDer, TrustAnchor};
use tracing::warn;

use super::pem::AUTHORITY_FILE;
use super::revocation::RevocationList;
use super::signed::{INTEGER, SignedFields, contents, key_of};

/// A certificate in the file of the authority.
pub(super) struct ListedAuthority {
    pub(super) anchor: TrustAnchor<'static>,
    issuer: Vec<u8>,
    serial: Vec<u8>,
    signed: SignedFields,
}

impl ListedAuthority {
    /// The TLS library reads the issuer and the serial number only of version 3.
    pub(super) fn from_der(certificate: &CertificateDer<'_>) -> Option<ListedAuthority> {
        let anchor = webpki::anchor_from_trusted_cert(certificate).ok()?.to_owned();
        let signed = SignedFields::from_der(certificate)?;
        let serial = contents(&signed.of_type(INTEGER)?.next()?)?;
        Some(ListedAuthority { anchor, issuer: signed.issuer()?, serial, signed })
    }

    /// The positions of the authorities that have signed this one. If no signature fits, as with SHA-1, the name decides.
    fn signers(&self, all: &[ListedAuthority]) -> Vec<usize> {
        let named = (0..all.len()).filter(|at| *all[*at].anchor.subject == *self.issuer);
        let (proven, others): (Vec<usize>, _) =
            named.partition(|at| self.signed.is_signed_by(&key_of(&all[*at].anchor)));
        if proven.is_empty() { others } else { proven }
    }

    /// `signer` is `None` if the file lacks it.
    fn is_listed(&self, lists: &[RevocationList], signer: Option<&ListedAuthority>) -> bool {
        let mut naming = lists.iter().filter(|list| list.names(&self.issuer, &self.serial));
        naming.any(|list| signer.is_none_or(|it| list.speaks_for(&key_of(&it.anchor))))
    }
}

/// Warns of each authority that it leaves out, and of each revocation that may miss its aim.
pub(super) fn unrevoked(
    all: &[ListedAuthority],
    lists: &[RevocationList],
) -> Vec<TrustAnchor<'static>> {
    let signers: Vec<Vec<usize>> = all.iter().map(|it| it.signers(all)).collect();

    let mut is_trusted = vec![true; all.len()];
    let has_lost_trust = |at: usize, is_trusted: &[bool]| match &signers[at][..] {
        [] => all[at].is_listed(lists, None),
        own if own.contains(&at) => false,
        others => {
            others.iter().all(|it| !is_trusted[*it] || all[at].is_listed(lists, Some(&all[*it])))
        }
    };
    while let Some(at) =
        (0..all.len()).find(|at| is_trusted[*at] && has_lost_trust(*at, &is_trusted))
    {
        is_trusted[at] = false;
    }

    for (at, authority) in all.iter().enumerate() {
        let is_about_others = |list: &RevocationList| {
            ![&*authority.anchor.subject, &authority.issuer].contains(&list.issuer())
        };
        let doubt = if !is_trusted[at] {
            "this certificate or an authority above it is revoked, so it does not count"
        } else if signers[at].contains(&at) && authority.is_listed(lists, Some(authority)) {
            "no list can revoke this root certificate: delete it to take its trust away"
        } else if signers[at].is_empty() && lists.iter().any(is_about_others) {
            "the file lacks the issuer of this certificate, so it counts even if that issuer is revoked: \
             add the issuer's certificate"
        } else {
            continue;
        };
        warn!(file = AUTHORITY_FILE, certificate = at + 1, "{doubt}");
    }

    let trusted = all.iter().zip(is_trusted).filter(|(_, is_trusted)| *is_trusted);
    trusted.map(|(it, _)| it.anchor.clone()).collect()
}
