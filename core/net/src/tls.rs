//! Builds the TLS configuration of a client or a server, always with the cryptography of `ring`.

use std::sync::{Arc, Once};

use rustls::{
    ClientConfig, ConfigBuilder, DEFAULT_VERSIONS, DigitallySignedStruct, Error as TlsError, RootCertStore,
    ServerConfig, SignatureScheme, SupportedProtocolVersion,
    client::{
        WantsClientCert,
        danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier},
        verify_server_cert_signed_by_trust_anchor,
    },
    crypto::{
        CryptoProvider, WebPkiSupportedAlgorithms, ring, verify_tls12_signature, verify_tls13_signature,
    },
    pki_types::{CertificateDer, ServerName, UnixTime, pem::PemObject as _},
    server::ParsedCertificate,
    sign::{CertifiedKey, SingleCertAndKey},
};

use crate::{error::Error, key_store::KeyStore};

/// What a client checks of the server's certificate.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Trust {
    /// Nothing. This prevents passive eavesdropping but not impersonation.
    Any,
    /// That a trusted authority has signed the certificate.
    Authority,
    /// Also that the certificate names the host.
    AuthorityAndHost,
}

/// Returns the cryptography of all TLS configurations.
#[allow(deprecated, reason = "decision 0015 keeps `ring`")]
pub fn provider() -> CryptoProvider {
    ring::default_provider()
}

/// Makes `ring` the process's default provider, unless it has one.
///
/// The drivers of MongoDB and Oracle add `aws-lc` to the build. With two providers and no default, rustls
/// panics in the clients of Kubernetes, MySQL and Oracle.
pub fn install_default_provider() {
    let _ = provider().install_default();
}

/// Loads the authorities of `SSL_CERT_FILE` and `SSL_CERT_DIR`, or else those of the system.
pub fn system_authorities() -> Vec<CertificateDer<'static>> {
    static WARNED: Once = Once::new();
    let found = rustls_native_certs::load_native_certs();
    if let Some(error) = found.errors.first() {
        WARNED.call_once(|| tracing::warn!(%error, "cannot read CA certificates"));
    }
    found.certs.into_iter().filter(is_usable).collect()
}

/// Returns the usable authorities of a text in PEM.
pub fn pem_authorities(pem: &[u8]) -> Vec<CertificateDer<'static>> {
    CertificateDer::pem_slice_iter(pem).flatten().filter(is_usable).collect()
}

fn is_usable(authority: &CertificateDer<'_>) -> bool {
    RootCertStore::empty().add(authority.clone()).is_ok()
}

/// Configures a client that checks the server's host, and trusts only these authorities.
pub fn trusting(authorities: Vec<CertificateDer<'static>>) -> ClientConfig {
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(authorities);
    client_builder(DEFAULT_VERSIONS, Trust::AuthorityAndHost, roots).with_no_client_auth()
}

/// Trusts the system's authorities. Without `uses_tls`, it saves the time to load them, and trusts none.
pub fn trusting_system(uses_tls: bool) -> ClientConfig {
    trusting(if uses_tls { system_authorities() } else { Vec::new() })
}

/// Configures a client. Without `authorities`, those of the system are trusted. `identity` has the stores of the
/// client's certificate chain and of its key, which may be the same.
pub fn client_config(
    trust: Trust,
    authorities: Option<KeyStore<'_>>,
    identity: Option<(KeyStore<'_>, KeyStore<'_>)>,
) -> Result<ClientConfig, Error> {
    let mut roots = RootCertStore::empty();
    match authorities {
        _ if trust == Trust::Any => {}
        Some(store) => {
            roots.add_parsable_certificates(store.certificates()?);
            if roots.is_empty() {
                return Err(store.error("holds no valid certificate"));
            }
        }
        None => _ = roots.add_parsable_certificates(system_authorities()),
    }
    let builder = client_builder(DEFAULT_VERSIONS, trust, roots);
    let Some((chain, key)) = identity else { return Ok(builder.with_no_client_auth()) };
    let certificates = chain.chain()?;
    let key = key.private_key()?;
    let config = if chain.is_of_version_1() {
        // rustls cannot parse it to compare the keys, but only the server has to read it.
        provider().key_provider.load_private_key(key).map(|key| {
            let identity = SingleCertAndKey::from(CertifiedKey::new(certificates, key));
            builder.with_client_cert_resolver(Arc::new(identity))
        })
    } else {
        builder.with_client_auth_cert(certificates, key)
    };
    config.map_err(|error| chain.error(format!("cannot be used with its key: {error}")))
}

/// Configures a server that asks for no client certificate.
pub fn server_config(identity: KeyStore<'_>) -> Result<ServerConfig, Error> {
    let builder =
        ServerConfig::builder_with_provider(provider().into()).with_safe_default_protocol_versions();
    let builder = builder.expect("ring supports all versions").with_no_client_auth();
    let config = builder.with_single_cert(identity.chain()?, identity.private_key()?);
    config.map_err(|error| identity.error(format!("cannot be used: {error}")))
}

/// Starts a client's configuration, to which the caller adds the client's certificate.
pub fn client_builder(
    versions: &[&'static SupportedProtocolVersion],
    trust: Trust,
    roots: RootCertStore,
) -> ConfigBuilder<ClientConfig, WantsClientCert> {
    let builder = ClientConfig::builder_with_provider(provider().into()).with_protocol_versions(versions);
    let builder = builder.expect("ring supports all versions");
    if trust == Trust::AuthorityAndHost {
        return builder.with_root_certificates(roots);
    }
    let verifier = AnyHost { trust, roots, algorithms: provider().signature_verification_algorithms };
    builder.dangerous().with_custom_certificate_verifier(Arc::new(verifier))
}

/// Accepts a certificate for any host.
#[derive(Debug)]
struct AnyHost {
    trust: Trust,
    roots: RootCertStore,
    algorithms: WebPkiSupportedAlgorithms,
}

impl ServerCertVerifier for AnyHost {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        _name: &ServerName<'_>,
        _ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, TlsError> {
        if self.trust != Trust::Any {
            let parsed = ParsedCertificate::try_from(certificate)?;
            let algorithms = self.algorithms.all;
            verify_server_cert_signed_by_trust_anchor(&parsed, &self.roots, intermediates, now, algorithms)?;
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

#[cfg(test)]
mod tests {
    use tokio_rustls::{TlsAcceptor, TlsConnector};

    use super::*;

    #[tokio::test]
    async fn each_level_of_trust_checks_what_it_says() {
        let server = rcgen::generate_simple_self_signed(["db".to_owned()]).unwrap();
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, server.cert.pem() + &server.signing_key.serialize_pem()).unwrap();
        let store = KeyStore::new(file.path(), "option `ca`");
        let acceptor = TlsAcceptor::from(Arc::new(server_config(store).unwrap()));
        let trusted = Some(store);
        for (trust, authorities, host, is_accepted) in [
            (Trust::Any, None, "other", true),
            (Trust::Authority, None, "db", false),
            (Trust::Authority, trusted, "other", true),
            (Trust::AuthorityAndHost, None, "db", false),
            (Trust::AuthorityAndHost, trusted, "other", false),
            (Trust::AuthorityAndHost, trusted, "db", true),
        ] {
            let connector = TlsConnector::from(Arc::new(client_config(trust, authorities, None).unwrap()));
            let (near, far) = tokio::io::duplex(1 << 16);
            let connecting = connector.connect(host.try_into().unwrap(), near);
            let (connected, _) = tokio::join!(connecting, acceptor.accept(far));
            assert_eq!(connected.is_ok(), is_accepted, "{trust:?} of {host}");
        }
    }
}
