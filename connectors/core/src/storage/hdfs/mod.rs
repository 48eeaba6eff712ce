//! HDFS access over Hadoop's RPC protocol, using `hdfs-native`.
//!
//! There is one `Hdfs` per name service. It connects on first use and survives NameNode restarts.

pub mod conf;
mod umask;
pub mod retry;
mod access;
pub mod block_locations;
pub mod store;

use std::{
    io,
    panic::AssertUnwindSafe,
    sync::{Arc, PoisonError, RwLock},
};

use async_trait::async_trait;
use bytes::Bytes;
use futures::{FutureExt, StreamExt as _, TryStreamExt as _};
use hdfs_native::{Client, ClientBuilder, HdfsError, WriteOptions, client, file};
use object_store::ObjectStore;
use tokio::{runtime::Handle, time::timeout};

use self::{
    access::AccessCheck,
    block_locations::BlockLocations,
    conf::HadoopConf,
    retry::{Call, Timeouts, final_error, retry},
    store::HdfsStore,
};
use super::{BlockHosts, Contents, FileStatus, FileSystem, FileWriter, STICKY_BIT};
use crate::error::{Error, Result};

/// `hdfs-native` cannot ask for a block on other DataNodes, and its errors do not say which server failed.
const DATA_NODE_ADVICE: &str = "if a DataNode is down, writes can fail until the NameNode stops choosing it: \
    restart the DataNode, or allow the job more restarts";

/// The file system of one HDFS name service.
#[derive(Debug, Clone)]
pub struct Hdfs {
    connection: Arc<Connection>,
    locations: Arc<BlockLocations>,
}

/// A lazily created client, which is replaced when a call times out.
#[derive(Debug)]
pub(super) struct Connection {
    root: String,
    conf: HadoopConf,
    timeouts: Timeouts,
    runtime: Option<Handle>,
    access: AccessCheck,
    client: RwLock<Option<Client>>,
}

impl Hdfs {
    /// Creates the file system for a name service or `host:port`, without connecting. If `runtime` is given,
    /// it drives the sockets.
    pub fn new(authority: &str, conf: HadoopConf, timeouts: Timeouts, runtime: Option<Handle>) -> Self {
        let locations = Arc::new(BlockLocations::new(authority, &conf));
        let root = format!("hdfs://{authority}");
        let access = AccessCheck::new(authority, &conf);
        let connection =
            Arc::new(Connection { root, conf, timeouts, runtime, access, client: RwLock::new(None) });
        Self { connection, locations }
    }

    /// Fetches pages of a directory's entries until it has `enough`.
    async fn entries(&self, folder: &str, enough: usize) -> Result<Vec<FileStatus>> {
        let list = |client: Client| {
            let entries = client.list_status_iter(folder, false).into_stream();
            entries.take(enough).map_ok(file_status).try_collect()
        };
        self.connection.run("list", folder, list).await
    }
}

impl Connection {
    pub(super) fn root(&self) -> &str {
        &self.root
    }

    pub(super) fn timeouts(&self) -> Timeouts {
        self.timeouts
    }

    pub(super) fn call<'a>(&'a self, action: &'static str, path: &'a str) -> Call<'a> {
        Call { service: &self.root, action, path }
    }

    fn runtime(&self) -> Handle {
        self.runtime.clone().unwrap_or_else(Handle::current)
    }

    async fn client(&self) -> Result<Client> {
        if let Some(client) = &*self.client.read().unwrap_or_else(PoisonError::into_inner) {
            return Ok(client.clone());
        }
        let builder = ClientBuilder::new().with_url(&self.root).with_config(self.conf.0.clone());
        let builder = match &self.runtime {
            Some(runtime) => builder.with_io_runtime(runtime.clone()),
            None => builder,
        };
        // Building asks Kerberos for the user's name, which may wait for the KDC.
        let built = self.runtime().spawn_blocking(|| builder.build()).await;
        let built = built.unwrap_or_else(|error| Err(io::Error::from(error).into()));
        let client = built.map_err(|error| match error {
            HdfsError::InvalidArgument(reason) => Error::InvalidOption(format!(
                "`{}` is not a valid HDFS address: {reason}; give `host:port`, or a name service that the \
                 `hdfs-site.xml` in HADOOP_CONF_DIR defines",
                self.root
            )),
            error => final_error(self.call("connect to", "/"), error),
        })?;
        Ok(self.client.write().unwrap_or_else(PoisonError::into_inner).get_or_insert(client).clone())
    }

    /// Drops the client, so that the next call reconnects.
    pub(super) fn reset(&self) {
        *self.client.write().unwrap_or_else(PoisonError::into_inner) = None;
    }

    pub(super) async fn run<T, F>(
        &self,
        action: &'static str,
        path: &str,
        attempt: impl Fn(Client) -> F + Send + Sync,
    ) -> Result<T>
    where
        F: Future<Output = hdfs_native::Result<T>> + Send,
    {
        self.client().await?;
        let runtime = self.runtime();
        let try_once = || async {
            self.access.run_if_due(&runtime).await?;
            let client = self.client().await.map_err(|error| HdfsError::OperationFailed(error.chain()))?;
            let error = match self.guard(attempt(client)).await {
                Ok(value) => return Ok(value),
                Err(error) => error,
            };
            self.access.note(&error);
            self.access.run_if_due(&runtime).await.and(Err(error))
        };
        retry(self.timeouts, self.call(action, path), || self.reset(), try_once).await
    }

    /// Runs a write without retries, because an unknown part of the data may have arrived. A timeout is an
    /// `Io` error, which restarts the task: one stalled DataNode does not make HDFS unreachable.
    async fn write_once<T>(
        &self,
        path: &str,
        write: impl Future<Output = hdfs_native::Result<T>>,
    ) -> Result<T> {
        let reason = match timeout(self.timeouts.total, self.guard(write)).await {
            Ok(Err(error @ (HdfsError::IOError(_) | HdfsError::DataTransferError(_)))) => error.to_string(),
            Ok(outcome) => return outcome.map_err(|error| final_error(self.call("write", path), error)),
            Err(_) => {
                format!("no answer within {} s (`fs.hdfs.retry-timeout`)", self.timeouts.total.as_secs())
            }
        };
        let source = format!("{reason}; {DATA_NODE_ADVICE}").into();
        Err(Error::Io { action: "write", path: format!("{}{path}", self.root), source })
    }

    /// Turns a panic into an error. `hdfs-native` panics when a DataNode refuses the SASL handshake, and
    /// would go on offering the same encryption key, so the client is replaced too.
    pub(super) async fn guard<T>(
        &self,
        call: impl Future<Output = hdfs_native::Result<T>>,
    ) -> hdfs_native::Result<T> {
        AssertUnwindSafe(call).catch_unwind().await.unwrap_or_else(|_| {
            self.reset();
            Err(HdfsError::DataTransferError(
                "the HDFS client panicked, as it does when a DataNode refuses its key or block token; see the \
                 DataNode's log, and check `dfs.data.transfer.protection`"
                    .to_owned(),
            ))
        })
    }

    pub(super) async fn status(&self, path: &str) -> Result<Option<client::FileStatus>> {
        let owned = path.to_owned();
        let get_status = move |client: Client| {
            let path = owned.clone();
            async move { client.get_file_info(&path).await }
        };
        match self.run("look at", path, get_status).await {
            Ok(status) => Ok(Some(status)),
            Err(Error::NotFound { .. }) => Ok(None),
            Err(error) => Err(error),
        }
    }
}

fn file_status(status: client::FileStatus) -> FileStatus {
    FileStatus {
        path: status.path,
        is_dir: status.isdir,
        bytes: status.length as u64,
        modified_ms: status.modification_time as i64,
    }
}

/// Builds a retryable closure for one client call. Each try gets its own copy of the paths.
macro_rules! on_client {
    ($client:ident, [$($name:ident),+], $call:expr) => {{
        $(let $name = $name.to_owned();)+
        move |$client: Client| {
            $(let $name = $name.clone();)+
            async move { $call.await }
        }
    }};
}

#[async_trait]
impl FileSystem for Hdfs {
    fn root(&self) -> &str {
        self.connection.root()
    }

    fn object_store(&self) -> Arc<dyn ObjectStore> {
        Arc::new(HdfsStore::new(Arc::clone(&self.connection)))
    }

    async fn status(&self, path: &str) -> Result<Option<FileStatus>> {
        Ok(self.connection.status(path).await?.map(file_status))
    }

    async fn list(&self, folder: &str) -> Result<Vec<FileStatus>> {
        let mut statuses = self.entries(folder, usize::MAX).await?;
        statuses.sort();
        Ok(statuses)
    }

    async fn create(&self, path: &str) -> Result<Box<dyn FileWriter>> {
        let mode = 0o666 & !umask::of(&self.connection.conf)?;
        let options = move || WriteOptions::default().overwrite(true).permission(mode);
        let create = on_client!(client, [path], client.create(&path, options()));
        let writer = self.connection.run("write", path, create).await?;
        Ok(Box::new(HdfsWriter {
            connection: Arc::clone(&self.connection),
            path: path.to_owned(),
            writer: Some(writer),
        }))
    }

    async fn create_dirs(&self, path: &str) -> Result<()> {
        let mode = 0o777 & !umask::of(&self.connection.conf)?;
        let create = on_client!(client, [path], client.mkdirs(&path, mode, true));
        self.connection.run("create folder", path, create).await
    }

    async fn rename(&self, from: &str, to: &str) -> Result<()> {
        let rename = on_client!(client, [from, to], client.rename(&from, &to, false));
        let refusal = match self.connection.run("move a file to", to, rename).await {
            outcome @ (Ok(()) | Err(Error::Unreachable { .. })) => return outcome,
            Err(refusal) => refusal,
        };
        // `hdfs-native` silently resends a call whose answer was lost, and the NameNode then refuses the
        // second rename. Only the paths tell whether the first one happened.
        match (self.status(from).await?, self.status(to).await?) {
            (None, Some(_)) => Ok(()),
            (None, None) => Err(Error::NotFound { path: format!("{}{from}", self.root()) }),
            (Some(_), _) => Err(refusal),
        }
    }

    async fn delete(&self, path: &str) -> Result<()> {
        let delete = on_client!(client, [path], client.delete(&path, true));
        self.connection.run("delete", path, delete).await.map(|_existed| ())
    }

    async fn delete_if_empty(&self, folder: &str) -> Result<()> {
        let delete = on_client!(client, [folder], client.delete(&folder, false));
        match self.connection.run("delete", folder, delete).await {
            Err(_) if self.entries(folder, 1).await.is_ok_and(|entries| !entries.is_empty()) => Ok(()),
            deleted => deleted.map(|_existed| ()),
        }
    }

    /// `hdfs-native` has no `checkAccess`. But the NameNode checks permissions before it finds out that there
    /// is nothing to delete, or that a path would be renamed to itself.
    async fn check_writable(&self, folder: &str, leaving: &[String]) -> Result<()> {
        let absent = format!("{}/.{}", folder.trim_end_matches('/'), uuid::Uuid::new_v4().simple());
        let delete = on_client!(client, [absent], client.delete(&absent, false));
        self.connection.run("write to", folder, delete).await?;
        let is_sticky = |status: client::FileStatus| u32::from(status.permission) & STICKY_BIT != 0;
        if leaving.is_empty() || !self.connection.status(folder).await?.is_some_and(is_sticky) {
            return Ok(());
        }
        for path in leaving {
            let rename = on_client!(client, [path], client.rename(&path, &path, false));
            match self.connection.run("replace", path, rename).await {
                Err(Error::AlreadyExists { .. } | Error::NotFound { .. }) => {}
                checked => checked?,
            }
        }
        Ok(())
    }

    async fn exceeds_quota(&self, folder: &str) -> bool {
        let summary = on_client!(client, [folder], client.get_content_summary(&folder));
        // Without a quota the NameNode sends -1, which arrives as the largest number.
        let summary = self.connection.run("look at", folder, summary).await;
        summary.is_ok_and(|used| {
            used.space_consumed > used.space_quota || used.file_count + used.directory_count > used.quota
        })
    }

    async fn read(&self, path: &str) -> Result<Bytes> {
        let read = on_client!(client, [path], async {
            let reader = client.read(&path).await?;
            reader.read_range(0, reader.file_length()).await
        });
        self.connection.run("read", path, read).await
    }

    async fn block_hosts(&self, path: &str) -> Result<Vec<BlockHosts>> {
        self.locations.of(path).await
    }

    async fn contents(&self, folder: &str, enough: usize) -> Result<Contents> {
        let entries = self.entries(folder, enough).await?;
        Ok(Contents { is_partial: entries.len() == enough, ..entries.into_iter().collect() })
    }

    async fn dates_changes(&self, _folder: &str) -> bool {
        true
    }
}

struct HdfsWriter {
    connection: Arc<Connection>,
    path: String,
    /// `None` once the file is closed.
    writer: Option<file::FileWriter>,
}

#[async_trait]
impl FileWriter for HdfsWriter {
    async fn write(&mut self, bytes: Bytes) -> Result<()> {
        let Some(writer) = &mut self.writer else {
            return Err(Error::Invalid(format!("cannot write `{}`: it is closed", self.path)));
        };
        self.connection.write_once(&self.path, writer.write(bytes)).await.map(drop)
    }

    async fn close(&mut self) -> Result<()> {
        let Some(writer) = &mut self.writer else { return Ok(()) };
        self.connection.write_once(&self.path, writer.close()).await?;
        self.writer = None;
        Ok(())
    }
}

/// `hdfs-native` keeps the pipeline of a dropped writer alive for ever. Each one would hold a thread and a
/// block's worth of space on its DataNodes.
impl Drop for HdfsWriter {
    fn drop(&mut self) {
        let runtime = self.connection.runtime.clone().or_else(|| Handle::try_current().ok());
        let (Some(mut writer), Some(runtime)) = (self.writer.take(), runtime) else { return };
        let connection = Arc::clone(&self.connection);
        runtime.spawn(async move {
            // The file may be deleted by now. The pipeline is closed before that shows.
            let _ = timeout(connection.timeouts().total, connection.guard(writer.close())).await;
        });
    }
}

#[cfg(test)]
mod tests {
    use std::{future::pending, time::Duration};

    use thalweg_graph::FailureKind;

    use super::*;

    #[tokio::test]
    async fn a_write_that_times_out_restarts_its_task() {
        let hdfs = Hdfs::new("unused", HadoopConf::default(), Timeouts::of(Duration::ZERO), None);
        let error = hdfs.connection.write_once::<()>("/a", pending()).await.unwrap_err();
        assert_eq!(error.kind(), FailureKind::Io);
    }
}
