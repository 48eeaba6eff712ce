//! A process's credentials, and the authenticated connections that it opens and accepts with them.
//!
//! A connection first sets up TLS, if that is enabled. Then both sides prove that they know the cluster
//! secret, if there is one.

use std::{
    io,
    sync::Arc,
    task::{Context, Poll},
    time::Duration,
};

use bytes::Bytes;
use futures::future::BoxFuture;
use http::Uri;
use hyper_util::rt::TokioIo;
use thalweg_graph::Options;
use tokio::{io::AsyncReadExt as _, net::TcpStream, time::timeout};
use tokio_rustls::TlsStream;

use crate::{
    Network, Tcp, Tls,
    handshake::{self, Binding, Purpose},
    network::Stream,
    plain,
    prefixed::PrefixedStream,
    secret::{self, ClusterSecret},
    tls::{self, FIRST_BYTE, TLS_TIMEOUT},
};

/// How a process authenticates itself and its peers. With neither a secret nor TLS, it trusts every peer.
#[derive(Debug, Clone)]
pub struct Security {
    pub secret: Option<ClusterSecret>,
    /// `None` if TLS is disabled.
    pub tls: Option<Tls>,
    /// Used to connect to control ports. Data connections always use TCP.
    pub network: Arc<dyn Network>,
}

impl Default for Security {
    /// Returns plain TCP without authentication.
    fn default() -> Self {
        Self { secret: None, tls: None, network: Arc::new(Tcp) }
    }
}

/// A failure to load the cluster secret or the TLS files.
#[derive(Debug, thiserror::Error)]
pub enum OptionsError {
    #[error(transparent)]
    Secret(#[from] secret::Error),
    #[error(transparent)]
    Tls(#[from] tls::Error),
}

/// A failure to establish an authenticated connection.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("cannot connect")]
    Connect(#[source] io::Error),
    /// The TLS handshake failed, for example because a certificate was rejected.
    #[error(transparent)]
    Tls(#[from] tls::TlsFailure),
    /// The cluster secret handshake failed.
    #[error(transparent)]
    Handshake(handshake::Error),
}

impl Error {
    /// Returns whether authentication failed, in which case a retry will fail too.
    pub fn is_refusal(&self) -> bool {
        match self {
            Error::Connect(_) => false,
            Error::Tls(failed) => failed.is_refusal(),
            Error::Handshake(error) => error.is_refusal(),
        }
    }
}

impl From<handshake::Error> for Error {
    fn from(error: handshake::Error) -> Self {
        // With TLS 1.3, a rejected client certificate shows up only here, as an I/O error.
        let failed = matches!(error, handshake::Error::Broken(_)).then(|| tls::TlsFailure::in_chain(&error));
        failed.flatten().map_or(Error::Handshake(error), Error::Tls)
    }
}

/// A connection accepted on a control port.
pub struct Accepted {
    /// The decrypted stream, if TLS is enabled, or else the original one.
    pub stream: Box<dyn Stream>,
    /// Whether the client presented a certificate from a trusted CA.
    pub is_certified: bool,
    /// The channel binding to use in the cluster secret handshake.
    pub binding: Binding,
}

/// An authenticated data connection between two workers.
pub enum DataStream {
    Plain(TcpStream),
    Tls(Box<TlsStream<TcpStream>>),
}

impl Security {
    /// Loads the cluster secret and the TLS files that the options name.
    pub fn from_options(options: &Options) -> Result<Self, OptionsError> {
        let (secret, tls) = (ClusterSecret::from_options(options)?, Tls::from_options(options)?);
        Ok(Self { secret, tls, ..Self::default() })
    }

    /// Drops the secret, in order to connect as an ordinary REST client.
    pub fn without_secret(self) -> Self {
        Self { secret: None, ..self }
    }

    /// Checks that this process can accept connections: with TLS enabled, it needs a certificate.
    pub fn check_serves(&self) -> Result<(), tls::Error> {
        self.tls.as_ref().map_or(Ok(()), Tls::check_serves)
    }

    /// Returns the URL scheme of control ports, `http` or `https`.
    pub fn scheme(&self) -> &'static str {
        if self.tls.is_some() { "https" } else { "http" }
    }

    /// Returns whether cluster processes must present client certificates.
    pub fn asks_certificates(&self) -> bool {
        self.tls.as_ref().is_some_and(Tls::asks_certificates)
    }

    /// Connects to the control port at `address` (`host:port`) and authenticates as a cluster process.
    pub async fn connect(&self, address: &str) -> Result<Box<dyn Stream>, Error> {
        let stream = self.network.connect(address).await.map_err(Error::Connect)?;
        let (mut stream, binding): (Box<dyn Stream>, Binding) = match &self.tls {
            None => (stream, None),
            Some(tls) => {
                let stream = tls.connect(address, stream).await?;
                let binding = tls::binding(&stream)?;
                (Box::new(stream), binding)
            }
        };
        // Without a secret, internal requests are ordinary HTTP.
        if self.secret.is_some() {
            handshake::dial(&mut stream, Purpose::Control, self.secret.as_ref(), binding).await?;
        }
        Ok(stream)
    }

    /// Sets up TLS, if it is enabled, on an incoming control connection. The secret handshake is left to the
    /// caller.
    pub async fn accept(&self, mut stream: Box<dyn Stream>) -> Result<Accepted, tls::TlsFailure> {
        let Some(tls) = &self.tls else { return Ok(Accepted { stream, is_certified: false, binding: None }) };
        let first = with_timeout(stream.read_u8()).await?;
        if first != FIRST_BYTE {
            with_timeout(plain::turn_away(&mut stream, first)).await?;
            return Err(tls::TlsFailure::Plain);
        }
        let stream =
            tls.accept_control(PrefixedStream { first: Bytes::copy_from_slice(&[first]), stream }).await?;
        let (is_certified, binding) = (tls::is_certified(&stream), tls::binding(&stream)?);
        Ok(Accepted { stream: Box::new(stream), is_certified, binding })
    }

    /// Connects to the data port at `address` (`host:port`) and authenticates both sides.
    pub async fn connect_data(&self, address: &str) -> Result<DataStream, Error> {
        let mut stream = TcpStream::connect(address).await.map_err(Error::Connect)?;
        stream.set_nodelay(true).map_err(Error::Connect)?;
        let Some(tls) = &self.tls else {
            handshake::dial(&mut stream, Purpose::Data, self.secret.as_ref(), None).await?;
            return Ok(DataStream::Plain(stream));
        };
        let mut stream = tls.connect(address, stream).await?;
        let binding = tls::binding(&stream)?;
        handshake::dial(&mut stream, Purpose::Data, self.secret.as_ref(), binding).await?;
        Ok(DataStream::Tls(Box::new(stream)))
    }

    /// Authenticates an incoming connection on a data port.
    pub async fn accept_data(&self, mut stream: TcpStream) -> Result<DataStream, Error> {
        stream.set_nodelay(true).map_err(Error::Connect)?;
        let Some(tls) = &self.tls else {
            handshake::accept(&mut stream, Purpose::Data, self.secret.as_ref(), None).await?;
            return Ok(DataStream::Plain(stream));
        };
        let mut first = [0];
        if with_timeout(stream.peek(&mut first)).await? == 1 && first != [FIRST_BYTE] {
            with_timeout(async {
                let first = stream.read_u8().await?;
                plain::turn_away(&mut stream, first).await
            })
            .await?;
            return Err(tls::TlsFailure::Plain.into());
        }
        let mut stream = tls.accept_data(stream).await?;
        let binding = tls::binding(&stream)?;
        handshake::accept(&mut stream, Purpose::Data, self.secret.as_ref(), binding).await?;
        Ok(DataStream::Tls(Box::new(stream)))
    }
}

async fn with_timeout<T>(future: impl Future<Output = io::Result<T>>) -> Result<T, tls::TlsFailure> {
    match timeout(TLS_TIMEOUT, future).await {
        Ok(result) => result.map_err(tls::TlsFailure::Broken),
        Err(_) => Err(tls::TlsFailure::Silent),
    }
}

/// A connector that lets a pooling HTTP client open authenticated connections to control ports.
#[derive(Debug, Clone)]
pub struct Connector {
    pub security: Security,
    /// The timeout for connecting, including the handshakes.
    pub timeout: Duration,
}

impl tower::Service<Uri> for Connector {
    type Response = TokioIo<Box<dyn Stream>>;
    type Error = Error;
    type Future = BoxFuture<'static, Result<TokioIo<Box<dyn Stream>>, Error>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Error>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, uri: Uri) -> Self::Future {
        let Self { security, timeout } = self.clone();
        Box::pin(async move {
            let address = uri.authority().map_or_else(String::new, |authority| authority.to_string());
            match tokio::time::timeout(timeout, security.connect(&address)).await {
                Ok(connected) => Ok(TokioIo::new(connected?)),
                Err(_) => Err(Error::Connect(io::ErrorKind::TimedOut.into())),
            }
        })
    }
}
