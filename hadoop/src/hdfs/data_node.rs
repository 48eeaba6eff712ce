//! A connection to a DataNode, in version 28 of the data transfer protocol.
//!
//! Receiving a message may be cancelled at any time. Receiving a packet and sending may not.

use std::{io, time::Duration};

use bytes::{Buf as _, BufMut as _, BytesMut};
use prost::Message;
use tokio::time::timeout;

use super::{cipher::Cipher, socket::Socket};
use crate::{
    proto::hdfs::{BlockOpResponseProto, PacketHeaderProto, Status},
    rpc::{Fault, SecurityLayer},
};

const VERSION: u16 = 28;
/// Hadoop's default for `dfs.data.transfer.max.packet.size`.
const PACKET_BYTES_MAX: usize = 16 << 20;

#[derive(Clone, Copy)]
pub(super) enum Operation {
    Write = 80,
    Read = 81,
    Transfer = 86,
}

/// What protects the traffic after the SASL handshake.
pub(super) enum Security {
    None,
    Sasl(SecurityLayer),
    Aes { sending: Cipher, receiving: Cipher },
}

pub(super) struct Connection {
    socket: Socket,
    /// The longest wait for the DataNode to take or send any bytes.
    pub timeout: Duration,
    pub security: Security,
    incoming: BytesMut,
    /// Incoming SASL frames.
    wrapped: BytesMut,
}

pub(super) struct Packet {
    pub header: PacketHeaderProto,
    pub checksums: BytesMut,
}

impl Connection {
    pub async fn open(address: &str, limit: Duration) -> io::Result<Self> {
        let socket = within(limit, Socket::connect(address)).await?;
        let (incoming, wrapped) = (BytesMut::new(), BytesMut::new());
        Ok(Self { socket, timeout: limit, security: Security::None, incoming, wrapped })
    }

    pub async fn request(
        &mut self,
        operation: Operation,
        request: &impl Message,
    ) -> io::Result<BlockOpResponseProto> {
        self.request_data(operation, request, 0).await
    }

    /// Makes a request whose response is followed by at least `bytes` of data. A DataNode that refuses the request
    /// closes the connection instead.
    pub async fn request_data(
        &mut self,
        operation: Operation,
        request: &impl Message,
        bytes: usize,
    ) -> io::Result<BlockOpResponseProto> {
        let start = [&VERSION.to_be_bytes()[..], &[operation as u8]].concat();
        self.socket.expect(bytes)?;
        self.send([start, request.encode_length_delimited_to_vec()].concat()).await?;
        self.fill(1, bytes).await?;
        self.receive().await
    }

    pub async fn send_packet(
        &mut self,
        header: PacketHeaderProto,
        checksums: &[u8],
        data: &[u8],
    ) -> io::Result<()> {
        let header = header.encode_to_vec();
        let mut bytes = Vec::with_capacity(6 + header.len() + checksums.len() + data.len());
        bytes.put_u32((4 + checksums.len() + data.len()) as u32);
        bytes.put_u16(header.len() as u16);
        [&header, checksums, data].into_iter().for_each(|part| bytes.extend_from_slice(part));
        self.send(bytes).await
    }

    /// Appends the next packet's data to `data`. This packet and later ones must bring at least `expected` bytes
    /// of data.
    pub async fn receive_packet(&mut self, data: &mut BytesMut, expected: usize) -> io::Result<Packet> {
        self.fill(6, expected).await?;
        let mut lengths = &self.incoming[..6];
        let (payload_bytes, header_bytes) = (lengths.get_u32() as usize, usize::from(lengths.get_u16()));
        if !(4..=PACKET_BYTES_MAX).contains(&payload_bytes) {
            return Err(invalid(format!("a packet has {payload_bytes} bytes")));
        }
        self.fill(6 + header_bytes, expected).await?;
        self.incoming.advance(6);
        let header = PacketHeaderProto::decode(self.incoming.split_to(header_bytes))?;
        let data_bytes = usize::try_from(header.data_len).ok().filter(|bytes| *bytes <= payload_bytes - 4);
        let data_bytes = data_bytes.ok_or_else(|| invalid("a packet is cut off"))?;
        self.fill(payload_bytes - 4 - data_bytes, expected).await?;
        let checksums = self.incoming.split_to(payload_bytes - 4 - data_bytes);
        self.append(data, data_bytes, expected).await?;
        Ok(Packet { header, checksums })
    }

    pub async fn send(&mut self, mut bytes: Vec<u8>) -> io::Result<()> {
        match &mut self.security {
            Security::None => {}
            Security::Aes { sending, .. } => sending.apply(&mut bytes),
            Security::Sasl(layer) => {
                for piece in std::mem::take(&mut bytes).chunks(layer.message_bytes_max) {
                    let token = layer.wrapper.wrap(piece).map_err(refused)?;
                    bytes.put_u32(token.len() as u32);
                    bytes.extend(token);
                }
            }
        }
        within(self.timeout, self.socket.write_all(&bytes)).await
    }

    /// Receives a length-delimited message.
    pub async fn receive<M: Message + Default>(&mut self) -> io::Result<M> {
        // A length within the limit has at most four bytes, of which only the last lacks the top bit.
        while self.incoming.len() < 4 && self.incoming.iter().all(|byte| *byte >= 0x80) {
            self.fill(self.incoming.len() + 1, 0).await?;
        }
        let length = prost::decode_length_delimiter(&self.incoming[..])?;
        if length > PACKET_BYTES_MAX {
            return Err(invalid(format!("a message has {length} bytes")));
        }
        let length = prost::length_delimiter_len(length) + length;
        self.fill(length, 0).await?;
        Ok(M::decode_length_delimited(self.incoming.split_to(length))?)
    }

    /// Appends the next `bytes` to `data`. Most go there straight from the socket, which saves a copy.
    async fn append(&mut self, data: &mut BytesMut, bytes: usize, expected: usize) -> io::Result<()> {
        if matches!(self.security, Security::Sasl(_)) {
            self.fill(bytes, expected).await?;
        }
        let (start, buffered) = (data.len(), bytes.min(self.incoming.len()));
        data.extend_from_slice(&self.incoming.split_to(buffered));
        while data.len() < start + bytes {
            let (before, arrived) = (data.len(), data.len() - start);
            let reading = self.socket.read(data, bytes - arrived, expected.saturating_sub(arrived));
            within(self.timeout, reading).await?;
            if let Security::Aes { receiving, .. } = &mut self.security {
                receiving.apply(&mut data[before..]);
            }
        }
        self.incoming.extend_from_slice(&data[start + bytes..]);
        data.truncate(start + bytes);
        Ok(())
    }

    /// Waits until `incoming` has `bytes`. At least `expected` bytes must come, counting those that it has.
    async fn fill(&mut self, bytes: usize, expected: usize) -> io::Result<()> {
        while self.incoming.len() < bytes {
            let (start, is_wrapped) = (self.incoming.len(), matches!(self.security, Security::Sasl(_)));
            let expected = expected.saturating_sub(start + self.wrapped.len());
            let buffer = if is_wrapped { &mut self.wrapped } else { &mut self.incoming };
            within(self.timeout, self.socket.read(buffer, bytes - start, expected)).await?;
            match &mut self.security {
                Security::None => {}
                Security::Aes { receiving, .. } => receiving.apply(&mut self.incoming[start..]),
                Security::Sasl(layer) => {
                    while let Some(token) = take_frame(&mut self.wrapped)? {
                        self.incoming.extend_from_slice(&layer.wrapper.unwrap(&token).map_err(refused)?);
                    }
                }
            }
        }
        Ok(())
    }
}

impl BlockOpResponseProto {
    pub(super) fn check(&self) -> io::Result<()> {
        if self.status == i32::from(Status::Success) {
            return Ok(());
        }
        Err(io::Error::other(match self.message().lines().next() {
            Some(message) => message.to_owned(),
            None if self.status() == Status::ErrorAccessToken => "the block token was refused".to_owned(),
            None if !self.first_bad_link().is_empty() => "the pipeline to it cannot be set up".to_owned(),
            None => format!("the DataNode answered with status {}", self.status),
        }))
    }
}

fn take_frame(buffer: &mut BytesMut) -> io::Result<Option<BytesMut>> {
    let Some(length) = buffer.first_chunk().map(|prefix| u32::from_be_bytes(*prefix) as usize) else {
        return Ok(None);
    };
    if length > PACKET_BYTES_MAX {
        return Err(invalid(format!("a SASL frame has {length} bytes")));
    }
    Ok((buffer.len() >= 4 + length).then(|| buffer.split_to(4 + length).split_off(4)))
}

async fn within<T>(limit: Duration, step: impl Future<Output = io::Result<T>>) -> io::Result<T> {
    let silent =
        |_| io::Error::new(io::ErrorKind::TimedOut, format!("no answer within {} s", limit.as_secs()));
    timeout(limit, step).await.map_err(silent)?
}

pub(super) fn invalid(reason: impl Into<String>) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, reason.into())
}

pub(super) fn refused(fault: Fault) -> io::Error {
    match fault {
        Fault::Io(_, reason) | Fault::Protocol(reason) | Fault::Authentication(reason) => {
            invalid(reason.replace("hadoop.rpc.protection", "dfs.data.transfer.protection"))
        }
        Fault::Remote(exception) => invalid(exception.to_string()),
    }
}
