//! TLS to a master, which is verified against the operator's CA or else those of the system.

use std::{env, fs, io, path::PathBuf, sync::Arc};

use rustls::{AlertDescription, pki_types::ServerName};
use thalweg_net::tls;
use tokio::net::TcpStream;
use tokio_rustls::{TlsConnector, client::TlsStream};

use super::{
    address::Address,
    error::{Error, ServerFailure},
};

/// Where Debian, Red Hat, SUSE and Alpine keep their trusted certificates.
const CA_BUNDLES: [&str; 4] = [
    "/etc/ssl/certs/ca-certificates.crt",
    "/etc/pki/tls/certs/ca-bundle.crt",
    "/etc/ssl/ca-bundle.pem",
    "/etc/ssl/cert.pem",
];

/// Mesos's defaults are TLS 1.2 with ciphers that use CBC or RC4, of which rustls has none. In TLS 1.2, a
/// missing client certificate causes the same alert.
const HANDSHAKE_ADVICE: &str = "Thalweg has none of Mesos's default ciphers, so ask the administrator to \
    add `ECDHE-RSA-AES128-GCM-SHA256:ECDHE-ECDSA-AES128-GCM-SHA256` to the masters' \
    `LIBPROCESS_SSL_CIPHERS`, and to require no client certificate";

pub(super) fn connector(ca_pem: Option<&str>) -> Result<TlsConnector, Error> {
    let authorities = tls::pem_authorities(&ca_pem.map_or_else(system_bundle, Vec::from));
    if authorities.is_empty() {
        let holder = if ca_pem.is_some() { "`mesos.ssl.ca-file`" } else { "this machine" };
        return Err(Error::Settings(format!(
            "{holder} has no CA certificate; set `mesos.ssl.ca-file` to a PEM file with the masters' CA"
        )));
    }
    Ok(Arc::new(tls::trusting(authorities)).into())
}

pub(super) async fn secure(
    connector: &TlsConnector,
    master: &Address,
    stream: TcpStream,
) -> Result<TlsStream<TcpStream>, ServerFailure> {
    let name = ServerName::try_from(master.host.clone()).map_err(ServerFailure::io)?;
    connector.connect(name, stream).await.map_err(|error| explain(master, &error))
}

fn system_bundle() -> Vec<u8> {
    let named = env::var_os("SSL_CERT_FILE").map(PathBuf::from);
    let mut paths = named.into_iter().chain(CA_BUNDLES.map(PathBuf::from));
    paths.find_map(|path| fs::read(path).ok()).unwrap_or_default()
}

fn explain(master: &Address, error: &io::Error) -> ServerFailure {
    let advice = match error.get_ref().and_then(|cause| cause.downcast_ref()) {
        Some(rustls::Error::InvalidCertificate(_)) => {
            "check that its certificate has this host as a subject alternative name, and set \
             `mesos.ssl.ca-file` to a PEM file with the masters' CA"
        }
        Some(rustls::Error::InvalidMessage(_)) => {
            "if it serves plain HTTP, use no `https://` in `mesos.master` and no `mesos.ssl` option"
        }
        Some(rustls::Error::AlertReceived(AlertDescription::InternalError)) => {
            return ServerFailure::Unavailable(error.to_string());
        }
        Some(_) => HANDSHAKE_ADVICE,
        // A master without TLS just hangs up. So does one that is ending, or whose alert is lost.
        None => {
            let reason = format!("it may not speak TLS ({error}); if it does, {HANDSHAKE_ADVICE}");
            return ServerFailure::Unavailable(reason);
        }
    };
    ServerFailure::Unusable(format!("cannot use TLS with the Mesos master `{master}`: {error}; {advice}"))
}
