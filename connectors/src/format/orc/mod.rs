//! Reads ORC files with `orc-rust`. Files are split at stripe boundaries.

mod message;
mod footer;
mod columns;

use std::{
    ops::Range,
    panic::AssertUnwindSafe,
    sync::{Arc, Once},
};

use arrow::{
    array::RecordBatch,
    datatypes::{Schema, SchemaRef},
};
use bytes::Bytes;
use futures::{FutureExt, StreamExt, TryStreamExt, future::BoxFuture, stream, stream::BoxStream};
use object_store::{ObjectStore, ObjectStoreExt, path::Path};
use orc_rust::{
    array_decoder::NaiveStripeDecoder,
    reader::AsyncChunkReader,
    stripe::{Stripe, StripeMetadata},
};

use self::{columns::Selection, footer::Footer};
use super::{schema, text::vanished};
use crate::error::{Cause, Error, Result};

/// Adapts a file in an object store to the ORC reader.
#[derive(Clone)]
pub struct OrcFile {
    pub store: Arc<dyn ObjectStore>,
    pub location: Path,
    /// The file's URL, for error messages.
    pub url: String,
    pub file_bytes: u64,
}

impl AsyncChunkReader for OrcFile {
    fn len(&mut self) -> BoxFuture<'_, std::io::Result<u64>> {
        let file_bytes = self.file_bytes;
        async move { Ok(file_bytes) }.boxed()
    }

    fn get_bytes(&mut self, offset_from_start: u64, length: u64) -> BoxFuture<'_, std::io::Result<Bytes>> {
        let range = offset_from_start..offset_from_start.saturating_add(length).min(self.file_bytes);
        async move {
            // A column without values has streams without bytes, and object stores refuse empty ranges.
            if length == 0 {
                return Ok(Bytes::new());
            }
            if range.is_empty() {
                return Err(std::io::ErrorKind::UnexpectedEof.into());
            }
            let bytes = self.store.get_range(&self.location, range).await;
            bytes
                .map_err(|error| std::io::Error::other(vanished(Error::from_store("read", &self.url, error))))
        }
        .boxed()
    }
}

/// The library panics on some corrupt input.
const UNDECODABLE: &str = "its content cannot be decoded";

async fn open(file: &mut OrcFile) -> Result<Footer> {
    let footer = AssertUnwindSafe(footer::read(file)).catch_unwind().await;
    footer.unwrap_or_else(|_| Err(UNDECODABLE.into())).map_err(|error| corrupt(&file.url, error))
}

/// Reads the schema from the file's footer.
pub async fn read_schema(mut file: OrcFile) -> Result<Schema> {
    Ok(columns::file_schema(open(&mut file).await?.metadata.root_data_type()))
}

/// Reads the stripes that start in `range`, as batches with the schema `wanted`.
pub fn read(
    file: OrcFile,
    range: Range<u64>,
    wanted: SchemaRef,
    batch_size: usize,
) -> BoxStream<'static, Result<RecordBatch>> {
    OrcScan::new(Arc::clone(&wanted), wanted, batch_size).read(file, range)
}

/// Reads some of a table's columns from its files.
pub(crate) struct OrcScan {
    table: SchemaRef,
    wanted: SchemaRef,
    batch_size: usize,
    /// A scan warns only of the first file that lacks a column.
    warning: Once,
}

impl OrcScan {
    /// Creates a scan of the columns `wanted`. `table` holds all columns that are stored in files.
    pub fn new(table: SchemaRef, wanted: SchemaRef, batch_size: usize) -> Arc<Self> {
        Arc::new(Self { table, wanted, batch_size, warning: Once::new() })
    }

    /// Reads the stripes that start in `range`.
    pub fn read(
        self: Arc<Self>,
        file: OrcFile,
        range: Range<u64>,
    ) -> BoxStream<'static, Result<RecordBatch>> {
        let (url, wanted) = (file.url.clone(), Arc::clone(&self.wanted));
        let decoded = AssertUnwindSafe(stream::once(self.decode(file, range)).try_flatten()).catch_unwind();
        let converted = decoded.map(move |batch| {
            let batch = batch.map_err(|_| corrupt(&url, UNDECODABLE.into()))??;
            schema::convert_batch(&batch, &wanted, &columns::convert)
                .map_err(|error| schema::unfit(&url, &error))
        });
        converted.boxed()
    }

    async fn decode(
        self: Arc<Self>,
        mut file: OrcFile,
        range: Range<u64>,
    ) -> Result<BoxStream<'static, Result<RecordBatch>>> {
        let footer = open(&mut file).await?;
        let mut stripes = footer.metadata.stripe_metadatas().to_vec();
        stripes.retain(|stripe| range.contains(&stripe.offset()));
        if stripes.is_empty() {
            return Ok(stream::empty().boxed());
        }
        let url = file.url.clone();
        let selection = Selection::of(&url, &footer, &self.table, &self.wanted)?;
        if !selection.missing.is_empty() {
            self.warning.call_once(|| schema::warn_missing(&url, &selection.missing));
        }
        let opened = Arc::new(OpenedFile { file, footer, selection, batch_size: self.batch_size });
        let batches = stream::iter(stripes).then(move |stripe| Arc::clone(&opened).decode(stripe));
        Ok(batches.try_flatten().boxed())
    }
}

struct OpenedFile {
    file: OrcFile,
    footer: Footer,
    selection: Selection,
    batch_size: usize,
}

impl OpenedFile {
    async fn decode(
        self: Arc<Self>,
        stripe: StripeMetadata,
    ) -> Result<BoxStream<'static, Result<RecordBatch>>> {
        let batches = self.fetch(&stripe).await.map_err(|error| corrupt(&self.file.url, error))?;
        Ok(stream::iter(batches).map_err(move |error| corrupt(&self.file.url, error.into())).boxed())
    }

    async fn fetch(&self, stripe: &StripeMetadata) -> Result<NaiveStripeDecoder, Cause> {
        let mut file = self.file.clone();
        let place = (stripe.footer_offset(), stripe.footer_length());
        let footer = file.get_bytes(place.0, place.1).await?;
        let footer = footer::amended_stripe(footer, self.footer.metadata.compression())?;
        let mut file = AmendedFile { file, place, footer };
        let stripe =
            Stripe::new_async(&mut file, &self.footer.metadata, &self.selection.root, stripe).await?;
        Ok(NaiveStripeDecoder::new(stripe, Arc::clone(&self.selection.decoded), self.batch_size)?)
    }
}

/// A file in which the footer of one stripe is replaced.
struct AmendedFile {
    file: OrcFile,
    /// The offset and length of the original.
    place: (u64, u64),
    footer: Bytes,
}

impl AsyncChunkReader for AmendedFile {
    fn len(&mut self) -> BoxFuture<'_, std::io::Result<u64>> {
        self.file.len()
    }

    fn get_bytes(&mut self, offset: u64, length: u64) -> BoxFuture<'_, std::io::Result<Bytes>> {
        match (offset, length) == self.place {
            true => std::future::ready(Ok(self.footer.clone())).boxed(),
            false => self.file.get_bytes(offset, length),
        }
    }
}

/// Reports a file system error if the cause chain has one, and a corrupt file otherwise.
fn corrupt(url: &str, source: Cause) -> Error {
    let mut next: Option<&(dyn std::error::Error + 'static)> = Some(source.as_ref());
    while let Some(error) = next {
        if let Some(io) = error.downcast_ref::<std::io::Error>()
            && let Some(own) = io.get_ref().and_then(|inner| inner.downcast_ref::<Error>())
        {
            return match own {
                Error::Vanished { path } => Error::Vanished { path: path.clone() },
                own => Error::Io { action: "read", path: url.to_owned(), source: own.chain().into() },
            };
        }
        next = error.source();
    }
    Error::Corrupt { path: url.to_owned(), format: "ORC", source }
}
