//! Adds the revocation lists to the checks of a TLS handshake, so that a refused peer learns the reason.

use std::sync::Arc;

use tokio_rustls::rustls::client::danger::{
    HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier,
};
use tokio_rustls::rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use tokio_rustls::rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use tokio_rustls::rustls::{
    CertificateError, DigitallySignedStruct, DistinguishedName, Error, SignatureScheme,
};
use webpki::KeyUsage;

use super::trust::Trust;

/// Accepts a certificate only if both the verifier of rustls and [`Trust`] do.
#[derive(Debug)]
pub(super) struct RevokingVerifier<V: ?Sized> {
    pub(super) usual: Arc<V>,
    pub(super) trust: Arc<Trust>,
}

/// The error of rustls for a certificate that was valid apart from [`Trust`].
pub(super) fn distrust(error: webpki::Error) -> Error {
    Error::InvalidCertificate(match error {
        webpki::Error::CertRevoked => CertificateError::Revoked,
        _ => CertificateError::UnknownIssuer,
    })
}

/// Both traits have these methods, and share no trait that could have them once.
macro_rules! usual_signature_checks {
    () => {
        fn verify_tls12_signature(
            &self,
            message: &[u8],
            certificate: &CertificateDer<'_>,
            signature: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, Error> {
            self.usual.verify_tls12_signature(message, certificate, signature)
        }

        fn verify_tls13_signature(
            &self,
            message: &[u8],
            certificate: &CertificateDer<'_>,
            signature: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, Error> {
            self.usual.verify_tls13_signature(message, certificate, signature)
        }

        fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
            self.usual.supported_verify_schemes()
        }
    };
}

impl ServerCertVerifier for RevokingVerifier<dyn ServerCertVerifier> {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let verified =
            self.usual.verify_server_cert(certificate, intermediates, name, ocsp, now)?;
        let trusted = self.trust.verify(certificate, intermediates, now, KeyUsage::server_auth());
        trusted.map(|()| verified).map_err(distrust)
    }

    usual_signature_checks!();
}

impl ClientCertVerifier for RevokingVerifier<dyn ClientCertVerifier> {
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        self.usual.root_hint_subjects()
    }

    fn verify_client_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        let verified = self.usual.verify_client_cert(certificate, intermediates, now)?;
        let trusted = self.trust.verify(certificate, intermediates, now, KeyUsage::client_auth());
        trusted.map(|()| verified).map_err(distrust)
    }

    usual_signature_checks!();
}
