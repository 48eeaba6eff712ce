//! HDFS and ViewFs as a file system.
//!
//! `thalweg_hadoop::hdfs` serves the namespace and the contents of files.

pub mod conf;
pub mod retry;
mod access;
pub mod block_locations;
mod connection;
mod mounts;
pub mod store;

use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use hdfs_native::{HdfsError, client};
use object_store::ObjectStore;
use thalweg_hadoop::{
    hdfs::{self, CreateOptions, Namespace},
    impersonation::ProxyUser,
};
use tokio::runtime::Handle;

pub use self::store::{BLOCK_UNIT_BYTES, warn_of_open_file};
use self::{
    conf::HadoopConf,
    connection::Connection,
    mounts::Mounts,
    retry::{Timeouts, final_error},
    store::HdfsStore,
};
use super::{BlockHosts, Contents, FileStatus, FileSystem, FileWriter, STICKY_BIT, file_name, parent};
use crate::error::{Error, Result};

/// The entries that a NameNode returns in one call by default (`dfs.ls.limit`).
const PAGE_ENTRIES: usize = 1000;

/// One name service, or the name services of one mount table.
#[derive(Debug, Clone)]
pub struct Hdfs {
    mounts: Arc<Mounts>,
}

impl Hdfs {
    /// Creates the file system with a root such as `hdfs://host:port` or `viewfs://name`, without connecting.
    /// If `runtime` is given, it drives the sockets.
    pub fn new(root: &str, conf: &HadoopConf, timeouts: Timeouts, runtime: Option<Handle>) -> Result<Self> {
        Self::for_user(root, conf, timeouts, runtime, None)
    }

    /// Like [`Hdfs::new`], for an impersonated user if one is given.
    pub fn for_user(
        root: &str,
        conf: &HadoopConf,
        timeouts: Timeouts,
        runtime: Option<Handle>,
        user: Option<&ProxyUser>,
    ) -> Result<Self> {
        Ok(Self { mounts: Arc::new(Mounts::new(root, conf, timeouts, runtime, user)?) })
    }

    /// Fetches pages of a directory's entries until it is known to have `enough`. Also returns whether some may
    /// be left out.
    async fn entries(&self, folder: &str, enough: usize) -> Result<(Vec<FileStatus>, bool)> {
        let (mounted, base) = (self.mounts.table.children(folder), folder.trim_end_matches('/'));
        let stored = async {
            let (connection, target) = self.mounts.find(folder)?;
            let (target, target_bytes) = (target.as_str(), target.trim_end_matches('/').len());
            // `hdfs-native` does not tell how many entries follow a page.
            let counts_entries = enough > PAGE_ENTRIES && enough != usize::MAX;
            let rpc = if counts_entries { Some(connection.files()?) } else { None };
            let list = |client: Namespace| async move {
                let client = rpc.cloned().map_or(client, Namespace::Rpc);
                client.list(target, enough).await
            };
            let (listed, is_partial) = connection.run("list", target, list).await?;
            let entries =
                listed.into_iter().map(|it| file_status([base, &it.path[target_bytes..]].concat(), &it));
            Ok::<_, Error>((Vec::from_iter(entries), is_partial))
        };
        let (mut entries, is_partial): (Vec<FileStatus>, bool) = match stored.await {
            Err(Error::NotFound { .. }) if !mounted.is_empty() => (Vec::new(), false),
            stored => stored?,
        };
        entries.retain(|entry| !mounted.contains(file_name(&entry.path)));
        for path in mounted.iter().map(|name| format!("{base}/{name}")) {
            entries.push(self.status(&path).await.ok().flatten().unwrap_or_else(|| folder_status(path)));
        }
        Ok((entries, is_partial))
    }
}

fn file_status(path: String, status: &client::FileStatus) -> FileStatus {
    let (bytes, modified_ms) = (status.length as u64, status.modification_time as i64);
    FileStatus { path, is_dir: status.isdir, bytes, modified_ms, e_tag: None }
}

fn folder_status(path: String) -> FileStatus {
    FileStatus::folder(path)
}

/// Makes a call of the client with retries. The call sees `path` as its name service has it.
macro_rules! call {
    ($self:ident, $action:literal, |$client:ident, $path:ident| $call:expr) => {{
        let (connection, target) = $self.mounts.resolve($path)?;
        let $path = target.as_str();
        connection.run($action, $path, |$client: Namespace| async move { $call.await }).await
    }};
}

#[async_trait]
impl FileSystem for Hdfs {
    fn root(&self) -> &str {
        &self.mounts.root
    }

    fn object_store(&self) -> Arc<dyn ObjectStore> {
        Arc::new(HdfsStore::new(Arc::clone(&self.mounts)))
    }

    async fn status(&self, path: &str) -> Result<Option<FileStatus>> {
        if self.mounts.has_mount_points(path) {
            return Ok(Some(folder_status(path.to_owned())));
        }
        let (connection, target) = match self.mounts.find(path) {
            Err(Error::NotFound { .. }) => return Ok(None),
            found => found?,
        };
        Ok(connection.status(&target).await?.map(|status| file_status(path.to_owned(), &status)))
    }

    async fn list(&self, folder: &str) -> Result<Vec<FileStatus>> {
        let (mut statuses, _) = self.entries(folder, usize::MAX).await?;
        statuses.sort();
        Ok(statuses)
    }

    async fn create(&self, path: &str) -> Result<Box<dyn FileWriter>> {
        let (connection, target) = self.mounts.resolve(path)?;
        let (files, file) = (connection.files()?, target.as_str());
        let create = |creates_parents| {
            let options = CreateOptions { mode: 0o666, replication: None, creates_parents };
            connection.run("write", file, move |client: Namespace| async move {
                files.create(client.native(), file, options).await
            })
        };
        // Parents that the NameNode creates for a file get the mode of their own parent, whatever the umask.
        let mut created = create(false).await;
        if let Err(Error::NotFound { .. }) = created {
            self.create_dirs(parent(path)).await?;
            created = create(true).await;
        }
        let writer = Some(created?);
        Ok(Box::new(HdfsWriter { connection: Arc::clone(connection), path: target, writer }))
    }

    async fn create_dirs(&self, path: &str) -> Result<()> {
        call!(self, "create folder", |client, path| client.create_dirs(path))
    }

    async fn rename(&self, from: &str, to: &str) -> Result<()> {
        let (connection, source) = self.mounts.resolve(from)?;
        if !Arc::ptr_eq(connection, self.mounts.resolve(to)?.0) {
            return Err(Error::Invalid(format!(
                "cannot move a file to `{}{to}`, which `fs.viewfs.mounttable` puts on another name service; write a \
                 table that is within one mount point",
                self.root()
            )));
        }
        let source = source.as_str();
        let refusal = match call!(self, "move a file to", |client, to| client.rename(source, to)) {
            outcome @ (Ok(()) | Err(Error::Unreachable { .. })) => return outcome,
            Err(refusal) => refusal,
        };
        // A call whose answer was lost is sent again, and the NameNode then refuses the second rename. Only the
        // paths tell whether the first one happened.
        match (self.status(from).await?, self.status(to).await?) {
            (None, Some(_)) => Ok(()),
            (None, None) => Err(Error::NotFound { path: format!("{}{from}", self.root()) }),
            (Some(_), _) => Err(refusal),
        }
    }

    async fn delete(&self, path: &str) -> Result<()> {
        call!(self, "delete", |client, path| client.delete(path, true))
    }

    async fn delete_if_empty(&self, folder: &str) -> Result<()> {
        match call!(self, "delete", |client, folder| client.delete(folder, false)) {
            Err(_) if self.entries(folder, 1).await.is_ok_and(|(entries, _)| !entries.is_empty()) => Ok(()),
            deleted => deleted,
        }
    }

    /// The NameNode checks permissions, the sticky bit included, before it finds out that there is nothing to
    /// delete, or that a path would be renamed to itself.
    async fn check_writable(&self, folder: &str, leaving: &[String]) -> Result<()> {
        if let Some(name) = self.mounts.table.children(folder).first() {
            return Err(Error::Invalid(format!(
                "cannot write to `{}{folder}`, because `fs.viewfs.mounttable` mounts `{name}` below it; write a table \
                 that is within one mount point",
                self.root()
            )));
        }
        let absent = &format!("/.{}", uuid::Uuid::new_v4().simple());
        let check = |client: Namespace, folder: &str| {
            let path = [folder.trim_end_matches('/'), absent].concat();
            async move { client.delete(&path, false).await }
        };
        call!(self, "write to", |client, folder| check(client, folder))?;
        let (connection, target) = self.mounts.resolve(folder)?;
        let is_sticky = |status: client::FileStatus| u32::from(status.permission) & STICKY_BIT != 0;
        if leaving.is_empty() || !connection.status(&target).await?.is_some_and(is_sticky) {
            return Ok(());
        }
        for path in leaving {
            match call!(self, "replace", |client, path| client.rename(path, path)) {
                Err(Error::AlreadyExists { .. } | Error::NotFound { .. }) => {}
                checked => checked?,
            }
        }
        Ok(())
    }

    async fn exceeds_quota(&self, folder: &str) -> bool {
        let summary = async { call!(self, "look at", |client, folder| client.content_summary(folder)) };
        // Without a quota the NameNode sends -1, which arrives as the largest number.
        summary.await.is_ok_and(|used| {
            used.space_consumed > used.space_quota || used.file_count + used.directory_count > used.quota
        })
    }

    async fn is_open(&self, path: &str) -> bool {
        let Ok((connection, target)) = self.mounts.resolve(path) else { return false };
        let Ok(files) = connection.files() else { return false };
        files.is_open(&target).await.unwrap_or_default()
    }

    async fn read(&self, path: &str) -> Result<Bytes> {
        let (connection, path) = self.mounts.find(path)?;
        // Another writer may replace the file between the two steps.
        for _ in 0..2 {
            let file = connection.open(&path).await?;
            match connection.guard(file.read_all()).await {
                Err(HdfsError::BlocksNotFound(_)) => {}
                read => return read.map_err(|error| final_error(connection.call("read", &path), error)),
            }
        }
        Err(Error::Vanished { path: format!("{}{path}", connection.root()) })
    }

    async fn block_hosts(&self, path: &str) -> Result<Vec<BlockHosts>> {
        let (connection, path) = self.mounts.resolve(path)?;
        connection.locations.of(&path).await
    }

    async fn contents(&self, folder: &str, enough: usize) -> Result<Contents> {
        let (entries, is_partial) = self.entries(folder, enough).await?;
        Ok(Contents { is_partial, ..entries.into_iter().collect() })
    }

    async fn dates_changes(&self, folder: &str) -> bool {
        !self.mounts.has_mount_points(folder)
    }
}

struct HdfsWriter {
    connection: Arc<Connection>,
    path: String,
    /// `None` once the file is closed.
    writer: Option<hdfs::FileWriter>,
}

impl HdfsWriter {
    fn failure(&self, error: HdfsError) -> Error {
        match final_error(self.connection.call("write", &self.path), error) {
            // A former leader that is still committing writes the same files, so a retry may succeed.
            Error::NotFound { path } => {
                let source = "another writer has replaced or deleted it".into();
                Error::Io { action: "write", path, source }
            }
            error => error,
        }
    }
}

/// The writer has retried what it can. Any other failure of a DataNode or NameNode restarts the task.
#[async_trait]
impl FileWriter for HdfsWriter {
    async fn write(&mut self, bytes: Bytes) -> Result<()> {
        let Some(writer) = &mut self.writer else {
            return Err(Error::Invalid(format!("cannot write `{}`: it is closed", self.path)));
        };
        writer.write(bytes).await.map_err(|error| self.failure(error))
    }

    async fn close(&mut self) -> Result<()> {
        let Some(writer) = &mut self.writer else { return Ok(()) };
        writer.close().await.map_err(|error| self.failure(error))?;
        self.writer = None;
        Ok(())
    }
}
