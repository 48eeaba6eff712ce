//! Trusts a server by the SHA-256 fingerprint of a certificate, which Elasticsearch 8 prints at its first start.

use std::sync::Arc;

use ring::digest::{SHA256, digest};
use rustls::{
    CertificateError, ClientConfig, DigitallySignedStruct, Error as TlsError, RootCertStore, SignatureScheme,
    client::{
        danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier},
        verify_server_cert_signed_by_trust_anchor, verify_server_name,
    },
    crypto::{WebPkiSupportedAlgorithms, verify_tls12_signature, verify_tls13_signature},
    pki_types::{CertificateDer, ServerName, UnixTime},
    server::ParsedCertificate,
};
use thalweg_net::tls;

/// Accepts the certificate with this digest, and those that it has signed for the server's host.
#[derive(Debug, Clone)]
pub struct CertificateFingerprint {
    digest: Vec<u8>,
    algorithms: WebPkiSupportedAlgorithms,
}

impl CertificateFingerprint {
    /// Parses 64 hexadecimal digits, which colons may separate.
    pub fn parse(text: &str) -> Option<Self> {
        let digits = text.chars().filter(|character| *character != ':').map(|digit| digit.to_digit(16));
        let digits = digits.collect::<Option<Vec<_>>>().filter(|digits| digits.len() == 64)?;
        let digest = digits.chunks(2).map(|pair| (pair[0] * 16 + pair[1]) as u8).collect();
        Some(Self { digest, algorithms: tls::provider().signature_verification_algorithms })
    }

    /// Configures a client that trusts nothing else.
    pub fn client_config(&self) -> ClientConfig {
        let mut config = tls::trusting(Vec::new());
        config.dangerous().set_certificate_verifier(Arc::new(self.clone()));
        config
    }

    fn matches(&self, certificate: &CertificateDer<'_>) -> bool {
        digest(&SHA256, certificate).as_ref() == self.digest
    }
}

impl ServerCertVerifier for CertificateFingerprint {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        _ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, TlsError> {
        if !self.matches(certificate) {
            // Anybody can send the authority's certificate, so its signature must be checked too.
            let authority = intermediates.iter().find(|sent| self.matches(sent));
            let mut roots = RootCertStore::empty();
            roots.add(authority.ok_or(CertificateError::UnknownIssuer)?.clone())?;
            let parsed = ParsedCertificate::try_from(certificate)?;
            verify_server_cert_signed_by_trust_anchor(
                &parsed,
                &roots,
                intermediates,
                now,
                self.algorithms.all,
            )?;
            verify_server_name(&parsed, name)?;
        }
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, TlsError> {
        verify_tls12_signature(message, certificate, signature, &self.algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, TlsError> {
        verify_tls13_signature(message, certificate, signature, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}
