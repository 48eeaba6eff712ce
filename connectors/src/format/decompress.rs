//! Streaming decompression of CSV and JSON files.
//!
//! A file may hold several compressed streams in a row, as parallel compressors and `cat` write them.

use bytes::{Buf as _, Bytes};
use datafusion::{
    datasource::file_format::file_compression_type::FileCompressionType, error::DataFusionError,
};
use futures::{StreamExt, TryStreamExt, stream, stream::BoxStream};
use liblzma::stream as xz;
use zstd::stream::raw::{self as zstd_raw, Operation as _};

use super::{compression::Compression, hadoop_snappy};
use crate::error::{Cause, Error, Result};

/// The output space of each call to a decoder. It bounds memory however well a file is compressed.
const OUTPUT_BYTES: usize = 256 << 10;

type Chunks = BoxStream<'static, Result<Bytes>>;

/// Decompresses a stream of file chunks. `url` is used in errors.
pub fn plain(compression: Compression, url: &str, chunks: Chunks) -> Result<Chunks> {
    let start: Start = match compression {
        Compression::None => return Ok(chunks),
        Compression::Gzip => return gunzip(url.to_owned(), chunks),
        Compression::Bzip2 => || Ok(Box::new(bzip2::Decompress::new(false))),
        Compression::Zstd => || Ok(Box::new(zstd_raw::Decoder::new()?)),
        Compression::Xz => || Ok(Box::new(xz::Stream::new_auto_decoder(u64::MAX, xz::CONCATENATED)?)),
        Compression::Deflate => || Ok(Box::new(flate2::Decompress::new(true))),
        Compression::Snappy => || Ok(Box::new(hadoop_snappy::Decoder::default())),
    };
    let streams = Streams {
        url: url.to_owned(),
        chunks: chunks.fuse().boxed(),
        input: Bytes::new(),
        start,
        open: None,
    };
    let next = |mut streams: Streams| async move { Ok(streams.next().await?.map(|plain| (plain, streams))) };
    Ok(stream::try_unfold(streams, next).boxed())
}

/// Gzip is the only codec whose decoder in DataFusion reads past the first stream.
fn gunzip(url: String, chunks: Chunks) -> Result<Chunks> {
    let plain = FileCompressionType::GZIP.convert_stream(chunks.map_err(DataFusionError::from).boxed())?;
    Ok(plain
        .map_err(move |error| match Error::from(error) {
            Error::Rows(source) => corrupt(&url, Box::new(source)),
            own => own,
        })
        .boxed())
}

fn corrupt(url: &str, source: Cause) -> Error {
    Error::Corrupt { path: url.to_owned(), format: "compressed", source }
}

/// The decoder of one compressed stream.
trait Decode: Send {
    /// Consumes some input, which is empty only at the end of the file, and fills the spare capacity of
    /// `plain`. Returns whether the stream has ended.
    fn step(&mut self, input: &mut Bytes, plain: &mut Vec<u8>) -> Result<bool, Cause>;
}

type Start = fn() -> Result<Box<dyn Decode>, Cause>;

struct Streams {
    url: String,
    chunks: Chunks,
    input: Bytes,
    start: Start,
    /// `None` between two streams, the only place where the file may end.
    open: Option<Box<dyn Decode>>,
}

impl Streams {
    async fn next(&mut self) -> Result<Option<Bytes>> {
        while self.input.is_empty()
            && let Some(chunk) = self.chunks.try_next().await?
        {
            self.input = chunk;
        }
        if self.input.is_empty() && self.open.is_none() {
            return Ok(None);
        }
        self.step().map(Some).map_err(|source| corrupt(&self.url, source))
    }

    fn step(&mut self) -> Result<Bytes, Cause> {
        let mut decoder = self.open.take().map_or_else(self.start, Ok)?;
        let (mut plain, input_bytes) = (Vec::with_capacity(OUTPUT_BYTES), self.input.len());
        if !decoder.step(&mut self.input, &mut plain)? {
            if plain.is_empty() && self.input.len() == input_bytes {
                return Err("it ends in the middle".into());
            }
            self.open = Some(decoder);
        }
        Ok(plain.into())
    }
}

impl Decode for bzip2::Decompress {
    fn step(&mut self, input: &mut Bytes, plain: &mut Vec<u8>) -> Result<bool, Cause> {
        let before = self.total_in();
        let status = self.decompress_vec(input, plain)?;
        input.advance((self.total_in() - before) as usize);
        Ok(status == bzip2::Status::StreamEnd)
    }
}

impl Decode for zstd_raw::Decoder<'static> {
    fn step(&mut self, input: &mut Bytes, plain: &mut Vec<u8>) -> Result<bool, Cause> {
        let mut source = zstd_raw::InBuffer::around(input);
        let wanted = self.run(&mut source, &mut zstd_raw::OutBuffer::around(plain))?;
        let read = source.pos();
        input.advance(read);
        Ok(wanted == 0)
    }
}

/// This decoder goes from stream to stream by itself, because it knows the padding between them.
impl Decode for xz::Stream {
    fn step(&mut self, input: &mut Bytes, plain: &mut Vec<u8>) -> Result<bool, Cause> {
        let before = self.total_in();
        let action = if input.is_empty() { xz::Action::Finish } else { xz::Action::Run };
        let status = self.process_vec(input, plain, action)?;
        input.advance((self.total_in() - before) as usize);
        Ok(status == xz::Status::StreamEnd)
    }
}

impl Decode for flate2::Decompress {
    fn step(&mut self, input: &mut Bytes, plain: &mut Vec<u8>) -> Result<bool, Cause> {
        let before = self.total_in();
        let status = self.decompress_vec(input, plain, flate2::FlushDecompress::None)?;
        input.advance((self.total_in() - before) as usize);
        Ok(status == flate2::Status::StreamEnd)
    }
}

impl Decode for hadoop_snappy::Decoder {
    fn step(&mut self, input: &mut Bytes, plain: &mut Vec<u8>) -> Result<bool, Cause> {
        *plain = self.push(&std::mem::take(input))?.into();
        Ok(self.is_complete())
    }
}
