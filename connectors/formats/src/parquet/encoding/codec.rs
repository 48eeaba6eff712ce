//! Compresses pages. The columns of a row group share one codec, with its tables and its buffer.

use std::io::Write as _;

use flate2::write::GzEncoder;
use parquet::{
    basic::Compression,
    errors::{ParquetError, Result},
};

/// Compresses one page after another.
pub struct Codec {
    method: Method,
    buffer: Vec<u8>,
    /// The size of the method's tables, where it tells them.
    table_bytes: usize,
}

enum Method {
    None,
    Snappy(Box<snap::raw::Encoder>),
    Gzip(flate2::Compression),
    Zstd(zstd::bulk::Compressor<'static>),
    Lz4,
}

impl Codec {
    /// Fails for a compression that `parquet.compression` does not offer.
    pub fn new(compression: Compression) -> Result<Self> {
        let method = match compression {
            Compression::UNCOMPRESSED => Method::None,
            Compression::SNAPPY => Method::Snappy(Box::new(snap::raw::Encoder::new())),
            Compression::GZIP(level) => Method::Gzip(flate2::Compression::new(level.compression_level())),
            Compression::ZSTD(level) => Method::Zstd(zstd::bulk::Compressor::new(level.compression_level())?),
            Compression::LZ4_RAW => Method::Lz4,
            other => return Err(ParquetError::NYI(format!("cannot compress pages with {other}"))),
        };
        Ok(Self { method, buffer: Vec::new(), table_bytes: 0 })
    }

    /// Returns the compressed page.
    pub fn compress<'a>(&'a mut self, page: &'a [u8]) -> Result<&'a [u8]> {
        let buffer = &mut self.buffer;
        let length = match &mut self.method {
            Method::None => return Ok(page),
            Method::Snappy(encoder) => {
                encoder.compress(page, at_least(buffer, snap::raw::max_compress_len(page.len())))?
            }
            Method::Gzip(level) => {
                buffer.clear();
                let mut encoder = GzEncoder::new(buffer, *level);
                encoder.write_all(page)?;
                encoder.finish()?.len()
            }
            Method::Zstd(encoder) => {
                let room = at_least(buffer, zstd::zstd_safe::compress_bound(page.len()));
                let length = encoder.compress_to_buffer(page, room)?;
                self.table_bytes = encoder.context_mut().sizeof();
                length
            }
            Method::Lz4 => {
                let room = at_least(buffer, lz4_flex::block::get_maximum_output_size(page.len()));
                lz4_flex::block::compress_into(page, room).map_err(std::io::Error::other)?
            }
        };
        Ok(&self.buffer[..length])
    }

    /// Returns the memory in use.
    pub fn held_bytes(&self) -> usize {
        self.buffer.capacity() + self.table_bytes
    }
}

/// The buffer never shrinks, so that it is zeroed only once.
fn at_least(buffer: &mut Vec<u8>, bytes: usize) -> &mut [u8] {
    if buffer.len() < bytes {
        *buffer = vec![0; bytes];
    }
    buffer
}
