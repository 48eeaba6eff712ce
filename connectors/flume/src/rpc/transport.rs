//! Puts compression and TLS on a socket. A client is told which to use, and a server sees it from the first bytes.

use std::{io, path::Path, sync::Arc, time::Duration};

use rustls::pki_types::ServerName;
use thalweg_connector_core::error::{Error, Result};
use thalweg_net::{KeyStore, tls};
use tokio::{
    io::{AsyncBufReadExt as _, AsyncRead, AsyncWrite, BufReader},
    net::TcpStream,
    time::timeout,
};
use tokio_rustls::{TlsAcceptor, TlsConnector};

use super::{binary::invalid, deflate::Deflated};
use crate::options::SinkOptions;

/// The first bytes of a zlib stream and of a TLS handshake. A frame begins with 0, as serial numbers start low.
const ZLIB_START: u8 = 0x78;
const TLS_START: u8 = 0x16;
const TLS_HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(30);
/// Responses are a few bytes each.
const RESPONSE_COMPRESSION_LEVEL: u32 = 1;
const READ_BUFFER_BYTES: usize = 32 << 10;

/// A connection, whatever its layers.
pub trait Transport: AsyncRead + AsyncWrite + Unpin + Send {}

impl<T: AsyncRead + AsyncWrite + Unpin + Send> Transport for T {}

/// A buffered connection.
pub type Stream = BufReader<Box<dyn Transport>>;

fn buffered(transport: impl Transport + 'static) -> Stream {
    BufReader::with_capacity(READ_BUFFER_BYTES, Box::new(transport))
}

/// Reads a source's certificate and key.
pub fn tls_acceptor(keystore: &Path, password: Option<&str>) -> Result<TlsAcceptor> {
    Ok(Arc::new(tls::server_config(KeyStore::new(keystore, "option `keystore`").with_password(password))?)
        .into())
}

/// Returns a sink's TLS settings and the name that it expects, if it uses TLS.
pub fn tls_connector(options: &SinkOptions) -> Result<Option<(TlsConnector, ServerName<'static>)>> {
    let Some(trust) = options.trust else { return Ok(None) };
    let authorities = options.truststore.as_deref().map(|path| KeyStore::new(path, "option `truststore`"));
    let authorities = authorities.map(|store| store.with_password(options.truststore_password.as_deref()));
    let name = ServerName::try_from(options.hostname.clone()).map_err(|_| {
        Error::InvalidOption(format!("option `hostname` cannot be `{}`: expected a host", options.hostname))
    })?;
    Ok(Some((Arc::new(tls::client_config(trust, authorities, None)?).into(), name)))
}

/// Waits for a client's first bytes, and adds the layers that they show. With `tls`, the client must use TLS.
pub async fn accept(socket: TcpStream, tls: Option<&TlsAcceptor>) -> io::Result<Stream> {
    socket.set_nodelay(true)?;
    let mut stream = inflated_if_needed(buffered(socket)).await?;
    match (stream.fill_buf().await?.first(), tls) {
        (Some(&TLS_START), Some(tls)) => {
            let secured = timeout(TLS_HANDSHAKE_TIMEOUT, tls.accept(stream)).await??;
            // Before 1.10, Flume compressed within TLS.
            inflated_if_needed(buffered(secured)).await
        }
        (Some(&TLS_START), None) => Err(invalid("it uses TLS; set the table's `ssl` and `keystore`")),
        (Some(_), Some(_)) => Err(invalid("it does not use TLS; set `ssl = true` on the agent's sink")),
        _ => Ok(stream),
    }
}

async fn inflated_if_needed(mut stream: Stream) -> io::Result<Stream> {
    let is_compressed = stream.fill_buf().await?.first() == Some(&ZLIB_START);
    Ok(if is_compressed { buffered(Deflated::new(stream, RESPONSE_COMPRESSION_LEVEL)) } else { stream })
}

/// Connects to an agent.
pub async fn connect(
    options: &SinkOptions,
    tls: Option<&(TlsConnector, ServerName<'static>)>,
) -> io::Result<Stream> {
    let socket = TcpStream::connect((options.hostname.as_str(), options.port)).await?;
    socket.set_nodelay(true)?;
    let mut stream = buffered(socket);
    if let Some(level) = options.compression_level {
        stream = buffered(Deflated::new(stream, level));
    }
    match tls {
        Some((connector, name)) => Ok(buffered(connector.connect(name.clone(), stream).await?)),
        None => Ok(stream),
    }
}
