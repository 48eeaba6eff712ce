//! A TCP connection that wakes its reader only when much has arrived.
//!
//! A DataNode sends packets of 64 KB. A wake-up for each costs more CPU time than the packet's bytes do.

use std::{io, os::fd::AsRawFd as _, sync::LazyLock};

use bytes::{BufMut as _, BytesMut};
use tokio::{io::AsyncWriteExt as _, net::TcpStream};

/// Lets one read bring the header and the checksums of the next packet too.
pub(super) const READ_AHEAD_BYTES: usize = 1 << 10;
const LOW_WATER_BYTES_MAX: usize = 2 << 20;

/// Before Linux 5.11, a reader with a low-water mark can wait for more than the receive window admits.
static HAS_LOW_WATER_MARK: LazyLock<bool> = LazyLock::new(|| {
    let release = std::fs::read_to_string("/proc/sys/kernel/osrelease").unwrap_or_default();
    let mut numbers = release.split(|c: char| !c.is_ascii_digit()).map(|number| number.parse().unwrap_or(0));
    (numbers.next(), numbers.next()) >= (Some(5), Some(11))
});

pub(super) struct Socket {
    stream: TcpStream,
    /// The value of `SO_RCVLOWAT`.
    low_water_bytes: usize,
}

impl Socket {
    pub async fn connect(address: &str) -> io::Result<Self> {
        let stream = TcpStream::connect(address).await?;
        stream.set_nodelay(true)?;
        Ok(Self { stream, low_water_bytes: 1 })
    }

    pub async fn write_all(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.stream.write_all(bytes).await
    }

    /// Appends some bytes to `buffer`, and at most [`READ_AHEAD_BYTES`] more than `wanted`. The other side must
    /// send `expected` bytes without waiting for an answer.
    pub async fn read(&mut self, buffer: &mut BytesMut, wanted: usize, expected: usize) -> io::Result<()> {
        let limit = wanted + READ_AHEAD_BYTES;
        buffer.reserve(limit);
        loop {
            match self.stream.try_read_buf(&mut buffer.limit(limit)) {
                Ok(0) => {
                    return Err(io::Error::new(
                        io::ErrorKind::UnexpectedEof,
                        "the DataNode closed the connection",
                    ));
                }
                Ok(_) => return Ok(()),
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
                Err(error) => return Err(error),
            }
            self.expect(expected)?;
            self.stream.readable().await?;
        }
    }

    /// Lets nothing wake this process until about `bytes` have come, or the other side has closed the connection.
    pub fn expect(&mut self, bytes: usize) -> io::Result<()> {
        let bytes = bytes.clamp(1, LOW_WATER_BYTES_MAX);
        if bytes == self.low_water_bytes || !*HAS_LOW_WATER_MARK {
            return Ok(());
        }
        let (socket, value) = (self.stream.as_raw_fd(), bytes as libc::c_int);
        let length = size_of_val(&value) as libc::socklen_t;
        // SAFETY: the socket is open, and the option's value is one `int`.
        let status = unsafe {
            libc::setsockopt(socket, libc::SOL_SOCKET, libc::SO_RCVLOWAT, (&raw const value).cast(), length)
        };
        if status != 0 {
            return Err(io::Error::last_os_error());
        }
        self.low_water_bytes = bytes;
        Ok(())
    }
}
