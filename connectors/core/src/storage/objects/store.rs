//! The read-only `ObjectStore` through which scans read a bucket.

use std::{fmt, ops::Range};

use async_trait::async_trait;
use bytes::Bytes;
use futures::{
    StreamExt as _,
    stream::{self, BoxStream},
};
use object_store::{
    CopyOptions, GetOptions, GetResult, ListResult, MultipartUpload, ObjectMeta, ObjectStore,
    ObjectStoreExt as _, PutMultipartOptions, PutOptions, PutPayload, PutResult, Result, coalesce_ranges,
    path::Path,
};

use super::ObjectFileSystem;
use crate::storage::FileSystem as _;

/// Ranges that are at most this far apart are read with one request. The default of 1 MB would read most of
/// the narrow columns that a query leaves out, and the merged ranges are fetched concurrently anyway.
const GAP_BYTES_MAX: u64 = 256 << 10;

#[derive(Debug)]
pub struct BucketStore(pub ObjectFileSystem);

/// Reads ranges of an object, and those that are close together with one request.
pub async fn get_coalesced(
    store: &dyn ObjectStore,
    location: &Path,
    ranges: &[Range<u64>],
) -> Result<Vec<Bytes>> {
    // HTTP cannot ask for an empty range.
    let fetch = |range: Range<u64>| async move {
        if range.is_empty() { Ok(Bytes::new()) } else { store.get_range(location, range).await }
    };
    coalesce_ranges(ranges, fetch, GAP_BYTES_MAX).await
}

fn read_only(operation: &str) -> object_store::Error {
    object_store::Error::NotImplemented {
        operation: operation.to_owned(),
        implementer: "BucketStore".to_owned(),
    }
}

impl fmt::Display for BucketStore {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.0.root())
    }
}

#[async_trait]
impl ObjectStore for BucketStore {
    async fn get_opts(&self, location: &Path, options: GetOptions) -> Result<GetResult> {
        Ok(self.0.bucket()?.get(&format!("/{location}"), options).await?)
    }

    async fn get_ranges(&self, location: &Path, ranges: &[Range<u64>]) -> Result<Vec<Bytes>> {
        get_coalesced(self, location, ranges).await
    }

    async fn put_opts(&self, _: &Path, _: PutPayload, _: PutOptions) -> Result<PutResult> {
        Err(read_only("put"))
    }

    async fn put_multipart_opts(&self, _: &Path, _: PutMultipartOptions) -> Result<Box<dyn MultipartUpload>> {
        Err(read_only("put_multipart"))
    }

    fn delete_stream(&self, locations: BoxStream<'static, Result<Path>>) -> BoxStream<'static, Result<Path>> {
        locations.map(|_| Err(read_only("delete"))).boxed()
    }

    fn list(&self, _: Option<&Path>) -> BoxStream<'static, Result<ObjectMeta>> {
        stream::iter([Err(read_only("list"))]).boxed()
    }

    async fn list_with_delimiter(&self, _: Option<&Path>) -> Result<ListResult> {
        Err(read_only("list"))
    }

    async fn copy_opts(&self, _: &Path, _: &Path, _: CopyOptions) -> Result<()> {
        Err(read_only("copy"))
    }
}
