//! Connects `tokio-postgres` to rustls, the TLS library that the rest of Thalweg uses.

use std::{
    future::Future,
    io,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll},
};

use thalweg_connector_core::error::{Error, Result};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio_postgres::{
    Socket,
    tls::{ChannelBinding, MakeTlsConnect, TlsConnect, TlsStream},
};
use tokio_rustls::{
    TlsConnector,
    client::TlsStream as RustlsStream,
    rustls::{
        ClientConfig, DigitallySignedStruct, Error as TlsError, RootCertStore, SignatureScheme,
        client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier},
        crypto::{WebPkiSupportedAlgorithms, ring, verify_tls12_signature, verify_tls13_signature},
        pki_types::{
            CertificateDer, InvalidDnsNameError, ServerName, UnixTime,
            pem::{self, PemObject as _},
        },
    },
};

use crate::url::{Encryption, JdbcUrl};

/// The TLS configuration for connections to one database.
#[derive(Clone)]
pub struct Tls(Arc<ClientConfig>);

impl Tls {
    /// Builds the configuration from the URL. If TLS is required and `sslrootcert` is set, the server is
    /// verified against those certificates alone.
    pub fn of(url: &JdbcUrl) -> Result<Self> {
        let provider = Arc::new(ring::default_provider());
        let failed = |error: TlsError| Error::Internal(format!("TLS cannot be set up: {error}"));
        let builder = ClientConfig::builder_with_provider(Arc::clone(&provider));
        let builder = builder.with_safe_default_protocol_versions().map_err(failed)?;
        let config = match (&url.authorities, url.encryption) {
            (Some(file), Encryption::Required | Encryption::Verified) => {
                let mut roots = RootCertStore::empty();
                for certificate in certificates(&file.display().to_string())? {
                    roots.add(certificate).map_err(failed)?;
                }
                builder.with_root_certificates(roots).with_no_client_auth()
            }
            (None, Encryption::Verified) => {
                builder.with_root_certificates(default_roots()?).with_no_client_auth()
            }
            _ => {
                let verifier = Arc::new(AcceptAnyCertificate(provider.signature_verification_algorithms));
                builder.dangerous().with_custom_certificate_verifier(verifier).with_no_client_auth()
            }
        };
        Ok(Self(Arc::new(config)))
    }
}

/// Returns the authorities in the file that PostgreSQL's own clients read, or else those of the system.
fn default_roots() -> Result<RootCertStore> {
    let file =
        std::env::home_dir().map(|home| home.join(".postgresql/root.crt")).filter(|file| file.exists());
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(match file {
        Some(file) => certificates(&file.display().to_string())?,
        None => rustls_native_certs::load_native_certs().certs,
    });
    Ok(roots)
}

fn certificates(file: &str) -> Result<Vec<CertificateDer<'static>>> {
    let invalid = |error: pem::Error| {
        Error::InvalidOption(format!(
            "`sslrootcert` in `url`: `{file}` holds no certificates in PEM: {error}"
        ))
    };
    let bytes = std::fs::read(file).map_err(|error| Error::from_io("read", file, error))?;
    let found: Vec<_> = CertificateDer::pem_slice_iter(&bytes).collect::<Result<_, _>>().map_err(invalid)?;
    if found.is_empty() {
        return Err(invalid(pem::Error::NoItemsFound));
    }
    Ok(found)
}

/// Accepts any certificate, like `sslmode=require` without a root certificate. This prevents passive
/// eavesdropping but not impersonation.
#[derive(Debug)]
struct AcceptAnyCertificate(WebPkiSupportedAlgorithms);

impl ServerCertVerifier for AcceptAnyCertificate {
    fn verify_server_cert(
        &self,
        _certificate: &CertificateDer<'_>,
        _intermediates: &[CertificateDer<'_>],
        _name: &ServerName<'_>,
        _ocsp: &[u8],
        _now: UnixTime,
    ) -> Result<ServerCertVerified, TlsError> {
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, TlsError> {
        verify_tls12_signature(message, certificate, signature, &self.0)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, TlsError> {
        verify_tls13_signature(message, certificate, signature, &self.0)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.0.supported_schemes()
    }
}

impl MakeTlsConnect<Socket> for Tls {
    type Stream = Encrypted;
    type TlsConnect = Handshake;
    type Error = InvalidDnsNameError;

    fn make_tls_connect(&mut self, host: &str) -> Result<Handshake, InvalidDnsNameError> {
        let name = ServerName::try_from(host.to_owned())?;
        Ok(Handshake { connector: TlsConnector::from(Arc::clone(&self.0)), name })
    }
}

/// Performs the TLS handshake with one host.
pub struct Handshake {
    connector: TlsConnector,
    name: ServerName<'static>,
}

impl TlsConnect<Socket> for Handshake {
    type Stream = Encrypted;
    type Error = io::Error;
    type Future = Pin<Box<dyn Future<Output = io::Result<Encrypted>> + Send>>;

    fn connect(self, socket: Socket) -> Self::Future {
        Box::pin(async move { self.connector.connect(self.name, socket).await.map(Encrypted) })
    }
}

/// A rustls stream that implements the `TlsStream` trait of `tokio-postgres`.
pub struct Encrypted(RustlsStream<Socket>);

impl TlsStream for Encrypted {
    fn channel_binding(&self) -> ChannelBinding {
        ChannelBinding::none()
    }
}

impl AsyncRead for Encrypted {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        into: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_read(context, into)
    }
}

impl AsyncWrite for Encrypted {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.0).poll_write(context, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_shutdown(context)
    }
}

#[cfg(test)]
mod tests {
    use tokio_rustls::{
        TlsAcceptor,
        rustls::{ServerConfig, pki_types::PrivateKeyDer},
    };

    use super::*;

    #[tokio::test]
    async fn a_self_signed_server_is_refused_unless_it_is_trusted_or_not_verified() {
        let server = rcgen::generate_simple_self_signed(["db".to_owned()]).unwrap();
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, server.cert.pem()).unwrap();
        let key = PrivateKeyDer::Pkcs8(server.signing_key.serialize_der().into());
        let config = ServerConfig::builder_with_provider(Arc::new(ring::default_provider()));
        let config = config.with_safe_default_protocol_versions().unwrap().with_no_client_auth();
        let acceptor = TlsAcceptor::from(Arc::new(
            config.with_single_cert(vec![server.cert.der().clone()], key).unwrap(),
        ));
        let trusted = format!("ssl=true&sslrootcert={}", file.path().display());
        for (host, parameters, is_accepted) in [
            ("db", "ssl=true", false),
            ("db", "sslmode=verify-full&ssl=true", false),
            ("db", "sslmode=require", true),
            ("db", &trusted, true),
            ("other", &trusted, false),
        ] {
            let url = format!("jdbc:postgresql://{host}/shop?{parameters}").parse().unwrap();
            let Handshake { connector, name } = Tls::of(&url).unwrap().make_tls_connect(host).unwrap();
            let (near, far) = tokio::io::duplex(1 << 16);
            let (connected, _) = tokio::join!(connector.connect(name, near), acceptor.accept(far));
            assert_eq!(connected.is_ok(), is_accepted, "{host} with {parameters}");
        }
    }
}
