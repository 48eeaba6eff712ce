//! A session: an ordered, bounded, bidirectional stream of messages.
//!
//! Between processes, each message is a big-endian `u32` length followed by its `postcard` encoding. Within
//! one process, a session is a pair of channels.

use std::io;

use bytes::Bytes;
use futures::SinkExt;
use serde::{Serialize, de::DeserializeOwned};
use tokio::{
    io::{AsyncRead, AsyncReadExt as _, AsyncWrite, BufReader},
    sync::mpsc,
};
use tokio_util::codec::{FramedWrite, LengthDelimitedCodec};

/// How many messages may be queued in each direction before the sender has to wait.
const QUEUE_MESSAGES: usize = 64;
/// The limit is high because a `Deploy` carries fragments and splits. Results arrive in chunks of 256 KiB.
const MESSAGE_BYTES_MAX: usize = 256 << 20;
/// The largest initial buffer for a message. The length prefix is untrusted, so the buffer grows only as
/// bytes arrive.
const INITIAL_BUFFER_BYTES: usize = 64 << 10;

/// One end of a session. Messages put into `sender` arrive at the other end's `receiver`. The session has
/// ended when `receiver` yields `None` or `sender` is closed.
pub struct Session<Out, In> {
    pub sender: mpsc::Sender<Out>,
    pub receiver: mpsc::Receiver<In>,
}

impl<Out, In> Session<Out, In>
where
    Out: Send + 'static,
    In: Send + 'static,
{
    /// Creates both ends of an in-process session.
    pub fn pair() -> (Session<Out, In>, Session<In, Out>) {
        let (out_sender, out_receiver) = mpsc::channel(QUEUE_MESSAGES);
        let (in_sender, in_receiver) = mpsc::channel(QUEUE_MESSAGES);
        let here = Session { sender: out_sender, receiver: in_receiver };
        (here, Session { sender: in_sender, receiver: out_receiver })
    }
}

impl<Out, In> Session<Out, In>
where
    Out: Serialize + Send + Sync + 'static,
    In: DeserializeOwned + Send + 'static,
{
    /// Creates a session over a byte stream. Spawns a reader and a writer task, so it must be called inside a
    /// tokio runtime.
    ///
    /// A message that cannot be decoded ends the session, because the peer is another version or another
    /// program.
    pub fn over<S: AsyncRead + AsyncWrite + Send + 'static>(stream: S) -> Self {
        let (read, write) = tokio::io::split(stream);
        let (sender, outgoing) = mpsc::channel(QUEUE_MESSAGES);
        let (incoming, receiver) = mpsc::channel(QUEUE_MESSAGES);
        let writer = tokio::spawn(write_messages(write, outgoing));
        tokio::spawn(async move {
            if read_messages(read, incoming).await == ReadEnd::PeerClosed {
                // This closes the outgoing channel, so that senders notice too.
                writer.abort();
            }
        });
        Session { sender, receiver }
    }
}

fn codec() -> LengthDelimitedCodec {
    LengthDelimitedCodec::builder().max_frame_length(MESSAGE_BYTES_MAX).new_codec()
}

async fn write_messages<Out: Serialize>(write: impl AsyncWrite + Unpin, mut outgoing: mpsc::Receiver<Out>) {
    let mut frames = FramedWrite::new(write, codec());
    while let Some(message) = outgoing.recv().await {
        let encoded = match postcard::to_vec(&message) {
            Ok(encoded) => encoded,
            Err(error) => return tracing::error!(%error, "cannot encode a message; closing the session"),
        };
        // Flush only when the queue is empty, so that queued messages share one write.
        let written = match outgoing.is_empty() {
            true => frames.send(Bytes::from(encoded)).await,
            false => frames.feed(Bytes::from(encoded)).await,
        };
        if let Err(error) = written {
            return tracing::debug!(%error, "the session's connection broke while writing");
        }
    }
    // All senders have been dropped: flush, then signal the end to the peer.
    let _ = SinkExt::<Bytes>::close(&mut frames).await;
}

#[derive(PartialEq, Eq)]
enum ReadEnd {
    PeerClosed,
    /// The local receiver was dropped. Queued outgoing messages are still sent.
    ReceiverDropped,
}

async fn read_messages<In: DeserializeOwned>(
    read: impl AsyncRead + Unpin,
    incoming: mpsc::Sender<In>,
) -> ReadEnd {
    let mut read = BufReader::new(read);
    loop {
        let frame = tokio::select! {
            frame = read_frame(&mut read) => frame,
            () = incoming.closed() => return ReadEnd::ReceiverDropped,
        };
        let message = match frame {
            Ok(None) => return ReadEnd::PeerClosed,
            Err(error) => {
                tracing::debug!(%error, "the session's connection broke while reading");
                return ReadEnd::PeerClosed;
            }
            Ok(Some(frame)) => postcard::from_bytes(&frame),
        };
        match message {
            Ok(message) => {
                if incoming.send(message).await.is_err() {
                    return ReadEnd::ReceiverDropped;
                }
            }
            Err(error) => {
                tracing::error!(?error, "cannot decode a message; closing the session");
                return ReadEnd::PeerClosed;
            }
        }
    }
}

/// Reads the bytes of the next message. Returns `None` if the connection was closed between two messages.
async fn read_frame(read: &mut (impl AsyncRead + Unpin)) -> io::Result<Option<Vec<u8>>> {
    let mut length = [0; 4];
    match read.read(&mut length).await? {
        0 => return Ok(None),
        begun => read.read_exact(&mut length[begun..]).await?,
    };
    let length = u32::from_be_bytes(length) as usize;
    if length > MESSAGE_BYTES_MAX {
        let text = format!("a message has {length} bytes; at most {MESSAGE_BYTES_MAX} are allowed");
        return Err(io::Error::new(io::ErrorKind::InvalidData, text));
    }
    let mut frame = Vec::with_capacity(length.min(INITIAL_BUFFER_BYTES));
    let read = read.take(length as u64).read_to_end(&mut frame).await?;
    if read < length { Err(io::ErrorKind::UnexpectedEof.into()) } else { Ok(Some(frame)) }
}

#[cfg(test)]
mod tests {
    use std::{
        pin::Pin,
        task::{Context, Poll},
    };

    use tokio::io::ReadBuf;

    use super::*;

    /// A reader that yields `bytes` and then stalls. It records by how much the offered buffer ever exceeded
    /// the bytes delivered so far.
    struct StallingReader<'a> {
        bytes: &'a [u8],
        given: usize,
        room: usize,
    }

    impl AsyncRead for StallingReader<'_> {
        fn poll_read(
            mut self: Pin<&mut Self>,
            _: &mut Context<'_>,
            buffer: &mut ReadBuf<'_>,
        ) -> Poll<io::Result<()>> {
            self.room = self.room.max(buffer.remaining().saturating_sub(self.given));
            let part = self.bytes.len().min(buffer.remaining());
            let (now, later) = self.bytes.split_at(part);
            if now.is_empty() {
                return Poll::Pending;
            }
            buffer.put_slice(now);
            self.bytes = later;
            self.given += part;
            Poll::Ready(Ok(()))
        }
    }

    #[tokio::test]
    async fn a_large_length_prefix_alone_allocates_little() {
        for given in [0, 100, 1 << 20] {
            let bytes = [&(MESSAGE_BYTES_MAX as u32).to_be_bytes()[..], &vec![7; given]].concat();
            let mut stalls = StallingReader { bytes: &bytes, given: 0, room: 0 };
            assert!(futures::poll!(std::pin::pin!(read_frame(&mut stalls))).is_pending());
            assert!(stalls.bytes.is_empty() && stalls.room <= 2 * INITIAL_BUFFER_BYTES, "{}", stalls.room);
        }
        let too_long = (MESSAGE_BYTES_MAX as u32 + 1).to_be_bytes();
        let error = read_frame(&mut too_long.as_slice()).await.unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::InvalidData);
        let torn = read_frame(&mut [0, 0, 0, 2, 1].as_slice()).await.unwrap_err();
        assert_eq!(torn.kind(), io::ErrorKind::UnexpectedEof);
    }

    #[tokio::test]
    async fn messages_cross_a_byte_stream_in_order_and_the_end_is_seen() {
        let (left, right) = tokio::io::duplex(64);
        let left = Session::<String, u32>::over(left);
        let mut right = Session::<u32, String>::over(right);
        for number in 0..100 {
            left.sender.send(format!("message {number}")).await.unwrap();
            assert_eq!(right.receiver.recv().await, Some(format!("message {number}")));
        }
        drop(left);
        assert_eq!(right.receiver.recv().await, None);
    }

    #[tokio::test]
    async fn garbage_ends_the_session() {
        let (left, right) = tokio::io::duplex(64);
        let left = Session::<u8, u8>::over(left);
        let mut right = Session::<String, String>::over(right);
        left.sender.send(200).await.unwrap();
        assert_eq!(right.receiver.recv().await, None);
    }
}
