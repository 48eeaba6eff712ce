//! An `ObjectStore` for one file, whose reads fail if the file is found to have been replaced.
//!
//! It compares the ETag of each response, which also works with a server that ignores `If-Match`. Equal
//! bytes can get a new ETag or time, so a file of the listed size is compared with what is known of its content.

use std::{
    fmt,
    ops::Range,
    sync::{Arc, Once, OnceLock},
};

use async_trait::async_trait;
use bytes::Bytes;
use datafusion::{
    datasource::physical_plan::parquet::metadata::{CachedParquetMetaData, DFParquetMetadata},
    execution::cache::cache_manager::FileMetadataCache,
};
use futures::{
    StreamExt as _,
    lock::Mutex,
    stream::{self, BoxStream},
};
use object_store::{
    CopyOptions, GetOptions, GetResult, GetResultPayload, ListResult, MultipartUpload, ObjectMeta,
    ObjectStore, ObjectStoreExt as _, PutMultipartOptions, PutOptions, PutPayload, PutResult, Result,
    path::Path,
};
use thalweg_connector_core::{error::Error, guarantees::warn, storage::objects::get_coalesced};
use tokio::sync::OnceCell;
use xxhash_rust::xxh3::xxh3_64;

use crate::{
    small_file::{self, SmallFile},
    version::{FileChanged, FileVersion, tag_of},
};

const TAIL_BYTES: u64 = 4 << 10;

/// Reads one version of one file.
#[derive(Debug)]
pub struct PinnedFile {
    store: Arc<dyn ObjectStore>,
    url: String,
    bytes: u64,
    version: FileVersion,
    /// Whether a writer may append to the file, which leaves the listed bytes as they are.
    may_grow: bool,
    /// Whether no other split reads a part of the file.
    is_whole: bool,
    reads: Mutex<Vec<HashedRange>>,
    /// The time that the file must have. Each host may have its own copy of a local file, so on another host
    /// than the planner's the first read sets it.
    modified_ms: OnceLock<i64>,
    /// May have the footer of the listed version, if this is a Parquet file.
    footers: Option<Arc<FileMetadataCache>>,
    warning: Once,
    small: OnceCell<Option<SmallFile>>,
}

/// A range that was read, which a later version of the file must have too.
#[derive(Debug)]
struct HashedRange {
    range: Range<u64>,
    hash: u64,
    /// The hashed ETag or the time of the last version that had these bytes.
    version: i64,
}

impl PinnedFile {
    /// Pins the file at `url`, which was listed with the size `bytes`.
    pub fn new(
        store: &Arc<dyn ObjectStore>,
        url: &str,
        bytes: u64,
        version: FileVersion,
        may_grow: bool,
        is_whole: bool,
    ) -> Self {
        let may_be_copy = url.starts_with("file:") && !version.is_of_this_host();
        let modified_ms = if may_be_copy { OnceLock::new() } else { OnceLock::from(version.modified_ms) };
        Self {
            store: Arc::clone(store),
            url: url.to_owned(),
            bytes,
            version,
            may_grow,
            is_whole,
            reads: Mutex::default(),
            modified_ms,
            footers: None,
            warning: Once::new(),
            small: OnceCell::new(),
        }
    }

    pub(crate) fn of_parquet(
        store: &Arc<dyn ObjectStore>,
        url: &str,
        file: &ObjectMeta,
        footers: &Arc<FileMetadataCache>,
    ) -> Self {
        Self {
            footers: Some(Arc::clone(footers)),
            ..Self::new(store, url, file.size, FileVersion::unpack(file), false, false)
        }
    }

    /// Returns whether a local file of this size and time has the pinned version.
    pub(crate) fn is_unchanged(&self, bytes: u64, modified_ms: i64) -> bool {
        // The readable size of an open HDFS file differs from the listed one.
        let has_size = bytes == self.bytes || !self.url.starts_with("file:");
        self.is_unchecked() || (has_size && *self.modified_ms.get_or_init(|| modified_ms) == modified_ms)
    }

    /// Looks the file up, and returns the error if it is known to have changed.
    pub(crate) async fn change(&self, location: &Path) -> Option<Error> {
        if self.is_unchecked() {
            return None;
        }
        self.check(&self.store.head(location).await.ok()?).await.err()
    }

    /// Returns the content of a small local file, if it had the pinned version at the first read.
    async fn small(&self, location: &Path) -> Option<&SmallFile> {
        if !self.url.starts_with("file:") || !(1..=small_file::BYTES_MAX).contains(&self.bytes) {
            return None;
        }
        let read = || async move {
            let file = SmallFile::read(location.clone(), self.bytes).await?;
            self.is_unchanged(file.meta.size, file.meta.last_modified.timestamp_millis()).then_some(file)
        };
        self.small.get_or_init(read).await.as_ref()
    }

    fn is_unchecked(&self) -> bool {
        self.version.tag == 0 || self.version.modified_ms == 0
    }

    fn is_object(&self) -> bool {
        !["file:", "hdfs:", "viewfs:"].iter().any(|scheme| self.url.starts_with(scheme))
    }

    async fn check(&self, found: &ObjectMeta) -> Result<(), Error> {
        let is_same = if self.is_object() {
            let has_tag = found.e_tag.as_deref().is_none_or(|tag| tag_of(tag) == self.version.tag);
            self.is_unchecked()
                || (found.size == self.bytes
                    && (has_tag || (self.accepts_new_tag() && self.may_have_listed_bytes(found).await?)))
        } else {
            self.is_unchanged(found.size, found.last_modified.timestamp_millis())
                || self.may_have_listed_bytes(found).await?
        };
        let failed = |error| Error::from_store("read", &self.url, error);
        let is_same = is_same && self.has_earlier_reads(found).await.map_err(failed)?;
        if is_same { Ok(()) } else { Err(FileChanged { url: self.url.clone() }.into_error()) }
    }

    /// A split cannot check what others have read, and other text of the same size is common.
    fn accepts_new_tag(&self) -> bool {
        self.is_whole || !self.may_grow
    }

    fn version_of(&self, found: &ObjectMeta) -> i64 {
        match self.is_object() {
            true => found.e_tag.as_deref().map_or(self.version.tag, tag_of).into(),
            false => found.last_modified.timestamp_millis(),
        }
    }

    /// Keeps the hash of any range of an object, and of the end of a Parquet or ORC file.
    async fn record(&self, result: GetResult) -> Result<GetResult> {
        let is_footer = !self.may_grow && result.range.end == self.bytes;
        let is_needed = is_footer || (self.is_object() && self.accepts_new_tag());
        if !is_needed || self.is_unchecked() || result.range.is_empty() {
            return Ok(result);
        }
        let meta = result.meta.clone();
        let range = result.range.clone();
        let attributes = result.attributes.clone();
        let bytes = result.bytes().await?;
        let read =
            HashedRange { range: range.clone(), hash: xxh3_64(&bytes), version: self.version_of(&meta) };
        self.reads.lock().await.push(read);
        let payload = GetResultPayload::Stream(stream::iter([Ok(bytes)]).boxed());
        Ok(GetResult { payload, meta, range, attributes })
    }

    /// Reads the recorded ranges again if one is from another version, and returns whether they are equal.
    async fn has_earlier_reads(&self, found: &ObjectMeta) -> Result<bool> {
        let version = self.version_of(found);
        let mut reads = self.reads.lock().await;
        if reads.iter().all(|read| read.version == version) {
            return Ok(true);
        }
        for read in reads.iter_mut() {
            let options = GetOptions { range: Some(read.range.clone().into()), ..GetOptions::default() };
            let result = self.store.get_opts(&found.location, options).await?;
            let current = self.version_of(&result.meta);
            if xxh3_64(&result.bytes().await?) != read.hash {
                return Ok(false);
            }
            read.version = current;
        }
        Ok(true)
    }

    /// Warns where a replacement could look the same.
    async fn may_have_listed_bytes(&self, found: &ObjectMeta) -> Result<bool, Error> {
        let has_grown = found.size > self.bytes;
        if found.size < self.bytes || (has_grown && !self.may_grow) {
            return Ok(false);
        }
        let may_be_same = match self.version.tail {
            Some(tail) => {
                let now = hash_tail(self.store.as_ref(), &found.location, self.bytes).await;
                tail == now.map_err(|error| Error::from_store("read", &self.url, error))?
            }
            None => self.has_listed_footer(found).await != Some(false),
        };
        let is_checked = self.version.tail.is_some() && (has_grown || self.bytes <= TAIL_BYTES);
        if may_be_same && !is_checked {
            self.warning.call_once(|| {
                warn(&format!(
                    "`{}` was modified after it was listed, and its first {} bytes are read; if it was replaced, and \
                     not only touched or appended to, run the query again",
                    self.url, self.bytes
                ));
            });
        }
        Ok(may_be_same)
    }

    /// Compares the places, sizes and statistics of a Parquet file's columns with those in the cache.
    async fn has_listed_footer(&self, found: &ObjectMeta) -> Option<bool> {
        let entry = self.footers.as_ref()?.get(&found.location);
        let entry = entry.filter(|entry| FileVersion::unpack(&entry.meta) == self.version)?;
        let current = DFParquetMetadata::new(self.store.as_ref(), found).fetch_metadata().await;
        let listed = entry.file_metadata.as_any().downcast_ref::<CachedParquetMetaData>()?;
        Some(current.is_ok_and(|current| listed.parquet_metadata().row_groups() == current.row_groups()))
    }
}

/// Returns the [`FileVersion::tail`] of a file that was listed with the size `bytes`.
pub async fn hash_tail(store: &dyn ObjectStore, location: &Path, bytes: u64) -> Result<u64> {
    Ok(xxh3_64(&store.get_range(location, bytes.saturating_sub(TAIL_BYTES)..bytes).await?))
}

fn is_outage(error: &object_store::Error) -> bool {
    matches!(error, object_store::Error::Generic { source, .. }
        if matches!(source.downcast_ref::<Error>(), Some(Error::Unreachable { .. })))
}

impl fmt::Display for PinnedFile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.url)
    }
}

#[async_trait]
impl ObjectStore for PinnedFile {
    async fn get_opts(&self, location: &Path, options: GetOptions) -> Result<GetResult> {
        let is_head = options.head;
        if !is_head && let Some(result) = self.small(location).await.and_then(|file| file.get(&options)) {
            return Ok(result);
        }
        match self.store.get_opts(location, options).await {
            Ok(result) => {
                let result = if is_head { result } else { self.record(result).await? };
                self.check(&result.meta).await?;
                Ok(result)
            }
            Err(error) if is_outage(&error) => Err(error),
            // A shorter file lacks the range.
            Err(error) => Err(self.change(location).await.map_or(error, Into::into)),
        }
    }

    async fn get_ranges(&self, location: &Path, ranges: &[Range<u64>]) -> Result<Vec<Bytes>> {
        if self.is_object() {
            return get_coalesced(self, location, ranges).await;
        }
        if let Some(file) = self.small(location).await
            && let Some(parts) = ranges.iter().map(|range| file.slice(range)).collect::<Option<Vec<_>>>()
        {
            return Ok(parts);
        }
        match self.store.get_ranges(location, ranges).await {
            Err(error) if is_outage(&error) => Err(error),
            parts => self.change(location).await.map_or(parts, |error| Err(error.into())),
        }
    }

    async fn put_opts(&self, path: &Path, content: PutPayload, options: PutOptions) -> Result<PutResult> {
        self.store.put_opts(path, content, options).await
    }

    async fn put_multipart_opts(
        &self,
        path: &Path,
        options: PutMultipartOptions,
    ) -> Result<Box<dyn MultipartUpload>> {
        self.store.put_multipart_opts(path, options).await
    }

    fn delete_stream(&self, paths: BoxStream<'static, Result<Path>>) -> BoxStream<'static, Result<Path>> {
        self.store.delete_stream(paths)
    }

    fn list(&self, prefix: Option<&Path>) -> BoxStream<'static, Result<ObjectMeta>> {
        self.store.list(prefix)
    }

    async fn list_with_delimiter(&self, prefix: Option<&Path>) -> Result<ListResult> {
        self.store.list_with_delimiter(prefix).await
    }

    async fn copy_opts(&self, from: &Path, to: &Path, options: CopyOptions) -> Result<()> {
        self.store.copy_opts(from, to, options).await
    }
}
