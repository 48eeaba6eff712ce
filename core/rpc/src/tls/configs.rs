//! Builds the rustls client and server configurations from the TLS settings.

use std::sync::Arc;

use rustls::{
    ClientConfig, RootCertStore, ServerConfig, SupportedProtocolVersion,
    client::Resumption,
    crypto::CryptoProvider,
    server::WebPkiClientVerifier,
    version::{TLS12, TLS13},
};
use thalweg_graph::options::ClientAuthentication;
use thalweg_net::tls::{self, Trust};

use super::settings::{Error, Identity, Settings};

/// Connections between Thalweg processes always use TLS 1.3.
const INTERNAL_VERSIONS: &[&SupportedProtocolVersion] = &[&TLS13];
/// The control port also accepts TLS 1.2, for older REST clients.
const REST_VERSIONS: &[&SupportedProtocolVersion] = &[&TLS13, &TLS12];

/// The rustls configurations of one process.
#[derive(Clone)]
pub(super) struct Configs {
    pub client: Arc<ClientConfig>,
    /// For the control port. `None` if the process has no certificate.
    pub control: Option<Arc<ServerConfig>>,
    /// For the data port. `None` if the process has no certificate.
    pub data: Option<Arc<ServerConfig>>,
}

/// Whether a port requires client certificates.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum ClientAuth {
    Disabled,
    /// A certificate is verified if presented. It is demanded later if the peer turns out to be a cluster
    /// process.
    Optional,
    Required,
}

impl Configs {
    /// Reads the certificate, key and CA files and builds the configurations.
    pub fn new(settings: &Settings) -> Result<Self, Error> {
        let provider = Arc::new(tls::provider());
        let roots = Arc::new(settings.roots()?);
        let identity = settings.identity()?;
        let client = client(&roots, identity.as_ref(), settings.verifies_names)?;
        let (at_control, at_data) = match settings.authentication {
            ClientAuthentication::None => (ClientAuth::Disabled, ClientAuth::Disabled),
            ClientAuthentication::Cluster => (ClientAuth::Optional, ClientAuth::Required),
            ClientAuthentication::All => (ClientAuth::Required, ClientAuth::Required),
        };
        let server = |versions, client_auth| {
            identity
                .as_ref()
                .map(|identity| server(&provider, versions, &roots, identity, client_auth))
                .transpose()
        };
        let mut control = server(REST_VERSIONS, at_control)?;
        if let Some(control) = &mut control {
            control.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
        }
        let data = server(INTERNAL_VERSIONS, at_data)?;
        Ok(Self { client: Arc::new(client), control: control.map(Arc::new), data: data.map(Arc::new) })
    }
}

fn client(
    roots: &RootCertStore,
    identity: Option<&Identity>,
    verifies_names: bool,
) -> Result<ClientConfig, Error> {
    let trust = if verifies_names { Trust::AuthorityAndHost } else { Trust::Authority };
    let builder = tls::client_builder(INTERNAL_VERSIONS, trust, roots.clone());
    let mut config = match identity {
        None => builder.with_no_client_auth(),
        Some(Identity { chain, key }) => {
            builder.with_client_auth_cert(chain.clone(), key.clone_key()).map_err(Error::Identity)?
        }
    };
    config.resumption = Resumption::disabled();
    Ok(config)
}

fn server(
    provider: &Arc<CryptoProvider>,
    versions: &[&'static SupportedProtocolVersion],
    roots: &Arc<RootCertStore>,
    Identity { chain, key }: &Identity,
    client_auth: ClientAuth,
) -> Result<ServerConfig, Error> {
    let builder = ServerConfig::builder_with_provider(Arc::clone(provider));
    let builder = builder.with_protocol_versions(versions).map_err(Error::Identity)?;
    let verifier = WebPkiClientVerifier::builder_with_provider(Arc::clone(roots), Arc::clone(provider));
    let verifier = match client_auth {
        ClientAuth::Disabled => None,
        ClientAuth::Optional => Some(verifier.allow_unauthenticated()),
        ClientAuth::Required => Some(verifier),
    };
    let builder = match verifier {
        None => builder.with_no_client_auth(),
        Some(verifier) => {
            let verifier = verifier.build().map_err(|error| Error::Authorities(error.into()))?;
            builder.with_client_cert_verifier(verifier)
        }
    };
    let mut config = builder.with_single_cert(chain.clone(), key.clone_key()).map_err(Error::Identity)?;
    config.send_tls13_tickets = 0;
    Ok(config)
}
