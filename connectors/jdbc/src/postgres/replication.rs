//! A connection in the streaming replication protocol, which `tokio-postgres` cannot open.

use std::{
    io,
    sync::Arc,
    time::{Duration, SystemTime},
};

use bytes::{Buf as _, BufMut as _, Bytes, BytesMut};
use futures::FutureExt as _;
use postgres_protocol::{
    authentication::{
        md5_hash,
        sasl::{ChannelBinding, SCRAM_SHA_256, ScramSha256},
    },
    message::frontend,
};
use tokio::{
    io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _, ReadHalf, WriteHalf},
    net::TcpStream,
    sync::{Notify, watch},
    task::JoinSet,
    time::timeout,
};

use super::{
    client::kind_of,
    tls::Tls,
    types::EPOCH_US,
    url::{Encryption, JdbcUrl},
};
use crate::driver::{DriverError, DriverResult, ErrorKind};

/// Well within any `wal_sender_timeout`. Each status asks for an answer, so a quiet server is not silent.
const STATUS_INTERVAL: Duration = Duration::from_secs(1);
/// A server that decodes a large transaction answers only now and then.
const SILENCE_MAX: Duration = Duration::from_secs(300);
const READ_BYTES: usize = 64 << 10;

trait Socket: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Socket for T {}

/// Splits what the server sends into messages.
struct MessageReader {
    socket: ReadHalf<Box<dyn Socket>>,
    buffer: BytesMut,
}

impl MessageReader {
    /// Returns the type and the body of the next message, or the server's error. It is cancel safe.
    async fn next(&mut self) -> DriverResult<(u8, Bytes)> {
        loop {
            if let Some(&[kind, a, b, c, d]) = self.buffer.first_chunk() {
                let length = 1 + u32::from_be_bytes([a, b, c, d]).max(4) as usize;
                if self.buffer.len() >= length {
                    let body = self.buffer.split_to(length).freeze().slice(5..);
                    return if kind == b'E' { Err(server_error(&body)) } else { Ok((kind, body)) };
                }
            }
            self.buffer.reserve(READ_BYTES);
            if self.socket.read_buf(&mut self.buffer).await? == 0 {
                return Err(DriverError::new(ErrorKind::Transient, "the replication connection is closed"));
            }
        }
    }
}

/// A connection that has logged in, and takes commands.
pub struct ReplicationConnection {
    reader: MessageReader,
    writer: WriteHalf<Box<dyn Socket>>,
}

impl ReplicationConnection {
    pub async fn open(url: &JdbcUrl, limit: Duration) -> DriverResult<Self> {
        let opened = timeout(limit, Self::connect(url)).await;
        opened.map_err(|_| DriverError::new(ErrorKind::Transient, "no answer to a login for replication"))?
    }

    async fn connect(url: &JdbcUrl) -> DriverResult<Self> {
        let (reader, writer) = tokio::io::split(socket(url).await?);
        let mut connection =
            Self { reader: MessageReader { socket: reader, buffer: BytesMut::new() }, writer };
        let user = url.user.as_deref().unwrap_or_default();
        let parameters = [
            ("user", user),
            ("database", &url.database),
            ("replication", "database"),
            ("client_encoding", "UTF8"),
            ("application_name", url.application_name.as_deref().unwrap_or("thalweg")),
            ("options", url.options.as_deref().unwrap_or_default()),
        ];
        connection.send(|out| frontend::startup_message(parameters, out)).await?;
        let password = url.password.as_deref().unwrap_or_default().as_bytes();
        let mut scram = ScramSha256::new(password, ChannelBinding::unsupported());
        loop {
            let (kind, mut body) = connection.reader.next().await?;
            match (kind, body.try_get_u32().ok()) {
                (b'Z', _) => return Ok(connection),
                (b'R', Some(3)) => connection.send(|out| frontend::password_message(password, out)).await?,
                (b'R', Some(5)) => {
                    let hash =
                        md5_hash(user.as_bytes(), password, body.first_chunk().copied().unwrap_or_default());
                    connection.send(|out| frontend::password_message(hash.as_bytes(), out)).await?;
                }
                (b'R', Some(10)) => {
                    connection
                        .send(|out| frontend::sasl_initial_response(SCRAM_SHA_256, scram.message(), out))
                        .await?;
                }
                (b'R', Some(11)) => {
                    scram.update(&body)?;
                    connection.send(|out| frontend::sasl_response(scram.message(), out)).await?;
                }
                (b'R', Some(12)) => scram.finish(&body)?,
                (b'R', Some(1..)) => {
                    return Err(DriverError::new(
                        ErrorKind::Login,
                        "the server asks for a login without a password",
                    ));
                }
                _ => {}
            }
        }
    }

    async fn send(&mut self, write: impl FnOnce(&mut BytesMut) -> io::Result<()>) -> DriverResult<()> {
        let mut out = BytesMut::new();
        write(&mut out)?;
        self.writer.write_all(&out).await?;
        Ok(self.writer.flush().await?)
    }

    /// Runs a command, and returns the first value of its result.
    pub async fn command(&mut self, command: &str) -> DriverResult<String> {
        self.send(|out| frontend::query(command, out)).await?;
        let mut first = String::new();
        loop {
            match self.reader.next().await? {
                (b'D', mut row) => {
                    row.try_get_u16()?;
                    let length = row.try_get_u32()? as usize;
                    first = String::from_utf8_lossy(row.get(..length).unwrap_or_default()).into_owned();
                }
                // The server is ready for a command, or has begun to stream.
                (b'Z' | b'W', _) => return Ok(first),
                _ => {}
            }
        }
    }

    /// Runs `START_REPLICATION`. The server is told each value of `confirmed`, and frees the log before it.
    pub async fn start(
        mut self,
        command: &str,
        confirmed: watch::Receiver<u64>,
    ) -> DriverResult<ReplicationStream> {
        self.command(command).await?;
        let status_wanted = Arc::new(Notify::new());
        let mut status_task = JoinSet::new();
        status_task.spawn(send_statuses(self.writer, confirmed, Arc::clone(&status_wanted)));
        Ok(ReplicationStream { reader: self.reader, status_wanted, _status_task: status_task })
    }
}

/// A message of the stream.
pub enum StreamMessage {
    /// A message of the output plugin.
    Data(Bytes),
    /// The server has sent all transactions that end before this LSN.
    Keepalive(u64),
}

/// A connection that streams a slot. Dropping it closes the socket.
pub struct ReplicationStream {
    reader: MessageReader,
    status_wanted: Arc<Notify>,
    /// Keeps the connection alive while backpressure keeps the job from reading.
    _status_task: JoinSet<io::Result<()>>,
}

impl ReplicationStream {
    /// Returns `None` if it may not wait, and no message has arrived.
    pub async fn next(&mut self, may_wait: bool) -> DriverResult<Option<StreamMessage>> {
        loop {
            let (kind, mut body) = match self.reader.next().now_or_never() {
                Some(message) => message?,
                None if !may_wait => return Ok(None),
                None => timeout(SILENCE_MAX, self.reader.next()).await.map_err(|_| {
                    DriverError::new(
                        ErrorKind::Transient,
                        format!("no answer within {} s", SILENCE_MAX.as_secs()),
                    )
                })??,
            };
            match (kind, body.try_get_u8()) {
                (b'd', Ok(b'w')) if body.len() > 24 => {
                    return Ok(Some(StreamMessage::Data(body.slice(24..))));
                }
                (b'd', Ok(b'k')) => return Ok(Some(StreamMessage::Keepalive(body.try_get_u64()?))),
                (b'c' | b'C', _) => {
                    return Err(DriverError::new(ErrorKind::Transient, "the server is shutting down"));
                }
                _ => {}
            }
        }
    }

    /// Makes the server say how far it has sent.
    pub fn request_keepalive(&self) {
        self.status_wanted.notify_one();
    }
}

async fn send_statuses(
    mut socket: WriteHalf<Box<dyn Socket>>,
    confirmed: watch::Receiver<u64>,
    is_wanted: Arc<Notify>,
) -> io::Result<()> {
    loop {
        let _ = timeout(STATUS_INTERVAL, is_wanted.notified()).await;
        let lsn = *confirmed.borrow();
        let now_us = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().as_micros() as i64 - EPOCH_US;
        let mut message = Vec::from(*b"d\0\0\0\x26r");
        // Written, flushed and applied.
        (0..3).for_each(|_| message.put_u64(lsn));
        message.put_i64(now_us);
        message.put_u8(1);
        socket.write_all(&message).await?;
        socket.flush().await?;
    }
}

async fn socket(url: &JdbcUrl) -> DriverResult<Box<dyn Socket>> {
    let (host, port) = &url.hosts[0];
    let mut socket = TcpStream::connect((host.as_str(), *port)).await?;
    socket.set_nodelay(true)?;
    if url.encryption == Encryption::Disabled {
        return Ok(Box::new(socket));
    }
    let mut request = BytesMut::new();
    frontend::ssl_request(&mut request);
    socket.write_all(&request).await?;
    match socket.read_u8().await? {
        b'S' => {
            let tls = Tls::of(url).map_err(|error| DriverError::new(ErrorKind::Permanent, error.chain()))?;
            Ok(Box::new(tls.connect(host, socket).await?))
        }
        _ if url.encryption == Encryption::Preferred => Ok(Box::new(socket)),
        _ => Err(DriverError::new(
            ErrorKind::Permanent,
            "the server does not support TLS, which `sslmode` requires",
        )),
    }
}

/// Converts an `ErrorResponse`, whose fields each begin with a letter.
fn server_error(body: &[u8]) -> DriverError {
    let field = |letter: u8| {
        let found = body.split(|byte| *byte == 0).find_map(|field| field.strip_prefix(&[letter]));
        found.map(|text| String::from_utf8_lossy(text).trim_end_matches('.').to_owned())
    };
    let texts = Vec::from_iter(b"MDH".iter().copied().filter_map(field));
    DriverError::new(kind_of(&field(b'C').unwrap_or_default()), texts.join("; "))
}

impl From<io::Error> for DriverError {
    fn from(error: io::Error) -> Self {
        // rustls reports certificates as `InvalidData`.
        let is_permanent = matches!(error.kind(), io::ErrorKind::InvalidData | io::ErrorKind::InvalidInput);
        Self::new(if is_permanent { ErrorKind::Permanent } else { ErrorKind::Transient }, error.to_string())
    }
}

impl From<bytes::TryGetError> for DriverError {
    fn from(_: bytes::TryGetError) -> Self {
        Self::new(ErrorKind::Permanent, "a message of the log is truncated")
    }
}
