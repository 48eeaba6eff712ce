//! An `ObjectStore` for one file, whose reads fail unless the file still has the version that was listed.
//!
//! It compares the ETag of each response, which also works with a server that ignores `If-Match`.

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
use futures::stream::BoxStream;
use object_store::{
    CopyOptions, GetOptions, GetResult, ListResult, MultipartUpload, ObjectMeta, ObjectStore,
    ObjectStoreExt as _, PutMultipartOptions, PutOptions, PutPayload, PutResult, Result, path::Path,
};
use thalweg_connector_core::{error::Error, guarantees::warn, storage::objects::get_coalesced};
use xxhash_rust::xxh3::xxh3_64;

use crate::version::{FileChanged, FileVersion, tag_of};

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
    /// The time that the file must have. Each host may have its own copy of a local file, so on another host
    /// than the planner's the first read sets it.
    modified_ms: OnceLock<i64>,
    /// May have the footer of the listed version, if this is a Parquet file.
    footers: Option<Arc<FileMetadataCache>>,
    warning: Once,
}

impl PinnedFile {
    /// Pins the file at `url`, which was listed with the size `bytes`.
    pub fn new(
        store: &Arc<dyn ObjectStore>,
        url: &str,
        bytes: u64,
        version: FileVersion,
        may_grow: bool,
    ) -> Self {
        let may_be_copy = url.starts_with("file:") && !version.is_of_this_host();
        let modified_ms = if may_be_copy { OnceLock::new() } else { OnceLock::from(version.modified_ms) };
        Self {
            store: Arc::clone(store),
            url: url.to_owned(),
            bytes,
            version,
            may_grow,
            modified_ms,
            footers: None,
            warning: Once::new(),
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
            ..Self::new(store, url, file.size, FileVersion::unpack(file), false)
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

    fn is_unchecked(&self) -> bool {
        self.version.tag == 0 || self.version.modified_ms == 0
    }

    fn is_object(&self) -> bool {
        !["file:", "hdfs:", "viewfs:"].iter().any(|scheme| self.url.starts_with(scheme))
    }

    async fn check(&self, found: &ObjectMeta) -> Result<(), Error> {
        let is_same = if self.is_object() {
            let has_tag = found.e_tag.as_deref().is_none_or(|tag| tag_of(tag) == self.version.tag);
            self.is_unchecked() || (found.size == self.bytes && has_tag)
        } else {
            self.is_unchanged(found.size, found.last_modified.timestamp_millis())
                || self.was_touched_or_appended_to(found).await?
        };
        if is_same { Ok(()) } else { Err(FileChanged { url: self.url.clone() }.into_error()) }
    }

    /// Warns where a replacement could look the same.
    async fn was_touched_or_appended_to(&self, found: &ObjectMeta) -> Result<bool, Error> {
        let has_grown = found.size > self.bytes;
        if found.size < self.bytes || (has_grown && !self.may_grow) {
            return Ok(false);
        }
        let may_be_same = match self.version.tail {
            Some(tail) => {
                let now = hash_tail(self.store.as_ref(), &found.location, self.bytes).await;
                tail == now.map_err(|error| Error::from_store("read", &self.url, error))?
            }
            None => self.may_grow || self.has_listed_footer(found).await == Some(true),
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
        let current = DFParquetMetadata::new(self.store.as_ref(), found).fetch_metadata().await.ok()?;
        let listed = entry.file_metadata.as_any().downcast_ref::<CachedParquetMetaData>()?;
        Some(listed.parquet_metadata().row_groups() == current.row_groups())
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
        match self.store.get_opts(location, options).await {
            Ok(result) => {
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
