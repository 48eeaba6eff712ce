//! A read-only `ObjectStore` adapter for HDFS.
//!
//! A store serves one scan and keeps its files open, because a Parquet scan reads many ranges of one file and
//! each open costs two NameNode calls. Scans share nothing, since a file may be replaced between them.

use std::{
    collections::HashMap,
    fmt,
    ops::Range,
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};

use async_trait::async_trait;
use bytes::Bytes;
use chrono::DateTime;
use futures::{
    StreamExt, TryStreamExt,
    stream::{self, BoxStream},
};
use hdfs_native::{HdfsError, file::FileReader};
use object_store::{
    CopyOptions, GetOptions, GetResult, GetResultPayload, ListResult, MultipartUpload, ObjectMeta,
    ObjectStore, PutMultipartOptions, PutOptions, PutPayload, PutResult, path::Path,
};
use tokio::time::{Instant, sleep, timeout};

use super::{
    Connection,
    retry::{final_error, is_transient},
};
use crate::error::Error;

const CACHED_FILES_MAX: usize = 256;
const BACKOFF_MIN: Duration = Duration::from_millis(200);
const BACKOFF_MAX: Duration = Duration::from_secs(3);

/// The read-only object store of one name service.
pub struct HdfsStore {
    connection: Arc<Connection>,
    cached: Mutex<HashMap<String, Arc<OpenFile>>>,
}

struct OpenFile {
    reader: FileReader,
    meta: ObjectMeta,
}

type RawChunks = BoxStream<'static, hdfs_native::Result<Bytes>>;
type Chunks = BoxStream<'static, Result<Bytes, Error>>;

impl HdfsStore {
    pub(super) fn new(connection: Arc<Connection>) -> Self {
        Self { connection, cached: Mutex::new(HashMap::new()) }
    }

    async fn open(&self, path: &str) -> Result<Arc<OpenFile>, Error> {
        if let Some(file) = self.cached(path) {
            return Ok(file);
        }
        let missing = || Error::NotFound { path: format!("{}{path}", self.connection.root()) };
        let status =
            self.connection.status(path).await?.filter(|status| !status.isdir).ok_or_else(missing)?;
        let owned = path.to_owned();
        let read = move |client: hdfs_native::Client| {
            let path = owned.clone();
            async move { client.read(&path).await }
        };
        let reader = self.connection.run("read", path, read).await?;
        let meta = ObjectMeta {
            location: Path::parse(path).map_err(|error| Error::from_store("read", path, error.into()))?,
            last_modified: DateTime::from_timestamp_millis(status.modification_time as i64)
                .unwrap_or_default(),
            // Use the readable length. The NameNode may report more for a file that is still being written.
            size: reader.file_length() as u64,
            e_tag: None,
            version: None,
        };
        let file = Arc::new(OpenFile { reader, meta });
        // Do not cache a file that is still being closed: its readable length is about to grow.
        if file.meta.size >= status.length as u64 {
            self.cache(path, &file);
        }
        Ok(file)
    }

    fn cached(&self, path: &str) -> Option<Arc<OpenFile>> {
        self.cached.lock().unwrap_or_else(PoisonError::into_inner).get(path).cloned()
    }

    fn cache(&self, path: &str, file: &Arc<OpenFile>) {
        let mut cached = self.cached.lock().unwrap_or_else(PoisonError::into_inner);
        if cached.len() >= CACHED_FILES_MAX {
            cached.clear();
        }
        cached.insert(path.to_owned(), Arc::clone(file));
    }

    fn evict(&self, path: &str) {
        self.cached.lock().unwrap_or_else(PoisonError::into_inner).remove(path);
    }

    /// Opens a byte range and waits for its first chunk, retrying transient failures with backoff.
    async fn read(
        &self,
        path: &str,
        options: &GetOptions,
    ) -> object_store::Result<(Arc<OpenFile>, Range<u64>, Chunks)> {
        let timeouts = self.connection.timeouts();
        let start = Instant::now();
        let mut backoff = BACKOFF_MIN;
        let read_before = self.cached(path);
        loop {
            let file = self.open(path).await?;
            if read_before.as_ref().is_some_and(|before| before.meta != file.meta) {
                return Err(Error::Vanished { path: format!("{}{path}", self.connection.root()) }.into());
            }
            options.check_preconditions(&file.meta)?;
            let range = resolve(options, file.meta.size)?;
            let call_path = path.to_owned();
            let connection = Arc::clone(&self.connection);
            let mut chunks = file
                .reader
                .read_range_stream(range.start as usize, (range.end - range.start) as usize)
                .boxed();
            match next_chunk(&connection, &mut chunks).await {
                Some(Err(error)) if is_transient(&error) && start.elapsed() + backoff < timeouts.total => {
                    self.evict(path);
                    sleep(backoff).await;
                    backoff = (backoff * 2).min(BACKOFF_MAX);
                }
                Some(Err(error)) => {
                    self.evict(path);
                    return Err(final_error(self.connection.call("read", path), error).into());
                }
                first => {
                    let rest = remaining_chunks(Arc::clone(&connection), chunks)
                        .map_err(move |error| final_error(connection.call("read", &call_path), error));
                    let first = stream::iter(
                        first.map(|first| first.map_err(|error| Error::Internal(error.to_string()))),
                    );
                    return Ok((file, range, first.chain(rest).boxed()));
                }
            }
        }
    }
}

/// Fails if the chunk takes too long to arrive.
async fn next_chunk(connection: &Connection, chunks: &mut RawChunks) -> Option<hdfs_native::Result<Bytes>> {
    let next = timeout(connection.timeouts().call, connection.guard(chunks.try_next())).await;
    next.unwrap_or_else(|_| Err(HdfsError::IOError(std::io::ErrorKind::TimedOut.into()))).transpose()
}

/// Ends after the first error.
fn remaining_chunks(connection: Arc<Connection>, chunks: RawChunks) -> RawChunks {
    stream::try_unfold((connection, chunks), |(connection, mut chunks)| async move {
        let chunk = next_chunk(&connection, &mut chunks).await.transpose()?;
        Ok(chunk.map(|chunk| (chunk, (connection, chunks))))
    })
    .boxed()
}

fn resolve(options: &GetOptions, size: u64) -> object_store::Result<Range<u64>> {
    let Some(range) = &options.range else { return Ok(0..size) };
    range
        .as_range(size)
        .map_err(|source| object_store::Error::Generic { store: "hdfs", source: Box::new(source) })
}

fn absolute(location: &Path) -> String {
    format!("/{location}")
}

fn read_only(operation: &str) -> object_store::Error {
    object_store::Error::NotImplemented {
        operation: operation.to_owned(),
        implementer: "HdfsStore".to_owned(),
    }
}

impl fmt::Debug for HdfsStore {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("HdfsStore").field(&self.connection.root()).finish()
    }
}

impl fmt::Display for HdfsStore {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.connection.root())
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
        let path = absolute(location);
        if options.head {
            let meta = self.open(&path).await?.meta.clone();
            options.check_preconditions(&meta)?;
            let payload = GetResultPayload::Stream(stream::empty().boxed());
            return Ok(GetResult { payload, meta, range: 0..0, attributes: Default::default() });
        }
        let (file, range, chunks) = self.read(&path, &options).await?;
        let payload = GetResultPayload::Stream(chunks.map_err(object_store::Error::from).boxed());
        Ok(GetResult { payload, meta: file.meta.clone(), range, attributes: Default::default() })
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
