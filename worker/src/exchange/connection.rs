//! The I/O that both ends of a worker-to-worker connection share: the preface (magic bytes and protocol
//! version), vectored frame writes, pings and timeouts. A block is a frame's worth of Arrow-encoded rows.

use std::{
    io::{self, IoSlice},
    pin::pin,
    time::Duration,
};

use arrow::buffer::Buffer;
use futures::{Stream, StreamExt as _};
use tokio::{
    io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _},
    time::timeout,
};

use super::{
    block::EncodedBlock,
    frame::{self, ChannelId, Frame, PREFACE, Role},
    subpartition_queue::QueueReservation,
};

/// The timeout for connecting, and separately for receiving the peer's preface.
pub const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// A ping is sent after this long without an outgoing frame.
const PING_INTERVAL: Duration = Duration::from_secs(10);
/// The peer is considered dead if reading or writing a frame takes this long.
const IO_TIMEOUT: Duration = Duration::from_secs(40);
/// The maximum number of frames in one vectored write.
const FRAMES_PER_WRITE: usize = 16;

/// A frame waiting to be written. A block's buffers are referenced, not copied.
pub struct Outgoing {
    header: Vec<u8>,
    body: Vec<Buffer>,
    /// Queue space and memory, released once the frame has been written.
    _held: Option<QueueReservation>,
}

impl Outgoing {
    /// Wraps a block. `held` is released once the frame has been written.
    pub fn block(channel: ChannelId, block: EncodedBlock, held: Option<QueueReservation>) -> Self {
        Self { header: frame::block_header(channel, block.bytes).to_vec(), body: block.buffers, _held: held }
    }
}

impl From<Frame> for Outgoing {
    fn from(frame: Frame) -> Self {
        Self { header: frame.encode(), body: Vec::new(), _held: None }
    }
}

/// Exchanges prefaces to check that the peer uses the same protocol version.
pub async fn greet(
    read: &mut (impl AsyncRead + Unpin),
    write: &mut (impl AsyncWrite + Unpin),
) -> io::Result<()> {
    let exchange = async {
        write.write_all(&PREFACE).await?;
        write.flush().await?;
        let mut theirs = [0; PREFACE.len()];
        read.read_exact(&mut theirs).await?;
        if theirs == PREFACE {
            return Ok(());
        }
        Err(io::Error::new(io::ErrorKind::InvalidData, "the other side does not speak our data protocol"))
    };
    timeout(CONNECT_TIMEOUT, exchange).await.unwrap_or_else(|_| Err(timed_out(CONNECT_TIMEOUT)))
}

/// Reads the next frame, skipping pings. Returns `None` if the connection was closed cleanly.
pub async fn read_frame<R: AsyncRead + Unpin>(reader: &mut R, role: Role) -> io::Result<Option<Frame>> {
    loop {
        match timeout(IO_TIMEOUT, frame::read(reader, role)).await {
            Err(_) => return Err(timed_out(IO_TIMEOUT)),
            Ok(Ok(Some(Frame::Ping))) => {}
            Ok(result) => return result,
        }
    }
}

/// Writes `frames` until the stream ends, and sends pings while it is idle.
pub async fn write_frames(
    mut writer: impl AsyncWrite + Unpin,
    frames: impl Stream<Item = Outgoing>,
) -> io::Result<()> {
    let mut frames = pin!(frames.ready_chunks(FRAMES_PER_WRITE));
    loop {
        let ready = match timeout(PING_INTERVAL, frames.next()).await {
            Ok(Some(ready)) => ready,
            Ok(None) => return writer.shutdown().await,
            Err(_) => vec![Frame::Ping.into()],
        };
        match timeout(IO_TIMEOUT, write_all(&mut writer, &ready)).await {
            Ok(result) => result?,
            Err(_) => return Err(timed_out(IO_TIMEOUT)),
        }
    }
}

async fn write_all(writer: &mut (impl AsyncWrite + Unpin), frames: &[Outgoing]) -> io::Result<()> {
    let mut slices: Vec<IoSlice<'_>> = Vec::new();
    for frame in frames {
        slices.push(IoSlice::new(&frame.header));
        slices.extend(frame.body.iter().map(|buffer| IoSlice::new(buffer)));
    }
    let mut rest = slices.as_mut_slice();
    while !rest.is_empty() {
        let written = writer.write_vectored(rest).await?;
        if written == 0 {
            return Err(io::ErrorKind::WriteZero.into());
        }
        IoSlice::advance_slices(&mut rest, written);
    }
    // TLS may have buffered the last record. On a plain socket this does nothing.
    writer.flush().await
}

fn timed_out(time: Duration) -> io::Error {
    io::Error::new(io::ErrorKind::TimedOut, format!("the other side was silent for {} s", time.as_secs()))
}
