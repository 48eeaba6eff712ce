//! A read-only `ObjectStore` adapter for HDFS.
//!
//! A store serves one scan and keeps its files open, because a Parquet scan reads many ranges of one file and
//! each open costs two NameNode calls. Scans share nothing, since a file may be replaced between them.

use std::{
    collections::HashMap,
    fmt,
    ops::Range,
    sync::{Arc, Mutex, PoisonError},
};

use async_trait::async_trait;
use bytes::Bytes;
use chrono::DateTime;
use futures::{
    StreamExt, TryStreamExt,
    stream::{self, BoxStream},
};
use object_store::{
    CopyOptions, GetOptions, GetResult, GetResultPayload, ListResult, MultipartUpload, ObjectMeta,
    ObjectStore, ObjectStoreExt as _, PutMultipartOptions, PutOptions, PutPayload, PutResult,
    coalesce_ranges, path::Path,
};
use thalweg_hadoop::hdfs::FileReader;

use super::{connection::Connection, mounts::Mounts, retry::final_error};
use crate::{error::Error, guarantees::warn};

/// The usual block sizes are multiples of this, and so is the listed size of an open file.
pub const BLOCK_UNIT_BYTES: u64 = 512;
const CACHED_FILES_MAX: usize = 256;
/// Ranges that are at most one packet apart are read with one request. The default of 1 MB suits object
/// stores, and would read most of the columns that a query leaves out.
const GAP_BYTES_MAX: u64 = 64 << 10;

/// The read-only object store of one file system.
pub struct HdfsStore {
    mounts: Arc<Mounts>,
    cached: Mutex<HashMap<String, Arc<OpenFile>>>,
}

struct OpenFile {
    connection: Arc<Connection>,
    /// The path on the name service.
    target: String,
    reader: FileReader,
    meta: ObjectMeta,
}

/// Says that a scan gets only the start of a file, or none of it.
pub fn warn_of_open_file(url: &str, bytes: u64) {
    warn(&format!(
        "`{url}` is still open for writing, so at most {bytes} bytes of it are read; wait for its writer, or close it \
         with `hdfs debug recoverLease`"
    ));
}

impl HdfsStore {
    pub(super) fn new(mounts: Arc<Mounts>) -> Self {
        Self { mounts, cached: Mutex::new(HashMap::new()) }
    }

    async fn open(&self, path: &str) -> Result<Arc<OpenFile>, Error> {
        if let Some(file) = self.cached.lock().unwrap_or_else(PoisonError::into_inner).get(path) {
            return Ok(Arc::clone(file));
        }
        let ((connection, target), url) = (self.mounts.resolve(path)?, format!("{}{path}", self.mounts.root));
        let status = connection.status(&target).await?.filter(|status| !status.isdir);
        let status = status.ok_or_else(|| Error::NotFound { path: url.clone() })?;
        let reader = connection.open(&target).await?;
        let meta = ObjectMeta {
            location: Path::parse(path).map_err(|error| Error::from_store("read", path, error.into()))?,
            last_modified: DateTime::from_timestamp_millis(status.modification_time as i64)
                .unwrap_or_default(),
            // Use the readable length. The NameNode may report more for a file that is still being written.
            size: reader.bytes(),
            e_tag: None,
            version: None,
        };
        let file = Arc::new(OpenFile { connection: Arc::clone(connection), target, reader, meta });
        if file.reader.is_open() {
            if status.blocksize.is_some_and(|bytes| !bytes.is_multiple_of(BLOCK_UNIT_BYTES)) {
                return Err(Error::Invalid(format!(
                    "`{url}` is still open for writing, and its block size is no multiple of {BLOCK_UNIT_BYTES}, \
                     so its last row may be cut off; wait for its writer, or close it with `hdfs debug recoverLease`"
                )));
            }
            warn_of_open_file(&url, file.meta.size);
        }
        // The readable length of an erasure-coded file that is being closed is about to grow.
        if file.meta.size < status.length as u64 {
            return Ok(file);
        }
        let mut cached = self.cached.lock().unwrap_or_else(PoisonError::into_inner);
        if cached.len() >= CACHED_FILES_MAX {
            cached.clear();
        }
        cached.insert(path.to_owned(), Arc::clone(&file));
        Ok(file)
    }
}

fn chunks(file: Arc<OpenFile>, range: Range<u64>) -> BoxStream<'static, object_store::Result<Bytes>> {
    let next = |(file, mut chunks): (Arc<OpenFile>, BoxStream<'static, _>)| async move {
        let chunk = file.connection.guard(chunks.try_next()).await;
        let chunk = chunk.map_err(|error| final_error(file.connection.call("read", &file.target), error))?;
        Ok(chunk.map(|chunk| (chunk, (file, chunks))))
    };
    let chunks = file.reader.read(range);
    stream::try_unfold((file, chunks), next).boxed()
}

/// The callers that ask for a range want it in one buffer, which they would otherwise copy together.
async fn one_chunk(file: Arc<OpenFile>, range: Range<u64>) -> object_store::Result<Bytes> {
    let bytes = file.connection.guard(file.reader.read_range(range)).await;
    Ok(bytes.map_err(|error| final_error(file.connection.call("read", &file.target), error))?)
}

fn resolve(options: &GetOptions, size: u64) -> object_store::Result<Range<u64>> {
    let Some(range) = &options.range else { return Ok(0..size) };
    range
        .as_range(size)
        .map_err(|source| object_store::Error::Generic { store: "hdfs", source: Box::new(source) })
}

fn read_only(operation: &str) -> object_store::Error {
    object_store::Error::NotImplemented {
        operation: operation.to_owned(),
        implementer: "HdfsStore".to_owned(),
    }
}

impl fmt::Debug for HdfsStore {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("HdfsStore").field(&self.mounts.root).finish()
    }
}

impl fmt::Display for HdfsStore {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.mounts.root)
    }
}

#[async_trait]
impl ObjectStore for HdfsStore {
    async fn put_opts(&self, _: &Path, _: PutPayload, _: PutOptions) -> object_store::Result<PutResult> {
        Err(read_only("put"))
    }

    async fn put_multipart_opts(
        &self,
        _: &Path,
        _: PutMultipartOptions,
    ) -> object_store::Result<Box<dyn MultipartUpload>> {
        Err(read_only("put_multipart"))
    }

    async fn get_opts(&self, location: &Path, options: GetOptions) -> object_store::Result<GetResult> {
        let file = self.open(&format!("/{location}")).await?;
        let meta = file.meta.clone();
        options.check_preconditions(&meta)?;
        let range = if options.head { 0..0 } else { resolve(&options, meta.size)? };
        let payload = GetResultPayload::Stream(match options.range {
            Some(_) => stream::once(one_chunk(file, range.clone())).boxed(),
            None => chunks(file, range.clone()),
        });
        Ok(GetResult { payload, meta, range, attributes: Default::default() })
    }

    async fn get_ranges(&self, location: &Path, ranges: &[Range<u64>]) -> object_store::Result<Vec<Bytes>> {
        coalesce_ranges(ranges, |range| self.get_range(location, range), GAP_BYTES_MAX).await
    }

    fn delete_stream(
        &self,
        locations: BoxStream<'static, object_store::Result<Path>>,
    ) -> BoxStream<'static, object_store::Result<Path>> {
        locations.map(|_| Err(read_only("delete"))).boxed()
    }

    fn list(&self, _: Option<&Path>) -> BoxStream<'static, object_store::Result<ObjectMeta>> {
        stream::iter([Err(read_only("list"))]).boxed()
    }

    async fn list_with_delimiter(&self, _: Option<&Path>) -> object_store::Result<ListResult> {
        Err(read_only("list"))
    }

    async fn copy_opts(&self, _: &Path, _: &Path, _: CopyOptions) -> object_store::Result<()> {
        Err(read_only("copy"))
    }
}
