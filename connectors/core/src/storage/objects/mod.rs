//! Object stores, such as S3, as file systems.
//!
//! A directory exists while some object's path begins with it. Nothing can be renamed, so a staged file is
//! published by completing its `upload`, or else by a copy within the store. See
//! `docs/internals/decisions/0048-object-stores.md`.

pub mod bucket;
mod store;
mod upload;
mod writer;

use std::{
    fmt,
    sync::{Arc, OnceLock},
};

use async_trait::async_trait;
use bytes::Bytes;
use object_store::{GetOptions, ObjectStore, PutPayload};

pub use self::store::get_coalesced;
use self::{
    bucket::{Bucket, ListRequest, ObjectStores, Page, StorageSettings},
    store::BucketStore,
    upload::{RECORD_SUFFIX, Upload},
    writer::ObjectWriter,
};
use super::{BlockHosts, Contents, FileStatus, FileSystem, FileWriter, RefusedMove, concurrently};
use crate::error::{Error, Result};

/// The name of the empty object that makes an empty directory exist.
pub const DIRECTORY_MARKER: &str = ".directory";
/// S3 copies at most 5 GiB in one request. This leaves room for the rows that take a file over its target
/// size.
pub const COPY_BYTES_MAX: u64 = 4 << 30;

/// S3's limit for one request.
const DELETED_PATHS_MAX: usize = 1000;
/// Staged files are deleted after this many are published, so that a repeated commit need not copy them
/// again.
const PUBLISHED_FILES_MAX: usize = 256;

/// One bucket or container, which is opened for the first request.
#[derive(Clone)]
pub struct ObjectFileSystem(Arc<Shared>);

struct Shared {
    root: String,
    stores: Arc<dyn ObjectStores>,
    settings: Arc<StorageSettings>,
    bucket: OnceLock<Box<dyn Bucket>>,
}

impl ObjectFileSystem {
    pub(super) fn new(root: String, stores: Arc<dyn ObjectStores>, settings: Arc<StorageSettings>) -> Self {
        Self(Arc::new(Shared { root, stores, settings, bucket: OnceLock::new() }))
    }

    fn bucket(&self) -> Result<&dyn Bucket> {
        let Shared { root, stores, settings, bucket } = self.0.as_ref();
        if let Some(bucket) = bucket.get() {
            return Ok(bucket.as_ref());
        }
        let opened = stores.open(root, settings)?;
        Ok(bucket.get_or_init(|| opened).as_ref())
    }

    fn url(&self, path: &str) -> String {
        format!("{}{path}", self.0.root)
    }

    /// Returns some object below a directory. That may be the directory's own marker of another tool.
    async fn first_below(&self, folder: &str) -> Result<Option<FileStatus>> {
        let (prefix, mut token) = (&prefix_of(folder), None);
        loop {
            let request = ListRequest { prefix, is_delimited: false, entries_max: Some(1), token };
            let mut page = self.bucket()?.list(request).await?;
            if !page.files.is_empty() || page.next.is_none() {
                return Ok(page.files.pop());
            }
            token = page.next;
        }
    }

    /// Returns the path that is left to delete: that of the staged file, or of its upload's record.
    async fn publish_file(&self, staged: &str, target: &str) -> Result<String> {
        match self.bucket()?.copy(staged, target).await {
            Err(Error::NotFound { .. }) => {}
            copied => return copied.map(|()| staged.to_owned()),
        }
        let record = upload::record_of(staged);
        let upload = Upload::read(self, &record).await?.filter(|upload| !upload.parts.is_empty());
        let upload = upload.ok_or_else(|| Error::NotFound { path: self.url(staged) })?;
        if upload.path != target {
            let (path, target) = (self.url(&upload.path), self.url(target));
            return Err(Error::Invalid(format!(
                "the staged upload to `{path}` cannot be committed as `{target}`; commit it to the table at \
                 its former path"
            )));
        }
        upload.complete(self.bucket()?).await.map(|()| record)
    }
}

fn prefix_of(folder: &str) -> String {
    format!("{}/", folder.trim_end_matches('/'))
}

fn marker_of(folder: &str) -> String {
    prefix_of(folder) + DIRECTORY_MARKER
}

impl fmt::Debug for ObjectFileSystem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("ObjectFileSystem").field(&self.0.root).finish()
    }
}

#[async_trait]
impl FileSystem for ObjectFileSystem {
    fn root(&self) -> &str {
        &self.0.root
    }

    fn is_object_store(&self) -> bool {
        true
    }

    fn object_store(&self) -> Arc<dyn ObjectStore> {
        Arc::new(BucketStore(self.clone()))
    }

    /// A directory has the time of its first object.
    async fn status(&self, path: &str) -> Result<Option<FileStatus>> {
        let is_root = path == "/";
        let file = match if is_root { Ok(None) } else { self.bucket()?.head(path).await } {
            // A policy for `table/*` denies the key `table`.
            Err(Error::PermissionDenied { .. }) if matches!(self.first_below(path).await, Ok(Some(_))) => {
                None
            }
            file => file?,
        };
        // Azure's hierarchical namespace, and some tools, show a directory as an empty object.
        if file.as_ref().is_some_and(|file| file.bytes > 0) {
            return Ok(file);
        }
        let modified_ms = self.first_below(path).await?.map(|first| first.modified_ms);
        let folder = |modified_ms| FileStatus { modified_ms, ..FileStatus::folder(path.to_owned()) };
        Ok(modified_ms.or(is_root.then_some(0)).map(folder).or(file))
    }

    async fn list(&self, folder: &str) -> Result<Vec<FileStatus>> {
        let Contents { files, folders, .. } = self.contents(folder, usize::MAX).await?;
        let mut entries: Vec<_> =
            files.into_iter().chain(folders.into_iter().map(FileStatus::folder)).collect();
        entries.sort_unstable();
        Ok(entries)
    }

    async fn contents(&self, folder: &str, enough: usize) -> Result<Contents> {
        let (prefix, mut token, mut contents) = (&prefix_of(folder), None, Contents::default());
        loop {
            let request = ListRequest { prefix, is_delimited: true, entries_max: None, token };
            let page = self.bucket()?.list(request).await?;
            contents.files.extend(page.files);
            contents.folders.extend(page.folders);
            contents.is_partial = page.next.is_some();
            if !contents.is_partial || contents.files.len() + contents.folders.len() >= enough {
                break;
            }
            token = page.next;
        }
        if contents.files.is_empty() && contents.folders.is_empty() && folder != "/" {
            return Err(Error::NotFound { path: self.url(folder) });
        }
        contents.files.retain(|file| file.path.starts_with(prefix));
        Ok(contents)
    }

    async fn list_flat(&self, folder: &str, token: Option<String>) -> Result<Page> {
        let prefix = &prefix_of(folder);
        let mut page = self
            .bucket()?
            .list(ListRequest { prefix, is_delimited: false, entries_max: None, token })
            .await?;
        page.files.retain(|file| file.path.starts_with(prefix));
        Ok(page)
    }

    async fn create(&self, path: &str) -> Result<Box<dyn FileWriter>> {
        Ok(Box::new(ObjectWriter::new(self.clone(), path, None)))
    }

    async fn create_staged(&self, staged: &str, target: &str) -> Result<Box<dyn FileWriter>> {
        Ok(Box::new(ObjectWriter::new(self.clone(), staged, Some(target))))
    }

    async fn create_if_absent(&self, path: &str, content: Bytes) -> Result<()> {
        self.bucket()?.put_if_absent(path, content).await
    }

    /// Looks first, because GCS allows only one write per second to the same object.
    async fn create_dirs(&self, path: &str) -> Result<()> {
        match self.first_below(path).await? {
            Some(_) => Ok(()),
            None => self.bucket()?.put(&marker_of(path), PutPayload::new()).await,
        }
    }

    async fn rename(&self, from: &str, _to: &str) -> Result<()> {
        Err(Error::Internal(format!(
            "`{}` cannot be renamed, because it is on an object store",
            self.url(from)
        )))
    }

    async fn publish(&self, files: Vec<(String, String)>) -> Result<Vec<RefusedMove>> {
        let mut refused = Vec::new();
        for files in files.chunks(PUBLISHED_FILES_MAX) {
            let calls = files.iter().map(|(staged, target)| async move {
                match self.publish_file(staged, target).await {
                    Ok(left) => Ok((Some(left), None)),
                    Err(error) => Ok((None, RefusedMove::of(Err(error), staged, target)?)),
                }
            });
            let (left, refusals): (Vec<_>, Vec<_>) = concurrently(calls.collect()).await?.into_iter().unzip();
            self.delete_files(&Vec::from_iter(left.into_iter().flatten())).await?;
            refused.extend(refusals.into_iter().flatten());
        }
        Ok(refused)
    }

    /// Aborts an upload before it deletes the record, so that a repeated call finds every open upload.
    async fn delete(&self, path: &str) -> Result<()> {
        let (below, record, mut token) = (prefix_of(path), upload::record_of(path), None);
        loop {
            let request = ListRequest { prefix: path, is_delimited: false, entries_max: None, token };
            let Page { files, next, .. } = self.bucket()?.list(request).await?;
            let mut paths: Vec<_> = files.into_iter().map(|file| file.path).collect();
            paths.retain(|found| found == path || *found == record || found.starts_with(&below));
            let records = paths.iter().filter(|path| path.ends_with(RECORD_SUFFIX));
            concurrently(records.map(|record| upload::abort(self, record)).collect()).await?;
            self.delete_files(&paths).await?;
            if next.is_none() {
                return Ok(());
            }
            token = next;
        }
    }

    async fn delete_files(&self, paths: &[String]) -> Result<()> {
        let bucket = self.bucket()?;
        concurrently(paths.chunks(DELETED_PATHS_MAX).map(|paths| bucket.delete(paths)).collect())
            .await
            .map(drop)
    }

    /// A directory with other objects needs no marker.
    async fn delete_if_empty(&self, folder: &str) -> Result<()> {
        self.delete_files(&[marker_of(folder)]).await
    }

    async fn check_writable(&self, _folder: &str, _leaving: &[String]) -> Result<()> {
        Ok(())
    }

    async fn read(&self, path: &str) -> Result<Bytes> {
        let content = self.bucket()?.get(path, GetOptions::default()).await?.bytes().await;
        content.map_err(|error| Error::from_store("read", &self.url(path), error))
    }

    async fn block_hosts(&self, _path: &str) -> Result<Vec<BlockHosts>> {
        Ok(Vec::new())
    }
}
