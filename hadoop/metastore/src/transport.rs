//! A socket to a metastore, with Thrift's transports: a plain stream of bytes, or frames that SASL may wrap.
//!
//! A frame is a length of 4 bytes, and then that many bytes. A message may span frames.

use std::io;

use bytes::{Buf as _, BytesMut};
use thalweg_hadoop::rpc::sasl::{Fault, SecurityLayer};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::TcpStream,
};

/// The longest frame or string. It is the default limit of Thrift's own library for a message.
const LENGTH_MAX: usize = 100 << 20;
const READ_BYTES: usize = 64 << 10;

pub struct Transport {
    stream: TcpStream,
    pub is_framed: bool,
    pub layer: Option<SecurityLayer>,
    /// The bytes from the socket that are not decoded yet.
    received: BytesMut,
    /// The content of the received frames.
    unframed: BytesMut,
}

impl Transport {
    pub fn new(stream: TcpStream) -> Self {
        Self { stream, is_framed: false, layer: None, received: BytesMut::new(), unframed: BytesMut::new() }
    }

    pub async fn open(address: &str) -> Result<Self, Fault> {
        let stream = TcpStream::connect(address).await?;
        stream.set_nodelay(true)?;
        Ok(Self::new(stream))
    }

    /// Moves an idle socket to the caller's runtime, because the runtime that opened it may be busy or gone.
    /// Returns `None` if the server has closed the socket or sent anything on it.
    pub fn reuse(self) -> Option<Self> {
        let socket = self.stream.into_std().ok()?;
        socket.peek(&mut [0]).err().filter(|error| error.kind() == io::ErrorKind::WouldBlock)?;
        Some(Self { stream: TcpStream::from_std(socket).ok()?, ..self })
    }

    pub async fn send(&mut self, message: &[u8]) -> Result<(), Fault> {
        let mut bytes = Vec::new();
        match &mut self.layer {
            Some(layer) => {
                for piece in message.chunks(layer.message_bytes_max) {
                    bytes.extend(frame(&layer.wrapper.wrap(piece)?));
                }
            }
            None if self.is_framed => bytes = frame(message),
            None => bytes.extend(message),
        }
        Ok(self.stream.write_all(&bytes).await?)
    }

    pub async fn read<const N: usize>(&mut self) -> Result<[u8; N], Fault> {
        let mut bytes = [0; N];
        self.buffered(N).await?.copy_to_slice(&mut bytes);
        Ok(bytes)
    }

    /// Reads a length of 4 bytes, and then that many bytes.
    pub async fn read_sized(&mut self) -> Result<Vec<u8>, Fault> {
        let length = checked_length(u32::from_be_bytes(self.read().await?))?;
        Ok(self.buffered(length).await?.split_to(length).to_vec())
    }

    /// Returns a buffer with at least `length` bytes of messages.
    async fn buffered(&mut self, length: usize) -> Result<&mut BytesMut, Fault> {
        if !self.is_framed {
            return self.receive(length).await;
        }
        while self.unframed.len() < length {
            let length = checked_length(self.receive(4).await?.get_u32())?;
            let content = self.receive(length).await?.split_to(length);
            match &mut self.layer {
                Some(layer) => self.unframed.extend_from_slice(&layer.wrapper.unwrap(&content)?),
                None => self.unframed.unsplit(content),
            }
        }
        Ok(&mut self.unframed)
    }

    async fn receive(&mut self, length: usize) -> Result<&mut BytesMut, Fault> {
        while self.received.len() < length {
            self.received.reserve(READ_BYTES);
            if self.stream.read_buf(&mut self.received).await? == 0 {
                return Err(Fault::Io(io::ErrorKind::UnexpectedEof, "the connection was closed".to_owned()));
            }
        }
        Ok(&mut self.received)
    }
}

pub fn frame(content: &[u8]) -> Vec<u8> {
    [&(content.len() as u32).to_be_bytes(), content].concat()
}

fn checked_length(length: u32) -> Result<usize, Fault> {
    match length as usize {
        length @ ..=LENGTH_MAX => Ok(length),
        length => {
            Err(Fault::Protocol(format!("a length of {length} bytes is above the limit of {LENGTH_MAX}")))
        }
    }
}
