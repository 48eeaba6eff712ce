//! The wire format of data connections. A frame is a 12-byte header followed by a body.
//!
//! The consuming worker connects and sends `Open`, `Fetch`, `Credit`, `RowCredit` and `Close`. The producing
//! worker sends `Block`, `Signal`, `End` and `Failed`. On a pipelined channel, a block is the next part of an
//! Arrow IPC stream. On a blocking one, it is a chunk of shuffle files.
//!
//! The peer is not trusted: every length has a limit, and an invalid frame closes the connection.

use std::io;

use arrow::buffer::Buffer;
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use thalweg_graph::exchange::{ResultPartitionId, SubpartitionRange};
use tokio::io::{AsyncRead, AsyncReadExt as _};

use super::{credit::RowCredit, event::Signal, fetch_failed::FetchFailed};

/// Magic bytes and the protocol version. Each side sends them after authentication, before its first frame.
pub const PREFACE: [u8; 8] = *b"THALWEG\x04";
/// The length of a frame header.
pub const HEADER_BYTES: usize = 12;
/// The maximum body size of frames other than blocks.
const CONTROL_BYTES_MAX: usize = 64 << 10;
/// The reason of a failure is cut to this size.
const REASON_BYTES_MAX: usize = CONTROL_BYTES_MAX / 2;
/// The maximum body size of a block.
pub const BLOCK_BYTES_MAX: usize = 1 << 30;

/// The largest initial buffer for a body. Most blocks fit into it.
const INITIAL_BUFFER_BYTES: usize = 8 << 20;

/// The local side of a connection, which determines the frames that it may receive.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Role {
    Consumer,
    Producer,
}

/// Identifies a channel within its connection. The consumer chooses the ids and never reuses one.
pub type ChannelId = u32;

/// A consumer's request for one pipelined subpartition. It waits for the producer to start.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct OpenRequest {
    pub partition: ResultPartitionId,
    pub subpartition: u32,
    /// The initial credit: how many bytes may be in flight. A larger block costs the whole window.
    pub window_bytes: u32,
}

/// A consumer's request for the same subpartitions of shuffle files, which must already exist.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FetchRequest {
    pub partitions: Vec<ResultPartitionId>,
    pub range: SubpartitionRange,
    /// As in [`OpenRequest`].
    pub window_bytes: u32,
}

/// One message on a data connection.
#[derive(Debug, Clone, PartialEq)]
pub enum Frame {
    /// Opens a channel that reads a queue.
    Open(ChannelId, OpenRequest),
    /// Opens a channel that reads shuffle files.
    Fetch(ChannelId, FetchRequest),
    /// Allows the producer to send this many more bytes.
    Credit(ChannelId, u32),
    /// Bounds the rows that the producer's task may be ahead.
    RowCredit(ChannelId, RowCredit),
    /// The consumer has stopped reading the channel.
    Close(ChannelId),
    /// The channel's next rows.
    Block(ChannelId, Buffer),
    /// A watermark, idle marker or barrier. It costs no credit.
    Signal(ChannelId, Signal),
    /// All that was requested has been sent.
    End(ChannelId),
    /// One of the requested partitions cannot be read.
    Failed(ChannelId, FetchFailed),
    /// Keeps an idle connection alive.
    Ping,
}

const OPEN: u8 = 1;
const CREDIT: u8 = 2;
const CLOSE: u8 = 3;
const BLOCK: u8 = 4;
const END: u8 = 5;
const FAILED: u8 = 6;
const PING: u8 = 7;
const FETCH: u8 = 8;
const ROW_CREDIT: u8 = 9;
const SIGNAL: u8 = 16;

/// Encodes a header: the kind, three zero bytes, then the channel id and the body length as little-endian
/// `u32`s.
fn header(kind: u8, channel: ChannelId, body_bytes: usize) -> [u8; HEADER_BYTES] {
    let body_bytes = u32::try_from(body_bytes).expect("frame bodies are far smaller than 4 GiB");
    let mut header = [0; HEADER_BYTES];
    header[0] = kind;
    header[4..8].copy_from_slice(&channel.to_le_bytes());
    header[8..].copy_from_slice(&body_bytes.to_le_bytes());
    header
}

/// Returns only the header of a block, so that the body can be written without copying.
pub fn block_header(channel: ChannelId, body_bytes: usize) -> [u8; HEADER_BYTES] {
    header(BLOCK, channel, body_bytes)
}

impl Frame {
    /// Encodes the frame's header and body.
    pub fn encode(&self) -> Vec<u8> {
        let (kind, channel, body) = match self {
            Frame::Open(channel, request) => {
                let body = postcard::to_vec(request).expect("a request is plain data");
                (OPEN, *channel, body)
            }
            Frame::Fetch(channel, request) => {
                (FETCH, *channel, postcard::to_vec(request).expect("a request is plain data"))
            }
            Frame::Credit(channel, bytes) => (CREDIT, *channel, bytes.to_le_bytes().to_vec()),
            Frame::RowCredit(channel, credit) => {
                (ROW_CREDIT, *channel, postcard::to_vec(credit).expect("a credit is plain data"))
            }
            Frame::Close(channel) => (CLOSE, *channel, Vec::new()),
            Frame::Block(channel, bytes) => (BLOCK, *channel, bytes.to_vec()),
            Frame::Signal(channel, signal) => {
                let body = postcard::to_vec(signal).expect("a signal is plain data");
                (SIGNAL, *channel, body)
            }
            Frame::End(channel) => (END, *channel, Vec::new()),
            Frame::Failed(channel, FetchFailed { partition, why }) => {
                let why = why[..why.floor_char_boundary(REASON_BYTES_MAX)].to_owned();
                let body = postcard::to_vec(&FetchFailed { partition: *partition, why });
                (FAILED, *channel, body.expect("a failure is plain data"))
            }
            Frame::Ping => (PING, 0, Vec::new()),
        };
        let mut bytes = Vec::with_capacity(HEADER_BYTES + body.len());
        bytes.extend_from_slice(&header(kind, channel, body.len()));
        bytes.extend_from_slice(&body);
        bytes
    }
}

/// Reads the next frame. Returns `None` if the connection was closed between two frames.
pub async fn read<R: AsyncRead + Unpin>(reader: &mut R, role: Role) -> io::Result<Option<Frame>> {
    let mut header = [0; HEADER_BYTES];
    // Unlike `read_exact`, a plain read distinguishes a clean close from a truncated frame.
    match reader.read(&mut header).await? {
        0 => return Ok(None),
        read => reader.read_exact(&mut header[read..]).await?,
    };
    let word = |at: usize| u32::from_le_bytes([header[at], header[at + 1], header[at + 2], header[at + 3]]);
    let (kind, channel, body_bytes) = (header[0], word(4), word(8) as usize);
    check(kind, role, body_bytes)?;
    if header[1..4] != [0; 3] {
        return Err(invalid("the reserved bytes of a frame header are not zero"));
    }
    // Use one buffer, so that the batch can be decoded in place, and do not zero it first. The length is
    // untrusted, so the buffer for a very large body grows only as bytes arrive.
    let mut body = Vec::with_capacity(body_bytes.min(INITIAL_BUFFER_BYTES));
    while body.len() < body_bytes {
        let missing = body_bytes - body.len();
        if body.len() == body.capacity() {
            body.reserve_exact(missing.min(body.len()));
        }
        if reader.take(missing as u64).read_buf(&mut body).await? == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
    }
    decode(kind, channel, Buffer::from_vec(body)).map(Some)
}

fn check(kind: u8, role: Role, body_bytes: usize) -> io::Result<()> {
    let (receiver, limit) = match kind {
        OPEN | FETCH | ROW_CREDIT => (Some(Role::Producer), CONTROL_BYTES_MAX),
        CREDIT => (Some(Role::Producer), 4),
        CLOSE => (Some(Role::Producer), 0),
        BLOCK => (Some(Role::Consumer), BLOCK_BYTES_MAX),
        SIGNAL => (Some(Role::Consumer), CONTROL_BYTES_MAX),
        END => (Some(Role::Consumer), 0),
        FAILED => (Some(Role::Consumer), CONTROL_BYTES_MAX),
        PING => (None, 0),
        _ => return Err(invalid(format!("a frame has the unknown kind {kind}"))),
    };
    if receiver.is_some_and(|receiver| receiver != role) {
        return Err(invalid(format!("a frame of kind {kind} came to the wrong side")));
    }
    if body_bytes > limit {
        return Err(invalid(format!(
            "a frame of kind {kind} has {body_bytes} bytes; at most {limit} are allowed"
        )));
    }
    Ok(())
}

fn decode(kind: u8, channel: ChannelId, body: Buffer) -> io::Result<Frame> {
    Ok(match kind {
        OPEN => Frame::Open(channel, deserialize(&body, "a request")?),
        FETCH => Frame::Fetch(channel, deserialize(&body, "a request")?),
        CREDIT => {
            let bytes = body.as_slice().try_into().map_err(|_| invalid("a credit is not four bytes"))?;
            Frame::Credit(channel, u32::from_le_bytes(bytes))
        }
        ROW_CREDIT => Frame::RowCredit(channel, deserialize(&body, "a row credit")?),
        CLOSE => Frame::Close(channel),
        BLOCK => Frame::Block(channel, body),
        SIGNAL => Frame::Signal(channel, deserialize(&body, "a signal")?),
        END => Frame::End(channel),
        FAILED => Frame::Failed(channel, deserialize(&body, "a failure")?),
        _ => Frame::Ping,
    })
}

fn deserialize<T: DeserializeOwned>(body: &[u8], what: &str) -> io::Result<T> {
    postcard::from_bytes(body).map_err(|_| invalid(format!("{what} cannot be decoded")))
}

fn invalid(why: impl Into<String>) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, why.into())
}

#[cfg(test)]
mod tests {
    use futures::executor::block_on;
    use proptest::prelude::*;
    use thalweg_graph::{
        Attempt, CheckpointId, EdgeId, JobId, SubtaskId, VertexId,
        checkpoint::{AfterBarrier, Barrier},
    };

    use super::*;
    use crate::watermark::Watermark;

    fn requests() -> impl Strategy<Value = OpenRequest> {
        (any::<u128>(), any::<[u32; 6]>()).prop_map(|(job, n)| {
            let subtask = SubtaskId { vertex: VertexId(n[0]), index: n[1] };
            let producer = Attempt { job: JobId(job), subtask, number: n[2] };
            OpenRequest {
                partition: ResultPartitionId { producer, edge: EdgeId(n[3]) },
                subpartition: n[4],
                window_bytes: n[5],
            }
        })
    }

    fn fetch(OpenRequest { partition, subpartition, window_bytes }: OpenRequest) -> FetchRequest {
        FetchRequest {
            partitions: vec![partition; 3],
            range: SubpartitionRange::whole(0..subpartition),
            window_bytes,
        }
    }

    fn barrier(id: u64) -> Signal {
        let then = if id.is_multiple_of(2) { AfterBarrier::GoOn } else { AfterBarrier::Drain };
        Signal::Barrier(Barrier { checkpoint: CheckpointId(id), savepoint: Some("hdfs://nn/s".into()), then })
    }

    fn frames() -> impl Strategy<Value = (Role, Frame)> {
        let bytes = prop::collection::vec(any::<u8>(), 0..300);
        prop_oneof![
            (any::<u32>(), requests()).prop_map(|(c, request)| (Role::Producer, Frame::Open(c, request))),
            (any::<u32>(), requests())
                .prop_map(|(c, request)| (Role::Producer, Frame::Fetch(c, fetch(request)))),
            any::<(u32, u32)>().prop_map(|(c, bytes)| (Role::Producer, Frame::Credit(c, bytes))),
            any::<u32>().prop_map(|c| (Role::Producer, Frame::Close(c))),
            (any::<u32>(), bytes)
                .prop_map(|(c, bytes)| (Role::Consumer, Frame::Block(c, Buffer::from(bytes)))),
            any::<(u32, i64)>()
                .prop_map(|(c, ms)| (Role::Consumer, Frame::Signal(c, Signal::Watermark(Watermark(ms))))),
            any::<(u32, u64)>().prop_map(|(c, id)| (Role::Consumer, Frame::Signal(c, barrier(id)))),
            any::<u32>().prop_map(|c| (Role::Consumer, Frame::End(c))),
            (any::<(u32, String)>(), requests()).prop_map(|((c, why), OpenRequest { partition, .. })| {
                (Role::Consumer, Frame::Failed(c, FetchFailed { partition, why }))
            }),
            Just((Role::Consumer, Frame::Ping)),
        ]
    }

    proptest! {
        #[test]
        fn what_is_written_is_read_back((role, frame) in frames()) {
            let bytes = frame.encode();
            let read_back = block_on(read(&mut bytes.as_slice(), role)).unwrap();
            prop_assert_eq!(read_back, Some(frame));
        }

        #[test]
        fn a_torn_frame_is_an_error((role, frame) in frames(), cut in 1..HEADER_BYTES) {
            let bytes = frame.encode();
            prop_assert!(block_on(read(&mut &bytes[..bytes.len() - cut.min(bytes.len() - 1)], role)).is_err());
        }

        /// Random bytes after an often plausible header must not cause a panic or an allocation above the
        /// control frame limit.
        #[test]
        fn garbage_is_refused_or_read_to_its_end(
            kind in 0u8..20, rest in prop::collection::vec(any::<u8>(), 0..400), small in any::<bool>()
        ) {
            let mut bytes = rest;
            if bytes.len() >= HEADER_BYTES {
                bytes[0] = kind;
                bytes[1..4].fill(0);
                if small { bytes[9..12].fill(0); }
            }
            let mut input = bytes.as_slice();
            while let Ok(Some(_)) = block_on(read(&mut input, Role::Producer)) {}
        }
    }

    #[test]
    fn a_block_larger_than_the_initial_buffer_is_read_completely() {
        for bytes in [
            INITIAL_BUFFER_BYTES - 1,
            INITIAL_BUFFER_BYTES,
            INITIAL_BUFFER_BYTES + 1,
            3 * INITIAL_BUFFER_BYTES + 5,
        ] {
            let body: Vec<u8> = (0..bytes).map(|at| (at % 251) as u8).collect();
            let frame = Frame::Block(1, Buffer::from(body));
            let read_back = block_on(read(&mut frame.encode().as_slice(), Role::Consumer)).unwrap();
            assert!(read_back == Some(frame), "{bytes}");
        }
    }

    #[test]
    fn an_oversized_block_is_rejected() {
        let mut bytes = header(BLOCK, 1, 0);
        bytes[8..].fill(0xff);
        let error = block_on(read(&mut bytes.as_slice(), Role::Consumer)).unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::InvalidData);
        assert!(block_on(read(&mut header(BLOCK, 1, 0).as_slice(), Role::Producer)).is_err());
    }
}
