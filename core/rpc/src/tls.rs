//! TLS for the control and data ports: loads the files named in `security.ssl.*` and reloads them when they
//! change.
//!
//! Every connection does a full handshake. Sessions are not resumed, so an expired or replaced certificate
//! cannot get in through an old session.

use std::{
    fmt, io,
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};

use rustls::{ServerConfig, pki_types::ServerName};
use thalweg_graph::{Options, failure::chain, options::ClientAuthentication};
use tokio::{
    io::{AsyncRead, AsyncWrite},
    time::{Instant, timeout},
};
use tokio_rustls::{TlsAcceptor, TlsConnector, TlsStream};

mod configs;
mod failed;
mod settings;

pub use failed::TlsFailure;
pub use settings::Error;

use configs::Configs;
use settings::{Settings, Versions};

use crate::{handshake::Binding, linger};

/// The time allowed for a TLS handshake.
pub const TLS_TIMEOUT: Duration = Duration::from_secs(10);
/// The first byte that a TLS client sends: the content type of a handshake record.
pub const FIRST_BYTE: u8 = 0x16;
/// The minimum time between two checks for changed files. A check happens only when a connection is opened.
const RELOAD_CHECK_INTERVAL: Duration = Duration::from_secs(5);
/// The TLS exporter label for the channel binding of the cluster handshake.
const BINDING_LABEL: &[u8] = b"EXPORTER-thalweg-cluster-secret";

/// Opens and accepts TLS connections with the process's current certificates.
#[derive(Clone)]
pub struct Tls(Arc<Shared>);

struct Shared {
    settings: Settings,
    current: Mutex<Current>,
}

/// The configurations in use, and the versions of the files from which they were built.
struct Current {
    configs: Configs,
    versions: Versions,
    last_checked: Instant,
}

impl fmt::Debug for Tls {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Tls")
    }
}

impl Tls {
    /// Loads the files that the options name. Returns `None` if TLS is disabled.
    pub fn from_options(options: &Options) -> Result<Option<Self>, Error> {
        let Some(settings) = Settings::from_options(options)? else { return Ok(None) };
        // Take the versions first, so that the next check notices a file that changes while it is being read.
        let versions = settings.versions();
        let configs = Configs::new(&settings)?;
        let current = Mutex::new(Current { configs, versions, last_checked: Instant::now() });
        Ok(Some(Self(Arc::new(Shared { settings, current }))))
    }

    /// Checks that this process has a certificate, which it needs to accept connections.
    pub fn check_serves(&self) -> Result<(), Error> {
        self.0.settings.check_serves()
    }

    /// Returns whether cluster processes must present client certificates.
    pub fn asks_certificates(&self) -> bool {
        self.0.settings.authentication != ClientAuthentication::None
    }

    /// Performs the client handshake on `stream`, which is already connected to `address` (`host:port`).
    pub async fn connect<S>(&self, address: &str, stream: S) -> Result<TlsStream<S>, TlsFailure>
    where
        S: AsyncRead + AsyncWrite + Unpin,
    {
        let host = address.rsplit_once(':').map_or(address, |(host, _)| host).trim_matches(['[', ']']);
        let name = ServerName::try_from(host.to_owned());
        let name = name.map_err(|_| TlsFailure::Name { host: host.to_owned() })?;
        let connector = TlsConnector::from(self.configs().client);
        with_timeout(async { Ok(TlsStream::Client(connector.connect(name, stream).await?)) }).await
    }

    /// Performs the server handshake for the control port.
    pub async fn accept_control<S>(&self, stream: S) -> Result<TlsStream<S>, TlsFailure>
    where
        S: AsyncRead + AsyncWrite + Unpin,
    {
        accept(self.configs().control, stream).await
    }

    /// Performs the server handshake for a data port.
    pub async fn accept_data<S>(&self, stream: S) -> Result<TlsStream<S>, TlsFailure>
    where
        S: AsyncRead + AsyncWrite + Unpin,
    {
        accept(self.configs().data, stream).await
    }

    /// Returns the current configurations, after checking for changed files if that is due.
    fn configs(&self) -> Configs {
        let mut current = self.0.current.lock().unwrap_or_else(PoisonError::into_inner);
        if current.last_checked.elapsed() >= RELOAD_CHECK_INTERVAL {
            current.last_checked = Instant::now();
            current.reload_if_changed(&self.0.settings);
        }
        current.configs.clone()
    }
}

impl Current {
    /// Reloads the files if they have changed. Blocking I/O is acceptable, because they are few, small and
    /// local.
    fn reload_if_changed(&mut self, settings: &Settings) {
        let versions = settings.versions();
        if versions == self.versions {
            return;
        }
        match Configs::new(settings) {
            Ok(configs) => {
                tracing::info!("the files of `security.ssl.*` have changed and were read again");
                (self.configs, self.versions) = (configs, versions);
            }
            // For example, the certificate has been replaced but the key not yet.
            Err(error) => tracing::warn!(
                error = chain(&error),
                "the files of `security.ssl.*` have changed and cannot be used: the previous ones stay in use"
            ),
        }
    }
}

async fn accept<S>(config: Option<Arc<ServerConfig>>, stream: S) -> Result<TlsStream<S>, TlsFailure>
where
    S: AsyncRead + AsyncWrite + Unpin,
{
    let acceptor = TlsAcceptor::from(config.ok_or(TlsFailure::NoCertificate)?);
    let accepting = async {
        match acceptor.accept(stream).into_fallible().await {
            Ok(accepted) => Ok(TlsStream::Server(accepted)),
            Err((error, mut stream)) => {
                // The peer may already be sending data. Linger, so that it still receives the TLS alert.
                let _ = linger::end(&mut stream).await;
                Err(error)
            }
        }
    };
    with_timeout(accepting).await
}

async fn with_timeout<T>(opening: impl Future<Output = io::Result<T>>) -> Result<T, TlsFailure> {
    match timeout(TLS_TIMEOUT, opening).await {
        Ok(opened) => opened.map_err(TlsFailure::from),
        Err(_) => Err(TlsFailure::Silent),
    }
}

/// Returns the channel binding: keying material known only to the two ends of this connection.
pub fn binding<S>(stream: &TlsStream<S>) -> Result<Binding, TlsFailure> {
    let bytes = match stream {
        TlsStream::Client(stream) => stream.get_ref().1.export_keying_material([0; 32], BINDING_LABEL, None),
        TlsStream::Server(stream) => stream.get_ref().1.export_keying_material([0; 32], BINDING_LABEL, None),
    };
    Ok(Some(bytes.map_err(TlsFailure::Tls)?))
}

/// Returns whether the peer presented a certificate. If it did, the handshake has verified it.
pub fn is_certified<S>(stream: &TlsStream<S>) -> bool {
    stream.get_ref().1.peer_certificates().is_some_and(|chain| !chain.is_empty())
}

#[cfg(test)]
mod tests;
