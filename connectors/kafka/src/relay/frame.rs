//! Reads and writes the frames of Kafka's protocol, before the peer is authenticated.

use std::io;

use bytes::Bytes;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};

/// The brokers' default `sasl.server.max.receive.size`.
const FRAME_BYTES_MAX: u32 = 512 << 10;

/// A connection, with or without TLS.
pub trait Stream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Stream for T {}

/// Reads a frame without its length. Returns `None` if the length shows that the peer has another protocol.
pub async fn read(stream: &mut impl Stream) -> io::Result<Option<Bytes>> {
    let length = stream.read_u32().await?;
    if length > FRAME_BYTES_MAX {
        return Ok(None);
    }
    let mut frame = vec![0; length as usize];
    stream.read_exact(&mut frame).await?;
    Ok(Some(frame.into()))
}

pub async fn write(stream: &mut impl Stream, frame: &[u8]) -> io::Result<()> {
    stream.write_all(&[&(frame.len() as u32).to_be_bytes(), frame].concat()).await?;
    stream.flush().await
}
