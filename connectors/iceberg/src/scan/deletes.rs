//! Loads delete files in a task: position deletes, deletion vectors and equality deletes.
//!
//! The equality deletes of a partition become one map from each key to its newest delete. So a row costs one
//! lookup, however many commits have deleted rows.

use std::{collections::BTreeMap, sync::Arc};

use arrow::{
    array::{ArrayRef, RecordBatch},
    buffer::BooleanBuffer,
    row::{RowConverter, SortField},
};
use async_trait::async_trait;
use datafusion::execution::memory_pool::{MemoryConsumer, MemoryReservation};
use foldhash::HashMap;
use futures::{StreamExt, TryStreamExt, stream, stream::BoxStream};
use object_store::{ObjectStoreExt, path::Path};
use roaring::RoaringTreemap;
use serde::{Deserialize, Serialize};
use thalweg_connector_core::{
    Environment,
    error::{Cause, Error, Result},
};
use thalweg_files::file_list::{DataFile, Deletes, FileLayout, FileReader, LoadDeletes, RowFilter};
use thalweg_formats::FileFormat;
use thalweg_graph::FailureKind;
use tokio::sync::Mutex;

use super::columns::ResolvedColumns;
use crate::{
    manifest::entry::{ContentFile, ManifestEntry},
    pin::HiddenOption,
    position_deletes::{self, PositionsByFile},
    spec::schema::Field,
    storage::corrupt,
};

const BATCH_ROWS: usize = 8192;
const FILE_CONCURRENCY: usize = 8;
const VECTOR_MAGIC: [u8; 4] = [0xd1, 0xd3, 0x39, 0x64];
/// The memory of a map's entry and of its key's allocation.
const KEY_OVERHEAD_BYTES: usize = 64;

/// What a task needs to know of a delete file.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct DeleteFile {
    path: String,
    format: String,
    bytes: u64,
    sequence: i64,
    vector: Option<(u64, u64)>,
}

/// The deletes of one data file.
#[derive(Debug, Serialize, Deserialize)]
pub struct FileDeletes {
    /// The data file, spelled as position deletes spell it.
    pub path: String,
    pub sequence: i64,
    pub positions: Vec<DeleteFile>,
    /// Indices into [`EqualityDeletes`].
    pub equalities: Vec<usize>,
}

/// The equality deletes of a scan, which its data files share.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct EqualityDeletes(pub Vec<EqualityGroup>);

impl HiddenOption for EqualityDeletes {
    const NAME: &'static str = "$equality-deletes";
}

/// The equality delete files of one partition that have the same key.
#[derive(Debug, Serialize, Deserialize)]
pub struct EqualityGroup {
    /// The key's positions among the scan's columns.
    pub columns: Vec<usize>,
    pub fields: Vec<Field>,
    pub files: Vec<DeleteFile>,
}

impl DeleteFile {
    /// Leaves out the entry's partition and metrics.
    pub fn of(entry: &ManifestEntry) -> Self {
        let ContentFile { path, format, bytes, deletion_vector, .. } = &entry.file;
        let (path, format) = (path.clone(), format.clone());
        Self { path, format, bytes: *bytes as u64, sequence: entry.sequence, vector: *deletion_vector }
    }
}

/// Returns how the file at `path` is stored.
pub fn layout(path: &str, format: &str, constants: Vec<String>) -> Result<Arc<FileLayout>> {
    let (format, options) = match format {
        "PARQUET" => {
            (FileFormat::Parquet, BTreeMap::from([("parquet.utc-timezone".to_owned(), true.to_string())]))
        }
        "ORC" => (FileFormat::Orc, BTreeMap::new()),
        "AVRO" => (FileFormat::Avro, BTreeMap::new()),
        _ => {
            return Err(Error::Unsupported(format!(
                "`{path}` has the format `{format}`, which is not supported"
            )));
        }
    };
    Ok(Arc::new(FileLayout { format, options, constants }))
}

/// Loads each delete file of a task's scan once.
pub struct DeleteLoader {
    env: Environment,
    groups: Vec<EqualityGroup>,
    keys_by_group: Mutex<HashMap<usize, Arc<DeletedKeys>>>,
    /// Only of the delete files that name several data files.
    positions_by_path: Mutex<HashMap<String, PositionsByFile>>,
}

/// Each key of an [`EqualityGroup`], with the sequence number of its newest delete.
struct DeletedKeys {
    columns: Vec<usize>,
    converter: RowConverter,
    sequence_by_key: HashMap<Box<[u8]>, i64>,
    _memory: MemoryReservation,
}

#[derive(Debug, thiserror::Error)]
#[error(
    "the table's equality deletes do not fit in memory; lower the parallelism, and call `rewrite_data_files`"
)]
struct TooManyKeys(#[source] datafusion::error::DataFusionError);

impl DeleteLoader {
    /// Creates the loader that all files of one task's scan share.
    pub fn shared(env: &Environment, EqualityDeletes(groups): EqualityDeletes) -> Arc<dyn LoadDeletes> {
        Arc::new(Self {
            env: env.clone(),
            groups,
            keys_by_group: Mutex::default(),
            positions_by_path: Mutex::default(),
        })
    }

    fn reader(&self, fields: &[Field]) -> Result<FileReader> {
        FileReader::new(
            &self.env,
            ResolvedColumns::of_fields(fields)?.for_files(None)?,
            None,
            BATCH_ROWS,
            None,
        )
    }

    async fn positions(&self, delete: &DeleteFile, data_path: &str) -> Result<RoaringTreemap> {
        if let Some((offset, length)) = delete.vector {
            return self.vector(&delete.path, offset, length).await;
        }
        let mut cached = self.positions_by_path.lock().await;
        if let Some(by_file) = cached.get(&delete.path) {
            return Ok(by_file.0.get(data_path).cloned().unwrap_or_default());
        }
        let mut batches = batches(&self.reader(&position_deletes::fields())?, delete)?;
        let mut by_file = PositionsByFile::default();
        while let Some(batch) = batches.try_next().await? {
            by_file.add(&batch)?;
        }
        let own = by_file.0.get(data_path).cloned().unwrap_or_default();
        if by_file.0.len() > 1 {
            cached.insert(delete.path.clone(), by_file);
        }
        Ok(own)
    }

    async fn vector(&self, url: &str, offset: u64, length: u64) -> Result<RoaringTreemap> {
        let location = self.env.file_systems.locate(url)?;
        let path =
            Path::parse(&location.path).map_err(|error| Error::from_store("read", url, error.into()))?;
        let store = location.file_system.object_store();
        let blob = store.get_range(&path, offset..offset.saturating_add(length)).await;
        let blob = blob.map_err(|error| Error::from_store("read", url, error))?;
        decode_vector(&blob).map_err(corrupt(url, "Puffin"))
    }

    async fn keys(&self, index: usize) -> Result<Arc<DeletedKeys>> {
        let mut cached = self.keys_by_group.lock().await;
        if let Some(keys) = cached.get(&index) {
            return Ok(Arc::clone(keys));
        }
        let group =
            self.groups.get(index).ok_or_else(|| Error::Internal("a scan lacks its deletes".to_owned()))?;
        let types =
            group.fields.iter().map(|field| Ok(SortField::new(field.to_arrow()?.data_type().clone())));
        let converter =
            RowConverter::new(types.collect::<Result<_>>()?).map_err(|error| Error::Rows(error.into()))?;
        let (reader, mut files) = (self.reader(&group.fields)?, Vec::new());
        for file in &group.files {
            let sequence = file.sequence;
            files.push(batches(&reader, file)?.map_ok(move |batch| (sequence, batch)));
        }
        let mut batches = stream::iter(files).flatten_unordered(FILE_CONCURRENCY).boxed();
        let memory = MemoryConsumer::new("equality deletes").register(&self.env.runtime.memory_pool);
        let mut sequence_by_key = HashMap::<Box<[u8]>, i64>::default();
        while let Some((sequence, batch)) = batches.try_next().await? {
            let mut added_bytes = 0;
            for key in
                &converter.convert_columns(batch.columns()).map_err(|error| Error::Rows(error.into()))?
            {
                let newest = sequence_by_key.entry(key.data().into()).or_insert_with(|| {
                    added_bytes += key.data().len() + KEY_OVERHEAD_BYTES;
                    sequence
                });
                *newest = sequence.max(*newest);
            }
            let reserved = memory.try_grow(added_bytes);
            reserved.map_err(|error| Error::external(FailureKind::ResourceExhausted, TooManyKeys(error)))?;
        }
        let keys = Arc::new(DeletedKeys {
            columns: group.columns.clone(),
            converter,
            sequence_by_key,
            _memory: memory,
        });
        cached.insert(index, Arc::clone(&keys));
        Ok(keys)
    }
}

#[async_trait]
impl LoadDeletes for DeleteLoader {
    async fn load(&self, file: &DataFile) -> Result<Deletes> {
        let own: FileDeletes =
            serde_json::from_str(file.deletes.as_deref().unwrap_or_default()).map_err(|error| {
                Error::Internal(format!("the deletes of `{}` cannot be decoded: {error}", file.url))
            })?;
        let (mut positions, mut filters) = (RoaringTreemap::new(), Vec::<Arc<dyn RowFilter>>::new());
        for delete in &own.positions {
            positions |= self.positions(delete, &own.path).await?;
        }
        for index in own.equalities {
            filters
                .push(Arc::new(NewerDeletes { keys: self.keys(index).await?, data_sequence: own.sequence }));
        }
        Ok(Deletes { positions: Arc::new(positions), filters })
    }
}

/// Removes the rows of a data file whose key was deleted after the file was written.
struct NewerDeletes {
    keys: Arc<DeletedKeys>,
    data_sequence: i64,
}

impl RowFilter for NewerDeletes {
    fn columns(&self) -> &[usize] {
        &self.keys.columns
    }

    fn keep(&self, columns: &[ArrayRef]) -> Result<BooleanBuffer> {
        let keys = self.keys.converter.convert_columns(columns).map_err(|error| Error::Rows(error.into()))?;
        Ok(BooleanBuffer::collect_bool(keys.num_rows(), |row| {
            self.keys
                .sequence_by_key
                .get(keys.row(row).data())
                .is_none_or(|deleted| *deleted <= self.data_sequence)
        }))
    }
}

fn batches(reader: &FileReader, delete: &DeleteFile) -> Result<BoxStream<'static, Result<RecordBatch>>> {
    let file =
        DataFile::new(delete.path.clone(), delete.bytes, &layout(&delete.path, &delete.format, Vec::new())?);
    Ok(reader.read(file, 0).map_ok(|rows| rows.batch).boxed())
}

/// A blob is a length, the magic bytes, a portable Roaring bitmap and a checksum.
fn decode_vector(blob: &[u8]) -> Result<RoaringTreemap, Cause> {
    let (checked, checksum) =
        blob.get(4..).and_then(<[u8]>::split_last_chunk).ok_or("a deletion vector is cut off")?;
    let bitmap = checked.strip_prefix(&VECTOR_MAGIC).ok_or("a deletion vector lacks its magic bytes")?;
    if crc32fast::hash(checked) != u32::from_be_bytes(*checksum) {
        return Err("a deletion vector has a wrong checksum".into());
    }
    Ok(RoaringTreemap::deserialize_from(bitmap)?)
}
