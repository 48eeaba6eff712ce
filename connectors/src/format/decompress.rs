//! Streaming decompression of CSV and JSON files.

use bytes::Bytes;
use datafusion::error::DataFusionError;
use flate2::{Decompress, FlushDecompress, Status};
use futures::{StreamExt, TryStreamExt, stream, stream::BoxStream};

use super::{compression::Compression, hadoop_snappy};
use crate::error::{Cause, Error, Result};

/// The output space reserved for each inflate call.
const OUTPUT_BYTES: usize = 256 << 10;

type Chunks = BoxStream<'static, Result<Bytes>>;

/// Decompresses a stream of file chunks. `url` is used in errors.
pub fn plain(compression: Compression, url: &str, chunks: Chunks) -> Result<Chunks> {
    let Some(file_type) = compression.file_type() else {
        let decoder: Box<dyn Decode> = match compression {
            Compression::Snappy => Box::new(hadoop_snappy::Decoder::default()),
            _ => Box::new(Zlib::default()),
        };
        return Ok(decoded(url.to_owned(), chunks, decoder));
    };
    if compression == Compression::None {
        return Ok(chunks);
    }
    let plain = file_type.convert_stream(chunks.map_err(DataFusionError::from).boxed())?;
    let url = url.to_owned();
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

/// An incremental decoder for a codec that DataFusion lacks.
trait Decode: Send {
    fn push(&mut self, bytes: &[u8]) -> Result<Bytes, String>;
    /// Returns whether the input may end here without being truncated.
    fn is_complete(&self) -> bool;
}

fn decoded(url: String, chunks: Chunks, decoder: Box<dyn Decode>) -> Chunks {
    let step = |(url, mut chunks, mut decoder): (String, Chunks, Box<dyn Decode>)| async move {
        let Some(chunk) = chunks.try_next().await? else {
            return match decoder.is_complete() {
                true => Ok(None),
                false => Err(corrupt(&url, "it ends in the middle".into())),
            };
        };
        let plain = decoder.push(&chunk).map_err(|reason| corrupt(&url, reason.into()))?;
        Ok(Some((plain, (url, chunks, decoder))))
    };
    stream::try_unfold((url, chunks, decoder), step).boxed()
}

impl Decode for hadoop_snappy::Decoder {
    fn push(&mut self, bytes: &[u8]) -> Result<Bytes, String> {
        self.push(bytes)
    }

    fn is_complete(&self) -> bool {
        self.is_complete()
    }
}

/// Decodes one or more concatenated zlib streams.
struct Zlib {
    inflate: Decompress,
    /// Whether the decoder is in the middle of a zlib stream.
    in_stream: bool,
}

impl Default for Zlib {
    fn default() -> Self {
        Self { inflate: Decompress::new(true), in_stream: false }
    }
}

impl Decode for Zlib {
    fn push(&mut self, mut bytes: &[u8]) -> Result<Bytes, String> {
        let mut plain = Vec::new();
        while !bytes.is_empty() {
            self.in_stream = true;
            let (read, produced) = (self.inflate.total_in(), plain.len());
            plain.reserve(OUTPUT_BYTES);
            let status = self
                .inflate
                .decompress_vec(bytes, &mut plain, FlushDecompress::None)
                .map_err(|error| error.to_string())?;
            let read = (self.inflate.total_in() - read) as usize;
            bytes = &bytes[read..];
            if status == Status::StreamEnd {
                self.inflate.reset(true);
                self.in_stream = false;
            } else if read == 0 && plain.len() == produced {
                return Err("the zlib decoder makes no progress".to_owned());
            }
        }
        Ok(plain.into())
    }

    fn is_complete(&self) -> bool {
        !self.in_stream
    }
}
