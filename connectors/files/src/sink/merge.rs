//! Merges several encoded pieces into one file, using bounded memory.
//!
//! Text is concatenated. The other formats are decoded and re-encoded, so that row groups, stripes
//! and blocks reach their full size.

use std::{ops::Range, sync::Arc};

use arrow::datatypes::SchemaRef;
use bytes::{Bytes, BytesMut};
use futures::{
    FutureExt as _, StreamExt as _, TryStreamExt as _,
    future::BoxFuture,
    stream::{self, BoxStream},
};
use object_store::{ObjectStore, ObjectStoreExt as _, memory::InMemory, path::Path};
use parquet::{
    arrow::{
        arrow_reader::ArrowReaderOptions,
        async_reader::{AsyncFileReader, ParquetRecordBatchStreamBuilder},
    },
    errors::ParquetError,
    file::metadata::{ParquetMetaData, ParquetMetaDataReader},
};
use thalweg_connector_core::{
    error::{Error, Result},
    options::TableOptions,
};
use thalweg_formats::{
    FileFormat, compress::Compressor, compression::Compression, decompress, encode::encoder, parquet::int96,
    reread, text::TextRange,
};

use super::{output::Output, part::Slice};

/// The batch size for decoding Parquet.
const BATCH_ROWS: usize = 8192;

/// One input of a merge. Its bytes form a complete file in the table's format.
#[derive(Debug, Clone)]
pub enum Piece {
    InMemory(Bytes),
    InFile(Slice),
}

impl Piece {
    fn len(&self) -> u64 {
        match self {
            Piece::InMemory(bytes) => bytes.len() as u64,
            Piece::InFile(slice) => slice.bytes,
        }
    }

    /// Streams the piece's bytes in chunks.
    pub fn pieces(self) -> BoxStream<'static, Result<Bytes>> {
        match self {
            Piece::InMemory(bytes) => stream::iter([Ok(bytes)]).boxed(),
            Piece::InFile(slice) => slice.pieces(),
        }
    }

    /// Returns the piece as a range of an object.
    async fn into_range(self) -> Result<TextRange> {
        let (url, bytes) = (self.url(), self.len());
        let failed = |error: object_store::Error| Error::from_store("read", &url, error);
        let (store, location, start) = match self {
            Piece::InMemory(content) => {
                let (store, location): (Arc<dyn ObjectStore>, _) =
                    (Arc::new(InMemory::new()), Path::from("piece"));
                store.put(&location, content.into()).await.map_err(failed)?;
                (store, location, 0)
            }
            Piece::InFile(Slice { location, offset, .. }) => {
                let path = Path::parse(&location.path).map_err(|error| failed(error.into()))?;
                (location.file_system.object_store(), path, offset)
            }
        };
        Ok(TextRange { store, location, url, range: start..start + bytes, file_bytes: start + bytes })
    }

    fn url(&self) -> String {
        match self {
            Piece::InMemory(_) => "rows in memory".to_owned(),
            Piece::InFile(slice) => slice.location.url(),
        }
    }
}

/// The encoding shared by the pieces and the merged file.
pub struct Layout<'a> {
    pub format: FileFormat,
    /// Whole-file compression, used only for text.
    pub compression: Compression,
    pub options: TableOptions<'a>,
    pub schema: &'a SchemaRef,
}

/// Writes the rows of all pieces, in order, to `output` as one file.
pub async fn merge(layout: &Layout<'_>, pieces: Vec<Piece>, output: &mut Output) -> Result<()> {
    match layout.format {
        FileFormat::Parquet => merge_parquet(layout, pieces, output).await,
        FileFormat::Csv | FileFormat::Json | FileFormat::HiveText => merge_text(layout, pieces, output).await,
        FileFormat::Avro | FileFormat::Orc | FileFormat::SequenceFile => {
            merge_rows(layout, pieces, output).await
        }
    }
}

async fn merge_rows(layout: &Layout<'_>, pieces: Vec<Piece>, output: &mut Output) -> Result<()> {
    let mut encoder = encoder(layout.format, layout.options, layout.schema)?;
    for piece in pieces {
        let mut rows = reread::rows(layout.format, layout.options, piece.into_range().await?, layout.schema);
        while let Some(batch) = rows.try_next().await? {
            encoder.write(&batch)?;
            output.write_pieces(encoder.take_pieces()).await?;
        }
    }
    output.write_pieces(encoder.finish_pieces()?).await
}

async fn merge_parquet(layout: &Layout<'_>, pieces: Vec<Piece>, output: &mut Output) -> Result<()> {
    let mut encoder = encoder(layout.format, layout.options, layout.schema)?;
    for piece in pieces {
        let url = piece.url();
        let corrupt = |error: ParquetError| Error::Corrupt {
            path: url.clone(),
            format: "Parquet",
            source: Box::new(error),
        };
        let rows = ParquetRecordBatchStreamBuilder::new(ParquetPiece(piece)).await.map_err(corrupt)?;
        let is_julian = int96::is_julian(rows.metadata());
        let mut rows = rows.with_batch_size(BATCH_ROWS).build().map_err(corrupt)?;
        while let Some(mut batch) = rows.try_next().await.map_err(corrupt)? {
            if is_julian {
                batch = int96::from_julian(batch).map_err(|error| corrupt(error.into()))?;
            }
            encoder.write(&batch)?;
            output.write_pieces(encoder.take_pieces()).await?;
        }
    }
    output.write_pieces(encoder.finish_pieces()?).await
}

/// Adapts a piece to the asynchronous Parquet reader.
struct ParquetPiece(Piece);

impl AsyncFileReader for ParquetPiece {
    fn get_bytes(&mut self, range: Range<u64>) -> BoxFuture<'_, parquet::errors::Result<Bytes>> {
        async move {
            match &self.0 {
                Piece::InMemory(bytes) => Ok(bytes.slice(range.start as usize..range.end as usize)),
                Piece::InFile(slice) => {
                    slice.range(range).await.map_err(|error| ParquetError::External(Box::new(error)))
                }
            }
        }
        .boxed()
    }

    fn get_metadata<'a>(
        &'a mut self,
        _: Option<&'a ArrowReaderOptions>,
    ) -> BoxFuture<'a, parquet::errors::Result<Arc<ParquetMetaData>>> {
        async move {
            let bytes = self.0.len();
            let footer = ParquetMetaDataReader::new().load_and_finish(self, bytes).await?;
            Ok(int96::as_bytes(Arc::new(footer), Vec::new()))
        }
        .boxed()
    }
}

async fn merge_text(layout: &Layout<'_>, pieces: Vec<Piece>, output: &mut Output) -> Result<()> {
    let header = header(layout)?;
    let mut compressor = Compressor::of(layout.compression)?;
    for (number, piece) in pieces.into_iter().enumerate() {
        let url = piece.url();
        let mut plain = decompress::plain(layout.compression, &url, piece.pieces())?;
        // Every piece starts with the header. Keep only the first piece's.
        let mut past_header = number == 0 || header.is_empty();
        let mut start = BytesMut::new();
        while let Some(bytes) = plain.try_next().await? {
            let bytes = match past_header {
                true => bytes,
                false => {
                    start.extend_from_slice(&bytes);
                    if start.len() < header.len() {
                        continue;
                    }
                    past_header = true;
                    without_header(std::mem::take(&mut start).freeze(), &header)
                }
            };
            match &mut compressor {
                None => output.write(bytes).await?,
                Some(compressor) => {
                    compressor.write(&bytes)?;
                    output.write(compressor.take()).await?;
                }
            }
        }
    }
    match compressor {
        None => Ok(()),
        Some(compressor) => output.write(compressor.finish()?).await,
    }
}

fn without_header(bytes: Bytes, header: &[u8]) -> Bytes {
    if bytes.starts_with(header) { bytes.slice(header.len()..) } else { bytes }
}

/// Returns the CSV header line, or no bytes if the files have no header.
fn header(layout: &Layout<'_>) -> Result<Bytes> {
    if layout.format != FileFormat::Csv || !layout.options.is_set("csv.header") {
        return Ok(Bytes::new());
    }
    let mut encoder = encoder(layout.format, layout.options, layout.schema)?;
    encoder.write(&arrow::array::RecordBatch::new_empty(Arc::clone(layout.schema)))?;
    encoder.finish()
}
