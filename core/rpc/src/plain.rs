//! Rejects plaintext clients on a TLS port, with an error in the protocol that they used: HTTP or the cluster
//! handshake.

use std::io;

use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};

use crate::{
    handshake::{self, OPENING},
    linger,
};

/// The response body for an HTTP client.
const BODY: &str =
    r#"{"errors":["this port speaks HTTPS: call it by `https://`, with `security.ssl.ca`"],"code":"https"}"#;

/// Tells the client that it must use TLS, and closes the connection. `first` is the byte that the caller has
/// already read.
pub async fn turn_away<S>(stream: &mut S, first: u8) -> io::Result<()>
where
    S: AsyncRead + AsyncWrite + Unpin,
{
    let mut read = vec![first];
    while read.len() < OPENING.len() && OPENING.starts_with(&read) {
        read.push(stream.read_u8().await?);
    }
    if read == OPENING {
        return handshake::refuse_plain(stream).await;
    }
    let length = BODY.len();
    let head = "HTTP/1.1 400 Bad Request\r\ncontent-type: application/json\r\nconnection: close\r\n";
    stream.write_all(format!("{head}content-length: {length}\r\n\r\n{BODY}").as_bytes()).await?;
    linger::end(stream).await
}
