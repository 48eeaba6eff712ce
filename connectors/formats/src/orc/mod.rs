//! Reads ORC files with `orc-rust`, split at stripe boundaries, and writes them with an encoder of our own.

mod message;
mod integers;
mod annotated;
mod time;
mod footer;
mod stripe;
mod columns;
mod write;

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
use futures::{
    FutureExt, StreamExt, TryStreamExt,
    future::BoxFuture,
    stream::{self, BoxStream},
};
use object_store::{ObjectStore, ObjectStoreExt, path::Path};
use orc_rust::{array_decoder::NaiveStripeDecoder, reader::AsyncChunkReader, stripe::StripeMetadata};
use thalweg_connector_core::error::{Cause, Error, Result};
use thalweg_plan::functions::zone::Zone;

pub use self::write::OrcEncoder;
use self::{columns::Selection, footer::Footer};
use crate::{
    schema::{self, StoredField, retyped},
    text::{TextRange, vanished},
};

/// Adapts a file in an object store to the ORC reader.
#[derive(Clone)]
pub struct OrcFile {
    pub store: Arc<dyn ObjectStore>,
    pub location: Path,
    /// The file's URL, for error messages.
    pub url: String,
    /// Where the file starts in the object, which may hold several.
    pub offset: u64,
    pub file_bytes: u64,
}

impl From<TextRange> for OrcFile {
    fn from(TextRange { store, location, url, file_bytes, .. }: TextRange) -> Self {
        Self { store, location, url, offset: 0, file_bytes }
    }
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
            let bytes = self
                .store
                .get_range(&self.location, self.offset + range.start..self.offset + range.end)
                .await;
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
    Ok(columns::file_schema(&open(&mut file).await?))
}

/// Reads the names and field ids of the file's columns.
pub async fn stored_columns(mut file: OrcFile) -> Result<Vec<StoredField>> {
    let footer = open(&mut file).await?;
    let columns = footer.metadata.root_data_type().children().iter();
    Ok(columns.map(|column| columns::stored_field(column.name(), column.data_type(), &footer)).collect())
}

/// Returns the columns and fields of `wanted` that a file with rows lacks.
pub(super) async fn missing_columns(
    mut file: OrcFile,
    table: &Schema,
    wanted: &Schema,
    is_hive: bool,
) -> Result<Vec<String>> {
    let footer = open(&mut file).await?;
    match footer.metadata.stripe_metadatas() {
        [] => Ok(Vec::new()),
        _ => Ok(Selection::of(&file.url, &footer, table, wanted, is_hive)?.missing),
    }
}

/// Reads the stripes that start in `range`, as batches with the schema `wanted`.
pub fn read(
    file: OrcFile,
    range: Range<u64>,
    wanted: SchemaRef,
    batch_size: usize,
) -> BoxStream<'static, Result<RecordBatch>> {
    OrcScan::new(Arc::clone(&wanted), wanted, batch_size, false).read(file, range)
}

/// Reads some of a table's columns from its files.
pub struct OrcScan {
    table: SchemaRef,
    wanted: SchemaRef,
    batch_size: usize,
    /// Whether renamed and retyped columns are read as in Hive.
    is_hive: bool,
    /// A scan warns only of the first file that lacks a column.
    warning: Once,
}

impl OrcScan {
    /// Creates a scan of the columns `wanted`. `table` holds all columns that are stored in files.
    pub fn new(table: SchemaRef, wanted: SchemaRef, batch_size: usize, is_hive: bool) -> Arc<Self> {
        Arc::new(Self { table, wanted, batch_size, is_hive, warning: Once::new() })
    }

    /// Keeps the scan from warning of missing columns.
    pub fn expect_missing_columns(&self) {
        self.warning.call_once(|| {});
    }

    /// Reads the stripes that start in `range`.
    pub fn read(
        self: Arc<Self>,
        file: OrcFile,
        range: Range<u64>,
    ) -> BoxStream<'static, Result<RecordBatch>> {
        let url = file.url.clone();
        let decoded = AssertUnwindSafe(stream::once(self.decode(file, range)).try_flatten()).catch_unwind();
        decoded.map(move |batch| batch.map_err(|_| corrupt(&url, UNDECODABLE.into()))?).boxed()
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
        let selection = Selection::of(&url, &footer, &self.table, &self.wanted, self.is_hive)?;
        if !selection.missing.is_empty() {
            self.warning.call_once(|| schema::warn_missing(&url, &selection.missing));
        }
        let opened = Arc::new(OpenedFile { file, footer, selection, scan: self });
        let batches = stream::iter(stripes).then(move |stripe| Arc::clone(&opened).decode(stripe));
        Ok(batches.try_flatten().boxed())
    }
}

struct OpenedFile {
    file: OrcFile,
    footer: Footer,
    selection: Selection,
    scan: Arc<OrcScan>,
}

impl OpenedFile {
    async fn decode(
        self: Arc<Self>,
        stripe: StripeMetadata,
    ) -> Result<BoxStream<'static, Result<RecordBatch>>> {
        let url = &self.file.url;
        let stripe = stripe::fetch(self.file.clone(), &self.footer, &self.selection.root, &stripe).await;
        let stripe = stripe.map_err(|error| corrupt(url, error))?;
        let zone = stripe.writer_tz().map_or(Zone::UTC, Zone::Region);
        let batches =
            NaiveStripeDecoder::new(stripe, Arc::clone(&self.selection.decoded), self.scan.batch_size)
                .map_err(|error| corrupt(url, error.into()))?;
        let converted = batches.map(move |batch| {
            self.convert(&batch.map_err(|error| corrupt(&self.file.url, error.into()))?, zone)
        });
        Ok(stream::iter(converted).boxed())
    }

    fn convert(&self, batch: &RecordBatch, zone: Zone) -> Result<RecordBatch> {
        let wanted = &self.scan.wanted;
        let read = |columns: &SchemaRef| {
            schema::convert_batch(batch, columns, &|array, to| self.footer.rebased.convert(zone, array, to))
        };
        let converted = match &self.selection.before_retyping {
            Some(stored) => {
                read(stored).and_then(|rows| schema::convert_batch(&rows, wanted, &retyped::convert))
            }
            None => read(wanted),
        };
        converted.map_err(|error| schema::unfit(&self.file.url, &error))
    }
}

/// Reports a file system error if the cause chain has one, and a corrupt file otherwise.
fn corrupt(url: &str, source: Cause) -> Error {
    let mut next: Option<&(dyn std::error::Error + 'static)> = Some(source.as_ref());
    while let Some(error) = next {
        if let Some(io) = error.downcast_ref::<std::io::Error>()
            && let Some(own) = io.get_ref().and_then(|inner| inner.downcast_ref::<Error>())
        {
            if let Some(changed) = crate::version::FileChanged::behind(own) {
                return changed.into_error();
            }
            return match own {
                Error::Vanished { path } => Error::Vanished { path: path.clone() },
                own => Error::Io { action: "read", path: url.to_owned(), source: own.chain().into() },
            };
        }
        next = error.source();
    }
    Error::damaged(url, "ORC", source)
}
