//! The requests that the engine makes of an object store, and how a higher crate provides them.

use std::fmt::{self, Debug};

use async_trait::async_trait;
use bytes::Bytes;
use object_store::{GetOptions, GetResult, PutPayload};
use thalweg_graph::Options;
use tokio::runtime::Handle;

use crate::{
    error::Result,
    storage::{
        FileStatus,
        hdfs::{conf::HadoopConf, retry::Timeouts},
    },
};

/// What a process knows when it opens a bucket.
#[derive(Clone, Default)]
pub struct StorageSettings {
    /// The site's Hadoop properties, overridden by the `flink.hadoop.*` options.
    pub hadoop_conf: HadoopConf,
    /// The process's options.
    pub options: Options,
    /// How long to retry a service that is unavailable.
    pub timeouts: Timeouts,
    /// The runtime that drives sockets. Defaults to the caller's runtime.
    pub io_runtime: Option<Handle>,
}

/// Leaves out the properties and options, which hold credentials.
impl Debug for StorageSettings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("StorageSettings").finish_non_exhaustive()
    }
}

/// Opens the buckets of some URL schemes.
pub trait ObjectStores: Debug + Send + Sync {
    /// Returns the one spelling of a bucket's scheme and authority, such as `s3://logs` for `s3a` and `logs`.
    /// Returns `None` for a scheme of another kind of storage. Needs no credentials.
    fn root(&self, scheme: &str, authority: &str) -> Result<Option<String>>;

    /// Opens the bucket of a [`root`](Self::root), without a request. A process calls this before its first
    /// request, and again only after a failure.
    fn open(&self, root: &str, settings: &StorageSettings) -> Result<Box<dyn Bucket>>;
}

/// What to list.
#[derive(Debug, Clone)]
pub struct ListRequest<'a> {
    /// The start of all paths, such as `/t/`, `/t/part-` or `/`. It need not end at a slash.
    pub prefix: &'a str,
    /// Whether paths with a slash after the prefix are grouped into [`Page::folders`].
    pub is_delimited: bool,
    /// The most entries of the page. `None` asks for the store's maximum.
    pub entries_max: Option<usize>,
    /// The [`Page::next`] of the previous page.
    pub token: Option<String>,
}

/// One response to a [`ListRequest`]. It may be empty and still have a successor.
#[derive(Debug, Default)]
pub struct Page {
    /// The objects. A directory marker of another tool, such as the key `t/`, comes as the empty file `/t`.
    pub files: Vec<FileStatus>,
    /// The common prefixes, as paths without a trailing slash.
    pub folders: Vec<String>,
    pub next: Option<String>,
}

/// A bucket or container whose reads and listings are strongly consistent.
///
/// A path is a key with a slash in front, and is not percent-encoded. Each method is one request, retried for
/// as long as the store is unavailable or throttles. Errors name the URL. `NotFound` means that the object or
/// the upload does not exist, so a missing bucket must be another error wherever the store tells them apart.
#[async_trait]
pub trait Bucket: Debug + Send + Sync {
    /// Returns an object's metadata, or `None` if there is no such object.
    async fn head(&self, path: &str) -> Result<Option<FileStatus>>;
    /// Starts to read an object or a range of it. The payload is a stream.
    async fn get(&self, path: &str, options: GetOptions) -> Result<GetResult>;
    /// Lists one page. A prefix without objects gives an empty page.
    async fn list(&self, request: ListRequest<'_>) -> Result<Page>;
    /// Creates or replaces an object.
    async fn put(&self, path: &str, content: PutPayload) -> Result<()>;
    /// Creates an object atomically. Fails with `AlreadyExists` if there is one, which may come from an
    /// earlier try of this call. A conflict with a concurrent request is retried.
    async fn put_if_absent(&self, path: &str, content: Bytes) -> Result<()>;
    /// Copies an object of up to 5 GiB within the store, replacing `to`. Returns when the copy is complete.
    async fn copy(&self, from: &str, to: &str) -> Result<()>;
    /// Deletes 1 to 1000 objects, in as few requests as the store allows. Succeeds for one that does not
    /// exist. A path that ends in a slash names the directory marker of another tool, and nothing below it.
    async fn delete(&self, paths: &[String]) -> Result<()>;

    /// Returns the size of an upload's parts. A file of at most this size is written with one request.
    fn part_bytes(&self) -> usize {
        8 << 20
    }

    /// Starts a multipart upload and returns its id, which is empty if the store has no such ids.
    async fn start_upload(&self, path: &str) -> Result<String>;
    /// Uploads the part with this index, counted from 0, and returns the part's id.
    async fn put_part(&self, path: &str, upload: &str, index: usize, content: PutPayload) -> Result<String>;
    /// Makes the object of at least one part visible. Any process may call this. A repeated call may fail in
    /// any way.
    async fn complete_upload(&self, path: &str, upload: &str, parts: &[String]) -> Result<()>;
    /// Discards the parts. Succeeds if the upload was completed or aborted, and never deletes an object.
    /// An empty id stands for all open uploads of the path.
    async fn abort_upload(&self, path: &str, upload: &str) -> Result<()>;
}
