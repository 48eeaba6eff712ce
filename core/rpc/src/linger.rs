//! Lingering close, for rejecting a peer with an explanation.
//!
//! Closing a socket that has unread data resets the connection, and the peer might never see the explanation.

use std::{io, time::Duration};

use tokio::{
    io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _},
    time::timeout,
};

/// Incoming data is discarded for at most this long, and up to `LINGER_BYTES`.
const LINGER: Duration = Duration::from_secs(1);
const LINGER_BYTES: u64 = 64 << 10;

/// Shuts down the write side, then briefly discards whatever the peer still sends.
pub async fn end<S>(stream: &mut S) -> io::Result<()>
where
    S: AsyncRead + AsyncWrite + Unpin,
{
    stream.shutdown().await?;
    // Errors do not matter here, because our last message has been sent.
    let rest = &mut stream.take(LINGER_BYTES);
    let _ = timeout(LINGER, tokio::io::copy(rest, &mut tokio::io::sink())).await;
    Ok(())
}
